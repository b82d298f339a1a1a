// Runs a generated program against a node, and checks the shutdown contract meanwhile.
#pragma once

#include "support/buffer_limits.hpp"
#include "support/client.hpp"
#include "support/shutdown_monitor.hpp"
#include "support/shutdown_program.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::test::shutdown {

/// Told what the calling thread is about to do.
using step_trace = std::function<void(std::string const&)>;

/// A callback that keeps its cancellation signal, if it has one.
template <class Callback>
struct with_signal : Callback {
    std::shared_ptr<boost::asio::cancellation_signal> signal;

    using cancellation_slot_type = boost::asio::cancellation_slot;
    cancellation_slot_type get_cancellation_slot() const noexcept
    {
        return signal ? signal->slot() : cancellation_slot_type{};
    }
};

/// The application. Its handlers and callbacks own it, so that a leaked one is noticed.
class application : public std::enable_shared_from_this<application> {
public:
    application(program const& p, shutdown_monitor& monitor, step_trace trace)
        : program_{p}, monitor_{monitor}, trace_{std::move(trace)}, slots_(p.objects.size())
    {
        for (std::size_t i = 0; i < p.objects.size(); ++i) {
            auto const& o = p.objects[i];
            auto const is_root = o.is == kind::connection || o.is == kind::listener;
            slots_[i].watched =
                monitor.add(is_root ? shutdown_monitor::container : slots_[o.parent].watched,
                            name_of(p, i), o.is == kind::session);
        }
    }

    void start(client::container_options options, std::uint16_t node_port)
    {
        options.on_exception = [&monitor = monitor_](auto) { monitor.report("a handler threw"); };
        options.log_threshold = client::log_level::off;
        container_ = std::make_unique<client::container>(std::move(options));
        for (std::size_t i = 0; i < slots_.size(); ++i) open_parent(i, node_port);
        auto const feeder = handles_of(0)->connection.open_sender("");
        for (std::size_t i = 0; i < slots_.size(); ++i)
            if (program_.objects[i].is == kind::kept_consumer)
                open_kept_consumer(i, feeder);
        // From here on handlers act, so that anything may have ended.
        attempt([&] { fill_queues(feeder); });
        for (std::size_t i = 0; i < slots_.size(); ++i)
            if (program_.objects[i].opens_first)
                perform({.what = action::open, .object = i}, caller::thread);
    }

    void run_script(std::vector<step> const& script)
    {
        for (auto const& s : script) perform(s, caller::thread);
    }

    /// Ends early after `events` calls and handlers, so that the next step meets others in flight.
    void pause(std::chrono::milliseconds time, int events)
    {
        std::unique_lock lock{mutex_};
        changed_.wait_for(lock, time, [&, until = events_ + events] { return events_ >= until; });
    }

    /// The container's destructor would end a close that hangs, and so hide it.
    void wait_for_closes()
    {
        trace_("wait for blocking closes");
        wait_until([this] { return blocking_closes_ == 0; }, "a blocking close does not return");
    }

    enum class caller : bool { thread, handler };

    void destroy_container(caller from)
    {
        std::unique_lock lock{mutex_};
        auto container = std::move(container_);
        lock.unlock();
        if (!container)
            return;
        allow_stale_deliveries();
        monitor_.container_will_end();
        container.reset();
        if (from == caller::handler) {
            monitor_.close_started(shutdown_monitor::container);
        } else {
            monitor_.close_finished(shutdown_monitor::container);
            if (program_.mode == threading::own_threads)
                monitor_.expect_calls_completed();
        }
        change([this] { container_is_gone_ = true; });
    }

    void wait_for_container_end()
    {
        wait_until([this] { return container_is_gone_; }, "~container does not return");
    }

    void drop_all_handles()
    {
        change([this] { keeps_handles_ = false; });
        for (std::size_t i = 0; i < slots_.size(); ++i) store(i, nullptr);
        std::vector<client::receiver> served;
        change([&] { served.swap(served_); });
    }

private:
    using error_code = client::error_code;
    using clock = std::chrono::steady_clock;
    static constexpr std::chrono::milliseconds call_timeout{20};
    static constexpr std::chrono::milliseconds stop_timeout{200};

    /// One of the handles is valid. Steps share it, so its end is that of the last handle.
    struct handles {
        client::connection connection{};
        client::session session{};
        client::sender sender{};
        client::receiver receiver{};
        client::requester requester{};
        client::responder responder{};
        client::listener listener{};
    };
    struct slot {
        shutdown_monitor::object watched = 0;
        std::shared_ptr<handles const> held;
        bool opened = false;
        int handler_calls = 0;
    };

    // ---- shared state

    template <class Change>
    void change(Change apply)
    {
        std::lock_guard const lock{mutex_};
        apply();
        changed_.notify_all();
    }
    void note_event()
    {
        change([this] { ++events_; });
    }
    template <class Condition>
    void wait_until(Condition holds, char const* otherwise)
    {
        std::unique_lock lock{mutex_};
        if (!changed_.wait_for(lock, std::chrono::seconds{100}, holds))
            monitor_.report(otherwise);
    }
    std::shared_ptr<handles const> handles_of(std::size_t i)
    {
        std::lock_guard const lock{mutex_};
        return slots_[i].held;
    }
    void store(std::size_t i, std::shared_ptr<handles const> held)
    {
        std::lock_guard const lock{mutex_};  // the old handle is destroyed after its release
        if (keeps_handles_ || !held)
            slots_[i].held.swap(held);
    }
    void keep(std::size_t i, handles&& opened)
    {
        auto const ends_handlers = opened.receiver || opened.responder;
        store(i, {new handles{std::move(opened)},
                  [ends_handlers, self = shared_from_this(), i](handles const* last) {
                      delete last;
                      if (ends_handlers)
                          self->monitor_.close_started(self->slots_[i].watched);
                  }});
    }
    /// Running handlers can settle during an orderly close. This announces any other end.
    void allow_stale_deliveries(std::chrono::milliseconds after = {})
    {
        change([&] { stale_from_ = std::min(stale_from_, clock::now() + after); });
    }

    template <class Call>
    static error_code attempt(Call call)
    {
        try {
            call();
            return {};
        } catch (boost::system::system_error const& e) {
            return e.code();
        }
    }

    /// Starts an asynchronous call with a callback that counts its completions.
    template <class Start, class Then>
    void counted(step const& s, Start start, Then then)
    {
        auto const call = monitor_.call_starts(text_of(program_, s));
        auto const signal =
            s.cancels ? std::make_shared<boost::asio::cancellation_signal>() : nullptr;
        auto done = [self = shared_from_this(), call, then](error_code code, auto... result) {
            self->monitor_.call_completed(call);
            then(code, std::move(result)...);
        };
        start(with_signal<decltype(done)>{std::move(done), signal});
        monitor_.call_started(call);
        if (s.cancels)
            cancel(*s.cancels, *signal);
    }

    /// A signal has no lock, so only its owner's thread may change it once the call has started.
    void cancel(cancellation how, boost::asio::cancellation_signal& signal)
    {
        using boost::asio::cancellation_type;
        auto const at_start = signal.slot().has_handler();
        std::this_thread::sleep_for(how.after);
        auto const at_emit = signal.slot().has_handler();
        signal.emit(how.is_total ? cancellation_type::total : cancellation_type::terminal);
        if (signal.slot().has_handler() != at_emit)
            monitor_.report("another thread changes a cancellation slot during emit()");
        else if (at_emit != at_start)
            monitor_.report("another thread changes a cancellation slot");
    }

    // ---- opening

    buffer_limits limits_of(std::size_t i) const { return buffer_limits{program_.limits + i}; }
    client::connection_options connection_options(std::size_t i) const
    {
        return limits_of(i).shrink(client::connection_options{.sasl = client::sasl_choice::none,
                                                              .output_buffer_size = 8'192,
                                                              .input_buffer_size = 8'192,
                                                              .audit = client::audit_mode::off});
    }
    std::string address_of(std::size_t i) const
    {
        return "q" + std::to_string(program_.objects[i].queue);
    }
    client::receiver_options receiver_options(std::size_t i) const
    {
        client::receiver_options options;
        options.credit_window = program_.objects[i].credit;
        return limits_of(i).shrink(options);
    }

    void open_parent(std::size_t i, std::uint16_t node_port)
    {
        auto const& o = program_.objects[i];
        if (o.is == kind::listener) {
            keep(i, {.listener = container_->listen(
                         "127.0.0.1", 0,
                         {.connection = connection_options(i), .stop_timeout = stop_timeout},
                         {.on_link = [self = shared_from_this(), i](auto const& request) {
                             self->serve_link(i, request);
                         }})});
        } else if (o.is == kind::connection) {
            auto const port = o.parent == i ? node_port : handles_of(o.parent)->listener.port();
            keep(i, {.connection = container_->connect("amqp://127.0.0.1:" + std::to_string(port),
                                                       connection_options(i))});
        } else if (o.is == kind::session) {
            keep(i, {.session = handles_of(o.parent)->connection.begin(
                         limits_of(i).shrink(client::session_options{}))});
        } else {
            return;
        }
        change([&] { slots_[i].opened = true; });
    }

    void serve_link(std::size_t i, client::link_request const& request)
    {
        shutdown_monitor::handler_scope const running{monitor_, slots_[i].watched};
        auto const receiver = request.accept_receiver();
        receiver.on_message(message_handler(i));
        change([&] {
            if (keeps_handles_)
                served_.push_back(receiver);
        });
    }

    static message message_to(std::string address)
    {
        message m{"body"};
        m.properties.to = std::move(address);
        return m;
    }

    void open_kept_consumer(std::size_t i, client::sender const& feeder)
    {
        change([&] { slots_[i].opened = true; });
        handles_of(program_.objects[i].parent)
            ->session.open_receiver(address_of(i), receiver_options(i))
            .on_message(message_handler(i));
        feeder.send(message_to(address_of(i)));
        wait_until([&] { return slots_[i].handler_calls > 0; },
                   "a receiver without a handle gets no message");
    }

    void fill_queues(client::sender const& feeder) const
    {
        for (std::size_t i = 0; i < slots_.size(); ++i)
            for (int n = 0; n < program_.objects[i].backlog; ++n)
                feeder.async_send(message_to(address_of(i)), [](error_code, auto const&) {});
        feeder.send(message_to("last"));
    }

    void opened(std::size_t i, client::sender sender)
    {
        keep(i, {.sender = std::move(sender)});
        if (auto const backlog = program_.objects[i].backlog; backlog > 0)
            perform({.what = action::async_use, .object = i, .count = backlog}, caller::handler);
    }
    void opened(std::size_t i, client::receiver receiver)
    {
        if (program_.objects[i].is == kind::consumer)
            receiver.on_message(message_handler(i));
        keep(i, {.receiver = std::move(receiver)});
    }
    void opened(std::size_t i, client::requester r) { keep(i, {.requester = std::move(r)}); }
    void opened(std::size_t i, client::responder r) { keep(i, {.responder = std::move(r)}); }

    /// @returns the session to open the link on, or null if it is open or cannot be opened
    std::shared_ptr<handles const> claim_opening(std::size_t i)
    {
        std::lock_guard const lock{mutex_};
        return std::exchange(slots_[i].opened, true) ? nullptr
                                                     : slots_[program_.objects[i].parent].held;
    }

    void open(std::size_t i, client::session const& on)
    {
        auto const address = address_of(i);
        switch (program_.objects[i].is) {
        case kind::sender: return opened(i, on.open_sender(address));
        case kind::requester: return opened(i, client::requester::open(on, address));
        case kind::responder:
            return opened(i, client::responder::open(on, address, request_handler(i),
                                                     {.receiver = receiver_options(i)}));
        default: return opened(i, on.open_receiver(address, receiver_options(i)));
        }
    }

    void async_open(step const& s, client::session const& on)
    {
        auto const i = s.object;
        auto const address = address_of(i);
        auto const start = [&](auto done) {
            switch (program_.objects[i].is) {
            case kind::sender: return on.async_open_sender(address, done);
            case kind::requester: return client::requester::async_open(on, address, {}, done);
            case kind::responder:
                return client::responder::async_open(on, address, request_handler(i),
                                                     {.receiver = receiver_options(i)}, done);
            default: return on.async_open_receiver(address, receiver_options(i), done);
            }
        };
        counted(s, start, [this, i](error_code code, auto link) {
            if (!code)
                opened(i, std::move(link));
        });
    }

    // ---- handlers

    std::function<void(client::delivery)> message_handler(std::size_t i)
    {
        return [self = shared_from_this(), i](client::delivery const& d) {
            self->handle(i, [&] { d.accept(); });
        };
    }
    client::responder::handler request_handler(std::size_t i)
    {
        return [self = shared_from_this(), i](client::incoming_request const& request) {
            self->handle(i, [&] { request.reply(message{"reply"}); });
        };
    }

    void handle(std::size_t i, std::function<void()> const& settle)
    {
        shutdown_monitor::handler_scope const running{monitor_, slots_[i].watched};
        auto const& o = program_.objects[i];
        note_event();
        auto acts = false;
        change([&] { acts = ++slots_[i].handler_calls == o.acts_at; });
        trace_("handler of " + name_of(program_, i));
        std::this_thread::sleep_for(o.handler_time);
        auto const act = [&] {
            if (o.in_handler.what != action::nothing) {
                monitor_.excuse_handler(shutdown_monitor::blocked_grace);
                allow_stale_deliveries(shutdown_monitor::blocked_grace);
            }
            perform(o.in_handler, caller::handler);
        };
        if (acts && !o.settles_first)
            act();
        // A listener's peer is part of the program, and may close at any time.
        if (auto const code = attempt(settle); code && o.is != kind::listener)
            change([&] {
                if (clock::now() < stale_from_)
                    monitor_.report("a handler of " + name_of(program_, i)
                                    + " cannot settle during an orderly close: " + code.message());
            });
        if (acts && o.settles_first)
            act();
        trace_("handler of " + name_of(program_, i) + " returned");
    }

    // ---- steps

    void perform(step const& s, caller from)
    {
        trace_(text_of(program_, s));
        note_event();
        attempt([&] {
            if (s.what == action::pause) {
                pause(s.time, s.count);
            } else if (s.what == action::destroy_container) {
                destroy_container(from);
            } else if (s.what == action::drop) {
                store(s.object, nullptr);
            } else if (s.what == action::open || s.what == action::async_open) {
                if (auto const on = claim_opening(s.object))
                    s.what == action::open ? open(s.object, on->session)
                                           : async_open(s, on->session);
            } else if (auto const held = handles_of(s.object)) {
                perform_on(*held, s, from);
            }
        });
        trace_(text_of(program_, s) + " returned");
    }

    void perform_on(handles const& h, step const& s, caller from)
    {
        switch (s.what) {
        case action::use:
            for (int n = 0; n < s.count; ++n) {
                note_event();
                attempt([&] { use(h, s); });
            }
            return;
        case action::async_use:
            for (int n = 0; n < s.count; ++n) async_use(h, s);
            return;
        case action::transact: return transact(h.sender, s);
        case action::occupy: return occupy(executor_of(h), s.time, from);
        case action::close:
        case action::close_with_error:
        case action::stop: return close(h, s, from);
        case action::async_close:
        case action::async_stop: return async_close(h, s);
        default: return;
        }
    }

    /// Asio allows no post to a strand while its context shuts down. The container's destructor
    /// waits for handlers before it shuts its own context down, but not for other threads.
    void occupy(client::executor const& on, std::chrono::milliseconds time, caller from)
    {
        std::lock_guard const lock{mutex_};
        if (container_ || from == caller::handler || program_.mode != threading::own_threads)
            boost::asio::post(on, [time] { std::this_thread::sleep_for(time); });
    }

    static client::executor executor_of(handles const& h)
    {
        return h.connection  ? h.connection.get_executor()
               : h.session   ? h.session.get_executor()
               : h.sender    ? h.sender.get_executor()
               : h.receiver  ? h.receiver.get_executor()
               : h.requester ? h.requester.get_executor()
               : h.responder ? h.responder.get_executor()
                             : h.listener.get_executor();
    }

    static void use(handles const& h, step const& s)
    {
        if (h.sender)
            h.sender.send("body", {.total_timeout = stop_timeout});
        else if (h.receiver)
            h.receiver.receive(s.waits_forever ? client::no_timeout : call_timeout).accept();
        else
            h.requester.request(message{"request"}, call_timeout);
    }

    void async_use(handles const& h, step const& s)
    {
        auto const start = [&](auto done) {
            if (h.sender)
                h.sender.async_send("body", done);
            else if (h.receiver)
                h.receiver.async_receive(s.waits_forever ? client::no_timeout : call_timeout, done);
            else
                h.requester.async_request(message{"request"}, call_timeout, done);
        };
        counted(s, start, [time = s.time](error_code code, auto const& result) {
            std::this_thread::sleep_for(time);
            if constexpr (requires { result.accept(); })
                if (!code)
                    attempt([&] { result.accept(); });
        });
    }

    /// The count also selects the end: commit, asynchronous commit, rollback, or none.
    void transact(client::sender const& sender, step const& s)
    {
        auto const on = handles_of(program_.objects[s.object].parent);
        if (!on)
            return;
        auto const tx = on->session.begin_transaction();
        auto const ignore = [](error_code, auto const&...) {};
        for (int n = 0; n < s.count; ++n) {
            auto const options = tx.posting();
            counted(s, [&](auto done) { sender.async_send("body", options, done); }, ignore);
        }
        if (s.count == 1)
            tx.commit();
        else if (s.count == 2)
            counted(s, [&](auto done) { tx.async_commit(done); }, ignore);
        else if (s.count == 3)
            tx.rollback();
    }

    // ---- closing

    void close(handles const& h, step const& s, caller from)
    {
        auto const watched = slots_[s.object].watched;
        if (s.what != action::stop && (h.responder || h.listener)) {  // these do not block
            if (h.listener)
                return h.listener.close();
            allow_stale_deliveries(client::default_timeout);
            h.responder.close();
            return monitor_.close_started(watched);
        }
        if (s.what == action::close_with_error || from == caller::handler)
            allow_stale_deliveries();
        else if (s.what == action::stop)
            allow_stale_deliveries(stop_timeout);
        change([this] { ++blocking_closes_; });
        auto const code = attempt([&] { call_close(h, s.what); });
        if (code != make_error_code(error::invalid_state))  // refused on the I/O executor
            judge_close(s, code);
        change([this] { --blocking_closes_; });
    }

    static void call_close(handles const& h, action how)
    {
        if (how == action::stop)
            return h.receiver    ? h.receiver.stop(stop_timeout)
                   : h.responder ? h.responder.stop(stop_timeout)
                                 : h.listener.stop();
        if (h.requester)
            return h.requester.close();
        if (how == action::close)
            return h.connection ? h.connection.close()
                   : h.session  ? h.session.end()
                   : h.sender   ? h.sender.close()
                                : h.receiver.close();
        amqp_error const why{.condition = condition::internal_error};
        return h.connection ? h.connection.close(why)
               : h.session  ? h.session.end(why)
               : h.sender   ? h.sender.close(why)
                            : h.receiver.close(why);
    }

    void async_close(handles const& h, step const& s)
    {
        auto const stops = s.what == action::async_stop;
        if (s.cancels)
            allow_stale_deliveries();
        else if (stops)
            allow_stale_deliveries(stop_timeout);
        auto const start = [&](auto done) {
            if (h.listener)
                return h.listener.async_stop({.condition = condition::connection_forced}, done);
            if (stops)
                return h.receiver ? h.receiver.async_stop(stop_timeout, done)
                                  : h.responder.async_stop(stop_timeout, done);
            return h.connection  ? h.connection.async_close(done)
                   : h.session   ? h.session.async_end(done)
                   : h.sender    ? h.sender.async_close(done)
                   : h.receiver  ? h.receiver.async_close(done)
                   : h.requester ? h.requester.async_close(done)
                                 : h.responder.async_close(done);
        };
        counted(s, start, [this, s](error_code code) { judge_close(s, code); });
        monitor_.close_started(slots_[s.object].watched);
    }

    void judge_close(step const& s, error_code code)
    {
        trace_(text_of(program_, s) + ": " + code.message());
        auto const watched = slots_[s.object].watched;
        if (!code)
            return monitor_.close_finished(watched);
        monitor_.close_started(watched);
        if (code == make_error_code(error::timed_out) && s.what != action::stop
            && s.what != action::async_stop)
            monitor_.report(text_of(program_, s) + " times out");
    }

    program const& program_;
    shutdown_monitor& monitor_;
    step_trace const trace_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::unique_ptr<client::container> container_;
    std::vector<slot> slots_;
    std::vector<client::receiver> served_;  // the listener's
    clock::time_point stale_from_ = clock::time_point::max();
    int events_ = 0;
    int blocking_closes_ = 0;
    bool container_is_gone_ = false;
    bool keeps_handles_ = true;
};

/// The executor of an application that supplies one, and its threads.
class application_executor {
public:
    explicit application_executor(program const& p) : mode_{p.mode}, io_threads_{p.threads}
    {
        for (unsigned n = 0; p.mode != threading::own_threads && n < p.threads; ++n)
            threads_.emplace_back([this] { context_.run(); });
    }
    ~application_executor()
    {
        work_.reset();
        for (auto& t : threads_) t.join();
    }

    client::container_options options()
    {
        if (mode_ == threading::direct)
            return {.io_executor = context_.get_executor()};
        if (mode_ == threading::handler_executor)
            return {.handler_executor = context_.get_executor()};
        return {.io_threads = io_threads_};
    }
    void post(std::function<void()> f) { boost::asio::post(context_, std::move(f)); }

private:
    threading mode_;
    unsigned io_threads_;
    boost::asio::io_context context_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
        context_.get_executor()};
    std::vector<std::thread> threads_;
};

/// @returns the breaches of the contract, one line each. It does not return if the library hangs.
inline std::string run_program(program const& p, step_trace const& trace = [](auto const&) {})
{
    shutdown_monitor monitor;
    // Output on standard error fails a schedule, but the node may warn of what a program does.
    node::node peer{
        {.idle_timeout = std::chrono::seconds{0},
         .on_warning = [&trace](std::string const& text) { trace("the node warns: " + text); }}};
    auto const port = peer.listen("127.0.0.1", 0).value();
    application_executor executor{p};
    auto const released = std::make_shared<std::promise<void>>();
    auto const is_released = released->get_future();
    std::shared_ptr<application> app{new application{p, monitor, trace},
                                     [released](application const* last) {
                                         delete last;
                                         released->set_value();
                                     }};
    app->start(executor.options(), port);

    std::vector<std::thread> threads;
    for (auto const& script : p.scripts)
        threads.emplace_back([&app, &script] { app->run_script(script); });
    app->pause(p.duration, p.events_max);
    if (p.waits_for_closes)
        app->wait_for_closes();
    trace("destroy the container");
    if (p.ends_on_executor)
        executor.post([app] { app->destroy_container(application::caller::handler); });
    else
        app->destroy_container(application::caller::thread);
    app->wait_for_container_end();
    trace("join the program's threads");
    for (auto& t : threads) t.join();

    app->drop_all_handles();
    app.reset();
    trace("wait until all handlers and callbacks are destroyed");
    if (is_released.wait_for(std::chrono::seconds{100}) != std::future_status::ready)
        monitor.report("a handler or callback is never destroyed");
    monitor.expect_calls_completed();
    trace("wait until the executor has no work");
    return monitor.faults();
}

}  // namespace sluice::test::shutdown

// The steps of the state-machine test.
#include "application.hpp"

#include <sluice/client/source_filters.hpp>
#include <sluice/codec/codec.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>

#include <chrono>
#include <span>
#include <utility>

namespace sluice::test::broker_model {
namespace {

/// A step that takes longer counts as hanging.
client::milliseconds patience()
{
    static std::chrono::seconds const seconds{std::stoi(variable("PATIENCE_SECONDS", "60"))};
    return seconds;
}

std::error_code code_of_call(std::function<void()> const& call)
{
    try {
        call();
    } catch (boost::system::system_error const& e) {
        require(std::error_code{e.code()} != error::timed_out, e.what());
        return e.code();
    }
    return {};
}

}  // namespace

application::application(broker const& peer, queues on, settings const& options)
    : peer_{peer}, queues_{std::move(on)}, settings_{options}
{
    if (settings_.reconnect)
        proxy_.emplace(broker_port());
    connect();
}

application::~application() = default;

void application::connect()
{
    client::connection_options options{.sasl = client::sasl_choice::plain,
                                       .timeout = patience(),
                                       .max_frame_size = settings_.max_frame_size,
                                       .outgoing_frame_max = settings_.outgoing_frame_max,
                                       .audit = client::audit_mode::on,
                                       .container_id = unique_name()};
    options.on_finding = [this](audit::finding const& f) {
        std::lock_guard const lock{mutex_};
        ++findings_seen_;
        if (is_against_sluice(f))
            findings_.push_back(f.text());
    };
    if (proxy_)
        options.reconnect = client::reconnect_options{.initial_delay = 5ms, .max_delay = 100ms};
    if (proxy_ && peer_.is("broker-j"))
        options.observer = attaches_ = std::make_shared<attach_watch>();
    recovering_ = false;
    connection_ = container_.connect(url_at(proxy_ ? proxy_->port() : broker_port()), options);
    session_ = begin_session();
    to_ = session_.open_sender(queues_.main);
    bystander_to_ = session_.open_sender(queues_.bystander);
    bystander_from_ = session_.open_receiver(queues_.bystander);
    bystander_from_.on_message([](client::delivery const& d) { d.try_accept(); });
    open_receiver();
}

client::session application::begin_session() const
{
    return connection_.begin({.next_outgoing_id = transfer_id{settings_.first_id},
                              .next_delivery_id = delivery_number{settings_.first_id},
                              .incoming_window = settings_.incoming_window,
                              .buffered_bytes_max = settings_.buffered_bytes_max});
}

void application::open_receiver()
{
    client::receiver_options options;
    options.credit_window = credit_window_ = settings_.credit_window;
    options.inbox_bytes_max = std::min(options.inbox_bytes_max, settings_.buffered_bytes_max);
    receiver_session_ = peer_.is("rabbitmq") ? begin_session() : client::session{};
    from_ = (receiver_session_ ? receiver_session_ : session_).open_receiver(queues_.main, options);
}

/// RabbitMQ 3 returns a message that crosses a detach only at the end of the session. It also sends
/// transfers after its detach, which can end that session, so the manual advises a separate one.
void application::end_receiver(std::function<void()> const& how)
{
    if (!receiver_session_)
        return how();
    code_of_call(how);
    code_of_call([&] { receiver_session_.end(); });
}

void application::wait_until(std::string const& what, std::function<bool()> const& holds)
{
    auto const end = std::chrono::steady_clock::now() + patience();
    for (completions_.poll(); !holds(); completions_.run_one_for(2ms)) {
        for (auto const& why :
             {to_.error(), from_.error(), bystander_to_.error(), bystander_from_.error()})
            if (why)
                require(false, "a link ended while waiting for " + what + ": " + why->text);
        require(std::chrono::steady_clock::now() < end, "waited in vain for " + what);
    }
}

/// Broker-J 10.1 never answers an attach that crosses the end of the link's previous connection.
/// Only a further connection gets the link back, so a cut lasts until all links are attached.
bool application::may_reconnect_again()
{
    recovering_ = recovering_ && attaches_
                  && !(attaches_->has_pair(queues_.main, connection_.reconnects())
                       && attaches_->has_pair(queues_.bystander, connection_.reconnects()));
    return recovering_;
}

void application::await_recovery()
{
    wait_until("all links to attach again", [&] { return !may_reconnect_again(); });
}

// ---- sending

void application::send(std::size_t size, send_mode mode)
{
    auto const [n, m] = ledger_.make(size);
    start_send(n, m, mode);
}

void application::start_send(message_ledger::number n, message const& m, send_mode mode)
{
    if (may_reconnect_again())
        ledger_.on_loss();
    auto& signal = signals_.emplace_back();
    auto done = [this, n, mode](client::error_code code, client::outcome const& outcome) {
        --pending_sends_;
        on_send_result(n, mode, code, outcome);
    };
    ++pending_sends_;
    // A send may wait behind a stream for any time, so await_sends() limits it.
    to_.async_send(m,
                   {.settled = mode == send_mode::presettled,
                    .timeout = client::no_timeout,
                    .total_timeout = mode == send_mode::timed_out ? 1ms : 0ms},
                   boost::asio::bind_cancellation_slot(
                       signal.slot(), boost::asio::bind_executor(completions_, std::move(done))));
    if (mode == send_mode::cancelled)
        signal.emit(boost::asio::cancellation_type::terminal);
}

void application::on_send_result(message_ledger::number n, send_mode mode, std::error_code code,
                                 client::outcome const& outcome)
{
    auto const name = message_ledger::name(n);
    if (code) {
        auto const given_up = mode == send_mode::cancelled || mode == send_mode::timed_out;
        require(given_up, name + " failed: " + describe(code));
        return ledger_.on_result(n,
                                 code == error::outcome_unknown ? fate::unknown : fate::not_sent);
    }
    require(outcome.accepted() || mode == send_mode::presettled, name + ": " + outcome.to_string());
    require(!outcome.possible_duplicate() || ledger_.met_loss(n), name + " was sent twice");
    ledger_.on_result(n, outcome.accepted() ? fate::accepted : fate::presettled);
}

std::string application::describe(std::error_code code) const
{
    auto const why = to_.error();
    return code.message() + (why ? " (" + why->text + ")" : "");
}

void application::await_sends()
{
    wait_until("the outcomes of all sends", [&] { return pending_sends_ == 0; });
}

/// A round trip on another link of the session. It also gives the broker time for what came before.
void application::probe_sender() { bystander_to_.send("probe").or_throw(); }

void application::begin_stream(std::size_t size)
{
    auto const [n, m] = ledger_.make(size);
    if (may_reconnect_again())
        ledger_.on_loss();
    auto const whole = encoded(m);
    auto const first = bytes_view{whole}.first(whole.size() / 2);
    auto const rest = bytes_view{whole}.subspan(first.size());
    stream_ = open_stream{to_.stream({}, whole.size()), n, bytes{rest.begin(), rest.end()}};
    stream_->body.write(first);
    probe_sender();
}

void application::end_stream(stream_end how)
{
    auto const stream = std::exchange(stream_, std::nullopt).value();
    if (how != stream_end::finish) {
        if (how == stream_end::abort)
            stream.body.abort();
        return ledger_.on_result(stream.number, fate::not_sent);
    }
    auto const code = code_of_call([&] {
        stream.body.write(stream.rest);
        stream.body.finish().or_throw();
    });
    require(!code || ledger_.met_loss(stream.number), "a stream failed: " + describe(code));
    ledger_.on_result(stream.number, !code                            ? fate::accepted
                                     : code == error::outcome_unknown ? fate::unknown
                                                                      : fate::not_sent);
}

void application::transact(std::size_t size, bool commit)
{
    await_recovery();
    auto const transaction = session_.begin_transaction();
    auto const [n, m] = ledger_.make(size);
    to_.send(m, transaction.posting()).or_throw();
    if (!held_.empty()) {
        auto const taken = std::move(held_.front());
        held_.pop_front();
        transaction.accept(taken.delivery);
        commit ? ledger_.on_consumed(taken.number) : ledger_.on_returned(taken.number);
    }
    commit ? transaction.commit() : transaction.rollback();
    ledger_.on_result(n, commit ? fate::accepted : fate::not_sent);
}

// ---- receiving

bool application::try_hold()
{
    auto const d = may_reconnect_again() ? client::delivery{} : from_.try_receive();
    if (!d)
        return false;
    if (auto const n = ledger_.on_arrival(d.message()))
        held_.push_back({d, *n});
    else
        d.accept();
    return true;
}

void application::receive()
{
    if (!stream_)
        await_sends();
    for (auto const before = held_.size(); held_.size() == before && !ledger_.owed().empty();) {
        if (held_.size() >= credit_window_)
            change_credit(credit_change::add, 1);
        wait_until(ledger_.owed(), [&] { return try_hold(); });
    }
}

void application::settle(settlement how)
{
    if (held_.empty())
        receive();
    if (held_.empty())
        return;
    auto const [d, n] = std::move(held_.front());
    held_.pop_front();
    switch (how) {
    case settlement::forward: {
        auto m = d.message();
        auto const copy = ledger_.enter(m);
        start_send(copy, m, send_mode::plain);
        [[fallthrough]];
    }
    case settlement::accept: d.accept(); return ledger_.on_consumed(n);
    case settlement::reject:
        d.reject({.condition = "amqp:precondition-failed", .description = "by the test"});
        return peer_.returns_dead_letters() ? ledger_.on_returned(n) : ledger_.on_rejected(n);
    case settlement::release: d.release(); break;
    // RabbitMQ 3 refuses `modified`, or may drop the message.
    case settlement::modify: peer_.is("rabbitmq") ? d.release() : d.modify(); break;
    case settlement::drop: break;
    }
    ledger_.on_returned(n);
}

void application::change_credit(credit_change how, std::uint32_t amount)
{
    if (how == credit_change::echo)
        return from_.request_flow(true);
    credit_window_ = how == credit_change::window ? amount : 0;
    if (how == credit_change::window)
        from_.set_credit_window(amount);
    else if (how == credit_change::set)
        from_.set_credit(amount);
    else
        from_.add_credit(amount);
}

/// It reads meanwhile, because unread messages may close the session window.
void application::drain(std::uint32_t added_credit)
{
    change_credit(credit_change::add, added_credit);
    draining_ = true;
    from_.async_drain(boost::asio::bind_executor(completions_, [this](client::error_code code) {
        draining_ = false;
        auto const is_refused =
            peer_.is("rabbitmq") && std::error_code{code} == error::invalid_state;
        require(!code || is_refused, "the drain failed: " + code.message());
    }));
    wait_until("the drain", [&] {
        while (try_hold()) {}
        return !draining_;
    });
}

void application::consume(std::size_t concurrency, std::uint32_t failures)
{
    await_sends();
    await_recovery();
    forget_held();
    // wait_until() needs an open link.
    end_receiver([&] { std::exchange(from_, bystander_from_).stop(patience()); });
    auto const tries = std::make_shared<std::atomic<std::uint32_t>>(0);
    auto const handle = [this, tries, failures](client::delivery const& d) {
        require(++*tries > failures, "an outage");
        boost::asio::post(completions_, [this, m = d.message()] {
            if (auto const n = ledger_.on_arrival(m))
                ledger_.on_consumed(*n);
        });
    };
    client::consumer_options options{.concurrency = concurrency,
                                     .retry_for = 2ms,
                                     .backoff_max = 1ms,
                                     .adaptive_prefetch = settings_.credit_window == 0,
                                     .probe_interval = 1ms};
    options.receiver.credit_window = std::max(settings_.credit_window, 1u);
    auto const consuming = connection_.consume(queues_.main, handle, options);
    wait_until("the consumer", [&] { return ledger_.owed().empty(); });
    require(consuming.status().modified == 0, "an outage cost a delivery");
    consuming.stop(patience());
    completions_.poll();
    open_receiver();
}

void application::forget_held()
{
    for (auto const& held : std::exchange(held_, {})) ledger_.on_returned(held.number);
}

// ---- refusals and losses

void application::open_refused(bool receiver)
{
    if (peer_.is("rabbitmq"))  // It creates missing queues, and ignores selectors.
        return;
    auto const creates_queues = !peer_.is("rabbitmq4") && !peer_.is("broker-j");
    auto const missing = peer_.is("rabbitmq4") ? "/queues/missing" : "missing";
    auto const code = code_of_call([&] {
        if (creates_queues) {
            client::receiver_options options;
            options.source.filter = client::source_filters{.selector = "colour ="}.encoded();
            session_.open_receiver(queues_.bystander, options);
        } else if (receiver) {
            session_.open_receiver(missing);
        } else {
            session_.open_sender(missing);
        }
    });
    require(static_cast<bool>(code), "an open that must be refused succeeded");
    probe_sender();
}

/// Brokers differ in what becomes of the send, but it has to complete.
void application::use_deleted_queue()
{
    if (!peer_.has_temporary_queues())
        return;
    await_recovery();
    client::sender to;
    if (peer_.admin()) {
        auto const name = unique_name();
        peer_.admin().declare_queue({.name = name});
        to = session_.open_sender(rabbitmq::queue_address(name));
        peer_.admin().delete_queue(name);
    } else {
        client::receiver_options temporary;
        temporary.source.dynamic = true;
        auto const owner = session_.open_receiver("", temporary);
        // Broker-J ends the session of a transfer that crosses its detach.
        to = (peer_.is("broker-j") ? begin_session() : session_).open_sender(owner.address());
        owner.close();
    }
    code_of_call([&] { to.send("too late", {.total_timeout = patience()}); });
    code_of_call([&] { to.close(); });
    probe_sender();
}

void application::cut(bool half_open)
{
    lose_connection(
        [&] { half_open ? proxy_.value().reset_clients(100ms) : proxy_.value().reset_all(); });
}

void application::restart_broker()
{
    lose_connection([&] { peer_.restart(); });
}

void application::lose_connection(std::function<void()> const& cause)
{
    auto const before = connection_.reconnects();
    ledger_.on_loss();
    cause();
    wait_until("the reconnect", [&] { return connection_.reconnects() > before; });
    recovering_ = true;
    // The node resumes its links, and a held delivery stays valid there until it is released.
    forget_held();
}

void application::reopen_sender()
{
    await_sends();
    to_.close();
    to_ = session_.open_sender(queues_.main);
}

void application::reopen_receiver(bool graceful)
{
    if (graceful) {
        forget_held();
        end_receiver([&] { from_.stop(patience()); });
    } else {
        end_receiver([&] { from_.close(); });
        forget_held();
    }
    open_receiver();
}

void application::reopen_connection()
{
    await_sends();
    close();
    forget_held();
    connect();
}

void application::finish()
{
    if (stream_)
        end_stream(stream_end::finish);
    // The last message follows any that arrives although it must not.
    await_sends();
    send(0, send_mode::plain);
    await_sends();
    change_credit(credit_change::window, 10);
    while (!held_.empty() || !ledger_.owed().empty()) settle(settlement::accept);

    auto const before = bystander_from_.counters().messages;
    probe_sender();
    wait_until("the bystander's message", [&] {
        while (try_hold()) settle(settlement::accept);
        return bystander_from_.counters().messages > before;
    });
    close();
}

void application::close()
{
    connection_.close();
    auto const found = connection_.audited();
    require(eventually([&] {
                std::lock_guard const lock{mutex_};
                return findings_seen_ >= found.violations + found.suspicious - found.untold;
            }),
            "a finding of the auditor was not reported");
    std::lock_guard const lock{mutex_};
    findings_seen_ = 0;
    if (!findings_.empty())
        require(false, "the auditor found a fault of Sluice: " + findings_.front());
}

}  // namespace sluice::test::broker_model

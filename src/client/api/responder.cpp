// Requests in, replies out.
#include "client/driver/session_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/client/responder.hpp>
#include <sluice/codec/validation.hpp>

#include <atomic>

namespace sluice::client {

namespace detail {

class responder_core {
public:
    responder_core(session on, receiver from) : on_{std::move(on)}, from_{std::move(from)} {}

    static void listen(std::shared_ptr<responder_core> const& self, sender to,
                       responder::handler h);

    void settle(sender const& to, delivery const& request, std::string const& reply_to,
                error_code code, outcome const& o);

    session on_;
    receiver from_;

    std::atomic<std::uint64_t> served_{0};
    std::atomic<std::uint64_t> undelivered_{0};
};

}  // namespace detail

struct incoming_request::state {
    state(client::delivery d, sluice::message m, std::shared_ptr<detail::responder_core> c,
          sender s)
        : delivery{std::move(d)}, message{std::move(m)}, core{std::move(c)}, replies{std::move(s)}
    {
    }

    bool take() noexcept { return !answered.exchange(true, std::memory_order_acq_rel); }

    client::delivery delivery;  // released when the last handle goes
    sluice::message message;
    std::shared_ptr<detail::responder_core> core;
    sender replies;  // detached when the handler and the last request are gone
    std::atomic<bool> answered{false};
};

sluice::message const& incoming_request::message() const noexcept { return state_->message; }
client::delivery const& incoming_request::delivery() const noexcept { return state_->delivery; }

namespace {

/// The link may be gone by now: then the request comes again by itself.
template <class F>
void quietly(F f) noexcept
{
    try {
        f();
    } catch (boost::system::system_error const&) {
    }
}

}  // namespace

void incoming_request::reply(sluice::message m) const
{
    auto const& asked = state_->message.properties;
    m.properties.to = asked.reply_to;
    m.properties.correlation_id =
        asked.correlation_id.is_null() ? asked.message_id : asked.correlation_id;
    if (asked.reply_to)
        detail::require_none(find_violation(m).value_or(""));
    if (!state_->take())
        return;
    state_->core->served_.fetch_add(1, std::memory_order_relaxed);
    if (!asked.reply_to)
        return quietly([this] { state_->delivery.accept(); });
    state_->replies.async_send(
        encoded_message{encoded(m)}, [s = state_](client::error_code code, outcome const& o) {
            quietly([&] {
                s->core->settle(s->replies, s->delivery, *s->message.properties.reply_to, code, o);
            });
        });
}

void incoming_request::reject(amqp_error why) const
{
    detail::require_none(detail::fault_in(why));
    if (state_->take())
        quietly([&] { state_->delivery.reject(std::move(why)); });
}

namespace detail {

/// Releases a request only if serving it again could succeed; otherwise it would spin.
void responder_core::settle(sender const& to, delivery const& request, std::string const& reply_to,
                            error_code code, outcome const& o)
{
    if (!code && !o.code())
        return request.accept();
    undelivered_.fetch_add(1, std::memory_order_relaxed);
    if (auto const ended = to.error(); ended && !o.code()) {
        from_.on_message({});
        request.release();
        from_.async_close([](error_code) {});
        if (ended->code != error::closed_locally && ended->code != error::operation_aborted)
            on_.log(log_level::error, "stopped responders",
                    "the responder on '" + from_.address() + "' stopped: " + ended->text);
        return;
    }
    on_.log(log_level::warning, "undelivered replies",
            "the reply to '" + reply_to
                + "' was not delivered: " + (o.code() ? o.to_string() : code.message()));
    if (o.code())
        request.accept();
    else if (code == make_error_code(error::message_size_exceeded))
        request.reject(
            {.condition = condition::internal_error, .description = "the reply is too large"});
    else
        request.release();
}

void responder_core::listen(std::shared_ptr<responder_core> const& self, sender to,
                            responder::handler h)
{
    self->from_.on_message(
        [weak = std::weak_ptr{self}, to = std::move(to), h = std::move(h)](delivery d) {
            auto const live = weak.lock();
            if (!live)
                return;
            sluice::message m;
            if (decode_leniently(d.body(), m))
                return d.settled() ? void() : d.reject({.condition = condition::decode_error});
            h(incoming_request{
                std::make_shared<incoming_request::state>(std::move(d), std::move(m), live, to)});
        });
}

}  // namespace detail

responder responder::open(session const& on, std::string const& address, handler h,
                          responder_options options)
{
    return detail::wait_for<responder>(
        [&](auto r) { start_open(on, address, std::move(h), std::move(options), std::move(r)); });
}

void responder::start_open(session const& on, std::string address, handler h,
                           responder_options options, detail::reply_ptr<responder> r)
{
    auto const cancelling = detail::step_canceller::of(r.get(), true);
    options.receiver.source.address = std::move(address);
    auto finish = [on, h = std::move(h), r = std::move(r)](std::error_code code, failure_ptr why,
                                                           sender to, receiver from) mutable {
        auto& connection = *on.core_->connection();
        responder out;
        if (code) {
            detail::let_go_at(connection.container().own_executor(), std::move(h));
        } else {
            out.core_ = std::make_shared<detail::responder_core>(on, std::move(from));
            detail::responder_core::listen(out.core_, std::move(to), std::move(h));
        }
        connection.answer(*on.core_->completions(), std::move(r), code, std::move(why),
                          std::move(out));
    };
    auto open_receiver = [on, o = std::move(options.receiver), finish = std::move(finish),
                          cancelling](std::error_code code, failure_ptr why, sender to) mutable {
        if (code)
            return finish(code, std::move(why), {}, {});
        auto opened = [finish = std::move(finish), to = std::move(to)](
                          std::error_code failed, failure_ptr cause, receiver from) mutable {
            finish(failed, std::move(cause), std::move(to), std::move(from));
        };
        on.start_receiver(std::move(o),
                          detail::continue_with<receiver>(std::move(opened), cancelling));
    };
    if (options.replies)
        return open_receiver({}, nullptr, *options.replies);
    options.sender.target.address.clear();
    on.start_sender(std::move(options.sender),
                    detail::continue_with<sender>(std::move(open_receiver), cancelling));
}

responder responder::open(session const& on, std::string const& address, function f,
                          responder_options options)
{
    return open(on, address, as_handler(std::move(f)), std::move(options));
}

responder::handler responder::as_handler(function f)
{
    return [f = std::move(f)](incoming_request const& r) {
        try {
            r.reply(f(r.message()));
        } catch (std::exception const& e) {
            r.reject(
                {.condition = condition::internal_error, .description = detail::as_utf8(e.what())});
        } catch (...) {  // released, it would come again and throw again
            r.reject({.condition = condition::internal_error,
                      .description = "the handler threw something that is not a std::exception"});
        }
    };
}

std::uint64_t responder::served() const noexcept
{
    return core_->served_.load(std::memory_order_relaxed);
}

std::uint64_t responder::undelivered() const noexcept
{
    return core_->undelivered_.load(std::memory_order_relaxed);
}

void responder::start_stop(milliseconds timeout, detail::reply_ptr<> r) const
{
    core_->from_.on_message({});
    core_->from_.start_stop(timeout, std::move(r));
}

void responder::stop(milliseconds timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_stop(timeout, std::move(r)); });
}
void responder::close() const
{
    async_close([](error_code) {});
}
executor responder::get_executor() const { return core_->on_.get_executor(); }

}  // namespace sluice::client

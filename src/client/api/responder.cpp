// Requests in, replies out.
#include "client/driver/receiver_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/client/responder.hpp>
#include <sluice/codec/validation.hpp>

#include <atomic>

namespace sluice::client {

namespace detail {

/// What the requests in progress share. It does not keep the responder's receiver open.
struct responder_replies {
    void settle(sender const& to, delivery const& request, std::string const& reply_to,
                std::error_code code, outcome const& o);

    std::atomic<std::uint64_t> served{0};
    std::atomic<std::uint64_t> undelivered{0};
};

/// Owned by the handles alone, so that the last one closes the receiver's gate.
class responder_core {
public:
    responder_core(receiver requests, sender to, responder::handler h);
    static void send(std::shared_ptr<incoming_request::state> const& request, message const& m);

    receiver const from;
    std::shared_ptr<responder_replies> const replies = std::make_shared<responder_replies>();
};

}  // namespace detail

struct incoming_request::state {
    state(client::delivery d, sluice::message m, std::shared_ptr<detail::responder_replies> c,
          sender s)
        : delivery{std::move(d)}, message{std::move(m)}, core{std::move(c)}, replies{std::move(s)}
    {
    }

    bool take() noexcept { return !answered.exchange(true, std::memory_order_acq_rel); }

    client::delivery delivery;  // released when the last handle goes
    sluice::message message;
    std::shared_ptr<detail::responder_replies> core;
    sender replies;  // detached when the handler and the last request are gone
    std::atomic<bool> answered{false};
};

sluice::message const& incoming_request::message() const noexcept { return state_->message; }
client::delivery const& incoming_request::delivery() const noexcept { return state_->delivery; }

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
    state_->core->served.fetch_add(1, std::memory_order_relaxed);
    if (asked.reply_to)
        detail::responder_core::send(state_, m);
    else
        std::ignore = state_->delivery.try_accept();  // If its link is gone, it is redelivered.
}

void incoming_request::reject(amqp_error why) const
{
    detail::require_none(detail::fault_in(why));
    if (state_->take())
        std::ignore = state_->delivery.try_reject(std::move(why));
}

namespace detail {

/// The request is settled on the I/O thread, so that this does not wait behind other handlers.
void responder_core::send(std::shared_ptr<incoming_request::state> const& request, message const& m)
{
    auto sent = [s = request](std::error_code code, failure_ptr const&, outcome const& o) {
        s->core->settle(s->replies, s->delivery, *s->message.properties.reply_to, code, o);
    };
    request->replies.start_send({encoded(m)}, {}, false, continue_with<outcome>(std::move(sent)));
}

/// Releases a request only if serving it again could succeed; otherwise it would spin.
void responder_replies::settle(sender const& to, delivery const& request,
                               std::string const& reply_to, std::error_code code, outcome const& o)
{
    if (!code && !o.code())
        return void(request.try_accept());
    undelivered.fetch_add(1, std::memory_order_relaxed);
    auto& from = *delivery_core::of(request).link;
    auto& log = *from.core().container().log();
    if (auto const ended = to.error(); ended && !o.code()) {
        from.handlers()->close();
        std::ignore = request.try_release();
        from.start_close({}, nullptr);
        if (ended->code != error::closed_locally && ended->code != error::operation_aborted)
            log.write(log_level::error, "stopped responders",
                      "the responder on '" + from.address() + "' stopped: " + ended->text);
        return;
    }
    log.write(log_level::warning, "undelivered replies",
              "the reply to '" + reply_to
                  + "' was not delivered: " + (o.code() ? o.to_string() : code.message()));
    if (o.code())
        std::ignore = request.try_accept();
    else if (code == error::message_size_exceeded)
        std::ignore = request.try_reject(
            {.condition = condition::internal_error, .description = "the reply is too large"});
    else
        std::ignore = request.try_release();
}

responder_core::responder_core(receiver requests, sender to, responder::handler h)
    : from{std::move(requests)}
{
    from.on_message([shared = replies, to = std::move(to), h = std::move(h)](delivery d) {
        sluice::message m;
        if (decode_leniently(d.body(), m))
            return d.settled() ? void() : d.reject({.condition = condition::decode_error});
        h(incoming_request{
            std::make_shared<incoming_request::state>(std::move(d), std::move(m), shared, to)});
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
        if (code)
            detail::let_go_at(connection.container().own_executor(), std::move(h));
        else
            out.core_ = std::make_shared<detail::responder_core>(std::move(from), std::move(to),
                                                                 std::move(h));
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
    return core_->replies->served.load(std::memory_order_relaxed);
}

std::uint64_t responder::undelivered() const noexcept
{
    return core_->replies->undelivered.load(std::memory_order_relaxed);
}

void responder::start_stop(milliseconds timeout, detail::reply_ptr<> r) const
{
    core_->from.start_stop(timeout, std::move(r));
}

void responder::stop(milliseconds timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_stop(timeout, std::move(r)); });
}
void responder::close() const
{
    async_close([](error_code) {});
}
executor responder::get_executor() const { return core_->from.get_executor(); }

}  // namespace sluice::client

// Requests in, replies out.
#include "client/api/consumer_source.hpp"
#include "client/api/reply_route.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"
#include "client/threads/spawn_handler.hpp"
#include "codec/lenient_decoding.hpp"
#include "codec/send_check.hpp"

#include <sluice/client/responder.hpp>
#include <sluice/codec/printable.hpp>

#include <atomic>

namespace sluice::client {

namespace detail {

/// Owned by the handles alone, so that the last one closes the receiver's gate.
class responder_core {
public:
    responder_core(receiver requests, std::shared_ptr<reply_route> replies, request_handler h,
                   bool skips_expired);

    receiver const from;
    std::shared_ptr<responder_status> const status;
};

namespace {

void log_failed_request(delivery const& request, std::string_view cause)
{
    constexpr std::size_t cause_max = 1'200;
    auto& from = *delivery_core::of(request).link;
    from.core().container().log()->write(log_level::warning, "failed requests",
                                         "the responder on '" + from.address()
                                             + "' rejects a request: "
                                             + printable(cause, cause_max));
}

/// @pre an exception is being handled
void reject_for_exception(incoming_request const& r)
{
    std::string cause;
    try {
        throw;
    } catch (std::exception const& e) {
        cause = as_utf8(e.what());
    } catch (...) {
        cause = "the handler threw something that is not a std::exception";
    }
    log_failed_request(r.delivery(), cause);
    r.reject({.condition = condition::internal_error, .description = std::move(cause)});
}

/// An exception destroys the request, so the receiver keeps it as for a plain handler.
boost::asio::awaitable<void> serve_request(std::shared_ptr<request_coroutine> serve,
                                           incoming_request r)
{
    auto const link = delivery_core::of(r.delivery()).link;
    try {
        auto const held = std::move(r);
        co_await (*serve)(incoming_request{held});
    } catch (...) {
        if (!link->handlers()->is_interrupted())
            link->core().container().report(std::current_exception());
    }
}

/// A request whose handler was cancelled is not invalid, so it goes back to the broker.
// NOLINTNEXTLINE(cppcoreguidelines-avoid-reference-coroutine-parameters): serve_request() owns it
boost::asio::awaitable<void> reply_to(reply_coroutine const& answer, incoming_request r)
{
    try {
        r.reply(co_await answer(r.message()));
    } catch (...) {
        if (!delivery_core::of(r.delivery()).link->handlers()->is_interrupted())
            reject_for_exception(r);
    }
}

/// Without the type, Artemis creates a missing reply queue as a topic, which drops the reply.
/// That is right for a temporary address, whose requester has gone. [AMQP JMS Mapping 5.2]
void copy_reply_address_type(sluice::message const& request, sluice::message& reply)
{
    constexpr std::int64_t temporary_queue = 2;
    constexpr std::int64_t temporary_topic = 3;
    auto const* const type = request.message_annotations.find("x-opt-jms-reply-to");
    if (type && type->integer() != temporary_queue && type->integer() != temporary_topic)
        reply.message_annotations[symbol{"x-opt-jms-dest"}] = *type;
}

/// The request's correlation-id, or else its message-id, with unchecked content. [3.2.4]
raw_value encoded_request_id(bytes_view sections) noexcept
{
    constexpr std::uint64_t properties_code = 0x73;
    constexpr int correlation_id_index = 5;
    while (peek_descriptor(sections) != properties_code)
        if (skip_value(sections))
            return {};
    auto rest = sections;
    if (skip_value(rest))
        return {};
    auto const section = as_described({sections.first(sections.size() - rest.size())});
    list_reader fields{section ? section->content : raw_value{}};
    auto const message_id = fields.next().value_or(raw_value{});
    raw_value last;
    for (int i = 1; i <= correlation_id_index; ++i) last = fields.next().value_or(raw_value{});
    return is_null(last) ? message_id : last;
}

/// RabbitMQ delivers any bytes of an AMQP 0-9-1 id as a string, and decoding has percent-encoded
/// those that are not UTF-8. Only a string with the original bytes reaches that client as its id.
void restore_request_id(delivery const& request, value& id)
{
    if (id.text().value_or("").find('%') == std::string_view::npos)
        return;
    auto const original = encoded_request_id(request.body());
    if (type_of(original) != value_type::string)
        return;
    auto const is_short = original.encoded[0] == std::byte{sluice::detail::code::str8};
    id = sluice::detail::as_chars(original.encoded.subspan(is_short ? 2 : 5));
}

}  // namespace
}  // namespace detail

struct incoming_request::state {
    state(client::delivery d, std::shared_ptr<detail::reply_route> r)
        : delivery{std::move(d)}, replies{std::move(r)}
    {
    }

    /// What an interrupted handler answers may only describe its cancellation.
    bool take() noexcept
    {
        return !detail::delivery_core::of(delivery).link->handlers()->is_interrupted()
               && !answered.exchange(true, std::memory_order_acq_rel);
    }

    client::delivery delivery;  // released when the last handle goes
    sluice::message message;
    std::shared_ptr<detail::reply_route> replies;
    std::weak_ptr<void> serving;  // the responder has ended when its last owner goes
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
    detail::copy_reply_address_type(state_->message, m);
    if (asked.reply_to)
        detail::require_none(find_send_violation(m).value_or(""));
    detail::restore_request_id(state_->delivery, m.properties.correlation_id);
    if (!state_->take())
        return;
    state_->replies->status()->served.fetch_add(1, std::memory_order_relaxed);
    if (asked.reply_to)
        state_->replies->send(state_->delivery, std::move(m));
    else
        std::ignore = state_->delivery.try_accept();  // If its link is gone, it is redelivered.
}

void incoming_request::reject(amqp_error why) const
{
    detail::require_none(detail::prepare_to_send(why));
    if (state_->take())
        std::ignore = state_->delivery.try_reject(std::move(why));
}

namespace detail {

responder_core::responder_core(receiver requests, std::shared_ptr<reply_route> replies,
                               request_handler h, bool skips_expired)
    : from{std::move(requests)}, status{replies->status()}
{
    std::shared_ptr<void> reports_end{nullptr, [to = status](void*) { to->on_handler_gone(); }};
    receiver_core::of(from).unsettled().failed().delay_all_repeats();
    from.on_message([reports_end = std::move(reports_end), replies = std::move(replies),
                     h = std::move(h), skips_expired](delivery d) {
        auto asked = std::make_shared<incoming_request::state>(std::move(d), replies);
        asked->serving = reports_end;
        auto const malformed = decode_leniently(asked->delivery.body(), asked->message);
        auto const may_have_ttl = malformed || asked->message.header.ttl;
        if (skips_expired && may_have_ttl && has_expired(asked->delivery))
            return skip_expired(asked->delivery);
        if (malformed) {
            log_failed_request(asked->delivery, malformed.message());
            std::ignore = asked->delivery.try_reject({.condition = condition::decode_error});
            return;
        }
        h(incoming_request{std::move(asked)});
    });
}

}  // namespace detail

responder responder::open(session const& on, std::string const& address, detail::request_handler h,
                          responder_options options)
{
    return detail::wait_for<responder>(
        [&](auto r) { start_open(on, address, std::move(h), std::move(options), false, std::move(r)); });
}

responder responder::open_coroutine(session const& on, std::string const& address,
                                    detail::request_handler h, responder_options options)
{
    return detail::wait_for<responder>(
        [&](auto r) { start_open(on, address, std::move(h), std::move(options), true, std::move(r)); });
}

void responder::start_open(session const& on, std::string address, detail::request_handler h,
                           responder_options options, bool spawns, detail::reply_ptr<responder> r)
{
    if (spawns && (options.receiver.adaptive_prefetch
                   || options.receiver.snd_settle_mode == sender_settle_mode::settled))
        return detail::refuse(
            *on.core_->completions(), std::move(r),
            detail::refusal("a responder's coroutines are limited by its unsettled requests, so it "
                            "cannot have adaptive_prefetch or take presettled ones"));
    auto const cancelling = detail::step_canceller::of(r.get(), true);
    options.receiver.source.address = std::move(address);
    options.sender.target.address.clear();
    options.sender.require_accepted = false;  // reply_route reads the outcome.
    auto reopen = options.replies ? std::nullopt : std::optional{options.sender};
    auto finish = [on, reopen = std::move(reopen), skips_expired = options.skip_expired,
                   h = std::move(h), r = std::move(r)](std::error_code code, failure_ptr why,
                                                       sender to, receiver from) mutable {
        auto& connection = *on.core_->connection();
        responder out;
        if (code) {
            detail::let_go_at(connection.container().own_executor(), std::move(h));
        } else {
            auto replies = std::make_shared<detail::reply_route>(
                std::move(to), on.core_, std::move(reopen),
                std::make_shared<detail::responder_status>(*from.core_));
            out.core_ = std::make_shared<detail::responder_core>(
                std::move(from), std::move(replies), std::move(h), skips_expired);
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
    on.start_sender(std::move(options.sender),
                    detail::continue_with<sender>(std::move(open_receiver), cancelling));
}

responder responder::open(session const& on, std::string const& address,
                          detail::request_function f, responder_options options)
{
    return open(on, address, as_handler(std::move(f)), std::move(options));
}

detail::request_handler responder::as_handler(detail::request_function f)
{
    return [f = std::move(f)](incoming_request const& r) {
        try {
            r.reply(f(r.message()));
        } catch (...) {
            detail::reject_for_exception(r);
        }
    };
}

detail::request_handler responder::spawning(detail::request_coroutine f)
{
    return [shared = std::make_shared<detail::request_coroutine>(std::move(f))](incoming_request r) {
        auto const link = detail::delivery_core::of(r.delivery()).link;
        auto serving = r.state_->serving.lock();
        detail::spawn_handler(link->handlers(), *link->completions(),
                              detail::serve_request(shared, std::move(r)), std::move(serving));
    };
}

detail::request_handler responder::spawning(detail::reply_coroutine f)
{
    return spawning(detail::request_coroutine{
        [f = std::move(f)](incoming_request r) { return detail::reply_to(f, std::move(r)); }});
}

std::uint64_t responder::served() const noexcept
{
    return core_->status->served.load(std::memory_order_relaxed);
}

std::uint64_t responder::undelivered() const noexcept
{
    return core_->status->undelivered.load(std::memory_order_relaxed);
}

failure_ptr responder::error() const { return core_->status->error(); }

notifications<failure_ptr> responder::ended() const
{
    return notifications<failure_ptr>{core_->status->ends()};
}

void responder::start_stop(milliseconds timeout, detail::reply_ptr<> r) const
{
    core_->from.start_stop(timeout, std::move(r));
}

void responder::stop(any_duration timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_stop(timeout, std::move(r)); });
}
void responder::close() const
{
    async_close([](error_code) {});
}
executor responder::get_executor() const { return core_->from.get_executor(); }

}  // namespace sluice::client

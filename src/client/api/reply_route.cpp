// Replies that are delivered, refused, or that cost their link.
#include "client/api/reply_route.hpp"

#include "client/api/library_send.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/give_back.hpp"
#include "client/threads/library_reply.hpp"
#include "codec/split_encoding.hpp"

namespace sluice::client::detail {
namespace {

bool was_detached(sender const& link)
{
    auto const why = link.error();
    return why && why->code == error::link_detached_by_peer;
}

/// Without a check, because a reply may have a correlation-id that is not valid text.
prepared_message encode_reply(message& m)
{
    prepared_message out{.is_request_or_reply = true};
    auto const content = plain_content_of(m);
    if (content.size() <= copied_body_max || !m.footer.empty()) {
        encode(m, out.octets);
    } else {
        encode_before_content(m, static_cast<std::uint32_t>(content.size()), out.octets);
        out.tail.owner = std::make_shared<decltype(m.body) const>(std::move(m.body));
        out.tail.shared = content;  // A move leaves so much content where it is.
    }
    return out;
}

}  // namespace

reply_route::reply_route(sender to, std::shared_ptr<session_core> on,
                         std::optional<sender_options> reopen,
                         std::shared_ptr<responder_status> status)
    : session_{std::move(on)},
      reopen_{std::move(reopen)},
      status_{std::move(status)},
      to_{std::move(to)}
{
}

void reply_route::send(delivery request, message&& m)
{
    auto counted = gate::begin_reply(delivery_core::of(request).link->handlers());
    auto reply = encode_reply(m);
    send({std::move(counted), std::move(request), std::move(reply),
          std::move(m.properties.to).value_or("")});
}

void reply_route::send(pending p)
{
    auto const link = usable_link();
    send_on(link, std::move(p));
    if (is_retired(link))  // This send may have come too late for the retraction.
        retire(link);
}

sender reply_route::usable_link()
{
    std::lock_guard const lock{mutex_};
    if (reopen_ && (needs_new_link_ || was_detached(to_))) {
        auto options = *reopen_;
        // A retired link keeps its name until its last reply has an outcome.
        if (std::exchange(needs_new_link_, false) || to_.name() != options.name)
            options.name.clear();
        to_ = open_link(std::move(options));
    }
    return to_;
}

bool reply_route::is_retired(sender const& link)
{
    std::lock_guard const lock{mutex_};
    return needs_new_link_ || link.core_ != to_.core_;
}

/// When one reply queue is full, Artemis takes away the credit of the link that carries all
/// replies. Those that are not written yet move to a new link. The old one closes after the last
/// outcome, so no reply is sent twice.
void reply_route::retire(sender const& link)
{
    {
        std::lock_guard const lock{mutex_};
        needs_new_link_ |= link.core_ == to_.core_;
    }
    session_->connection()->post(
        [old = link.core_](connection_core&) { old->retract_unwritten(); });
}

/// Sends may follow at once: they wait for credit, or fail with the attach.
sender reply_route::open_link(sender_options options) const
{
    auto const made = std::make_shared<sender_core>(
        session_->shared_from_this(), session_, session_->user_connection(), std::move(options));
    auto handle = make_user_pointer(made);
    made->start_open(handle, nullptr);
    return sender{std::move(handle)};
}

/// No handler can wait for the outcome, so the replies of consecutive handlers share a write.
void reply_route::send_on(sender const& link, pending&& p)
{
    send_call call;
    if (auto const why = load_message(*link.core_, prepared_message{p.reply}, call))
        return on_sent(link, std::move(p), why->code, why, {});
    call.reply = continue_with<outcome>(
        [self = shared_from_this(), link,
         p = std::move(p)](std::error_code code, failure_ptr const& why, outcome const& o) mutable {
            self->on_sent(link, std::move(p), code, why, o);
        });
    link.core_->start_send_for(send_caller::batched, std::move(call));
}

/// A peer may refuse a reply to a queue that is gone by detaching the link, which fails every reply
/// in flight. Each is tried again on a link of its own, so that only the one at fault is dropped.
/// A request is released only if serving it again could succeed; otherwise it would spin.
void reply_route::on_sent(sender const& link, pending&& p, std::error_code code,
                          failure_ptr const& why, outcome const& o)
{
    if (!code && !o.code())
        return void(p.request.try_accept());
    auto const ended = o.code() ? nullptr : link.error();
    if (code == error::operation_aborted && !ended && !p.is_alone && is_retired(link))
        return send(std::move(p));
    if (reopen_ && o.error().condition == condition::resource_limit_exceeded && !is_retired(link))
        retire(link);
    if (ended && reopen_ && was_detached(link) && !std::exchange(p.is_alone, true)) {
        auto options = *reopen_;
        options.name.clear();
        return send_on(open_link(std::move(options)), std::move(p));
    }
    status_->undelivered.fetch_add(1, std::memory_order_relaxed);
    if (ended && !(reopen_ && was_detached(link)))
        return stop_responder(p.request, ended);
    session_->connection()->container().log()->write(log_level::warning, "undelivered replies",
                                                     "the reply to '" + p.to
                                                         + "' was not delivered: "
                                                         + (o.code() ? o.to_string()
                                                            : why    ? why->text
                                                                     : code.message()));
    auto const refused = why && !why->error.empty();  // With `reconnect`, the link outlives that.
    if (o.code() || ended || refused || code == error::link_detached_by_peer)
        std::ignore = p.request.try_accept();
    else if (code == error::message_size_exceeded)
        std::ignore = p.request.try_reject(
            {.condition = condition::internal_error, .description = "the reply is too large"});
    else
        give_back(p.request, return_cause::unwanted);
}

void reply_route::stop_responder(delivery const& request, failure_ptr const& why) const
{
    auto& from = *delivery_core::of(request).link;
    status_->fail(why);
    from.handlers()->close();
    give_back(request, return_cause::link_end);
    from.start_close({}, nullptr);
    if (is_unasked(why))
        session_->connection()->container().log()->write(log_level::error, "stopped responders",
                                                         "the responder on '" + from.address()
                                                             + "' stopped: " + why->text);
}

}  // namespace sluice::client::detail

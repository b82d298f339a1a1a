// Service Bus receivers: locks, settlements, peeking and sessions.
#include "azure/locks.hpp"
#include "azure/service.hpp"
#include "azure/values.hpp"
#include "client/driver/user_values.hpp"
#include "codec/lenient_decoding.hpp"

namespace sluice::azure {
namespace detail {
namespace {

received_message annotated(message m)
{
    auto const& annotations = m.message_annotations;
    received_message out{.sequence_number =
                             entry(annotations, "x-opt-sequence-number").integer().value_or(0),
                         .enqueued_time = time_entry(annotations, "x-opt-enqueued-time"),
                         .locked_until = time_entry(annotations, "x-opt-locked-until")};
    out.message = std::move(m);
    return out;
}

std::vector<received_message> messages_in(message const& reply, bool locked)
{
    std::vector<received_message> out;
    if (status_of(reply) != 200)  // 204: there are none
        return out;
    for (auto const& item : reply_items(reply, "messages")) {
        auto const* const fields = item.get_if<value_map>();
        auto const* const encoding = fields ? entry(*fields, "message").get_if<bytes>() : nullptr;
        message m;
        if (!encoding || decode_leniently(bytes_view{*encoding}, m))
            fail_malformed_reply("message");
        auto& added = out.emplace_back(annotated(std::move(m)));
        auto const* token = entry(*fields, "lock-token").get_if<uuid>();
        if (!token)
            token = entry(added.message.delivery_annotations, "x-opt-lock-token").get_if<uuid>();
        if (token && locked)
            added.lock_token = *token;
    }
    return out;
}

constexpr char no_lock[] =
    "the message has no lock; it was peeked, or received with receive_and_delete";

/// The arguments of an operation that applies to the session, if the receiver has one.
value_map arguments_for(receiver const& from)
{
    value_map arguments;
    if (auto id = from.session_id())
        arguments["session-id"] = std::move(*id);
    return arguments;
}

value_map session_arguments_for(receiver const& from)
{
    if (!from.session_id())
        fail(error::invalid_state,
             "the receiver has no session; set receiver_options::session_id or next_session");
    return arguments_for(from);
}

/// A delivery takes one outcome, so a settlement that has failed is repeated with the lock token.
/// @returns false if the token has to be used
task<bool> settle_on_link(client::delivery delivery, bytes state, std::optional<uuid> token,
                          failed_settlements& failed)
{
    bool const first = !delivery.answered();
    if (!first && token && failed.contains(*token))
        co_return false;
    try {
        co_await delivery.async_settle(std::move(state));
        co_return true;
    } catch (boost::system::system_error const& e) {
        if (token && e.code() == make_error_code(error::stale_delivery))
            co_return false;
        if (token && first)
            failed.add(*token);
        // A lost lock is the same error here as at the management node.
        if (std::string const text = e.what();
            first && e.code() == make_error_code(error::already_settled))
            fail(error::rejected, "the service refused the settlement; "
                                      + text.substr(0, text.find(": " + e.code().message())));
        throw;
    }
}

bytes dead_letter_state(dead_letter_reason const& why)
{
    value_map info;
    if (!why.reason.empty())
        info[symbol{"DeadLetterReason"}] = why.reason;
    if (!why.description.empty())
        info[symbol{"DeadLetterErrorDescription"}] = why.description;
    amqp_error const error{"com.microsoft:dead-letter", why.description, encoded(value{info})};
    return encoded(delivery_state{rejected{error.view()}});
}

}  // namespace

client::receiver_options link_options_for(receiver_options const& options)
{
    if (options.session_id && options.next_session)
        fail(error::invalid_argument,
             "receiver_options::session_id and next_session are both set; use only one");
    client::receiver_options out;
    out.credit_window = options.prefetch.value_or(0);
    out.timeout = options.timeout;
    out.snd_settle_mode =
        options.receive_and_delete ? sender_settle_mode::settled : sender_settle_mode::unsettled;
    if (!options.receive_and_delete)  // Only in this mode does the service report a lost lock.
        out.rcv_settle_mode = receiver_settle_mode::second;
    if (options.session_id)
        out.source.filter = filter_for_session(*options.session_id);
    if (!options.next_session)
        return out;
    out.source.filter = filter_for_session(nullptr);
    // The service waits this long for a session, and would else lock one after we have given up.
    auto const wait = std::min<milliseconds>(options.timeout, std::chrono::hours{24}).count();
    out.properties = encoded(value{value_map{
        {symbol{"com.microsoft:timeout"}, static_cast<std::uint32_t>(wait - wait / 10)}}});
    out.before_reattach = [](client::terminus& source, client::reattach_info const& info) {
        if (auto const id = granted_session(info.previous))
            source.filter = filter_for_session(*id);
    };
    return out;
}

}  // namespace detail

received_message received_message::from(client::delivery d)
{
    auto out = detail::annotated(d.message());
    if (!d.settled())
        out.lock_token = detail::lock_token_of(d.tag());
    out.delivery = std::move(d);
    return out;
}

std::optional<std::string> receiver::session_id() const
{
    return detail::granted_session(link().remote());
}

std::optional<time_point> receiver::session_locked_until() const
{
    return detail::session_expiry(link().remote());
}

detail::task<received_message> receiver::receive_task(receiver self, milliseconds timeout)
{
    auto delivery = co_await self.link().async_receive(timeout);
    co_return received_message::from(std::move(delivery));
}

/// The management node is the only way for a deferred message, after a reconnect or a failure.
detail::task<> receiver::settle_task(receiver self, message_lock lock, settlement how,
                                     dead_letter_reason why)
{
    if (!lock.token && (!lock.delivery || lock.delivery.settled()))
        detail::fail(error::invalid_state, detail::no_lock);
    why.reason = client::detail::as_utf8(std::move(why.reason));
    why.description = client::detail::as_utf8(std::move(why.description));
    if (lock.delivery) {
        auto state = client::delivery::accepted_state();
        if (how == settlement::dead_letter)
            state = detail::dead_letter_state(why);
        else if (how != settlement::complete)
            state = encoded(delivery_state{modified{true, how == settlement::defer}});
        bool const settled = co_await detail::settle_on_link(lock.delivery, std::move(state),
                                                             lock.token, self.entity()->failed());
        if (settled)
            co_return;
    }
    static constexpr std::array statuses{"completed", "abandoned", "defered", "suspended"};  // sic
    auto arguments = detail::arguments_for(self);
    arguments["disposition-status"] = statuses.at(static_cast<std::size_t>(how));
    arguments["lock-tokens"] = detail::lock_tokens(*lock.token);
    if (how == settlement::dead_letter) {
        arguments["deadletter-reason"] = std::move(why.reason);
        arguments["deadletter-description"] = std::move(why.description);
    }
    co_await self.entity()->call("update-disposition", std::move(arguments));
    self.entity()->failed().remove(*lock.token);
}

detail::task<time_point> receiver::renew_lock_task(receiver self, std::optional<uuid> token)
{
    if (!token)
        detail::fail(error::invalid_state, detail::no_lock);
    value_map arguments;
    arguments["lock-tokens"] = detail::lock_tokens(*token);
    auto const reply = co_await self.entity()->call("renew-lock", std::move(arguments));
    co_return detail::renewed_lock_expiry(reply);
}

detail::task<std::vector<received_message>> receiver::peek_task(receiver self,
                                                                std::int32_t count_max,
                                                                std::int64_t from_sequence_number)
{
    if (count_max < 1)
        detail::fail(error::invalid_argument,
                     "the count_max of peek() is too small; pass at least 1");
    auto arguments = detail::arguments_for(self);
    arguments["from-sequence-number"] = from_sequence_number;
    arguments["message-count"] = count_max;
    auto const reply = co_await self.entity()->call("peek-message", std::move(arguments));
    co_return detail::messages_in(reply, false);
}

detail::task<std::vector<received_message>> receiver::receive_deferred_task(
    receiver self, std::vector<std::int64_t> sequence_numbers)
{
    if (sequence_numbers.empty())
        co_return std::vector<received_message>{};
    bool const locked = self.link().remote().snd_settle_mode != sender_settle_mode::settled;
    auto arguments = detail::arguments_for(self);
    arguments["sequence-numbers"] = detail::array_of(sequence_numbers);
    arguments["receiver-settle-mode"] = std::uint32_t{locked};
    auto const reply =
        co_await self.entity()->call("receive-by-sequence-number", std::move(arguments));
    co_return detail::messages_in(reply, locked);
}

detail::task<time_point> receiver::renew_session_lock_task(receiver self)
{
    auto arguments = detail::session_arguments_for(self);
    auto const reply = co_await self.entity()->call("renew-session-lock", std::move(arguments));
    co_return detail::renewed_session_expiry(reply);
}

detail::task<bytes> receiver::session_state_task(receiver self)
{
    auto arguments = detail::session_arguments_for(self);
    auto const reply = co_await self.entity()->call("get-session-state", std::move(arguments));
    auto const& state = detail::reply_entry(reply, "session-state");
    if (!state.is_null() && !state.get_if<bytes>())
        detail::fail_malformed_reply("session-state");
    co_return state.is_null() ? bytes{} : *state.get_if<bytes>();
}

detail::task<> receiver::set_session_state_task(receiver self, bytes state)
{
    auto arguments = detail::session_arguments_for(self);
    arguments["session-state"] = state.empty() ? value{} : value{std::move(state)};
    co_await self.entity()->call("set-session-state", std::move(arguments));
}

received_message receiver::receive(any_duration timeout) const
{
    return received_message::from(link().receive(timeout));
}
void receiver::complete(received_message const& m) const
{
    detail::run_here(settle_task(*this, {m.lock_token, m.delivery}, settlement::complete, {}));
}
void receiver::abandon(received_message const& m) const
{
    detail::run_here(settle_task(*this, {m.lock_token, m.delivery}, settlement::abandon, {}));
}
void receiver::defer(received_message const& m) const
{
    detail::run_here(settle_task(*this, {m.lock_token, m.delivery}, settlement::defer, {}));
}
void receiver::dead_letter(received_message const& m, dead_letter_reason why) const
{
    detail::run_here(
        settle_task(*this, {m.lock_token, m.delivery}, settlement::dead_letter, std::move(why)));
}
time_point receiver::renew_lock(received_message const& m) const
{
    return detail::run_here(renew_lock_task(*this, m.lock_token));
}
std::vector<received_message> receiver::peek(std::int32_t count_max,
                                             std::int64_t from_sequence_number) const
{
    return detail::run_here(peek_task(*this, count_max, from_sequence_number));
}
std::vector<received_message> receiver::receive_deferred(
    std::vector<std::int64_t> sequence_numbers) const
{
    return detail::run_here(receive_deferred_task(*this, std::move(sequence_numbers)));
}
time_point receiver::renew_session_lock() const
{
    return detail::run_here(renew_session_lock_task(*this));
}
bytes receiver::session_state() const { return detail::run_here(session_state_task(*this)); }
void receiver::set_session_state(bytes state) const
{
    detail::run_here(set_session_state_task(*this, std::move(state)));
}

}  // namespace sluice::azure

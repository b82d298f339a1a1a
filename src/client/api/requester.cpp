// Requests: sent, answered, given up.
#include "client/api/requester_core.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/validation.hpp>
#include <sluice/net/never.hpp>

#include <algorithm>
#include <span>

namespace sluice::client {

void requester::start_request(message m, milliseconds timeout, detail::reply_ptr<message> r) const
{
    core_->start(std::move(m), timeout, std::move(r));
}
std::string requester::reply_address() const { return core_->reply_address(); }
requester_counters requester::counters() const noexcept { return core_->counters(); }
void requester::close() const { core_->start_close(nullptr); }
void requester::start_close(detail::reply_ptr<> r) const { core_->start_close(std::move(r)); }
executor requester::get_executor() const { return core_->get_executor(); }

namespace detail {
namespace {

/// Ids that differ in type differ, and equal ones have the same octets.
std::string key_of(value const& id)
{
    if (auto const number = id.integer(); number && *number >= 0 && !id.get_if<std::uint64_t>())
        return key_of(static_cast<std::uint64_t>(*number));  // as it is sent
    std::string out(encoded_size_bound(id), '\0');
    auto* const begin = reinterpret_cast<std::byte*>(out.data());
    out.resize(static_cast<std::size_t>(encode(id, begin) - begin));
    return out;
}

/// This fails no open, because a server can send its replies on that link all the same.
constexpr auto missing_reply_address =
    "the peer gave the reply link no address, so requests have an empty reply-to; have it name "
    "its dynamic source, or set requester_options::reply_to";

constexpr std::string_view jms_prefix = "ID:";

bool has_jms_prefix(value const& id) { return id.text().value_or("").starts_with(jms_prefix); }

std::string text_of_key(std::string const& key)
{
    return printable(to_string(raw_value{std::as_bytes(std::span{key})}));
}

/// Without this annotation a JMS server takes the reply address for an ordinary queue.
/// [AMQP JMS Mapping 5.2]
void mark_reply_queue_as_temporary(message& m)
{
    constexpr symbol key{"x-opt-jms-reply-to"};
    constexpr std::int8_t temporary_queue = 2;
    if (!m.message_annotations.contains(key.text))
        m.message_annotations[key] = temporary_queue;
}

}  // namespace

requester_core::requester_core(session on, receiver from, sender to,
                               requester_options const& options)
    : session_{on.core_->shared_from_this()},
      from_{std::move(from)},
      to_{std::move(to)},
      reply_to_{options.reply_to},
      waiting_max_{options.waiting_max},
      timeout_{options.timeout.count() == 0 ? session_->timeout() : options.timeout},
      matches_uncorrelated_{options.match_uncorrelated},
      id_prefix_{core().container().unique_name(
                     options.receiver.name.empty() ? "receiver" : options.receiver.name)
                 + '-'}
{
    if (reply_address().empty())
        core().container().log()->write(log_level::warning, "missing reply addresses",
                                        "the requester for '" + to_.address()
                                            + "': " + missing_reply_address);
}

// ---- any thread

void requester_core::start(message m, milliseconds timeout, reply_ptr<message> r)
{
    if (m.properties.message_id.is_null())
        m.properties.message_id = id_prefix_ + std::to_string(next_id_++);
    auto const has_own_correlation = !m.properties.correlation_id.is_null();
    if (!has_own_correlation)  // Some servers copy only this id into the reply.
        m.properties.correlation_id = m.properties.message_id;
    if (has_jms_prefix(m.properties.message_id) || has_jms_prefix(m.properties.correlation_id))
        sent_jms_prefix_ = true;
    m.properties.reply_to = reply_address();
    if (reply_to_.empty())
        mark_reply_queue_as_temporary(m);
    auto prepared = sender::encode(m);
    if (prepared.refusal)
        return answer(std::move(r), prepared.refusal);
    request_call c{core().make_call(std::move(r)), key_of(m.properties.message_id)};
    if (has_own_correlation)
        c.correlation = key_of(m.properties.correlation_id);
    auto const self = shared_from_this();
    core().submit(
        std::pair{std::move(c), std::move(prepared.octets)},
        [self, timeout = timeout.count() == 0 ? timeout_ : timeout](connection_core&, auto given) {
            self->add(std::move(given.first), std::move(given.second), timeout);
        },
        [self](auto given) { self->answer(std::move(given.first.reply), self->core().failure()); });
}

void requester_core::start_close(reply_ptr<> r)
{
    core().post([self = shared_from_this()](connection_core&) {
        self->end(make_failure(error::closed_locally, "the requester was closed by this side"));
    });
    auto closed = [on = session_, r = std::move(r)](std::error_code code, failure_ptr why) mutable {
        on->connection()->answer(*on->completions(), std::move(r), code, std::move(why));
    };
    to_.start_close({}, continue_with<>([from = from_, closed = std::move(closed)](
                                            std::error_code, failure_ptr const&) mutable {
                        from.start_close({}, continue_with<>(std::move(closed)));
                    }));
}

/// If the connection has ended, so have the requests and the links.
void requester_core::abandon(std::shared_ptr<requester_core> self)
{
    core().post([self = std::move(self)](connection_core&) {
        self->end(make_failure(error::operation_aborted, "the requester was destroyed"));
        self->to_ = {};
        self->from_ = {};
    });
}

std::string requester_core::reply_address() const
{
    return reply_to_.empty() ? from_.address() : reply_to_;
}

requester_counters requester_core::counters() const noexcept
{
    constexpr auto relaxed = std::memory_order_relaxed;
    return {.requests = requests_.load(relaxed),
            .replies = replies_.load(relaxed),
            .late = late_.load(relaxed),
            .unrelated = unrelated_.load(relaxed),
            .waiting = waiting_.load(relaxed)};
}

void requester_core::answer(reply_ptr<message> r, failure_ptr const& why, message m) const
{
    core().answer(*session_->completions(), std::move(r), why ? why->code : std::error_code{}, why,
                  std::move(m));
}

// ---- strand

failure_ptr requester_core::why_refused(std::string const& key) const
{
    if (ended_)
        return ended_;
    if (by_key_.contains(key))
        return make_failure(error::invalid_argument,
                            "a request with this message-id waits for its reply");
    if (by_key_.size() >= waiting_max_)
        return make_failure(error::queue_full,
                            std::to_string(waiting_max_)
                                + " requests (waiting_max) have no reply yet; wait for some");
    return nullptr;
}

void requester_core::add(request_call c, bytes payload, milliseconds timeout)
{
    if (auto const why = why_refused(c.key))
        return answer(std::move(c.reply), why);
    auto const sending = c.sending = std::make_shared<step_canceller>();
    c.late_before = late_;
    c.unrelated_before = unrelated_;
    c.reconnects_before = core().reports().reconnects();
    auto key = c.key;
    auto const correlation = c.correlation;
    if (!calls_.add(std::move(c), timeout, core().now()))
        return;
    by_key_.emplace(key, calls_.last());
    if (!correlation.empty())
        correlations_.emplace(correlation, key);
    requests_.fetch_add(1, std::memory_order_relaxed);
    waiting_.store(by_key_.size(), std::memory_order_relaxed);
    auto sent = [self = shared_from_this(), key = std::move(key),
                 of = sending.get()](std::error_code code, failure_ptr why, outcome const& o) {
        self->on_sent(key, of, code, std::move(why), o);
    };
    // A responder may settle only when it has replied: the usual time comes on top.
    auto const patience = std::clamp<milliseconds>(timeout, {}, net::never) + default_timeout;
    to_.start_send({.octets = std::move(payload), .is_request_or_reply = true}, {.timeout = patience}, false,
                   continue_with<outcome>(std::move(sent), sending));
}

/// The reply may be here before the outcome; then there is nothing left to say.
void requester_core::on_sent(std::string const& key, step_canceller const* sending,
                             std::error_code code, failure_ptr why, outcome const& o)
{
    auto const found = by_key_.find(key);
    if (found == by_key_.end() || calls_.at(found->second).sending.get() != sending)
        return;
    if (code)
        fail(remove(key), why ? why : make_failure(code, to_.core_->refers_to()));
    else if (auto const refused = o.code())
        fail(remove(key),
             make_failure(refused, "the peer did not accept the request: " + o.to_string(),
                          o.error()));
    else
        calls_.at(found->second).awaited_at = reply_address();
}

void requester_core::listen()
{
    auto received = [self = shared_from_this()](std::error_code code, failure_ptr const& why,
                                                delivery d) {
        self->on_received(code, why, std::move(d));
    };
    from_.start_receive(no_timeout, continue_with<delivery>(std::move(received)));
}

void requester_core::on_received(std::error_code code, failure_ptr const& why, delivery d)
{
    if (code)
        return end(make_failure(code, why ? "no more replies: " + why->text : "no more replies",
                                why ? why->error : amqp_error{}));
    if (!from_)
        return;
    for (; d; d = from_.try_receive()) take(d);
    // Not from here: the receiver may be in the middle of serving this call.
    core().submit(
        shared_from_this(),
        [](connection_core&, auto const& self) { self->from_ ? self->listen() : void(); },
        [](auto const& self) { self->end(self->core().failure()); });
}

void requester_core::take(delivery const& d)
{
    message m;
    if (auto const malformed = decode_leniently(d.body(), m)) {
        last_unrelated_ = "it was malformed (" + malformed.message() + ")";
        unrelated_.fetch_add(1, std::memory_order_relaxed);
        std::ignore = d.try_reject({.condition = condition::decode_error});
        return;
    }
    std::ignore = d.try_accept();
    auto const& id = m.properties.correlation_id;
    auto c = id.is_null() ? take_only_call() : take_call(key_of(id));
    auto text = id.text().value_or(std::string_view{});
    // ActiveMQ Classic shows an OpenWire server the message-id with the prefix that JMS requires.
    if (!c && has_jms_prefix(id) && !sent_jms_prefix_) {
        text.remove_prefix(jms_prefix.size());
        c = take_call(key_of(text));
    }
    if (c) {
        replies_.fetch_add(1, std::memory_order_relaxed);
        return answer(std::move(c->reply), nullptr, std::move(m));
    }
    if (text.starts_with(id_prefix_))
        return void(late_.fetch_add(1, std::memory_order_relaxed));
    last_unrelated_ = id.is_null() ? "it came without a correlation-id; have the server set one, "
                                     "or see requester_options::match_uncorrelated"
                                   : "its correlation-id was " + text_of_key(key_of(id));
    unrelated_.fetch_add(1, std::memory_order_relaxed);
}

/// Responders reply with the request's message-id, or with its correlation-id if it has one.
std::optional<requester_core::request_call> requester_core::take_call(std::string const& id)
{
    if (by_key_.contains(id))
        return remove(id);
    std::vector<std::string> keys;
    for (auto it = correlations_.lower_bound({id, {}});
         it != correlations_.end() && it->first == id; ++it)
        keys.push_back(it->second);
    if (keys.size() == 1)
        return remove(keys.front());
    for (auto const& key : keys)
        fail(remove(key), make_failure(error::invalid_argument,
                                       "several pending requests have the reply's correlation_id; "
                                       "make it unique, or leave it unset. To forward a request, "
                                       "clear both its message_id and its correlation_id"));
    return std::nullopt;
}

/// Once a request has failed, a reply without an id could be the answer to that one.
std::optional<requester_core::request_call> requester_core::take_only_call()
{
    if (matches_uncorrelated_ && by_key_.size() == 1 && requests_ - replies_ == 1)
        return remove(std::string{by_key_.begin()->first});
    return std::nullopt;
}

requester_core::request_call requester_core::remove(std::string const& key)
{
    auto c = calls_.pop(by_key_.at(key));
    forget(c);
    return c;
}

void requester_core::forget(request_call const& c)
{
    correlations_.erase({c.correlation, c.key});
    by_key_.erase(c.key);
    waiting_.store(by_key_.size(), std::memory_order_relaxed);
}

/// What the requester has seen while this request waited.
std::string requester_core::explain_timeout(request_call const& c) const
{
    if (reply_to_.empty() && c.awaited_at
        && (from_.core_->away() || c.awaited_at != reply_address()))
        return "its temporary reply queue was lost in a reconnect. The request may have been "
               "processed; requester_options::reply_to names a queue that outlives the connection";
    std::string seen = c.awaited_at ? "" : "the peer has not accepted the request; ";
    if (core().away())
        return seen + "the connection was lost, and the client is reconnecting";
    if (from_.core_->away() || to_.core_->away())
        return seen + "a link of the requester was lost, and is being restored";
    if (core().reports().reconnects() != c.reconnects_before)
        seen += "the connection was lost for a part of that time; ";
    if (unrelated_ != c.unrelated_before)
        return seen + "a reply matched no request: " + last_unrelated_
               + ". This request has the message-id " + text_of_key(c.key)
               + (c.correlation.empty() ? ""
                                        : " and the correlation-id " + text_of_key(c.correlation));
    if (late_ != c.late_before)
        return seen
               + "a reply to an earlier request came too late, so the timeout may be too short";
    if (reply_address().empty())
        return seen + missing_reply_address;
    return seen + "check that a responder is running. A late reply is dropped";
}

void requester_core::give_up(request_call c, std::error_code why)
{
    forget(c);
    auto const cause = why == error::timed_out ? explain_timeout(c) + core().why_late(why, timeout_)
                                               : std::string{};
    fail(std::move(c),
         make_failure(why, why == error::timed_out
                               ? "no reply from '" + to_.address() + "' in time; " + cause
                               : "the request to '" + to_.address() + "' was cancelled"));
}

/// A request that was given up must not go out when credit comes.
void requester_core::fail(request_call c, failure_ptr const& why) const
{
    c.sending->cancel();
    answer(std::move(c.reply), why);
}

void requester_core::end(failure_ptr why)
{
    if (!ended_)
        ended_ = std::move(why);
    while (auto c = calls_.pop()) {
        forget(*c);
        fail(std::move(*c), ended_);
    }
}

}  // namespace detail
}  // namespace sluice::client

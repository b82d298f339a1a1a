// Requests: sent, answered, given up.
#include "client/api/library_send.hpp"
#include "client/api/requester_core.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/codec/validation.hpp>
#include <sluice/net/never.hpp>

#include <algorithm>

namespace sluice::client {

requester requester::open(session const& on, std::string address, requester_options options)
{
    return detail::wait_for<requester>([&](detail::reply_ptr<requester> r) {
        start_open(on, std::move(address), std::move(options), std::move(r));
    });
}
message requester::request(message m, any_duration timeout) const
{
    return detail::wait_for<message>([&](detail::reply_ptr<message> r) {
        start_request(std::move(m), timeout, std::move(r));
    });
}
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

/// This fails no open, because a server can send its replies on that link all the same.
constexpr auto missing_reply_address =
    "the peer gave the reply link no address, so requests have an empty reply-to; have it name "
    "its dynamic source, or set requester_options::reply_to";

constexpr std::string_view jms_prefix = "ID:";

bool has_jms_prefix(value const& id) { return id.text().value_or("").starts_with(jms_prefix); }

/// reply::set() would move a message three times.
struct reply_access : reply<message> {
    static message& result_of(reply<message>& r) noexcept
    {
        return std::get<message>(r.*&reply_access::results_);
    }

protected:
    ~reply_access() = default;
};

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

/// The reply of a request's send. It also carries the request to the strand, so that a request
/// takes the same ways as any send, and waits for its reply before the peer can see it.
class requester_core::request_send final : public reply<outcome>, public send_admission {
public:
    request_send(std::shared_ptr<requester_core> of, request_call&& c, milliseconds timeout)
        : reply{false}, of_{std::move(of)}, call_{std::move(c)}, key_{call_.key}, timeout_{timeout}
    {
    }
    ~request_send() = default;
    static void* operator new(std::size_t size) { return recycle_allocate(size); }
    static void operator delete(void* p, std::size_t size) noexcept { recycle_free(p, size); }

    bool admit(std::uint64_t send) override
    {
        send_ = send;
        return of_->add(std::move(call_), send, timeout_);
    }
    void run() override { deliver(); }
    void deliver() noexcept override
    try {
        std::unique_ptr<request_send> const owned{this};
        if (send_)
            of_->on_sent(key_, *send_, code_, why_, std::get<outcome>(results_));
        else  // on any thread
            of_->answer(std::move(call_.reply), why_ ? why_ : make_failure(code_, "the request"));
    } catch (std::bad_alloc const&) {
        if (!io::turn_loop::fail_current_turn())
            net::detail::terminate_without_memory("failing a request");
    }
    void discard() noexcept override
    {
        code_ = make_error_code(error::operation_aborted);
        deliver();
    }

private:
    std::shared_ptr<requester_core> const of_;
    request_call call_;  // until admit()
    request_key const key_;
    milliseconds const timeout_;
    std::optional<std::uint64_t> send_;
};

requester_core::requester_core(session on, receiver from, sender to,
                               requester_options const& options)
    : session_{on.core_->shared_from_this()},
      from_{std::move(from)},
      to_{std::move(to)},
      reply_to_{options.reply_to},
      waiting_max_{options.waiting_max},
      timeout_{options.timeout.count() == 0 ? session_->timeout() : options.timeout},
      matches_uncorrelated_{options.match_uncorrelated},
      ids_{core().container().unique_name(options.receiver.name.empty() ? "receiver"
                                                                        : options.receiver.name)
           + '-'}
{
    if (reply_address().empty())
        core().container().log()->write(log_level::warning, "missing reply addresses",
                                        "the requester for '" + to_.address()
                                            + "': " + missing_reply_address);
}

// ---- any thread

prepared_message requester_core::encode_request(message& m, request_call& c)
{
    if (std::unique_lock const lock{spare_mutex_, std::try_to_lock}; lock)
        return encode_request(m, c, spare_);
    spare_fields fresh;
    return encode_request(m, c, fresh);
}

/// Sets the keys of `c`, and leaves `m` unspecified.
prepared_message requester_core::encode_request(message& m, request_call& c, spare_fields& spare)
{
    auto& p = m.properties;
    auto const has_own_id = !p.message_id.is_null();
    c.key = has_own_id ? ids_.key_of(p.message_id) : ids_.generate();
    if (!has_own_id) {
        ids_.write_id(c.key, spare.message_id);
        p.message_id = std::move(spare.message_id);
    }
    if (!p.correlation_id.is_null())
        c.correlation = ids_.key_of(p.correlation_id);
    else if (has_own_id)  // Some servers copy only the correlation-id into the reply.
        p.correlation_id = p.message_id;
    else
        p.correlation_id = std::move(spare.correlation_id.assign(*p.message_id.get_if<std::string>()));
    if (has_jms_prefix(p.message_id) || has_jms_prefix(p.correlation_id))
        sent_jms_prefix_ = true;

    p.reply_to = std::move(spare.reply_to);
    auto const lends_annotations = reply_to_.empty() && m.message_annotations.empty();
    if (lends_annotations)
        m.message_annotations = std::move(spare.annotations);
    if (reply_to_.empty()) {
        from_.core_->copy_address(*p.reply_to);
        mark_reply_queue_as_temporary(m);
    } else {
        *p.reply_to = reply_to_;
    }

    auto out = sender::encode(std::move(m));
    out.is_request_or_reply = true;
    // NOLINTBEGIN(bugprone-use-after-move): only the body was moved
    spare.reply_to = std::move(*p.reply_to);
    if (lends_annotations)
        spare.annotations = std::move(m.message_annotations);
    // NOLINTEND(bugprone-use-after-move)
    if (!has_own_id)
        spare.message_id = std::move(*p.message_id.get_if<std::string>());
    if (!has_own_id && !c.correlation)
        spare.correlation_id = std::move(*p.correlation_id.get_if<std::string>());
    return out;
}

void requester_core::start(message&& m, milliseconds timeout, reply_ptr<message> r)
{
    auto const caller = caller_of(r.get());
    request_call c{core().make_call_of_loop(std::move(r))};
    send_call send;
    if (auto const why = load_message(*to_.core_, encode_request(m, c), send))
        return answer(std::move(c.reply), why);
    if (timeout.count() == 0)
        timeout = timeout_;
    auto& extras = send.make_extras();
    // A responder may settle only when it has replied: the usual time comes on top.
    extras.timeout = std::clamp<milliseconds>(timeout, {}, net::never) + default_timeout;
    auto* const carrier = new request_send{shared_from_this(), std::move(c), timeout};
    send.reply.reset(carrier);
    extras.admission = carrier;
    to_.core_->start_send_for(caller, std::move(send));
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

void requester_core::answer(reply_ptr<message> r, failure_ptr const& why) const
{
    core().answer(*session_->completions(), std::move(r), why->code, why, message{});
}

// ---- strand

failure_ptr requester_core::why_refused(request_key const& key) const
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

/// @returns false if the request has failed, and must not be sent
bool requester_core::add(request_call&& c, std::uint64_t send, milliseconds timeout)
{
    if (auto const why = why_refused(c.key)) {
        answer(std::move(c.reply), why);
        return false;
    }
    c.late_before = late_;
    c.unrelated_before = unrelated_;
    c.reconnects_before = core().reports().reconnects();
    if (!calls_.add(std::move(c), timeout, core().now()))
        return false;
    auto& added = calls_.at(calls_.last());
    added.send = send;
    by_key_.emplace(added.key, calls_.last());
    if (added.correlation)
        correlations_.emplace(*added.correlation, added.key);
    requests_.fetch_add(1, std::memory_order_relaxed);
    waiting_.store(by_key_.size(), std::memory_order_relaxed);
    return true;
}

/// The reply may be here before the outcome; then there is nothing left to say.
void requester_core::on_sent(request_key const& key, std::uint64_t send, std::error_code code,
                             failure_ptr const& why, outcome const& o)
{
    auto const found = by_key_.find(key);
    if (found == by_key_.end() || calls_.at(found->second).send != send)
        return;
    auto& c = calls_.at(found->second);
    c.send.reset();
    if (code)
        fail(remove(found), why ? why : make_failure(code, to_.core_->refers_to()));
    else if (auto const refused = o.code())
        fail(remove(found),
             make_failure(refused, "the peer did not accept the request: " + o.to_string(),
                          o.error()));
    else
        c.awaited_at = current_reply_address();
}

std::shared_ptr<std::string const> const& requester_core::current_reply_address()
{
    if (!reply_address_ || (from_.core_->reattached() && *reply_address_ != reply_address()))
        reply_address_ = std::make_shared<std::string const>(reply_address());
    return reply_address_;
}

reply_ptr<delivery> requester_core::make_listener()
{
    return continue_with<delivery>(
        [self = shared_from_this()](std::error_code code, failure_ptr const& why, delivery d) {
            self->on_received(code, why, std::move(d));
        });
}

void requester_core::listen() { from_.start_receive(no_timeout, make_listener()); }

void requester_core::on_received(std::error_code code, failure_ptr const& why, delivery d)
{
    if (code)
        return end(make_failure(code, why ? "no more replies: " + why->text : "no more replies",
                                why ? why->error : amqp_error{}));
    if (!from_)
        return;
    for (; d; d = from_.try_receive()) take(d);
    if (from_.core_->can_receive_again())
        return from_.core_->receive_again(make_listener());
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
    auto r = id.is_null() ? take_only_call() : take_call(ids_.key_of(id));
    auto text = id.text().value_or(std::string_view{});
    // ActiveMQ Classic shows an OpenWire server the message-id with the prefix that JMS requires.
    if (!r && has_jms_prefix(id) && !sent_jms_prefix_) {
        text.remove_prefix(jms_prefix.size());
        r = take_call(ids_.key_of(text));
    }
    if (r) {
        replies_.fetch_add(1, std::memory_order_relaxed);
        reply_access::result_of(*r) = std::move(m);
        return core().answer(*session_->completions(), std::move(r));
    }
    if (ids_.has_prefix(text))
        return void(late_.fetch_add(1, std::memory_order_relaxed));
    last_unrelated_ = id.is_null() ? "it came without a correlation-id; have the server set one, "
                                     "or see requester_options::match_uncorrelated"
                                   : "its correlation-id was " + ids_.describe(ids_.key_of(id));
    unrelated_.fetch_add(1, std::memory_order_relaxed);
}

/// Responders reply with the request's message-id, or with its correlation-id if it has one.
reply_ptr<message> requester_core::take_call(request_key const& id)
{
    if (auto const found = by_key_.find(id); found != by_key_.end())
        return remove(found).reply;
    std::vector<request_key> keys;
    for (auto it = correlations_.lower_bound({id, {}});
         it != correlations_.end() && it->first == id; ++it)
        keys.push_back(it->second);
    if (keys.size() == 1)
        return remove(by_key_.find(keys.front())).reply;
    for (auto const& key : keys)
        fail(remove(by_key_.find(key)), make_failure(error::invalid_argument,
                                       "several pending requests have the reply's correlation_id; "
                                       "make it unique, or leave it unset. To forward a request, "
                                       "clear both its message_id and its correlation_id"));
    return nullptr;
}

/// Once a request has failed, a reply without an id could be the answer to that one.
reply_ptr<message> requester_core::take_only_call()
{
    if (matches_uncorrelated_ && by_key_.size() == 1 && requests_ - replies_ == 1)
        return remove(by_key_.begin()).reply;
    return nullptr;
}

requester_core::request_call requester_core::remove(request_index::iterator entry)
{
    auto c = calls_.pop(entry->second);
    forget(c);
    return c;
}

void requester_core::forget(request_call const& c)
{
    if (c.correlation)
        correlations_.erase({*c.correlation, c.key});
    by_key_.erase(c.key);
    waiting_.store(by_key_.size(), std::memory_order_relaxed);
}

/// What the requester has seen while this request waited.
std::string requester_core::explain_timeout(request_call const& c) const
{
    if (reply_to_.empty() && c.awaited_at
        && (from_.core_->away() || *c.awaited_at != reply_address()))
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
               + ". This request has the message-id " + ids_.describe(c.key)
               + (c.correlation ? " and the correlation-id " + ids_.describe(*c.correlation) : "");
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
    if (c.send)  // later, because the sender may be in the middle of its own end
        core().post([link = to_.core_->shared_from_this(), send = *c.send](connection_core&) {
            static_cast<sender_core&>(*link).cancel(send, make_error_code(error::operation_aborted));
        });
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

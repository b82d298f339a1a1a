// What one send owns, from the caller through the mailbox to the ledger.
#pragma once

#include "client/driver/call.hpp"
#include "client/driver/control_call.hpp"
#include "client/state/leading_header.hpp"
#include "client/state/split_payload.hpp"
#include "client/threads/endpoint.hpp"

#include <sluice/client/encoded_message.hpp>
#include <sluice/client/outcome.hpp>
#include <sluice/engine/delivery.hpp>
#include <sluice/net/never.hpp>

namespace sluice::client::detail {

/// How the caller of a send waits for its result, which decides who writes it.
enum class send_caller : std::uint8_t {
    blocked,  ///< its thread can write the send, and read the response
    batched,  ///< no handler can wait for the result, so the send can wait for a command_batch
    other,
};

inline send_caller caller_of(reply_base const* reply) noexcept
{
    if (reply && reply->batched())
        return send_caller::batched;
    return reply && reply->blocks() ? send_caller::blocked : send_caller::other;
}

/// Has the last word on a send that has reached the strand. It lives as long as the send's reply.
class send_admission {
public:
    /// @param send its key in the sender
    /// @returns false to drop the send, which then has no result and is not counted
    virtual bool admit(std::uint64_t send) = 0;

protected:
    ~send_admission() = default;
};

/// The parts that most sends do without.
struct send_extras {
    std::shared_ptr<stream_core> stream{};  ///< instead of a payload and a reply
    message_tail tail{};                    ///< `shared` follows the payload
    bytes tag{};
    bytes state{};
    std::shared_ptr<transaction_posts> posts{};  ///< the transaction that it is part of
    std::unique_ptr<control_call> control{};
    send_admission* admission = nullptr;
    std::uint64_t follows_hold = 0;     ///< see connection_order::hold()
    std::uint64_t follows_accepts = 0;  ///< see unconfirmed_accepts
    cancellation cancel{};
    milliseconds timeout{0};                          ///< 0: the link's
    clock_time deadline = clock_time::max();          ///< of the whole call
    std::chrono::steady_clock::time_point started{};  ///< if there is an observer
    std::uint32_t message_format = 0;
    bool timed_from_finish = false;  ///< a streamed send gets the link's timeout then

    [[gnu::noinline]] ~send_extras() = default;  // so that a send without them ends inline
    static void* operator new(std::size_t size) { return recycle_allocate(size); }
    static void operator delete(void* p, std::size_t size) noexcept { recycle_free(p, size); }
};

inline bool needs_extras(send_options const& o) noexcept
{
    return o.message_format != 0 || !o.tag.empty() || !o.state.empty() || o.posts
           || o.timeout.count() != 0 || o.total_timeout.count() != 0;
}

/// The error of a send that the peer may have received.
inline failure_ptr as_unknown(failure_ptr const& cause)
{
    auto unknown = *cause;
    unknown.code = make_error_code(error::outcome_unknown);
    return std::make_shared<failure const>(std::move(unknown));
}

/// The error of a send that `link` has made, and whose outcome is a refusal.
inline failure_ptr refusal_of(std::string const& link, outcome const& o)
{
    return make_failure(o.code(), link + (o.rejected() ? ": rejected" : ": " + o.to_string()),
                        o.error());
}

struct send_call {
    reply_ptr<outcome> reply{};
    bytes payload{};
    std::unique_ptr<send_extras> extras{};
    /// Set while the engine refers to the payload.
    engine::outgoing_delivery* delivery = nullptr;
    std::size_t counted_bytes = 0;  ///< of wire()
    std::size_t held_bytes = 0;     ///< as the caller gave them, for outstanding_bytes_max
    bool settled = false;
    bool only_with_credit = false;
    bool generated_tag = false;
    bool hides_outcome = false;  ///< presettled for the caller, but unsettled on the wire
    std::uint16_t weight = 0;    ///< in the connection's traffic_watch
    leading_header header{};

    /// A send with a tail has its header in `payload`.
    bool has_tail() const noexcept { return extras && !extras->tail.shared.empty(); }
    /// The whole message. It refers to `payload` and the tail.
    engine::payload wire() const noexcept
    {
        if (header.adds == leading_header::kind::none)
            return {payload, extras ? extras->tail.shared : bytes_view{}};
        return {header.added(), bytes_view{payload}.subspan(header.skipped)};
    }
    /// Runs once, at the start, because `payload` and `header` can change later.
    void count_bytes() noexcept
    {
        counted_bytes = wire().size();
        if (!has_tail())  // add_tail() has counted it without the added header
            held_bytes = payload.size();
    }
    void add_tail(message_tail&& tail)
    {
        held_bytes = payload.size() + tail.shared.size();
        insert_header(payload, std::exchange(header, {}));
        make_extras().tail = std::move(tail);
    }
    send_extras& make_extras()
    {
        if (!extras)
            extras = std::make_unique<send_extras>();
        return *extras;
    }
    stream_core* stream() const noexcept { return extras ? extras->stream.get() : nullptr; }
    control_call* control() const noexcept { return extras ? extras->control.get() : nullptr; }
    bytes_view tag() const noexcept { return extras ? bytes_view{extras->tag} : bytes_view{}; }
    raw_value state() const noexcept { return extras ? raw_value{extras->state} : raw_value{}; }
    /// The transaction that it is part of, or null.
    transaction_posts* posts() const noexcept { return extras ? extras->posts.get() : nullptr; }
    bool is_transactional() const noexcept
    {
        return !state().empty() && engine::kind_of(state()) == outcome_kind::transactional;
    }
    /// The peer may have seen some of it on the current link.
    bool has_begun() const noexcept
    {
        return delivery && (delivery->sent_bytes() > 0 || is_written());
    }
    /// The peer has a part of it, and neither its last frame nor its abort has been written.
    bool is_partial() const noexcept
    {
        using at = engine::outgoing_state;
        return delivery && (delivery->state() == at::begun || delivery->state() == at::aborting);
    }
    /// Its last frame has been written on the current link.
    bool is_written() const noexcept
    {
        using at = engine::outgoing_state;
        auto const now = delivery ? delivery->state() : at::queued;
        return now == at::unsettled || now == at::answered || now == at::settled;
    }
};

/// Copies the options for which needs_extras() is true.
[[gnu::noinline]] inline void add_extras(send_call& call, send_options const& o)
{
    auto& extras = call.make_extras();
    extras.message_format = o.message_format;
    extras.tag = o.tag;
    extras.state = o.state;
    extras.posts = o.posts;
    extras.timeout = o.timeout;
    if (o.total_timeout.count() == 0)
        return;
    if (o.total_timeout < net::never)
        extras.deadline = read_clock() + o.total_timeout;
    if (o.timeout.count() == 0)
        extras.timeout = no_timeout;
}

}  // namespace sluice::client::detail

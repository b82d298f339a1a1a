// What a program has done and been told. Its run writes this, and the checks read it afterwards.
#pragma once

#include "program.hpp"
#include "wire.hpp"

#include <sluice/engine/workarounds.hpp>

#include <system_error>

namespace sluice::test::overlap {

inline constexpr char own_condition[] = "test:from-the-program";

struct call;

/// A connection, session or link of the program.
struct endpoint_use {
    std::size_t number = 0;
    endpoint_use const* parent = nullptr;
    std::vector<call const*> ends{};  ///< its closes and stops, and the drop of its handle
    std::error_code final_error{};    ///< its error() at the checkpoint, if the handle was left
    std::string final_condition{};
    bool has_final_state = false;
};

struct link_use : endpoint_use {
    task const* plan = nullptr;
    bool receives = false;
    milliseconds timeout{};
    call const* open = nullptr;
    std::vector<call const*> calls{};
    std::uint64_t counted_accepted = 0;  ///< at the checkpoint
    std::uint64_t counted_unsettled = 0;
};

struct transaction_use {
    std::string id{};
    call const* begin = nullptr;
    call const* end = nullptr;  ///< its first commit or rollback, or the drop of its handle
    std::vector<call const*> parts{};
};

struct message_use {
    std::string address{};
    moment started{};
    call const* send = nullptr;  ///< null if it is from outside the tasks
    bool is_confirmed = false;   ///< then
};

struct delivery_use {
    link_use const* from = nullptr;
    std::string tag{};
    std::optional<std::size_t> number{};  ///< of its message
    bool is_presettled = false;
    call const* receive = nullptr;  ///< or the step that has set its handler
    moment asked{};
    moment got{};
    /// Each time that the receiver has kept it after an exception, and handed it out again.
    struct retry {
        call const* failure;
        moment got;
    };
    std::vector<retry> retries{};
    call const* read = nullptr;
    call const* settlement = nullptr;  ///< the one that took effect, or the drop of its handle
};

/// Every step is recorded as a call, also one that has no result.
struct call : step {
    unsigned task_number = 0;
    endpoint_use const* session = nullptr;  ///< of its link, or else of its transaction
    link_use const* link = nullptr;
    transaction_use const* transaction = nullptr;
    delivery_use const* delivery = nullptr;
    std::size_t message = 0;
    std::string tag{};  ///< of a send; empty: the client's choice
    std::uint32_t message_format = 0;
    bool is_repetition = false;

    std::optional<milliseconds> timeout{};  ///< its own, or a short one of its link or session
    /// Both clocks round to milliseconds. In real time, a turn can also be preempted after it has
    /// read the time from which a timeout counts.
    milliseconds clock_error{2};
    moment started{};
    /// From when the task could learn its result. Never, for a send whose result comes with others.
    moment awaited{};
    moment cancelled{};
    moment failure_seen{};
    moment ended{};

    bool has_report = true;  ///< otherwise the task has waived the result
    std::error_code code{};
    outcome_facts outcome{};  ///< of a send, or the one that a settlement gives
    bool is_possible_duplicate = false;
    std::size_t received = 0;
    /// When the peer had last answered a drain of its link with an empty source, as it ended.
    std::optional<milliseconds> source_empty_at{};
    bool leaves_subscription = false;  ///< the peer still had it when the unsubscribe ended

    bool succeeded() const { return ended && has_report && !code; }
};

struct peer_traits {
    engine::known_peer kind = engine::known_peer::unknown;
    bool is_simulated = false;  ///< times are exact, and the record has the wire
    milliseconds tick{};        ///< about how long peer::tick() takes
    milliseconds slow{};        ///< a call that takes longer, beside stalls, has waited for a timer
    milliseconds timeout{};     ///< of calls that do not give up
};

struct record {
    static constexpr milliseconds hasty_timeout{200};
    static constexpr std::size_t first_jobs = 8;  ///< the messages that are queued at the start

    /// The time in which the peer was made to wait.
    milliseconds stalled_between(milliseconds from, milliseconds to) const
    {
        milliseconds sum{0};
        for (auto const& [first, last] : stalls)
            sum += std::max(milliseconds{0}, std::min(last, to) - std::max(first, from));
        return sum;
    }
    /// How long the client may need to react to a call, a frame or a timer.
    milliseconds lag() const { return peer.is_simulated ? 2 * peer.tick : peer.slow; }

    peer_traits peer;
    program plan;
    std::string jobs;  ///< the addresses
    std::string output;
    std::string topic;
    std::deque<endpoint_use> connections;
    std::deque<endpoint_use> sessions;
    std::deque<link_use> links;
    std::deque<transaction_use> transactions;
    std::deque<message_use> messages;
    std::deque<delivery_use> deliveries;
    std::deque<call> calls;
    std::vector<std::pair<milliseconds, milliseconds>> stalls;  ///< they do not overlap
    wire_facts wire;
    moment checkpoint;   ///< the tasks are done and have their handles, and the line is quiet
    moment cleared;      ///< they have dropped all but their sessions, and the line is quiet again
    std::string faults;  ///< a line for each broken promise, which starts with its name
};

}  // namespace sluice::test::overlap

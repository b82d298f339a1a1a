// Owns a sender's sends, in order, until each has its result and the engine is done with it.
#pragma once

#include "client/state/io_names.hpp"
#include "client/state/sequence_map.hpp"

#include <algorithm>
#include <cstdlib>
#include <vector>

namespace sluice::client::detail {

enum class send_state : std::uint8_t {
    held,       ///< not with the engine; the peer does not have it
    queued,     ///< with the engine
    in_doubt,   ///< written whole on a link that was lost [2.6.13]
    resuming,   ///< with the engine again, as a delivery that the peer knows
    abandoned,  ///< the caller has its result, and the engine still refers to the payload
    done,
};

enum class send_event : std::uint8_t {
    handed_over,  ///< to the engine
    forgotten,    ///< the peer's unsettled map leaves it out
    lost_unsent,  ///< the link was lost before the last frame was written
    lost_whole,
    completed,  ///< the caller has its result
    released,   ///< the engine is done with it
};

constexpr send_state after(send_state now, send_event event) noexcept
{
    using enum send_state;
    auto const lost = event == send_event::lost_unsent || event == send_event::lost_whole;
    if (event == send_event::released)
        return done;
    switch (now) {
    case held:
    case in_doubt:
        if (event == send_event::handed_over)
            return now == held ? queued : resuming;
        if (event == send_event::completed)
            return done;
        return event == send_event::forgotten ? held : now;
    case queued:
    case resuming:
        if (lost)
            return now == queued && event == send_event::lost_unsent ? held : in_doubt;
        return event == send_event::completed ? abandoned : now;
    case abandoned: return lost ? done : now;
    case done: return done;
    }
    std::abort();
}

/// How much of a send has been written on the current link.
struct write_progress {
    std::uint64_t bytes = 0;
    bool partial = false;  ///< begun and not finished
};

/// @tparam Call what a send owns: its payload and its reply
template <class Call>
class send_ledger {
public:
    using key = std::uint64_t;

    struct entry {
        /// An aggregate would be zeroed first, with a slow string instruction.
        entry(Call&& owned, key number) noexcept : call{std::move(owned)}, id{number} {}

        Call call;
        key id;
        clock_time due = clock_time::max();
        std::uint64_t distance = 0;  ///< from its outcome, at the last sample; 0: no sample yet
        send_state state = send_state::held;
        bool waits_for_credit = false;
        bool timing = false;  ///< its timeout has started
        bool possible_duplicate = false;

        bool is_pending() const noexcept { return state != send_state::abandoned; }
        bool was_whole() const noexcept
        {
            return state == send_state::in_doubt || state == send_state::resuming;
        }
    };

    bool empty() const noexcept { return entries_.empty(); }
    key end_key() const noexcept { return entries_.end_key(); }
    entry* find(key id) noexcept { return entries_.find(id); }
    entry const* peek(key id) const noexcept { return entries_.peek(id); }
    template <class F>
    void for_each(F f)
    {
        entries_.for_each(std::move(f));
    }

    /// `call` is untouched if this throws.
    entry& add(Call&& call) { return entries_.append(std::move(call), entries_.end_key()); }

    /// @returns false if the send is done, and `send` is destroyed
    bool apply(entry& send, send_event event) noexcept
    {
        send.state = after(send.state, event);
        if (send.waits_for_credit && !is_with_engine(send.state)) {
            send.waits_for_credit = false;
            --without_credit_;
        }
        if (send.state != send_state::done)
            return true;
        entries_.take(send.id);
        return false;
    }

    /// As the event `handed_over`, which never ends a send or its wait for credit.
    static void on_handed_over(entry& send) noexcept
    {
        if (send.state == send_state::held) [[likely]]
            send.state = send_state::queued;
        else
            send.state = after(send.state, send_event::handed_over);
    }
    /// The usual end: `completed` and `released` at once.
    /// @pre it does not wait for credit, and the destructor of its call does not use this ledger
    void remove(entry& send) noexcept { entries_.erase(send.id); }

    std::size_t without_credit() const noexcept { return without_credit_; }
    /// @pre the engine has it
    void wait_for_credit(entry& send) noexcept
    {
        send.waits_for_credit = true;
        credit_from_ = without_credit_++ == 0 ? send.id : std::min(credit_from_, send.id);
    }
    /// Calls `f(entry&)` for the oldest sends without credit, until only `left` have none.
    template <class F>
    void grant_credit(std::size_t left, F f)
    {
        while (without_credit_ > left) {
            auto* const next = entries_.find(credit_from_);
            auto& send = next ? *next : *entries_.find(entries_.first_from(credit_from_));
            credit_from_ = send.id + 1;
            if (std::exchange(send.waits_for_credit, false)) {
                --without_credit_;
                f(send);
            }
        }
    }

    /// No send is due earlier.
    clock_time next_due() const noexcept { return next_due_; }
    /// Keeps an earlier deadline. @returns true if next_due() has changed
    bool limit(entry& send, clock_time due) noexcept
    {
        send.due = std::min(send.due, due);
        return due < std::exchange(next_due_, std::min(next_due_, due));
    }
    /// The pending sends that are due. This visits every send, so the next visit is delayed by a
    /// millisecond for each 20,000 of them.
    std::vector<key> expire(clock_time now)
    {
        std::vector<key> due;
        next_due_ = clock_time::max();
        entries_.for_each([&](entry const& send) {
            if (send.is_pending() && send.due <= now)
                due.push_back(send.id);
            else if (send.is_pending())
                next_due_ = std::min(next_due_, send.due);
        });
        next_due_ = std::max(next_due_, now + clock_time{entries_.size() / 20'000});
        return due;
    }
    /// Calls `f(entry&, bool advanced)` for each pending send. A send has advanced if, since the
    /// last sample, bytes of it or of an earlier send were written, or an earlier send completed.
    /// Writing a whole message again after a loss does not count.
    /// @param written returns the write_progress of a Call
    template <class Written, class F>
    void sample_progress(Written written, F f)
    {
        constexpr auto weight = std::uint64_t{1} << 40;  // more bytes than any message has
        std::uint64_t distance = 0;
        auto partial = false;
        entries_.for_each([&](entry& send) {
            if (!send.is_pending())
                return;
            auto const done = written(send.call);
            distance += weight - std::min(done.bytes, weight - 1);
            partial = partial || done.partial;
            auto const advanced = distance < send.distance;
            if (advanced || partial || send.distance == 0)
                send.distance = distance;
            f(send, advanced);
        });
    }

private:
    static bool is_with_engine(send_state state) noexcept
    {
        return state == send_state::queued || state == send_state::resuming
               || state == send_state::abandoned;
    }

    sequence_map<entry> entries_;
    std::size_t without_credit_ = 0;
    key credit_from_ = 0;  // no earlier send waits for credit
    clock_time next_due_ = clock_time::max();
};

}  // namespace sluice::client::detail

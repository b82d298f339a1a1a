// The messages that a consumer has taken: their stages, groups, due times and sizes.
#pragma once

#include "client/state/consumer_rules.hpp"
#include "client/state/failure_memory.hpp"

#include <array>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::client::detail {

/// Bookkeeping without decisions. A message is *held* once it has left the stage `fresh`.
class held_messages {
public:
    using slot = message_slot;
    enum class stage : std::uint8_t {
        fresh,
        in_line,  ///< it arrived ahead of an older message that was rolled back
        behind_group,
        // The rest have a due time.
        ready,     ///< it has become the first of its group
        blocking,  ///< it is retried, and new messages wait for it
        retrying,
        set_aside,
        returning,
        awaited,  ///< back at the broker; it keeps its place in its group until it comes again
    };
    struct group_state {
        std::list<slot> members{};  ///< in their order; all but the first are *followers*
        bool has_failed = false;    ///< its first member has
    };
    using group_map = std::map<std::string, group_state, std::less<>>;
    using by_arrival = std::map<std::uint64_t, slot>;
    /// What the policy knows about a message.
    struct record {
        std::uint64_t started = 0;  ///< the event number of its latest try
        clock_time started_at{};
        clock_time arrived_at{};
        std::optional<failure_verdict> last_verdict{};
        /// If it is `awaited` because `keep_failed` is off: the count of arrivals by which a prompt
        /// redelivery has come.
        std::optional<std::uint64_t> expected_by{};
        bool was_sought_again = false;  ///< since it became `awaited`
        message_identity identity{};
        failure_history past{};
    };

    slot add(std::size_t size, std::optional<std::string_view> group);
    void move_to(slot message, stage to, clock_time due = {});
    /// It keeps its stage, but is no longer due.
    void start(slot message);
    void end_try(slot message) noexcept;
    /// @returns the message that has waited for it
    std::optional<slot> leave_group(slot message);
    /// Moves it directly behind the first of its group.
    void make_second_in_group(slot message);
    /// Its record stays readable until the next add(). @pre it has left its group
    void remove(slot message);

    record& operator[](slot message) { return entries_[message].known; }
    record const& operator[](slot message) const { return entries_[message].known; }
    stage stage_of(slot message) const { return entries_[message].at; }
    bool is_running(slot message) const { return entries_[message].running; }
    bool has_group(slot message) const { return entries_[message].group.has_value(); }
    /// In their order. @pre has_group()
    std::list<slot> const& group_of(slot message) const
    {
        return (*entries_[message].group)->second.members;
    }
    bool follows_in_group(slot message) const;
    std::optional<slot> first_of_group(std::string_view group) const;

    /// clock_time::max() if no message of this stage waits.
    clock_time next_due(stage at) const noexcept;
    /// @pre one waits
    slot first_due(stage at) const noexcept { return timetables_[index(at)].begin()->second; }
    /// Running ones included.
    std::size_t count(stage at) const noexcept { return counts_[index(at)]; }
    /// Those that wait for another message, or for a worker after that.
    std::size_t waiting() const noexcept;
    std::size_t followers_of_failed() const noexcept { return followers_[1]; }
    std::size_t followers_of_others() const noexcept { return followers_[0]; }
    std::size_t running() const noexcept { return running_; }
    std::size_t bytes() const noexcept { return bytes_; }
    by_arrival const& all() const noexcept { return held_; }
    by_arrival const& line() const noexcept { return line_; }
    /// Whether they are at a limit. One message may have any size.
    bool are_at_limit(consumer_rules const& of) const noexcept;

private:
    static constexpr std::size_t stages = static_cast<std::size_t>(stage::awaited) + 1;
    struct entry {
        stage at = stage::fresh;
        bool running = false;
        std::uint64_t arrived = 0;
        clock_time due{};
        std::size_t size = 0;
        std::optional<group_map::iterator> group{};
        record known{};
    };

    static std::size_t index(stage at) noexcept { return static_cast<std::size_t>(at); }
    void unlist(slot message);
    void mark(group_state& group, bool has_failed) noexcept;

    /// One entry for each slot. It grows when add() finds no free slot, and never shrinks.
    std::vector<entry> entries_;
    /// The slots that remove() has freed, for add() to use again.
    std::vector<slot> free_slots_;
    /// The messages of each group, in their order. A group goes with its last message.
    group_map groups_;
    /// Every message that has left the stage `fresh` and is not removed, by its arrival.
    by_arrival held_;
    /// The messages that wait in the stage `in_line`, by their arrival.
    by_arrival line_;
    /// For each stage with a due time, its messages that are not running, by that time.
    std::array<std::set<std::pair<clock_time, slot>>, stages> timetables_;
    /// How many held messages are in each stage, running ones included.
    std::array<std::size_t, stages> counts_{};
    /// How many messages have been added. It numbers them.
    std::uint64_t arrivals_ = 0;
    /// The size of the messages in held_, in bytes.
    std::size_t bytes_ = 0;
    /// How many messages, held or fresh, are between start() and end_try().
    std::size_t running_ = 0;
    /// How many followers the groups have, by group_state::has_failed.
    std::array<std::size_t, 2> followers_{};
};

}  // namespace sluice::client::detail

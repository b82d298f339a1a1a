// The messages of a retry_queue: their stages, groups, due times and sizes.
#pragma once

#include "client/retries/failure_memory.hpp"

#include <array>
#include <list>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace sluice::client::detail {

/// A small index that names a message. It is reused when the message has left.
using message_slot = std::size_t;

/// Messages by a time. Those with the same time are in the order of their arrival.
class timetable {
public:
    using row = std::tuple<clock_time, std::uint64_t, message_slot>;

    bool empty() const noexcept { return rows_.empty(); }
    clock_time first_time() const noexcept
    {
        return empty() ? never_due : std::get<clock_time>(*rows_.begin());
    }
    /// @pre !empty()
    message_slot first() const noexcept { return std::get<2>(*rows_.begin()); }
    std::set<row> const& rows() const noexcept { return rows_; }
    void set(row const& of, bool is_listed)
    {
        if (is_listed)
            rows_.insert(of);
        else
            rows_.erase(of);
    }

private:
    std::set<row> rows_;
};

/// Bookkeeping without decisions. A message is *held* if it is here, unless its first try runs.
/// A *place* stands in a group for a message that is back at the broker.
class held_messages {
public:
    using slot = message_slot;
    enum class stage : std::uint8_t {
        none,      ///< it has just been added, or the slot is free
        trying,    ///< its first try runs
        retrying,  ///< a retry runs
        behind,    ///< it is not the first of its group
        away,      ///< a place that is not the first of its group
        // The rest have a timetable.
        ready,    ///< for its first try
        pausing,  ///< before a retry
        spent,    ///< it has used up `attempts_max`
        awaited,  ///< a place that is the first of its group
    };
    /// What the retry_queue knows about a message.
    struct record {
        clock_time arrived{};
        clock_time started{};  ///< its latest try
        message_identity identity{};
        failure_history past{};
        bool can_return = true;       ///< the broker would deliver it again
        bool has_come_again = false;  ///< during its running try
    };

    slot add(std::size_t size, clock_time arrived);
    /// @param behind the member that it follows; by default the last
    void join_group(slot message, std::string_view group, std::optional<slot> behind);
    void move_to(slot message, stage to, clock_time due = {});
    /// Its record stays readable until the next add().
    /// @returns the message or place that has become the first of its group
    std::optional<slot> remove(slot message);

    /// The indexes depend on a failed message's history, and on a place's fingerprint. Move it to
    /// stage::none before you change those.
    record& operator[](slot message) { return entries_[message].known; }
    record const& operator[](slot message) const { return entries_[message].known; }
    stage stage_of(slot message) const { return entries_[message].at; }
    clock_time due(slot message) const { return entries_[message].due; }
    bool has_group(slot message) const { return entries_[message].group.has_value(); }
    bool is_first_of_group(slot message) const;
    std::optional<slot> first_of_group(std::string_view group) const;
    std::optional<slot> place_of(std::uint64_t fingerprint) const;
    /// All slots are below this.
    slot end_slot() const noexcept { return entries_.size(); }

    /// The messages of a stage by their due times.
    timetable const& in(stage at) const noexcept { return tables_[table_of(at)]; }
    /// The held messages that are not running, by the time of their arrival.
    timetable const& waiting() const noexcept { return waiting_; }
    /// The messages and places that have failed, by the start of their first try.
    timetable const& failed() const noexcept { return failed_; }
    std::size_t count() const noexcept { return count_; }
    std::size_t bytes() const noexcept { return bytes_; }
    std::size_t places() const noexcept { return places_.size(); }
    std::size_t behind_healthy() const noexcept { return behind_[0]; }
    std::size_t behind_failed() const noexcept { return behind_[1]; }

private:
    struct group_state {
        std::list<slot> members{};
        std::size_t behind = 0;   ///< how many of them are in that stage
        bool has_failed = false;  ///< its first member has failed, or is a place
    };
    using group_map = std::map<std::string, group_state, std::less<>>;
    struct entry {
        stage at = stage::none;
        std::uint64_t number = 0;  ///< in the order of arrival
        std::size_t size = 0;
        clock_time due{};
        std::optional<group_map::iterator> group{};
        std::list<slot>::iterator position{};  ///< among the members of that group
        record known{};
    };

    static std::size_t table_of(stage at) noexcept
    {
        return static_cast<std::size_t>(at) - static_cast<std::size_t>(stage::ready);
    }
    void list(slot message, bool is_listed);
    void mark(group_state& group, bool has_failed) noexcept;
    std::optional<slot> leave_group(entry& e);

    /// One entry for each slot. It grows when add() finds no free slot, and never shrinks.
    std::vector<entry> entries_;
    std::vector<slot> free_slots_;
    /// How many messages have been added.
    std::uint64_t arrivals_ = 0;
    /// A group goes with its last member.
    group_map groups_;

    // list() keeps these in step with the stages.
    std::array<timetable, 4> tables_;
    timetable waiting_;
    timetable failed_;
    /// The fingerprint, number and slot of each place.
    std::set<std::tuple<std::uint64_t, std::uint64_t, slot>> places_;
    std::size_t count_ = 0;
    std::size_t bytes_ = 0;
    /// The messages in the stage `behind`, by group_state::has_failed.
    std::array<std::size_t, 2> behind_{};
};

}  // namespace sluice::client::detail

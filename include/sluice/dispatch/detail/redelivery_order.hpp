// Puts the messages that a rollback has returned ahead of newer ones.
#pragma once

#include <sluice/export.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

namespace sluice::dispatch::detail {

struct item;

/// Artemis answers a drain while it still has messages buffered for the link, and sends those
/// before the returned ones. So each returned message keeps its place in a line, and arrivals are
/// held back while a place ahead of them is empty.
///
/// Pure state machine. Promise: every arrival comes out once. A returned message may have gone to
/// another consumer, so the wait ends beyond `held_max` arrivals, or after two fruitless drains.
class SLUICE_EXPORT redelivery_order {
public:
    struct returned {
        std::uint64_t fingerprint = 0;
        std::uint64_t arrival = 0;
        bool is_awaited = true;       ///< false: it may not come again, so nothing waits for it
        std::uint64_t insertion = 0;  ///< orders equal arrivals
    };

    /// Remembers a message for the next begin().
    void note(returned message);
    void forget_notes() noexcept { noted_.clear(); }
    void take_notes(redelivery_order& from);
    /// The noted messages get the first places, in their order of arrival.
    void begin(std::size_t held_max);
    void add(item& arrived, std::uint64_t fingerprint);
    /// A message that came back before begin() has two places, and fills the first. This removes
    /// the second if it is at the end of the line. @pre the peer sends returned messages first
    void drop_second_places();
    /// Removes the next message that may be delivered. @returns null if there is none
    item* next();
    /// A drain has ended with credit to spare.
    void on_source_empty();
    void give_up();
    /// Removes the messages that are held back. They keep their places.
    std::vector<item*> take_all();

    bool is_active() const noexcept { return !line_.empty(); }
    std::size_t held() const noexcept { return held_; }

private:
    struct position {
        returned expected{};
        item* message = nullptr;
    };

    std::vector<returned> noted_;
    std::deque<position> line_;
    std::size_t held_ = 0;
    std::size_t held_max_ = 0;
    unsigned empty_drains_ = 0;  // since a message last came out
};

}  // namespace sluice::dispatch::detail

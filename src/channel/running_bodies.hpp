// The values that loops and select handlers are working on.
#pragma once

#include <sluice/channel/detail/operation.hpp>

#include <algorithm>
#include <optional>
#include <thread>
#include <vector>

namespace sluice::channels::detail {

/// A *body* is a loop's body or a select handler. Its value stays unacknowledged while it runs, so
/// a receive from inside it may be waiting for the body itself. It does no I/O.
class running_bodies {
public:
    struct body {
        handle_key handle = 0;
        protocol::token token = 0;
        std::thread::id thread{};
    };

    /// What a receive inside a body has to do about the state of its channel.
    enum class remedy : std::uint8_t {
        wait,       ///< a value can still come
        drained,    ///< only held values are left; if one returns, its holder or the loop gets it
        make_room,  ///< held values fill the channel, so nothing can be sent
    };

    static remedy remedy_for(channel_state const& is, std::uint32_t capacity) noexcept
    {
        if (is.buffered != 0)
            return remedy::wait;
        if (is.closed)
            return remedy::drained;
        return capacity != 0 && is.size >= capacity ? remedy::make_room : remedy::wait;
    }

    void begin(body b) { bodies_.push_back(b); }
    /// @returns the handle of the body that had this value, if one had it
    std::optional<handle_key> end(protocol::token token)
    {
        auto const found = std::ranges::find(bodies_, token, &body::token);
        if (found == bodies_.end())
            return std::nullopt;
        auto const handle = found->handle;
        bodies_.erase(found);
        return handle;
    }

    bool empty() const noexcept { return bodies_.empty(); }
    bool uses(handle_key handle) const
    {
        return std::ranges::find(bodies_, handle, &body::handle) != bodies_.end();
    }
    /// The innermost body of `thread` whose handle `is_wanted` accepts.
    template <class Predicate>
    std::optional<body> innermost(std::thread::id thread, Predicate is_wanted) const
    {
        for (auto b = bodies_.rbegin(); b != bodies_.rend(); ++b)
            if (b->thread == thread && is_wanted(b->handle))
                return *b;
        return std::nullopt;
    }

private:
    std::vector<body> bodies_;  // in the order of their beginning
};

}  // namespace sluice::channels::detail

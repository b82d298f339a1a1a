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
    /// Whether `thread` is in a body whose handle `is_wanted` accepts.
    template <class Predicate>
    bool runs_on(std::thread::id thread, Predicate is_wanted) const
    {
        return std::ranges::any_of(
            bodies_, [&](body const& b) { return b.thread == thread && is_wanted(b.handle); });
    }

private:
    std::vector<body> bodies_;
};

}  // namespace sluice::channels::detail

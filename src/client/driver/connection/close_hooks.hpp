// Lets a component on top of a connection finish its output before an orderly close.
#pragma once

#include <algorithm>
#include <memory>
#include <mutex>
#include <new>
#include <utility>
#include <vector>

namespace sluice::client::detail {

/// For a component whose acknowledgements are messages, which a close would otherwise withdraw.
class close_hook {
public:
    virtual ~close_hook() = default;
    /// Starts the last sends. Called on the closing thread, before the close reaches the strand.
    virtual void flush() const = 0;
    /// The close frame waits while this is true. Called on the strand.
    virtual bool has_output() const noexcept = 0;
};

/// The hooks of one connection, which does not keep them alive. Thread-safe.
class close_hooks {
public:
    void add(std::weak_ptr<close_hook const> hook)
    {
        std::lock_guard const lock{mutex_};
        std::erase_if(hooks_, [](auto const& h) { return h.expired(); });
        hooks_.push_back(std::move(hook));
    }
    void flush() const noexcept
    try {
        for (auto const& h : all())
            if (auto const live = h.lock())
                live->flush();
    } catch (std::bad_alloc const&) {
        // The close goes on, and the peer redelivers what was not acknowledged.
    }
    bool have_output() const
    {
        return std::ranges::any_of(all(), [](auto const& h) {
            auto const live = h.lock();
            return live && live->has_output();
        });
    }

private:
    std::vector<std::weak_ptr<close_hook const>> all() const
    {
        std::lock_guard const lock{mutex_};
        return hooks_;
    }

    mutable std::mutex mutex_;
    std::vector<std::weak_ptr<close_hook const>> hooks_;
};

}  // namespace sluice::client::detail

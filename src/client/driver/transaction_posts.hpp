// What a transaction's commit waits for: the sends in it.
#pragma once

#include <sluice/client/error.hpp>
#include <sluice/client/outcome.hpp>

#include <atomic>
#include <functional>
#include <mutex>

namespace sluice::client::detail {

/// Counts the sends of one transaction that have no outcome yet. Thread-safe.
class transaction_posts {
public:
    void begin() noexcept;
    /// A send or settlement never reached the peer, so a commit must roll back.
    void doom(failure_ptr const& why) noexcept;
    void end(std::error_code code, failure_ptr const& why, outcome const& o);

    /// Calls `then` once none is left, on the thread of the last answer.
    /// @returns false, and keeps nothing, if there is none now.
    bool when_none(std::function<void()> then);
    /// Whether what when_none() was given is still to be called.
    bool waits() const noexcept;
    std::size_t count() const noexcept;
    /// Its discharge goes out: to the peer, a send behind it is in no transaction, or in one that
    /// has got the same id since. [4.3]
    void close(bool fail) noexcept { fate_ = fail ? fate::rolled_back : fate::committed; }
    /// Why nothing more can be sent in it; none while something can.
    std::error_code closed() const noexcept;
    /// Of the first send that came to nothing while somebody waited; null if all is well.
    failure_ptr failed() const;

private:
    mutable std::mutex mutex_;
    std::size_t count_ = 0;
    std::function<void()> then_;
    failure_ptr failed_;
    enum class fate : std::uint8_t { open, committed, rolled_back };
    std::atomic<fate> fate_{fate::open};
};

}  // namespace sluice::client::detail

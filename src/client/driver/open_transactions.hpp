// A connection's transactions by their ids. [4.2]
#pragma once

#include <sluice/codec/types.hpp>

#include <map>
#include <memory>
#include <mutex>

namespace sluice::client::detail {

class transaction_posts;

/// Finds the transaction that an encoded state names, so that a send or outcome with that state
/// follows the same rules as one that was given to the transaction itself. Thread-safe.
class open_transactions {
public:
    /// Replaces an earlier transaction with that id, which is then over for the peer.
    void add(bytes const& id, std::shared_ptr<transaction_posts> const& posts);
    void remove(bytes const& id, transaction_posts const& posts) noexcept;
    /// @returns null after its discharge or loss, and for a transaction that the application has
    ///     declared on a link of its own
    std::shared_ptr<transaction_posts> find(bytes_view id) const;

private:
    mutable std::mutex mutex_;
    std::map<bytes, std::shared_ptr<transaction_posts>> by_id_;
};

}  // namespace sluice::client::detail

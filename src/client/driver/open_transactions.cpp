// The lookup of a transaction by its id.
#include "client/driver/open_transactions.hpp"

#include "client/driver/transaction_posts.hpp"

namespace sluice::client::detail {

void open_transactions::add(bytes const& id, std::shared_ptr<transaction_posts> const& posts)
{
    std::scoped_lock const lock{mutex_};
    by_id_.insert_or_assign(id, posts);
}

void open_transactions::remove(bytes const& id, transaction_posts const& posts) noexcept
{
    std::scoped_lock const lock{mutex_};
    if (auto const at = by_id_.find(id); at != by_id_.end() && at->second.get() == &posts)
        by_id_.erase(at);
}

std::shared_ptr<transaction_posts> open_transactions::find(bytes_view id) const
{
    std::scoped_lock const lock{mutex_};
    auto const at = by_id_.find(bytes{id.begin(), id.end()});
    return at == by_id_.end() || at->second->state().closed() ? nullptr : at->second;
}

}  // namespace sluice::client::detail

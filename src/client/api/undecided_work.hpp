// The messages whose handlers have returned while their transactions were still open.
#pragma once

#include "client/driver/transaction_posts.hpp"
#include "client/state/consumer_rules.hpp"
#include "client/state/failure_memory.hpp"

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace sluice::client::detail {

/// A transaction can span several messages, and its rollback is a failure of each. Not thread-safe.
class undecided_work {
public:
    struct item {
        message_identity identity{};
        failure_history past{};
        std::string label{};
    };

    /// Beyond its limit, a message gets no backoff after a rollback.
    void add(std::shared_ptr<transaction_posts> const& transaction, item handled)
    {
        if (size_ == consumer_rules::held_in_total_max)
            return;
        by_transaction_[transaction].push_back(std::move(handled));
        ++size_;
    }

    /// Forgets the transactions that have ended, and reports the messages of those that failed.
    template <class Function>
    void review(Function const& on_rolled_back)
    {
        using ending = transaction_posts::ending;
        for (auto at = by_transaction_.begin(); at != by_transaction_.end();) {
            auto const result = at->first->result();
            if (result == ending::undecided) {
                ++at;
                continue;
            }
            if (result == ending::failed)
                for (auto const& each : at->second) on_rolled_back(each);
            size_ -= at->second.size();
            at = by_transaction_.erase(at);
        }
    }

    bool empty() const noexcept { return size_ == 0; }

private:
    std::map<std::shared_ptr<transaction_posts>, std::vector<item>> by_transaction_;
    std::size_t size_ = 0;
};

}  // namespace sluice::client::detail

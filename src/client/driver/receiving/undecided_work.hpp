// The messages whose outcomes stand in transactions that are still open.
#pragma once

#include "client/driver/transaction_posts.hpp"
#include "client/retries/failure_memory.hpp"

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace sluice::client::detail {

/// Not thread-safe.
class undecided_work {
public:
    struct item {
        message_identity identity{};
        failure_history past{};
        std::string label{};
    };

    /// Beyond its limit, a message is not reported.
    void add(std::shared_ptr<transaction_posts> const& transaction, item handled)
    {
        if (size_ == credit_ledger::retried_max)
            return;
        by_transaction_[transaction].push_back(std::move(handled));
        ++size_;
    }

    /// Forgets the transactions that have ended, and reports the messages of those with this
    /// result.
    template <class Function>
    void review(transaction_posts::ending reported, Function const& report)
    {
        using ending = transaction_posts::ending;
        for (auto at = by_transaction_.begin(); at != by_transaction_.end();) {
            auto const result = at->first->result();
            if (result == ending::undecided) {
                ++at;
                continue;
            }
            if (result == reported)
                for (auto const& each : at->second) report(each);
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

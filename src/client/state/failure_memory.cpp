// The evidence that two deliveries carry the same message.
#include "client/state/failure_memory.hpp"

namespace sluice::client::detail {

void failure_memory::remember(message_identity const& message, failure_history const& history)
{
    auto const number = next_number_++;
    records_.emplace(number, record{message, history});
    index_.emplace(message.fingerprint, number);
    if (records_.size() > records_max_)
        erase(records_.begin()->first);
}

std::optional<failure_history> failure_memory::recall(message_identity const& message)
{
    if (!message.redelivered.value_or(true))
        return std::nullopt;
    for (auto at = index_.upper_bound({message.fingerprint, next_number_});
         at != index_.begin() && (--at)->first == message.fingerprint;) {
        auto [known, history] = records_.at(at->second);
        if (message.delivery_count < known.delivery_count + (history.rejected ? 1 : 0))
            continue;
        auto const is_same = message.has_id || message.redelivered.has_value()
                             || message.delivery_count > known.delivery_count;
        if (!is_same) {
            history.attempts = 0;
            if (history.rollbacks > 0)  // The record stays, because the original must back off too.
                return history;
        }
        erase(at->second);
        return history;
    }
    return std::nullopt;
}

void failure_memory::forget(std::uint64_t fingerprint)
{
    auto at = index_.lower_bound({fingerprint, 0});
    while (at != index_.end() && at->first == fingerprint) erase((at++)->second);
}

void failure_memory::erase(std::uint64_t number)
{
    index_.erase({records_.at(number).message.fingerprint, number});
    records_.erase(number);
}

}  // namespace sluice::client::detail

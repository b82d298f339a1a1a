// A queue or topic of the simulated broker. Its messages are numbers.
#pragma once

#include <sluice/engine/outcome_kind.hpp>

#include <map>
#include <set>
#include <string>
#include <vector>

namespace sluice::prop {

struct broker_queue {
    void store(std::size_t number)
    {
        stored.insert(number);
        ready.insert(number);
        for (auto* const subscription : subscriptions) subscription->ready.insert(number);
    }

    std::multiset<std::size_t> ready;
    std::map<std::string, std::size_t> unsettled_out;  ///< by tag
    std::map<std::string, bool> unsettled_in;          ///< by tag: whether it has its outcome
    std::vector<std::string> to_resume;                ///< tags
    std::multiset<std::size_t> stored;
    std::multiset<std::size_t> consumed;
    bool is_topic = false;
    bool is_undeletable = false;
    std::set<broker_queue*> subscriptions;
};

/// A message that has left its queue for a receiver.
struct taken_message {
    void give_back() const { from->ready.insert(number); }
    void settle(engine::outcome_kind how, bool redelivers_rejected) const
    {
        if (how == engine::outcome_kind::accepted)
            from->consumed.insert(number);
        else if (how != engine::outcome_kind::rejected || redelivers_rejected)
            give_back();
    }

    broker_queue* from = nullptr;
    std::size_t number = 0;
};

}  // namespace sluice::prop

// What the results of a program's calls claim about its messages, and whether the queues agree.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

namespace sluice::test::overlap {

/// Whether something took effect, by what the client has reported. The lesser of two is "both".
enum class effect : std::uint8_t { no, maybe, yes };

struct transaction_claim {
    std::string name{};
    effect committed = effect::no;
};

struct message_claim {
    bool is_queued = true;  ///< otherwise it went to a topic, which may drop or copy it
    effect sent = effect::maybe;
    transaction_claim const* posted_in = nullptr;
    std::vector<transaction_claim const*> accepted_in{};
    bool is_accepted = false;  ///< outside a transaction, which nothing confirms
    bool was_seen = false;
    int left = 0;  ///< copies in the queue at the end

    effect published() const { return posted_in ? std::min(sent, posted_in->committed) : sent; }
    std::ptrdiff_t accepts(effect committed) const
    {
        return std::ranges::count(accepted_in, committed, &transaction_claim::committed);
    }
    bool is_missing() const
    {
        return is_queued && left == 0 && published() == effect::yes && !is_accepted
               && accepts(effect::yes) + accepts(effect::maybe) == 0;
    }
};

class ledger {
public:
    /// @returns its number
    std::size_t add(message_claim m)
    {
        messages_.push_back(std::move(m));
        return messages_.size() - 1;
    }
    message_claim& at(std::size_t number) { return messages_.at(number); }
    bool is_complete() const { return std::ranges::none_of(messages_, &message_claim::is_missing); }

    /// A line for each message that contradicts a result.
    std::string faults() const
    {
        std::string text;
        for (std::size_t i = 0; i < messages_.size(); ++i)
            if (auto const fault = fault_of(messages_[i]); !fault.empty())
                text += "truth: message " + std::to_string(i) + ' ' + fault + '\n';
        return text;
    }

private:
    std::string fault_of(message_claim const& m) const
    {
        if (m.was_seen && m.sent == effect::no)
            return "was published, although its send failed";
        if (m.was_seen && m.published() == effect::no)
            return "was published, although " + m.posted_in->name + " was rolled back";
        if (m.is_missing())
            return "is lost, or stays locked";
        if (m.is_queued && m.left + m.accepts(effect::yes) > 1)
            return "was doubled, or outlived the commit of its accept";
        for (auto const* const in : m.accepted_in)
            if (m.left > 0 && std::ranges::any_of(messages_, [&](auto const& other) {
                    return other.posted_in == in && other.was_seen;
                }))
                return "came back, although a send of " + in->name + " was published";
        return {};
    }

    std::deque<message_claim> messages_;
};

}  // namespace sluice::test::overlap

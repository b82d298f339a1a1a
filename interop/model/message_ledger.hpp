// The oracle of the state-machine test: what must, may and must not arrive from one queue.
#pragma once

#include <sluice/codec/message.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace sluice::test::broker_model {

inline void require(bool holds, std::string const& otherwise)
{
    if (!holds)
        throw std::runtime_error{otherwise};
}

/// What the sender has been told about a message.
enum class fate { pending, accepted, presettled, unknown, not_sent };

/// A message's subject is "CASE NUMBER SIZE", and its body follows from the size. So a message that
/// an earlier case left in the queue can be checked too.
class message_ledger {
public:
    using number = std::size_t;

    message_ledger(std::string case_name, bool durable)
        : case_{std::move(case_name)}, durable_{durable}
    {
    }

    std::pair<number, message> make(std::size_t size)
    {
        message m{body_of(size)};
        return {enter(m), std::move(m)};
    }
    /// Makes `m` a new message of this case by changing its subject.
    number enter(message& m)
    {
        m.properties.subject = case_ + " " + std::to_string(entries_.size()) + " "
                               + std::to_string(m.body_text().value().size());
        if (durable_)
            m.header.durable = true;
        entries_.emplace_back();
        return entries_.size() - 1;
    }

    void on_result(number n, fate told)
    {
        auto& e = entries_.at(n);
        e.told = told == fate::presettled && e.met_loss ? fate::unknown : told;
        require(told != fate::not_sent || !e.arrived, name(n) + " arrived, but its send failed");
    }
    /// The connection or session was lost. Delivery is at least once for the messages so far.
    void on_loss()
    {
        for (auto& e : entries_) {
            e.met_loss = true;
            if (e.told == fate::presettled)
                e.told = fate::unknown;
        }
    }
    bool met_loss(number n) const { return entries_.at(n).met_loss; }

    /// @returns nothing for a message of an earlier case
    std::optional<number> on_arrival(message const& m)
    {
        auto const subject = m.properties.subject.value_or("");
        auto const first = subject.find(' ');
        auto const last = subject.rfind(' ');
        require(first != last && m.body_text() == body_of(std::stoul(subject.substr(last))),
                "the message '" + subject + "' is not whole");
        if (subject.substr(0, first) != case_)
            return std::nullopt;
        number const n = std::stoul(subject.substr(first));
        auto& e = entries_.at(n);
        require(e.told != fate::not_sent, name(n) + " arrived, but was aborted or rolled back");
        require(e.queued || e.met_loss || e.rejected, name(n) + " arrived twice");
        e.arrived = true;
        e.queued = false;
        return n;
    }
    /// It was given back, so it must arrive again unless a duplicate of it is consumed.
    void on_returned(number n) { entries_.at(n).queued = true; }
    void on_consumed(number n) { entries_.at(n).consumed = true; }
    /// Brokers differ in whether they deliver it again.
    void on_rejected(number n) { entries_.at(n).rejected = entries_.at(n).consumed = true; }

    /// The first message that has still to arrive, as text; empty if there is none.
    std::string owed() const
    {
        auto const found = std::ranges::find_if(entries_, [](entry const& e) {
            auto const exists = e.arrived || e.told == fate::accepted || e.told == fate::presettled;
            return exists && e.queued && !e.consumed;
        });
        return found == entries_.end() ? "" : name(static_cast<number>(found - entries_.begin()));
    }
    static std::string name(number n) { return "message " + std::to_string(n); }

private:
    struct entry {
        fate told = fate::pending;
        bool queued = true;  // if it exists, the broker has it and no receiver does
        bool arrived = false;
        bool consumed = false;
        bool rejected = false;
        bool met_loss = false;
    };

    /// The period is prime, so a frame that is missing, repeated or out of order changes the text.
    static std::string body_of(std::size_t size)
    {
        std::string text;
        for (int c = 0; c < 89; ++c) text += static_cast<char>('!' + c);
        while (text.size() < size) text += text;
        text.resize(size);
        return text;
    }

    std::string case_;
    bool durable_;
    std::vector<entry> entries_;
};

}  // namespace sluice::test::broker_model

// What guides/channels.md says about the values of one channel.
#pragma once

#include "forms/channel_values.hpp"

#include <map>

namespace sluice::prop::forms::channel_forms {

enum class stage { ready, held, delayed, gone };

struct stored_value {
    void const* sender = nullptr;
    unsigned step = 0;  ///< in which its send succeeded
    stage at = stage::ready;
    unsigned tries = 0;
    unsigned deliveries = 0;
    std::optional<microseconds> due{};  ///< the end of its visibility timeout or delay
};

struct channel_ledger {
    std::string name;
    channels::options options = drawn_channel(name);
    std::map<unsigned, stored_value> values{};
    std::multiset<unsigned> dead{};
    bool is_closed = false;
    bool is_destroyed = false;
    bool has_fired = false;  ///< a timer, in this step

    std::size_t count(stage at) const
    {
        std::size_t found = 0;
        for (auto const& [id, v] : values) found += v.at == at;
        return found;
    }
    std::size_t size() const { return values.size() - count(stage::gone); }
    /// A delayed value beyond the first 16 may take a slot.
    bool must_have_room() const
    {
        auto const delayed = count(stage::delayed);
        return count(stage::ready) + (delayed > 16 ? delayed - 16 : 0) < options.capacity;
    }
    bool is_drained() const { return is_closed && size() == 0; }

    /// Sends of different handles that succeed in one step have no known order.
    bool precedes(unsigned a, unsigned b) const
    {
        auto const& first = values.at(a);
        auto const& second = values.at(b);
        return first.sender == second.sender ? a % first_undecodable < b % first_undecodable
                                             : first.step < second.step;
    }

    void move_to(unsigned id, stage next)
    {
        values.at(id).at = next;
        values.at(id).due.reset();
    }
    void bury(unsigned id)
    {
        move_to(id, stage::gone);
        dead.insert(id);
    }
    void count_try(unsigned id, milliseconds delay = {})
    {
        if (++values.at(id).tries == options.tries_max) {
            met("a value uses up its tries");
            return bury(id);
        }
        move_to(id, delay > 0ms ? stage::delayed : stage::ready);
        if (delay > 0ms)
            values.at(id).due = now() + delay;
    }
    void on_timer(unsigned id)
    {
        has_fired = true;
        auto const expires = values.at(id).at == stage::held;
        met(expires ? "a visibility timeout ends" : "a retry delay ends");
        expires ? count_try(id) : move_to(id, stage::ready);
    }

    stored_value& on_delivery(unsigned id, microseconds latest)
    {
        require(values.contains(id), "Only a value whose send has succeeded is delivered", id);
        auto& v = values.at(id);
        if (v.due && *v.due <= latest)
            on_timer(id);
        require(v.at == stage::ready, "A value comes again only once it is requeued", id);
        ++v.deliveries;
        v.at = stage::gone;
        return v;
    }

    void check_order(std::vector<unsigned> const& batch) const
    {
        for (std::size_t i = 0; i < batch.size() && !has_fired; ++i) {
            require(i == 0 || !precedes(batch[i], batch[i - 1]), "A batch is in order");
            for (auto const& [id, v] : values)
                require(v.at != stage::ready || !precedes(id, batch[i]),
                        "Values are delivered first in, first out", id, " is due");
        }
    }

    void check_state(channels::channel_state const& is) const
    {
        require(is.size == size() && is.unacknowledged == count(stage::held)
                    && is.buffered == is.size - is.unacknowledged && is.closed == is_closed,
                "A channel holds the values that are sent and not acknowledged", name, " has ",
                is.size, " with ", is.unacknowledged, " held, instead of ", size(), " with ",
                count(stage::held));
        auto const is_new = [](auto const& each) {
            return each.second.at == stage::ready && each.second.deliveries == 0;
        };
        require(std::ranges::count_if(values, is_new) <= options.capacity,
                "Only requeued values exceed the capacity");
        for (auto const& [id, v] : values)
            require(options.capacity > 0 || v.deliveries > 0,
                    "A rendezvous send returns when a receiver has the value");
    }
};

}  // namespace sluice::prop::forms::channel_forms

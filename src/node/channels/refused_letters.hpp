// Rejected and undecodable values that their dead-letter queue has refused.
#pragma once

#include "node/channels/channel_state.hpp"

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>

namespace sluice::node::detail {

/// Keeps such values outside their channel, so that they neither fill it nor keep it from draining.
/// Like other dead letters, they outlive the channel and are found by its name and codec.
class refused_letters {
public:
    explicit refused_letters(std::size_t bytes_max) noexcept : room_{bytes_max} {}

    /// Takes ownership of `v`, unless it returns false because there is no room.
    bool keep(channel_value& v)
    {
        auto const needed = cost(*v.of, v);
        if (needed > room_)
            return false;
        values_.emplace(key_of(*v.of), &v);
        room_ -= needed;
        v.of = nullptr;
        return true;
    }
    std::size_t count(channel_state const& c) const { return values_.count(key_of(c)); }

    /// @returns the channel's oldest value, which the caller then owns, or null
    channel_value* take(channel_state& c)
    {
        auto const [first, last] = values_.equal_range(key_of(c));
        if (first == last)
            return nullptr;
        auto* const v = first->second.release();
        values_.erase(first);
        room_ += cost(c, *v);
        v->of = &c;
        return v;
    }

private:
    using key = std::pair<std::string, std::string>;

    static key key_of(channel_state const& c) { return {c.name, c.options.codec}; }
    static std::size_t cost(channel_state const& c, channel_value const& v) noexcept
    {
        constexpr std::size_t overhead = 256;
        return v.size + c.name.size() + c.options.codec.size() + overhead;
    }

    std::size_t room_;
    std::multimap<key, std::unique_ptr<channel_value>> values_;
};

}  // namespace sluice::node::detail

// The key names and scripts of docs/internals/redis-layout.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace sluice::redis::detail {

inline constexpr std::size_t slot_count = 16'384;

struct channel_keys {
    channel_keys() = default;
    channel_keys(std::string_view name, std::string_view dead_letter);

    std::string meta;
    std::string values;
    std::string dead;  ///< empty if the channel has no dead-letter stream
    std::string wake;  ///< a handle's notifications go to this prefix plus its id
    std::uint16_t slot = 0;
};

struct script {
    std::string text;
    std::string sha1;
};

/// A server that is out of memory refuses only `exchange_with_sends`, so consumers can drain it.
struct script_set {
    script open, resume, exchange, exchange_with_sends, close, destroy, stop, stat;
};
script_set const& scripts();

}  // namespace sluice::redis::detail

// Removes entries from an encoded map.
#pragma once

#include <sluice/codec/reader.hpp>

namespace sluice {

template <class Predicate>
bool has_entry(raw_value map, Predicate matches)
{
    for (map_reader entries{map}; auto const entry = entries.next();)
        if (matches(*entry))
            return true;
    return false;
}

/// Appends `map` without the entries that match. The others stay byte for byte as they are, even
/// with invalid text. @returns the number of those
template <class Predicate>
std::size_t append_map_without(bytes& to, raw_value map, Predicate matches)
{
    bytes kept;
    std::size_t count = 0;
    for (map_reader entries{map}; auto const entry = entries.next();) {
        if (matches(*entry))
            continue;
        for (auto const part : {entry->key.encoded, entry->value.encoded})
            kept.insert(kept.end(), part.begin(), part.end());
        ++count;
    }
    to.push_back(std::byte{0xd1});  // [1.6.23] map32, with its size and count
    for (auto const number : {kept.size() + 4, 2 * count})
        for (auto const shift : {24, 16, 8, 0})
            to.push_back(static_cast<std::byte>(number >> shift));
    to.insert(to.end(), kept.begin(), kept.end());
    return count;
}

}  // namespace sluice

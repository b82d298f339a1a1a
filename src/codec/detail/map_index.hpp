// Finds the keys of a large value_map without walking over its entries.
#pragma once

#include <sluice/codec/value.hpp>

#include <cstdint>
#include <functional>
#include <limits>
#include <set>
#include <span>
#include <vector>

namespace sluice::detail {

/// Annotations are written with symbols as keys, so there a string equals a symbol.
enum class key_identity : std::uint8_t { type_and_content, text };

/// The position of the first entry with each key, for the first covered() entries of a map.
///
/// The codec has no random seed, so a peer can choose keys that collide. A key is therefore tried
/// in `probes_max` slots of the hash table, and otherwise goes into a search tree. So do keys that
/// hold other values. Promise: a call compares at most `probes_max` + O(log n) keys for each key
/// that it finds or adds. Const calls change nothing.
class map_index {
public:
    using entries = std::span<value_map::entry const>;
    static constexpr std::size_t none = std::numeric_limits<std::uint32_t>::max();
    static constexpr std::size_t probes_max = 64;

    map_index() = default;
    map_index(map_index const&) = delete;
    map_index& operator=(map_index const&) = delete;
    ~map_index() = default;

    static std::uint32_t hash(std::string_view content) noexcept
    {
        return static_cast<std::uint32_t>(std::hash<std::string_view>{}(content));
    }

    /// Call it whenever the entries may have moved, before any other call.
    void follow(entries all) noexcept;
    /// Covers the entries that were appended. If it throws, it covers fewer.
    void extend(entries all);
    /// The caller has a mutable reference to this key. Neither it nor a later one is covered until
    /// the entries move, which ends that reference.
    void expose(std::size_t position) noexcept;
    /// Whether each key is in the hash table and none repeats, so that remove() may be called.
    bool can_remove(entries all) const noexcept;
    /// This entry is about to be erased, and those after it move up. @pre can_remove()
    void remove(std::size_t position) noexcept;
    /// Covers nothing any more.
    void reset() noexcept;

    std::size_t covered() const noexcept { return slot_of_.size(); }
    /// The first entry whose key is this string or symbol, or `none`.
    std::size_t find(std::string_view text) const noexcept;
    /// The first entry with an equal key, or `none`.
    std::size_t find_key(value const& key) const noexcept;
    /// The first entry whose key an earlier one has too, or `none`.
    std::size_t first_repeat(key_identity identity) const noexcept
    {
        return identity == key_identity::text ? first_text_repeat_ : first_repeat_;
    }

private:
    static constexpr std::uint32_t unused = none;
    /// Such a slot is not used again, so of two keys with one hash the earlier is always met first.
    static constexpr std::uint32_t removed = none - 1;

    struct slot {
        std::uint32_t hash = 0;
        std::uint32_t position = unused;
    };

    /// Orders positions by their keys. A string and a symbol with one text are neighbours.
    struct key_order {
        using is_transparent = void;
        bool operator()(std::uint32_t a, std::uint32_t b) const noexcept;
        bool operator()(std::uint32_t a, value const* b) const noexcept;
        bool operator()(value const* a, std::uint32_t b) const noexcept;
        bool operator()(std::uint32_t a, std::string_view b) const noexcept;
        bool operator()(std::string_view a, std::uint32_t b) const noexcept;
        map_index const* index;
    };

    value const& key_at(std::size_t position) const noexcept { return first_[position].first; }
    template <class Matches>
    std::size_t probe(std::uint32_t hash, Matches matches) const noexcept;
    std::size_t find_in_tree(std::string_view text) const noexcept;
    std::size_t add(std::uint32_t position);

    value_map::entry const* first_ = nullptr;
    std::vector<slot> slots_;             // a power of two of them, at most half of them taken
    std::vector<std::uint32_t> slot_of_;  // by position; `none` if its key has no slot
    std::set<std::uint32_t, key_order> tree_{key_order{this}};
    std::size_t slots_taken_ = 0;
    std::size_t exposed_from_ = none;
    std::size_t first_repeat_ = none;
    std::size_t first_text_repeat_ = none;
};

}  // namespace sluice::detail

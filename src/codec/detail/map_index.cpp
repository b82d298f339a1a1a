// The hash table and the search tree of a large map, and the order of keys in that tree.
#include "map_index.hpp"

#include "value_access.hpp"

#include <algorithm>
#include <bit>
#include <compare>
#include <optional>

namespace sluice::detail {
namespace {

/// Two values of one type are equal if these bytes are. Values that hold others have none.
std::optional<std::string_view> flat_content(value const& v) noexcept
{
    if (auto const text = v.text())
        return text;
    return value_access::visit(
        []<class T>(T const& held) -> std::optional<std::string_view> {
            if constexpr (std::same_as<T, std::monostate>) {
                return std::string_view{};
            } else if constexpr (std::same_as<T, bytes>) {
                return as_chars(held);
            } else if constexpr (held_as<T> < value_type::binary) {
                static_assert(std::is_arithmetic_v<T>
                              || std::has_unique_object_representations_v<T>);
                return std::string_view{reinterpret_cast<char const*>(&held), sizeof held};
            } else {
                return std::nullopt;
            }
        },
        v);
}

std::strong_ordering compare_keys(value const& a, value const& b) noexcept;

std::strong_ordering compare_lists(value_list const& a, value_list const& b) noexcept
{
    auto order = a.size() <=> b.size();
    for (std::size_t i = 0; std::is_eq(order) && i != a.size(); ++i)
        order = compare_keys(a[i], b[i]);
    return order;
}

std::strong_ordering compare_maps(value_map const& a, value_map const& b) noexcept
{
    auto order = a.size() <=> b.size();
    for (std::size_t i = 0; std::is_eq(order) && i != a.size(); ++i) {
        order = compare_keys(a.begin()[i].first, b.begin()[i].first);
        if (std::is_eq(order))
            order = compare_keys(a.begin()[i].second, b.begin()[i].second);
    }
    return order;
}

std::strong_ordering compare_arrays(value_array const& a, value_array const& b) noexcept
{
    if (a.element != b.element)
        return a.element <=> b.element;
    auto const order = compare_lists(a.descriptors, b.descriptors);
    return std::is_eq(order) ? compare_lists(a.items, b.items) : order;
}

/// Strings and symbols come before all other keys.
std::strong_ordering compare_with_text(value const& key, std::string_view text) noexcept
{
    auto const own = key.text();
    return own ? own->compare(text) <=> 0 : std::strong_ordering::greater;
}

/// A total order that agrees with operator==.
std::strong_ordering compare_keys(value const& a, value const& b) noexcept
{
    if (auto const text = b.text()) {
        auto const order = compare_with_text(a, *text);
        return std::is_eq(order) ? a.type() <=> b.type() : order;
    }
    if (a.text())
        return std::strong_ordering::less;
    if (a.type() != b.type())
        return a.type() <=> b.type();
    if (auto const left = flat_content(a), right = flat_content(b); left && right)
        return left->compare(*right) <=> 0;
    if (auto const* const list = a.get_if<value_list>())
        return compare_lists(*list, *b.get_if<value_list>());
    if (auto const* const map = a.get_if<value_map>())
        return compare_maps(*map, *b.get_if<value_map>());
    if (auto const* const array = a.get_if<value_array>())
        return compare_arrays(*array, *b.get_if<value_array>());
    auto const& left = *a.get_if<described_value>();
    auto const& right = *b.get_if<described_value>();
    auto const order = compare_keys(left.descriptor, right.descriptor);
    return std::is_eq(order) ? compare_keys(left.content, right.content) : order;
}

}  // namespace

bool map_index::key_order::operator()(std::uint32_t a, std::uint32_t b) const noexcept
{
    return (*this)(a, &index->key_at(b));
}

bool map_index::key_order::operator()(std::uint32_t a, value const* b) const noexcept
{
    return std::is_lt(compare_keys(index->key_at(a), *b));
}

bool map_index::key_order::operator()(value const* a, std::uint32_t b) const noexcept
{
    return std::is_lt(compare_keys(*a, index->key_at(b)));
}

bool map_index::key_order::operator()(std::uint32_t a, std::string_view b) const noexcept
{
    return std::is_lt(compare_with_text(index->key_at(a), b));
}

bool map_index::key_order::operator()(std::string_view a, std::uint32_t b) const noexcept
{
    return std::is_gt(compare_with_text(index->key_at(b), a));
}

/// @returns the first slot for this hash that is unused or whose key matches, or `none`
template <class Matches>
std::size_t map_index::probe(std::uint32_t hash, Matches matches) const noexcept
{
    for (std::size_t i = 0; i != probes_max; ++i) {
        auto const at = (hash + i) & (slots_.size() - 1);
        auto const& s = slots_[at];
        if (s.position == unused
            || (s.hash == hash && s.position != removed && matches(key_at(s.position))))
            return at;
    }
    return none;
}

std::size_t map_index::find(std::string_view text) const noexcept
{
    if (covered() == 0)
        return none;
    auto const at = probe(hash(text), [&](value const& key) { return key.text() == text; });
    return at != none ? slots_[at].position : find_in_tree(text);
}

std::size_t map_index::find_in_tree(std::string_view text) const noexcept
{
    auto const [first, last] = tree_.equal_range(text);
    return first == last ? none : *std::min_element(first, last);
}

std::size_t map_index::find_key(value const& key) const noexcept
{
    if (covered() == 0)
        return none;
    if (auto const content = flat_content(key)) {
        auto const at = probe(hash(*content), [&](value const& other) { return other == key; });
        if (at != none)
            return slots_[at].position;
    }
    auto const found = tree_.find(&key);
    return found == tree_.end() ? none : *found;
}

/// @returns the slot that its key got, or `none`
std::size_t map_index::add(std::uint32_t position)
{
    auto const& key = key_at(position);
    auto const text = key.text();
    auto const content = text ? text : flat_content(key);
    auto const hashed = content ? hash(*content) : 0;
    auto text_repeats = false;
    auto const is_equal = [&](value const& other) {
        text_repeats = text_repeats || (text && other.text() == text);
        return other == key;
    };
    auto const at = content ? probe(hashed, is_equal) : none;
    if (at == none && text && find_in_tree(*text) != none)
        text_repeats = true;
    auto const repeats =
        at == none ? !tree_.insert(position).second : slots_[at].position != unused;
    if (text_repeats)
        first_text_repeat_ = std::min<std::size_t>(first_text_repeat_, position);
    if (repeats)
        first_repeat_ = std::min<std::size_t>(first_repeat_, position);
    if (repeats || at == none)
        return none;
    slots_[at] = {hashed, position};
    ++slots_taken_;
    return at;
}

void map_index::follow(entries all) noexcept
{
    if (std::exchange(first_, all.data()) != all.data())
        exposed_from_ = none;
}

void map_index::extend(entries all)
{
    follow(all);
    constexpr std::size_t covered_max = std::size_t{1}
                                        << 29;  // so that a slot's number has 31 bits
    auto const wanted = std::min({all.size(), exposed_from_, covered_max});
    if (wanted <= covered())
        return;
    if (2 * (slots_taken_ + wanted - covered()) > slots_.size()) {
        std::vector<slot> larger(std::bit_ceil(2 * wanted + wanted / 4));
        slots_.clear();
        reset();
        slots_.swap(larger);
    }
    if (wanted > slot_of_.capacity())
        slot_of_.reserve(std::max(wanted, 2 * slot_of_.capacity()));
    while (covered() != wanted)
        slot_of_.push_back(static_cast<std::uint32_t>(add(static_cast<std::uint32_t>(covered()))));
}

void map_index::expose(std::size_t position) noexcept
{
    exposed_from_ = std::min(exposed_from_, position);
}

bool map_index::can_remove(entries all) const noexcept
{
    return covered() == all.size() && tree_.empty() && first_repeat_ == none
           && first_text_repeat_ == none;
}

void map_index::remove(std::size_t position) noexcept
{
    slots_[slot_of_[position]].position = removed;
    for (auto i = position; i + 1 != slot_of_.size(); ++i) {
        slot_of_[i] = slot_of_[i + 1];
        --slots_[slot_of_[i]].position;
    }
    slot_of_.pop_back();
}

void map_index::reset() noexcept
{
    std::ranges::fill(slots_, slot{});
    slot_of_.clear();
    tree_.clear();
    slots_taken_ = 0;
    first_repeat_ = first_text_repeat_ = none;
}

}  // namespace sluice::detail

// Lookups and changes of a map: by walking over a small one, and through the index of a large one.
#include "codec/flatten.hpp"
#include "detail/map_index.hpp"
#include "detail/scalar_value.hpp"

#include <sluice/codec/printable.hpp>

#include <stdexcept>

namespace sluice {
namespace {

value const* walk_to_text(std::span<value_map::entry const> entries, std::string_view key) noexcept
{
    for (auto const& [name, content] : entries) {
        auto const* text = name.get_if<std::string>();
        if (!text) [[unlikely]] {
            auto const* const symbolic = name.get_if<symbol_string>();
            if (!symbolic)
                continue;
            text = &symbolic->text;
        }
        // The last character spares most calls of memcmp, also for keys with one prefix.
        if (text->size() == key.size()
            && (key.empty() || (text->back() == key.back() && *text == key)))
            return &content;
    }
    return nullptr;
}

[[gnu::noinline]] value const* look_up_text(std::span<value_map::entry const> entries,
                                            detail::map_index const& index,
                                            std::string_view key) noexcept
{
    auto const at = index.find(key);
    return at != detail::map_index::none ? &entries[at].second
                                         : walk_to_text(entries.subspan(index.covered()), key);
}

template <class Key>
[[gnu::noinline]] value& add_key(value_map& map, Key key)
{
    map.add(key, nullptr);
    return const_cast<value&>(map.end()[-1].second);
}

}  // namespace

void value_map::index_deleter::operator()(detail::map_index* index) const noexcept { delete index; }

void value_map::copy(value_map const& other)
{
    index_.reset();
    entries_ = other.entries_;
    if (size() > walk_max)
        update_index();
}

[[gnu::noinline]] void value_map::update_index()
{
    if (!index_)
        index_.reset(new detail::map_index);
    index_->follow(entries_);
    if (size() > walk_max)
        index_->extend(entries_);
}

[[gnu::noinline]] void value_map::index_last()
{
    try {
        update_index();
    } catch (...) {
        entries_.pop_back();
        throw;
    }
}

value_map::entry& value_map::add_null()
{
    if (!index_)
        index_.reset(new detail::map_index);
    if (entries_.capacity() == 0)
        entries_.reserve(6);
    auto& made = entries_.emplace_back();
    index_->follow(entries_);
    index_->expose(size() - 1);
    index_last();
    return made;
}

SLUICE_FLATTEN value& value_map::operator[](std::string_view key)
{
    if (auto const* const found = find(key))
        return const_cast<value&>(*found);
    if (entries_.capacity() == 0)
        entries_.reserve(12);  // Growing from six entries costs as much as adding five.
    else if (size() == entries_.capacity() || size() >= walk_max || index_) [[unlikely]]
        return add_key(*this, key);
    auto& made = entries_.emplace_back();
    value_access::emplace<std::string>(made.first, detail::text_source{key});
    return made.second;
}

value& value_map::operator[](symbol key)
{
    if (auto const* const found = find(key.text))
        return const_cast<value&>(*found);
    if (entries_.capacity() == 0)
        entries_.reserve(6);  // maps on the wire are short, but not of one
    return add_key(*this, key);
}

value const* value_map::find(std::string_view key) const noexcept
{
    if (index_) [[unlikely]]
        return look_up_text(entries_, *index_, key);
    return walk_to_text(entries_, key);
}

value const& value_map::at(std::string_view key) const
{
    if (auto const* const found = find(key))
        return *found;
    throw std::out_of_range{"the map has no key '" + printable(key, 64) + "'"};
}

value const* value_map::find_key(value const& key) const noexcept
{
    std::span rest{entries_};
    if (index_) {
        if (auto const at = index_->find_key(key); at != detail::map_index::none)
            return &entries_[at].second;
        rest = rest.subspan(index_->covered());
    }
    for (auto const& [name, content] : rest)
        if (name == key)
            return &content;
    return nullptr;
}

std::size_t value_map::erase(std::string_view key)
{
    if (index_ && index_->can_remove(entries_)) {
        auto const at = index_->find(key);
        if (at == detail::map_index::none)
            return 0;
        index_->remove(at);
        entries_.erase(entries_.begin() + static_cast<std::ptrdiff_t>(at));
        return 1;
    }
    if (index_ && !contains(key))
        return 0;
    // A copy, because `key` may refer to an entry that is about to move.
    auto const count = std::erase_if(
        entries_, [name = std::string{key}](entry const& e) { return e.first.text() == name; });
    if (index_) {
        index_->reset();
        update_index();
    }
    return count;
}

bool operator==(value_map const& a, value_map const& b) noexcept
{
    return a.entries_ == b.entries_;
}

}  // namespace sluice

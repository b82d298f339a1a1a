// What only the codec's own sources may do with a value: look at its storage, skip checks.
#pragma once

#include <sluice/codec/value.hpp>

namespace sluice {

struct value_access {
    /// Calls `f` with what `v` holds: one of detail::held_types.
    template <class Function>
    static auto visit(Function f, value const& v)
    {
        return visit(f, v, detail::held_types{});
    }

    /// Replaces what `v` holds. Leaves null if it throws.
    /// @pre `arguments` do not refer to what `v` holds
    template <class T, class... Arguments>
    static T& emplace(value& v, Arguments&&... arguments)
    {
        v.destroy();
        try {
            return v.make<T>(std::forward<Arguments>(arguments)...);
        } catch (...) {
            v.make<std::monostate>();
            throw;
        }
    }

    /// Gives an empty map entries of two nulls, for a decoder to fill in. Lookups walk over them
    /// until index().
    static std::vector<value_map::entry>& make_entries(value_map& map, std::size_t count)
    {
        map.entries_.resize(count);
        return map.entries_;
    }
    static void index(value_map& map)
    {
        if (map.needs_index())
            map.update_index();
    }
    /// @returns null if it has none
    static detail::map_index const* index_of(value_map const& map) noexcept
    {
        return map.index_.get();
    }
    static constexpr std::size_t walk_max = value_map::walk_max;

private:
    template <class T, class Function>
    static auto visit_as(Function f, value const& v)
    {
        return f(v.as<T>());
    }
    template <class Function, class... Types>
    static auto visit(Function f, value const& v, detail::type_list<Types...> /*all*/)
    {
        static constexpr std::array cases{&visit_as<Types, Function>...};
        return cases[static_cast<std::size_t>(v.type_)](f, v);
    }
};

namespace detail {

/// Decodes a value that has been found well-formed: only contents are left to check.
error decode_checked(raw_value raw, value& out);
/// The same for a map; absent gives an empty one.
error decode_checked(raw_value raw, value_map& out);
/// The same for a list.
error decode_checked(raw_value raw, value_list& out);
/// The same for a value, with the bytes above 127 of invalid strings and symbols percent-encoded.
error decode_repairing_text(raw_value raw, value& out);

}  // namespace detail
}  // namespace sluice

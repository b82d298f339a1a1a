// What only the codec's own sources may do with a value: look at its storage, skip checks.
#pragma once

#include <sluice/codec/value.hpp>

namespace sluice {

struct value_access {
    static auto const& held(value const& v) noexcept { return v.held_; }
    static auto& held(value& v) noexcept { return v.held_; }

    /// Like variant::emplace(), which builds a second variant and moves it. Leaves null if it
    /// throws. @pre `arguments` do not refer to what `v` holds
    template <class T, class... Arguments>
    static T& emplace(value& v, Arguments&&... arguments)
    {
        v.destroy();
        try {
            std::construct_at(&v.held_, std::in_place_type<T>,
                              std::forward<Arguments>(arguments)...);
        } catch (...) {
            std::construct_at(&v.held_);
            throw;
        }
        return *std::get_if<T>(&v.held_);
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

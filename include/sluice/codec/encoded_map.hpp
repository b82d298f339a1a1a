// The type of options that hold an encoded map.
#pragma once

#include <sluice/codec/types.hpp>
#include <sluice/export.hpp>

#include <concepts>
#include <type_traits>
#include <utility>

namespace sluice {

class value_map;

/// The bytes of an encoded map, or none. It is made from such bytes, or from a value_map.
class SLUICE_EXPORT encoded_map : public bytes {
public:
    using bytes::vector;
    encoded_map() = default;

    // NOLINTBEGIN(google-explicit-constructor,bugprone-forwarding-reference-overload)
    template <std::convertible_to<bytes> Bytes>
        requires(!std::same_as<std::remove_cvref_t<Bytes>, encoded_map>)
    encoded_map(Bytes&& encoded) : bytes(std::forward<Bytes>(encoded))
    {
    }
    /// String keys become symbols, and an empty map becomes no bytes.
    template <std::same_as<value_map> Map>
    encoded_map(Map const& map) : bytes(encode(map))
    {
    }
    // NOLINTEND(google-explicit-constructor,bugprone-forwarding-reference-overload)

private:
    SLUICE_DETAIL_ABI_TAG static bytes encode(value_map const& map);
};

}  // namespace sluice

// One pass over a field of symbols, which `symbols::at()` would make for each of them.
#pragma once

#include <sluice/codec/scalars.hpp>
#include <sluice/codec/types.hpp>

namespace sluice::detail {

/// Calls `use(symbol)` for each in turn until it answers false. Ends at anything malformed.
template <class Use>
void for_each_symbol(symbols const& s, Use use)
{
    if (s.encoded.empty()) {
        for (auto const item : s.items)
            if (!use(item))
                return;
        return;
    }
    auto const encoded = s.encoded.encoded;
    cursor in{encoded.data() + 1, encoded.data() + encoded.size()};
    auto element = octet(encoded.data());
    std::uint32_t count = 1;
    if (element == code::array8 || element == code::array32) {
        array_header array;
        if (read_array_header(in, element, array, 0) != error::none)
            return;
        element = array.element;
        count = array.count;
        in.end = array.end;
    }
    symbol one;
    for (; count != 0 && scalar_codec<symbol>::read(in, element, one) == error::none; --count)
        if (!use(one))
            return;
}

}  // namespace sluice::detail

// Views of encoded values that can be asked without decoding them into anything.
#include "codec/each_symbol.hpp"

#include <sluice/codec/types.hpp>

namespace sluice {

bool same_bytes(bytes_view a, bytes_view b) noexcept
{
    return a.size() == b.size() && (a.empty() || std::memcmp(a.data(), b.data(), a.size()) == 0);
}

std::size_t symbols::size() const noexcept
{
    std::size_t n = 0;
    detail::for_each_symbol(*this, [&n](symbol) { return ++n, true; });
    return n;
}

bool symbols::contains(symbol s) const noexcept
{
    bool found = false;
    detail::for_each_symbol(*this, [&](symbol each) { return !(found = each == s); });
    return found;
}

symbol symbols::at(std::size_t i) const noexcept
{
    symbol found;
    detail::for_each_symbol(*this, [&](symbol each) {
        if (i != 0)
            return --i, true;
        found = each;
        return false;
    });
    return found;
}

}  // namespace sluice

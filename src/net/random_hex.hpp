// Random text for generated names.
#pragma once

#include "codec/text_encoding.hpp"

#include <random>

namespace sluice::net {

inline std::string random_hex(std::size_t digits)
{
    std::random_device source;
    std::string out;
    while (out.size() < digits) out += hex_lower[source() % hex_lower.size()];
    return out;
}

}  // namespace sluice::net

// The source and target of a link, as the engine takes them.
#pragma once

#include <sluice/codec/codec.hpp>
#include <sluice/codec/messaging.hpp>
#include <sluice/codec/scalars.hpp>

#include <string_view>

namespace sluice::test {

inline bytes encoded_source(std::string_view address)
{
    return encoded(source{.address = {encoded(address)}});
}

inline bytes encoded_target(std::string_view address)
{
    return encoded(target{.address = {encoded(address)}});
}

}  // namespace sluice::test

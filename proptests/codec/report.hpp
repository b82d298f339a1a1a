// Reports a failed property of the codec by its input, instead of by each number that was drawn.
#pragma once

#include "support/codec_hex.hpp"
#include "support/property.hpp"

namespace sluice::prop {

/// Shows `octets` if the case fails.
inline void codec_show(char const* what, bytes_view octets)
{
    if (transcript::is_recording())
        transcript::given(what, ": ", test::codec_to_hex(octets));
}

/// Each condition that a case counts must hold in 1 % of the cases.
inline void codec_for_all(void (*one_case)(shares& met))
{
    shares met;
    for_all(met, [&] { one_case(met); });
    met.expect_each(1);
}

}  // namespace sluice::prop

// Checks a property that has no transcript, and that its generator reaches the hard cases.
#pragma once

#include "shares.hpp"

#include <rapidcheck.h>

#include <functional>

namespace sluice::prop {

/// Each condition that `one_case` counts must hold in `percent` of the cases.
inline void check_with_shares(double percent, std::function<void(shares&)> const& one_case)
{
    shares met;
    ASSERT_TRUE(rc::check([&] {
        one_case(met);
        met.one_case();
    }));
    met.expect_each(percent);
}

}  // namespace sluice::prop

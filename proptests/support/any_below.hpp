// A uniform draw.
#pragma once

#include <rapidcheck.h>

namespace sluice::prop {

/// Uniform in every case. RapidCheck's own ranges stay near their start in its small cases.
inline unsigned any_below(unsigned end)
{
    return *rc::gen::resize(rc::kNominalSize, rc::gen::inRange(0U, end));
}

}  // namespace sluice::prop

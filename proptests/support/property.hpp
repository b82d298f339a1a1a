// Checks a property with RapidCheck, and reports its smallest failing case as a transcript.
#pragma once

#include "shares.hpp"
#include "transcript.hpp"

#include <rapidcheck.h>

#include <functional>

namespace sluice::prop {

/// @returns the report of a failure; empty if the property holds
std::string counterexample_of(std::function<void()> const& one_case,
                              rc::detail::TestParams const& parameters);

/// A line with the command that repeats the current test with the same cases.
std::string repeat_line();

/// Runs as many cases as RC_PARAMS says, and counts them in `met`.
void for_all(shares& met, std::function<void()> const& one_case);

}  // namespace sluice::prop

// Finds the call that makes the peer close, end or detach, when its error does not name one.
#pragma once

#include <sluice/client/error.hpp>

#include <memory>
#include <span>

namespace sluice::client::detail {

class link_core;

/// Counts `why` against the opens and sends that `links` have in flight, and fails the one that has
/// met it often enough. Strand only.
/// @returns true if a call has failed
bool blame_a_call(std::span<std::shared_ptr<link_core> const> links, failure_ptr const& why);

}  // namespace sluice::client::detail

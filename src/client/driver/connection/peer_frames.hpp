// Converts the peer's open and attach into owning values.
#pragma once

#include <sluice/client/remote.hpp>
#include <sluice/codec/performatives.hpp>

namespace sluice::client::detail {

std::vector<std::string> texts(symbols const& from);
bytes copy(raw_value v);
terminus source_of(attach const& a);
terminus target_of(attach const& a);

/// Endpoints keep these frames encoded, which is compact. Null gives an empty result.
remote_open read_open(std::shared_ptr<bytes const> const& frame);
remote_attach read_attach(std::shared_ptr<bytes const> const& frame);

}  // namespace sluice::client::detail

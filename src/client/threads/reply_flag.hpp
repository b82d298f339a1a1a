// Tells a blocking call where its result will come from.
#pragma once

#include <memory>

namespace sluice::net {
class shared_input;
}

namespace sluice::client::detail {

/// The next wait_for_flag() of this thread reads from `input` while it waits.
void expect_reply_from(std::shared_ptr<net::shared_input> const& input) noexcept;

}  // namespace sluice::client::detail

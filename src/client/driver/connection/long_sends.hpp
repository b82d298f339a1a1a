// The sends of a connection that may be too long for its socket.
#pragma once

#include "client/state/long_send.hpp"

#include <functional>
#include <vector>

namespace sluice::client::detail {

/// See length_of(). Strand only.
class long_sends {
public:
    /// Tells how long one send is now.
    using measure = std::function<send_length()>;

    void add(measure send) { all_.push_back(std::move(send)); }
    /// Whether one of them is being written, and is very long.
    bool any() { return !all_.empty() && review(); }

private:
    bool review();

    std::vector<measure> all_;
};

}  // namespace sluice::client::detail

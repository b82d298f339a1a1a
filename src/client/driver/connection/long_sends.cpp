// Forgets the sends that have become ordinary.
#include "client/driver/connection/long_sends.hpp"

namespace sluice::client::detail {

[[gnu::noinline]] bool long_sends::review()
{
    auto found = false;
    std::erase_if(all_, [&](measure const& send) {
        auto const length = send();
        found = found || length == send_length::very_long;
        return length == send_length::ordinary;
    });
    return found;
}

}  // namespace sluice::client::detail

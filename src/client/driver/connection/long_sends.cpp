// Forgets the sends that have become ordinary.
#include "client/driver/connection/long_sends.hpp"

#include "client/driver/sender_core.hpp"

namespace sluice::client::detail {

[[gnu::noinline]] bool long_sends::review()
{
    auto found = false;
    std::erase_if(all_, [&](entry const& one) {
        auto const link = one.link.lock();
        auto const length = link ? link->length_of_send(one.send) : send_length::ordinary;
        found = found || length == send_length::very_long;
        return length == send_length::ordinary;
    });
    return found;
}

}  // namespace sluice::client::detail

// Tells which of a transaction's accepts may have crossed the peer's detach.
#pragma once

#include <cstdint>
#include <map>

namespace sluice::client::detail {

/// A peer ignores an accept that arrives after it has ended the link, and commits the rest. It
/// confirms no accept, but it reads frames in order: the outcome of a later send is the proof.
///
/// Promise: a link is contained exactly if no answered send has followed its latest accept.
class unconfirmed_accepts {
public:
    /// The number of accepts that precede a send.
    using mark = std::uint64_t;

    void on_accept(void const* link) { latest_[link] = ++count_; }
    mark mark_for_send() const noexcept { return count_; }
    void on_outcome(mark of_send) noexcept
    {
        std::erase_if(latest_, [&](auto const& accept) { return accept.second <= of_send; });
    }
    bool contains(void const* link) const noexcept { return latest_.contains(link); }

private:
    /// The number of each link's latest accept, until the outcome of a later send confirms it.
    std::map<void const*, mark> latest_;
    /// How many accepts the transaction has had. It numbers them.
    mark count_ = 0;
};

}  // namespace sluice::client::detail

// The sends of a connection that may be too long for its socket.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

namespace sluice::client::detail {

class sender_core;

/// See length_of(). Strand only.
class long_sends {
public:
    void add(std::weak_ptr<sender_core> link, std::uint64_t send)
    {
        all_.push_back({std::move(link), send});
    }
    /// Whether one of them is being written, and is very long.
    bool any() { return !all_.empty() && review(); }

private:
    struct entry {
        std::weak_ptr<sender_core> link;
        std::uint64_t send;
    };
    bool review();

    std::vector<entry> all_;
};

}  // namespace sluice::client::detail

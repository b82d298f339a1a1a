// One run of request_bench, and the part of it that is measured.
#pragma once

#include "feature_work.hpp"

namespace sluice::bench {

struct request_work {
    std::string url;  ///< of a node, without an address
    std::string queue = "bench";
    std::uint64_t count = 1'000;  ///< measured requests
    std::uint64_t size = 64;      ///< bytes in the data section of a request, and of a reply
    std::uint64_t pending = 1;    ///< requests without a reply

    /// So many requests precede the measured ones, and follow them to keep `pending` in flight.
    std::uint64_t margin() const noexcept { return 2 * pending + 20; }
    std::uint64_t total() const noexcept { return count + 2 * margin(); }
};

/// Calls usage_so_far() before and after the measured requests.
class request_meter {
public:
    explicit request_meter(request_work const& w) : work_{w} {}

    /// @returns true for the last request of the run
    bool count_one()
    {
        if (++done_ == work_.margin())
            began_ = usage_so_far().cpu_seconds;
        else if (done_ == work_.margin() + work_.count)
            ended_ = usage_so_far().cpu_seconds;
        return is_over();
    }
    bool is_over() const noexcept { return done_ == work_.total(); }
    double cpu_seconds() const noexcept { return ended_ - began_; }

private:
    request_work const& work_;
    std::uint64_t done_ = 0;
    double began_ = 0;
    double ended_ = 0;
};

}  // namespace sluice::bench

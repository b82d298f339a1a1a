// The order of delivery tags and transaction ids as keys.
#pragma once

#include <sluice/codec/types.hpp>

#include <algorithm>

namespace sluice::node::detail {

/// The same order as std::less, for which g++ 12 gives a false -Wstringop-overread under link-time
/// optimisation.
struct bytes_less {
    bool operator()(bytes const& a, bytes const& b) const noexcept
    {
        auto const [in_a, in_b] = std::mismatch(a.begin(), a.end(), b.begin(), b.end());
        return in_b != b.end() && (in_a == a.end() || *in_a < *in_b);
    }
};

}  // namespace sluice::node::detail

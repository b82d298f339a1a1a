// The kinds of delivery state. [3.4]
#pragma once

#include <sluice/codec/detail/formatter.hpp>

#include <cstdint>

namespace sluice::engine {

/// What an encoded delivery state says, without its fields.
enum class outcome_kind : std::uint8_t {
    none,
    received,
    accepted,
    rejected,
    released,
    modified,
    declared,
    transactional,
    unknown
};

}  // namespace sluice::engine

namespace sluice::detail {
template <>
struct format_traits<engine::outcome_kind> : by_enumerator {};
}  // namespace sluice::detail

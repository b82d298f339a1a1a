// The message of the cases with properties: an id, a subject, five texts and five numbers.
#pragma once

#include <array>
#include <cstdint>
#include <stdexcept>
#include <string_view>
#include <utility>

namespace sluice::bench::order {

inline constexpr char const* id = "order-0123456789-0123456789";
inline constexpr char const* subject = "orders";
inline constexpr std::array<std::pair<char const*, char const*>, 5> texts{
    {{"tenant", "acme"},
     {"traceparent", "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"},
     {"region", "eu-west"},
     {"event-type", "order.created"},
     {"source", "checkout-service-7"}}};
inline constexpr std::array<std::pair<char const*, std::int64_t>, 5> numbers{
    {{"sequence", 8}, {"schema", 5}, {"attempt", 6}, {"partition", 7}, {"created", 9}}};

/// Checks the three properties that a receiver reads.
inline void check(std::string_view tenant, std::string_view traceparent, std::int64_t sequence)
{
    if (tenant != texts[0].second || traceparent != texts[1].second
        || sequence != numbers[0].second)
        throw std::runtime_error{"a message arrived with wrong properties"};
}

}  // namespace sluice::bench::order

// Reading and counting outcomes.
#include "tools/audit/report/outcomes.hpp"

#include "tools/audit/report/frame.hpp"
#include "tools/common/comma_list.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <format>
#include <numeric>

namespace sluice::tools {

stated_outcome::stated_outcome(raw_value state)
{
    constexpr std::uint64_t accepted_code = 0x24;  // [3.4.2]
    if (peek_descriptor(state.encoded) == accepted_code) {
        fate = delivery_fate::accepted;
        return;
    }
    delivery_state decoded;
    if (decode(state, decoded))
        return;
    if (auto const* const t = std::get_if<transactional_state>(&decoded)) {
        transactional = true;
        if (auto const inner = t->outcome; decode(inner, decoded))
            return;
    }
    if (std::holds_alternative<accepted>(decoded) || std::holds_alternative<declared>(decoded))
        fate = delivery_fate::accepted;
    if (std::holds_alternative<released>(decoded))
        fate = delivery_fate::released;
    if (std::holds_alternative<modified>(decoded))
        fate = delivery_fate::modified;
    if (auto const* const r = std::get_if<rejected>(&decoded)) {
        fate = delivery_fate::rejected;
        if (r->error)
            condition = r->error->condition.text;
    }
}

void outcome_tally::note(stated_outcome const& outcome)
{
    transactional_ = transactional_ || outcome.transactional;
    if (outcome.condition.empty() || conditions_.size() == conditions_max)
        return;
    if (auto text = peer_excerpt(outcome.condition); std::ranges::count(conditions_, text) == 0)
        conditions_.push_back(std::move(text));
}

std::uint64_t outcome_tally::deliveries() const noexcept
{
    return std::accumulate(counts_.begin(), counts_.end(), std::uint64_t{0});
}

std::uint64_t outcome_tally::without_outcome() const noexcept
{
    return count(delivery_fate::unsettled) + count(delivery_fate::presettled)
           + count(delivery_fate::aborted) + count(delivery_fate::settled);
}

std::string outcome_tally::text() const
{
    using texts = std::vector<std::string>;
    auto const list = [](texts& to, std::uint64_t n, std::string_view what, texts const& details) {
        if (n == 0)
            return;
        to.push_back(std::format("{} {}", grouped(n), what));
        if (!details.empty())
            to.back() += std::format(" ({})", comma_list(details));
    };
    texts reasons;
    list(reasons, count(delivery_fate::unsettled), "unsettled", {});
    list(reasons, count(delivery_fate::presettled), "presettled", {});
    list(reasons, count(delivery_fate::aborted), "aborted", {});
    list(reasons, count(delivery_fate::settled), "settled later", {});
    texts parts;
    list(parts, count(delivery_fate::accepted), "accepted", {});
    list(parts, count(delivery_fate::rejected), "rejected", conditions_);
    list(parts, count(delivery_fate::released), "released", {});
    list(parts, count(delivery_fate::modified), "modified", {});
    list(parts, without_outcome(), "without an outcome", reasons);
    list(parts, count(delivery_fate::unknown), "that could not be followed", {});
    if (parts.empty())
        return "No deliveries.";
    return std::format(
        "{} {}: {}.{}", grouped(deliveries()), deliveries() == 1 ? "delivery" : "deliveries",
        comma_list(parts),
        transactional_ ? " An outcome in a transaction holds only if that was committed." : "");
}

}  // namespace sluice::tools

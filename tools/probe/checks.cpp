#include "tools/probe/checks.hpp"

#include <sluice/engine/condition.hpp>

#include <format>

namespace sluice::tools::probe {
namespace {

/// The standard describes these, but has no MUST or SHOULD for them.
bool is_only_implied(audit::rule r)
{
    using enum audit::rule;
    return r == delivery_id_gap || r == delivery_id_order || r == disposition_range
           || r == disposition_unsent || r == message_size;
}

bool is_part_of_receiver_count(std::string_view rule)
{
    return rule == "delivery-count-back" || rule == "delivery-count-ahead";
}

}  // namespace

bool is_check(std::string_view name)
{
    return std::ranges::count(own_checks, name, &own_check::name) > 0
           || (std::ranges::count(audit::rules(), name, &audit::rule_info::name) > 0
               && !is_part_of_receiver_count(name));
}

fault fault_of(own_check const& check, std::string text, sequence_diagram diagram)
{
    return {.check = std::string{check.name},
            .section = std::string{check.section},
            .verdict = check.verdict,
            .rule = check.rule,
            .text = std::move(text),
            .diagram = std::move(diagram),
            .evidence = check.evidence};
}

fault fault_of(audit::finding const& finding)
{
    own_check check{finding.rule_name(), evidence::frames, audit::info(finding.rule).says};
    if (is_part_of_receiver_count(check.name)) {
        check = checks::receiver_count;
    } else if (!is_only_implied(finding.rule)) {
        check.verdict = verdict::must_broken;
        check.section = finding.section();
    }
    auto const detail = finding.detail.empty() ? "" : " (" + finding.detail + ")";
    return fault_of(
        check, std::format("expected {}{}, actual {}", finding.expected, detail, finding.actual),
        {});
}

void drop_ignored(outcome& result, check_names const& ignored)
{
    auto const dropped =
        std::erase_if(result.faults, [&](fault const& f) { return ignored.contains(f.check); });
    if (dropped > 0 && result.faults.empty())
        result = {.otherwise = verdict::unsupported, .note = "it breaks an ignored check"};
}

bool blames_frames(std::string_view name)
{
    using namespace sluice::condition;
    constexpr std::array<std::string_view, 9> blaming{
        internal_error,   decode_error,      invalid_field, illegal_state,          framing_error,
        window_violation, unattached_handle, handle_in_use, transfer_limit_exceeded};
    return std::ranges::count(blaming, name) > 0;
}

bool is_policy(std::string_view name)
{
    using namespace sluice::condition;
    constexpr std::array<std::string_view, 9> policy{
        unauthorized_access, resource_limit_exceeded, resource_locked,      resource_deleted,
        not_found,           precondition_failed,     frame_size_too_small, message_size_exceeded,
        connection_forced};
    return std::ranges::count(policy, name) > 0 || name.ends_with(":redirect");
}

}  // namespace sluice::tools::probe

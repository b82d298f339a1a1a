// Strikes, rounds and alternations.
#include "client/state/poison_guess.hpp"

namespace sluice::client::detail {
namespace {

constexpr std::uint32_t strikes_of_poison = 2;
constexpr std::uint32_t rounds_of_poison = 8;
constexpr std::uint64_t alternations_of_poison = 32;

/// A full consumer cannot take a message to test for an outage, so it needs more failures in a row.
bool looks_like_outage(outage_detector const& outage, bool is_full) noexcept
{
    return outage.first_failures() >= (is_full ? 16u : 2u);
}

}  // namespace

void poison_guess::on_success(std::uint64_t started) noexcept
{
    unused_success_ = std::max(unused_success_, started);
    has_struck_ = false;
}

void poison_guess::on_retry(poison_evidence& against, failure_history const& past,
                            outage_detector const& outage) noexcept
{
    against.begins_round = outage.latest_success() > against.round_since;
    against.follows_success = !has_all_strikes(past) && unused_success_ > past.suspect_since;
    if (against.follows_success)
        unused_success_ = 0;
}

void poison_guess::on_failure(poison_evidence& against, failure_history& past,
                              outage_detector const& outage, bool is_full) noexcept
{
    unused_success_ = 0;
    if (past.failures == 1) {
        against.round_since = outage.latest_event();
        if (outage.first_failures() == 1)
            ++alternations_;
    }
    if (std::exchange(against.follows_success, false) && !std::exchange(has_struck_, true)) {
        ++past.strikes;
        past.suspect_since = outage.latest_event();
    }
    if (std::exchange(against.begins_round, false)) {
        ++against.rounds;
        against.round_since = outage.latest_event();
    }
    against.alternations = against.alternations.value_or(alternations_);
    if (is_full && !looks_like_outage(outage, is_full)
        && alternations_ - *against.alternations >= alternations_of_poison)
        past.strikes = strikes_of_poison;
}

void poison_guess::add_suspect(message_slot message, failure_history const& past)
{
    if (!has_all_strikes(past))
        suspects_.emplace(past.suspect_since, message);
}

void poison_guess::remove_suspect(message_slot message, failure_history const& past)
{
    suspects_.erase({past.suspect_since, message});
}

std::optional<message_slot> poison_guess::suspect_to_try() const noexcept
{
    if (suspects_.empty() || suspects_.begin()->first >= unused_success_)
        return std::nullopt;
    return suspects_.begin()->second;
}

bool poison_guess::has_all_strikes(failure_history const& past) noexcept
{
    return past.strikes >= strikes_of_poison;
}

bool poison_guess::is_poison(poison_evidence const& against, failure_history const& past,
                             outage_detector const& outage, bool is_full) noexcept
{
    auto const has_evidence = has_all_strikes(past) || against.rounds >= rounds_of_poison;
    return has_evidence && !looks_like_outage(outage, is_full);
}

}  // namespace sluice::client::detail

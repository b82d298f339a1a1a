// Tells messages that have come back or are new from those that have yet to move.
#include "tools/move/loop_guard.hpp"

#include <algorithm>
#include <utility>

namespace sluice::tools {

loop_guard::ruling loop_guard::on_listing(source_listing const& listing)
{
    if (listing.is_outrun && !rules_.has_count)
        return {ruling::kind::overtaken};
    // Another consumer can keep the source empty while the move gets a share of the new messages.
    auto const is_empty = listing.is_whole && listing.fingerprints.empty();
    if (std::exchange(was_empty_, is_empty) && is_empty && !rules_.has_count)
        return {ruling::kind::finished};
    auto const out = has_taken_whole_ ? after_whole(listing) : before_whole(listing);
    may_be_cut_ = listing.may_be_cut;
    if (!has_taken_whole_ && listing.is_whole && out.count == listing.fingerprints.size()
        && out.count != 0) {
        has_taken_whole_ = true;
        set_backlog(listing);
    }
    if (has_taken_whole_ && out.count < listing.fingerprints.size()) {
        auto const first = listing.fingerprints.begin();
        remember({{first, first + static_cast<std::ptrdiff_t>(out.count)}});
    } else {
        remember(listing);
    }
    return out;
}

void loop_guard::on_taken(std::uint64_t fingerprint)
{
    if (auto const found = listed_.find(fingerprint); found != listed_.end())
        found->second.is_taken = true;
    if (auto const found = backlog_.find(fingerprint); found != backlog_.end()) {
        pursuits_ = 0;
        if (--found->second == 0)
            backlog_.erase(found);
    }
}

void loop_guard::forget_taken()
{
    has_taken_whole_ = has_looked_again_ = was_empty_ = false;
    pursuits_ = 0;
    backlog_.clear();
    std::erase_if(listed_, [](auto const& entry) { return entry.second.is_taken; });
}

bool loop_guard::has_untaken() const
{
    return std::ranges::any_of(listed_, [](auto const& entry) { return !entry.second.is_taken; });
}

/// Messages ahead of the first one that is back are taken too, in case the browser missed them.
/// That happens once, unless a listing may have been cut or has more of the backlog.
loop_guard::ruling loop_guard::after_whole(source_listing const& listing)
{
    auto const is_taken = [this](std::uint64_t fingerprint) {
        auto const found = listed_.find(fingerprint);
        return found != listed_.end() && found->second.is_taken;
    };
    auto const& all = listing.fingerprints;
    auto const ahead =
        static_cast<std::uint64_t>(std::ranges::find_if(all, is_taken) - all.begin());
    if (ahead != 0 && listed_.size() < remembered_max
        && (!has_looked_again_ || may_be_cut_ || listing.has_old || rules_.has_count)) {
        has_looked_again_ = listing.is_whole || !rules_.drains_early;
        if (listing.has_old && !listing.may_be_cut && ahead == all.size())
            set_backlog(listing);
        return {.count = ahead};
    }
    if (auto const out = pursue_backlog(listing); out.what != ruling::kind::finished)
        return out;
    auto const may_be_unmoved =
        may_be_cut_ && !all.empty() && (ahead != 0 || listed_.at(all.front()).has_twin);
    return {may_be_unmoved ? ruling::kind::unsure : ruling::kind::finished};
}

/// Takes what is left of the backlog, with the messages that have overtaken it. More of those will
/// arrive meanwhile, so each attempt allows for more of them.
loop_guard::ruling loop_guard::pursue_backlog(source_listing const& listing)
{
    constexpr unsigned pursuits_max = 5;
    auto missing = backlog_;
    std::uint64_t position = 0;
    std::uint64_t end = 0;
    std::uint64_t left = 0;
    auto is_behind_returned = false;
    for (auto const fingerprint : listing.fingerprints) {
        ++position;
        if (auto const due = missing.find(fingerprint); due != missing.end()) {
            if (is_behind_returned)
                return {ruling::kind::unsure};
            if (--due->second == 0)
                missing.erase(due);
            end = position;
            ++left;
        } else if (auto const known = listed_.find(fingerprint); known != listed_.end()) {
            is_behind_returned |= known->second.is_taken && !known->second.has_twin;
        }
    }
    if (!listing.is_whole && !missing.empty())  // Otherwise another consumer has them.
        end = std::max<std::uint64_t>(position, 1);
    if (end == 0)
        return {ruling::kind::finished};
    if (pursuits_ == 0 || end < nearest_end_) {
        nearest_end_ = end;
        pursuits_ = 0;
    }
    if (pursuits_ == pursuits_max)
        return {ruling::kind::overtaken};
    auto const attempt = pursuits_++;
    auto const allowance = std::max<std::uint64_t>(end - left, attempt) << attempt;
    auto const allowance_max = std::max<std::uint64_t>(nearest_end_, 1000);
    return {.count = end + std::min(allowance, allowance_max)};
}

/// Of a long listing it keeps the end, which is taken last.
void loop_guard::set_backlog(source_listing const& listing)
{
    auto const& all = listing.fingerprints;
    backlog_.clear();
    for (auto one = all.rbegin(); one != all.rend() && backlog_.size() < remembered_max; ++one)
        ++backlog_[*one];
}

/// A few repeats may be duplicates from a producer, so the move goes on while most are new.
loop_guard::ruling loop_guard::before_whole(source_listing const& listing) const
{
    std::uint64_t position = 0;
    std::uint64_t fresh = 0;
    ruling out;
    for (auto const fingerprint : listing.fingerprints) {
        ++position;
        auto const found = listed_.find(fingerprint);
        auto const is_back = found != listed_.end() && found->second.is_taken
                             && (rules_.loop_is_likely || !found->second.has_twin);
        if (!is_back && 2 * ++fresh >= position)
            out.count = position;
    }
    if (out.count != 0)
        out.count += listing.allowance;
    return position != 0 && out.count == 0 ? ruling{ruling::kind::unsure} : out;
}

void loop_guard::remember(source_listing const& listing)
{
    ++listings_;
    for (auto const fingerprint : listing.fingerprints) {
        if (listed_.size() == remembered_max && !listed_.contains(fingerprint))
            continue;
        auto& known = listed_[fingerprint];
        known.has_twin = known.has_twin || known.listing == listings_;
        known.listing = listings_;
    }
}

}  // namespace sluice::tools

// Repeated frames, and the rules that two healthy connections break when they are read as one.
#include "tools/audit/log/mixture_check.hpp"

#include <algorithm>
#include <array>

namespace sluice::tools::frame_log {
namespace {

constexpr std::array signs_of_mixture{
    audit::rule::frame_after_close,     audit::rule::channel_in_use,
    audit::rule::channel_unmapped,      audit::rule::handle_in_use,
    audit::rule::handle_unattached,     audit::rule::transfer_role,
    audit::rule::next_incoming_id_back, audit::rule::delivery_count_back};

bool can_be_sent_twice(traced_frame const& frame) noexcept
{
    auto const* const t = std::get_if<transfer>(&frame.content);
    return (t != nullptr && t->more) || std::holds_alternative<flow>(frame.content)
           || std::holds_alternative<disposition>(frame.content) || frame.body.empty();
}

}  // namespace

mixture_check::mixture_check(bool other_processes)
{
    if (other_processes)
        checker_.emplace(audit::options{.mid_stream = true});
}

void mixture_check::forget()
{
    previous_.clear();
    if (checker_)
        for (auto const d : {audit::direction::from_client, audit::direction::from_server})
            checker_->lost(d, {});
}

bool mixture_check::contradicts(traced_frame const& frame, bytes const& encoding,
                                audit::direction d)
{
    bool found = d == previous_direction_ && encoding == previous_ && !can_be_sent_twice(frame);
    previous_ = encoding;
    previous_direction_ = d;
    if (checker_) {
        checker_->feed(d, encoding, {});
        for (audit::finding f; checker_->poll_finding(f);)
            found |= std::ranges::count(signs_of_mixture, f.rule) != 0;
    }
    return found;
}

}  // namespace sluice::tools::frame_log

// When kept messages leave the prefetch.
#include "client/state/kept_messages.hpp"

#include <utility>

namespace sluice::client::detail {

void kept_messages::on_kept(key id, std::size_t bytes)
{
    inside_.emplace(id, bytes);
    bytes_ += bytes;
}

void kept_messages::on_gone(key id) noexcept
{
    auto& among = inside_.contains(id) ? inside_ : outside_;
    bytes_ -= among.extract(id).mapped();
    has_reported_ = false;
}

kept_messages::actions kept_messages::review(link_facts link)
{
    if (inside_.size() < link.prefetch)
        return {};
    if (is_at_limit() || link.prefetch == 1)
        return {.reports_stall = !std::exchange(has_reported_, true)};
    if (link.prefetch == 0)
        return {};
    auto const has_progressed = finished_at_probe_.value_or(link.finished) != link.finished;
    finished_at_probe_ = has_progressed ? std::nullopt : std::optional{link.finished};
    std::size_t const staying = has_progressed ? 0 : link.prefetch - 1;
    actions due;
    while (inside_.size() > staying) {
        due.exclude.push_back(inside_.begin()->first);
        outside_.insert(inside_.extract(inside_.begin()));
    }
    return due;
}

}  // namespace sluice::client::detail

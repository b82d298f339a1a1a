// Tracks positions across a replay.
#include "client/state/log_position.hpp"

#include "codec/lenient_decoding.hpp"

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/reader.hpp>

#include <limits>

namespace sluice::client::detail {
namespace {

value decoded_or_null(bytes_view encoded)
{
    value out;
    return encoded.empty() || decode(encoded, out) ? value{} : out;
}

reattach_info::logged_message logged(std::int64_t position, bytes const& annotations)
{
    auto const all = decoded_or_null(annotations);
    auto const* const map = all.get_if<value_map>();
    return {position, map ? *map : value_map{}};
}

}  // namespace

log_position::arrival log_position::on_message(bytes_view encoded,
                                               std::optional<std::int64_t>& position)
{
    message_view view;
    if (decode_leniently(encoded, view))
        return arrival::deliver;
    auto const annotations = view.message_annotations;
    position = decoded_or_null(map_reader{annotations}.find(annotation_).encoded).integer();
    if (!position)
        return arrival::deliver;
    auto const requested = std::exchange(requested_, std::nullopt);
    auto const restarted = requested && *position < *requested;
    if (restarted) {
        unsettled_.clear();
        last_.reset();
    } else if (requested) {  // Earlier ones have expired from the log.
        unsettled_.erase(unsettled_.begin(), unsettled_.lower_bound(*position));
    }
    replaying_ = replaying_ && last_ && *position <= *last_;
    if (replaying_)
        return unsettled_.contains(*position) ? arrival::deliver : arrival::duplicate;
    last_ = position;
    last_annotations_.assign(annotations.encoded.begin(), annotations.encoded.end());
    unsettled_.insert_or_assign(*position, last_annotations_);
    return restarted ? arrival::restarted : arrival::deliver;
}

void log_position::on_reattach(bool repositioned) noexcept
{
    replaying_ = true;
    requested_ = repositioned ? resume_at() : std::nullopt;
}

std::optional<std::int64_t> log_position::resume_at() const noexcept
{
    if (!unsettled_.empty())
        return unsettled_.begin()->first;
    if (!last_ || *last_ == std::numeric_limits<std::int64_t>::max())
        return last_;
    return *last_ + 1;
}

void log_position::describe(reattach_info& out) const
{
    if (!unsettled_.empty())
        out.first_unsettled = logged(unsettled_.begin()->first, unsettled_.begin()->second);
    if (last_)
        out.last_received = logged(*last_, last_annotations_);
}

}  // namespace sluice::client::detail

// Tracks positions across a replay.
#include "client/state/log_position.hpp"

#include "codec/lenient_decoding.hpp"

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/reader.hpp>

#include <algorithm>
#include <limits>
#include <string_view>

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

/// Covers the end of the message and the start of what follows its annotations, which has its id.
std::size_t digest_of(bytes_view encoded, raw_value annotations)
{
    constexpr std::size_t sampled = 256;
    auto const* const begin = annotations.encoded.data() + annotations.encoded.size();
    std::string_view const bare{reinterpret_cast<char const*>(begin),
                                static_cast<std::size_t>(encoded.data() + encoded.size() - begin)};
    std::hash<std::string_view> const hash;
    return (bare.size() * 31 + hash(bare.substr(0, sampled))) * 31
           + hash(bare.substr(bare.size() - std::min(bare.size(), sampled)));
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
    auto const expected = std::exchange(expected_digest_, std::nullopt);
    auto const digest = digest_of(encoded, annotations);
    auto const restarted =
        requested
        && (*position < *requested || (expected && position == requested && digest != expected));
    auto const skipped = expected && position > requested && position > resume_at();
    if (restarted) {
        unsettled_.clear();
        last_.reset();
    } else if (requested) {  // Earlier ones have expired from the log.
        unsettled_.erase(unsettled_.begin(), unsettled_.lower_bound(*position));
    }
    replaying_ = replaying_ && last_ && *position <= *last_;
    if (replaying_)
        return !unsettled_.contains(*position) ? arrival::duplicate
               : skipped                       ? arrival::skipped
                                               : arrival::deliver;
    last_ = position;
    last_message_.annotations.assign(annotations.encoded.begin(), annotations.encoded.end());
    last_message_.digest = digest;
    unsettled_.insert_or_assign(*position, last_message_);
    return restarted ? arrival::restarted : skipped ? arrival::skipped : arrival::deliver;
}

void log_position::on_reattach(bool repositioned) noexcept
{
    replaying_ = true;
    requested_ = repositioned ? resume_at() : std::nullopt;
    expected_digest_.reset();
}

void log_position::on_reattach_at_anchor() noexcept
{
    replaying_ = true;
    requested_ = anchor();
    expected_digest_ =
        unsettled_.empty() ? last_message_.digest : unsettled_.begin()->second.digest;
}

std::optional<std::int64_t> log_position::anchor() const noexcept
{
    return unsettled_.empty() ? last_ : unsettled_.begin()->first;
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
        out.first_unsettled =
            logged(unsettled_.begin()->first, unsettled_.begin()->second.annotations);
    if (last_)
        out.last_received = logged(*last_, last_message_.annotations);
}

}  // namespace sluice::client::detail

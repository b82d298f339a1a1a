// Decides from the peer's profile whether returning a message to it is safe.
#include "dispatch/redelivery_policy.hpp"

#include "codec/lenient_decoding.hpp"

namespace sluice::dispatch::detail {

bool redelivery_policy::keeps_after_rollback(redelivery choice, client::delivery const& d) const
{
    auto const local = choice == redelivery::local
                       || (choice == redelivery::automatic && peer_.counts_returned_messages);
    // A queue has taken a stale delivery back already, so keeping it would duplicate it.
    return local && (!d.stale() || stream_offset(d));
}

bool redelivery_policy::keeps_after_failure(redelivery choice, client::delivery const& d) const
{
    return keeps_after_rollback(choice, d) && (choice == redelivery::local || stream_offset(d));
}

std::optional<std::int64_t> redelivery_policy::stream_offset(client::delivery const& d) const
{
    message_view sections;
    if (!peer_.annotates_stream_offsets || decode_leniently(d.body(), sections))
        return std::nullopt;
    auto encoding = map_reader{sections.message_annotations}.find("x-stream-offset").encoded;
    value offset;
    return decode(encoding, offset) ? std::nullopt : offset.integer();
}

}  // namespace sluice::dispatch::detail

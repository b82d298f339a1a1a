// Reading a stream: where to start, and which messages to receive.
#pragma once

#include <sluice/client/delivery.hpp>
#include <sluice/codec/detail/formatter.hpp>
#include <sluice/export.hpp>

#include <chrono>
#include <variant>

namespace sluice::rabbitmq {

enum class stream_position : std::uint8_t {
    first,  ///< the oldest message that the stream still has
    last,   ///< the last chunk, which holds one or more messages
    next,   ///< messages published from now on
};

/// A named position, the offset of a message, or a time. A time has a resolution of one second and
/// selects a chunk, so the first messages may be older.
using stream_offset =
    std::variant<stream_position, std::int64_t, std::chrono::system_clock::time_point>;

/// A message is delivered if it passes all filters.
struct stream_options {
    stream_offset offset = stream_position::next;
    /// A condition such as `price > 10 AND quantity < 5`, of at most 4,096 bytes. It excludes
    /// `properties` and `application_properties`. Needs RabbitMQ 4.2.
    std::string sql{};
    /// The fields that are set must be equal in the message. In a string, "&p:" in front matches a
    /// prefix and "&s:" a suffix; write "&&" for a leading '&'. Needs RabbitMQ 4.1.
    message_properties properties{};
    /// The same for at most 16 application properties.
    value_map application_properties{};
    /// A Bloom filter on the annotation `x-stream-filter-value`. It skips whole chunks, so other
    /// messages can still arrive.
    std::vector<std::string> filter_values{};
    /// With `filter_values`: messages without that annotation pass too.
    bool match_unfiltered = false;
};

/// `options` for a receiver of a stream. Opening it fails if the queue is not a stream, or if the
/// broker does not apply a filter. After a reconnect it resumes at the first unsettled message.
/// @throws boost::system::system_error with error::invalid_argument, naming the member at fault
SLUICE_EXPORT client::receiver_options read_stream(stream_options const& stream,
                                                   client::receiver_options options = {});

/// The offset of a message that came from a stream. Store it to continue in another process.
SLUICE_EXPORT std::optional<std::int64_t> offset_of(message const& m) noexcept;

}  // namespace sluice::rabbitmq

namespace sluice::detail {
template <>
struct format_traits<rabbitmq::stream_position> : by_enumerator {};
}  // namespace sluice::detail

#include <sluice/engine/delivery.hpp>
#include <sluice/engine/detail/frame_reader.hpp>

#include <algorithm>

namespace sluice::engine::detail {
namespace {

/// How much of a large frame is collected before the rest is staged. It usually covers the transfer
/// and the sections before the body.
constexpr std::size_t frame_start_size = 1024;

bool is_worth_staging(std::size_t frame_size) noexcept
{
    return frame_size > frame_start_size + small_body_max;
}

/// Another protocol's last message may be shorter than a header: a TLS alert has seven bytes.
bool cannot_be_header(bytes_view start)
{
    auto const amqp = protocol_header(protocol_id::amqp);
    auto const name = bytes_view{amqp}.first(std::min<std::size_t>(start.size(), 4));
    return !same_bytes(start.first(name.size()), name);
}

/// The size of the header or frame at `start`; 8 until it is known.
std::size_t unit_size(bytes_view start, bool protocol_header) noexcept
{
    if (protocol_header || start.size() < frame_header_size)
        return frame_header_size;
    return read_frame_header(start.data()).size;
}

}  // namespace

frame_reader::result frame_reader::read(bytes_view in, bool protocol_header, std::uint32_t size_max)
{
    if (!partial_.empty())
        return resume(in, protocol_header, size_max);
    auto const size = unit_size(in, protocol_header);
    if (size < frame_header_size || size > size_max)
        return {.what = found::bad_size, .used = in.size(), .size = size};
    if (in.size() >= size)
        return {.what = found::whole, .used = size, .data = in.first(size)};
    if (protocol_header && cannot_be_header(in))
        return {.what = found::whole, .used = in.size(), .data = in};
    if (is_worth_staging(size))
        in = in.first(std::min(in.size(), frame_start_size));
    partial_.assign(in.begin(), in.end());
    return {.used = in.size()};
}

frame_reader::result frame_reader::resume(bytes_view in, bool protocol_header,
                                          std::uint32_t size_max)
{
    std::size_t used = 0;
    auto const fill = [&](std::size_t size) {
        auto const missing = size - std::min(size, partial_.size());
        auto const piece = in.subspan(used, std::min(missing, in.size() - used));
        partial_.insert(partial_.end(), piece.begin(), piece.end());
        used += piece.size();
        return partial_.size() >= size;
    };
    if (!fill(frame_header_size)) {
        auto const hopeless = protocol_header && cannot_be_header(partial_);
        return {.what = hopeless ? found::whole : found::nothing, .used = used, .data = partial_};
    }
    auto const size = unit_size(partial_, protocol_header);
    if (size < frame_header_size || size > size_max)
        return {.what = found::bad_size, .used = used, .size = size};
    if (!offered_ && is_worth_staging(size) && fill(frame_start_size)) {
        offered_ = true;
        return {.what = found::large_start, .used = used, .data = partial_, .size = size};
    }
    auto const complete = fill(size);
    return {.what = complete ? found::whole : found::nothing, .used = used, .data = partial_};
}

bytes_view frame_reader::join(bytes_view payload)
{
    partial_.insert(partial_.end(), payload.begin(), payload.end());
    return partial_;
}

}  // namespace sluice::engine::detail

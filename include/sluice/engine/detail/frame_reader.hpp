// Splits a byte stream into protocol headers and frames. [2.2, 2.3]
#pragma once

#include <sluice/codec/frame.hpp>

#include <cstdint>

namespace sluice::engine::detail {

/// A frame that is complete in the input is not copied. The reader buffers only a partial one, and
/// checks its size before it keeps more than the header.
class frame_reader {
public:
    enum class found : std::uint8_t {
        nothing,      ///< more input is needed
        whole,        ///< a frame, a protocol header, or bytes that cannot become a protocol header
        large_start,  ///< the start of a large frame, whose payload the caller may take over
        bad_size,     ///< a frame that is smaller than its header or above the limit
    };
    struct result {
        found what = found::nothing;
        std::size_t used = 0;  ///< bytes of the input
        bytes_view data{};
        std::size_t size = 0;  ///< the frame's size, for large_start and bad_size
    };

    /// After `whole` and `bad_size`, call clear() before the next read().
    result read(bytes_view in, bool protocol_header, std::uint32_t size_max);
    void clear() noexcept
    {
        partial_.clear();
        offered_ = false;
    }

    bool empty() const noexcept { return partial_.empty(); }
    bytes_view buffered() const noexcept { return partial_; }
    /// After large_start: keeps only the first `size` bytes, because the caller collects the rest.
    void keep(std::size_t size) { partial_.resize(size); }
    /// Appends the payload that the caller collected. @returns the whole frame
    bytes_view join(bytes_view payload);

private:
    result resume(bytes_view in, bool protocol_header, std::uint32_t size_max);

    /// The bytes so far of a frame or protocol header that did not arrive in one piece. It grows
    /// with each read(), and clear() empties it.
    bytes partial_;
    /// Set when read() has returned large_start for this frame, so that it does so only once.
    bool offered_ = false;
};

}  // namespace sluice::engine::detail

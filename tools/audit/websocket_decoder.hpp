// A passive reader of one direction of a WebSocket. [RFC 6455]
// Beast's stream takes part in the protocol, so it can neither read a recording nor cross a gap.
#pragma once

#include <sluice/codec/types.hpp>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace sluice::tools {

/// Whether `data` is, or may become, the start of an HTTP GET request or of a response.
bool starts_like_http(bytes_view data) noexcept;

enum class http_upgrade : std::uint8_t { incomplete, none, websocket, amqp_websocket };
/// What the HTTP header at the start of `data` asks for or grants.
http_upgrade upgrade_of(bytes_view data);

class websocket_decoder {
public:
    static constexpr std::size_t handshake_bytes_max = 65'536;

    /// @param at_handshake the input starts with the HTTP header, not with a frame
    explicit websocket_decoder(bool at_handshake) noexcept : in_handshake_{at_handshake} {}

    /// Appends the unmasked payload of data frames to `out`. The input may be split anywhere.
    void decode(bytes_view in, bytes& out);
    /// Steps over missing bytes. @returns false unless all are payload of the current data frame.
    bool skip(std::uint64_t count) noexcept;
    /// Why decoding has stopped; empty if it has not.
    std::string_view failure() const noexcept { return failure_; }

private:
    void parse_handshake();
    void parse_frame_header();

    bool in_handshake_;
    bool control_ = false;
    std::string header_;
    std::array<std::byte, 4> mask_{};
    std::uint64_t length_ = 0;
    std::uint64_t position_ = 0;
    std::string_view failure_;
};

}  // namespace sluice::tools

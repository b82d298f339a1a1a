// The opening handshake and the frames.
#include "tools/audit/websocket_decoder.hpp"

#include "codec/ascii_case.hpp"

#include <algorithm>
#include <cctype>
#include <span>

namespace sluice::tools {

bool starts_like_http(bytes_view data) noexcept
{
    std::string_view const start{reinterpret_cast<char const*>(data.data()),
                                 std::min<std::size_t>(data.size(), 5)};
    return std::string_view{"GET /"}.starts_with(start)
           || std::string_view{"HTTP/"}.starts_with(start);
}

http_upgrade upgrade_of(bytes_view data)
{
    std::string_view const all{reinterpret_cast<char const*>(data.data()), data.size()};
    auto const size = all.find("\r\n\r\n");
    if (size == std::string_view::npos)
        return http_upgrade::incomplete;
    auto const head = lower_case(all.substr(0, size));
    auto const has = [&](std::string_view name, std::string_view word) {
        auto const at = head.find(name);
        return at != std::string::npos && head.find(word, at) < head.find('\r', at);
    };
    if (!has("\nupgrade:", "websocket") || (head.starts_with("http/") && !has("http/", " 101")))
        return http_upgrade::none;
    return has("\nsec-websocket-protocol:", "amqp") ? http_upgrade::amqp_websocket
                                                    : http_upgrade::websocket;
}

void websocket_decoder::parse_handshake()
{
    if (header_.size() > handshake_bytes_max)
        failure_ = "an HTTP header above 64 KiB: not checked";
    if (!header_.ends_with("\r\n\r\n"))
        return;
    if (upgrade_of(std::as_bytes(std::span{header_})) == http_upgrade::none)
        failure_ = "HTTP without a WebSocket upgrade: not checked";
    in_handshake_ = false;
    header_ = std::string{};
}

void websocket_decoder::parse_frame_header()
{
    if (header_.size() < 2)
        return;
    auto const at = [&](std::size_t i) -> unsigned {
        return static_cast<unsigned char>(header_[i]);
    };
    auto const short_length = at(1) & 127;
    bool const masked = at(1) >= 128;
    std::size_t const mask_at = short_length == 127 ? 10 : short_length == 126 ? 4 : 2;
    if (header_.size() < mask_at + (masked ? 4 : 0))
        return;
    if ((at(0) & 0x30) != 0 || (at(0) & 7) > 2)
        failure_ = "an invalid WebSocket frame: not checked from there on";
    else if ((at(0) & 0x40) != 0)
        failure_ = "a compressed WebSocket: not checked; turn off permessage-deflate";
    control_ = (at(0) & 8) != 0;
    position_ = 0;
    length_ = mask_at == 2 ? short_length : 0;
    for (std::size_t i = 2; i != mask_at; ++i) length_ = length_ << 8 | at(i);
    for (std::size_t i = 0; i != mask_.size(); ++i)
        mask_[i] = static_cast<std::byte>(masked ? at(mask_at + i) : 0);
    header_.clear();
}

void websocket_decoder::decode(bytes_view in, bytes& out)
{
    for (auto const b : in) {
        if (!failure_.empty())
            return;
        if (position_ != length_) {
            if (!control_)
                out.push_back(b ^ mask_[position_ % mask_.size()]);
            ++position_;
            continue;
        }
        header_ += static_cast<char>(b);
        if (in_handshake_)
            parse_handshake();
        else
            parse_frame_header();
    }
}

bool websocket_decoder::skip(std::uint64_t count) noexcept
{
    if (control_ || count > length_ - position_)
        return false;
    position_ += count;
    return true;
}

}  // namespace sluice::tools

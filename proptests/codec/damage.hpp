// Damaged encodings. Most octets are content, whose change gives only another content, so most
// changes are aimed at the few that are type codes, sizes and counts.
#pragma once

#include "generators.hpp"

#include <array>
#include <vector>

namespace sluice::prop {

/// Where the structure of well-formed values stands. The high four bits of a type code say what
/// follows it. [1.2]
class codec_layout {
public:
    explicit codec_layout(bytes_view wire) : wire_{wire}
    {
        while (at_ < wire_.size()) content(constructor());
    }

    std::vector<std::size_t> codes;
    std::vector<std::size_t> sizes;  ///< the last octet of each size and count

private:
    unsigned next() { return std::to_integer<unsigned>(wire_[at_++]); }

    /// @returns the high four bits of its type code
    unsigned constructor()
    {
        codes.push_back(at_);
        if (auto const code = next(); code != 0)
            return code >> 4;
        content(constructor());  // the descriptor
        return constructor();
    }

    std::size_t size(unsigned category)
    {
        std::size_t n = 0;
        for (auto width = category % 2 == 0 ? 1 : 4; width > 0; --width) n = n << 8 | next();
        sizes.push_back(at_ - 1);
        return n;
    }

    void content(unsigned category)
    {
        if (category < 0xa) {
            at_ += (1u << (category - 4)) / 2;
            return;
        }
        auto const octets = size(category);
        if (category < 0xc) {
            at_ += octets;
            return;
        }
        auto const count = size(category);
        auto const of_array = category >= 0xe ? constructor() : 0;
        for (std::size_t i = 0; i < count; ++i) content(of_array != 0 ? of_array : constructor());
    }

    bytes_view wire_;
    std::size_t at_ = 0;
};

/// Mostly a code with the same layout, so that what follows it is still well-formed.
inline std::byte codec_other_code(std::byte code)
{
    constexpr std::array<unsigned, 40> all{
        0x00, 0x40, 0x41, 0x42, 0x43, 0x44, 0x45, 0x50, 0x51, 0x52, 0x53, 0x54, 0x55, 0x56,
        0x60, 0x61, 0x70, 0x71, 0x72, 0x73, 0x74, 0x80, 0x81, 0x82, 0x83, 0x84, 0x94, 0x98,
        0xa0, 0xa1, 0xa3, 0xb0, 0xb1, 0xb3, 0xc0, 0xc1, 0xd0, 0xd1, 0xe0, 0xf0};
    auto const old = std::to_integer<unsigned>(code);
    auto const is_any = codec_pick(0, 4) == 0;
    std::vector<unsigned> others;
    for (auto const c : all)
        if (c != old && (is_any || c >> 4 == old >> 4))
            others.push_back(c);
    if (others.empty())
        others.assign(all.begin(), all.end());
    return static_cast<std::byte>(others[codec_pick<std::size_t>(0, others.size())]);
}

inline std::byte codec_other_size(std::byte size)
{
    auto const old = std::to_integer<unsigned>(size);
    std::array const others{old + 1, old - 1, old + 2, old - 2, 0u, 255u};
    return static_cast<std::byte>(others[codec_pick<std::size_t>(0, others.size())] & 0xff);
}

/// One or two type codes or sizes are changed, or in a quarter of the cases any octets.
/// @pre `wire` is one or more well-formed values
inline bytes codec_damaged(bytes wire)
{
    if (codec_pick(0, 4) == 3)
        return codec_mutated(std::move(wire));
    codec_layout const layout{wire};
    auto const one_of = [&](std::vector<std::size_t> const& places) -> std::byte& {
        return wire[places[codec_pick<std::size_t>(0, places.size())]];
    };
    for (auto changes = codec_pick(0, 4) == 3 ? 2 : 1; changes > 0; --changes) {
        auto const is_size = !layout.sizes.empty() && codec_pick(0, 3) == 2;
        auto& octet = one_of(is_size ? layout.sizes : layout.codes);
        octet = is_size ? codec_other_size(octet) : codec_other_code(octet);
    }
    return wire;
}

/// A short body and one or two other things, so that each type code is often the one that changes.
inline message codec_small_message()
{
    message m;
    switch (codec_pick(0, 3)) {
    case 0: m.body = codec_value(0); break;
    case 1: m.body = data_body{{bytes(2)}}; break;
    default: m.body = sequence_body{{value_list{codec_value(0)}}};
    }
    for (auto parts = codec_pick(1, 3); parts > 0; --parts) {
        switch (codec_pick(0, 9)) {
        case 0: m.delivery_annotations.add(symbol_string{"d"}, codec_value(0)); break;
        case 1: m.message_annotations.add(symbol_string{"m"}, codec_value(0)); break;
        case 2: m.footer.add(symbol_string{"f"}, codec_value(0)); break;
        case 3: m.application_properties.add("a", codec_value(0)); break;
        case 4: m.properties.message_id = codec_message_id(); break;
        case 5: m.properties.correlation_id = codec_message_id(); break;
        case 6: m.properties.to = "q"; break;
        case 7: m.properties.content_encoding = symbol_string{"e"}; break;
        default: m.header.ttl = codec_number<std::uint32_t>();
        }
    }
    return m;
}

}  // namespace sluice::prop

// The blocks of pcapng. Offsets count from the start of a block. [draft-ietf-opsawg-pcapng]
#include "tools/audit/capture/pcapng_reader.hpp"

#include "tools/platform/link_types.hpp"

#include <algorithm>
#include <cmath>

namespace sluice::tools {
namespace {

enum pcapng_block : std::uint32_t {
    interface_block = 1,
    obsolete_packet_block = 2,
    simple_packet_block = 3,
    enhanced_packet_block = 6,
    section_block = 0x0a0d0d0a,
};

}  // namespace

bytes_view pcapng_reader::field(std::size_t at, std::size_t size) const
{
    if (at > block_.size() || size > block_.size() - at)
        throw std::runtime_error{"a pcapng block is too short for its content"};
    return bytes_view{block_}.subspan(at, size);
}

std::uint64_t pcapng_reader::number(std::size_t at, std::size_t size) const
{
    auto const digits = field(at, size);
    std::uint64_t out = 0;
    for (std::size_t i = 0; i != size; ++i)
        out = out << 8 | std::to_integer<std::uint64_t>(digits[big_endian_ ? i : size - 1 - i]);
    return out;
}

bool pcapng_reader::read_block()
{
    constexpr std::size_t smallest = 12;
    block_.resize(smallest);
    auto const count = input_->read(block_);
    if (count == 0)
        return false;
    if (count != smallest)
        throw truncated_capture{};
    if (number(0, 4) == section_block) {
        big_endian_ = block_[8] == std::byte{0x1a};
        interfaces_.clear();
    }
    auto const size = number(4, 4);
    if (size < smallest || size % 4 != 0 || size > block_bytes_max)
        throw std::runtime_error{"a pcapng block's length is invalid or above 16 MiB"};
    block_.resize(size);
    if (input_->read(std::span{block_}.subspan(smallest)) != size - smallest)
        throw truncated_capture{};
    if (number(size - 4, 4) != size)
        throw std::runtime_error{"the two lengths of a pcapng block differ"};
    block_.resize(size - 4);
    return true;
}

void pcapng_reader::add_interface()
{
    constexpr int linktype_raw = 101;
    constexpr unsigned if_tsresol = 9;
    constexpr unsigned if_tsoffset = 14;
    if (interfaces_.size() == interfaces_max)
        throw std::runtime_error{"it has more than 65,536 interfaces"};
    auto const type = static_cast<int>(number(8, 2));
    interface added{.link_type = type == linktype_raw ? DLT_RAW : type,
                    .snap_length = number(12, 4)};
    for (std::size_t at = 16; at < block_.size(); at += 4 + (number(at + 2, 2) + 3) / 4 * 4) {
        if (number(at, 2) == if_tsresol) {
            auto const code = static_cast<int>(number(at + 4, 1));
            added.ticks_per_second = std::pow(code >= 128 ? 2.0L : 10.0L, code % 128);
        } else if (number(at, 2) == if_tsoffset) {
            added.offset_seconds = static_cast<std::int64_t>(number(at + 4, 8));
        }
    }
    interfaces_.push_back(added);
}

pcapng_reader::interface const& pcapng_reader::interface_at(std::uint64_t id) const
{
    if (id >= interfaces_.size())
        throw std::runtime_error{"a packet refers to an unknown interface"};
    return interfaces_[id];
}

captured_packet pcapng_reader::timed_packet(std::uint64_t interface_id)
{
    auto const& from = interface_at(interface_id);
    auto const ticks = static_cast<long double>(number(12, 4) << 32 | number(16, 4));
    auto const micros = ticks / (from.ticks_per_second / 1e6L)
                        + static_cast<long double>(from.offset_seconds) * 1e6L;
    time_ = std::chrono::microseconds{static_cast<std::int64_t>(std::clamp(micros, 0.0L, 1e17L))};
    return {from.link_type, time_, field(28, number(20, 4)),
            static_cast<std::uint32_t>(number(24, 4))};
}

captured_packet pcapng_reader::simple_packet() const
{
    auto const& from = interface_at(0);
    auto const length = number(8, 4);
    auto const kept = from.snap_length == 0 ? length : std::min(length, from.snap_length);
    return {from.link_type, time_, field(12, kept), static_cast<std::uint32_t>(length)};
}

std::optional<captured_packet> pcapng_reader::next()
{
    while (read_block()) {
        switch (number(0, 4)) {
        case interface_block: add_interface(); break;
        case obsolete_packet_block: return timed_packet(number(8, 2));
        case simple_packet_block: return simple_packet();
        case enhanced_packet_block: return timed_packet(number(8, 4));
        default: break;
        }
    }
    return std::nullopt;
}

}  // namespace sluice::tools

// pcapng files. libpcap refuses those whose interfaces differ in link type or snapshot length,
// which is what mergecap and Wireshark write for several interfaces.
#pragma once

#include "tools/audit/capture/input.hpp"
#include "tools/audit/capture/reader.hpp"

#include <utility>
#include <vector>

namespace sluice::tools {

class pcapng_reader final : public capture_reader {
public:
    static constexpr std::string_view magic = "\n\r\r\n";
    static constexpr std::size_t block_bytes_max = 16U << 20;
    static constexpr std::size_t interfaces_max = 65'536;

    explicit pcapng_reader(std::unique_ptr<capture_input> input) : input_{std::move(input)} {}

    std::optional<captured_packet> next() override;

private:
    struct interface {
        int link_type = 0;
        std::uint64_t snap_length = 0;
        long double ticks_per_second = 1e6L;
        std::int64_t offset_seconds = 0;
    };

    bool read_block();
    bytes_view field(std::size_t at, std::size_t size) const;
    std::uint64_t number(std::size_t at, std::size_t size) const;
    void add_interface();
    interface const& interface_at(std::uint64_t id) const;
    captured_packet timed_packet(std::uint64_t interface_id);
    captured_packet simple_packet() const;

    std::unique_ptr<capture_input> input_;
    bytes block_;
    bool big_endian_ = false;
    std::vector<interface> interfaces_;
    std::chrono::microseconds time_{};
};

}  // namespace sluice::tools

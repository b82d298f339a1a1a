// Format detection, and pcap files through libpcap.
#include "tools/audit/capture/reader.hpp"

#include "tools/audit/capture/input.hpp"
#include "tools/audit/capture/pcapng_reader.hpp"
#include "tools/audit/capture/tcp_segment.hpp"

#ifndef _WIN32
#include <pcap/pcap.h>
#endif

#include <array>
#include <cstdio>
#include <format>
#include <new>
#include <utility>

namespace sluice::tools {
namespace {

#ifndef _WIN32
class pcap_reader final : public capture_reader {
public:
    explicit pcap_reader(std::unique_ptr<capture_input> input) : input_{std::move(input)}
    {
#ifdef __APPLE__
        auto const read_int = [](void* cookie, char* into, int size) {
            return static_cast<int>(read(cookie, into, static_cast<std::size_t>(size)));
        };
        auto* const stream = ::funopen(this, read_int, nullptr, nullptr, nullptr);
#else
        auto* const stream =
            ::fopencookie(this, "r", {&pcap_reader::read, nullptr, nullptr, nullptr});
#endif
        if (stream == nullptr)
            throw std::bad_alloc{};
        std::array<char, PCAP_ERRBUF_SIZE> message{};
        pcap_.reset(::pcap_fopen_offline(stream, message.data()));
        if (!pcap_) {
            std::fclose(stream);
            throw std::runtime_error{input_error_.empty() ? message.data() : input_error_};
        }
        if (auto const type = ::pcap_datalink(pcap_.get()); !is_readable_link(type))
            throw std::runtime_error{"its " + unsupported_link_text(type)};
    }

    std::optional<captured_packet> next() override
    {
        pcap_pkthdr* head = nullptr;
        u_char const* data = nullptr;
        auto const status = ::pcap_next_ex(pcap_.get(), &head, &data);
        if (status == 1)
            return captured_packet{.link_type = ::pcap_datalink(pcap_.get()),
                                   .time = std::chrono::seconds{head->ts.tv_sec}
                                           + std::chrono::microseconds{head->ts.tv_usec},
                                   .data = {reinterpret_cast<std::byte const*>(data), head->caplen},
                                   .wire_length = head->len};
        if (!input_error_.empty())
            throw std::runtime_error{input_error_};
        if (status != PCAP_ERROR)
            return std::nullopt;
        if (std::feof(::pcap_file(pcap_.get())) != 0)
            throw truncated_capture{};
        throw std::runtime_error{::pcap_geterr(pcap_.get())};
    }

private:
    static ssize_t read(void* cookie, char* into, std::size_t size) noexcept
    {
        auto& self = *static_cast<pcap_reader*>(cookie);
        try {
            return static_cast<ssize_t>(
                self.input_->read_some({reinterpret_cast<std::byte*>(into), size}));
        } catch (std::runtime_error const& e) {  // must not pass through libpcap
            self.input_error_ = e.what();
            return -1;
        }
    }

    std::unique_ptr<capture_input> input_;
    std::string input_error_;
    std::unique_ptr<pcap_t, void (*)(pcap_t*)> pcap_{nullptr, &::pcap_close};
};
#endif

void refuse_other_compression(std::string_view magic)
{
    constexpr std::array<std::array<std::string_view, 3>, 5> formats{{
        {"\x28\xb5\x2f\xfd", "zstd", "zstdcat"},
        {"\xfd\x37zX", "xz", "xzcat"},
        {"BZh", "bzip2", "bzcat"},
        {"\x04\x22\x4d\x18", "LZ4", "lz4cat"},
        {"PK\x03\x04", "zip", "unzip -p"},
    }};
    for (auto const& [start, name, command] : formats)
        if (magic.starts_with(start))
            throw std::runtime_error{std::format(
                "it is compressed with {}; use `{} FILE | sluice audit -`", name, command)};
}

}  // namespace

std::string unsupported_link_text(int link_type)
{
#ifdef _WIN32
    char const* const name = nullptr;
#else
    auto const* const name = ::pcap_datalink_val_to_name(link_type);
#endif
    return std::format("link type is {}; Ethernet, loopback, Linux cooked (the device `any`) and "
                       "raw IP can be read",
                       name != nullptr ? name : std::to_string(link_type));
}

std::unique_ptr<capture_input> open_input(std::string const& file)
{
    try {
        auto input = std::make_unique<capture_input>(file);
        auto const magic = input->magic();
        if (magic.empty())
            throw std::runtime_error{"it is empty"};
        refuse_other_compression(magic);
        return input;
    } catch (std::runtime_error const& e) {
        throw std::runtime_error{std::format("cannot read {} as a capture: {}", file, e.what())};
    }
}

bool is_capture(capture_input& input)
{
    // pcap has several magic numbers, in either byte order. No text starts with one.
    auto const magic = input.magic();
    return magic == pcapng_reader::magic || magic.starts_with("\xa1\xb2")
           || magic.ends_with("\xb2\xa1");
}

std::unique_ptr<capture_reader> open_capture(std::string const& file,
                                             std::unique_ptr<capture_input> input)
{
    if (!input)
        input = open_input(file);
    try {
        if (input->magic() == pcapng_reader::magic)
            return std::make_unique<pcapng_reader>(std::move(input));
#ifdef _WIN32
        throw std::runtime_error{
            "only pcapng is supported on Windows; convert it with `editcap -F pcapng`"};
#else
        return std::make_unique<pcap_reader>(std::move(input));
#endif
    } catch (std::runtime_error const& e) {
        throw std::runtime_error{std::format("cannot read {} as a capture: {}", file, e.what())};
    }
}

}  // namespace sluice::tools

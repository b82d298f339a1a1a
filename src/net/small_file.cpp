// Looks at what a file is before it reads it.
#include "net/small_file.hpp"

#include "net/platform/platform.hpp"
#include "net/text_decoder.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/redact.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <stdexcept>
#include <system_error>

namespace sluice::net::detail {

bool names_pipe(std::string const& file)
{
    std::error_code missing;
    // On Windows, asking for the status of a pipe would connect to it.
    return platform::is_windows ? file.starts_with(R"(\\.\pipe\)")
                                : std::filesystem::is_fifo(file, missing);
}

std::string file_label(std::string const& file)
{
    // A key without its BEGIN line: the shortest are 64 characters of base64 that start with "M".
    auto const start = std::min(file.find_first_not_of(" \"'"), file.size());
    auto const rest = std::string_view{file}.substr(start);
    bool const base64 = rest.find('.') == rest.npos && !rest.starts_with('/')
                        && rest.size() >= (rest.starts_with('M') ? 60U : 120U);
    if (base64 || file.find("-----") != file.npos || file.find(" scram-sha-") != file.npos
        || file.find_first_of("\r\n") != file.npos || rest.starts_with('{'))
        return "<withheld because it has a line break or looks like a key>";
    return printable(redact_credentials(file), 4096);
}

result<std::string> read_small_file(std::string const& file, file_kinds kinds, std::string* fault,
                                    std::size_t size_max)
{
    auto const refuse = [&](std::error_code why, std::string const& reason) {
        if (fault)
            *fault = "cannot read " + file_label(file) + ": " + reason;
        return unexpected{why};
    };
    auto const failed = [&] {
        std::error_code const why{errno, std::generic_category()};
        return refuse(why, why.message());
    };
    using enum platform::file_type;
    auto const pipes = kinds != file_kinds::regular;
    platform::file_guard const in{platform::open_file(
        file, kinds == file_kinds::pipes_too ? platform::open_mode::read
                                             : platform::open_mode::read_without_waiting)};
    auto const is_folder = [&] {
        return refuse(make_error_code(std::errc::is_a_directory), "it is a folder");
    };
    if (in.descriptor < 0)
        return errno == EISDIR ? is_folder() : failed();
    auto const about = platform::status_of(in.descriptor);
    if (!about)
        return failed();
    if (about->type == directory)
        return is_folder();
    if (about->type != regular && !(pipes && about->type == pipe))
        return refuse(make_error_code(std::errc::invalid_argument), "it is not a regular file");
    auto const too_large = [&] {
        return refuse(make_error_code(std::errc::file_too_large),
                      "it is larger than the limit of " + std::to_string(size_max >> 20) + " MiB");
    };
    if (about->size > size_max)
        return too_large();
    std::string out;
    std::array<char, std::size_t{16} << 10> part;
    for (;;) {
        auto const got = platform::read_file(in.descriptor, part.data(), part.size());
        if (got == 0)
            break;
        if (got < 0 && errno != EINTR)
            return failed();
        if (got > 0)
            out.append(part.data(), static_cast<std::size_t>(got));
        if (out.size() > size_max)
            return too_large();
    }
    try {
        return decode_text(out);
    } catch (std::runtime_error const& e) {
        return refuse(make_error_code(std::errc::invalid_argument), e.what());
    }
}

}  // namespace sluice::net::detail

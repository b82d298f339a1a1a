// Reading a body ahead of sending it.
#include "tools/messages/body_file.hpp"

#include "tools/messages/output_stream.hpp"
#include "tools/platform/platform.hpp"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

namespace sluice::tools {

int open_to_read(std::string const& name)
{
    auto const descriptor = platform::open_file(name, platform::open_mode::read);
    if (descriptor < 0)
        throw std::system_error{errno, std::generic_category(), "cannot read " + name};
    return descriptor;
}

body_file::body_file(std::string name) : name_{std::move(name)}
{
    if (name_ == "-")
        name_ = "standard input";
    else
        source_ = opened_.descriptor = open_to_read(name_);
    if (auto const about = platform::status_of(source_);
        about && about->type == platform::file_type::directory)
        throw std::invalid_argument{"cannot send " + name_ + ": it is a directory"};
}

std::optional<std::uint64_t> body_file::measure(std::string& why)
{
    fill_buffer();  // first, because the files of /proc and /sys report a wrong size
    std::uint64_t unread = 0;
    if (auto const about = platform::status_of(source_);
        !source_ended_ && about && about->type == platform::file_type::regular) {
        auto const offset = static_cast<std::uint64_t>(platform::seek_file(source_, 0, SEEK_CUR));
        unread = about->size - std::min(offset, about->size);
    }
    while (spooled_ + buffer_.size() + unread <= section_max) {
        if (source_ended_ || unread != 0)
            return spooled_ + buffer_.size() + unread;
        try {
            spool_buffer();
        } catch (std::system_error const& e) {
            why = "cannot spool the input to a file in TMPDIR: " + e.code().message();
            return std::nullopt;
        }
        fill_buffer();
    }
    why = "the body is 4 GiB or larger";
    return std::nullopt;
}

void body_file::fill_buffer()
{
    buffer_.resize(std::size_t{1} << 20);
    std::size_t size = 0;
    while (size != buffer_.size() && !source_ended_)
        size += read_source(std::span{buffer_}.subspan(size));
    buffer_.resize(size);
}

void body_file::spool_buffer()
{
    if (spool_.descriptor < 0)
        spool_.descriptor = platform::create_temporary_file(
            (std::filesystem::temp_directory_path() / "sluice").string());
    if (spool_.descriptor < 0)
        throw std::system_error{errno, std::generic_category()};
    write_all(spool_.descriptor, buffer_, "the spool file");
    spooled_ += buffer_.size();
}

std::size_t body_file::read(std::span<std::byte> into)
{
    if (spool_offset_ != spooled_) {
        auto const wanted = std::min<std::uint64_t>(into.size(), spooled_ - spool_offset_);
        platform::seek_file(spool_.descriptor, static_cast<std::int64_t>(spool_offset_), SEEK_SET);
        auto const got =
            platform::read_file(spool_.descriptor, into.data(), static_cast<std::size_t>(wanted));
        if (got <= 0)
            throw std::system_error{errno, std::generic_category(), "cannot read the spool file"};
        spool_offset_ += static_cast<std::uint64_t>(got);
        return static_cast<std::size_t>(got);
    }
    if (buffer_offset_ == buffer_.size())
        return read_source(into);
    auto const size = std::min(into.size(), buffer_.size() - buffer_offset_);
    std::copy_n(buffer_.data() + buffer_offset_, size, into.data());
    buffer_offset_ += size;
    return size;
}

std::size_t body_file::read_source(std::span<std::byte> into)
{
    while (!source_ended_) {
        auto const ready =
            platform::wait_for_input(source_, stop_->descriptor(), std::chrono::hours{1});
        if (stop_->requested())
            throw std::runtime_error{"interrupted: the message was given up"};
        if (!ready)
            continue;
        auto const got = platform::read_file(source_, into.data(), into.size());
        if (got > 0)
            return static_cast<std::size_t>(got);
        if (got < 0 && errno != EINTR)
            throw std::system_error{errno, std::generic_category(), "cannot read " + name_};
        source_ended_ = got == 0;
    }
    return 0;
}

}  // namespace sluice::tools

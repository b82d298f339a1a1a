// Bodies on their way into files.
#include "tools/messages/received_file.hpp"

#include "tools/common/safe_text.hpp"
#include "tools/messages/body_extractor.hpp"
#include "tools/messages/message_output.hpp"
#include "tools/platform/platform.hpp"

#include <boost/asio/error.hpp>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <utility>

namespace sluice::tools {
namespace {

[[noreturn]] void fail_to_write(std::string const& name)
{
    throw std::system_error{errno, std::generic_category(), "cannot write " + name};
}

}  // namespace

bool is_existing_file(std::string const& name)
{
    std::error_code ignored;
    return std::filesystem::is_regular_file(name, ignored);
}

std::string file_names::next()
{
    for (;; ++number) {
        auto name = pattern;
        if (numbered())
            name.replace(name.find("{}"), 2, std::to_string(number));
        if (overwrite || !is_existing_file(name))
            return name;
        if (!numbered())
            throw std::runtime_error{name
                                     + " already exists; use --overwrite to replace it, or put {} "
                                       "in the name to number the files"};
    }
}

received_file::received_file(file_names& names) : names_{names}, name_{names.next()}
{
    std::error_code ignored;
    if (auto const status = std::filesystem::status(name_, ignored);
        exists(status) && !is_regular_file(status)) {
        descriptor_ = platform::open_file(name_, platform::open_mode::write_existing);
    } else if (exists(status)) {
        // The new content is never readable by more users than the old.
        part_ = name_ + ".part";
        descriptor_ = platform::create_private_file(part_);
        if (descriptor_ >= 0)
            std::filesystem::permissions(part_, status.permissions() & std::filesystem::perms::all,
                                         ignored);
    } else if (!name_.empty()) {
        // Another receiver may be writing NAME.part.
        for (unsigned attempt = 0; attempt == 0 || (descriptor_ < 0 && errno == EEXIST);
             ++attempt) {
            part_ = name_ + ".part" + (attempt == 0 ? "" : std::to_string(attempt));
            descriptor_ = platform::open_file(part_, platform::open_mode::create_new);
        }
    }
    if (descriptor_ < 0)
        fail_to_write(name_);
    is_terminal_ = platform::is_terminal(descriptor_);
}

received_file::~received_file()
{
    if (!name_.empty() && descriptor_ >= 0)
        platform::close_file(descriptor_);
    if (!part_.empty())
        std::remove(part_.c_str());
}

void received_file::write(bytes_view octets)
{
    if (!is_terminal_)
        return write_all(descriptor_, octets, name_.empty() ? "standard output" : name_);
    unshown_.append(reinterpret_cast<char const*>(octets.data()), octets.size());
    auto size = unshown_.size();
    for (std::size_t back = 1; back <= 3 && back <= unshown_.size(); ++back)
        if ((unshown_[unshown_.size() - back] & 0xc0) == 0xc0)  // its rest may be in the next part
            size = unshown_.size() - back;
    show(size);
}

void received_file::show(std::size_t size)
{
    auto const text = terminal_text(std::string_view{unshown_}.substr(0, size));
    write_all(descriptor_, std::as_bytes(std::span{text}), "the terminal");
    unshown_.erase(0, size);
}

void received_file::keep()
{
    show(unshown_.size());
    if (!name_.empty() && platform::close_file(std::exchange(descriptor_, -1)) != 0)
        fail_to_write(name_);
    if (!part_.empty())
        publish();
    ++names_.number;
}

/// Unlike rename(), link() fails if another receiver has taken the name meanwhile.
void received_file::publish()
{
    std::error_code failure;
    while (!names_.overwrite) {
        std::filesystem::create_hard_link(part_, name_, failure);
        if (!failure)
            return;
        if (!is_existing_file(name_))
            break;  // a file system without hard links
        name_ = names_.next();
    }
    std::filesystem::rename(part_, name_, failure);
    if (failure)
        throw std::system_error{failure, "cannot write " + name_};
    part_.clear();
}

std::uint64_t copy_body(client::delivery const& from, received_file& to,
                        std::function<void(std::uint64_t)> const& seen)
{
    body_extractor body;
    bytes in(std::size_t{256} << 10);
    bytes out;
    std::uint64_t octets = 0;
    for (;;) {
        std::size_t size = 0;
        try {
            size = from.read_some(in);
        } catch (boost::system::system_error const& e) {
            if (e.code() != boost::asio::error::eof)
                throw;
            if (!body.finish())
                throw unwanted_body{body.fault()};
            return octets;
        }
        out.clear();
        if (!body.feed(bytes_view{in}.first(size), out))
            continue;  // to its end, or the unread rest would block the link
        to.write(out);
        octets += out.size();
        seen(octets);
    }
}

}  // namespace sluice::tools

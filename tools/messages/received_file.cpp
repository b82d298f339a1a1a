// Bodies on their way into files.
#include "tools/messages/received_file.hpp"

#include "tools/common/safe_text.hpp"
#include "tools/messages/body_extractor.hpp"
#include "tools/messages/output_stream.hpp"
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
    } else {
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
    if (descriptor_ >= 0)
        platform::close_file(descriptor_);
    if (!part_.empty())
        std::remove(part_.c_str());
}

void received_file::write(std::string_view part)
{
    auto const shown = is_terminal_ ? terminal_text(part) : std::string{};
    write_all(descriptor_, std::as_bytes(std::span{is_terminal_ ? std::string_view{shown} : part}),
              name_);
}

void received_file::keep()
{
    if ((!part_.empty() && !platform::sync_file(descriptor_))
        || platform::close_file(std::exchange(descriptor_, -1)) != 0)
        fail_to_write(name_);
    if (!part_.empty()) {
        publish();
        if (!platform::sync_directory(directory_of(name_)))
            fail_to_write(name_);
    }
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

body_copier::body_copier(client::receiver from, interrupt const& stop)
    : watcher_{[this, from = std::move(from), &stop, ended = ended_.get_future()] {
          for (auto was_asked = false; ended.wait_for(glance) != std::future_status::ready;)
              if (std::exchange(was_asked, stop.requested()) && is_reading_)
                  return from.async_close([](client::error_code) {});
      }}
{
}

body_copier::~body_copier()
{
    ended_.set_value();
    watcher_.join();
}

std::optional<bytes_view> body_copier::read_some(client::delivery const& from)
{
    client::error_code code;
    is_reading_.store(true, std::memory_order_relaxed);
    auto const size = from.read_some(encoded_, code);
    is_reading_.store(false, std::memory_order_relaxed);
    if (!code)
        return bytes_view{encoded_}.first(size);
    if (code != boost::asio::error::eof)
        throw boost::system::system_error{code};
    return std::nullopt;
}

void body_copier::copy(client::delivery const& from, text_sink const& out,
                       std::function<void(bytes_view)> const& on_start)
{
    body_extractor extractor;
    // Even an unwanted body is read to its end, or the rest would block the link.
    for (auto is_first = true; auto const part = read_some(from); is_first = false) {
        if (is_first)
            on_start(*part);
        body_.clear();
        if (extractor.feed(*part, body_))
            out({reinterpret_cast<char const*>(body_.data()), body_.size()});
    }
    if (!extractor.finish())
        throw unwanted_body{extractor.fault()};
}

}  // namespace sluice::tools

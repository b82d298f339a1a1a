// Buffering, syncing, and watching the reader of a pipe.
#include "tools/messages/output_stream.hpp"

#include "tools/common/safe_text.hpp"
#include "tools/json/text.hpp"
#include "tools/platform/platform.hpp"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <filesystem>
#include <mutex>
#include <system_error>
#include <utility>

namespace sluice::tools {

output_stream::output_stream(std::string const& file, bool overwrite)
    : name_{file.empty() ? "standard output" : file},
      descriptor_{platform::standard_output},
      is_new_{!file.empty()}
{
    // Written in place, unlike a body: these lines must survive once their messages are accepted.
    if (!file.empty())
        descriptor_ = opened_.descriptor = platform::open_file(
            file, overwrite ? platform::open_mode::truncate : platform::open_mode::append);
    if (descriptor_ < 0)
        fail(errno);
    is_terminal_ = platform::is_terminal(descriptor_);
    if (auto const about = platform::status_of(descriptor_)) {
        type_ = about->type;
        initial_size_ = about->size;
    }
}

void output_stream::fail(int error) const
{
    throw std::system_error{error, std::generic_category(), "cannot write " + name_};
}

void output_stream::give_up_after(std::stop_token stop)
{
    using namespace std::chrono_literals;
    if (needs_sync())  // A file has no reader to wait for.
        return;
    patience_ =
        std::jthread{[this, stop = std::move(stop),
                      interrupt = platform::write_interrupter()](std::stop_token const& end) {
            std::mutex mutex;
            std::condition_variable_any changed;
            std::stop_callback const on_stop{stop, [&] {
                                                 std::lock_guard const guard{mutex};
                                                 changed.notify_all();
                                             }};
            std::unique_lock lock{mutex};
            changed.wait(lock, end, [&] { return stop.stop_requested(); });
            // It is repeated, because an interruption just before a write has no effect.
            for (auto pause = 1000ms;
                 !changed.wait_for(lock, end, pause, [&] { return end.stop_requested(); });
                 pause = 20ms) {
                is_out_of_patience_ = true;
                if (is_writing_)
                    interrupt();
            }
        }};
}

void output_stream::check_patience()
{
    if (!is_out_of_patience_)
        return;
    has_given_up_ = true;
    throw std::system_error{std::make_error_code(std::errc::interrupted),
                            "the last output has not been read"};
}

void output_stream::append(std::string_view text)
{
    if (text.size() >= buffered_max && !is_terminal_) {
        flush();
        return write(text);
    }
    buffer_ += text;
    if (buffer_.size() < buffered_max)
        return;
    auto const rest = buffer_.substr(is_terminal_ ? whole_characters(buffer_) : buffer_.size());
    buffer_.resize(buffer_.size() - rest.size());
    flush();
    buffer_ = rest;
}

void output_stream::end_record()
{
    constexpr std::size_t atomic_write_max = 4096;  // PIPE_BUF of Linux
    if (type_ == platform::file_type::pipe && buffer_.size() > atomic_write_max) {
        write(std::string_view{buffer_}.substr(0, whole_));
        buffer_.erase(0, whole_);
    }
    whole_ = buffer_.size();
}

void output_stream::flush()
{
    write(buffer_);
    buffer_.clear();
    whole_ = 0;
}

void output_stream::write(std::string_view text)
{
    if (is_terminal_) {
        auto const shown = terminal_text(text);
        for (std::string_view rest = shown; !rest.empty();) rest.remove_prefix(write_some(rest));
        written_ += text.size();
        return;
    }
    while (!text.empty()) {
        auto const size = write_some(text);
        written_ += size;
        text.remove_prefix(size);
    }
}

std::size_t output_stream::write_some(std::string_view text)
{
    check_patience();
    is_writing_ = true;
    auto const n = platform::write_file(descriptor_, text.data(), text.size());
    is_writing_ = false;
    if (n < 0 && errno != EINTR && !is_out_of_patience_)
        fail(errno);
    return static_cast<std::size_t>(std::max<std::ptrdiff_t>(n, 0));
}

std::uint64_t output_stream::arrived()
{
    if (type_ == platform::file_type::pipe)
        return pipe_.on_sample(written_, platform::unread_in_pipe(descriptor_));
    // Linux reports a failed sync only once, so a second one would prove nothing.
    if (needs_sync() && arrived_ != written_ && sync_error_ == 0
        && (!platform::sync_file(descriptor_)
            || (std::exchange(is_new_, false) && !platform::sync_directory(directory_of(name_)))))
        sync_error_ = errno;
    if (sync_error_ != 0)
        fail(sync_error_);
    return arrived_ = written_;
}

void output_stream::await_reader(std::chrono::milliseconds pause)
{
    if (type_ != platform::file_type::pipe)
        return;
    auto const is_broken = platform::wait_for_broken_pipe(descriptor_, pause);
    if (arrived() == written_)
        return;
    if (is_broken)
        fail(EPIPE);
    check_patience();
}

void output_stream::truncate(std::uint64_t position) noexcept
{
    auto const about = platform::status_of(descriptor_);
    if (!needs_sync() || position >= written_ || !about || about->size != initial_size_ + written_
        || !platform::truncate_file(descriptor_, initial_size_ + position))
        return;
    platform::seek_file(descriptor_, 0, SEEK_END);  // The summary may follow.
    written_ = arrived_ = position;
    buffer_.clear();
}

void write_all(int descriptor, bytes_view octets, std::string const& name)
{
    while (!octets.empty()) {
        auto const n = platform::write_file(descriptor, octets.data(), octets.size());
        if (n < 0 && errno != EINTR)
            throw std::system_error{errno, std::generic_category(), "cannot write " + name};
        if (n > 0)
            octets = octets.subspan(static_cast<std::size_t>(n));
    }
}

std::string directory_of(std::string const& name)
{
    auto const parent = std::filesystem::path{name}.parent_path();
    return parent.empty() ? "." : parent.string();
}

}  // namespace sluice::tools

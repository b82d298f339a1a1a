// Buffering, syncing, and watching the reader of a pipe.
#include "tools/messages/output_stream.hpp"

#include "tools/common/safe_text.hpp"
#include "tools/json/text.hpp"
#include "tools/platform/platform.hpp"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <filesystem>
#include <format>
#include <mutex>
#include <stdexcept>
#include <system_error>
#include <utility>

namespace sluice::tools {
namespace {

/// The text of its code would add nothing.
class reader_error final : public std::system_error {
public:
    explicit reader_error(std::string const& text)
        : system_error{std::make_error_code(std::errc::timed_out)}, text_{text}
    {
    }
    char const* what() const noexcept override { return text_.what(); }

private:
    std::runtime_error text_;
};

/// For a descriptor that does not block. @returns false if the write failed for another reason
bool await_room(int descriptor, int write_error) noexcept
{
    if (write_error == EAGAIN)
        platform::wait_for_room(descriptor, std::chrono::milliseconds{100});
    return write_error == EAGAIN || write_error == EINTR;
}

}  // namespace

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

void output_stream::limit_waits(std::stop_token signal, std::optional<double> timeout,
                                std::function<bool()> can_end)
{
    if (needs_sync())  // A file has no reader to wait for.
        return;
    signal_ = std::move(signal);
    watch_ = reader_watch{timeout};
    can_end_ = std::move(can_end);
    may_be_unread_ = type_ == platform::file_type::pipe && platform::resumes_interrupted_writes;
    interrupter_ =
        std::jthread{[this, interrupt = platform::write_interrupter()](std::stop_token const& end) {
            interrupt_blocked_writes(end, interrupt);
        }};
}

/// Lets the writing thread look at its reader, for as long as it may have to give up.
void output_stream::interrupt_blocked_writes(std::stop_token const& end,
                                             std::function<void()> const& interrupt)
{
    constexpr std::chrono::milliseconds tick{platform::resumes_interrupted_writes ? 100 : 1000};
    std::mutex mutex;
    std::condition_variable_any changed;
    std::stop_callback const on_signal{signal_, [&] {
                                           std::lock_guard const guard{mutex};
                                           changed.notify_all();
                                       }};
    std::unique_lock lock{mutex};
    for (std::uint64_t seen = 0; !end.stop_requested();) {
        changed.wait(lock, end, [this] { return may_be_unread_ || signal_.stop_requested(); });
        changed.wait_for(lock, end, tick, [] { return false; });
        if (auto const write = running_write_.load();
            std::exchange(seen, write) == write && write != 0)
            interrupt();
    }
}

void output_stream::check_patience()
{
    using verdict = reader_watch::verdict;
    // Only a pipe tells what its reader has taken. Any other output counts as read.
    auto const taken = type_ == platform::file_type::pipe ? pipe_.taken() + arrived_ : 1 + handed_;
    if (!pipe_.is_untouched())
        watch_.keep_waiting();
    auto const what =
        watch_.on_wait(taken, signal_.stop_requested(), std::chrono::steady_clock::now());
    if (what == verdict::paused)
        give_up();
    if (what != verdict::never_read)
        return;
    if (!can_end_())
        return watch_.keep_waiting();
    throw reader_error{std::format(
        "nothing has read {} for {:g} s; read it before you wait for this command to end, "
        "redirect it to a file, or give a longer --timeout",
        name_, watch_.first_read_max().count())};
}

void output_stream::give_up()
{
    has_given_up_ = true;
    throw reader_error{"the last output has not been read"};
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
    if (is_behind_ && !needs_sync()) {
        arrived();
        check_patience();
    }
    running_write_.store(++writes_, std::memory_order_relaxed);
    auto const n = platform::write_file(descriptor_, text.data(), text.size());
    auto const error = errno;
    running_write_.store(0, std::memory_order_relaxed);
    if (n < 0 && !await_room(descriptor_, error)) {
        if (!platform::resumes_interrupted_writes && signal_.stop_requested())
            give_up();
        fail(error);
    }
    auto const size = static_cast<std::size_t>(std::max<std::ptrdiff_t>(n, 0));
    is_behind_ = size != text.size();
    handed_ += size;
    return size;
}

std::uint64_t output_stream::arrived()
{
    if (type_ == platform::file_type::pipe) {
        arrived_ = pipe_.on_sample(written_, platform::unread_in_pipe(descriptor_));
        if (!pipe_.is_untouched())
            may_be_unread_.store(false, std::memory_order_relaxed);
        return arrived_;
    }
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
        if (n < 0 && !await_room(descriptor, errno))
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

// The log's queue and rate limit.
#include "client/threads/logger.hpp"

#include <sluice/codec/printable.hpp>

#include <boost/asio/post.hpp>

#include <array>
#include <cstdio>
#include <utility>

namespace sluice::client::detail {
namespace {

constexpr std::size_t log_topics_max = 64;
constexpr std::size_t log_pending_max = 256;
constexpr std::size_t log_line_max = 2'048;

void log_to_standard_error(log_level level, std::string_view text)
{
    constexpr std::array names{"debug", "info", "warning", "error"};
    std::fprintf(stderr, "sluice: %s: %.*s\n", names.at(static_cast<std::size_t>(level)),
                 static_cast<int>(text.size()), text.data());
}

}  // namespace

logger::logger(log_function sink, log_level threshold)
    : threshold_{threshold}, sink_{sink ? std::move(sink) : log_to_standard_error}
{
}

void logger::write(log_level level, std::string_view topic, std::string_view text,
                   rate how) noexcept
{
    if (level < threshold_ || level == log_level::off)
        return;
    try {
        {
            std::lock_guard const lock{mutex_};
            if (closed_ || !admit(level, topic, how))
                return;
            pending_.push_back({level, printable(text, log_line_max)});
            if (draining_)
                return;
        }
        boost::asio::post(executor_, [self = shared_from_this()] { self->drain(); });
    } catch (std::bad_alloc const&) {  // Logging must not add a failure of its own.
    }
}

void logger::mute(std::string_view topic)
{
    std::lock_guard const lock{mutex_};
    topics_[std::string{topic}].is_muted = true;
}

void logger::report_missing_thread() noexcept
{
    if (std::lock_guard const lock{mutex_};
        threshold_ > log_level::warning || closed_ || std::exchange(reported_missing_thread_, true))
        return;
    log_to_standard_error(log_level::warning,
                          "cannot start a thread; handlers and the log wait for one");
}

bool logger::admit(log_level level, std::string_view topic, rate how)
{
    auto found = topics_.find(topic);
    if (found == topics_.end())
        found = topics_.try_emplace(std::string{topics_.size() < log_topics_max ? topic : "other"})
                    .first;
    auto& of = found->second;
    if (of.is_muted)
        return false;
    auto const has_room = pending_.size() < log_pending_max;
    if (auto const now = clock::now(); has_room && now >= of.renewal) {
        report_suppressed(found->first, of);
        of = {.renewal = now + period};
    }
    if (has_room && (of.used < burst_max || how == rate::unlimited)) {
        ++of.used;
        return true;
    }
    ++of.suppressed;
    of.level = level;
    return false;
}

void logger::report_suppressed(std::string const& topic, allowance& of)
{
    if (auto const count = std::exchange(of.suppressed, 0))
        pending_.push_back(
            {of.level, std::to_string(count) + " more lines suppressed: " + printable(topic)});
}

void logger::drain() noexcept
{
    log_function released;  // destroyed after the lock
    std::unique_lock lock{mutex_};
    if (std::exchange(draining_, true))
        return;
    while (!pending_.empty()) {
        auto const next = std::move(pending_.front());
        pending_.pop_front();
        lock.unlock();
        try {
            sink_(next.level, next.text);
        } catch (...) {  // There is nowhere left to report it.
        }
        lock.lock();
    }
    draining_ = false;
    if (closed_)
        released.swap(sink_);
}

void logger::close() noexcept
{
    try {
        std::lock_guard const lock{mutex_};
        closed_ = true;
        for (auto& [topic, of] : topics_) report_suppressed(topic, of);
    } catch (std::bad_alloc const&) {  // Only the counts are lost.
    }
    drain();
}

}  // namespace sluice::client::detail

// The wording and the rate of the lines.
#include "client/retries/retry_log.hpp"

#include "codec/lenient_decoding.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/reader.hpp>

#include <bit>

namespace sluice::client::detail {
namespace {

/// Leaves room for the rest of a log line.
constexpr std::size_t retry_text_max = 1'200;

}  // namespace

std::string message_label(bytes_view encoded_message, std::uint32_t delivery_id)
{
    constexpr std::size_t label_max = 128;
    message_view sections;
    if (decode_leniently(encoded_message, sections))
        sections = {};
    auto const& id = sections.properties.message_id;
    auto const text = as_text(id);
    auto const label = is_null(id)
                           ? std::string{}
                           : printable(text ? std::string{*text} : to_string(id), label_max);
    if (auto const offset =
            as_integer(map_reader{sections.message_annotations}.find("x-stream-offset")))
        return label + (label.empty() ? "" : " ") + "at offset " + std::to_string(*offset);
    return label.empty() ? "without id (delivery " + std::to_string(delivery_id) + ")" : label;
}

bool is_reported(std::uint64_t failures) noexcept
{
    constexpr std::uint64_t interval_max = 64;
    return std::has_single_bit(failures) || failures % interval_max == 0;
}

retry_log::retry_log(std::shared_ptr<logger> to, std::string source,
                     std::function<void()> flush_later)
    : to_{std::move(to)}, source_{std::move(source)}, flush_later_{std::move(flush_later)}
{
}

retry_log::~retry_log() { flush(); }

std::string retry_log::about(std::string_view label) const
{
    return source_ + ", message " + std::string{label};
}

void retry_log::on_failure(failure_report const& failed, clock_time now)
{
    auto const line = about(failed.label) + ", try " + std::to_string(failed.tries) + ": "
                      + printable(failed.cause, retry_text_max) + "; "
                      + std::string{failed.consequence}
                      + "; if it can never succeed, reject() ends its tries";
    if (failed.failures == 1)
        write_or_list(first_failures_, failed.level, failed.label, line, now);
    else
        to_->write(failed.level, "failed messages", line);
}

void retry_log::on_rejection(std::string_view label, std::string_view cause, bool is_redelivered,
                             clock_time now)
{
    auto const* const caveat = is_redelivered
                                   ? ", but this broker redelivers it until the queue's "
                                     "maximumDeliveryAttempts, or forever if that is not set"
                                   : "";
    write_or_list(rejections_, log_level::warning, label,
                  about(label) + ": " + printable(cause, retry_text_max)
                      + "; the message is rejected" + caveat,
                  now);
}

void retry_log::on_long_try(std::string_view label, clock_time lasted)
{
    to_->write(log_level::warning, "long tries",
               about(label) + ": its handler has been running for " + std::to_string(lasted.count())
                   + " ms, so the consumer counts as stalled; give the handler's calls timeouts, "
                     "or raise retry_for");
}

void retry_log::on_limit(std::string_view oldest_failed, std::size_t count, std::size_t bytes,
                         clock_time now)
{
    std::lock_guard const lock{mutex_};
    if (now < next_limit_report_)
        return;
    next_limit_report_ = now + logger::period;
    to_->write(log_level::warning, "stalled receivers",
               source_ + " is stalled at its limit, with " + std::to_string(count)
                   + " held messages of " + std::to_string(bytes)
                   + " bytes; the oldest that fails is message " + std::string{oldest_failed}
                   + "; call reject() for a message that can never succeed");
}

void retry_log::write_or_list(topic& of, log_level level, std::string_view label,
                              std::string const& line, clock_time now)
{
    std::unique_lock lock{mutex_};
    if (now >= of.renewal) {
        of.renewal = now + logger::period;
        of.lines = 0;
    }
    if (of.lines < logger::burst_max) {
        ++of.lines;
        return to_->write(level, of.name, line, logger::rate::unlimited);
    }
    of.summary.append(of.summarised++ == 0 ? "" : ", ").append(label);
    if (of.summary.size() >= retry_text_max)
        write_summary(of);
    if (std::exchange(awaits_flush_, true))
        return;
    lock.unlock();
    flush_later_();
}

void retry_log::write_summary(topic& of)
{
    if (auto const count = std::exchange(of.summarised, 0))
        to_->write(log_level::warning, of.name,
                   source_ + ": " + std::to_string(count) + " more " + of.verb + ": "
                       + std::exchange(of.summary, {}),
                   logger::rate::unlimited);
}

void retry_log::flush() noexcept
try {
    std::lock_guard const lock{mutex_};
    awaits_flush_ = false;
    write_summary(first_failures_);
    write_summary(rejections_);
} catch (std::bad_alloc const&) {  // The messages are handled without a line.
    return;
}

}  // namespace sluice::client::detail

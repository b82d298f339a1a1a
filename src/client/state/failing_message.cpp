// The arithmetic of retries, and the wording of their log line.
#include "client/state/failing_message.hpp"

#include "codec/lenient_decoding.hpp"
#include "io/backoff.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/reader.hpp>

#include <algorithm>
#include <bit>

namespace sluice::client::detail {

clock_time retry_pause::after(std::uint64_t failures) const
{
    return io::backoff{.first = first, .max = max}.delay(static_cast<std::size_t>(failures - 1));
}

clock_time retry_share::next_retry() const noexcept
{
    auto const due = std::chrono::duration_cast<clock_time>(spent_until_) - burst;
    return others_succeed_ || due - failed_at_ <= pause_max_ ? due : failed_at_ + pause_max_;
}

void retry_share::on_failure(clock_time started, clock_time now) noexcept
{
    forgive_if_idle(started);
    spent_until_ =
        std::max<fine_time>(spent_until_, started) + 4 * fine_time{now - started} / workers_;
    failed_at_ = now;
    others_succeed_ = false;
}

void retry_share::on_success(clock_time now) noexcept
{
    forgive_if_idle(now);
    others_succeed_ = true;
}

/// If nothing has succeeded for a whole pause, the retries have taken their time from nobody.
void retry_share::forgive_if_idle(clock_time now) noexcept
{
    if (!others_succeed_ && now - failed_at_ >= pause_max_)
        spent_until_ = std::min<fine_time>(spent_until_, now);
}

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

std::string failure_report::line() const
{
    constexpr std::size_t cause_max = 1'200;  // leaves room for the rest of a log line
    return std::string{source} + ", message " + std::string{label} + ", try "
           + std::to_string(tries) + ": " + printable(cause, cause_max) + "; "
           + std::string{consequence} + "; if it can never succeed, reject() ends its tries";
}

bool is_reported(std::uint64_t failures) noexcept
{
    constexpr std::uint64_t interval_max = 64;
    return std::has_single_bit(failures) || failures % interval_max == 0;
}

}  // namespace sluice::client::detail

// The wording and the rate of a consumer's log lines.
#include "client/api/consumer_log.hpp"

#include <sluice/codec/printable.hpp>

namespace sluice::client::detail {
namespace {

constexpr clock_time rejection_summary_delay{1'000};
/// Leaves room for the rest of a log line.
constexpr std::size_t consumer_text_max = 1'200;

}  // namespace

bool consumer_log::allowance::try_take(clock_time now) noexcept
{
    if (now >= renewal)
        *this = {.renewal = now + logger::period};
    if (used == logger::burst_max)
        return false;
    ++used;
    return true;
}

std::string consumer_log::about(std::string const& label) const
{
    return link_ + ", message " + label + ": ";
}

void consumer_log::on_failure(std::string const& label, std::string const& cause,
                              consumer_policy::ruling ruling, consumer_policy::custody where,
                              clock_time now)
{
    using enum failure_verdict;
    using custody = consumer_policy::custody;
    auto const write = [&](char const* topic, char const* consequence) {
        if (ruling.is_repeat && !is_reported(ruling.failures))
            return;
        auto const line =
            failure_report{.source = link_,
                           .label = label,
                           .tries = std::max<std::uint64_t>(ruling.attempts, ruling.failures),
                           .cause = "the handler " + cause,
                           .consequence = consequence}
                .line();
        if (ruling.failures == 1 && first_failures_.try_take(now))
            to_->write(log_level::warning, "first failures", line, logger::rate::unlimited);
        else
            to_->write(log_level::warning, ruling.is_repeat ? "consumer retries" : topic, line);
    };
    switch (ruling.what) {
    case retry: return write("consumer retries", "it is tried again");
    case set_aside: return write("set-aside messages", "it is set aside and tried again later");
    case return_later:
        return write("returned messages",
                     "retry_for is over, so it goes back to the broker as a failed delivery");
    case release:
        return write("released messages",
                     "nothing succeeds here, so it is released and tried again by any instance");
    case stall:
        return write("stalled consumers",
                     where == custody::only_here
                         ? "the source does not redeliver, so the consumer is stalled until it "
                           "succeeds; attempts_max would skip it"
                         : "its group is stalled until it succeeds; attempts_max would reject it");
    case gone:
        return write("consumer retries", where == custody::consumed
                                             ? "it had settled the message"
                                             : "the broker has the message again, and it is "
                                               "tried after a backoff if it comes back");
    case reject: return;
    }
}

void consumer_log::on_rejection(std::string const& label, std::string const& cause,
                                bool is_redelivered, clock_time now)
{
    if (rejections_.try_take(now)) {
        auto const* const caveat = is_redelivered
                                       ? ", but this broker redelivers it until the queue's "
                                         "maximumDeliveryAttempts, or forever if that is not set"
                                       : "";
        return to_->write(log_level::warning, "rejected messages",
                          about(label) + printable(cause, consumer_text_max)
                              + "; the message is rejected" + caveat,
                          logger::rate::unlimited);
    }
    if (summarised_++ == 0)
        summary_due_ = now + rejection_summary_delay;
    summary_ += (summary_.empty() ? "" : ", ") + label;
    if (summary_.size() >= consumer_text_max)
        write_summary();
}

void consumer_log::write_summary()
{
    if (auto const count = std::exchange(summarised_, 0))
        to_->write(log_level::warning, "rejected messages",
                   link_ + ": " + std::to_string(count)
                       + " more rejected: " + std::exchange(summary_, {}),
                   logger::rate::unlimited);
}

std::optional<clock_time> consumer_log::deadline() const noexcept
{
    return summarised_ > 0 ? std::optional{summary_due_} : std::nullopt;
}

void consumer_log::on_dropped(std::string const& label)
{
    to_->write(log_level::warning, "dropped messages",
               about(label) + "the consumer has ended, so the presettled message is dropped");
}

void consumer_log::review(consumer_policy const& policy,
                          std::function<std::string(consumer_policy::slot)> const& label_of,
                          clock_time now)
{
    if (summarised_ > 0 && now >= summary_due_)
        write_summary();
    if (policy.held().empty() || !policy.is_starved(now))
        reported_starvation_ = false;
    else if (!std::exchange(reported_starvation_, true))
        to_->write(log_level::warning, "starved consumers",
                   link_ + ": no new message has come for retry_for, and the consumer holds "
                       + std::to_string(policy.held().size()) + " messages of "
                       + std::to_string(policy.held_bytes())
                       + " bytes after failures. Unless the queue is empty, the broker has stopped "
                         "delivering because of them; reject them, or raise its limit (on Artemis, "
                         "max-read-page-bytes)");
    if (!policy.is_full() || now < next_full_report_)
        return;
    auto const oldest = policy.count().oldest_failed;  // Without one, it is only backpressure.
    next_full_report_ = now + (oldest ? clock_time{logger::period} : clock_time{100});
    if (oldest)
        to_->write(log_level::warning, "stalled consumers",
                   link_ + ": the consumer is stalled at its limit, with "
                       + std::to_string(policy.held().size()) + " held messages of "
                       + std::to_string(policy.held_bytes())
                       + " bytes; the oldest that fails is message " + label_of(*oldest)
                       + "; call reject() for a message that can never succeed");
}

void consumer_log::on_thread_shortage()
{
    if (!std::exchange(reported_shortage_, true))
        to_->write(log_level::warning, "handler threads",
                   link_
                       + ": all handler threads are busy, so consumers take turns; raise "
                         "container_options::handler_threads_max");
}

}  // namespace sluice::client::detail

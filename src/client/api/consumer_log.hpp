// The log lines of one consumer.
#pragma once

#include "client/state/consumer_policy.hpp"
#include "client/threads/logger.hpp"

namespace sluice::client::detail {

/// Each kind of line has its own rate limit. First failures and rejections have one for each
/// consumer, and rejections beyond it are listed in a summary. Messages are named by
/// message_label(). Not thread-safe.
class consumer_log {
public:
    /// @param link how the lines name the consumer's receiver
    consumer_log(std::shared_ptr<logger> to, std::string link) noexcept
        : to_{std::move(to)}, link_{std::move(link)}
    {
    }

    void on_failure(std::string const& label, std::string const& cause,
                    consumer_policy::ruling ruling, consumer_policy::custody where, clock_time now);
    void on_rejection(std::string const& label, std::string const& cause, bool is_redelivered,
                      clock_time now);
    void on_dropped(std::string const& label);
    /// Reports a full or starved consumer. @param label_of takes a slot
    void review(consumer_policy const& policy,
                std::function<std::string(consumer_policy::slot)> const& label_of, clock_time now);
    void on_thread_shortage();

    /// When review() has a summary to write.
    std::optional<clock_time> deadline() const noexcept;
    void write_summary();

private:
    /// As many lines as the logger allows for one topic.
    struct allowance {
        clock_time renewal{};
        unsigned used = 0;

        bool try_take(clock_time now) noexcept;
    };

    std::string about(std::string const& label) const;

    std::shared_ptr<logger> to_;
    std::string link_;
    allowance first_failures_;
    allowance rejections_;
    std::string summary_;
    std::size_t summarised_ = 0;
    clock_time summary_due_{};
    clock_time next_full_report_{};
    bool reported_starvation_ = false;
    bool reported_shortage_ = false;
};

}  // namespace sluice::client::detail

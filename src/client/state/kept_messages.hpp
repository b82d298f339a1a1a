// Decides when a receiver retries the failed messages that it keeps, and lets others pass them.
#pragma once

#include "client/state/credit_ledger.hpp"
#include "client/state/outage_detector.hpp"

#include <map>
#include <optional>
#include <set>
#include <vector>

namespace sluice::client::detail {

/// A kept message *pauses* after each failure, and is then handed out again. It counts against a
/// fixed prefetch until a review takes it out. Pure state machine.
///
/// Promises, tested in tests/client/kept_messages_test.cpp:
///  1. Each message has its own retry_pause. Retries keep to their retry_share, and in an outage
///     to the pace of outage_detector.
///  2. Below the limit, a message leaves the prefetch once another has succeeded. While none does,
///     a prefetch that is full of kept messages makes room for one new message at a time.
///  3. At the limit it makes no room, nor in a prefetch of 1, which asks for order. It reports that
///     stall once, and again only after a kept message has gone.
class kept_messages {
public:
    using key = std::uint64_t;

    static constexpr std::size_t count_max = credit_ledger::failed_max;

    enum class ending : std::uint8_t { succeeded, given_up, lost };
    struct actions {
        std::vector<key> retry{};
        std::vector<key> exclude{};  ///< from the prefetch
        bool is_stalled = false;
        bool reports_stall = false;
        std::optional<clock_time> next_review{};
    };

    kept_messages(std::size_t bytes_max, clock_time pause_max) noexcept;

    /// A review is due afterwards. @pre it does not pause
    /// @param started when the application took it; needed only for a retry
    void on_failure(key id, std::size_t bytes, clock_time started, clock_time now);
    /// A delivery, kept or not, is settled or stale. @returns whether a review is due
    bool on_end(key id, ending how, clock_time now);
    /// @param prefetch 0 unless it is fixed
    actions review(std::uint32_t prefetch, clock_time now);

    /// Otherwise, on_end() need not be called.
    bool is_watching() const noexcept { return is_failing_ || !messages_.empty(); }
    std::size_t count() const noexcept { return messages_.size(); }
    std::size_t bytes() const noexcept { return bytes_; }
    /// While it is true, the client requests no further message on account of the kept ones.
    bool is_at_limit() const noexcept
    {
        return count() >= count_max || (count() > 0 && bytes_ >= bytes_max_);
    }

private:
    struct message {
        std::size_t bytes = 0;
        std::uint32_t failures = 0;
        std::uint64_t suspect_since = 0;  ///< the event number of its first failure
        clock_time due{};
        /// How long its latest retry took. The next one is charged that in advance, because the
        /// application takes it from the inbox at a time of its own choice.
        clock_time cost{};
    };

    std::optional<clock_time> start_retries(std::vector<key>& into, clock_time now);
    std::optional<clock_time> make_room(std::vector<key>& into, std::uint32_t prefetch,
                                        clock_time now);
    bool others_succeeded(message const& m) const noexcept
    {
        return outage_.latest_success() > m.suspect_since;
    }

    std::size_t bytes_max_;
    retry_pause pause_;
    retry_share share_;
    outage_detector outage_;
    std::map<key, message> messages_;
    /// The messages that pause, by the end of their pause.
    std::set<std::pair<clock_time, key>> pausing_;
    /// The messages that count against the prefetch, by message::suspect_since.
    std::map<std::uint64_t, key> inside_;
    std::size_t bytes_ = 0;
    /// The time of the latest failure. Tries that overlap, as in a batch, are charged only once.
    clock_time failed_at_{};
    /// Whether the latest try that ended has failed.
    bool is_failing_ = false;
    bool has_reported_ = false;
};

}  // namespace sluice::client::detail

// Decides what a receiver without prefetch requests, and how long its calls wait.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace sluice::client::detail {

struct demand_status {
    bool is_on = true;              ///< false once the application manages credit
    bool has_open_request = false;  ///< one message stays requested although no call waits
    bool keeps_window = false;      ///< `unsettled_max` has become a fixed window
};

/// Requests only the messages that the application waits for, so that no lock expires in a buffer.
/// It is immutable, and promises:
/// - Credit fits the room below `unsettled_max`.
/// - Without a window, credit never exceeds the awaited messages or one open request.
/// - A batch never holds up another call.
class demand_policy {
public:
    using milliseconds = std::chrono::milliseconds;

    struct wait {
        std::size_t gathers = 1;  ///< how many messages the call requests and waits for
        milliseconds time{};
        bool opens_window = false;
    };
    struct waiting_calls {
        std::size_t count = 0;
        std::size_t first_gathers = 1;
    };
    struct supply {
        std::size_t awaited = 0;
        std::size_t buffered = 0;  ///< messages that the application has not taken
        std::uint32_t held = 0;    ///< unsettled messages, including the buffered ones
        bool is_mid_delivery = false;
        bool has_waiting_frames = false;
    };

    /// @param unsettled_max of unsettled messages plus credit; not 0
    demand_policy(std::uint32_t unsettled_max, milliseconds round_trip, bool is_presettled) noexcept
        : unsettled_max_{unsettled_max},
          answer_time_{std::clamp(round_trips * round_trip, answer_time_min, answer_time_max)},
          is_presettled_{is_presettled}
    {
    }

    std::uint32_t unsettled_max() const noexcept { return unsettled_max_; }

    /// Whether an empty buffer says nothing, because no message has been requested.
    static bool must_ask(demand_status status) noexcept
    {
        return !status.has_open_request && !status.keeps_window;
    }

    /// A close loses the presettled messages that a batch has requested and not returned. They
    /// have no lock that could expire in a window, so the first batch opens one and waits for it
    /// to fill, and no later batch waits.
    bool opens_window(demand_status status, std::size_t batch) const noexcept
    {
        return batch > 1 && is_presettled_ && !status.keeps_window;
    }

    /// A call that has to request its messages waits for the peer's answer. Otherwise a poll would
    /// take a full queue for empty, and the rest of a batch would age in the buffer.
    /// @param batch how many messages the caller will take
    /// @param is_alone no other call waits
    wait plan_wait(demand_status status, std::size_t batch, milliseconds timeout,
                   bool is_alone) const noexcept
    {
        wait plan{.time = timeout, .opens_window = opens_window(status, batch)};
        if (!status.is_on)
            return plan;
        if (plan.opens_window) {
            plan.gathers = unsettled_max_;
        } else if (must_ask(status)) {
            plan.gathers = is_alone ? std::min<std::size_t>(batch, unsettled_max_) : 1;
            plan.time = std::max(timeout, answer_time_);
        }
        if (plan.gathers > 1)
            plan.time = answer_time_;
        return plan;
    }

    /// A batch gathers its messages in the buffer only while no other call waits.
    static std::size_t messages_awaited(waiting_calls calls) noexcept
    {
        return calls.count == 1 ? calls.first_gathers : calls.count;
    }
    static bool keeps_gathering(waiting_calls calls, std::size_t buffered) noexcept
    {
        return calls.count == 1 && buffered < calls.first_gathers;
    }

    /// How long a batch that has gathered nothing goes on waiting for one message.
    milliseconds time_after_gathering(milliseconds timeout) const noexcept
    {
        return timeout - std::min(timeout, answer_time_);
    }

    /// A call that was too short for the peer to answer leaves its request open, or a program that
    /// polls would never get a message.
    static bool leaves_request_open(milliseconds timeout) noexcept
    {
        return timeout < answer_time_max;
    }

    /// The peer has deleted the presettled messages that a batch has gathered, so they cannot go
    /// back when the link ends.
    bool hands_out_at_end(std::size_t buffered) const noexcept
    {
        return is_presettled_ && buffered > 0;
    }

    std::uint32_t credit(demand_status status, supply now) const noexcept
    {
        auto wanted = std::max<std::size_t>(now.awaited, status.has_open_request ? 1 : 0);
        if (status.keeps_window)
            wanted = unsettled_max_;
        if (wanted > 0 && now.is_mid_delivery)
            --wanted;
        wanted = now.has_waiting_frames ? 0 : wanted - std::min(wanted, now.buffered);
        auto const room = unsettled_max_ - std::min(unsettled_max_, now.held);
        return static_cast<std::uint32_t>(std::min<std::size_t>(wanted, room));
    }

private:
    // A few round trips, with a floor for the time that the peer takes to find a message.
    static constexpr int round_trips = 4;
    static constexpr milliseconds answer_time_min{250};
    static constexpr milliseconds answer_time_max{1'000};

    std::uint32_t unsettled_max_;
    milliseconds answer_time_;
    bool is_presettled_;
};

}  // namespace sluice::client::detail

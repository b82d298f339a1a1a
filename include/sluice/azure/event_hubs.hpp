// Reading a partition of an event hub.
#pragma once

#include <sluice/azure/link.hpp>

#include <variant>

namespace sluice::azure {

/// Where a partition receiver starts.
struct event_position {
    /// An offset, a sequence number or an enqueued time.
    std::variant<std::string, std::int64_t, time_point> at{"@latest"};
    bool inclusive = false;  ///< start at that event, not after it

    static event_position earliest() { return {"-1"}; }
    static event_position latest() { return {}; }
    static event_position after_offset(std::string offset) { return {std::move(offset)}; }
    static event_position after_sequence_number(std::int64_t number) { return {number}; }
    static event_position after_time(time_point when) { return {when}; }
};

struct partition_options {
    std::string consumer_group = "$Default";
    event_position start{};
    std::uint32_t prefetch = 300;  ///< 0: grant credit manually with link().add_credit()
    /// Makes the receiver exclusive: it displaces receivers with no level or one that is not
    /// higher.
    std::optional<std::int64_t> owner_level{};
};

struct event {
    sluice::message message{};
    std::string offset{};  ///< store it as a checkpoint, for event_position::after_offset()
    std::int64_t sequence_number = 0;
    std::optional<time_point> enqueued_time{};
};

/// Made by connection::open_partition(). See basic_link for errors and thread safety.
///
/// After a reconnect it resumes at its offset. One that started at event_position::latest() has no
/// offset until its first event, so a reconnect before then may skip events: see
/// `link().possible_gaps()`.
class SLUICE_EXPORT partition_receiver : public basic_link<client::receiver> {
public:
    using basic_link::basic_link;

    /// Waits for the next event. Errors: error::timed_out after `timeout`; a codec error if the
    /// event is malformed, which skips it.
    event receive(any_duration timeout = client::no_timeout) const;
    template <class Token = client::default_token>
    auto async_receive(any_duration timeout = client::no_timeout, Token&& token = {}) const
    {
        return spawn(receive_task(*this, timeout), std::forward<Token>(token));
    }
    template <client::detail::token Token>
    auto async_receive(Token&& token) const
    {
        return async_receive(client::no_timeout, std::forward<Token>(token));
    }

private:
    static detail::task<event> receive_task(partition_receiver self, milliseconds timeout);
};

}  // namespace sluice::azure

// The source that a receiver asks for at each attach, and what is known about it.
#pragma once

#include "client/state/log_position.hpp"
#include "client/state/source_profile.hpp"
#include "client/state/subscription_rules.hpp"

#include <sluice/engine/delivery.hpp>

#include <atomic>
#include <mutex>

namespace sluice::client::detail {

class link_core;

/// Moves the source of a stream or partition to the receiver's position, and applies
/// receiver_options::before_reattach. Used by the opening call, and then on the strand.
class source_tracker {
public:
    source_tracker(link_core& link, receiver_options const& options);

    /// Whether RabbitMQ has to be asked before the first attach if the source is a stream.
    bool needs_probe() const;
    void on_probed(std::error_code code, bool is_stream);
    subscriber_facts subscriber() const;
    /// See detail::why_unmet().
    std::string why_unmet(remote_attach const* answer) const;

    terminus const& current() const noexcept { return moved_ ? *moved_ : options_.source; }
    /// See attach_answer::lacks.
    std::string left_out(engine::link const& l) const;
    /// @returns why the link cannot go on, or null
    failure_ptr prepare_reattach();
    /// @returns false for a replayed message that was settled before
    bool admit(engine::incoming_delivery const& d, std::optional<std::int64_t>& position)
    {
        return !log_ || admit_from_log(d, position);
    }
    void on_settled(std::optional<std::int64_t> position) noexcept
    {
        if (position)
            log_->on_settled(*position);
    }
    /// After each attach. Any thread.
    void update_profile();

    // ---- any thread

    source_profile profile() const;
    /// Asks RabbitMQ whether the source is a stream, unless it has been asked.
    void ask_for_kind();
    /// The receiver's `release_surplus` is the library's choice, not the application's.
    void share_only_if_safe() noexcept { surplus_cause_ = return_cause::sharing; }
    return_cause surplus_cause() const noexcept { return surplus_cause_; }
    /// Leaves unsettled messages to the detach, with which the peer takes all back in one step.
    void return_by_detach();
    std::uint64_t possible_gaps() const noexcept { return gaps_.load(std::memory_order_relaxed); }

private:
    bool can_ask() const;
    void on_answer(bool is_stream);
    void use_rabbitmq_offsets();
    bool admit_from_log(engine::incoming_delivery const& d, std::optional<std::int64_t>& position);
    void report_gap(char const* cause);

    link_core& link_;
    receiver_options const& options_;
    std::unique_ptr<terminus> moved_;
    std::unique_ptr<log_position> log_;
    std::atomic<std::uint64_t> gaps_{0};
    bool rabbitmq_stream_ = false;
    std::atomic<bool> asked_{false};
    std::atomic<return_cause> surplus_cause_{return_cause::requested_sharing};

    mutable std::mutex mutex_;  // of what follows
    source_profile profile_;
    stream_answer answer_ = stream_answer::none;
};

}  // namespace sluice::client::detail

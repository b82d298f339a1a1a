// Writes a receiver's credit, and runs its drains. [2.6.7]
#pragma once

#include "client/driver/call.hpp"
#include "client/driver/receiving/adaptive_credit.hpp"
#include "client/state/credit_ledger.hpp"
#include "client/threads/flow_request.hpp"
#include "client/threads/prefetch.hpp"

#include <sluice/client/options.hpp>
#include <sluice/engine/receiver.hpp>

namespace sluice::client::detail {

class delivery_core;

/// Only this class sets the engine's credit, as its credit_ledger says.
///
/// Promise: a drain that succeeds has the peer's answer for all of its credit. It ends within a
/// bounded time, also beside a producer. A poll or batch leaves no message that has arrived; see
/// receiver_core::poll().
///
/// Strand only, unless stated otherwise.
class receiver_credit final : private flow_request {
public:
    receiver_credit(receiver_core& link, receiver_options const& options);

    // ---- any thread

    /// @param what flags and a value, as flow_request encodes them
    void request(std::uint64_t what);
    void start_drain(drain_purpose purpose, reply_ptr<> r);
    /// While the result exists, requests go through the mailbox and cannot overtake a command.
    std::shared_ptr<void> keep_in_order();
    /// The link's credit at the end of the latest turn.
    std::uint32_t published() const noexcept { return published_.load(std::memory_order_relaxed); }
    /// The engine's credit window; 0 without a fixed prefetch.
    std::uint32_t engine_window() const noexcept { return window_.load(std::memory_order_relaxed); }
    /// See credit_renewal::handlers_per_write().
    std::uint32_t handlers_per_write() const noexcept
    {
        return handlers_per_write_.load(std::memory_order_relaxed);
    }
    /// Whether a default prefetch of this link starts at 1.
    bool starts_small_on(peer_profile const& peer) const noexcept;
    /// The application has taken a message.
    void on_handed_out()
    {
        if (is_ramping_.load(std::memory_order_relaxed)) [[unlikely]]
            request_growth();
    }
    /// Null unless the prefetch is adaptive, or messages are requested on demand.
    adaptive_credit* adaptive() const noexcept { return adaptive_.get(); }

    // ---- while messages flow

    /// @pre it has no credit, and the application no handle
    void request_on_demand(demand_policy policy)
    {
        adaptive_ = std::make_unique<adaptive_credit>(policy);
        ledger_.steer_within(0);
    }
    /// See credit_ledger::on_attached().
    void on_attached(std::uint32_t resumed, std::size_t unread);
    credit_ledger const& ledger() const noexcept { return ledger_; }
    /// @returns whether the message has used lent credit
    bool on_arrival() noexcept { return ledger_.on_arrival(); }
    void on_taken(std::size_t unread) { grant(ledger_.on_taken(unread)); }
    /// See credit_ledger::on_discarded(). @param count without those that have used lent credit
    void on_discarded(std::size_t count);
    void on_surplus_released() noexcept { ledger_.on_released(1); }
    void allow_unseen(std::size_t count) noexcept { ledger_.allow_unseen(count); }
    /// Takes `d` out of a fixed prefetch, if the limit for that reason allows it.
    void exempt(delivery_core& d, exemption reason);
    /// This turn writes an outcome from a batch of quick handlers. @returns true for the first
    bool count_batched_outcome() noexcept { return batched_outcomes_++ == 0; }
    /// Call after the events of a turn.
    void renew_early();
    /// @pre adaptive()
    /// @param has_reader false once only a handler could receive, and handlers no longer run
    /// @returns whether the surplus is to be released
    bool adapt(adaptive_credit::supply ready, bool has_reader);
    /// How many unsettled deliveries use up the prefetch; 0: no limit.
    std::uint32_t unsettled_max() const noexcept;
    /// The peer has answered a drain, and all that it sent before is in the inbox.
    void on_drained();
    void publish() noexcept;

    // ---- for the empty_watch

    /// Lets the peer send a message to a call that waits, unless the prefetch is full.
    void supply_call();
    /// Whether the peer has credit or is sending a message, and no drain is running.
    bool can_check() const;
    /// Starts a drain with drain_purpose::check. @pre can_check()
    void begin_check();
    /// Whether a message is on its way, or the session's window keeps the peer from sending one.
    bool is_held_up() const;

    // ---- loss and end

    /// The link is lost, or is about to be renewed. The next attach grants what is left.
    void on_lost();
    /// Grants no more.
    void stop() noexcept { ledger_.stop(); }
    /// Also takes back what the peer has.
    void withdraw();
    /// Also asks the peer to confirm that, with an echo or the answer to a drain.
    void withdraw_with_answer(bool drains);
    /// @param why null for success
    void complete_drains(failure_ptr const& why);
    void on_link_gone() noexcept;

private:
    struct drain_call : call<> {
        std::shared_ptr<void> in_order{};
        drain_purpose purpose = drain_purpose::withdraw;
        std::uint32_t credit = 0;  ///< when its timer started
    };
    struct running_check {
        std::uint64_t received = 0;  ///< the link's count of messages when it began
        std::uint64_t frames = 0;    ///< the session's count of incoming transfers then
        std::size_t waiting = 0;     ///< the session's frames that waited for room then
        bool has_credit = false;
        bool has_discarded = false;  ///< a delivery has come that is not in that count
    };
    static constexpr milliseconds drain_silence_max{500};

    bool may_be_crowded_out(running_check const& check) const;
    engine::receiver* engine() const noexcept;
    connection_core& core() const noexcept;
    void apply(std::uint64_t what) override;
    void grant(credit_order order);
    void write(credit_order order);
    void steer(std::uint64_t wanted);
    void steer_for_fetch();
    credit_ledger::link_counts counts() const noexcept;
    void begin_drain(drain_call c);
    void abandon_own_drain();
    void request_growth();
    void write_drain();
    void end_drain(bool answered);
    std::uint64_t frames_received() const noexcept;
    void on_drain_silence();
    void give_up_drain(drain_call c, std::error_code why);

    receiver_core& link_;
    receiver_options const& options_;
    std::unique_ptr<adaptive_credit> adaptive_;
    std::atomic<std::uint32_t> published_{0};
    std::atomic<std::uint32_t> window_{0};
    std::atomic<std::uint32_t> handlers_per_write_{0};
    std::atomic<std::uint32_t> in_order_{0};  // drains, and requests queued behind them
    std::atomic<bool> is_ramping_{false};

    // strand
    [[maybe_unused]] cache_gap after_shared_;
    credit_ledger ledger_{options_.adaptive_prefetch ? std::optional{0U} : options_.credit_window};
    std::optional<running_check> check_;
    std::uint32_t batched_outcomes_ = 0;  // in this turn
    call_list<drain_call> draining_;
    timer drain_silence_{[this] { on_drain_silence(); }};
    timer prefetch_review_;
};

}  // namespace sluice::client::detail

// Connects a move_plan to the source's receiver and the target.
#pragma once

#include "tools/common/outage_watch.hpp"
#include "tools/common/service_bus_source.hpp"
#include "tools/messages/source_inspector.hpp"
#include "tools/move/move_plan.hpp"
#include "tools/move/move_target.hpp"

#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/io_context.hpp>

#include <optional>
#include <string>
#include <vector>

namespace sluice::tools {

/// Reports events to the plan and carries out its actions. Not thread-safe: everything happens on
/// the thread that runs `context`, which must not run once this object is destroyed.
class move_pipeline {
public:
    struct source {
        client::connection connection;
        client::session session;
        client::receiver receiver;  ///< without credit, and alone in its session
        source_traits traits;
        bool keeps_annotations = false;  ///< of a message that it delivers again
    };

    move_pipeline(boost::asio::io_context& context, source from, source_inspector inspector,
                  move_target& to, move_limits limits);

    /// Starts what can be started. Call it after running handlers.
    void advance();
    /// After either, no more deliveries are taken. Those in flight are still completed.
    void interrupt() { plan_.on_interrupt(); }
    void fail(std::string what);
    /// Checks that a source which ran dry has shown all its messages. Blocks.
    void confirm_end();
    /// Returns the deliveries that the target did not accept. Close the receiver next.
    /// @pre withdraw_credit() and !is_receiving(), or a delivery could stay unsettled and count as
    /// failed
    void release_source();
    /// Also cancels a pending receive.
    void withdraw_credit();
    bool is_receiving() const noexcept { return receiving_; }

    move_plan const& plan() const noexcept { return plan_; }
    /// Whether the source's latest lost connection was not restored.
    bool is_unrecovered() { return outages_.poll().is_unrecovered; }
    /// The first failure, or empty.
    std::string const& problem() const noexcept { return problem_; }
    /// Why the source did not confirm an accept, or empty. That does not stop the move.
    std::string const& unconfirmed() const noexcept { return unconfirmed_; }
    /// The ready messages in the source, if the move ended with an exact count.
    std::optional<std::uint64_t> remaining() const noexcept { return remaining_; }
    /// Whether a browser found messages in the source when the move ended.
    bool has_seen_more() const noexcept { return has_seen_more_; }

private:
    using clock = std::chrono::steady_clock;

    void on_sent(move_target::item const& sent, send_result result, std::string const& why);
    void accept_confirmed(move_target::item const& sent);
    bool may_be_done(client::failure_ptr const& target_end) const;
    bool watch_losses();
    bool watch_source();
    void receive();
    void take(client::delivery d);
    bool carry_out(move_plan::action action);

    boost::asio::io_context::executor_type executor_;
    source from_;
    source_inspector inspector_;
    move_target& to_;
    move_plan plan_;
    outage_watch outages_;
    outage_watch::status outage_;  // as the plan knows it
    client::notifications<client::detach_notice> detaches_;
    std::vector<client::delivery> refused_;  // held, or the broker would deliver them again
    std::optional<service_bus_source> service_bus_;
    std::uint64_t traffic_ = 0;
    bool has_taken_ = false;
    bool receiving_ = false;
    bool has_seen_more_ = false;
    bool withdrawn_ = false;
    boost::asio::cancellation_signal cancel_;  // of the pending receive
    std::optional<std::uint64_t> remaining_;
    std::string problem_;
    std::string unconfirmed_;
};

}  // namespace sluice::tools

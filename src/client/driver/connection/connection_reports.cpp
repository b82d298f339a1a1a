// Counters, notifications and log lines of a connection.
#include "client/driver/connection/connection_reports.hpp"

#include "client/threads/endpoint.hpp"
#include "client/threads/subscription.hpp"

namespace sluice::client::detail {
namespace {

constexpr std::size_t events_kept = 64;

}  // namespace

connection_reports::connection_reports(connection_handle& owner, void const* identity,
                                       connection_options const& options,
                                       container_core const& container,
                                       std::shared_ptr<completion_queue> completions,
                                       bool is_server)
    : owner_{owner},
      options_{options},
      container_{container},
      completions_{std::move(completions)},
      is_server_{is_server}
{
    if (auto const& who = options.observer ? options.observer : container.observer())
        feed_ = std::make_shared<observer_feed>(who, identity, completions_);
}

connection_counters connection_reports::counters() const noexcept
{
    auto const at = [this](std::size_t i) { return traffic_[i].load(std::memory_order_relaxed); };
    connection_counters out;
    out.bytes_received = at(0);
    out.bytes_written = at(1);
    out.frames_received = at(2);
    out.frames_written = at(3);
    out.sessions = read_values(of_sessions_);
    out.sent = tally_.sent();
    out.received = tally_.received();
    out.reconnects = reconnects();
    out.unobserved = feed_ ? feed_->dropped() : 0;
    return out;
}

std::shared_ptr<notice_channel<state_change>> connection_reports::state_changes(
    failure_ptr const& end)
{
    return subscribe(states_, end, completions_, events_kept);
}
std::shared_ptr<notice_channel<failure_ptr>> connection_reports::closed(failure_ptr const& end)
{
    return subscribe(closed_, end, completions_, 1);
}
std::shared_ptr<notice_channel<blocked_change>> connection_reports::blocked(failure_ptr const& end)
{
    return subscribe(blocked_, end, completions_, events_kept);
}

void connection_reports::count_traffic(engine::connection const& engine) noexcept
{
    auto const& c = engine.counters();
    traffic const now{c.bytes_received, c.bytes_written, c.frames_received, c.frames_written};
    for (std::size_t i = 0; i < now.size(); ++i)
        traffic_[i].store(earlier_traffic_[i] + now[i], std::memory_order_relaxed);
}

void connection_reports::on_engine_gone() noexcept
{
    std::ranges::copy(traffic_, earlier_traffic_.begin());
}

void connection_reports::on_state(connection_state state, failure_ptr const& why)
{
    state_change const to{.state = state, .why = why, .reconnects = reconnects()};
    state_.store(state);
    states_.publish(to);
    was_open_ = was_open_ || state == connection_state::open;
    if (state == connection_state::closed && was_open_ && is_unasked(why))
        on_end(why);
    else
        container_.log()->write(
            is_server_ ? log_level::debug : log_level::info, "connection states",
            !why                                    ? "connection to " + owner_.where() + " is open"
            : state == connection_state::recovering ? "reconnecting: " + why->text
                                                    : why->text);
    if (feed_)
        feed_->tell(observed_state{owner_.where(), to});
    if (state != connection_state::closed)
        return;
    states_.close(why);
    closed_.publish(why);
    closed_.close(why);
    blocked_.close(why);
}

/// A server's peers come and go as they please.
void connection_reports::on_end(failure_ptr const& why, std::string const& more) const
{
    if (is_unasked(why))
        container_.log()->write(is_server_ ? log_level::debug : log_level::error, "unexpected ends",
                                why->text + more);
}

void connection_reports::on_failure(failed_attempt const& attempt)
{
    if (attempt.next_delay)
        container_.log()->write(log_level::warning, "failed attempts",
                                attempt.why->text + "; retrying in "
                                    + std::to_string(attempt.next_delay->count()) + " ms");
    if (!options_.reconnect->on_failure || failures_waiting_ >= events_kept)
        return;
    ++failures_waiting_;
    owner_.run_as_handler([this, kept = owner_.hold(), attempt] {
        --failures_waiting_;
        options_.reconnect->on_failure(attempt);
    });
}

void connection_reports::update_blocked(engine::connection& engine, bool socket_is_full)
{
    if (!blocked_.wanted())
        return;
    auto blocked = socket_is_full;
    engine.for_each_session([&](engine::session& s) {
        s.for_each_link([&](engine::link& l) {
            if (l.role() != role::sender || l.over())
                return;
            auto const& out = static_cast<engine::sender&>(l);
            blocked |= out.unbegun() > out.credit()
                       || (out.queued() > 0 && s.remote_incoming_window() == 0);
        });
    });
    if (blocked != std::exchange(is_blocked_, blocked))
        blocked_.publish({.blocked = blocked});
}

}  // namespace sluice::client::detail

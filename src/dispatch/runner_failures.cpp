// Messages that fail or are rejected: their count, their consumer's pause, and the signals of both.
#include "client/state/returned_messages.hpp"
#include "dispatch/runner.hpp"

#include <algorithm>

namespace sluice::dispatch::detail {
namespace {

using client::detail::delivery_core;

std::uint32_t count_by_peer(message const& m)
{
    return m.what.attempts() - delivery_core::of(m.what).local_failures.load();
}

return_records::key key_of(message const& m)
{
    return {m.to, client::detail::fingerprint_of(m.what.body(), false)};
}

/// A rollback can still undo an outcome in the open transaction.
bool has_ended(message const& m) { return m.settled || (m.what.answered() && !m.is_returned); }

bool is_rejected(message const& m)
{
    return delivery_core::of(m.what).stated == client::outcome_kind::rejected;
}

bool redelivers_rejected(message const& m)
{
    return delivery_core::of(m.what).link->source().profile().redelivers_rejected;
}

void warn(message const& m, char const* topic, std::string const& text)
{
    auto const& held = delivery_core::of(m.what);
    held.link->warn(topic, ", message " + held.label() + ": " + text);
}

}  // namespace

bool runner::returns_at_rollback(message const& m) const
{
    return !has_ended(m) || (!m.over && answered_in_transaction(m));
}

/// The time that listeners have spent on the messages that a rollback would deliver again.
runner::clock::duration runner::work_at_risk() const
{
    clock::duration sum{};
    for (auto const* it = core_.any_held(); it; it = it->after)
        if (auto const& m = static_cast<message const&>(*it);
            m.at == item::stage::delivered && returns_at_rollback(m))
            sum += m.took;
    return sum;
}

void runner::count_failure(message& m, std::string_view cause)
{
    auto& held = delivery_core::of(m.what);
    ++held.local_failures;
    if (core_.knows(m.to))
        failing_.insert(m.to);
    if (!client::detail::is_reported(++m.failures))
        return;
    auto const source = held.link->refers_to();
    auto const label = held.label();
    client::detail::failure_report const report{
        .source = source, .label = label, .tries = held.attempts(), .cause = cause};
    session_.log(client::log_level::warning, "dispatcher retries", report.line());
}

void runner::before_request(request_kind kind)
{
    if (on_own_thread()) {
        listener_rolled_back_ |= kind == request_kind::rollback;
        if (has_failed_)
            discarded_ = std::max(discarded_, work_at_risk());
    } else if (kind == request_kind::rollback) {
        auto* const m = std::exchange(last_received_, nullptr);
        if (m && m->at == item::stage::delivered && returns_at_rollback(*m))
            count_failure(*m, "the program rolled back after receiving it");
    }
}

void runner::after_listener(message& m, std::optional<std::string> const& thrown)
{
    auto const rolled_back = std::exchange(listener_rolled_back_, false);
    auto const rolls_back = rolled_back || (thrown && options_.rollback_on_exception);
    auto const comes_again = rolls_back ? returns_at_rollback(m) : thrown && !has_ended(m);
    if (comes_again) {
        count_failure(m, thrown ? "the listener threw" + *thrown
                                : "the listener rolled back, or its commit failed");
    } else {
        if (thrown && !options_.on_exception)
            warn(m, "listener exceptions",
                 "the listener threw" + *thrown + "; the message is already settled");
        if (m.failures > 0)
            end_stall(m.to);
    }
    note_rejection(m);

    failure_backoff::failure failure{.of = m.to, .tries = comes_again ? m.failures : 0};
    if (comes_again)
        failure.cost = m.took + std::max(discarded_, work_at_risk());
    discarded_ = {};
    if (thrown)
        observe_connection();
    core_.returned(thrown.has_value());  // `m` may be gone

    if ((comes_again || rolled_back) && core_.knows(failure.of)) {
        failure.is_overtaken = !rolls_back && core_.at() != service::draining;
        has_failed_ = true;
        backoff_.on_failure(failure, clock::now());
        core_.set_paused(failure.of, true);
        review_stalls();
    } else if (has_failed_) {
        backoff_.on_success(failure.of, clock::now());
    }
}

// ---- messages that the peer delivers again

void runner::note_rejection(message& m)
{
    if (!is_rejected(m) || std::exchange(m.is_rejection_noted, true))
        return;
    warn(m, "rejected messages",
         redelivers_rejected(m) ? "it is rejected, but this broker redelivers it until the queue's "
                                  "maximumDeliveryAttempts, or forever if that is not set"
                                : "it is rejected");
    if (!delivery_core::of(m.what).has_transaction)
        remember(m, true);
}

void runner::remember(message const& m, bool as_rejected)
{
    if (!as_rejected || redelivers_rejected(m))
        returns_.remember(key_of(m),
                          {.delivery_count = count_by_peer(m),
                           .attempts = m.what.attempts(),
                           .failures = m.failures,
                           .is_rejected = as_rejected},
                          clock::now());
}

void runner::on_leaving(message& m) noexcept
try {
    if (&m == last_received_)
        last_received_ = nullptr;
    if (core_.closed() || (!m.is_seen && m.failures == 0))
        return;
    note_rejection(m);
    if (!has_ended(m)) {
        if (m.failures > 0)
            remember(m, false);
        return;
    }
    auto const in_transaction = delivery_core::of(m.what).has_transaction.load();
    if (in_transaction && !m.over && core_.at() == service::idle)
        return;  // It leaves before the end of its transaction.
    if (in_transaction && is_rejected(m))
        remember(m, true);
    end_stall(m.to);
} catch (std::bad_alloc const&) {  // Its next delivery counts as a new message.
}

bool runner::screen(item& it)
{
    auto& m = static_cast<message&>(it);
    if (returns_.empty() || m.is_seen || m.failures > 0 || m.settled) [[likely]]
        return true;
    auto const count = count_by_peer(m);
    auto const past = returns_.recall(key_of(m), count, clock::now());
    if (!past)
        return true;
    if (past->is_rejected) {
        std::ignore = m.what.try_reject();
        return false;
    }
    m.failures = past->failures;
    delivery_core::of(m.what).local_failures = past->attempts - std::min(past->attempts, count);
    return true;
}

// ---- receiver_counters::stalled

/// Without credit, messages may wait in the queue. During a pause, they may be on their way back.
void runner::review_stalls()
{
    if (core_.at() != service::idle || core_.in_hand())
        return;
    for (auto const id : failing_) {
        auto const holds_up = core_.waiting(id) > (core_.credit(id) > 0 ? 1U : 0U);
        if (holds_up || !backoff_.is_paused(id))
            client::detail::receiver_core::of(link_of(id)).set_stalled(holds_up);
    }
}

void runner::end_stall(consumer_id id)
{
    if (!failing_.empty() && failing_.erase(id) > 0)
        client::detail::receiver_core::of(link_of(id)).set_stalled(false);
}

}  // namespace sluice::dispatch::detail

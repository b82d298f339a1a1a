// Messages that fail or are rejected: their count, their consumer's pause, and the signals of both.
#include "dispatch/runner.hpp"

#include <algorithm>

namespace sluice::dispatch::detail {
namespace {

using client::detail::delivery_core;

/// Each consumer has its own count of a message.
client::detail::message_identity identify(message const& m)
{
    constexpr std::uint64_t odd_multiplier = 0x9e37'79b9'7f4a'7c15;
    auto const peer = client::detail::profile_of(delivery_core::of(m.what).link->core().remote());
    auto identity = client::detail::identity_of(m.what.body(), peer);
    identity.fingerprint += m.to * odd_multiplier;
    return identity;
}

/// A rollback can still undo an outcome in the open transaction.
bool has_ended(message const& m) { return m.settled || (m.what.answered() && !m.is_returned); }

bool is_rejected(message const& m)
{
    return delivery_core::of(m.what).stated == client::outcome_kind::rejected;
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
    if (client::detail::is_reported(++m.failures))
        held.link->log().on_failure({.label = held.label(),
                                     .failures = m.failures,
                                     .tries = held.attempts(),
                                     .cause = cause},
                                    io::read_clock());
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
            delivery_core::of(m.what).link->warn("listener exceptions",
                                                 ", message " + delivery_core::of(m.what).label()
                                                     + ": the listener threw" + *thrown
                                                     + "; the message is already settled");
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
    auto const& held = delivery_core::of(m.what);
    held.link->log().on_rejection(held.label(), "the program called reject()",
                                  held.link->source().profile().redelivers_rejected,
                                  io::read_clock());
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
            returned_.remember(identify(m), {.attempts = m.what.attempts(), .failures = m.failures},
                               io::read_clock());
        return;
    }
    auto const in_transaction = delivery_core::of(m.what).has_transaction.load();
    if (in_transaction && !m.over && core_.at() == service::idle)
        return;  // It leaves before the end of its transaction.
    end_stall(m.to);
} catch (std::bad_alloc const&) {  // Its next delivery counts as a new message.
}

void runner::on_next(item& it)
{
    auto& m = static_cast<message&>(it);
    if (returned_.empty() || m.is_seen || m.failures > 0 || m.settled) [[likely]]
        return;
    if (auto const past = returned_.recall(identify(m), io::read_clock())) {
        m.failures = past->failures;
        delivery_core::of(m.what).raise_attempts_to(past->attempts);
    }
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
            client::detail::receiver_core::of(link_of(id))
                .set_stalls_at(holds_up ? io::clock_time{} : client::detail::never_due);
    }
}

void runner::end_stall(consumer_id id)
{
    if (!failing_.empty() && failing_.erase(id) > 0)
        client::detail::receiver_core::of(link_of(id)).set_stalls_at(client::detail::never_due);
}

}  // namespace sluice::dispatch::detail

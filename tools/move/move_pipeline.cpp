// The I/O of a move.
#include "tools/move/move_pipeline.hpp"

#include "azure/lock_keeper.hpp"
#include "client/driver/receiving/give_back.hpp"
#include "client/state/returned_messages.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/plain_text.hpp"

#include <boost/asio/bind_executor.hpp>

#include <utility>

namespace sluice::tools {
namespace {

bool is_by_peer(client::failure_ptr const& why)
{
    return why
           && (why->code == error::connection_closed_by_peer
               || why->error.condition == "amqp:connection:forced");
}

}  // namespace

move_pipeline::move_pipeline(boost::asio::io_context& context, source from,
                             source_inspector inspector, move_target& to, move_limits limits)
    : executor_{context.get_executor()},
      from_{std::move(from)},
      inspector_{std::move(inspector)},
      to_{to},
      plan_{limits, from_.traits, clock::now()},
      changes_{from_.connection.state_changes()},
      detaches_{from_.receiver.detached()}
{
    to_.on_done([this](move_target::item const& sent, send_result result, std::string const& why) {
        auto const& d = sent.delivery;
        plan_.on_outcome(sent.ticket, result, clock::now(),
                         [&] { return d.settled() || !d.try_accept(); });
        if (result != send_result::stored) {
            fail("target: " + why);
            refused_.push_back(d);
        }
    });
}

void move_pipeline::advance()
{
    if (!plan_.verdict()) {
        watch_source();
        if (auto const why = to_.error(); why && plan_.in_flight() == 0 && !may_be_done(why))
            fail("target: " + why->text);
        receive();
        while (carry_out(plan_.next(clock::now()))) receive();
    }
    if (plan_.verdict())
        withdraw_credit();
    to_.flush();
}

/// A target may close once it has all messages. If the source has another, that send fails.
bool move_pipeline::may_be_done(client::failure_ptr const& target_end) const
{
    return plan_.has_moved_count() ? target_end->error.empty()
                                   : plan_.ends_when_empty() && is_orderly_end(target_end);
}

/// @returns whether the link was lost since the last call
bool move_pipeline::watch_losses()
{
    auto lost = false;
    auto const on_lost = [&](bool by_peer) {
        lost = true;
        to_.on_source_lost();
        // A message that was cut in the middle has used up credit.
        from_.receiver.set_credit(plan_.on_source_lost(by_peer, clock::now()));
    };
    while (detaches_.try_next()) on_lost(true);
    while (auto const change = changes_.try_next()) {
        plan_.on_connection(change->state == client::connection_state::open);
        if (change->state == client::connection_state::recovering)
            on_lost(is_by_peer(change->why));
    }
    return lost;
}

/// @returns as watch_losses()
bool move_pipeline::watch_source()
{
    if (auto const why = from_.receiver.error())
        fail("source: " + why->text);
    auto const traffic =
        from_.session.counters().transfers_received + from_.receiver.counters().messages;
    if (std::exchange(traffic_, traffic) != traffic)
        plan_.on_traffic(clock::now());
    return watch_losses();
}

void move_pipeline::receive()
{
    constexpr std::chrono::milliseconds tick{25};
    if (receiving_)
        return;
    while (plan_.can_take()) {
        auto d = from_.receiver.try_receive();
        if (!d)
            break;
        take(std::move(d));
    }
    if (!plan_.can_take())
        return;
    if (auto const code = std::exchange(drained_, std::nullopt))
        plan_.on_drained(!*code, clock::now());
    receiving_ = true;
    auto on_received = [this](client::error_code code, client::delivery d) {
        receiving_ = false;
        if (!code && !plan_.verdict())
            take(std::move(d));
        else if (!code)
            refused_.push_back(std::move(d));
    };
    from_.receiver.async_receive(tick, boost::asio::bind_executor(executor_, on_received));
}

void move_pipeline::take(client::delivery d)
{
    using client::detail::fingerprint_of;
    try {
        inspector_.on_taken(d.body());
    } catch (std::runtime_error const& e) {
        refused_.push_back(std::move(d));
        return fail("source: " + plain_text(e));
    }
    // Service Bus would deliver a message again while it waits for a slow target.
    if (!std::exchange(has_taken_, true) && azure::detail::is_locked(d.tag(), d.body()))
        locks_ =
            azure::detail::keep_locks(from_.connection, from_.receiver, std::chrono::seconds{30});
    if (plan_.watches_priorities())
        plan_.on_priority(priority_of(d.body()));
    std::uint64_t fingerprint = 0;
    if (from_.traits.reconnects) {
        watch_losses();  // The plan has to know of a loss before it sees a redelivery.
        fingerprint = fingerprint_of(d.body(), from_.keeps_annotations);
    }
    if (plan_.loops().is_active())
        plan_.loops().on_taken(listing_fingerprint(d.body()));
    auto const ticket = plan_.on_delivery(d.body().size(), fingerprint, clock::now());
    to_.send({std::move(d), ticket});
}

bool move_pipeline::carry_out(move_plan::action action)
{
    using kind = move_plan::action::kind;
    if (action.what == kind::grant) {
        from_.receiver.add_credit(action.credit);
    } else if (action.what == kind::drain) {
        from_.receiver.async_drain(boost::asio::bind_executor(
            executor_, [this](client::error_code code) { drained_ = code; }));
    } else if (action.what != kind::none) {
        auto const report = inspector_.report(action.what == kind::count);
        if (watch_source())
            return false;
        plan_.on_report(report, clock::now());
        if (plan_.verdict() && report.answered && !report.is_estimate)
            remaining_ = report.ready;
        has_seen_more_ = plan_.verdict() && report.is_estimate && report.ready > 0u;
    }
    return action.what != kind::none;
}

void move_pipeline::fail(std::string what)
{
    plan_.on_failure();
    if (problem_.empty())
        problem_ = std::move(what);
}

void move_pipeline::withdraw_credit()
{
    if (!std::exchange(withdrawn_, true))
        from_.receiver.set_credit(0);
}

void move_pipeline::confirm_end()
{
    if (plan_.ran_dry() && inspector_.may_hide_messages())
        plan_.on_unsearched();
    else if (plan_.ran_dry() && plan_.verdict() == move_verdict::complete && has_seen_more_
             && inspector_.may_have_backlog())
        fail("source: messages from before the move may be left, because this broker shows only "
             "the start of a queue (maxBrowsePageSize); run the command again, or give --timeout");
}

void move_pipeline::release_source()
{
    withdraw_credit();
    locks_.reset();
    for (auto const& d : refused_)
        client::detail::give_back(d, client::detail::return_cause::link_end);
    refused_.clear();
}

}  // namespace sluice::tools

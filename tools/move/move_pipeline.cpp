// The I/O of a move.
#include "tools/move/move_pipeline.hpp"

#include "client/driver/receiving/give_back.hpp"
#include "client/state/returned_messages.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/plain_text.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/post.hpp>

#include <utility>

namespace sluice::tools {

move_pipeline::move_pipeline(boost::asio::io_context& context, source from,
                             source_inspector inspector, move_target& to, move_limits limits)
    : executor_{context.get_executor()},
      from_{std::move(from)},
      inspector_{std::move(inspector)},
      to_{to},
      plan_{limits, from_.traits, clock::now()},
      outages_{from_.connection},
      detaches_{from_.receiver.detached()}
{
    to_.on_done([this](move_target::item const& sent, send_result result, std::string const& why) {
        on_sent(sent, result, why);
    });
}

void move_pipeline::on_sent(move_target::item const& sent, send_result result,
                            std::string const& why)
{
    auto const& d = sent.delivery;
    if (result == send_result::stored && service_bus_)
        return accept_confirmed(sent);
    auto const accept = [&] { return d.settled() || !d.try_accept(); };
    plan_.on_outcome(sent.ticket, result, clock::now(), accept);
    if (result == send_result::stored)
        return;
    fail("target: " + why);
    refused_.push_back(d);
}

/// The message stays in flight until the source has answered.
void move_pipeline::accept_confirmed(move_target::item const& sent)
{
    auto done = [this, executor = executor_, ticket = sent.ticket](std::string const& fault) {
        boost::asio::post(executor, [this, ticket, fault] {
            plan_.on_outcome(ticket, send_result::stored, clock::now(),
                             [&] { return fault.empty(); });
            if (unconfirmed_.empty())
                unconfirmed_ = fault;
        });
    };
    service_bus_->accept(sent.delivery, std::move(done));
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
    auto const before = std::exchange(outage_, outages_.poll());
    plan_.on_connection(!outage_.is_reconnecting);
    auto lost = outage_.losses != before.losses;
    while (detaches_.try_next()) lost = true;
    if (!lost)
        return false;
    to_.on_source_lost();
    std::erase_if(refused_, [](auto const& d) { return d.stale(); });
    plan_.on_source_lost(outage_.cuts == before.cuts, clock::now());
    return true;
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
    receiving_ = true;
    auto const asks = plan_.begin_receive();
    auto on_received = [this, asks](client::error_code code, client::delivery d) {
        receiving_ = false;
        if (d && !plan_.verdict())
            take(std::move(d));
        else if (d)
            refused_.push_back(std::move(d));
        else if (asks && (!code || code == error::timed_out || code == error::precondition_failed)
                 && !from_.receiver.error())
            plan_.on_empty(code != error::timed_out);  // The inspector looks for hidden messages.
    };
    auto token = boost::asio::bind_cancellation_slot(
        cancel_.slot(), boost::asio::bind_executor(executor_, on_received));
    if (asks)
        from_.receiver.async_receive_unless_empty(client::no_timeout, std::move(token));
    else
        from_.receiver.async_receive(tick, std::move(token));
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
    if (!std::exchange(has_taken_, true) && service_bus_source::is_locked(d, d.body()))
        service_bus_.emplace(from_.connection, from_.receiver);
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
    if (std::exchange(withdrawn_, true))
        return;
    if (receiving_)
        cancel_.emit(boost::asio::cancellation_type::terminal);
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
    service_bus_.reset();
    for (auto const& d : refused_)
        client::detail::give_back(d, client::detail::return_cause::link_end);
    refused_.clear();
}

}  // namespace sluice::tools

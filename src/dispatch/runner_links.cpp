// What the dispatcher's decisions mean for receivers, deliveries and the transaction.
#include "client/driver/receiver_core.hpp"
#include "dispatch/link_register.hpp"
#include "dispatch/redelivery_policy.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>

namespace sluice::dispatch::detail {

using client::detail::receiver_core;
using client::detail::return_cause;

void runner::set_credit(consumer_id of, std::uint32_t credit)
{
    places_.at(of)->receiver.set_credit(credit);
}

void runner::add_credit(consumer_id of, std::uint32_t more)
{
    places_.at(of)->receiver.add_credit(more);
}

// ---- drain

/// What is on its way comes to the handler, which finds no such consumer: it goes back in its order
/// before the consumer gets credit again, on whichever link and by whichever dispatcher.
void runner::stop(consumer_id of)
{
    auto const& p = places_.at(of);
    auto const link = link_register::of_all().leave(*p);
    backoff_.reset(of);
    stopping_.push_back({link, clock::now()});
    link.async_drain([self = weak_from_this(), p, link](client::error_code why) {
        std::vector<client::delivery> left;
        link.on_message({});
        while (auto d = link.try_receive()) left.push_back(std::move(d));
        if (why && !link.error())
            link.set_credit(0);  // not drained: it is no part of what is granted next
        if (auto const r = self.lock())
            r->on_stopped(link, std::move(left));
        else
            for (auto const& d : left) give_back(d);
        // Only then: who registers from now on gets credit at once.
        for (auto const& n : link_register::of_all().on_quiet(p, link))
            n.owner->on_ready(n.who, n.id);
    });
}

void runner::give_back(client::delivery const& d)
{
    client::detail::give_back(d, return_cause::unwanted);
}

void runner::on_stopped(client::receiver const& link, std::vector<client::delivery> left)
{
    auto const l = hold();
    guarded([&] {
        for (auto& d : left) take_in(nullptr, std::move(d));
        stopping_.erase(std::find_if(stopping_.begin(), stopping_.end(),
                                     [&](stopped_link const& s) { return s.link == link; }));
        core_.stopped();
    });
    wake();
    changed_.notify_all();
}

void runner::on_ready(std::shared_ptr<place> const& p, consumer_id id)
{
    auto const l = hold();
    auto const at = places_.find(id);
    if (at == places_.end() || at->second != p)
        return;
    guarded([&] {
        while (auto d = p->receiver.try_receive()) take_in(p, std::move(d));
        listen(*p);
        core_.ready(id);
    });
    wake();
    changed_.notify_all();
}

/// A peer that does not answer: without credit the link counts as quiet.
void runner::give_up_stops()
{
    for (auto& s : stopping_)
        if (clock::now() >= s.since + options_.drain_timeout && !std::exchange(s.given_up, true))
            s.link.set_credit(0);
}

void runner::drain(consumer_id of)
{
    auto const& p = places_.at(of);
    p->echo_asked = p->stand_in_asked = p->has_stand_in = false;
    draining_since_ = clock::now();
    auto done = [self = weak_from_this(), p, round = ++p->round](client::error_code why) {
        if (auto const r = self.lock())
            r->on_drained(p, round, why);
    };
    // The echo that follows a refusal serves every kind of queue.
    if (client::detail::profile_of(receiver_core::of(p->receiver).core().remote()).fails_on_drain
        && !p->receiver.error())
        return boost::asio::post(session_.get_executor(),
                                 [done] { done(make_error_code(error::invalid_state)); });
    p->receiver.async_drain(std::move(done));
}

/// On the session's queue, where its receivers' handlers run: none is running, but the receiver may
/// have messages that its handler has not seen.
void runner::on_drained(std::shared_ptr<place> const& p, std::uint64_t round, std::error_code why)
{
    auto const l = hold();
    if (core_.at() != service::draining || p->round != round || !places_.contains(p->id))
        return;
    if (why == error::operation_aborted)
        return;  // by our own credit 0: the echo's answer counts
    if ((why == error::timed_out || why == error::invalid_state) && !p->echo_asked) {
        draining_since_ = clock::now() - options_.drain_timeout;
        return give_up_drains();
    }
    guarded([&] {
        p->receiver.on_message({});
        while (auto d = p->receiver.try_receive()) take_in(p, std::move(d));
        listen(*p);
        if (!open_stand_in(p))
            core_.drained(p->id);
        look_around();
    });
    wake();
    changed_.notify_all();
}

/// Where a release can lose messages, a close returns them by a detach. An application that keeps
/// the receiver may rely on its link, as the owner of an exclusive queue does.
/// @returns whether the close has to wait for on_stand_in()
bool runner::open_stand_in(std::shared_ptr<place> const& p)
{
    if (!core_.is_closing() || core_.waiting(p->id) == 0 || std::exchange(p->stand_in_asked, true))
        return false;
    auto const options = receiver_core::of(p->receiver).stand_in_options();
    if (!options)
        return false;
    if (!receiver_core::is_only_handle(p->receiver)) {
        session_.log(
            client::log_level::warning, "dispatcher close",
            "a closing dispatcher releases the prefetch of a receiver that is still in use, "
            "and a last-value or non-destructive queue can lose or double it; close the receiver "
            "first");
        return false;
    }
    session_.async_open_receiver(options->source.address, *options,
                                 [self = weak_from_this(), p, round = p->round](
                                     client::error_code why, client::receiver const& opened) {
                                     if (auto const r = self.lock())
                                         r->on_stand_in(p, round,
                                                        why ? client::receiver{} : opened);
                                 });
    return true;
}

void runner::on_stand_in(std::shared_ptr<place> const& p, std::uint64_t round,
                         client::receiver opened)
{
    if (auto const l = hold();
        opened && core_.at() == service::draining && p->round == round && places_.contains(p->id))
        p->has_stand_in = guarded(
            [&] { receiver_core::of(p->receiver).keep_until_reattached(std::move(opened)); });
    on_drained(p, round, {});
}

/// Where a peer does not answer a drain: no credit, and its next flow says that it knows.
void runner::give_up_drains()
{
    if (clock::now() < draining_since_ + options_.drain_timeout)
        return;
    auto const flows = session_.counters().flows_received;
    for (auto const& [id, p] : places_) {
        if (core_.quiet_link(id))
            continue;
        if (!p->echo_asked) {
            p->echo_asked = true;
            p->flows_before = flows;
            p->receiver.set_credit(0);
            p->receiver.request_flow(true);
        } else if (flows > p->flows_before) {
            // A call that completes on the session's queue, with an error, since there is a
            // handler.
            p->receiver.async_receive([self = weak_from_this(), p = p, round = p->round](
                                          client::error_code, client::delivery const&) {
                if (auto const r = self.lock())
                    r->on_drained(p, round, {});
            });
        }
    }
}

// ---- the transaction

void runner::discharge(bool fail)
{
    auto done = [self = weak_from_this(), round = ++exchange_](client::error_code why) {
        if (auto const r = self.lock())
            r->on_discharged(round, why);
    };
    if (!transaction_) {
        if (!fail)
            text_ = "no transaction is open because the last declare failed";
        auto const code = fail ? std::error_code{} : make_error_code(error::invalid_state);
        return boost::asio::post(session_.get_executor(),
                                 [done = std::move(done), code] { done(code); });
    }
    if (std::exchange(lost_, false) && !fail) {
        text_ = "the transaction was rolled back: the link of a message received in it was lost";
        auto const code = make_error_code(error::transaction_rolled_back);
        return transaction_.async_rollback(
            [done = std::move(done), code](client::error_code) { done(code); });
    }
    if (fail)
        transaction_.async_rollback(std::move(done));
    else
        transaction_.async_commit(std::move(done));
}

void runner::on_discharged(std::uint64_t round, std::error_code why)
{
    auto const l = hold();
    if (exchange_ != round)
        return;
    if (auto const said = transaction_ ? transaction_.error() : nullptr; why && said)
        text_ = said->text;
    transaction_ = {};
    guarded([&] { core_.discharged(why); });
    wake();
    changed_.notify_all();
}

void runner::declare()
{
    session_.async_begin_transaction([self = weak_from_this(), round = ++exchange_](
                                         client::error_code why, client::transaction const& t) {
        if (auto const r = self.lock())
            r->on_declared(round, why, t);
    });
}

void runner::on_declared(std::uint64_t round, std::error_code why, client::transaction t)
{
    auto const l = hold();
    if (exchange_ != round)
        return;
    if (why)
        text_ = "cannot declare a transaction: " + why.message();
    else
        transaction_ = std::move(t);
    guarded([&] { core_.declared(why); });
    wake();
    changed_.notify_all();
}

// ---- answers

return_cause runner::cause_of_release(message const& m) const
{
    auto const& handlers = client::detail::delivery_core::of(m.what).link->handlers();
    if (handlers->is_closed())
        return return_cause::link_end;
    auto const at = places_.find(m.to);
    auto const is_held =
        at != places_.end() && at->second->handlers == handlers && at->second->has_stand_in;
    return core_.is_closing() && is_held ? return_cause::reader_end : return_cause::unwanted;
}

void runner::tell(item& it, answer a)
{
    auto const& d = static_cast<message&>(it).what;
    if (d.settled() || d.answered())
        return;
    if (a == answer::release || a == answer::fail) {
        warn_if_skipped(d);
        warn_if_unsafe(static_cast<message&>(it));
    }
    try {
        switch (a) {
        case answer::accept: return d.accept();
        case answer::release:
            client::detail::give_back(d, cause_of_release(static_cast<message&>(it)));
            return;
        case answer::fail: client::detail::give_back(d, return_cause::failure); return;
        case answer::clear: return d.answer({});
        case answer::retire: return transaction_ ? transaction_.accept(d) : void();
        case answer::retire_failed:
            return !transaction_ ? void()
                   : it.modified_offered && client::detail::return_facts_of(d).source.takes_modified
                       ? transaction_.modify(d, {.delivery_failed = true})
                       : transaction_.release(d);
        }
    } catch (boost::system::system_error const& e) {
        // Its user was faster, or its link is gone and the peer has it again: committed without it,
        // the rest of its transaction would be done twice.
        lost_ = lost_ || (a == answer::retire && e.code() == error::stale_delivery);
    }
}

/// A rollback has to count a delivery and keep the order, so it cannot take the safe way by
/// default.
void runner::warn_if_unsafe(message const& returned)
{
    if (warned_of_rollback_ || close_requested_ || core_.at() == service::idle || !returned.from
        || returned.from->options.redeliver != redelivery::automatic
        || !client::detail::return_facts_of(returned.what).source.release_can_lose)
        return;
    warned_of_rollback_ = true;
    session_.log(client::log_level::warning, "dispatcher rollback",
                 "a rollback returns messages to the broker, and a last-value or non-destructive "
                 "queue can lose or double them; set consumer_options::redeliver to local for such "
                 "a queue, and to by_peer for others");
}

void runner::warn_if_skipped(client::delivery const& returned) const
{
    if (close_requested_)
        return;
    auto const facts = client::detail::return_facts_of(returned);
    if (auto const offset = facts.message.stream_offset; offset && facts.is_from_log())
        session_.log(client::log_level::warning, "stream skipped",
                     "a dispatcher returned the message at offset " + std::to_string(*offset)
                         + " to a stream, which does not redeliver; open a receiver at that offset "
                           "to read it");
}

bool runner::keeps_after_rollback(item const& it) const
{
    auto const& m = static_cast<message const&>(it);
    return is_kept_after_rollback(m.from->options.redeliver, m.what);
}

bool runner::keeps_after_failure(item const& it) const
{
    auto const& m = static_cast<message const&>(it);
    return is_kept_after_failure(m.from->options.redeliver, m.what);
}

bool runner::answered(item const& it) const
{
    return static_cast<message const&>(it).what.answered();
}

void runner::end_session()
{
    session_.async_end([](client::error_code) {});
}

}  // namespace sluice::dispatch::detail

// What the dispatcher's decisions mean for receivers, deliveries and the transaction.
#include "client/driver/transaction_core.hpp"
#include "client/state/returned_messages.hpp"
#include "dispatch/lane_token.hpp"
#include "dispatch/link_register.hpp"
#include "dispatch/redelivery_policy.hpp"

#include <algorithm>

namespace sluice::dispatch::detail {

using client::detail::delivery_core;
using client::detail::link_news;
using client::detail::receiver_core;
using client::detail::return_cause;
using client::detail::transaction_core;

template <class Step>
auto runner::event(Step step)
{
    return [self = weak_from_this(), step = std::move(step)](auto const&... results) {
        auto const r = self.lock();
        if (!r)
            return;
        auto const l = r->hold();
        if (r->core_.closed())
            return;
        r->guarded([&] {
            r->observe_connection();
            step(*r, results...);
            r->look_around();
        });
        r->wake();
        r->changed_.notify_all();
    };
}

// ---- links

client::receiver const& runner::link_of(consumer_id id) const
{
    auto const at = places_.find(id);
    return at == places_.end() ? removed_.at(id).link : at->second->receiver;
}

void runner::set_credit(consumer_id of, std::uint32_t credit) { link_of(of).set_credit(credit); }

void runner::add_credit(consumer_id of, std::uint32_t more) { link_of(of).add_credit(more); }

void runner::watch(consumer_id id)
{
    listen(id);
    auto& link = receiver_core::of(link_of(id));
    auto on_event = event([id, of = &link](runner& r, link_news what) {
        what == link_news::attached ? r.on_attached(of) : r.on_news(id, what);
    });
    link.watch([queue = lane_->queue, on_event](link_news what) {
        queue->post(std::bind_front(on_event, what));
    });
}

/// It concerns every consumer of the link, also one that waits to take it over.
void runner::on_attached(receiver_core const* link)
{
    for (auto const& [id, removed] : removed_)
        if (&receiver_core::of(removed.link) == link)
            core_.link_restored(id);
    for (auto const& [id, p] : places_)
        if (&receiver_core::of(p->receiver) == link)
            core_.link_restored(id);
}

void runner::on_news(consumer_id id, link_news what)
{
    if (what == link_news::resumed)
        return core_.delivery_resumed(id);
    collect(id);
    core_.echoed(id);
}

/// Runs in the lane. No handler is running, but the receiver may have messages that its handler has
/// not seen.
void runner::collect(consumer_id id)
{
    if (!core_.is_stopping(id))
        return;
    link_of(id).on_message({});
    take_unseen(id);
    listen(id);
}

void runner::drain(consumer_id of, std::uint64_t round)
{
    auto done = event([of, round](runner& r, client::error_code why) {
        if (!r.core_.is_stopping(of))
            return;
        if (why == error::timed_out && !r.link_of(of).error()
            && needs_repeated_drains(r.link_of(of)))
            return r.drain(of, round);
        r.collect(of);
        r.core_.drained(of, round, !why || r.link_of(of).error());
    });
    auto const& link = link_of(of);
    // The echo that follows a refusal serves every kind of queue.
    if (client::detail::profile_of(receiver_core::of(link).core().remote()).fails_on_drain)
        return lane_->queue->post([done] { done(make_error_code(error::invalid_state)); });
    client::detail::initiate<>(link.get_executor(), in_lane{session_, lane_, std::move(done)},
                               [link](auto r) {
                                   receiver_core::of(link).credit().start_drain(
                                       client::detail::drain_purpose::withdraw, std::move(r));
                               });
}

void runner::ask_for_echo(consumer_id of)
{
    // Such a peer ignores an echo and never confirms a lower credit, so its drain has to go on.
    if (needs_repeated_drains(link_of(of)))
        return;
    link_of(of).set_credit(0);
    link_of(of).request_flow(true);
}

bool runner::returns_by_detach(consumer_id of) const
{
    auto const& end = receiver_core::of(link_of(of)).end();
    return end.reattaches_alone() || end.stand_in_options().has_value();
}

bool runner::open_stand_in(consumer_id of)
{
    auto const& link = link_of(of);
    auto done = event([of](runner& r, client::error_code why, client::receiver const& opened) {
        if (!why && r.place_of(of))
            r.stand_ins_[of] = opened;
        r.core_.stand_in_opened(of, !why);
    });
    if (receiver_core::of(link).end().reattaches_alone()) {
        lane_->queue->post([done] { done(client::error_code{}, client::receiver{}); });
        return true;
    }
    auto const options = receiver_core::of(link).end().stand_in_options();
    if (!options || link.error())
        return false;
    session_.async_open_receiver(options->source.address, *options,
                                 in_lane{session_, lane_, std::move(done)});
    return true;
}

void runner::reattach(consumer_id of)
{
    receiver_core::of(link_of(of)).end().reattach_beside(stand_ins_.at(of));
    stand_ins_.erase(of);
}

void runner::give_back(client::delivery const& d)
{
    client::detail::give_back(d, return_cause::unwanted);
}

void runner::hand_back(consumer_id of)
{
    auto& removed = removed_.at(of);
    if (!std::exchange(removed.is_in_register, false))
        return;
    removed.link.on_message({});
    while (auto const d = removed.link.try_receive())
        if (!keep_if_from_log(*removed.who, d))
            give_back(d);
    for (auto& next : link_register::of_all().on_quiet(removed.who, removed.link)) {
        next.owner->lane_->queue->post(
            next.owner->event([id = next.id](runner& r) { r.on_ready(id); }));
        gone_.push_back(std::move(next.who));
    }
}

void runner::forget(consumer_id of)
{
    gone_.push_back(removed_.at(of).who);
    removed_.erase(of);
    stand_ins_.erase(of);
}

std::vector<consumer_id> runner::removed_from(client::receiver const& link) const
{
    std::vector<consumer_id> out;
    for (auto const& [id, removed] : removed_)
        if (removed.link == link)
            out.push_back(id);
    return out;
}

void runner::on_ready(consumer_id id)
{
    if (!core_.knows(id))
        return;
    for (auto const removed : removed_from(link_of(id))) core_.adopt(id, removed);
    take_in_unread(id);
    take_unseen(id);
    watch(id);
    core_.ready(id);
}

void runner::reassign(item& it)
{
    auto& m = static_cast<message&>(it);
    if (!m.called)
        m.called = m.from;
    m.from = place_of(it.to);
}

// ---- the transaction

bool runner::prepare_commit()
{
    text_ = "the peer has not answered the commit";
    auto& posts = *transaction_core::of(transaction_).posts();
    posts.on_commit();
    return !posts.failed();
}

/// The commit would wait for the same outcomes, so this costs no round trip.
bool runner::await_sends()
{
    auto look = event([](runner&) {});  // Each event ends with review_sends().
    if (!transaction_core::of(transaction_).posts()->when_none(
            [queue = lane_->queue, look] { queue->post(look); }))
        return false;
    awaits_sends_since_ = awaits_sends_since_.value_or(clock::now());
    return true;
}

/// Ends that wait when the commit's own would end.
void runner::review_sends()
{
    if (!awaits_sends_since_)
        return;
    auto const& of = transaction_core::of(transaction_);
    auto& posts = *of.posts();
    auto const waited = std::chrono::floor<milliseconds>(clock::now() - *awaits_sends_since_);
    if (auto const lost = of.why_lost())
        posts.doom(lost);
    else if (auto const sends = posts.count(); sends > 0 && waited >= of.timeout())
        posts.doom(client::detail::make_failure(
            error::transaction_rolled_back, "the commit was given up while " + std::to_string(sends)
                                                + " sends in it waited for their outcome"));
    if (!posts.failed() && await_sends())
        return;
    posts.when_none(nullptr);
    awaits_sends_since_.reset();
    core_.sends_ended();
}

bool runner::retire(item& it)
try {
    transaction_.accept(static_cast<message&>(it).what);
    return true;
} catch (boost::system::system_error const& e) {
    if (e.code() == error::already_settled)  // The application was faster.
        return true;
    transaction_core::of(transaction_)
        .posts()
        ->doom(client::detail::make_failure(std::error_code{e.code()}, e.what()));
    return false;
}

void runner::doom()
{
    text_ = "the transaction, or the link of a message received in it, was lost; or a listener's "
            "exception has rolled back a part of its work";
    auto& doomed = transaction_core::of(transaction_);
    doomed.posts()->doom(client::detail::make_failure(error::transaction_rolled_back, text_));
    // Unless a discharge follows, this sets its error().
    if (auto const& current = core_.transaction();
        !current.is_open() && current.at() != current_transaction::state::discharging)
        doomed.start_discharge(false, nullptr);
}

auto runner::on_declared()
{
    return event([](runner& r, client::error_code why, client::transaction const& declared) {
        if (!why) {
            r.transaction_ = declared;
        } else if (r.core_.connected() && !r.session_.error()) {
            auto const text = "cannot declare a transaction: " + why.message();
            r.session_.log(client::log_level::warning, "dispatcher declare", text);
            if (r.text_.empty())
                r.text_ = text;
        }
        r.core_.declared(why);
    });
}

void runner::declare()
{
    session_.async_begin_transaction(in_lane{session_, lane_, on_declared()});
}

/// The declare follows the discharge on the wire, so its answer also proves that the peer has
/// processed the rollback of a failed commit.
void runner::discharge(current_transaction::ending how)
{
    if (how != current_transaction::ending::close)
        transaction_core::of(transaction_)
            .posts()
            ->when_closed([session = session_, lane = lane_, declared = on_declared()] {
                session.async_begin_transaction(in_lane{session, lane, declared});
            });
    auto done = event([discharged = transaction_](runner& r, client::error_code why) {
        auto const said = discharged.error();
        r.text_ = why && said ? said->text : std::string{};
        r.core_.discharged(why);
    });
    if (how == current_transaction::ending::commit)
        transaction_.async_commit(in_lane{session_, lane_, std::move(done)});
    else
        transaction_.async_rollback(in_lane{session_, lane_, std::move(done)});
}

// ---- answers

void runner::tell(item& it, answer a)
{
    auto& m = static_cast<message&>(it);
    auto const& d = m.what;
    m.is_returned |=
        a != answer::accept && (!d.answered() || delivery_core::of(d).has_transaction);
    if (d.settled() || d.answered())
        return;
    if (a == answer::accept) {
        std::ignore = d.try_accept();  // The peer redelivers a stale one.
        return;
    }
    if (a == answer::clear) {
        std::ignore = delivery_core::of(d).answer(client::outcome_kind::unknown, {});
        return;
    }
    auto const link_ends = a == answer::leave || delivery_core::of(d).link->handlers()->is_closed();
    if (!link_ends && m.from && keep_if_from_log(*m.from, d))
        return;
    client::detail::give_back(d, a == answer::fail ? return_cause::failure
                                 : link_ends       ? return_cause::link_end
                                                   : return_cause::unwanted);
}

/// A peer that keeps a link reserves its prefetch, so newer messages would overtake those.
bool runner::peer_keeps_links() const
{
    auto const is_kept = [](client::receiver const& link) {
        return !client::detail::loss_returns_messages(receiver_core::of(link));
    };
    return std::ranges::any_of(places_, [&](auto const& p) { return is_kept(p.second->receiver); })
           || std::ranges::any_of(removed_, [&](auto const& r) { return is_kept(r.second.link); });
}

validity runner::validity_of(item const& it) const
{
    auto const& d = static_cast<message const&>(it).what;
    auto const& held = delivery_core::of(d);
    if (held.away.load(std::memory_order_acquire))
        return validity::away;
    if (!held.stale.load(std::memory_order_acquire) || d.settled()) [[likely]]
        return validity::valid;
    return options_.mode != acknowledge::transacted && is_last_copy(d) ? validity::valid
                                                                       : validity::stale;
}

std::uint64_t runner::fingerprint(item const& it) const
{
    return client::detail::fingerprint_of(static_cast<message const&>(it).what.body(), false);
}

bool runner::keeps(item const& it) const
{
    auto const& m = static_cast<message const&>(it);
    return is_kept(m.from->options.redeliver, m.what, it.at == item::stage::waiting);
}

bool runner::answered(item const& it) const
{
    return static_cast<message const&>(it).what.answered();
}

bool runner::answered_in_transaction(item const& it) const
{
    auto const& held = delivery_core::of(static_cast<message const&>(it).what);
    return held.has_transaction.load(std::memory_order_acquire) && transaction_
           && held.transaction == transaction_core::of(transaction_).posts();
}

/// The client may hold the other outcomes of a transaction back until its commit.
bool runner::outlasts_detach(item const& it) const
{
    auto const& held = delivery_core::of(static_cast<message const&>(it).what);
    return answered_in_transaction(it) ? held.stated == client::outcome_kind::accepted
                                       : answered(it);
}

void runner::end_session()
{
    session_.async_end([](client::error_code) {});
}

}  // namespace sluice::dispatch::detail

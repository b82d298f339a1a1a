// Outcomes, settlement and resumption.
#include "client/driver/receiving/unsettled_deliveries.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/state/transacted_end.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/writer.hpp>

namespace sluice::client::detail {
namespace {

/// @returns false for what is no outcome
bool shorten(delivery_state& outcome)
{
    constexpr std::size_t condition_most = 128;
    if (auto* const r = std::get_if<rejected>(&outcome)) {
        if (r->error && r->error->condition.text.size() <= condition_most)
            r->error = error_view{.condition = r->error->condition};
        else
            r->error.reset();
        return true;
    }
    if (auto* const m = std::get_if<modified>(&outcome)) {
        m->message_annotations = {};
        return true;
    }
    return std::holds_alternative<accepted>(outcome) || std::holds_alternative<released>(outcome);
}

bytes outcome_without_details(raw_value encoded_outcome)
{
    delivery_state outcome;
    if (decode(encoded_outcome, outcome) || !shorten(outcome))
        outcome = released{};
    return encoded(outcome);
}

/// An encoded state without its long parts. What has no short form becomes `released`.
bytes without_details(raw_value state)
{
    delivery_state decoded;
    auto* const posted =
        decode(state, decoded) ? nullptr : std::get_if<transactional_state>(&decoded);
    if (!posted)
        return outcome_without_details(state);
    auto const outcome = outcome_without_details(posted->outcome);
    posted->outcome = {outcome};
    return encoded(decoded);
}

/// Why our outcome does not count, or null. The sender has the last word: a broker whose lock has
/// expired gives the message to another consumer.
failure_ptr overruled(raw_value our_state, raw_value their_state)
{
    using kind = outcome_kind;
    auto const ours = engine::kind_of(our_state);
    auto const theirs = engine::kind_of(their_state);
    auto const taken_back =
        ours == kind::accepted && (theirs == kind::released || theirs == kind::modified);
    if (!taken_back && (ours == kind::none || theirs != kind::rejected))
        return nullptr;
    auto const said = outcome::from(theirs, true, their_state);
    // A rejection is confirmed by one that has no condition, or repeats ours.
    if (ours == kind::rejected
        && (said.error().empty()
            || said.error().condition == outcome::from(ours, true, our_state).error().condition))
        return nullptr;
    return make_failure(make_error_code(error::already_settled),
                        "the sender has settled the delivery itself: " + said.to_string(),
                        said.error());
}

/// The same for an outcome that the sender has stated already. Settling `d` discards that state.
failure_ptr overruled_in_advance(delivery_core const& d)
{
    return d.incoming ? overruled(d.encoded_outcome(), d.incoming->remote_state()) : nullptr;
}

failure_ptr why_uncommitted(discharge_state const& transaction)
{
    if (transaction.result() == transaction_result::committed)
        return nullptr;
    return make_failure(transaction.is_overdue() ? error::transaction_in_doubt
                                                 : error::transaction_rolled_back,
                        "the peer has not confirmed a commit of the outcome's transaction");
}

}  // namespace

unsettled_deliveries::unsettled_deliveries(receiver_core& link, receiver_options const& options)
    : link_{link},
      settling_{link.core().deadlines(), retraction::impossible,
                [this](settle_call c, std::error_code why) {
                    c.delivery->awaited = false;
                    link_.complete(std::move(c.reply), why,
                                   make_failure(why, "the sender has not settled the delivery; the "
                                                     "outcome remains in effect"
                                                         + link_.core().why_late(why)));
                }},
      failed_{link, options}
{
}

void unsettled_deliveries::add(delivery_ref const& d)
{
    d->key = ledger_.add(d);
    d->incoming->context = to_context(d->key);
    count_.store(ledger_.size(), std::memory_order_relaxed);
}

delivery_ref unsettled_deliveries::find(engine::incoming_delivery const& d)
{
    return d.context ? ledger_.find(from_context(d.context, ledger_.end_key())) : nullptr;
}

/// Changes the ledger, and shows the result to the handles and the calls that wait.
void unsettled_deliveries::apply(delivery_ref const& d, delivery_event event)
{
    auto const status = ledger_.apply(d->key, event);
    if (status == delivery_status::stale)  // First, so that it never looks valid in between.
        d->stale.store(true, std::memory_order_release);
    d->away.store(is_away(status), std::memory_order_release);
    if (event != delivery_event::lost && link_.abandoned()
        && (link_.away() || link_.end().asked().rcv_settle_mode == receiver_settle_mode::second))
        announce_end();  // The others may wait only for the peer.
    if (status == delivery_status::held || status == delivery_status::answered)
        return;
    if (auto* const gone = std::exchange(d->incoming, nullptr))
        gone->context = nullptr;
    if (d == awaiting_last_frame_ && std::exchange(awaiting_last_frame_, nullptr)->transaction) {
        if (status == delivery_status::stale)
            d->transaction->doom(stale_failure());
        d->transaction->end({}, nullptr);
    }
    if (is_away(status))
        return;
    if (d->exempt != exemption::none)
        link_.credit().exempt(*d, exemption::none);
    if (failed_.is_watching())
        failed_.on_gone(d, status == delivery_status::stale);
    if (status == delivery_status::stale && d->awaited)
        complete_settle(d, stale_failure());
    count_.store(ledger_.size(), std::memory_order_relaxed);
    link_.reads().serve(d);
    if (ledger_.size() <= transacted_.deferred() && link_.abandoned())
        announce_end();
}

/// The flush finds out whether the link ends now, but an open in the same turn comes before it.
void unsettled_deliveries::announce_end()
{
    if (link_.ended())
        return;
    link_.end().place().announce_end();
    link_.core().schedule_flush(link_.shared_from_this());
}

// ---- outcomes

/// The short way for most deliveries: accepted or presettled, on a link that is open, with no call,
/// transaction or log position to consider. It does what settle() would.
bool unsettled_deliveries::try_settle_plainly(delivery_core& d)
{
    auto* const incoming = d.incoming;
    auto const presettled = d.settled.load(std::memory_order_relaxed);
    if (!incoming || (d.outcome != outcome_kind::accepted && !presettled) || d.counted || d.awaited
        || failed_.is_watching() || d.transaction || d.position || d.is_in_parts
        || d.exempt != exemption::none || link_.abandoned())
        return false;
    auto& link = incoming->link();
    if (link.over() || engine::receiver::outlasts_settle(*incoming))
        return false;
    if (!presettled)
        link_.counted().add(tally::got_accepted);
    d.counted = true;
    d.incoming = nullptr;
    incoming->context = nullptr;
    ledger_.remove(d.key);
    count_.store(ledger_.size(), std::memory_order_relaxed);
    link_.core().note_settlement();
    std::ignore = link.settle(*incoming, {encoded_accepted});
    return true;
}

void unsettled_deliveries::on_outcome(delivery_ref const& d)
{
    link_.on_traffic();
    if (d->dropped) [[unlikely]]
        return failed_.on_dropped(d);
    if (d->incoming && d->is_body_unused()
        && d->stated.load(std::memory_order_relaxed) != outcome_kind::rejected)
        d->incoming->link().recycle_body(*d->incoming, std::move(d->body));
    if (!try_settle_plainly(*d))
        settle(d);
}

[[gnu::noinline]] void unsettled_deliveries::give_back(delivery_ref const& d, way_back how)
{
    if (how == way_back::keep)
        return link_.hand_out_again(d);
    d->set_way_back(how);
    settle(d);
}

void unsettled_deliveries::flush_for_end()
{
    ending_ = true;
    if (awaiting_last_frame_)
        write_awaiting_outcome();
    failed_.flush();
}

/// The engine keeps the delivery, without its body, until the link goes.
void unsettled_deliveries::leave(delivery_ref const& d)
{
    auto* const incoming = d->incoming;
    if (incoming || d->away)
        apply(d, delivery_event::forgotten);
    if (!incoming)
        return;
    incoming->link().consume(*incoming, SIZE_MAX);
}

[[gnu::noinline]] void unsettled_deliveries::settle(delivery_ref const& d)
{
    if (d->way == way_back::leave || d->way == way_back::reattach)
        return leave(d);
    suspend_if_unheard(d);
    auto* const incoming = d->incoming;
    if (!d->settled && !std::exchange(d->counted, true)) {
        link_.counted().add(tally::answered_as(d->given_outcome()));
        if (d->stated == outcome_kind::rejected && !d->is_streamed
            && link_.source().profile().redelivers_rejected)
            failed_.on_rejected(*d);
    }
    auto const returned =
        d->outcome == outcome_kind::released || d->outcome == outcome_kind::modified;
    if (!returned || incoming)  // One that is given back during an outage is replayed.
        link_.source().on_settled(d->position);
    if (d->transaction && !transacted_.try_enlist(*d))
        return leave(d);
    if (d->away)  // Its transaction will be over when the link is back.
        return d->is_transactional() ? forget(d) : apply(d, delivery_event::answered);
    if (!incoming)
        return;
    // The discharge of a transaction that the application runs itself cannot be held back.
    auto const can_wait = !ending_ && (d->transaction || !d->is_transactional());
    if (!incoming->complete() && !incoming->settled() && can_wait
        && link_.core().profile().fails_on_early_outcome)
        return await_last_frame(d);
    write_or_defer(d);
}

void unsettled_deliveries::write_or_defer(delivery_ref const& d)
{
    if (!d->transaction)
        return write_outcome(d, d->encoded_outcome());
    transacted_.write_or_defer(d);
    // A deferred outcome waits for the commit, which may wait for the return of settle().
    if (d->awaited && d->incoming
        && !engine::receiver::outlasts_settle(*d->incoming, d->encoded_outcome()))
        complete_settle(d, overruled_in_advance(*d));
}

std::vector<delivery_ref> unsettled_deliveries::claim_unseen()
{
    std::vector<delivery_ref> unseen;
    ledger_.for_each([&](delivery_ref const& d) {
        if (d->unseen && d->incoming && !d->incoming->settled() && !d->claim()) {
            d->stale = true;
            unseen.push_back(d);
        }
    });
    return unseen;
}

std::vector<delivery_ref> unsettled_deliveries::in_use()
{
    std::vector<delivery_ref> found;
    ledger_.for_each([&](delivery_ref const& d) {
        if (d->incoming && !d->incoming->settled() && !d->answered)
            found.push_back(d);
    });
    return found;
}

/// It is not claimed, because a commit would take that for an outcome of the application.
void unsettled_deliveries::take_back(delivery_ref const& d)
{
    auto& incoming = *d->incoming;
    forget(d);
    tell(incoming, {encoded_released});
}

/// Discards the rest of the body. A commit waits for the outcome as it does for a send.
void unsettled_deliveries::await_last_frame(delivery_ref const& d)
{
    awaiting_last_frame_ = d;
    link_.core().note_settlement();
    if (d->transaction)
        d->transaction->begin();
    discard_body(d);
}

void unsettled_deliveries::discard_body(delivery_ref const& d)
{
    d->remainder = std::make_unique<stream_remainder>();
    d->remainder->error = make_error_code(error::already_settled);
    link_.reads().serve(d);
    d->incoming->link().consume(*d->incoming, SIZE_MAX);
}

void unsettled_deliveries::on_part(delivery_ref const& d)
{
    if (d == awaiting_last_frame_ && d->incoming->complete())
        write_awaiting_outcome();
    else if (d->remainder)  // See discard_body().
        d->incoming->link().consume(*d->incoming, SIZE_MAX);
    else
        link_.reads().serve(d);
}

void unsettled_deliveries::write_awaiting_outcome()
{
    auto const d = awaiting_last_frame_;
    if (d->incoming->link().over())
        return forget(d);
    awaiting_last_frame_ = nullptr;
    auto const why = overruled_in_advance(*d);
    write_or_defer(d);
    if (d->transaction)
        d->transaction->end({}, nullptr);
    if (!d->incoming)
        complete_settle(d, why);
}

void unsettled_deliveries::write_outcome(delivery_ref const& d, raw_value state)
{
    auto* const incoming = d->incoming;
    auto const awaits_sender = engine::receiver::outlasts_settle(*incoming, state);  // mode second
    if (d->is_transactional()
        && incoming->link().rcv_settle_mode() == receiver_settle_mode::second) {
        // The sender may settle only with the discharge, which can wait for further messages.
        link_.credit().exempt(*d, exemption::committing);
        if (awaits_sender && d->is_in_parts)
            discard_body(d);
    }
    auto const stays =
        awaits_sender
        && (d->awaited
            || (link_.core().recovers()
                && (!d->transaction || link_.core().profile().undoes_unsettled_accepts)));
    apply(d, stays ? delivery_event::answered : delivery_event::settled);
    tell(*incoming, state);
}

/// A state that fits no frame is shortened, or the peer would wait for it and keep its credit.
void unsettled_deliveries::tell(engine::incoming_delivery& d, raw_value state)
{
    link_.core().note_settlement();
    auto& link = d.link();
    if (auto const failed = link.settle(d, state); !failed || failed != error::too_large)
        return;
    auto const shorter = without_details(state);
    if (link.settle(d, {shorter}) == error::too_large)
        std::ignore = link.settle(d, {encoded_released});
}

failure_ptr unsettled_deliveries::stale_failure() const
{
    auto const cause = link_.failure();
    return make_failure(error::stale_delivery, cause ? cause->text : link_.refers_to());
}

void unsettled_deliveries::start_settle(delivery_ref d, bytes state, reply_ptr<> r)
{
    if (!d->settled && d->is_refused({state})) {
        auto const why = make_failure(error::invalid_state, modified_is_refused);
        return link_.complete(std::move(r), why->code, why);
    }
    if (!d->settled && link_.handlers()->is_interrupted())
        return link_.complete(std::move(r), make_error_code(error::stale_delivery), nullptr);
    auto const refused = d->settled ? std::error_code{} : d->claim();
    if (auto const theirs = d->taken_back_as.load(); refused && theirs != outcome_kind::none) {
        auto const said =
            encoded(theirs == outcome_kind::released ? delivery_state{released{}} : modified{});
        return link_.complete({std::move(r)}, overruled({state}, {said}));
    }
    if (d->settled || refused)
        return link_.complete(std::move(r), refused, link_.failure());
    d->set_outcome_state(std::move(state));
    link_.core().submit(
        settle_call{link_.core().make_call(std::move(r)), std::move(d)},
        [this](connection_core&, settle_call c) { begin_settle(std::move(c)); },
        [this](settle_call c) {
            link_.complete(std::move(c.reply), make_error_code(error::stale_delivery),
                           link_.core().failure());
        });
}

void unsettled_deliveries::begin_settle(settle_call c)
{
    auto const d = c.delivery;
    suspend_if_unheard(d);
    if (d->settled)
        return link_.complete(std::move(c.reply), {}, nullptr);
    if (d->incoming ? d->incoming->link().over() : !d->away)
        return link_.complete(std::move(c.reply), make_error_code(error::stale_delivery), nullptr);
    auto const why = overruled_in_advance(*d);
    d->awaited = true;
    settling_.add(std::move(c), link_.timeout(), link_.core().now());
    settle(d);
    if (!d->incoming && !d->away)
        complete_settle(d, why);
}

void unsettled_deliveries::complete_settle(delivery_ref const& d, failure_ptr const& why)
{
    if (!std::exchange(d->awaited, false))
        return;
    auto c = settling_.pop_first([&](settle_call const& other) { return other.delivery == d; });
    link_.complete(std::move(c->reply), why ? why->code : std::error_code{}, why);
}

void unsettled_deliveries::on_settled_by_peer(delivery_ref const& d, raw_value state)
{
    if (d->awaited)
        complete_settle(d, overruled(d->encoded_outcome(), state));
    apply(d, delivery_event::settled);
}

void unsettled_deliveries::on_aborted(delivery_ref const& d)
{
    d->remainder = std::make_unique<stream_remainder>();
    d->remainder->error = make_error_code(error::delivery_aborted);
    d->settled = true;
    on_settled_by_peer(d, {});
}

void unsettled_deliveries::on_withdrawn(delivery_ref const& d)
{
    d->withdrawn = true;
    if (d->incoming->settled())
        d->taken_back_as = engine::kind_of(d->incoming->remote_state());
    take_back(d);
}

void unsettled_deliveries::end_reads()
{
    ledger_.for_each([&](delivery_ref const& d) { link_.reads().serve(d); });
}

// ---- loss and resumption

void unsettled_deliveries::forget(delivery_ref const& d)
{
    link_.reads().keep_remainder(*d);
    apply(d, delivery_event::forgotten);
}

void unsettled_deliveries::forget_all()
{
    ledger_.for_each([&](delivery_ref const& d) { forget(d); });
    transacted_.on_link_gone();
    failed_.flush();
}

void unsettled_deliveries::forget_discharged()
{
    ledger_.for_each([&](delivery_ref const& d) {
        if (ledger_.status(d->key) != delivery_status::answered || !d->transaction
            || d->transaction->result() == transaction_result::undecided)
            return;
        if (d->awaited)
            complete_settle(d, why_uncommitted(d->transaction->state()));
        apply(d, delivery_event::settled);
    });
}

/// A link that waits for the reason of its end may yet come back, so an outcome is kept for that.
void unsettled_deliveries::suspend_if_unheard(delivery_ref const& d)
{
    if (link_.core().recovers() && d->incoming && d->incoming->link().over() && !link_.ended()
        && !link_.streamed() && !d->settled)
        apply(d, delivery_event::lost);
}

void unsettled_deliveries::on_lost()
{
    transacted_.on_link_ending();
    ledger_.for_each([&](delivery_ref const& d) {
        // A transaction ends with its connection, and the peer has the message again. [4.4.2]
        auto const rolled_back = has_outcome(ledger_.status(d->key)) && d->is_transactional();
        if (link_.streamed() || d->settled || rolled_back)
            forget(d);
        else
            apply(d, delivery_event::lost);
    });
}

/// An incomplete map would be no better: the sender would have to hold back all new messages.
/// [2.7.3]
bytes unsettled_deliveries::unsettled_map(std::size_t room)
{
    constexpr std::array null{std::byte{0x40}};
    bytes out;
    map_writer map{out};
    ledger_.for_each([&](delivery_ref const& d) {
        auto const state = has_outcome(ledger_.status(d->key)) ? d->encoded_outcome() : raw_value{};
        if (d->tag.size == 0 || out.size() + d->tag.size + state.encoded.size() + 8 > room)
            forget(d);
        else
            map.add(d->tag.view(), state.empty() ? raw_value{null} : state);
    });
    map.finish();
    return out;
}

std::uint32_t unsettled_deliveries::reconcile(unsettled_reader const& theirs)
{
    ledger_.for_each([&](delivery_ref const& d) {
        if (d->away && !theirs.find(d->tag.view()) && (!theirs.given() || theirs.complete()))
            forget(d);
    });
    return static_cast<std::uint32_t>(ledger_.size());
}

delivery_ref unsettled_deliveries::find_away(bytes_view tag)
{
    delivery_ref found;
    ledger_.for_each([&](delivery_ref const& d) {
        if (!found && d->away && std::ranges::equal(d->tag.view(), tag))
            found = d;
    });
    return found;
}

void unsettled_deliveries::forget_away(bytes_view tag)
{
    if (auto const d = find_away(tag))
        forget(d);
}

/// The application has the message already. One that is not in our map is ignored. [2.7.5]
void unsettled_deliveries::on_resumed(engine::incoming_delivery& incoming)
{
    auto const d = find_away(incoming.tag());
    if (!d || incoming.settled()) {  // The sender's outcome is the one that counts. [3.4.6]
        if (d && has_outcome(ledger_.status(d->key)))
            on_settled_by_peer(d, incoming.remote_state());
        else if (d)
            forget(d);
        std::ignore =
            incoming.link().settle(incoming, d ? raw_value{} : raw_value{encoded_released});
        return;
    }
    d->incoming = &incoming;
    incoming.context = to_context(d->key);
    incoming.link().consume(incoming, SIZE_MAX);
    if (d->exempt != exemption::none)
        incoming.link().exclude_from_window(incoming);
    apply(d, delivery_event::resumed);
    link_.tell_watcher(link_news::resumed);
    if (!has_outcome(ledger_.status(d->key)))
        return;
    auto const why = overruled_in_advance(*d);
    settle(d);
    if (!d->incoming)
        complete_settle(d, why);
}

}  // namespace sluice::client::detail

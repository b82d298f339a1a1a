// The dispatcher's requests: rollback, commit, close, barrier, one after the other; and the events
// of its links, its transaction and its connection.
#include <sluice/dispatch/detail/core.hpp>
#include <sluice/error.hpp>

#include <algorithm>
#include <cassert>
#include <utility>

namespace sluice::dispatch::detail {

void core::ask(request& r)
{
    if (closed())
        return done(r, r.kind == request_kind::close && reason_ == error::closed_locally
                           ? std::error_code{}
                           : result_at_end(r));
    r.at = request::phase::queued;
    if (r.kind == request_kind::barrier) {
        r.number = numbers_;
        r.left = awaited_;
        if (r.left == 0)
            return done(r, {});
        barriers_.push_back(&r);
        return;
    }
    r.holds = true;
    ++holds_;
    queue_.push_back(&r);
}

void core::late(request& r)
{
    if (r.at == request::phase::running) {
        if (how_.reconnects && r.kind != request_kind::close) {
            running_ = nullptr;  // A silent peer may be an outage that is not detected yet.
            return done(r, r.kind == request_kind::commit ? transaction_.result()
                                                          : make_error_code(error::timed_out));
        }
        world_.end_session();
        advance(service_event::late);
        return end(make_error_code(error::timed_out));
    }
    if (r.at != request::phase::queued)
        return;
    std::erase(queue_, &r);
    std::erase(barriers_, &r);
    done(r, make_error_code(error::timed_out));
}

void core::leave(request& r)
{
    assert(r.at == request::phase::done);
    if (std::exchange(r.holds, false))
        --holds_;
}

void core::done(request& r, std::error_code why)
{
    r.at = request::phase::done;
    r.result = why;
}

void core::advance(service_event e)
{
    auto const to = service_table.next(service_, e);
    assert(to);
    service_ = to.value_or(service_);
}

bool core::serve()
{
    if (hand_ || service_ != service::idle || queue_.empty())
        return false;
    auto* const r = queue_.front();
    queue_.pop_front();
    begin(*r);
    return true;
}

void core::serve_now(request& r)
{
    // No listener may ask for a barrier. Without a thread, it would wait for one that cannot run.
    if (r.kind == request_kind::barrier && std::erase(barriers_, &r) != 0)
        return done(r, {});
    if (service_ != service::idle || r.at != request::phase::queued)
        return;
    std::erase(queue_, &r);
    begin(r);
}

void core::begin(request& r)
{
    r.at = request::phase::running;
    running_ = &r;
    if (!hand_)
        transaction_.on_outside_request();
    if (r.kind == request_kind::commit)
        begin_commit();
    else
        begin_rollback(r.kind);
}

/// A listener has thrown. @param it its message; null if a request has dealt with that
void core::on_failure(item* it)
{
    auto const has_sent = transaction_.is_used_by_listener();
    auto const others_have_sent = transaction_.is_used_by_others();
    auto const is_only_message = delivered_ == (it ? 1U : 0U);
    // The sends for a message that does not come again would not be repeated.
    auto const is_final = it && (it->settled || world_.answered(*it));
    auto const is_only_work = is_only_message && !others_have_sent && !is_final;
    auto const would_double_sends = has_sent && !is_only_work && !is_final;
    if (how_.rollback_on_exception
            ? delivered_ > 0 || has_sent || others_have_sent
            : it && (would_double_sends || (is_only_work && transaction_.is_doomed()))) {
        transaction_.on_listener_failure();
        return begin_rollback(request_kind::rollback);
    }
    if (!it)
        return;
    if (how_.transacted && !(has_sent ? is_only_work : is_only_message)) {
        it->failed = true;
        return;
    }
    if (has_sent) {
        assert(transaction_.is_open());  // Its loss would have doomed it.
        transaction_.begin_discharge(current_transaction::ending::rollback);
        serving_ = request_kind::rollback;
        advance(service_event::discard);
        world_.discharge(current_transaction::ending::rollback);
    }
    return_failed(*it);
}

// ---- commit

void core::begin_commit()
{
    serving_ = request_kind::commit;
    needs_discharge_ = false;
    advance(service_event::commit);
    auto has_work = false;
    for (auto* it = oldest(); it; it = it->after) {
        note_if_retired(*it);
        has_work = has_work || is_work(*it);
    }
    auto const is_possible = transaction_.is_open() && !transaction_.is_doomed() && can_commit();
    // The rollback after a refused send would count each accept as a failed delivery.
    awaits_sends_ = is_possible && has_work && world_.await_sends();
    auto const is_doomed = !is_possible || (!awaits_sends_ && !retire_all());
    if (is_doomed)
        world_.doom();
    if (!transaction_.begin_discharge(current_transaction::ending::commit))
        return after_commit();
    if (is_doomed)
        transaction_.on_commit_doomed();
    if (!awaits_sends_)
        world_.discharge(current_transaction::ending::commit);
}

void core::sends_ended()
{
    if (!std::exchange(awaits_sends_, false) || closed())
        return;
    for (auto* it = oldest(); it; it = it->after) note_if_retired(*it);
    if (!retire_all()) {
        world_.doom();
        transaction_.on_commit_doomed();
    }
    world_.discharge(current_transaction::ending::commit);
}

bool core::is_work(item const& it) const
{
    return it.at != item::stage::waiting && !it.failed && !it.settled && !world_.answered(it);
}

/// Nothing is accepted for a commit that is bound to fail, so that the messages can stay here.
bool core::can_commit()
{
    for (auto const* it = oldest(); it; it = it->after)
        if (is_work(*it) && world_.validity_of(*it) != validity::valid)
            return false;
    return world_.prepare_commit();
}

/// @returns whether the commit can succeed
bool core::retire_all()
{
    if (!can_commit())  // A send may have failed just before it ended.
        return false;
    for (auto* it = oldest(); it; it = it->after) {
        if (!is_work(*it))
            continue;
        if (!world_.retire(*it))
            return false;
        it->retired = true;
    }
    return true;
}

/// The program may settle a message in the transaction itself.
void core::note_if_retired(item& it)
{
    if (it.at == item::stage::waiting || !world_.answered_in_transaction(it))
        return;
    it.retired = true;
    if (auto* const s = seat_of(it.to))
        s->has_retired = true;
}

void core::after_commit()
{
    if (transaction_.result()) {
        for (auto const* it = oldest(); it; it = it->after)
            if (auto* const s = it->retired ? seat_of(it->to) : nullptr)
                s->has_retired = true;
        advance(service_event::refused);
        return begin_draining();
    }
    advance(service_event::committed);
    for (auto* it = oldest(); it;) {
        auto* const after = it->after;
        if (it->failed)
            return_failed(*it);
        else if (it->at != item::stage::waiting)
            finish(*it);
        it = after;
    }
    for (auto& [id, s] : seats_) {
        s.order.forget_notes();
        s.has_retired = false;
    }
    review_transaction();
}

// ---- rollback and close

void core::begin_rollback(request_kind kind)
{
    serving_ = kind;
    needs_discharge_ = how_.transacted;
    advance(service_event::rollback);
    for (auto* it = oldest(); it; it = it->after) note_if_retired(*it);
    begin_draining();
}

void core::begin_draining()
{
    for (auto& [id, s] : seats_)
        if (!s.how.waits)
            stop_link(s);
    review_all();
}

/// Goes on once no link can bring a message, including the links of removed consumers.
void core::quiet()
{
    if (service_ != service::draining || !std::ranges::all_of(seats_, [](auto const& s) {
            return s.second.stop.is_quiet() || s.second.stop.is_running();  // added since
        }))
        return;
    advance(service_event::quiet);
    auto const how = serving_ == request_kind::close ? current_transaction::ending::close
                                                     : current_transaction::ending::rollback;
    if (std::exchange(needs_discharge_, false) && transaction_.begin_discharge(how))
        world_.discharge(how);
    else
        after_rollback();
}

void core::discharged(std::error_code why)
{
    transaction_.on_discharged(why);
    if (service_ == service::committing)
        return after_commit();
    if (service_ != service::discharging)
        return review_transaction();
    // A rollback is over whatever the peer says.
    if (connected_ || serving_ == request_kind::close)
        return after_rollback();
    // A peer that resumes the links would get the new credit before the releases.
    advance(service_event::interrupted);
    for (auto& [id, s] : seats_)
        if (!s.removed)
            s.stop.resume();
    begin_draining();
}

void core::after_rollback()
{
    advance(service_event::discharged);
    release_all();
    if (serving_ == request_kind::close) {
        advance(service_event::released_for_good);
        return end({});
    }
    advance(service_event::released);
    review_transaction();
}

/// A discharge is not such a wait: it fails with its connection, and decides a commit's result.
bool core::awaits_reconnect() const noexcept
{
    return !connected_ && (service_ == service::draining || service_ == service::declaring);
}

/// The rollback itself goes on, because the close may still be withdrawn.
bool core::fail_requests_for_close()
{
    assert(awaits_reconnect());
    auto const fail = [this](request* r) {
        if (r->kind == request_kind::close)
            return false;
        done(*r, r->kind == request_kind::commit ? result_at_end(*r)
                                                 : make_error_code(error::closed_locally));
        return true;
    };
    auto const was_running = running_ && fail(running_);
    if (was_running)
        running_ = nullptr;
    return std::erase_if(queue_, fail) > 0 || was_running;
}

/// No message is in flight, and the loss has rolled the transaction back.
void core::close_disconnected()
{
    assert(awaits_reconnect());
    serving_ = request_kind::close;
    for (auto const& [id, s] : seats_)
        if (s.stop.is_stopping() || (s.stop.is_running() && !s.how.waits))
            world_.set_credit(id, 0);
    release_all();
    advance(service_event::lost);
    end({});
}

/// In the order of arrival over all consumers, including those that were removed.
void core::release_all()
{
    for (auto& [id, s] : seats_) {
        s.waiting.clear();
        s.listed = false;
    }
    ready_.clear();
    for (auto* it = oldest(); it;) {
        auto* const after = it->after;
        if (!it->lined_up)
            release(*it, seat_of(it->to));
        it = after;
    }
    for (auto& [id, s] : seats_) restart(s);
}

void core::release(item& it, seat* s)
{
    if (s && stays_after_rollback(it, *s))
        return requeue(it, *s);
    if (serving_ != request_kind::close && world_.validity_of(it) == validity::valid)
        note_return(it, s,
                    it.retired ? (s && s->how.local)
                                     || transaction_.result() != error::transaction_in_doubt
                               : !world_.answered(it));
    else if (s && s->has_retired && it.at != item::stage::waiting && !it.superseded)
        // It may precede the retired messages.
        s->order.note(
            {world_.fingerprint(it), it.arrival, it.retired && s->how.local, it.insertion});
    give_back(it, s);
    finish(it);
}

/// A presettled message cannot go back, so it stays unless nobody will take it.
bool core::stays_after_rollback(item const& it, seat const& s) const
{
    if (serving_ == request_kind::close || (s.removed && !s.detaches))
        return false;
    if (it.settled)
        return it.at == item::stage::waiting;
    return !s.stop.has_stand_in() && (s.how.local || !s.has_retired) && !world_.answered(it)
           && world_.validity_of(it) != validity::stale && world_.keeps(it);
}

/// Ends the rollback for one consumer.
void core::restart(seat& s)
{
    auto const lined_up = s.order.take_all();
    std::deque<item*> kept;
    if (s.has_retired)  // The peer has older messages again.
        kept.swap(s.waiting);
    for (auto* const it : kept)
        s.order.note({world_.fingerprint(*it), it->arrival, true, it->insertion});
    for (auto* const it : lined_up) {
        if (stays_after_rollback(*it, s)) {
            kept.push_back(it);
        } else {
            give_back(*it, &s);
            finish(*it);
        }
    }
    s.order.begin(kept.size() + s.how.prefetch.target());
    for (auto* const it : kept) line_up(*it, s);
    if (!s.how.sends_after_drain)
        s.order.drop_second_places();
    if ((s.removed && !s.detaches) || s.stop.has_stand_in())
        s.order.give_up();
    advance_line(s);
    s.has_retired = false;
    if (s.stop.take_stand_in())
        world_.reattach(s.id);
    if (!s.removed)
        s.stop.resume();
}

// ---- links

void core::stop_link(seat& s) { carry_out(s, s.stop.begin(world_.now() + how_.drain_timeout)); }

void core::carry_out(seat& s, link_stop::action what)
{
    switch (what) {
    case link_stop::action::none: return;
    case link_stop::action::drain: return world_.drain(s.id, s.stop.round());
    case link_stop::action::ask_for_echo: return world_.ask_for_echo(s.id);
    case link_stop::action::withdraw_credit: return world_.set_credit(s.id, 0);
    }
}

void core::drained(consumer_id id, std::uint64_t round, bool completed)
{
    if (auto* const s = seat_of(id)) {
        carry_out(*s, s->stop.on_drain_end(round, completed));
        review(*s);
        quiet();
    }
}

void core::echoed(consumer_id id)
{
    if (auto* const s = seat_of(id)) {
        s->stop.on_echo();
        review(*s);
        quiet();
    }
}

void core::stand_in_opened(consumer_id id, bool opened)
{
    if (auto* const s = seat_of(id)) {
        s->stop.on_stand_in(opened);
        review(*s);
        quiet();
    }
}

/// An unsettled delivery shows whether the peer has resumed the link. If so, the retired messages
/// arrive behind it. Otherwise the peer delivers everything again, in its own order.
void core::review_order(seat& s)
{
    auto const* held = oldest();
    while (held && (held->to != s.id || held->settled || world_.answered(*held)))
        held = held->after;
    if (!held)
        return;
    auto const is_resumed = world_.validity_of(*held) != validity::stale;
    if (!is_resumed)
        s.order.forget_notes();
    for (auto* it = oldest(); it; it = it->after) {
        if (it->to != s.id)
            continue;
        if (is_resumed)
            note_if_retired(*it);
        else
            it->superseded = true;
    }
}

void core::link_restored(consumer_id id)
{
    auto* const s = seat_of(id);
    if (!s)
        return;
    if (s->stop.is_stopping())  // The credit was lost, so this drain proves no empty source.
        s->credit.on_drained();
    carry_out(*s, s->stop.on_restored(world_.now() + how_.drain_timeout));
    review_order(*s);
    for (auto* const it : s->order.take_all())
        world_.validity_of(*it) == validity::stale ? finish(*it) : line_up(*it, *s);
    if (s->order.held() == 0)
        s->order.give_up();
    skip_obsolete(*s);
    list(*s);
    grant(*s);
}

void core::delivery_resumed(consumer_id id)
{
    if (auto* const s = seat_of(id))
        list(*s);
}

void core::tick()
{
    auto const now = world_.now();
    for (auto& [id, s] : seats_) {
        carry_out(s, s.stop.on_time(now, !s.removed));
        list(s);
    }
    review_all();
    if (now >= declare_again_at_)
        transaction_.allow_declare();
    review_transaction();
}

void core::review_all()
{
    for (auto at = seats_.begin(); at != seats_.end();) review((at++)->second);
    quiet();
}

/// Takes the next step for a link that is quiet. The seat may be gone afterwards.
void core::review(seat& s)
{
    if (!s.stop.is_quiet())
        return;
    auto const had_credit = s.credit.on_drained();
    if (awaits_detach(s))
        retire_for_detach(s);
    if (needs_stand_in(s) && s.stop.ask_for_stand_in()) {
        if (world_.open_stand_in(s.id))
            return;
        s.stop.on_stand_in(false);
    }
    if (s.removed)
        return review_removed(s);
    if (goes_back())
        return;
    // An echo after the drain's timeout counts too, or the wait would not end on such a peer.
    if (had_credit)
        s.order.on_source_empty();
    advance_line(s);
    s.stop.resume();
    grant(s, client::detail::renewal_step::any);
}

bool core::awaits_detach(seat const& s) const
{
    return s.detaches && (!s.waiting.empty() || s.order.is_active());
}

/// A detach would also return the delivered messages, so they join the transaction before it.
void core::retire_for_detach(seat& s)
{
    if (!how_.transacted || service_ != service::idle || !transaction_.is_open()
        || knows(s.successor) || (hand_ && hand_->to == s.id && is_work(*hand_)))
        return;
    for (auto* it = oldest(); it;) {
        auto& current = *std::exchange(it, it->after);
        if (current.to != s.id || current.at != item::stage::delivered)
            continue;
        if (current.failed)
            return_failed(current);
        else if (is_work(current) && world_.validity_of(current) == validity::valid
                 && world_.retire(current))
            current.retired = s.has_retired = true;
    }
}

bool core::may_detach(seat const& s) const
{
    if (knows(s.successor) || (service_ == service::committing && has_delivered(s)))
        return false;
    for (auto const* it = first_; it; it = it->after)
        if (it->to == s.id && it->at != item::stage::waiting && !world_.outlasts_detach(*it)
            && world_.validity_of(*it) != validity::stale)
            return false;
    return true;
}

void core::review_removed(seat& s)
{
    auto const id = s.id;
    auto const stays =
        goes_back() || (awaits_detach(s) ? !may_detach(s) : s.detaches && has_delivered(s));
    if (!stays) {
        s.order.give_up();
        advance_line(s);
        give_back_waiting(s);
        if (s.stop.take_stand_in())
            world_.reattach(id);
        s.detaches = false;
    }
    if (!std::exchange(s.handed_back, true))
        world_.hand_back(id);
    // Until its transaction ends, the seat notes which messages a rollback would return to the
    // peer.
    if (stays || (how_.transacted && s.how.local && (s.has_retired || has_delivered(s))))
        return;
    seats_.erase(id);
    world_.forget(id);
}

/// A program that chooses redelivery::by_peer may rely on its link, as the owner of an exclusive
/// queue does.
bool core::needs_stand_in(seat const& s) const
{
    if (!s.how.local)
        return false;
    auto const has_unseen = !s.waiting.empty() || s.order.held() > 0;
    if (!goes_back())
        return awaits_detach(s) && may_detach(s);
    if (service_ != service::draining || (s.removed && !s.detaches))
        return false;
    if (serving_ == request_kind::close)
        return has_unseen || has_delivered(s);
    // A non-destructive queue offers a message that was rolled back only to a new link.
    return s.has_retired;
}

bool core::has_delivered(seat const& s) const
{
    for (auto const* it = first_; it; it = it->after)
        if (it->to == s.id && it->at != item::stage::waiting
            && (it->retired || !world_.answered(*it) || world_.answered_in_transaction(*it)))
            return true;
    return false;
}

// ---- the transaction and the connection

void core::connection_lost()
{
    connected_ = false;
    transaction_lost();
}

void core::connection_restored()
{
    connected_ = true;
    transaction_.allow_declare();
    review_transaction();
}

void core::transaction_lost()
{
    if (!how_.transacted)
        return;
    auto const has_messages =
        delivered_ > 0 || (hand_ && !hand_->over && hand_->at == item::stage::in_hand);
    // During a request, the messages belong to the transaction that the request ends.
    transaction_.on_lost(has_messages && service_ == service::idle);
    review_transaction();
}

void core::declared(std::error_code why)
{
    transaction_.on_declared(!why);
    declare_error_ = why;
    if (why)
        declare_again_at_ = world_.now() + std::chrono::seconds{1};
    review_transaction();
}

/// Replaces a lost transaction, and completes the request that waits for the next one.
void core::review_transaction()
{
    if (service_ != service::idle && service_ != service::declaring)
        return;
    if (connected_ && transaction_.begin_declare())
        world_.declare();
    if (service_ != service::declaring)
        return;
    auto const commits = serving_ == request_kind::commit;
    auto const gives_up = connected_ ? transaction_.at() == current_transaction::state::lost
                                     : commits && !transaction_.result();
    if (transaction_.is_open() || gives_up)
        complete(commits ? transaction_.result() : declare_error_);
}

bool core::awaits_transaction()
{
    review_transaction();
    if (closed() || !connected_)
        return false;
    return transaction_.at() == current_transaction::state::declaring
           || (service_ != service::idle && !running_);
}

/// A rollback without a caller would discard the send, and no call would report that.
bool core::use_transaction(bool by_listener) noexcept
{
    auto const exists =
        transaction_.is_open() || transaction_.at() == current_transaction::state::discharging;
    if (!exists || (service_ != service::idle && !running_))
        return false;
    transaction_.on_use(by_listener);
    return true;
}

void core::complete(std::error_code why)
{
    advance(service_event::declared);
    review_all();
    for (auto& [id, s] : seats_) grant(s, s.how.renewal.step_after_batch(s.credit.requested() > 0));
    if (running_)
        done(*std::exchange(running_, nullptr), why);
}

// ---- the end

void core::session_lost(std::error_code why)
{
    if (closed())
        return;
    advance(service_event::lost);
    end(why);
}

void core::abandon(std::error_code why)
{
    if (closed())
        return;
    service_ = service::ended;
    end(why);
}

std::error_code core::result_at_end(request const& r) const
{
    if (r.kind != request_kind::commit || closed_by_request_ || reason_ == error::out_of_resources)
        return reason_;
    if (r.at != request::phase::running || (awaits_sends_ && reason_ != error::timed_out))
        return make_error_code(error::transaction_rolled_back);
    auto const is_unanswered = transaction_.at() == current_transaction::state::discharging;
    return is_unanswered && reason_ == error::timed_out ? reason_ : transaction_.result();
}

/// `why` none: closed by request, everything was released.
void core::end(std::error_code why)
{
    change(why ? lifecycle_event::lost : lifecycle_event::close);
    reason_ = why ? why : make_error_code(error::closed_locally);
    closed_by_request_ = !why;
    if (auto* const r = std::exchange(running_, nullptr))
        done(*r, r->kind == request_kind::close ? why : result_at_end(*r));
    for (auto* const r : queue_) done(*r, r->kind == request_kind::close ? why : result_at_end(*r));
    queue_.clear();
    // First: what is forgotten was not seen, and is no news to them.
    for (auto* const b : std::exchange(barriers_, {})) done(*b, reason_);
    forget_all();
    seats_.clear();
    ready_.clear();
}

/// The session is gone, and with it every answer that could be given.
void core::forget_all()
{
    while (auto* const it = oldest()) finish(*it);
}

}  // namespace sluice::dispatch::detail

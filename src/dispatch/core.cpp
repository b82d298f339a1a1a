// The dispatcher's messages: arriving, waiting, in hand, delivered, answered; and the credit.
#include <sluice/dispatch/detail/core.hpp>
#include <sluice/engine/receiver.hpp>

#include <algorithm>
#include <cassert>
#include <utility>

namespace sluice::dispatch::detail {
namespace {

/// Merges two sorted chains of `after`. Of equal arrivals, those of `earlier` come first.
item* merge_by_arrival(item* earlier, item* later) noexcept
{
    item* first = nullptr;
    auto** end = &first;
    while (earlier && later) {
        auto*& from = later->arrival < earlier->arrival ? later : earlier;
        *end = from;
        end = &from->after;
        from = from->after;
    }
    *end = earlier ? earlier : later;
    return first;
}

/// Takes up to 2^levels ascending runs from the front of a chain. @returns them as one sorted chain
item* take_sorted(item*& chain, unsigned levels) noexcept
{
    auto* sorted = chain;
    auto* last = chain;
    while (last->after && last->after->arrival >= last->arrival) last = last->after;
    chain = std::exchange(last->after, nullptr);
    for (unsigned level = 0; chain && level != levels; ++level)
        sorted = merge_by_arrival(sorted, take_sorted(chain, level));
    return sorted;
}

}  // namespace

core::~core()
{
    forget_all();
    delete hand_;  // forgotten, and kept for its listener
}

void core::change(lifecycle_event e)
{
    if (auto const to = lifecycle_table.next(lifecycle_, e))
        lifecycle_ = *to;
}

using client::detail::renewal_step;

// ---- consumers

void core::add(consumer_id id, settings how)
{
    assert(!closed() && !knows(id));
    if (!how.prefetch.is_ramping())
        how.prefetch = std::clamp(how.prefetch.target(), 1U, engine::receiver::credit_max);
    auto& s = seats_[id];
    s.id = id;
    s.how = how;
    if (how.waits)
        return;
    if (service_ != service::idle)  // it gets its credit with the others
        return world_.set_credit(id, 0);
    world_.set_credit(id, s.credit.renew({how.prefetch.target(), how.held}, renewal_step::any));
}

/// Between the drain and the release: what is not wanted goes back in its place, not before.
bool core::goes_back() const noexcept
{
    return service_ == service::draining || service_ == service::discharging;
}

seat* core::seat_of(consumer_id id)
{
    auto const at = seats_.find(id);
    return at == seats_.end() ? nullptr : &at->second;
}

bool core::remove(consumer_id id)
{
    if (!knows(id))
        return false;
    drop(seats_.at(id));
    quiet();
    return true;
}

std::vector<consumer_id> core::clear()
{
    std::vector<consumer_id> out;
    for (auto const& [id, s] : seats_)
        if (!s.removed)
            out.push_back(id);
    for (auto const id : out) drop(seats_.at(id));
    quiet();
    return out;
}

bool core::returns_by_detach(seat const& s) const
{
    return s.how.local && !s.how.browser && world_.returns_by_detach(s.id);
}

bool core::must_acknowledge_first(consumer_id id) const
{
    if (how_.automatic || how_.transacted || !knows(id) || !returns_by_detach(seats_.at(id)))
        return false;
    for (auto const* it = first_; it; it = it->after)
        if (it->to == id && it->at == item::stage::delivered && !world_.answered(*it)
            && world_.validity_of(*it) == validity::valid)
            return true;
    return false;
}

/// A peer that sends after a drain would buffer a released message for the same link again, and
/// keep it from other receivers. So there the prefetch stays until the link is quiet.
void core::drop(seat& s)
{
    s.removed = true;
    s.how.listens = false;
    s.detaches = returns_by_detach(s);
    stop_link(s);
    if (!s.detaches) {  // Else its line stays, for the next consumer or to show that one is due.
        s.order.give_up();
        advance_line(s);
    }
    if (s.detaches || s.how.sends_after_drain)
        for (auto* const it : s.waiting) awaited_no_more(*it);
    else if (!goes_back())
        give_back_waiting(s);
    review(s);
}

void core::give_back_waiting(seat& s)
{
    for (; !s.waiting.empty(); s.waiting.pop_front()) {
        give_back(*s.waiting.front(), &s);
        finish(*s.waiting.front());
    }
}

/// The delivered messages move too, even if their seat is gone, so that a rollback puts them first.
void core::adopt(consumer_id id, consumer_id removed)
{
    auto* const old = seat_of(removed);
    auto const detaches = old && old->detaches;
    if (!knows(id) || (goes_back() && serving_ == request_kind::close))
        return;
    if (detaches && !old->handed_back) {
        old->successor = id;
        return;
    }
    auto& s = seats_.at(id);
    if (detaches && !s.order.is_active()) {
        std::swap(s.order, old->order);
    } else if (detaches) {
        old->order.give_up();
        advance_line(*old);
    }
    for (auto* it = oldest(); it; it = it->after)
        if (it->to == removed && (detaches || it->at != item::stage::waiting)) {
            it->to = id;
            s.last_arrival = std::max(s.last_arrival, it->arrival);
            s.has_retired |= it->retired;
            world_.reassign(*it);
            // Without a seat, it has missed review_order().
            it->superseded |= !detaches && world_.validity_of(*it) == validity::stale;
        }
    if (old) {
        s.order.take_notes(old->order);
        s.last_arrival = std::max(s.last_arrival, old->last_arrival);
        s.has_retired |= std::exchange(old->has_retired, false);
    }
    if (!detaches)
        return;
    for (auto* const it : old->waiting) requeue(*it, s);
    seats_.erase(removed);
    world_.forget(removed);
    if (s.order.held() > 0)
        grant(s);
    quiet();
}

void core::ready(consumer_id id)
{
    auto const at = seats_.find(id);
    if (at == seats_.end())
        return;
    at->second.how.waits = false;
    grant(at->second, renewal_step::any);
}

void core::list(seat& s)
{
    if (!s.how.listens || s.listed || s.paused || s.waiting.empty())
        return;
    s.listed = true;
    ready_.push_back(s.id);
}

/// If all messages wait for a returned one, a drain finds out whether the peer still has it.
void core::grant(seat& s, renewal_step step)
{
    if (s.how.waits || !s.stop.is_running() || service_ != service::idle
        || (how_.transacted && delivered_ >= how_.delivered_max))
        return;
    auto const seeks = s.order.held() > 0 && s.waiting.empty();
    auto const target = s.how.prefetch.target();
    auto const counted =
        s.how.held + s.waiting.size() + std::min<std::size_t>(s.order.held(), target - 1);
    if (auto const more = s.credit.renew({target, counted}, seeks ? renewal_step::any : step))
        world_.add_credit(s.id, more);
    if (seeks)
        stop_link(s);
}

// ---- messages

void core::arrived(std::unique_ptr<item> owned, consumer_id to)
{
    auto* const s = seat_of(to);
    auto const is_wanted =
        s && (!s->removed || s->detaches || (s->how.sends_after_drain && s->stop.is_stopping()));
    if (closed() || (!is_wanted && !goes_back())) {
        world_.tell(*owned, answer::release);
        return;
    }
    auto& it = *owned.release();
    it.to = to;
    it.arrival += arrival_shift_;
    if (s && it.arrival < s->last_arrival) {
        arrival_shift_ += s->last_arrival - it.arrival;
        it.arrival = s->last_arrival;
    }
    insert(it);
    ++held_;
    if (!is_wanted)
        return;
    s->last_arrival = it.arrival;
    it.browsed = s->how.browser;
    it.modified_offered = s->how.modified_offered && !s->how.local;
    auto const used_credit = s->how.held == 0;
    if (!used_credit)
        --s->how.held;
    else
        s->credit.on_arrival();
    if (s->order.is_active() && used_credit) [[unlikely]] {
        line_up(it, *s);
        advance_line(*s);
        return grant(*s);
    }
    await(it, *s);
    s->waiting.push_back(&it);
    list(*s);
}

void core::line_up(item& it, seat& s)
{
    s.order.add(it, world_.fingerprint(it));
    it.lined_up = true;
}

/// A message that leaves the line counts as arriving now.
void core::advance_line(seat& s)
{
    while (auto* const it = s.order.next()) {
        it->lined_up = false;
        unlink(*it);
        it->arrival = s.last_arrival;
        insert(*it);
        requeue(*it, s);
    }
}

/// Reserves its place for the time after a rollback, if newer messages could overtake it then.
void core::note_return(item const& it, seat* s, bool is_awaited)
{
    if (s && !it.browsed && !it.settled && !it.superseded && !s->stop.has_stand_in()
        && (s->how.sends_after_drain || (s->how.local && it.retired)))
        s->order.note({world_.fingerprint(it), it.arrival, is_awaited, it.insertion});
}

/// Barriers that are requested from now on wait until the listener has seen the message.
void core::await(item& it, seat const& s) noexcept
{
    it.number = ++numbers_;
    it.awaited = s.how.listens;
    awaited_ += it.awaited;
}

/// Puts a held message at the end of its consumer's queue.
void core::requeue(item& it, seat& s)
{
    s.waiting.push_back(&it);
    if (it.at == item::stage::delivered)
        --delivered_;
    it.repeated = it.repeated || it.at != item::stage::waiting;
    it.at = item::stage::waiting;
    it.failed = false;
    if (!it.awaited)
        await(it, s);
    list(s);
}

void core::skip_obsolete(consumer_id id)
{
    if (auto* const s = seat_of(id))
        skip_obsolete(*s);
}

/// @returns whether the next message can be delivered
bool core::skip_obsolete(seat& s)
{
    while (!s.waiting.empty()) {
        auto& it = *s.waiting.front();
        auto const is = world_.validity_of(it);
        if (is != validity::stale && !(it.repeated && world_.answered(it))) {
            if (is == validity::valid)
                world_.on_next(it);
            return is == validity::valid;
        }
        finish(it);
        s.waiting.pop_front();
        grant(s);
    }
    return false;
}

void core::set_paused(consumer_id id, bool paused)
{
    auto const at = seats_.find(id);
    if (at == seats_.end())
        return;
    at->second.paused = paused;
    list(at->second);
}

void core::expect(consumer_id to)
{
    if (auto const at = seats_.find(to); at != seats_.end())
        ++at->second.how.held;
}

item* core::next()
{
    if (!deliverable() || hand_)
        return nullptr;
    while (!ready_.empty()) {
        auto const at = seats_.find(ready_.front());
        ready_.pop_front();
        if (at == seats_.end())
            continue;
        auto& s = at->second;
        s.listed = false;
        if (s.removed || !skip_obsolete(s) || s.paused)
            continue;
        hand_ = &pop_for_delivery(s);
        hand_->at = item::stage::in_hand;
        list(s);  // behind the others
        grant(s);
        return hand_;
    }
    return nullptr;
}

item& core::pop_for_delivery(seat& s)
{
    auto& it = *s.waiting.front();
    s.waiting.pop_front();
    if (s.how.prefetch.is_ramping() && !it.repeated)
        s.how.prefetch.on_taken();
    return it;
}

void core::returned(bool threw)
{
    assert(hand_);
    auto* it = std::exchange(hand_, nullptr);
    awaited_no_more(*it);
    if (it->over) {
        world_.dispose(*std::exchange(it, nullptr));
    } else if (it->at == item::stage::waiting) {  // The listener's rollback has queued it again.
        await(*it, seats_.at(it->to));
        it = nullptr;
    } else if (threw || service_ != service::idle) {  // Its request may have missed the deadline.
        it->at = item::stage::delivered;
        ++delivered_;
    } else {
        hand_over(*std::exchange(it, nullptr));
    }
    if (threw && service_ == service::idle)
        on_failure(it);
    if (how_.transacted)
        transaction_.on_listener_end();
}

/// A failure is never part of a transaction, because some brokers would ignore it there.
void core::return_failed(item& it)
{
    auto* const s = seat_of(it.to);
    if (s && (!s->removed || s->detaches) && !it.settled && !world_.answered(it)
        && world_.keeps(it))
        return requeue(it, *s);
    if (how_.transacted)
        note_return(it, s, false);
    world_.tell(it, it.modified_offered ? answer::fail : answer::release);
    finish(it);
}

void core::withhold()
{
    assert(hand_);
    auto& it = *std::exchange(hand_, nullptr);
    world_.tell(it, answer::release);
    finish(it);
}

item* core::peek(consumer_id id) const
{
    auto const at = seats_.find(id);
    if (!deliverable() || at == seats_.end() || at->second.how.listens || at->second.removed
        || at->second.waiting.empty()
        || world_.validity_of(*at->second.waiting.front()) != validity::valid)
        return nullptr;
    return at->second.waiting.front();
}

void core::take(consumer_id id)
{
    assert(waiting(id) > 0);
    auto& s = seats_.find(id)->second;
    transaction_.on_receive();
    hand_over(pop_for_delivery(s));
    grant(s);
}

/// The user has it now.
void core::hand_over(item& it)
{
    if (how_.automatic)
        world_.tell(it, answer::accept);
    if (how_.automatic || it.settled || (!how_.transacted && world_.answered(it)))
        return finish(it);
    it.at = item::stage::delivered;
    if (++delivered_ >= sweep_at_)
        sweep();
}

void core::sweep()
{
    for (auto* it = first_; it;) {
        auto* const after = it->after;
        if (it->at == item::stage::delivered && !it->retired && world_.answered(*it)) {
            note_if_retired(*it);
            if (how_.transacted)  // A rollback may undo its outcome.
                note_return(*it, seat_of(it->to), it->retired);
            finish(*it);
        }
        it = after;
    }
    sweep_at_ = std::max<std::size_t>(64, 2 * delivered_);
}

void core::acknowledge()
{
    if (goes_back() && !running_)  // A rollback that its caller has left covers these messages.
        return;
    for (auto* it = oldest(); it;) {
        auto* const after = it->after;
        if (it->at != item::stage::waiting) {
            world_.tell(*it, answer::accept);
            finish(*it);
        }
        it = after;
    }
}

void core::give_back(item& it, seat const* s)
{
    if (s && s->stop.has_stand_in())
        return world_.tell(it, answer::leave);
    auto const counts = it.modified_offered && (it.at != item::stage::waiting || it.repeated);
    world_.tell(it, it.browsed ? answer::clear : counts ? answer::fail : answer::release);
}

void core::finish(item& it)
{
    unlink(it);
    --held_;
    if (it.at == item::stage::delivered)
        --delivered_;
    if (&it == hand_) {
        it.over = true;  // goes when its listener returns
        return;
    }
    awaited_no_more(it);
    world_.dispose(it);
}

void core::awaited_no_more(item& it)
{
    if (!std::exchange(it.awaited, false))
        return;
    --awaited_;
    std::erase_if(barriers_, [&](request* b) {
        if (it.number > b->number || --b->left > 0)
            return false;
        done(*b, {});
        return true;
    });
}

/// With many busy links, messages come far out of order, and most leave before the order matters.
void core::insert(item& it) noexcept
{
    it.insertion = ++insertions_;
    is_sorted_ = !last_ || (is_sorted_ && last_->arrival <= it.arrival);
    it.before = last_;
    it.after = nullptr;
    (last_ ? last_->after : first_) = &it;
    last_ = &it;
}

/// Sorts the held messages by arrival, and equal ones by insertion. Allocates nothing.
item* core::oldest() noexcept
{
    if (std::exchange(is_sorted_, true) || !first_)
        return first_;
    // The first run is what the last call has sorted. It takes part in one merge only.
    auto* rest = first_;
    first_ = take_sorted(rest, 0);
    if (rest)
        first_ = merge_by_arrival(first_, take_sorted(rest, 64));
    last_ = nullptr;
    for (auto* it = first_; it; it = it->after) it->before = std::exchange(last_, it);
    return first_;
}

void core::unlink(item& it) noexcept
{
    (it.before ? it.before->after : first_) = it.after;
    (it.after ? it.after->before : last_) = it.before;
    it.before = it.after = nullptr;
}

bool core::knows(consumer_id id) const
{
    auto const at = seats_.find(id);
    return at != seats_.end() && !at->second.removed;
}

bool core::is_stopping(consumer_id id) const
{
    auto const at = seats_.find(id);
    return at != seats_.end() && at->second.stop.is_stopping();
}

std::size_t core::waiting(consumer_id id) const
{
    auto const at = seats_.find(id);
    return at == seats_.end() || at->second.removed ? 0 : at->second.waiting.size();
}

std::uint32_t core::credit(consumer_id id) const
{
    auto const at = seats_.find(id);
    return at == seats_.end() || at->second.removed ? 0 : at->second.credit.requested();
}

}  // namespace sluice::dispatch::detail

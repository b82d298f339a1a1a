// Messages in their order, and who gets the next.
#include "node/queues/queue.hpp"

#include "codec/wording.hpp"
#include "node/node_core.hpp"
#include "node/transactions/transactions.hpp"

#include <sluice/codec/writer.hpp>

#include <algorithm>

namespace sluice::node::detail {

bool queue_reader::wants(entry const& e) const
{
    if (e.history && std::ranges::count(e.history->refused_by, id()) > 0)
        return false;
    if (filter_.no_local() && e.message->origin() == connection_)
        return false;
    if (!filter_.has_selector())
        return true;
    message_fields fields{e.message->sections(), e.failures()};
    return filter_.selects(fields);
}

queue::queue(node_core& core, std::string name, queue_options options, lifetime life, type kind)
    : destination{core, kind, std::move(name), std::move(options), life},
      bytes_max_{core.memory().bytes_max(this->options())}
{
}

queue_info queue::info() const
{
    return {.name = name(),
            .length = length_,
            .ready = ready(),
            .bytes = bytes_,
            .consumers = readers_.size(),
            .producers = writers(),
            .waiting = waiting().size()};
}

// ---- room

free_room queue::room() const noexcept
{
    if (length_ >= options().length_max || bytes_ >= bytes_max_ || !core().can_store(1))
        return {};
    return {.messages = options().length_max - length_,
            .bytes = std::min(bytes_max_ - bytes_,
                              core().memory().stored_max() - core().stored_bytes())};
}

bool queue::fits(entry const& e) const noexcept
{
    return length_ < options().length_max && bytes_ + e.size() <= bytes_max_ && !removed()
           && core().can_store(e.message->uncharged());
}

transaction const* queue::favoured() const noexcept
{
    return length_ > 0 && length_ == uncommitted_length_ ? uncommitted_.begin()->second.by
                                                         : nullptr;
}

bool queue::could_hold(std::size_t size, transaction const* txn) const noexcept
{
    auto const found = txn ? uncommitted_.find(txn->number()) : uncommitted_.end();
    auto const own = found == uncommitted_.end() ? posted{} : found->second;
    return own.length < options().length_max && own.bytes + size <= bytes_max_
           && own.bytes + own.length * stored_overhead + size <= core().memory().stored_max();
}

amqp_error queue::refusal(entry const& e) const
{
    if (removed())
        return {condition::resource_deleted, description() + " was deleted"};
    core().warn_if_full(e.message->uncharged());
    auto const limit =
        length_ >= options().length_max  ? "length_max is " + std::to_string(options().length_max)
        : bytes_ + e.size() > bytes_max_ ? "bytes_max is " + std::to_string(bytes_max_)
        : core().memory().exhausted()
            ? std::string{"the node is out of memory"}
            : "the node's stored_max is " + std::to_string(core().memory().stored_max());
    return {condition::resource_limit_exceeded,
            description() + " is full: " + quantity(length_, "message") + ", "
                + quantity(bytes_, "byte") + "; " + limit};
}

void queue::count(entry const& e) noexcept
{
    ++length_;
    bytes_ += e.size();
    e.message->charge(core().memory());
    core().on_stored();
}

void queue::uncount(entry const& e) noexcept
{
    --length_;
    bytes_ -= e.size();
    core().on_dropped(1);
}

void queue::on_dropped()
{
    update_credit();
    if (length_ == 0)
        check_unused();
}

// ---- messages

bool queue::push(entry& e)
{
    if (!fits(e))
        return false;
    count(e);
    append(e);
    notify();
    return true;
}

void queue::append(entry& e)
{
    e.sequence = next_sequence_++;
    core().memory().with_reserve([&] { ready_.append(e); });
}

void queue::settle(entry e, engine::outcome_kind kind, raw_value state, std::uint64_t link)
{
    if (kind == engine::outcome_kind::accepted) {
        core().count_accepted();
        return done(std::move(e));
    }
    if (kind == engine::outcome_kind::rejected) {
        core().count_rejected();
        if (dead_letter(e, "rejected"))
            return;
        if (!has_dead_letter_queue()) {
            core().on_discarded(warning::dropped, *this, 1,
                                "rejected, and no dead-letter queue took it");
            return done(std::move(e));
        }
        // That queue has no room. The message stays, and is kept from the link that rejected it.
        auto& history = history_of(e);
        core().memory().with_reserve([&] { history.refused_by.push_back(link); });
        return give_back(std::move(e));
    }
    delivery_state decoded;
    if (auto const* const m = decode(state, decoded) ? nullptr : std::get_if<modified>(&decoded)) {
        auto& history = history_of(e);
        if (m->delivery_failed.value_or(false))
            ++history.failures;
        core().memory().with_reserve([&] {
            if (m->undeliverable_here.value_or(false))
                history.refused_by.push_back(link);
            annotate(e, m->message_annotations);
        });
    }
    core().count_released();
    give_back(std::move(e));
}

bool queue::has_dead_letter_queue() const noexcept
{
    auto const& address = options().dead_letter;
    return !removed() && !address.empty() && (kind() != type::queue || address != name());
}

delivery_history& queue::history_of(entry& e)
{
    core().memory().with_reserve([&] { e.ensure_history(); });
    return *e.history;
}

void queue::fail(entry e)
{
    ++history_of(e).failures;
    give_back(std::move(e));
}

void queue::give_back(entry e)
{
    if (removed())
        return core().on_discarded(warning::dropped, *this, 1, "it was deleted");
    auto& history = history_of(e);
    history.returned = true;
    std::erase_if(history.refused_by, [&](std::uint64_t link) {
        return std::none_of(readers_.begin(), readers_.end(),
                            [&](queue_reader const& r) { return r.id() == link; });
    });
    auto const limit = options().deliveries_max;
    if (limit != 0 && history.failures - history.failures_elsewhere >= limit
        && dead_letter(e, "delivery-limit"))
        return;
    core().memory().with_reserve([&] {
        if (ready_.was_passed())
            for (auto& r : readers_)
                if (!r.browses() && r.cursor_.has_passed(e) && r.wants(e))
                    r.cursor_.revisit(e);
        ready_.put_back(e);
    });
    core().resume_later(*this);  // once the others that come back with it are here
}

void queue::done(entry e)
{
    if (removed())
        return;
    uncount(e);
    e = {};  // frees its bytes before credit is granted
    on_dropped();
}

/// What is added takes room like a message's own.
void queue::annotate(entry& e, raw_value annotations)
{
    auto const added = annotations.encoded.size();
    if (removed() || bytes_ + added > bytes_max_ || !core().can_store(added))
        return;
    auto const before = e.size();
    e.message->annotate(*e.history, annotations);
    e.history->annotations_charge = core().memory().charge_message(e.history->annotations.size());
    bytes_ = bytes_ - before + e.size();
}

/// @returns false, leaving `e` as it is, if no dead-letter queue takes it
bool queue::dead_letter(entry& e, std::string_view reason)
{
    if (!has_dead_letter_queue())
        return false;
    auto const& address = options().dead_letter;
    amqp_error why;
    std::shared_ptr<queue> to;
    core().memory().with_reserve(
        [&] { to = core().addresses().open_dead_letter_queue(address, why); });
    uncount(e);  // first: a full node has room for what it already holds
    if (!to || !to->fits(e)) {
        count(e);
        core().on_dead_letter_refused(to ? to->refusal(e) : why);
        return false;
    }
    auto& history = history_of(e);
    history.dead_letter = true;
    history.clears_expiry = core().options().clear_dead_letter_expiry;
    history.failures_elsewhere = history.failures;
    to->count(e);
    core().memory().with_reserve([&] {
        bytes origin;
        map_writer{origin}
            .add(symbol{"x-opt-original-queue"}, std::string_view{name()})
            .add(symbol{"x-opt-dead-letter-reason"}, reason)
            .finish();
        to->annotate(e, {origin});
    });
    to->append(e);
    core().count_dead_lettered();
    core().resume_later(*to);
    on_dropped();
    return true;
}

std::uint64_t queue::purge()
{
    auto const drop = [this](entry const& e) {
        uncount(e);
        return true;
    };
    auto const purged =
        ready_.remove_if(drop) + core().detached_links().purge(*this, drop) + waiting().purge();
    core().count_purged(purged);
    on_dropped();
    return purged;
}

void queue::peek(std::size_t count_max, std::function<void(entry const&)> const& visit)
{
    expire(core().now());
    backlog_cursor cursor;
    ready_.scan(cursor, [&](entry const& e) {
        if (count_max-- == 0)
            return backlog::verdict::stop;
        visit(e);
        return backlog::verdict::pass;
    });
}

void queue::on_time(clock_time now)
{
    expire(now);
    review_credit();
}

void queue::expire(clock_time now)
{
    std::uint64_t dropped = 0;
    for (auto e = ready_.take_expired(now); e.message; e = ready_.take_expired(now)) {
        core().count_expired(1);
        if (options().dead_letter_expired && dead_letter(e, "expired"))
            continue;
        uncount(e);
        ++dropped;
    }
    if (dropped == 0)
        return;
    core().on_discarded(warning::expired, *this, dropped, "expired");
    on_dropped();
}

// ---- readers

void queue::add(queue_reader& r)
{
    readers_.push_back(r);
    browsers_ += r.browses() ? 1U : 0U;
    claimed = true;
}

void queue::remove(queue_reader& r)
{
    if (r.among_readers_.is_linked()) {
        readers_.erase(readers_.iterator_to(r));
        browsers_ -= r.browses() ? 1U : 0U;
    }
    if (r.in_line_.is_linked())
        line_.erase(line_.iterator_to(r));
    check_unused();
}

void queue::line_up(queue_reader& r) noexcept
{
    if (!r.in_line_.is_linked())
        line_.push_back(r);
}

void queue::serve(queue_reader& r)
{
    line_up(r);
    if (r.filter_.empty() || may_have_message_for(r))
        dispatch();
}

/// Visits the messages that `r` wants. A long search pauses so that other connections are served.
template <class Visit>
backlog::verdict queue::scan(queue_reader& r, Visit const& visit)
{
    constexpr std::size_t work_max = 256 * 1'024;
    constexpr std::size_t work_per_message = 64;
    if (r.paused_)
        return backlog::verdict::stop;
    std::size_t work = 0;
    return ready_.scan(r.cursor_, [&](entry& e) {
        if (work > work_max) {
            r.paused_ = true;
            core().resume_later(*this);
            return backlog::verdict::stop;
        }
        if ((!e.history && r.filter_.empty()) || r.wants(e))
            return visit(e);
        work += work_per_message + r.filter_.length();
        return backlog::verdict::pass;
    });
}

bool queue::may_have_message_for(queue_reader& r)
{
    return scan(r, [](entry const&) { return backlog::verdict::stop; }) != backlog::verdict::pass;
}

void queue::browse(queue_reader& r)
{
    if (ready_.has_deadlines())
        expire(core().now());
    scan(r, [&](entry& e) {
        if (!r.has_room())
            return backlog::verdict::stop;
        r.take(e);
        return backlog::verdict::pass;
    });
}

/// A message each, in turn, until the messages or the readers with room are used up.
void queue::dispatch()
{
    if (ready_.has_deadlines())
        expire(core().now());
    // Who has refused all that there is stays in line for what comes next.
    for (std::size_t unserved = 0; unserved < line_.size() && ready() > 0;) {
        auto* const r = &line_.front();
        auto const offer = [r](entry& e) {
            return r->take(e) ? backlog::verdict::taken : backlog::verdict::pass;
        };
        auto const served = r->has_room() && scan(*r, offer) == backlog::verdict::taken;
        line_.pop_front();
        if (r->has_room())
            line_up(*r);
        if (served)
            unserved = 0;
        else if (r->in_line_.is_linked())
            ++unserved;
    }
}

void queue::notify()
{
    if (!line_.empty())
        dispatch();
    if (browsers_ > 0)
        for (auto& r : readers_)
            if (r.browses())
                r.on_message();
}

void queue::resume()
{
    for (auto& r : readers_)
        if (!r.browses() && !r.in_line_.is_linked() && r.has_room())
            line_up(r);
    for (auto& r : readers_)
        if (std::exchange(r.paused_, false))
            r.on_message();
    notify();
}

void queue::set_removed()
{
    auto lost = ready();
    if (length_ > lost)
        lost += core().detached_links().purge(*this, [](entry const&) {});
    if (lost > 0)
        core().on_discarded(warning::dropped, *this, lost, "it was deleted");
    // What consumers have is theirs to answer, but no longer counted here.
    core().on_dropped(std::exchange(length_, 0));
    bytes_ = 0;
    ready_.remove_if([](entry const&) { return true; });
    for (auto& r : readers_) r.on_removed();
    destination::set_removed();
}

// ---- reservations

amqp_error reservation::add(std::vector<reservation>& all, queue& in, message_ptr const& m,
                            transaction const* txn)
{
    entry e{.message = m};
    auto const is_below_twice =
        in.length_ / 2 < in.options().length_max && (in.bytes_ + e.size()) / 2 < in.bytes_max_;
    auto const fits = txn && (txn == in.favoured() || (txn->is_committing() && is_below_twice))
                          ? in.could_hold(e.size(), txn) && in.core().can_store(m->uncharged())
                          : in.fits(e);
    if (!fits)
        return in.refusal(e);
    all.emplace_back(in, std::move(e), txn);
    return {};
}

void reservation::store(std::vector<reservation>& all)
{
    for (auto& r : all) {
        r.leave_transaction();
        if (!r.in_->removed())
            r.in_->append(r.entry_);
    }
    for (auto const& r : all) r.in_->core().memory().with_reserve([&] { r.in_->notify(); });
    all.clear();
}

reservation::reservation(queue& in, entry e, transaction const* txn)
    : in_{in.shared()}, entry_{std::move(e)}, txn_{in.withholds() ? txn : nullptr}
{
    if (txn_) {
        auto& own = in.uncommitted_[txn_->number()];
        own = {.by = txn_, .length = own.length + 1, .bytes = own.bytes + entry_.size()};
        ++in.uncommitted_length_;
    }
    in.count(entry_);
}

reservation::~reservation()
{
    if (!entry_.message)
        return;
    leave_transaction();
    in_->done(std::move(entry_));
}

void reservation::leave_transaction() noexcept
{
    if (!txn_)
        return;
    auto const own = in_->uncommitted_.find(std::exchange(txn_, nullptr)->number());
    if (own == in_->uncommitted_.end())
        return;
    --in_->uncommitted_length_;
    own->second.bytes -= entry_.size();
    if (--own->second.length == 0)
        in_->uncommitted_.erase(own);
}

}  // namespace sluice::node::detail

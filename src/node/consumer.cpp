// Messages on their way out, and what their receivers say of them.
#include "node/consumer.hpp"

#include "codec/wording.hpp"
#include "node/checks.hpp"
#include "node/node_core.hpp"
#include "node/outcomes.hpp"
#include "node/peer.hpp"
#include "node/transactions/transactions.hpp"

#include <sluice/codec/reader.hpp>

#include <array>

namespace sluice::node::detail {
namespace {

// What is queued ahead of the socket for one link: enough to keep it busy. The rest stays where
// another consumer can have it.
constexpr std::size_t ahead_max = 1'000;
constexpr std::size_t ahead_bytes_max = 1u << 20;
/// How long the deliveries of a closed link wait for their outcomes. Qpid JMS releases what it has
/// prefetched only after the detach has been answered.
constexpr clock_time late_outcome_wait{1'000};

bool ended_cleanly(engine::session const& s)
{
    return (s.ended_by_peer() || s.connection().closed_by_peer()) && s.error().empty();
}

/// Before it ends a session or connection, Qpid JMS 2.7 settles what the application has seen and
/// leaves the rest of its prefetch unsettled. Counting those as failed would mark them redelivered
/// and in the end dead-letter them. Artemis 2.40 does not count them either.
bool leaves_only_prefetch(engine::session const& s)
{
    auto const& c = s.connection();
    return ended_cleanly(s)
           && as_text(map_reader{c.remote_open().properties}.find("product")) == "QpidJMS";
}

}  // namespace

consumer::consumer(peer& p, engine::sender& s, std::shared_ptr<queue> from, settings how)
    : node_link{p, s},
      queue_reader{how.browse, std::move(how.filter), p.id()},
      sender_{s},
      from_{std::move(from)},
      end_{std::move(how.end)}
{
    from_->add(*this);
}

consumer::~consumer()
{
    from_->remove(*this);
    while (first_) {  // only if on_ended() ran out of memory
        auto const copy = first_->copy;
        if (auto what = release(*first_); !copy)
            from_->give_back(std::move(what));
    }
    end_.release_holds();
}

void consumer::keep(lent& l) noexcept
{
    l.before = last_;
    (last_ ? last_->after : first_) = &l;
    last_ = &l;
    ++count_;
    owner().count_unsettled(1);
}

/// Takes the message out of `l`, which is gone then.
entry consumer::release(lent& l) noexcept
{
    (l.before ? l.before->after : first_) = l.after;
    (l.after ? l.after->before : last_) = l.before;
    --count_;
    owner().count_unsettled(-1);
    if (l.in)
        l.in->forget(l);
    if (l.delivery)
        l.delivery->context = nullptr;
    auto what = std::move(l.what);
    delete &l;
    return what;
}

// ---- out

bool consumer::has_room()
{
    if (ended() || owner().call_after_events(*this))
        return false;
    return attached_ && !detached_here() && !incomplete_ && !held_up_ && sender_.free_credit() > 0
           && count_ < owner().core().options().unsettled_max && owner().has_room()
           && (txn_id_.empty() || acquiring());
}

result<engine::outgoing_delivery*> consumer::send(lent& l, entry const& e)
{
    auto const& m = *e.message;
    auto const resumed = !l.tag.empty();
    if (e.history || m.expires_at() != clock_time::max())
        l.head = m.head(owner().core().now(), e.history.get());
    auto const state = txn_id_.empty() || resumed
                           ? bytes{}
                           : encoded(delivery_state{transactional_state{.txn_id = txn_id_}});
    engine::payload const body{.head = l.head, .tail = m.tail(l.head)};
    auto const presettled = sender_.snd_settle_mode() == sender_settle_mode::settled;
    // Not used again by a later link of this name, whose peer may still tell an outcome by it.
    std::array<std::byte, 12> tag;
    auto const count = ++sent_;
    for (unsigned i = 0; i < 8; ++i) tag[i] = static_cast<std::byte>(id() >> (56 - 8 * i));
    for (unsigned i = 0; i < 4; ++i) tag[8 + i] = static_cast<std::byte>(count >> (24 - 8 * i));
    return sender_.send(body, {.settled = presettled,
                               .notify_sent = presettled,
                               .resume = resumed,
                               .message_format = m.format(),
                               .tag = resumed ? bytes_view{l.tag} : bytes_view{tag},
                               .state = {state},
                               .context = &l});
}

bool consumer::take(entry& e)
{
    std::unique_ptr<lent> pending{new lent{.to = this, .copy = browses()}};
    auto const made = send(*pending, e);
    if (!made) {  // larger than its link takes: somebody else's
        if (made.error() == error::message_size_exceeded
            && from_->kind() == destination::type::subscription)
            detach(condition::message_size_exceeded,
                   "a message of " + std::to_string(e.size())
                       + " bytes exceeds the subscriber's max-message-size");
        return false;
    }
    auto* const l = pending.release();
    l->delivery = *made;
    if (browses())
        l->what.message = e.message;
    else
        l->what = std::move(e);
    if (auto* const in = txn_id_.empty() ? nullptr : acquiring())
        in->acquire(*l);
    unsent_bytes_ += l->what.message->size();
    keep(*l);
    owner().core().count_delivered();
    if (sender_.queued() >= ahead_max || unsent_bytes_ >= ahead_bytes_max) {
        held_up_ = true;
        owner().call_when_written(*this);
    }
    owner().touch();
    return true;
}

/// Whatever may be sent now is. Credit may have come behind answers that give messages back, and
/// those go first: nothing is sent before all that has come in is known.
void consumer::more()
{
    if (ended() || owner().call_after_events(*this))
        return;
    if (browses()) {
        if (has_room())
            from_->browse(*this);
    } else if (has_room()) {
        from_->serve(*this);
    }
    sender_.set_available(static_cast<std::uint32_t>(
        std::min<std::uint64_t>(from_->ready(), std::numeric_limits<std::int32_t>::max())));
    answer_drain();
}

void consumer::get_in_line()
{
    if (!browses() && has_room())
        from_->line_up(*this);
}

void consumer::answer_drain()
{
    if (!draining_ || held_up_)
        return;
    if (has_room() && from_->may_have_message_for(*this))
        return;
    draining_ = false;
    sender_.drained();
    owner().touch();
}

void consumer::on_written()
{
    held_up_ = false;
    if (sender_.queued() == 0)
        unsent_bytes_ = 0;
    if (sender_.queued() >= ahead_max || unsent_bytes_ >= ahead_bytes_max) {
        held_up_ = true;
        return owner().call_when_written(*this);
    }
    more();
}

// ---- events

void consumer::on_attached()
{
    attached_ = true;
    if (before_) {
        std::map<bytes, raw_value> known;
        for (map_reader map{{remote_unsettled_}}; auto const e = map.next();)
            if (auto const tag = as<bytes_view>(e->key))
                known.emplace(bytes(tag->begin(), tag->end()), e->value);
        auto const before = std::move(before_);
        for (auto& r : before->unsettled) {
            auto const it = known.find(r.tag);
            if (it != known.end())
                resume_one(r, it->second);
            else if (incomplete_)
                not_listed_.push_back(std::move(r));
            else
                from_->give_back(std::move(r.what));  // the peer has never had it, or forgot it
        }
    }
    more();
}

void consumer::on_event(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::credit: return on_flow();
    case kind::drain_requested: draining_ = true; return more();
    default: break;
    }
    auto* const l = e.outgoing ? static_cast<lent*>(e.outgoing->context) : nullptr;
    if (!l)
        return;
    auto const was_full = count_ >= owner().core().options().unsettled_max;
    if (e.kind == kind::outcome && l->committed)
        return settle_held(*l);
    if (e.kind == kind::outcome) {
        auto const state = e.outgoing->remote_state();
        if (auto text = fault_of_state(state); !text.empty()) {
            if (e.final)
                settle(*l, {encoded_released()});
            return detach(condition::decode_error, std::move(text));
        }
        if (e.outgoing->outcome() == engine::outcome_kind::transactional) {
            on_transactional(*l, state, e.final);
            return was_full ? more() : void();
        }
    }
    if (!e.final)
        return;
    if (e.kind == kind::sent)
        settle(*l, {encoded_accepted});
    else if (e.kind == kind::outcome)
        settle(*l, e.outgoing->remote_state());
    else if (e.kind == kind::aborted && !ended())
        settle(*l, {encoded_released()});
    if (was_full)
        more();
}

void consumer::settle(lent& l, raw_value state)
{
    auto const copy = l.copy;
    auto* const in = l.acquired_in;
    auto what = release(l);
    if (copy)
        return;
    if (in)
        in->retire(from_, std::move(what), state, id());
    else if (engine::is_accepted(state))
        from_->settle(std::move(what), engine::outcome_kind::accepted, state, id());
    else
        end_.settle(*from_, std::move(what), state, id());
}

// ---- transactions

/// Credit that names a transaction is used only while that transaction is open. [4.4.3]
void consumer::on_flow()
{
    auto const named = map_reader{sender_.flow_properties()}.find("txn-id");
    txn_id_ = to_bytes(as<bytes_view>(named).value_or(bytes_view{}));
    if (!is_null(named) && !owner().transactions.contains(txn_id_))
        return detach(owner().not_open(txn_id_));
    more();
}

transaction* consumer::acquiring() const noexcept
{
    return owner().transactions.contains(txn_id_)
               ? owner().core().find_transaction(txn_id_, owner())
               : nullptr;
}

/// The outcome counts once its transaction is committed; whoever has settled waits for nothing
/// more. [4.4.2]
void consumer::on_transactional(lent& l, raw_value state, bool final)
{
    auto const t = as_transactional(state).value_or(transactional_state{});
    auto const txn_id = to_bytes(t.txn_id);
    auto* const in = owner().core().find_transaction(txn_id, owner());
    if (!in && l.rolled_back)  // its receiver has it still, or settles without another word
        return final ? settle(l, {}) : void();
    if (!in && !l.acquired_in && owner().transactions.contains(txn_id))
        return roll_back_late_outcome(l, final);
    if (!in || (l.acquired_in && l.acquired_in != in)) {
        if (in)
            in->doom("it settled a delivery of another transaction");
        if (final)
            settle(l, {encoded_released()});
        return detach(in ? amqp_error{condition::not_allowed,
                                      "the delivery was acquired in another transaction [4.4.3]"}
                         : owner().not_open(txn_id));
    }
    if (!final)
        return is_null(t.outcome) ? void() : in->hold(l, t.outcome);
    l.acquired_in = in;
    settle(l, is_null(t.outcome) ? raw_value{end_.default_outcome} : t.outcome);
}

/// The transaction has timed out, which its commit will report. The outcome is undone like those
/// that came in time, so a job that is always too slow reaches its delivery limit. [4.4.2]
void consumer::roll_back_late_outcome(lent& l, bool final)
{
    if (!final) {
        if (l.in)
            std::exchange(l.in, nullptr)->forget(l);
        l.rolled_back = true;
        return;
    }
    auto const is_copy = l.copy;
    auto what = release(l);
    if (is_copy)
        return;
    owner().core().count_released();
    from_->fail(std::move(what));
}

/// Of a delivery that is half sent the engine tells no outcome before the rest is out.
void consumer::before_discharge(transaction& in, bytes const& id)
{
    for (auto* l = last_; l; l = l->before) {
        auto const* const d = l->delivery;
        if (!d || d->state() == engine::outgoing_state::queued)
            continue;
        if (d->state() != engine::outgoing_state::begun)
            return;  // what is older is out
        if (auto const t = as_transactional(d->remote_state()); t && same_bytes(t->txn_id, id))
            in.hold(*l, t->outcome);
    }
}

/// A rollback undoes the acquisition: the message is available again at once. [4.4.4.3]
void consumer::after_discharge(transaction const& in, bool committed)
{
    for (auto* next = first_; next;) {
        auto& l = *std::exchange(next, next->after);
        if (l.acquired_in != &in)
            continue;
        l.acquired_in = nullptr;
        auto& d = *l.delivery;
        auto const unsent = d.state() == engine::outgoing_state::queued;
        if (committed && !unsent)
            continue;
        l.rolled_back = true;
        if (!std::exchange(l.copy, true)) {
            // The engine may still read the message, so the delivery keeps a reference.
            auto what = std::exchange(l.what, entry{.message = l.what.message});
            unsent ? from_->give_back(std::move(what)) : from_->fail(std::move(what));
        }
        if (sender_.cancel(d)) {  // already sent whole
            std::ignore = release(l);
            std::ignore = sender_.settle(d);
        }
        owner().touch();
    }
}

void consumer::settle_held(lent& l)
{
    auto* const d = l.delivery;
    l.committed = true;
    if (d->state() == engine::outgoing_state::begun)
        return;
    auto const was_full = count_ >= owner().core().options().unsettled_max;
    auto const state = std::move(l.state);
    settle(l, {state});
    std::ignore = sender_.settle(*d);
    owner().touch();
    if (was_full)
        more();
}

// ---- the end, and what comes after it

void consumer::on_removed()
{
    detach(condition::resource_deleted, from_->description() + " was deleted");
}

void consumer::on_ended(ending how)
{
    set_ended();
    from_->remove(*this);
    auto& core = owner().core();
    auto const s = std::make_shared<suspended>(*this, how);
    s->from = from_;
    while (first_) core.memory().with_reserve([&] { hand_over(*first_, *s); });
    if (auto const unresumed = std::move(before_))
        std::ranges::move(unresumed->unsettled, std::back_inserter(not_listed_));
    for (auto& r : std::exchange(not_listed_, {})) {
        r.id.reset();
        s->unsettled.push_back(std::move(r));
    }
    s->end = std::move(end_);

    auto const orderly = s->session && !detached_here() && sender_.error().empty();
    auto const by_default = engine::kind_of({s->end.default_outcome});
    // Other sources wait only for the dispositions that arrived together with the detach.
    auto const waits = by_default == engine::outcome_kind::modified;
    auto const would_fail = waits || !is_outcome(by_default);
    s->releases = leaves_only_prefetch(sender_.session())
                  || (core.options().release_on_close && would_fail
                      && (orderly || ended_cleanly(sender_.session())));
    auto const* const subscribed = static_cast<subscription const*>(s->end.subscribed.get());
    if (orderly && how == ending::closed && subscribed && subscribed->durable())
        unsubscribe(subscribed->how().key.name);
    auto const survives =
        s->end.survives(how) && !from_->removed() && (!browses() || s->end.dynamic);
    if (survives)
        core.suspend(s);
    else
        s->end.release_holds();
    auto const resumable = survives && !core.options().requeue_on_detach;
    if (resumable)
        warn_if_stranded(*s);
    if (orderly && !s->unsettled.empty() && !from_->removed())
        owner().late().expect(s, resumable ? clock_time::max()
                                 : waits   ? core.now() + late_outcome_wait
                                           : clock_time{0});
    else if (!resumable)
        s->return_unsettled();
}

void consumer::unsubscribe(std::string const& name)
{
    if (!from_->has_readers())
        return owner().core().addresses().erase(*from_);
    std::ignore = sender_.refuse(
        {condition::resource_locked, "subscription '" + name + "' has active consumers", {}});
}

void consumer::warn_if_stranded(suspended const& s) const
{
    if (s.unsettled.empty() || s.end.when != expiry::never || s.end.subscribed)
        return;
    owner().core().warn(warning::detached, [&] {
        return from_->description() + " reserves " + quantity(s.unsettled.size(), "message")
               + " until link '" + s.key.name + "' of container '" + s.key.container
               + "' returns, because its expiry policy is 'never'; requeue_on_detach avoids this";
    });
}

/// What was not begun is for anybody; what the peer may have waits for its outcome.
void consumer::hand_over(lent& l, suspended& to)
{
    auto const& d = *l.delivery;
    auto const sent_whole = d.sent_bytes() == l.head.size() + l.what.message->tail(l.head).size();
    if (!sent_whole && !l.in && !l.committed) {  // The engine has not reported its state yet.
        auto const state = d.remote_state();
        if (is_outcome(d.outcome()) && fault_of_state(state).empty())
            return settle(l, state);
        auto const t = as_transactional(state).value_or(transactional_state{});
        if (auto* const in = owner().core().find_transaction(to_bytes(t.txn_id), owner());
            in && !is_null(t.outcome))
            in->hold(l, t.outcome);
    }
    if (l.copy || l.in || l.committed) {  // its transaction still decides
        l.acquired_in = l.in;
        auto const state = std::move(l.state);
        return settle(l, {state});
    }
    auto const resumed = !l.tag.empty();  // then the peer has it, sent again or not
    if (!resumed && d.sent_bytes() == 0)
        return from_->give_back(release(l));
    to.unsettled.push_back({.tag = resumed ? l.tag : to_bytes(d.tag()),
                            .id = d.sent_bytes() > 0 ? std::optional{d.id()} : std::nullopt,
                            .sent_whole = sent_whole});
    to.unsettled.back().what = release(l);
}

void consumer::resume(std::shared_ptr<suspended> before, raw_value remote_unsettled,
                      bool incomplete)
{
    incomplete_ = incomplete;
    before_ = std::move(before);
    remote_unsettled_.assign(remote_unsettled.encoded.begin(), remote_unsettled.encoded.end());
}

/// The peer knows the delivery. It has an outcome for it, or wants the rest.
void consumer::resume_one(remembered& r, raw_value remote)
{
    auto const kind = engine::kind_of(remote);
    if (is_outcome(kind)) {
        from_->settle(std::move(r.what), kind, remote, id());
        std::ignore =
            sender_.send(engine::payload{{}, {}},
                         {.settled = true, .resume = true, .tag = r.tag, .state = remote});
        return;
    }
    auto* const l = new lent{.to = this, .what = std::move(r.what), .tag = std::move(r.tag)};
    auto const made = send(*l, l->what);
    if (!made) {
        from_->give_back(std::move(l->what));
        delete l;
        return;
    }
    l->delivery = *made;
    keep(*l);
}

}  // namespace sluice::node::detail

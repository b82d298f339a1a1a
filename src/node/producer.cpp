// Messages on their way in.
#include "node/producer.hpp"

#include "node/checks.hpp"
#include "node/node_core.hpp"
#include "node/outcomes.hpp"
#include "node/peer.hpp"
#include "node/transactions/transactions.hpp"

#include <sluice/codec/writer.hpp>

namespace sluice::node::detail {
namespace {

bool is_unread(engine::incoming_delivery const& d) noexcept
{
    return d.complete() && !d.body().empty();
}

}  // namespace

producer::producer(peer& p, engine::receiver& r, std::shared_ptr<destination> to, settings how)
    : node_link{p, r}, receiver_{r}, to_{std::move(to)}, how_{std::move(how)}
{
    // A destination that withholds credit grants it itself. Credit also bounds `accepted_`.
    if (auto const& options = p.core().options();
        !options.credit && !is_withheld()
        && r.remote_attach().rcv_settle_mode == receiver_settle_mode::first)
        adaptive_.emplace(r, options);
    if (!to_)
        return;
    added_ = true;  // from here on, so that its queue does not go before the attach is out
    to_->add_writer(*this);
}

producer::~producer()
{
    if (reference_)  // Its waiting messages keep their places.
        *reference_ = nullptr;
    if (added_)
        to_->remove_writer(*this);
    how_.end.release_holds();
}

/// In mode second, the engine also holds the deliveries that are accepted.
std::uint32_t producer::promised() const
{
    auto const here = std::min<std::size_t>(receiver_.held(), accepted_.size());
    return receiver_.credit() + receiver_.held() - static_cast<std::uint32_t>(here) + waiting_;
}

std::size_t producer::message_size() const noexcept
{
    constexpr std::size_t before_the_first = 64U << 10;
    return message_size_ != 0 ? message_size_ : before_the_first;
}

bool producer::can_post_to(transaction const& txn) const noexcept
{
    return &txn.connection() == &owner();
}

/// Unread deliveries hold up their session and their connection's commits, which may be what would
/// free the room, and their sends can time out. They are therefore the last resort before rejecting
/// messages, for a link that has no credit left.
bool producer::keeps_reading() const noexcept
{
    constexpr std::size_t link_share = 256U << 10;
    return waiting_bytes_ <= link_share || !owner().core().is_short_of_waiting_room()
           || (receiver_.credit() > 0 && !final_limit_);
}

void producer::on_stopping()
{
    adaptive_.reset();
    final_limit_ = receiver_.delivery_count() + receiver_.credit();
}

void producer::grant(std::uint32_t more)
{
    receiver_.add_credit(more);
    owner().touch();
}

void producer::take_back(bool overdue)
{
    auto const count = receiver_.delivery_count();
    auto const has_sent = std::exchange(taken_back_at_, count) != count;
    if (receiver_.credit() == 0 || !(has_sent || overdue))
        return;
    stop_sender();
    owner().touch();
}

/// The sender may be past the new limit already, which some clients take for unlimited credit.
void producer::stop_sender() noexcept
{
    receiver_.expect_overruns();
    receiver_.set_credit(0);
}

/// The engine renews credit for each delivery that is settled, also if its message waits.
void producer::limit_window() noexcept
{
    if (is_withheld() || final_limit_ || ended())
        return;
    auto const& core = owner().core();
    if (waiting_ > 0 && core.stops_waiting_senders())
        return stop_sender();
    auto const window = adaptive_ ? adaptive_->window() : initial_credit(core.options());
    auto const settled = waiting_ - std::min(waiting_, static_cast<std::uint32_t>(held_.size()));
    receiver_.set_credit_window(window - std::min(window, settled));
}

void producer::on_event(engine::event const& e)
{
    // Turning automatic credit off sends a flow, which an idle link does not need.
    if (final_limit_) [[unlikely]]
        receiver_.set_credit(static_cast<std::uint32_t>(
            std::max(0, distance(receiver_.delivery_count(), *final_limit_))));
    if (e.kind == engine::event_kind::delivery) {
        if (unread_.empty() && keeps_reading())
            take(*e.incoming);
        else
            unread_.push_back(e.incoming);
    } else if (e.kind == engine::event_kind::delivery_settled) {
        accepted_.erase(to_bytes(e.incoming->tag()));
    }
    if (to_)
        to_->update_credit();
}

void producer::retry()
{
    if (unread_.empty() || !keeps_reading())
        return;
    while (!unread_.empty() && keeps_reading()) {
        auto& d = *unread_.front();
        unread_.pop_front();
        take(d);
    }
    if (to_)
        to_->update_credit();
    owner().touch();
}

bool producer::has_unread(bytes const& txn_id) const
{
    auto const is_part = [&](engine::incoming_delivery const& d) {
        auto const state = as_transactional(d.remote_state());
        return state && same_bytes(state->txn_id, txn_id);
    };
    auto found = receiver_.waiting_frames() > 0;  // Their transaction is not known yet.
    std::as_const(receiver_).for_each_delivery(
        [&](engine::incoming_delivery const& d) { found = found || (is_unread(d) && is_part(d)); });
    return found || std::ranges::any_of(held_, [&](auto const& held) {
               return is_part(*held.second.delivery);
           });
}

std::shared_ptr<producer*> producer::reference()
{
    if (!reference_)
        reference_ = std::make_shared<producer*>(this);
    return reference_;
}

std::uint64_t producer::begin_wait(std::size_t size) noexcept
{
    ++waiting_;
    waiting_bytes_ += size;
    return ++waits_;
}

/// The credit of a link without an address serves all addresses, so only a late outcome can slow
/// down a sender that waits for each. It still comes before the client's default timeout.
bool producer::hold_outcome(engine::incoming_delivery& d) noexcept
try {
    constexpr std::chrono::seconds hold_max{25};
    if (is_withheld() || ended())
        return false;
    held_.emplace(waits_, held_outcome{&d, owner().core().now() + hold_max});
    return true;
} catch (std::bad_alloc const&) {
    return false;
}

void producer::release_outcome(std::uint64_t wait, amqp_error const& why)
{
    auto const held = held_.extract(wait);
    if (!held)
        return;
    limit_window();
    if (why.condition == condition::transaction_rollback)
        reject(*held.mapped().delivery, why);
    else
        answer(*held.mapped().delivery, why);
    owner().retry_later();  // A commit may be waiting.
    owner().touch();
}

void producer::release_outcomes(clock_time until)
{
    while (!held_.empty() && held_.begin()->second.due <= until)
        release_outcome(held_.begin()->first, {});
}

void producer::end_wait(std::size_t size) noexcept
{
    --waiting_;
    waiting_bytes_ -= size;
    limit_window();
    if (!unread_.empty())
        owner().retry_later();
    owner().touch();
}

void producer::take(engine::incoming_delivery& d)
{
    if (!adaptive_)
        message_size_ = std::max(d.body().size(), message_size_ - message_size_ / 8);
    else if (waiting_bytes_ == 0)
        adaptive_->on_arrival(d.body().size());
    if (d.resumed()) {
        std::ignore = receiver_.take_body(d);
        if (accepted_.erase(to_bytes(d.tag())) > 0)
            return accept(d);
        // "The receiver MUST ignore resumed deliveries that are not in its local unsettled map":
        // it is not a new message. [2.7.5]
        owner().doom(d.remote_state(), "a resumed transfer was unknown");
        std::ignore = receiver_.settle(d, {how_.can_release ? encoded_released() : bytes{}});
        return;
    }
    if (auto text = fault_of_state(d.remote_state()); !text.empty())
        return give_up(d, {condition::decode_error, std::move(text)});
    if (!accepted_.empty() && !d.settled() && accepted_.contains(to_bytes(d.tag())))
        return give_up(d, {condition::invalid_field,
                           "delivery " + std::to_string(d.id().value())
                               + " reuses the tag of an unsettled delivery [2.6.12]"});
    transaction* in = nullptr;
    if (auto const state = as_transactional(d.remote_state())) {
        auto const txn_id = to_bytes(state->txn_id);
        in = owner().core().find_transaction(txn_id, owner());
        if (!in) {
            std::ignore = receiver_.take_body(d);
            return refuse(d, owner().not_open(txn_id), {});
        }
        if (d.settled())
            presettled_in_ = txn_id;
    }
    auto const waits_before = waits_;
    auto const why = store(d, in);
    auto const waits = waits_ != waits_before;
    auto const is_held = waits && hold_outcome(d);
    if (waits)
        limit_window();
    if (!is_held)
        answer(d, why);
}

amqp_error producer::store(engine::incoming_delivery& d, transaction* in)
{
    auto& core = owner().core();
    amqp_error why;
    entry e{.message =
                core.make_message(receiver_.take_body(d), d.message_format(), owner().id(), why)};
    if (!e.message)
        return why;
    auto* const q =
        to_ && to_->kind() == destination::type::queue ? static_cast<queue*>(to_.get()) : nullptr;
    if (auto const durable = e.message->durable();
        q && !in && !q->has_namesake && q->waiting().empty() && q->push(e)) {
        if (durable)
            core.on_durable_accepted();
        return why;
    }
    arrival a{
        .message = std::move(e.message), .kind = how_.kind, .from = owner().identity(), .in = in};
    auto const to = to_ ? to_ : core.addresses().open_for(*a.message, owner(), a.kind, why);
    if (!to)
        return why;
    why = to->waiting().offer(a, this);
    if (!to_ || ended())  // on_event() does it for the others
        to->update_credit();
    return why;
}

void producer::answer(engine::incoming_delivery& d, amqp_error const& why)
{
    auto const state = as_transactional(d.remote_state());
    if (!why.empty())
        return refuse(d, why, state ? to_bytes(state->txn_id) : bytes{});
    if (!state)
        return accept(d);
    owner().core().count_received();
    std::ignore = receiver_.settle(
        d, {encoded(delivery_state{transactional_state{.txn_id = state->txn_id,
                                                       .outcome = raw_value{encoded_accepted}}})});
}

void producer::accept(engine::incoming_delivery& d)
{
    owner().core().count_received();
    if (receiver_.rcv_settle_mode() == receiver_settle_mode::second && !d.settled())
        accepted_.insert(to_bytes(d.tag()));
    std::ignore = receiver_.settle(d);
}

/// Who sent it settled, or does not know `rejected`, learns it from the end of the link.
void producer::refuse(engine::incoming_delivery& d, amqp_error why, bytes_view txn_id)
{
    owner().core().on_refused(warning::refused, "refused a message", &owner(), why);
    if (ended())  // The sender cannot learn of it, so a commit must not succeed.
        owner().doom(d.remote_state(), why.description);
    if (!to_)  // [Anonymous Terminus 2.2.2]
        map_writer{why.info}.add(symbol{"delivery-tag"}, d.tag()).finish();
    if (d.settled() || !how_.can_reject)
        return give_up(d, std::move(why));
    reject(d, why, txn_id);
}

/// Its link ends; the message is not taken.
void producer::give_up(engine::incoming_delivery& d, amqp_error why)
{
    owner().doom(d.remote_state(), why.description);
    std::ignore = receiver_.take_body(d);
    if (d.settled() || (how_.can_reject && how_.can_release && !as_transactional(d.remote_state())))
        std::ignore = receiver_.settle(d, {encoded_released()});
    detach_for_lost_message(std::move(why));
}

void producer::before_discharge(transaction& in, bytes const& id)
{
    std::as_const(receiver_).for_each_delivery([&](engine::incoming_delivery const& d) {
        // A complete one that still has its body was completed after the discharge.
        auto const state = as_transactional(d.remote_state());
        if (state && same_bytes(state->txn_id, id) && (!d.complete() || !d.body().empty()))
            in.has_partial_delivery = true;
    });
}

void producer::on_removed()
{
    detach(condition::resource_deleted, to_->description() + " was deleted");
}

/// What arrived before the end of the link is stored, now or when there is room.
void producer::take_remaining()
{
    adaptive_.reset();
    unread_.clear();
    std::size_t frames = 0;
    do {  // Taking a delivery lets the engine assemble further ones.
        frames = receiver_.waiting_frames();
        receiver_.for_each_delivery([&](engine::incoming_delivery& d) {
            if (is_unread(d))
                take(d);
        });
    } while (receiver_.waiting_frames() < frames);
}

void producer::on_ended(ending how)
{
    set_ended();
    if (owner().abandoned())
        held_.clear();
    else
        take_remaining();
    release_outcomes(clock_time::max());
    if (std::exchange(added_, false))
        to_->remove_writer(*this);
    receiver_.for_each_delivery([&](engine::incoming_delivery const& d) {
        if (!d.complete() || !d.body().empty())
            owner().doom(d.remote_state(), "a link ended during a transfer");
    });
    // A failed session discards frames unread, and its transaction may be controlled from another.
    if (how == ending::session && !receiver_.error().empty())
        if (auto* const in = owner().core().find_transaction(presettled_in_, owner()))
            in->doom("a session that posted to it failed");
    // In mode second also without any: that it had none tells a sender that is back that nothing of
    // what it has no outcome for is here.
    auto const second = receiver_.rcv_settle_mode() == receiver_settle_mode::second;
    if (!how_.end.survives(how) || (accepted_.empty() && !second && !how_.end.dynamic))
        return how_.end.release_holds();
    auto s = std::make_shared<suspended>(*this, how);
    s->accepted = std::move(accepted_);
    s->end = std::move(how_.end);
    owner().core().suspend(std::move(s));
}

}  // namespace sluice::node::detail

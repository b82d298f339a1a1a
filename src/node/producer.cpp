// Messages on their way in.
#include "node/producer.hpp"

#include "node/checks.hpp"
#include "node/node_core.hpp"
#include "node/outcomes.hpp"
#include "node/peer.hpp"
#include "node/transactions/transactions.hpp"

#include <sluice/codec/writer.hpp>

namespace sluice::node::detail {

producer::producer(peer& p, engine::receiver& r, std::shared_ptr<destination> to, settings how)
    : node_link{p, r}, receiver_{r}, to_{std::move(to)}, how_{std::move(how)}
{
    // Credit promises room in a destination that withholds it, and bounds `accepted_`.
    if (auto const& options = p.core().options();
        options.credit == adaptive_credit && !(to_ && to_->withholds())
        && r.remote_attach().rcv_settle_mode == receiver_settle_mode::first)
        adaptive_.emplace(r, options);
    if (!to_)
        return;
    added_ = true;  // from here on, so that its queue does not go before the attach is out
    to_->add_writer(*this);
}

producer::~producer()
{
    if (added_)
        to_->remove_writer(*this);
    how_.end.release_holds();
}

/// Those that have come, and are answered in mode second only, are in the queue.
std::uint32_t producer::promised() const
{
    auto const here = std::min<std::size_t>(receiver_.held(), accepted_.size());
    return receiver_.credit() + receiver_.held() - static_cast<std::uint32_t>(here);
}

void producer::grant(std::uint32_t more)
{
    receiver_.add_credit(more);
    owner().touch();
}

void producer::on_event(engine::event const& e)
{
    if (e.kind == engine::event_kind::delivery)
        take(*e.incoming);
    else if (e.kind == engine::event_kind::delivery_settled)
        accepted_.erase(to_bytes(e.incoming->tag()));
    if (to_)
        to_->update_credit();
}

void producer::take(engine::incoming_delivery& d)
{
    if (adaptive_)
        adaptive_->on_arrival(d.body().size());
    if (d.resumed()) {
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
    auto const state = as_transactional(d.remote_state());
    if (!state) {
        auto why = store(d, nullptr);
        return why.empty() ? accept(d) : refuse(d, std::move(why), {});
    }
    auto const txn_id = to_bytes(state->txn_id);
    auto* const in = owner().core().find_transaction(txn_id, owner());
    if (!in)
        return refuse(d, owner().not_open(txn_id), {});
    if (d.settled())
        presettled_in_ = txn_id;
    if (auto why = store(d, in); !why.empty())
        return refuse(d, std::move(why), txn_id);
    owner().core().count_received();
    std::ignore =
        receiver_.settle(d, {encoded(delivery_state{transactional_state{
                                .txn_id = txn_id, .outcome = raw_value{encoded_accepted}}})});
}

/// In a transaction: there is room for it from now on, and it comes with the commit. [4.4.1]
amqp_error producer::store(engine::incoming_delivery& d, transaction* in)
{
    auto& core = owner().core();
    auto body = receiver_.take_body(d);
    if (body.empty() && d.message_format() == 0)
        return {condition::decode_error, "not a message: the delivery is empty [3.2]"};
    // Spare capacity is not accounted for. Trimming costs a copy, so only a backlog pays for it.
    if (body.capacity() != body.size() && core.stored_bytes() > core.options().stored_max / 32)
        body.shrink_to_fit();
    auto const wall = core.wall_clock();
    auto made = message::make(std::move(body), d.message_format(), core.now(), wall, owner().id());
    if (!made)
        return {condition::decode_error, "not a message: " + made.error().message() + " [3.2]"};
    if (auto const key = (*made)->delaying_annotation(wall); !key.empty())
        return {condition::not_implemented,
                "the node cannot delay a delivery, which " + std::string{key} + " requests"};
    auto const durable = (*made)->durable();
    if (durable && core.options().reject_durable)
        return {condition::precondition_failed,
                "the node has no storage and is set to reject durable messages [3.2.1]"};

    auto* const q =
        to_ && to_->kind() == destination::type::queue ? static_cast<queue*>(to_.get()) : nullptr;
    if (q && !in && !q->has_namesake) {
        if (entry e{.message = std::move(*made)}; !q->push(e))
            return q->refusal(e);
    } else {
        std::vector<reservation> reserved;
        auto why = to_ ? core.addresses().reserve(reserved, *to_, how_.kind, *made, owner())
                       : core.addresses().reserve(reserved, *made, owner());
        if (!why.empty())
            return why;
        if (in)
            in->post(std::move(reserved));
        else
            reservation::store(reserved);
    }
    if (durable)
        core.on_durable_accepted();
    return {};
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
    owner().core().count_refused();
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

void producer::on_ended(ending how)
{
    set_ended();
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

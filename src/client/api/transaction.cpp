// Transactions as users see them.
#include "client/driver/receiver_core.hpp"
#include "client/driver/transaction_core.hpp"
#include "client/driver/user_values.hpp"
#include "engine/default_condition.hpp"

#include <sluice/client/session.hpp>
#include <sluice/codec/codec.hpp>

namespace sluice::client {
namespace {

bytes encoded_outcome(delivery_state const& outcome) { return encoded(outcome); }

/// The id of a lost transaction means nothing to the peer, or names another one. [4.1]
void require_alive(detail::transaction_core const& t)
{
    if (auto const why = t.why_lost())
        net::throw_error(make_error_code(error::transaction_rolled_back),
                         "the transaction was lost: " + why->text);
}

/// An answer in a transaction that is over would name one that the peer does not know.
void require_active(detail::transaction_core const& t)
{
    require_alive(t);
    if (t.is_open())
        return;
    auto const why = t.failure();
    net::throw_error(why ? why->code : make_error_code(error::invalid_state),
                     why ? why->text : "the transaction was committed or rolled back before");
}

void settle_in(detail::transaction_core const& t, delivery const& d, bytes state)
{
    if (!d.settled() && !t.posts()->is_on(&detail::delivery_core::of(d).link->core()))
        net::throw_error(make_error_code(error::invalid_argument),
                         "the delivery and the transaction belong to different connections");
    if (auto const failed =
            detail::delivery_core::of(d).answer(outcome_kind::unknown, std::move(state), t.posts()))
        net::throw_error(failed, "settling a delivery");
}

}  // namespace

bytes const& transaction::id() const noexcept { return core_->id(); }
bool transaction::active() const noexcept
{
    return core_->is_open() && !core_->posts()->state().is_lost() && !core_->link().error();
}
failure_ptr transaction::error() const { return core_->failure(); }
executor transaction::get_executor() const { return core_->link().get_executor(); }

bytes transaction::state(bytes_view encoded_outcome) const
{
    return encoded(delivery_state{
        transactional_state{.txn_id = core_->id(), .outcome = raw_value{encoded_outcome}}});
}

send_options transaction::posting(send_options options) const
{
    require_alive(*core_);
    options.state = state({});
    options.posts = core_->posts();
    return options;
}

void transaction::accept(delivery const& d) const
{
    require_active(*core_);
    settle_in(*core_, d, state(encoded_outcome(sluice::accepted{})));
}
void transaction::release(delivery const& d) const
{
    require_active(*core_);
    settle_in(*core_, d, state(encoded_outcome(sluice::released{})));
}
void transaction::reject(delivery const& d, amqp_error why) const
{
    detail::require_none(detail::prepare_to_send(why));
    engine::supply_condition(why);
    require_active(*core_);
    settle_in(*core_, d, state(encoded_outcome(sluice::rejected{.error = why.view()})));
}
void transaction::modify(delivery const& d, modification how) const
{
    detail::require_none(detail::fault_in(how));
    how.message_annotations = detail::with_symbol_keys(how.message_annotations);
    require_active(*core_);
    settle_in(*core_, d,
              state(encoded_outcome(
                  sluice::modified{.delivery_failed = how.delivery_failed,
                                   .undeliverable_here = how.undeliverable_here,
                                   .message_annotations = raw_value{how.message_annotations}})));
}

void transaction::start_discharge(bool fail, detail::reply_ptr<> r) const
{
    core_->start_discharge(fail, std::move(r));
}

void session::start_transaction(detail::reply_ptr<transaction> r) const
{
    detail::controller_of(*core_).begin(core_, std::move(r));
}

void transaction::commit() const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_discharge(false, std::move(r)); });
}

void transaction::rollback() const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_discharge(true, std::move(r)); });
}

}  // namespace sluice::client

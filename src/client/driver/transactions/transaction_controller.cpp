// The control link, and the transactions that the peer ends by itself.
#include "client/driver/transactions/transaction_controller.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/transaction_core.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {

// ---- beginning

/// The step of a begin that waits for the control link which another begin opens.
class transaction_controller::wait_for_link final : public canceller {
public:
    wait_for_link(std::weak_ptr<transaction_controller> of, step_canceller const* call)
        : of_{std::move(of)}, call_{call}
    {
    }
    void cancel() noexcept override
    {
        if (auto const live = of_.lock())
            live->cancel_waiting(call_);
    }

private:
    std::weak_ptr<transaction_controller> of_;
    step_canceller const* call_;
};

void transaction_controller::cancel_waiting(step_canceller const* which) noexcept
{
    std::unique_lock lock{mutex_};
    auto const at =
        std::ranges::find(waiting_, which, [](auto const& c) { return c.cancelling.get(); });
    if (at == waiting_.end() || at == waiting_.begin())  // The first one ends with its open.
        return;
    auto call = std::move(*at);
    waiting_.erase(at);
    lock.unlock();
    call.session->connection()->answer(*call.session->completions(), std::move(call.reply),
                                       make_error_code(error::operation_aborted), nullptr,
                                       transaction{});
}

void transaction_controller::begin(std::shared_ptr<session_core> const& session,
                                   reply_ptr<transaction> r)
{
    auto cancelling = step_canceller::of(r.get());
    begin({session, std::move(r), std::move(cancelling)});
}

void transaction_controller::begin(waiting_begin call)
{
    auto const session = call.session;
    auto const cancelling = call.cancelling;
    if (cancelling)
        cancelling->on_step(std::make_shared<wait_for_link>(weak_from_this(), cancelling.get()));
    std::unique_lock lock{mutex_};
    if (auto const link = link_; link.sender && !is_link_lost_ && !link.sender.error()) {
        lock.unlock();
        return declare(std::move(call), link);
    }
    waiting_.push_back(std::move(call));
    if (waiting_.size() > 1)
        return;
    lock.unlock();
    try {
        open(session, cancelling);
    } catch (std::bad_alloc const&) {
        on_opened(make_error_code(error::out_of_resources), nullptr, {});
    }
}

/// Cancelling the call that opens the link does not fail those that wait for it.
void transaction_controller::on_opened(std::error_code code, failure_ptr const& why,
                                       control_link const& link)
{
    std::unique_lock lock{mutex_};
    if (!code) {
        link_ = link;
        is_link_lost_ = false;
    }
    auto calls = std::exchange(waiting_, {});
    lock.unlock();
    auto const is_cancelled = [](waiting_begin const& c) {
        return c.cancelling && c.cancelling->cancelled();
    };
    auto const tries_again = code && !calls.empty() && is_cancelled(calls.front());
    for (auto& c : calls) {
        auto const failed =
            !code && is_cancelled(c) ? make_error_code(error::operation_aborted) : code;
        if (!failed)
            declare(std::move(c), link);
        else if (tries_again && !is_cancelled(c))
            begin(std::move(c));
        else
            c.session->connection()->answer(*c.session->completions(), std::move(c.reply), failed,
                                            why, transaction{});
    }
}

void transaction_controller::open(std::shared_ptr<session_core> const& session,
                                  std::shared_ptr<step_canceller> cancelling)
{
    static constexpr std::array<symbol, 1> local_transactions{"amqp:local-transactions"};
    sender_options options;
    options.encoded_target =
        encoded(coordinator{.capabilities = symbols{std::span{local_transactions}}});
    options.source.outcomes = {"amqp:accepted:list", "amqp:rejected:list", "amqp:declared:list"};
    options.snd_settle_mode = sender_settle_mode::unsettled;
    // It has no handle of the session, which therefore ends with the application's last one.
    auto const core = std::make_shared<sender_core>(session->shared_from_this(), nullptr, nullptr,
                                                    std::move(options));
    auto done = [self = shared_from_this(), discharges = std::make_shared<discharge_queue>(*core)](
                    std::error_code code, failure_ptr const& why, client::sender const& link) {
        self->on_opened(code, why, {link, discharges});
    };
    core->start_open(make_user_pointer(core), library_reply<decltype(done), client::sender>::make(
                                                  std::move(done), std::move(cancelling)));
}

void transaction_controller::declare(waiting_begin call, control_link const& link)
{
    auto posts = std::make_shared<transaction_posts>(call.session->connection().get());
    std::unique_lock lock{mutex_};
    auto const made = ledger_.begin();
    posts_.emplace(made, posts);
    lock.unlock();
    std::make_shared<transaction_core>(std::move(call), link, made, std::move(posts))
        ->send(control_message::declare);
}

transaction_action transaction_controller::on_declared(connection_core& on, key of, bytes const& id)
{
    // An unanswered rollback of another session may have met a closed control link.
    auto may_be_lost = false;
    for (auto const& session : on.sessions()) {
        auto& other = *session->transactions();
        other.on_id_reused(on, id);
        auto const previous = &other == this ? nullptr : other.find(id);
        may_be_lost |= previous && previous->state().closed() == error::transaction_rolled_back;
    }
    std::unique_lock lock{mutex_};
    if (may_be_lost)
        ledger_.on_id_lost(id);
    auto const action = ledger_.on_declared(of, id);
    // The answer may have crossed the end of the session.
    auto const is_late =
        is_link_lost_ || (link_.sender && link_.sender.core_->session()->closing());
    lock.unlock();
    if (is_late)
        lose(on, of);
    return action;
}

std::shared_ptr<transaction_posts> transaction_controller::find(bytes_view id)
{
    std::lock_guard const lock{mutex_};
    auto const found = ledger_.find(id);
    return found ? posts_.at(*found) : nullptr;
}

std::shared_ptr<transaction_posts> transaction_controller::find_for(connection_core& on,
                                                                    send_call const& call)
{
    if (auto const* const own = call.posts())  // Its id may name a later transaction by now.
        return own->state().closed() ? nullptr : call.extras->posts;
    delivery_state state;
    if (!call.is_transactional() || decode(call.state(), state))
        return nullptr;
    for (auto const& session : on.sessions())
        if (auto posts = session->transactions()->find(std::get<transactional_state>(state).txn_id);
            posts && !posts->state().closed())  // After a discharge, the id may name another one.
            return posts;
    return nullptr;
}

// ---- losing

/// After a discharge the id is free, although the answer may still be on its way.
void transaction_controller::on_id_reused(connection_core& on, bytes const& id)
{
    std::unique_lock lock{mutex_};
    auto const previous = ledger_.find(id);
    if (!previous || posts_.at(*previous)->state().closed())
        return;
    lock.unlock();
    lose(on, *previous);
}

void transaction_controller::on_detached(link_core const& link)
{
    if (std::lock_guard const lock{mutex_}; link_.sender.core_.get() != &link)
        return;
    lose_all(link.core());
}

void transaction_controller::lose_all(connection_core& on)
{
    std::unique_lock lock{mutex_};
    is_link_lost_ = true;
    auto const all = posts_;
    lock.unlock();
    for (auto const& [which, posts] : all) lose(on, which);
}

/// An id is valid on all sessions of the connection [4.2], so they must all stop using it.
void transaction_controller::lose(connection_core& on, key which)
{
    std::unique_lock lock{mutex_};
    auto const id = ledger_.lose(which);
    if (!id)
        return;
    auto const posts = posts_.at(which);
    posts->on_lost();
    lock.unlock();
    for (auto const& session : on.sessions().snapshot()) {
        auto& other = *session->transactions();
        {
            std::lock_guard const others_lock{other.mutex_};
            other.ledger_.on_id_lost(*id);
        }
        // The sends of a session that is ending fail with that cause.
        if (!session->closing() && session->engine()
            && session->engine()->state() == engine::session_state::mapped)
            for (auto const& link : session->links().snapshot()) link->withdraw(*posts);
    }
}

void transaction_controller::forget() noexcept
{
    control_link link;  // is destroyed outside the lock
    std::lock_guard const lock{mutex_};
    std::swap(link, link_);
    for (auto const& [which, posts] : posts_)
        if (ledger_.lose(which))
            posts->on_lost();
}

// ---- discharging

/// The first write keeps the rollbacks behind the outcomes of other sessions. The second saves the
/// end a round trip.
void transaction_controller::before_end(connection_core& on)
{
    if (std::lock_guard const lock{mutex_}; ledger_.outlasting_end(on.profile()).empty())
        return;
    on.write_queued();
    std::unique_lock lock{mutex_};
    auto const open = ledger_.outlasting_end(on.profile());
    auto const posts = posts_;
    auto const link = link_;
    discharges_before_end_ = true;
    lock.unlock();
    for (auto const& [which, id] : open)
        if (!link.discharges->has_released(*posts.at(which))) {
            lose(on, which);
            link.sender.core_->queue_command(encode_control(control_message::rollback, id));
        }
    on.write_queued();
}

bool transaction_controller::delays_end()
{
    std::lock_guard const lock{mutex_};
    return discharges_before_end_ && link_.sender && link_.sender.core_->has_unwritten();
}

bool transaction_controller::conflicts_with(transaction_posts const& next)
{
    std::lock_guard const lock{mutex_};
    return std::ranges::any_of(posts_, [&](auto const& entry) {
        auto const& other = *entry.second;
        return &other != &next && other.state().has_turn()
               && (other.has_settlements() || next.has_settlements());
    });
}

/// A lost transaction counts only while the end of its session rolls it back.
bool transaction_controller::has_sent_on(session_core const& session)
{
    std::lock_guard const lock{mutex_};
    return std::ranges::any_of(posts_, [&](auto const& entry) {
        return entry.second->has_sent_on(&session)
               && (discharges_before_end_ || !entry.second->state().is_lost());
    });
}

void transaction_controller::withdraw_commit(connection_core& on, transaction_posts const& doomed)
{
    for (auto const& session : on.sessions().snapshot()) {
        auto& each = *session->transactions();
        std::unique_lock lock{each.mutex_};
        auto const link = each.link_;
        lock.unlock();
        if (link.sender)
            link.discharges->withdraw_commit(doomed);
    }
}

discharge_step transaction_controller::next_step(connection_core& on, transaction_posts const& of)
{
    auto const conflicts = [&](auto const& session) {
        return session->transactions()->conflicts_with(of);
    };
    return of.state().next_step(
        {.has_failed = of.failed() != nullptr,
         .awaits_sends = of.waits(),
         .is_turn_taken =
             on.profile().mixes_transactions && std::ranges::any_of(on.sessions(), conflicts)});
}

void transaction_controller::prepare_discharge(connection_core& on, transaction_posts& of)
{
    auto const& peer = on.profile();
    of.take_turn();
    if (!of.has_settlements() || !(peer.mixes_transactions || peer.rolls_back_only_accepted))
        return;
    for (auto const& session : on.sessions()) {
        auto const is_shared = [&](auto const& other) {
            return other->transactions().get() != this
                   && other->transactions()->has_sent_on(*session);
        };
        for (auto const& link : session->links())
            if (auto* const receiver = link->as_receiver();
                receiver && receiver->unsettled().transacted().has_deferred_in(of))
                receiver->unsettled().transacted().before_discharge(
                    of, std::ranges::any_of(on.sessions(), is_shared));
    }
}

void transaction_controller::on_late_answer(connection_core& on)
{
    for (auto const& session : on.sessions())
        for (auto const& link : session->links())
            if (auto* const receiver = link->as_receiver())
                receiver->unsettled().transacted().after_discharge();
}

}  // namespace sluice::client::detail

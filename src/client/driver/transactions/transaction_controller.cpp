// The control link, and the transactions that the peer ends by itself.
#include "client/driver/transactions/transaction_controller.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/transaction_core.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {

std::shared_ptr<transaction_hooks> make_transaction_hooks(connection_core& on)
{
    return std::make_shared<transaction_controller>(on);
}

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
    options.require_accepted = false;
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

transaction_action transaction_controller::on_declared(key of, bytes const& id)
{
    // An unanswered rollback of another session may have met a closed control link.
    auto const may_be_lost = all_.claim_id(*this, id);
    std::unique_lock lock{mutex_};
    if (may_be_lost)
        ledger_.on_id_lost(id);
    auto const action = ledger_.on_declared(of, id);
    // The answer may have crossed the end of the session.
    auto const is_late =
        is_link_lost_ || (link_.sender && link_.sender.core_->session()->closing());
    lock.unlock();
    if (is_late)
        lose(of);
    return action;
}

std::shared_ptr<transaction_posts> transaction_controller::find(bytes_view id)
{
    std::lock_guard const lock{mutex_};
    auto const found = ledger_.find(id);
    return found ? posts_.at(*found) : nullptr;
}

// ---- losing

/// After a discharge the id is free, although the answer may still be on its way.
void transaction_controller::on_id_reused(bytes const& id)
{
    std::unique_lock lock{mutex_};
    auto const previous = ledger_.find(id);
    if (!previous || posts_.at(*previous)->state().closed())
        return;
    lock.unlock();
    lose(*previous);
}

void transaction_controller::on_detached(link_core const& link)
{
    if (std::lock_guard const lock{mutex_}; link_.sender.core_.get() != &link)
        return;
    lose_all();
}

/// The end of a session without a coordinator lets transactional outcomes go first. [rule W4]
void transaction_controller::before_error_end(session_core& ending)
{
    if (!current_link().sender || on_.engine().answers_waiting() == 0)
        return;
    for (auto const& link : ending.links().snapshot())
        if (link->is_receiver())
            static_cast<receiver_core&>(*link).unsettled().transacted().on_outcomes_overtaken();
}

void transaction_controller::lose_all()
{
    std::unique_lock lock{mutex_};
    is_link_lost_ = true;
    auto const all = posts_;
    lock.unlock();
    for (auto const& [which, posts] : all) lose(which);
}

void transaction_controller::lose(key which)
{
    std::unique_lock lock{mutex_};
    auto const id = ledger_.lose(which);
    if (!id)
        return;
    auto const posts = posts_.at(which);
    posts->on_lost();
    lock.unlock();
    all_.on_lost(*posts, *id);
}

void transaction_controller::on_id_lost(bytes const& id)
{
    std::lock_guard const lock{mutex_};
    ledger_.on_id_lost(id);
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

control_link transaction_controller::current_link()
{
    std::lock_guard const lock{mutex_};
    return link_;
}

/// The first write keeps the end and its rollbacks behind the outcomes of other sessions, because a
/// peer detaches a link that names an unknown transaction. The second saves the end a round trip.
void transaction_controller::before_end()
{
    auto const has_settlements = [](auto const& entry) { return entry.second->has_settlements(); };
    if (std::lock_guard const lock{mutex_}; ledger_.outlasting_end(on_.profile()).empty()
                                            && std::ranges::none_of(posts_, has_settlements))
        return;
    on_.write_queued();
    std::unique_lock lock{mutex_};
    auto const open = ledger_.outlasting_end(on_.profile());
    if (open.empty())
        return;
    auto const posts = posts_;
    auto const link = link_;
    discharges_before_end_ = true;
    lock.unlock();
    for (auto const& [which, id] : open)
        if (!link.discharges->has_released(*posts.at(which))) {
            lose(which);
            link.sender.core_->queue_command(encode_control(control_message::rollback, id));
        }
    on_.write_queued();
}

/// An irrevocable commit delays the end too, because a rollback would leave a message locked.
/// A commit that was held for an abort delays it until its answer, so that the wait does not change
/// its result.
bool transaction_controller::delays_end()
{
    std::lock_guard const lock{mutex_};
    auto const has_unwritten = link_.sender && link_.sender.core_->has_unwritten();
    auto const has_unanswered = link_.sender && link_.sender.core_->outstanding() > 0;
    return (discharges_before_end_ && has_unwritten)
           || std::ranges::any_of(posts_, [&](auto const& entry) {
                  auto const state = entry.second->state();
                  return !state.is_lost()
                         && ((state.is_irrevocable() && (state.holds(true) || has_unwritten))
                             || (entry.second->was_held_for_abort() && state.has_begun_commit()
                                 && !state.is_over() && has_unanswered));
              });
}

bool transaction_controller::conflicts_with(transaction_posts const& next)
{
    std::lock_guard const lock{mutex_};
    return std::ranges::any_of(posts_, [&](auto const& entry) {
        auto const& other = *entry.second;
        return &other != &next && other.state().has_begun_writing()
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

}  // namespace sluice::client::detail

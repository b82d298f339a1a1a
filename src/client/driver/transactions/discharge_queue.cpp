// Holding, releasing and withdrawing discharges.
#include "client/driver/transactions/discharge_queue.hpp"

#include "client/driver/transaction_core.hpp"

#include <optional>

namespace sluice::client::detail {

class discharge_queue::entry final : public control_call {
public:
    entry(std::shared_ptr<discharge_queue> queue, transaction_core& of, control_message discharges)
        : transaction{of}, posts{of.posts()}, queue_{std::move(queue)}, discharges_{discharges}
    {
    }
    ~entry() override
    {
        if (id)
            queue_->remove(*id);
    }

    bool commits() const noexcept { return discharges_ == control_message::commit; }
    bool hold(std::uint64_t send) override
    {
        if (discharges_ == control_message::none)
            return false;
        id = send;
        return queue_->hold(*this);
    }
    bool is_held() const noexcept override { return id && posts->state().holds(commits()); }
    bool give_up(std::error_code why, bool is_written) override
    {
        auto const withdraws = transaction.give_up(why, is_written);
        if (!withdraws || !commits() || !is_held())
            return withdraws;
        auto& link = queue_->link_;
        auto const sends = posts->count();
        auto const when =
            sends == 0 ? "before it could be written"
                       : "while " + std::to_string(sends) + " sends in it waited for their outcome";
        link.fail_send(
            *id, make_failure(error::transaction_rolled_back,
                              link.refers_to() + ": given up " + when + link.core().why_late(why)));
        return false;
    }
    void on_refused() override { transaction.lose(); }

    transaction_core& transaction;  ///< valid while the send is pending
    std::shared_ptr<transaction_posts> const posts;
    std::optional<sender_core::key> id;  ///< once it is in the queue

private:
    std::shared_ptr<discharge_queue> const queue_;
    control_message const discharges_;
};

void discharge_queue::send(encoded_message m, reply_ptr<outcome> r, transaction_core& of,
                           control_message discharges, milliseconds timeout, send_caller caller)
{
    auto control = std::make_unique<entry>(shared_from_this(), of, discharges);
    link_.start_command(std::move(m), std::move(r), std::move(control), timeout, caller);
}

/// `f` may end any send, and the last one may own this queue.
template <class F>
void discharge_queue::for_each_pending(F f)
{
    auto const self = shared_from_this();
    for (auto at = discharges_.begin(); at != discharges_.end();) {
        auto const id = at->first;
        if (link_.pending(id))
            f(*at->second);
        at = discharges_.upper_bound(id);
    }
}

discharge_step discharge_queue::next_step(entry const& discharge) const
{
    auto& of = *discharge.posts;
    auto const step = of.state().next_step({.has_failed = of.failed() != nullptr,
                                            .awaits_sends = of.waits(),
                                            .is_other_pending = all_.is_other_pending(of)});
    if (step != discharge_step::write || !discharge.commits()
        || !all_.would_miss_accept(*link_.session(), of))
        return step;
    of.doom(make_failure(error::invalid_state,
                         "this broker cannot commit an accept on a session on which a transaction "
                         "of another session has sent; begin all transactions on one session, or "
                         "give the receiver a session without senders"));
    return discharge_step::fail;
}

/// A rollback withdraws the sends that wait, because credit would let them out after its end.
/// @returns false if it can be written now
bool discharge_queue::hold(entry& discharge)
{
    discharges_.emplace(*discharge.id, &discharge);
    auto& posts = *discharge.posts;
    posts.hold(discharge.commits());
    auto const step = next_step(discharge);
    if (step == discharge_step::fail) {
        fail(discharge);
        return true;
    }
    if (!discharge.commits())
        all_.withdraw_sends(posts);
    auto const resume = [self = shared_from_this(), link = link_.shared_from_this()] {
        link->core().post_follow_up([self, link] { self->review(); });
    };
    if (!discharge.commits() || !posts.when_none(resume))
        return !try_release(posts, step);
    all_.review_receivers(posts);
    return true;
}

void discharge_queue::review()
{
    auto const session = link_.session();
    for_each_pending([&](entry const& discharge) {
        if (!discharge.is_held())
            return;
        auto& posts = *discharge.posts;
        auto const step = next_step(discharge);
        if (step == discharge_step::await_sends)
            return;
        if (step == discharge_step::fail)
            return fail(discharge);
        all_.review_receivers(posts);
        if (try_release(posts, step))
            link_.write_held(*discharge.id);
    });
    if (session->closing())  // See transaction_controller::delays_end().
        session->resume_close();
}

/// Sessions take turns to write, so a discharge could overtake the transaction's dispositions on
/// another session. The peer would then commit without them. A commit could likewise overtake the
/// abort of a send.
bool discharge_queue::try_release(transaction_posts& of, discharge_step step)
{
    auto& on = link_.core();
    if (link_.engine() && step == discharge_step::write) {
        of.begin_writing();
        all_.withdraw_sends(of);
        all_.before_discharge(*link_.session(), of);
    }
    auto const awaits_abort =
        link_.engine() && of.state().follows_aborts(on.profile()) && all_.is_aborting(of);
    if (awaits_abort)
        of.on_held_for_abort();
    if (link_.engine()
        && (step != discharge_step::write || awaits_abort
            || (of.settles_outside(&*link_.session()) && on.engine().answers_waiting() > 0))) {
        on.arm(retry_, milliseconds{1});
        return false;
    }
    of.release();
    all_.withdraw_sends(of);
    return true;
}

void discharge_queue::fail(entry const& discharge)
{
    auto const why = discharge.commits() ? discharge.posts->failed() : nullptr;
    link_.fail_send(*discharge.id, why ? make_failure(error::transaction_rolled_back,
                                                      "a part of it failed: " + why->text)
                                       : discharge.transaction.why_lost());
}

void discharge_queue::remove(sender_core::key id) noexcept
{
    discharges_.erase(id);
    if (discharges_.empty() && retry_.armed())
        link_.core().disarm(retry_);
}

bool discharge_queue::has_released(transaction_posts const& of)
{
    auto found = false;
    for_each_pending([&](entry const& discharge) {
        found |= discharge.posts.get() == &of && link_.pending(*discharge.id)->delivery;
    });
    return found;
}

void discharge_queue::withdraw_commit(transaction_posts const& doomed)
{
    for_each_pending([&](entry const& discharge) {
        if (discharge.commits() && discharge.posts.get() == &doomed
            && link_.take_back(*discharge.id))
            fail(discharge);
    });
}

}  // namespace sluice::client::detail

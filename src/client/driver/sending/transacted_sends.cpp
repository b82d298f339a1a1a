// Joining, dooming and leaving transactions.
#include "client/driver/sending/transacted_sends.hpp"

#include "client/driver/sender_core.hpp"
#include "client/driver/stream_core.hpp"
#include "client/driver/transaction_posts.hpp"

namespace sluice::client::detail {

failure_ptr transacted_sends::why_refused(send_call const& call) const
{
    if (call.posts() && !call.posts()->is_on(&link_.core()))
        return make_failure(error::invalid_argument,
                            link_.refers_to() + ": the transaction belongs to another connection");
    if (link_.core().away() || link_.session()->is_backing_off())
        return make_failure(error::transaction_rolled_back, link_.refers_to() + ": " + why_lost());
    auto const over = call.posts() ? call.posts()->state().closed_to_sends() : std::error_code{};
    auto const* const how = over == error::transaction_rolled_back ? "rolled back" : "committed";
    return over ? make_failure(over, link_.refers_to() + ": the transaction was " + how
                                         + " before this send")
                : nullptr;
}

std::string transacted_sends::why_lost() const
{
    return std::string{link_.core().away() ? "the connection" : "the session"}
           + " was lost, and the transaction with it";
}

void transacted_sends::enlist(send_call& call)
{
    if (link_.core().profile().ties_session_to_coordinator)
        if (auto const joined = link_.session()->transactions().find_for(call))
            joined->on_send(&*link_.session());
    // It can overtake the queued dispositions of another session.
    auto* const posts = call.posts();
    if (posts
        && (!posts->settles_outside(&*link_.session())
            || link_.core().engine().answers_waiting() == 0))
        call.extras->follows_accepts = posts->accepts().mark_for_send();
}

/// A commit does not wait for a send that the application has given up. Its refusal can thus arrive
/// when a rollback would leave a message locked.
void transacted_sends::doom(send_call const& call, outcome const& refusal)
{
    auto const posts = link_.session()->transactions().find_for(call);
    if (posts && !posts->state().is_irrevocable())
        posts->doom(refusal_of(link_.refers_to(), refusal));
}

failure_ptr transacted_sends::on_result(send_call const& call, std::error_code code,
                                        failure_ptr const& why)
{
    auto& posts = *call.posts();
    if (call.is_partial()) {
        posts.on_partial_send();
        link_.core().order().on_leading_frame_queued();
    }
    if (call.stream() && call.stream()->was_aborted())  // The application knows of it.
        return posts.end({}, nullptr);
    // A send that reports a rollback fails the commit, even if the control link is still open.
    if (code == error::transaction_rolled_back || (code && call.reply && call.reply->is_detached()))
        posts.doom_for_send(why ? why : make_failure(code, "a send failed"));
    return posts.end(code, why);
}

/// A send that the peer has whole keeps its outcome.
void transacted_sends::withdraw(transaction_posts const& of)
{
    auto const why = of.state().closed_to_sends();
    sends_.for_each([&](sender_core::send& s) {
        if (s.call.posts() == &of && s.is_pending() && !s.was_whole()
            && !(s.call.delivery && link_.engine()->cancel(*s.call.delivery)))
            link_.fail(s, why,
                       std::string{"the transaction was "}
                           + (why == error::invalid_state ? "committed" : "rolled back")
                           + " before the message was sent");
    });
}

bool transacted_sends::is_aborting(transaction_posts const& of)
{
    auto found = false;
    if (link_.engine() && link_.engine()->state() == engine::link_state::attached
        && link_.engine()->session().state() == engine::session_state::mapped)
        sends_.for_each([&](sender_core::send const& s) {
            found |= s.call.posts() == &of && !s.is_pending() && s.call.is_partial();
        });
    return found;
}

}  // namespace sluice::client::detail

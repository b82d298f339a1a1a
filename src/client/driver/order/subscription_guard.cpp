// Creates and looks up the temporary queues that mark connections.
#include "client/driver/order/subscription_guard.hpp"

#include "client/driver/session_core.hpp"
#include "client/driver/termini.hpp"
#include "client/state/subscription_rules.hpp"

#include <sluice/codec/reader.hpp>

#include <tuple>
#include <utility>

namespace sluice::client::detail {

void subscription_guard::on_connected()
{
    markers_.on_connected(std::string{owner_.engine().remote_open().container_id});
}

/// With the default policy for sole connections, the broker itself refuses an early reconnect.
bool subscription_guard::is_needed() const
{
    auto const& o = owner_.options();
    auto const policy =
        map_reader{raw_value{o.properties}}.find("sole-connection-enforcement-policy");
    return owner_.recovers() && !owner_.is_server()
           && !(asks_to_be_sole(o) && as_integer(policy).value_or(0) == 0);
}

bool subscription_guard::admits()
{
    return !is_needed() || start(markers_.on_request()) == step::attach;
}

/// The capability makes the marker exclusive, so a receiver of another connection is refused with
/// `amqp:resource-locked`. A sender could not tell it from a queue that is created on demand.
subscription_guard::step subscription_guard::start(step next)
{
    if (next != step::look_up && next != step::create)
        return next;
    auto const begun = owner_.engine().begin({});
    if (!begun)
        return begun.error() == error::connection_not_open ? step::wait
                                                           : on_refused(begun.error().message());
    auto const creates = next == step::create;
    engine::link_options o;
    o.name = owner_.container().unique_name("marker");
    o.source = encode_source({.address = creates ? std::string{} : markers_.previous()});
    o.target = encode_target(
        creates ? terminus{.dynamic = true, .capabilities = {"temporary-queue"}} : terminus{});
    auto& on = **begun;
    if (creates ? !on.attach_sender(o) : !on.attach_receiver(o)) {
        std::ignore = on.end();
        return on_refused("its attach does not fit a frame");
    }
    session_ = &on;
    owner_.arm(silence_, owner_.options().timeout);
    return step::wait;
}

void subscription_guard::on_event(engine::event const& e)
{
    if (!session_ || e.session != session_)
        return;
    switch (e.kind) {
    case engine::event_kind::link_attached:
        if (e.link->over())  // The next event says why.
            return;
        if (markers_.in_flight() == step::look_up)
            return finish(markers_.on_gone());
        return finish(markers_.on_created(target_of(e.link->remote_attach()).address));
    case engine::event_kind::link_detached:
        // Otherwise the end or close that follows has the reason.
        if (!e.link->error().empty() && session_->state() == engine::session_state::mapped)
            finish(on_error(e.link->error()));
        return;
    case engine::event_kind::session_ended:
        if (!ended_with_connection(*session_, e.code) && !session_->error().empty())
            return finish(on_error(session_->error()));
        session_ = nullptr;
        return;
    default: return;
    }
}

subscription_guard::step subscription_guard::on_error(amqp_error const& why)
{
    if (markers_.in_flight() == step::create || why.condition == condition::unauthorized_access)
        return on_refused(why.to_string());
    return why.condition == condition::not_found ? markers_.on_gone() : markers_.on_not_yet();
}

subscription_guard::step subscription_guard::on_refused(std::string const& cause, bool for_good)
{
    owner_.container().log()->write(
        log_level::warning, "durable subscriptions",
        "a quick reconnect to " + owner_.where()
            + " can delete the backlog of a durable subscription; add "
              "sole-connection-for-container to connection_options::desired_capabilities. The "
              "client cannot use the temporary queue that prevents this: "
            + cause);
    return markers_.on_refused(for_good);
}

bool subscription_guard::takes_blame(failure const& why)
{
    if (!silence_.armed() || why.error.condition != condition::unauthorized_access)
        return false;
    on_refused(why.error.to_string(), true);
    return true;
}

void subscription_guard::finish(step next)
{
    owner_.disarm(silence_);
    std::ignore = std::exchange(session_, nullptr)->end();
    next = start(next);
    if (next == step::wait)
        return;
    owner_.container().order().end_marker_wait(owner_.order().id().connection,
                                               next == step::attach);
}

void subscription_guard::on_silence()
{
    owner_.lose(make_error_code(error::timed_out),
                "no answer from " + owner_.where()
                    + " about the temporary queue that protects durable subscriptions");
}

void subscription_guard::stop() noexcept
{
    owner_.disarm(silence_);
    session_ = nullptr;
}

}  // namespace sluice::client::detail

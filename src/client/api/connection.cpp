// Connection handles.
#include "client/api/gated_close.hpp"
#include "client/api/unsent_reason.hpp"
#include "client/driver/connection_core.hpp"
#include "client/driver/session_core.hpp"
#include "client/driver/user_values.hpp"

#include <sluice/client/connection.hpp>

namespace sluice::client {

session connection::default_session() const { return session{core_->default_session(core_)}; }

remote_open connection::remote() const { return core_->remote(); }
std::string connection::peer() const { return core_->peer(); }
connection_counters connection::counters() const noexcept { return core_->reports().counters(); }
audit_counters connection::audited() const noexcept { return core_->reports().audited(); }
failure_ptr connection::error() const { return core_->failure(); }
std::uint64_t connection::reconnects() const noexcept { return core_->reports().reconnects(); }
void connection::set_credentials(std::string user, std::string password) const
{
    if (core_->options().sasl == sasl_choice::none)
        throw boost::system::system_error{make_error_code(error::invalid_state),
                                          "the credentials would not be sent, because "
                                          "connection_options::sasl is none"};
    core_->credentials().set_credentials(std::move(user), std::move(password));
}
step_registration connection::on_reconnect(detail::unique_handler<void(reconnect_step)> step) const
{
    if (!step)
        detail::require_none("on_reconnect needs a function");
    return core_->steps().add(std::move(step));
}
void connection::start_sleep(milliseconds delay, detail::reply_ptr<> r) const
{
    core_->start_sleep(delay, std::move(r));
}
connection_state connection::state() const
{
    return core_->failure() ? connection_state::closed : core_->reports().state();
}
notifications<state_change> connection::state_changes() const
{
    return notifications<state_change>{core_->reports().state_changes(core_->end_reason())};
}
notifications<failure_ptr> connection::closed() const
{
    return notifications<failure_ptr>{core_->reports().closed(core_->end_reason())};
}
notifications<blocked_change> connection::blocked() const
{
    return notifications<blocked_change>{core_->reports().blocked(core_->end_reason())};
}
executor connection::get_executor() const { return core_->completions()->get_executor(); }

void connection::start_begin(session_options options, detail::reply_ptr<session> r) const
{
    auto unfit = detail::refusal(detail::fault_in(options));
    auto made = std::make_shared<detail::session_core>(core_->shared_from_this(), core_, true,
                                                       std::move(options));
    made->set_unfit(std::move(unfit));
    auto handle = detail::make_user_pointer(made);
    made->start_begin(std::move(handle), std::move(r));
}

void connection::start_close(amqp_error why, detail::reply_ptr<> r) const
{
    if (auto const unfit = detail::refusal(detail::prepare_to_send(why)))
        return detail::refuse(*core_->completions(), std::move(r), unfit);
    detail::warn_if_unsent(why, core_->container(), "connection::close()");
    detail::close_through_gate(
        core_->container(), core_->io(),
        {.handlers = core_->completions()->handlers(),
         .completions = core_->completions(),
         .connection = core_->shared_from_this(),
         .what = "connection to " + core_->where(),
         .timeout = core_->options().timeout,
         .waits_first = why.empty(),
         .end = [core = core_,
                 why](detail::reply_ptr<> done) { core->start_close(why, std::move(done)); }},
        std::move(r));
}

session connection::begin(session_options options) const
{
    return detail::wait_for<session>(
        [&](detail::reply_ptr<session> r) { start_begin(std::move(options), std::move(r)); });
}

sender connection::open_sender(std::string address, sender_options options) const
{
    return default_session().open_sender(std::move(address), std::move(options));
}

receiver connection::open_receiver(std::string address, receiver_options options) const
{
    return default_session().open_receiver(std::move(address), std::move(options));
}

sender connection::open_sender(typed_address address, sender_options options) const
{
    return default_session().open_sender(std::move(address), std::move(options));
}

receiver connection::open_receiver(typed_address address, receiver_options options) const
{
    return default_session().open_receiver(std::move(address), std::move(options));
}

void connection::close() const { close({}); }

void connection::close(amqp_error why) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_close(std::move(why), std::move(r)); });
}

}  // namespace sluice::client

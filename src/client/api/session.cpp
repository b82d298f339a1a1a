// Session handles.
#include "client/api/gated_close.hpp"
#include "client/api/unsent_reason.hpp"
#include "client/driver/connection_core.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"
#include "client/driver/user_values.hpp"

#include <sluice/client/session.hpp>

namespace sluice::client {

void session::request_flow(bool echo) const { core_->request_flow(echo); }
session_counters session::counters() const noexcept { return core_->counters(); }
void session::log(log_level level, std::string_view topic, std::string_view text) const noexcept
{
    core_->connection()->container().log()->write(level, topic, text);
}
notifications<failure_ptr> session::ended() const
{
    return notifications<failure_ptr>{core_->ends()};
}
failure_ptr session::error() const { return core_->failure(); }
executor const& session::get_executor() const noexcept
{
    return core_->completions()->get_executor();
}

void session::start_sender(sender_options options, detail::reply_ptr<sender> r,
                           std::weak_ptr<detail::receiver_core> replies) const
{
    if (options.target.dynamic)
        options.target.address.clear();  // the peer's to give [3.5.4]
    auto unfit = detail::refusal(detail::fault_in(options));
    auto made = std::make_shared<detail::sender_core>(core_->shared_from_this(), core_,
                                                      core_->user_connection(), std::move(options));
    made->set_unfit(std::move(unfit));
    made->set_replies(std::move(replies));
    auto handle = detail::make_user_pointer(made);
    made->start_open(std::move(handle), std::move(r));
}

void session::start_receiver(receiver_options options, detail::reply_ptr<receiver> r) const
{
    if (options.source.dynamic)
        options.source.address.clear();  // the peer's to give [3.5.3]
    auto unfit = detail::refusal(detail::fault_in(options));
    auto made = std::make_shared<detail::receiver_core>(
        core_->shared_from_this(), core_, core_->user_connection(), std::move(options));
    made->set_unfit(std::move(unfit));
    auto handle = detail::make_user_pointer(made);
    made->start_open(std::move(handle), std::move(r));
}

void session::start_end(amqp_error why, detail::reply_ptr<> r) const
{
    if (auto const unfit = detail::refusal(detail::prepare_to_send(why)))
        return detail::refuse(*core_->completions(), std::move(r), unfit);
    detail::warn_if_unsent(why, core_->connection()->container(), "session::end()");
    auto const& on = core_->connection();
    detail::close_through_gate(
        on->container(), on->io(),
        {.handlers = core_->completions()->handlers(),
         .completions = core_->completions(),
         .connection = on,
         .what = "session",
         .timeout = core_->timeout(),
         .waits_first = why.empty(),
         .end = [core = core_,
                 why](detail::reply_ptr<> done) { core->start_end(why, std::move(done)); }},
        std::move(r));
}

struct answers_together::scope : detail::command_batch {};

answers_together::answers_together(session const&) : scope_{std::make_unique<scope>()} {}
answers_together::~answers_together() = default;

sender session::open_sender(std::string address, sender_options options) const
{
    options.target.address = std::move(address);
    return detail::wait_for<sender>(
        [&](detail::reply_ptr<sender> r) { start_sender(std::move(options), std::move(r)); });
}

receiver session::open_receiver(std::string address, receiver_options options) const
{
    options.source.address = std::move(address);
    return detail::wait_for<receiver>(
        [&](detail::reply_ptr<receiver> r) { start_receiver(std::move(options), std::move(r)); });
}

sender session::open_sender(typed_address address, sender_options options) const
{
    address.apply_to(options.target);
    return open_sender(std::move(address.name), std::move(options));
}

receiver session::open_receiver(typed_address address, receiver_options options) const
{
    address.apply_to(options.source);
    return open_receiver(std::move(address.name), std::move(options));
}

transaction session::begin_transaction() const
{
    return detail::wait_for<transaction>(
        [&](detail::reply_ptr<transaction> r) { start_transaction(std::move(r)); });
}

void session::end() const { end({}); }

void session::end(amqp_error why) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_end(std::move(why), std::move(r)); });
}

}  // namespace sluice::client

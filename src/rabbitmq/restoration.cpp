// Declares the topology again after a reconnect.
#include "rabbitmq/restoration.hpp"

#include "rabbitmq/management_state.hpp"

#include <boost/asio/bind_executor.hpp>

namespace sluice::rabbitmq {
namespace {

/// RabbitMQ 4.2 holds a request about a queue whose node is down for about a minute, but reports a
/// missing queue at once. A queue is therefore looked up first, with this timeout.
constexpr std::chrono::seconds lookup_timeout{2};

bool outlives_connections(queue const& q)
{
    return q.durable && !q.exclusive && !q.auto_delete && !q.arguments.contains("x-expires");
}

/// Another reconnect would get the same answer. A missing permission ends the session.
bool is_refusal(std::error_code code)
{
    return code == error::invalid_argument || code == error::not_found
           || code == error::precondition_failed || code == error::rejected
           || code == error::session_ended_by_peer;
}

}  // namespace

management::restoration::restoration(management of, client::reconnect_step step)
    : of_{std::move(of)},
      step_{std::move(step)},
      strand_{boost::asio::make_strand(of_.get_executor().get_inner_executor())}
{
    std::lock_guard const lock{of_.state_->mutex};
    all_ = of_.state_->declared.in_dependency_order();
}

void management::restoration::next()
{
    while (started_ < all_.size()) {
        auto const& d = all_[started_++];
        if (!is_wanted(d))
            continue;
        auto const* const q = std::get_if<queue>(&d);
        return q && !q->exclusive ? send(verb::get, lookup_timeout) : send(verb::restore);
    }
}

bool management::restoration::is_wanted(declaration const& d) const
{
    auto const* const q = std::get_if<queue>(&d);
    if (q && store_is_intact_ && outlives_connections(*q))
        return false;
    std::lock_guard const lock{of_.state_->mutex};
    return of_.state_->declared.contains(d);  // It may have been deleted meanwhile.
}

void management::restoration::send(verb what, std::chrono::milliseconds timeout)
{
    auto r = std::visit(
        [&](auto const& entity) {
            return request{what, entity, timeout};
        },
        all_[started_ - 1]);
    of_.start(change_task, std::move(r),
              boost::asio::bind_executor(
                  strand_, [self = shared_from_this(), what](std::exception_ptr const& error) {
                      self->on_reply(what, error);
                  }));
}

void management::restoration::on_reply(verb what, std::exception_ptr const& error)
{
    try {
        if (error)
            std::rethrow_exception(error);
    } catch (boost::system::system_error const& e) {
        std::error_code const code = e.code();
        auto const* const q = std::get_if<queue>(&all_[started_ - 1]);
        if (what == verb::get && code == error::not_found)
            return send(verb::restore);
        if (what == verb::get && code == error::timed_out)
            store_is_intact_ = true;  // The queue exists, so other durable queues do too.
        // An exclusive queue stays locked until the broker notices that the old connection is gone.
        else if (!is_refusal(code) || (q && q->exclusive && code == error::invalid_argument))
            return step_.fail(e.what());
        warn(e.what());
    }
    next();
}

void management::restoration::warn(std::string const& text) const
{
    of_.state_->connection.default_session().log(client::log_level::warning, "topology",
                                                 "after a reconnect: " + text);
}

}  // namespace sluice::rabbitmq

// Runs reconnect steps off the I/O thread and waits for them.
#include "client/driver/connection/reconnect_steps.hpp"

#include "client/threads/endpoint.hpp"

#include <boost/asio/post.hpp>

namespace sluice::client {
namespace detail {

/// Reports the step's result when the application lets go of it.
class step_progress {
public:
    step_progress(std::shared_ptr<connection_handle> connection, reconnect_steps& steps,
                  std::uint64_t round)
        : connection_{std::move(connection)}, steps_{steps}, round_{round}
    {
    }
    step_progress(step_progress const&) = delete;
    step_progress& operator=(step_progress const&) = delete;
    ~step_progress()
    {
        tell([fault = std::move(fault_)](reconnect_steps& steps) { steps.on_step_done(fault); });
    }

    void extend() { tell(&reconnect_steps::start_timeout); }
    void attach_receivers() { tell(&reconnect_steps::release_receivers); }
    void fail(std::string reason)
    {
        std::lock_guard const lock{mutex_};
        if (!fault_)
            fault_ = std::move(reason);
    }

private:
    /// Calls `f` on the strand, if this step is still the one in progress.
    void tell(std::function<void(reconnect_steps&)> f)
    {
        connection_->run_in_turn([&steps = steps_, round = round_, f = std::move(f)] {
            if (round == steps.round_)
                f(steps);
        });
    }

    std::shared_ptr<connection_handle> connection_;
    reconnect_steps& steps_;
    std::uint64_t round_;
    std::mutex mutex_;
    std::optional<std::string> fault_;  // guarded
};

reconnect_steps::reconnect_steps(connection_handle& owner, container_core const& container,
                                 deadline_queue& deadlines, milliseconds timeout,
                                 std::function<void()> on_release)
    : owner_{owner},
      container_{container},
      deadlines_{deadlines},
      timeout_{timeout},
      on_release_{std::move(on_release)}
{
}

step_registration reconnect_steps::add(step f)
{
    auto made = std::make_shared<step const>(std::move(f));
    std::lock_guard const lock{mutex_};
    std::erase_if(registered_, [](auto const& held) { return held.expired(); });
    registered_.push_back(made);
    return made;
}

void reconnect_steps::run()
{
    {
        std::lock_guard const lock{mutex_};
        due_ = registered_;
    }
    running_ = true;
    run_next();
}

void reconnect_steps::stop() noexcept
{
    deadlines_.disarm(*this);
    running_ = receivers_released_ = false;
    ++round_;
}

void reconnect_steps::run_next()
{
    if (due_.empty()) {
        stop();
        return on_release_();
    }
    auto progress = std::make_shared<step_progress>(owner_.hold(), *this, ++round_);
    start_timeout();
    boost::asio::post(
        container_.token_executor(),
        [&of = owner_.handlers(), next = std::move(due_.front()), progress = std::move(progress)] {
            gate::entry const running{of};
            try {
                if (auto const live = next.lock(); live && !of.is_closed())
                    (*live)(reconnect_step{progress});
            } catch (...) {
                progress->fail("it " + what_was_thrown());
            }
        });
    due_.pop_front();
}

void reconnect_steps::release_receivers()
{
    if (!std::exchange(receivers_released_, true))
        on_release_();
}

void reconnect_steps::on_step_done(std::optional<std::string> const& fault)
{
    if (!fault)
        return run_next();
    owner_.lose(make_error_code(error::precondition_failed),
                "a step after reconnecting to " + owner_.where() + " failed: " + *fault);
}

void reconnect_steps::on_time()
{
    owner_.lose(make_error_code(error::timed_out),
                "a step after reconnecting to " + owner_.where()
                    + " did not finish in time; links that it uses need the option attach_first");
}

}  // namespace detail

void reconnect_step::fail(std::string reason) const { progress_->fail(std::move(reason)); }
void reconnect_step::extend() const { progress_->extend(); }
void reconnect_step::attach_receivers() const { progress_->attach_receivers(); }

}  // namespace sluice::client

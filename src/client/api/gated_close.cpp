// A close between two waits for handlers.
#include "client/api/gated_close.hpp"

#include "client/threads/handler_wait.hpp"
#include "client/threads/library_reply.hpp"

#include <boost/asio/steady_timer.hpp>

namespace sluice::client::detail {
namespace {

/// Its steps run one after the other, each on the thread that finished the one before.
class gated_close : public std::enable_shared_from_this<gated_close> {
public:
    gated_close(container_core& container, io_thread& io, close_plan plan, reply_ptr<> r)
        : container_{container.shared_from_this()},
          io_{io},
          plan_{std::move(plan)},
          cancelling_{step_canceller::of(r.get())},
          blocks_{r->blocks()},
          wait_{plan_.handlers,
                {.timeout = plan_.timeout,
                 .except = blocks_ ? std::this_thread::get_id() : std::thread::id{},
                 // Reports that are queued behind a blocked caller cannot start.
                 .counts_queued =
                     !blocks_ || !plan_.completions->get_executor().running_in_this_thread(),
                 .counts_replies = plan_.waits_first,
                 .loop = container.application_loop()}},
          reply_{std::move(r)}
    {
    }

    void start()
    {
        plan_.handlers->close();
        if (plan_.fails_if_outlasted) {
            auto const running = plan_.handlers->inspect(gate::code::handler, caller_);
            has_met_handlers_ = running.working + running.waiting > 0;
        }
        plan_.waits_first ? wait_then(&gated_close::end) : end();
    }

private:
    using step = void (gated_close::*)();

    bool cancelled() const { return cancelling_ && !is_overdue_ && cancelling_->cancelled(); }

    milliseconds time_left() const { return plan_.timeout - (read_clock() - began_); }

    void wait_then(step next)
    {
        auto const pause = wait_.poll();
        if (pause && cancelled() && !code_)
            code_ = make_error_code(error::operation_aborted);
        if (!pause || cancelled())
            return (this->*next)();
        auto const timed = io_.post([self = shared_from_this(), next, pause] {
            auto timer = std::make_shared<boost::asio::steady_timer>(self->io_.executor(), *pause);
            timer->async_wait([self, next, timer](error_code) { self->wait_then(next); });
        });
        if (timed)
            return;
        if (blocks_ && caller_ == std::this_thread::get_id()) {  // The container is going.
            auto const waiting = mark_waiting();
            wait_.wait_here();
        }
        (this->*next)();
    }

    void end()
    {
        auto ended = [self = shared_from_this()](std::error_code code, failure_ptr why) {
            self->on_ended(code, std::move(why));
        };
        if (plan_.connection && plan_.timeout - time_left() > handler_wait::grace)
            end_at_timeout();
        std::exchange(plan_.end, nullptr)(continue_with<>(std::move(ended), cancelling_));
    }

    /// The handlers have used some of the time, and the end gets only the rest.
    void end_at_timeout()
    {
        if (!cancelling_)
            cancelling_ = std::make_shared<step_canceller>();
        timer_ = std::make_shared<step_canceller>();
        auto over = [self = shared_from_this()](std::error_code code, failure_ptr const&) {
            if (code || self->cancelled())
                return;
            self->is_overdue_ = true;
            self->cancelling_->cancel();
        };
        plan_.connection->start_sleep(std::max(time_left(), handler_wait::grace),
                                      continue_with<>(std::move(over), timer_));
    }

    void on_ended(std::error_code code, failure_ptr why)
    {
        if (timer_)
            timer_->cancel();
        code_ = code;
        why_ = std::move(why);
        if (is_overdue_ && code == error::operation_aborted)
            fail_as_late("the peer has not answered the close of the " + plan_.what);
        // The end has woken the handlers that were blocked in its calls.
        // Time is left after a timeout if that was the timeout of an overlapping stop.
        auto const has_waited = code == error::timed_out && !plan_.waits_first;
        wait_.limit_to(std::max(time_left(), has_waited ? milliseconds{} : handler_wait::grace));
        wait_then(&gated_close::finish);
    }

    void fail_as_late(std::string const& text)
    {
        why_ = net::detail::retry_allocation([&] { return make_failure(error::timed_out, text); });
        code_ = why_->code;
    }

    void finish()
    {
        // An overlapping stop or close may have interrupted the handlers that this one waited for.
        auto const is_cut_short = has_met_handlers_ && plan_.handlers->is_interrupted();
        if (cancelled())
            plan_.handlers->interrupt();
        else
            wait_.report(*container_->log(), plan_.what);
        // The handler is also the cause if the end has timed out, because that waits for its
        // outcome.
        if ((!code_ || code_ == error::timed_out) && plan_.fails_if_outlasted
            && (is_cut_short || wait_.is_outlasted(caller_)))
            fail_as_late(net::detail::retry_allocation(
                [this] { return "a handler of the " + plan_.what + " was still running"; }));
        reply_->set(code_, std::move(why_));
        if (plan_.connection)  // In a turn, this keeps it behind the calls that the close aborted.
            plan_.connection->answer(*plan_.completions, std::move(reply_));
        else
            plan_.completions->complete(std::move(reply_));
    }

    std::shared_ptr<container_core> const container_;  // owns io_
    io_thread& io_;
    close_plan plan_;
    std::shared_ptr<step_canceller> cancelling_;
    std::shared_ptr<step_canceller> timer_;  // of end_at_timeout()
    std::atomic<bool> is_overdue_{false};    // that timer has cancelled the end
    clock_time const began_ = read_clock();
    bool const blocks_;
    std::thread::id const caller_ = std::this_thread::get_id();
    /// A handler that starts an asynchronous close may go on to wait for it.
    std::shared_ptr<void const> const caller_waits_ = mark_waiting();
    bool has_met_handlers_ = false;
    handler_wait wait_;
    reply_ptr<> reply_;
    std::error_code code_;
    failure_ptr why_;
};

}  // namespace

void close_through_gate(container_core& container, io_thread& io, close_plan plan, reply_ptr<> r)
{
    std::make_shared<gated_close>(container, io, std::move(plan), std::move(r))->start();
}

}  // namespace sluice::client::detail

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
        plan_.waits_first ? wait_then(&gated_close::end) : end();
    }

private:
    using step = void (gated_close::*)();

    bool cancelled() const { return cancelling_ && cancelling_->cancelled(); }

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
            self->code_ = code;
            self->why_ = std::move(why);
            if (code == error::timed_out && !self->plan_.waits_first)
                self->wait_.expire();
            self->wait_then(&gated_close::finish);
        };
        std::exchange(plan_.end, nullptr)(continue_with<>(std::move(ended), cancelling_));
    }

    void finish()
    {
        if (!cancelled())
            wait_.report(*container_->log(), plan_.what);
        // The handler is also the cause if the end has timed out, because that waits for its
        // outcome.
        if ((!code_ || code_ == error::timed_out) && plan_.fails_if_outlasted
            && wait_.is_outlasted(caller_)) {
            why_ = net::detail::retry_allocation([this] {
                return make_failure(error::timed_out,
                                    "a handler of the " + plan_.what + " is still running");
            });
            code_ = why_->code;
        }
        reply_->set(code_, std::move(why_));
        if (plan_.connection)  // In a turn, this keeps it behind the calls that the close aborted.
            plan_.connection->answer(*plan_.completions, std::move(reply_));
        else
            plan_.completions->complete(std::move(reply_));
    }

    std::shared_ptr<container_core> const container_;  // owns io_
    io_thread& io_;
    close_plan plan_;
    std::shared_ptr<step_canceller> const cancelling_;
    bool const blocks_;
    std::thread::id const caller_ = std::this_thread::get_id();
    /// A handler that starts an asynchronous close may go on to wait for it.
    std::shared_ptr<void const> const caller_waits_ = mark_waiting();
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

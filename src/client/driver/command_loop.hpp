// Carries commands into a connection's turns, and completions out of them.
#pragma once

#include "client/driver/command.hpp"
#include "client/driver/container_core.hpp"
#include "client/state/connection_loan.hpp"
#include "client/state/io_names.hpp"
#include "client/state/lone_sends.hpp"
#include "client/threads/command_batch.hpp"
#include "client/threads/flow_request.hpp"
#include "client/threads/mailbox.hpp"
#include "client/threads/reply_flag.hpp"
#include "io/turn_loop.hpp"
#include "net/platform/uncancellable.hpp"

#include <boost/asio/steady_timer.hpp>

#include <functional>
#include <optional>
#include <utility>

namespace sluice::client::detail {

/// A turn runs commands, handles the engine's events, hands completions over and writes, until
/// nothing is left. No handler runs in it, and it never blocks.
/// The derived class supplies the protocol.
class command_loop : public turn_loop,
                     public std::enable_shared_from_this<connection_core>,
                     private command_batch::target {
public:
    // ---- any thread

    container_core& container() const noexcept { return *container_; }
    std::shared_ptr<completion_queue> const& completions() const noexcept { return completions_; }

    /// Queues `c`, or refuses it here if the connection has ended. @returns whether it was queued
    bool push(command c) noexcept;
    /// These two can wait for the end of a command_batch, and an outcome also for a caller_loop.
    void push_send(sender_core& link, send_call&& call, bool can_wait) noexcept;
    /// @param alone its link has no other to follow, so this thread writes it unless it can wait
    bool push_outcome(delivery_ref d, bool alone = false) noexcept;
    void push_flow(flow_request& r) noexcept;
    /// Runs a guest turn on this thread, which saves a wake-up: the outcomes that wait,
    /// then `step`, then one write. It needs an open connection whose I/O thread has no work for
    /// it. Other commands and events, timers, errors and a full socket stay with the I/O thread, so
    /// a guest runs no code of the application's.
    /// @param step returns false if it has done nothing, and has to be pushed
    /// @param with_sends also runs the sends and follow-ups that wait. Their failure can run code
    ///     of the library that takes locks, so the caller must hold none.
    /// @returns whether it was done
    template <class Step>
    bool try_here(Step step, bool with_sends = false) noexcept
    {
        auto lock = try_lock_if_idle();
        if (!lock || !is_free_for_guest())
            return false;
        platform::uncancellable const scope;
        turn_guard const guard{*this, std::move(lock)};
        is_guest_ = true;
        auto done = run_guest_commands(with_sends);
        try {
            done = done && step();
            end_guest_turn();
        } catch (std::exception const&) {  // Only allocations can fail here.
            report_out_of_memory();
        }
        is_guest_ = false;
        return done;
    }
    /// Runs `step` as a guest that runs no command and does no I/O, and leaves the rest to a turn.
    /// So it works in every mode and on every transport. @pre this thread is in no turn
    /// @returns false if another thread is in a turn, or an event was put back
    template <class Step>
    bool try_between_turns(Step step) noexcept
    {
        auto lock = try_lock();
        if (!lock || has_put_back_event())
            return false;
        platform::uncancellable const scope;
        turn_guard const guard{*this, std::move(lock)};
        is_guest_ = true;
        try {
            step();
        } catch (std::exception const&) {
            report_out_of_memory();
        }
        is_guest_ = false;
        wake();
        return true;
    }
    /// Whether try_between_turns() refuses until the application's executor has run a turn.
    /// @pre this thread is in no turn
    bool waits_for_executor() noexcept;
    /// This thread is about to block on a call, and can read the response itself.
    void expect_reply() const noexcept { expect_reply_from(container_->input()); }
    /// This thread makes a blocking receive, so its next outcome is part of its caller_loop.
    /// @param prefetch the receiver's fixed window, or 0
    void note_blocking_receive(std::uint32_t prefetch) const noexcept;
    /// This thread will read the socket when it runs out of work, so a loan can include the input.
    void note_reading_caller() noexcept { loan_.on_reading_caller(); }
    /// A call begins whose response nobody may read, so it must not wait for a loan's review.
    void take_input_from_callers() noexcept
    {
        if (loan_.has_reading_caller()) [[unlikely]]
            return_callers_input();
    }
    bool is_on_loan() const noexcept { return loan_.is_on(); }
    lone_sends& lone() noexcept { return lone_; }
    /// Calls `run(connection_core&, State)` in a turn, or `refuse(State)` anywhere after the end.
    template <class State, class Run, class Refuse>
    bool submit(State state, Run run, Refuse refuse)
    {
        return push(std::make_unique<function_task<State, Run, Refuse>>(
            std::move(state), std::move(run), std::move(refuse)));
    }
    /// Calls `f(connection_core&)` in a turn, unless the connection has ended.
    template <class F>
    bool post(F f)
    {
        return submit(std::move(f), [](connection_core& on, F run) { run(on); }, [](F const&) {});
    }
    /// As post(), for the step of a transaction that an outcome has made due. A guest that has read
    /// the outcome runs it, so it must do only what a guest may.
    void post_follow_up(std::function<void()> step);
    /// Keeps `held` until the strand has finished with the commands and flows that refer to it.
    void release_later(std::shared_ptr<void> held) noexcept;

    /// Completes a call: with the others of its queue at the end of the turn, or at once if it has
    /// an executor or a thread of its own.
    void answer(completion_queue& queue, owned_reply r);
    template <class... R>
    void answer(completion_queue& queue, reply_ptr<R...> r, std::error_code code, failure_ptr why,
                R... results)
    {
        if (!r)
            return;
        r->set(code, std::move(why), std::move(results)...);
        answer(queue, std::move(r));
    }

    /// As answer(). `followed` is set if the queue's next reply is given in this way too.
    void answer_in_group(completion_queue& queue, owned_reply r, bool& followed);

    // ---- strand

    bool is_guest() const noexcept { return is_guest_; }
    /// Handles the engine's events now. Not for use while one is being handled.
    /// @returns false if there was none, or a guest has to stop
    bool handle_events() { return poll_events() && !has_put_back_event(); }
    /// Calls link_core::on_events_done() once the events at hand are handled.
    void schedule_flush(std::shared_ptr<link_core> l)
    {
        if (flushing_.empty() || flushing_.back() != l)
            flushing_.push_back(std::move(l));
    }
    /// Several handlers start in this turn, or a caller is fast; see connection_loan.
    void lend()
    {
        if (!loan_.is_on() && !io().direct()) [[unlikely]]
            begin_loan();
    }
    /// Handlers start in this turn for messages of `size` bytes. A lone message begins no loan.
    void lend_if_large(std::size_t size)
    {
        if (size >= connection_loan::large_message && loan_.on_large_message(size, now()))
            [[unlikely]]
            lend();
    }
    /// The reads of a streamed body begin and keep a loan as the outcomes of messages do.
    void count_streamed_read(std::size_t size)
    {
        if (loan_.on_large_message(size, now()))
            lend();
        loan_.on_written(connection_loan::weight_of(size));
    }
    /// While writing: applies the flows that no earlier command is ahead of.
    void apply_flows()
    {
        flows_.apply_if([this] { return !mailbox_.has_commands() && !mailbox_.is_closed(); });
    }

protected:
    command_loop(std::shared_ptr<container_core> container, std::shared_ptr<io_thread> const& io,
                 completion_queue const* listener = nullptr);
    ~command_loop() = default;

    virtual void run(task& work) = 0;
    virtual void recover_if_lost() = 0;
    /// These two return true if they made progress.
    virtual bool poll_events() = 0;
    virtual bool move_bytes() = 0;
    /// @returns when the next turn is due
    virtual clock_time wait_for_transport() = 0;
    virtual bool is_free_for_guest() const noexcept = 0;
    /// Whether poll_events() has met an event that a guest may not handle. That ends its turn.
    virtual bool has_put_back_event() const noexcept = 0;
    /// @returns false if the I/O thread has to continue
    virtual bool write_as_guest() = 0;
    /// On the I/O thread, outside a turn. See net::shareable_stream::lend_input().
    virtual void lend_input(bool lends) = 0;

    void note_read() noexcept { loan_.on_read(); }
    /// For a guest that has read. It holds no lock, because an outcome can run the same code.
    void run_follow_ups() noexcept
    {
        if (std::exchange(has_follow_up_, false) && !has_put_back_event()) [[unlikely]]
            run_guest_commands(true);
    }
    bool needs_flush() const noexcept { return !flushing_.empty() || !dirty_.empty(); }
    /// As enter(), for a step that reads from the socket. In direct mode the handlers of what it
    /// read run before the turn, so that their responses are written without another wake-up.
    template <class Step>
    void enter_to_read(Step step)
    {
        if (!io().direct())
            return enter(std::move(step));
        begin_turn([&] {
            step();
            write_before_handlers();
        });
        run_completions_here();
        enter([] {});
    }
    /// Refuses the commands that wait and all later ones.
    void close_mailbox() noexcept;

private:
    std::shared_ptr<turn_loop> keep_alive() final { return {shared_from_this(), this}; }
    bool run_round() final;
    bool has_queued_work() const noexcept final
    {
        return mailbox_.has_commands() || !flows_.empty();
    }
    clock_time end_turn() final;

    std::shared_ptr<target> keep_for_batch() noexcept final;
    void hand_over_batch() noexcept final;
    void write_batch(unsigned weight) noexcept final { write_slice(weight, true); }

    bool can_wait_for_batch(std::size_t size) noexcept;
    void continue_outcomes(delivery_core const& given) noexcept;
    void write_slice(unsigned weight, bool with_sends) noexcept;
    void return_callers_input() noexcept;
    void set_attended(bool attended) const noexcept;
    void run_here_or_wake(bool with_sends) noexcept;
    bool run_guest_commands(bool with_sends) noexcept;
    void end_guest_turn();
    bool report_out_of_memory() noexcept final;
    void begin_loan();
    void await_review();
    void review_loan();
    void end_loan();
    void flush_after_turn(completion_queue& queue);
    bool run_commands();
    void execute(command& c);
    void write_before_handlers();
    void flush_links();
    void flush_completions();
    void run_completions_here();

    // any thread
    mailbox<command> mailbox_;
    flow_stack flows_;
    connection_loan loan_;
    lone_sends lone_;

    // constant
    [[maybe_unused]] cache_gap after_mailbox_;
    std::shared_ptr<container_core> container_;
    std::shared_ptr<completion_queue> completions_;

    // strand
    [[maybe_unused]] cache_gap after_constants_;
    std::size_t sends_in_turn_ = 0;
    bool is_guest_ = false;
    bool has_follow_up_ = false;  // a guest has posted one since the last run_follow_ups()
    std::optional<boost::asio::steady_timer> loan_timer_;  // I/O thread
    std::vector<std::shared_ptr<completion_queue>> dirty_;
    std::vector<std::shared_ptr<link_core>> flushing_;
    std::vector<std::shared_ptr<link_core>> spare_links_;  // empty; for a flush that causes another
};

}  // namespace sluice::client::detail

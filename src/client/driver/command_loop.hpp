// Carries commands into a connection's turns, and completions out of them.
#pragma once

#include "client/driver/command.hpp"
#include "client/driver/container_core.hpp"
#include "client/state/io_names.hpp"
#include "client/state/lone_sends.hpp"
#include "client/threads/flow_request.hpp"
#include "client/threads/mailbox.hpp"
#include "io/turn_loop.hpp"

namespace sluice::client::detail {

/// A turn runs commands, handles the engine's events, hands completions over and writes, until
/// nothing is left. No handler runs in it, and it never blocks.
/// The derived class supplies the protocol.
class command_loop : public turn_loop, public std::enable_shared_from_this<connection_core> {
public:
    // ---- any thread

    container_core& container() const noexcept { return *container_; }
    std::shared_ptr<completion_queue> const& completions() const noexcept { return completions_; }

    /// Queues `c`, or refuses it here if the connection has ended. @returns whether it was queued
    bool push(command c) noexcept;
    void push_send(sender_core& link, send_call&& call) noexcept;
    /// Queues a delivery's outcome. Within a handling_scope the strand is woken when the scope
    /// ends, or looks by itself after a millisecond, because a wake-up costs more than a handler.
    bool push_outcome(delivery_ref d) noexcept;
    void push_flow(flow_request& r) noexcept;
    /// Runs `step` and writes on this thread, which saves a wake-up. This needs an idle connection
    /// over plain TCP. Reading, timers, errors and a full socket stay with the I/O thread.
    /// @param step returns false if it has done nothing, and has to be pushed
    /// @returns whether it was done
    template <class Step>
    bool try_here(Step step) noexcept
    {
        auto lock = try_lock_if_idle();
        if (!lock || has_queued_work() || !is_idle_on_plain_tcp())
            return false;
        turn_guard const guard{*this, std::move(lock)};
        try {
            if (!step())
                return false;
            end_turn_here();
        } catch (std::exception const&) {  // Only allocations can fail here.
            report_out_of_memory();
        }
        return true;
    }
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
        return submit(
            std::move(f), [](connection_core& on, F run) { run(on); }, [](F const&) {});
    }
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

    /// This thread runs handlers for the connection's messages, one after the other.
    class handling_scope {
    public:
        explicit handling_scope(command_loop& whose) noexcept;
        handling_scope(handling_scope const&) = delete;
        handling_scope& operator=(handling_scope const&) = delete;
        ~handling_scope();

    private:
        command_loop& whose_;
        command_loop const* const before_;
    };

    // ---- strand

    /// Calls link_core::on_events_done() once the events at hand are handled.
    void schedule_flush(std::shared_ptr<link_core> l) { flushing_.push_back(std::move(l)); }
    /// Handlers start in this turn, so push_outcome() need not wake the strand for a while.
    void look_soon();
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
    virtual bool is_idle_on_plain_tcp() const noexcept = 0;
    /// @returns false if the I/O thread has to write the rest
    virtual bool write_for_caller() = 0;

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

    void end_turn_here();
    void report_out_of_memory() noexcept;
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
    std::atomic<bool> looks_soon_{false};  // changed on the strand
    lone_sends lone_;

    // constant
    [[maybe_unused]] cache_gap after_mailbox_;
    std::shared_ptr<container_core> container_;
    std::shared_ptr<completion_queue> completions_;

    // strand
    [[maybe_unused]] cache_gap after_constants_;
    std::size_t sends_in_turn_ = 0;
    timer look_{[this] { looks_soon_.store(false, std::memory_order_seq_cst); }};
    std::vector<std::shared_ptr<completion_queue>> dirty_;
    std::vector<std::shared_ptr<link_core>> flushing_;
};

}  // namespace sluice::client::detail

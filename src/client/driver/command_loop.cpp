// Commands from other threads, and the turn that serves them.
#include "client/driver/command_loop.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"
#include "client/state/caller_loop.hpp"
#include "codec/flatten.hpp"
#include "net/shared_input.hpp"

namespace sluice::client::detail {
namespace {

constexpr int passes_max = 64;  // over the mailbox, before the results are written

/// Direct mode: the connection on whose strand this thread runs handlers, between a read and a
/// turn.
constinit thread_local command_loop const* runs_handlers_of = nullptr;
/// This thread is writing the commands of many quick handlers or calls.
constinit thread_local bool writes_large_batch = false;

struct calling_thread {
    caller_loop loop;
    command_loop const* has_received_from = nullptr;  ///< since its last outcome
    unsigned outcomes_per_write = 0;
};
constinit thread_local calling_thread this_caller{};

class follow_up final : public task {
public:
    explicit follow_up(std::function<void()> step) noexcept : step_{std::move(step)} {}
    void run(connection_core&) override { step_(); }
    void refuse() noexcept override {}
    bool is_follow_up() const noexcept override { return true; }

private:
    std::function<void()> step_;
};

void refuse_command(command c) noexcept
{
    if (auto* const work = std::get_if<std::unique_ptr<task>>(&c))
        (*work)->refuse();
    else if (auto* const send = std::get_if<send_command>(&c))
        send->link->refuse(std::move(send->call));
}

/// Empties `done` and gives its storage to `next`, which saves an allocation in every turn.
template <class T>
void keep_capacity(std::vector<T>& done, std::vector<T>& next) noexcept
{
    done.clear();
    if (next.empty())
        next.swap(done);
}

}  // namespace

command_loop::command_loop(std::shared_ptr<container_core> container,
                           std::shared_ptr<io_thread> const& io, completion_queue const* listener)
    : turn_loop{io, {.shared = true}},
      container_{std::move(container)},
      completions_{container_->make_completions(listener)}
{
}

// ---- any thread

[[gnu::noinline]] bool command_loop::push(command c) noexcept
{
    if (!mailbox_.push(std::move(c))) {
        refuse_command(std::move(c));  // NOLINT(bugprone-use-after-move): a refusal leaves it
        return false;
    }
    wake();
    return true;
}

void command_loop::push_send(sender_core& link, send_call&& call, bool can_wait) noexcept
{
    auto const size = call.counted_bytes;
    if (!mailbox_.push(std::in_place_type<send_command>, link, std::move(call)))
        link.refuse(std::move(call));  // NOLINT(bugprone-use-after-move): a refusal leaves it
    else if (!can_wait || !can_wait_for_batch(size))
        wake();
}

bool command_loop::push_outcome(delivery_ref d, bool alone) noexcept
{
    auto const size = d->visible_body().size();
    auto const& given = *d;                 // The caller has another reference.
    if (d->link->abandoned()) [[unlikely]]  // It may be the last, and an open may follow at once.
        d->link->end().place().announce_end();
    if (!mailbox_.push(std::in_place_type<delivery_ref>, std::move(d)))
        return false;
    if (can_wait_for_batch(size) || (in_turn() && is_guest_))
        return true;
    if (alone)
        run_here_or_wake(false);
    else
        continue_outcomes(given);
    return true;
}

void command_loop::post_follow_up(std::function<void()> step)
{
    if (!mailbox_.push(std::make_unique<follow_up>(std::move(step))))
        return;
    if (in_turn() && is_guest_)
        has_follow_up_ = true;  // If the guest leaves it, the end of its turn wakes the I/O thread.
    else
        wake();
}

void command_loop::push_flow(flow_request& r) noexcept
{
    if (mailbox_.is_closed())
        return;
    flows_.push(r);
    wake();
}

std::shared_ptr<command_batch::target> command_loop::keep_for_batch() noexcept
{
    return {shared_from_this(), static_cast<target*>(this)};
}

bool command_loop::can_wait_for_batch(std::size_t size) noexcept
{
    return command_batch::defer(*this, loan_.is_on() || runs_handlers_of == this,
                                connection_loan::weight_of(size));
}

void command_loop::hand_over_batch() noexcept
{
    if (mailbox_.has_commands())
        wake();
}

[[gnu::noinline]] void command_loop::write_slice(unsigned weight, bool with_sends) noexcept
{
    loan_.on_written(weight);
    if (!mailbox_.has_commands())
        return;
    writes_large_batch = weight >= credit_renewal::early_outcomes_min;
    if (runs_handlers_of != this)
        run_here_or_wake(with_sends);
    else if (writes_large_batch)  // A small rest is left to the turn that follows.
        enter([] {});
    writes_large_batch = false;
}

[[gnu::noinline]] void command_loop::run_here_or_wake(bool with_sends) noexcept
{
    if (!try_here([] { return true; }, with_sends))
        wake();
}

/// Runs what a guest may from the front of the mailbox. @returns true if nothing else waits
[[gnu::noinline]] SLUICE_FLATTEN bool command_loop::run_guest_commands(bool with_sends) noexcept
{
    if (!has_queued_work())
        return true;
    auto const is_for_guest = [&](command const& c) {
        auto const* const work = std::get_if<std::unique_ptr<task>>(&c);
        return std::holds_alternative<delivery_ref>(c)
               || (with_sends && (!work || (*work)->is_follow_up()));
    };
    auto taken = mailbox_.take_all();
    // A flow that was requested before a command precedes it.
    for (; flows_.empty() && !taken.empty() && is_for_guest(taken.front()); taken.pop_front()) {
        try {
            execute(taken.front());
        } catch (std::exception const&) {
            report_out_of_memory();
        }
    }
    mailbox_.put_back(taken);
    return !has_queued_work();
}

[[gnu::noinline]] void command_loop::end_guest_turn()
{
    poll_events();
    if (!has_put_back_event()) {
        flush_links();
        run_guest_commands(false);  // the credit of presettled deliveries
    }
    auto const finished = !has_put_back_event() && write_as_guest();
    if (!has_put_back_event())
        flush_completions();
    lone_.on_turn(std::exchange(sends_in_turn_, 0));
    if (!finished || needs_timer())
        wake();
    hand_over_work();
}

bool command_loop::waits_for_executor() noexcept
{
    if (!io().direct())
        return false;
    auto const lock = try_lock();
    return lock && has_put_back_event();
}

[[gnu::noinline]] bool command_loop::report_out_of_memory() noexcept
{
    post([this](connection_core&) { on_exception(std::bad_alloc{}); });
    return true;
}

void command_loop::release_later(std::shared_ptr<void> held) noexcept
{
    io().post([held = std::move(held)] {});
}

void command_loop::answer(completion_queue& queue, owned_reply r)
{
    if (!r->batched() || !in_turn())
        queue.complete(std::move(r));
    else if (queue.defer(std::move(r)))
        flush_after_turn(queue);
    else
        lend();
}

void command_loop::answer_in_group(completion_queue& queue, owned_reply r, bool& followed)
{
    if (!in_turn())
        queue.push(std::move(r));
    else if (queue.defer_in_group(std::move(r), followed))
        flush_after_turn(queue);
    else
        lend();
}

[[gnu::noinline]] void command_loop::flush_after_turn(completion_queue& queue)
{
    net::detail::retry_or_terminate("queuing a handler",
                                    [&] { dirty_.push_back(queue.shared_from_this()); });
}

// ---- a blocking caller as the holder of a loan

void command_loop::note_blocking_receive(std::uint32_t prefetch) const noexcept
{
    this_caller.has_received_from = prefetch > 0 ? this : nullptr;
    this_caller.outcomes_per_write =
        std::min<unsigned>(credit_renewal::outcomes_per_write(prefetch), command_batch::slice);
}

/// A transaction's outcomes are never held back, and neither is the last one of a link.
[[gnu::noinline]] void command_loop::continue_outcomes(delivery_core const& given) noexcept
{
    if (std::exchange(this_caller.has_received_from, nullptr) != this || given.has_transaction
        || io().direct())
        return wake();
    auto& loop = this_caller.loop;
    if (loop.add(loan_, [] { return std::chrono::steady_clock::now(); }) && !loan_.is_on())
        post([](connection_core& on) { on.lend(); });
    if (!loop.holds(loan_))
        return wake();
    auto const waiting = loop.defer();
    if (waiting < this_caller.outcomes_per_write && waiting < given.link->unsettled().count())
        return;
    note_reading_caller();
    write_slice(loop.take_deferred(), false);
}

[[gnu::noinline]] void command_loop::return_callers_input() noexcept
{
    if (!loan_.forget_reading_caller())
        return;
    io().post([this, self = keep_alive()] {
        set_attended(false);
        lend_input(false);
    });
}

void command_loop::set_attended(bool attended) const noexcept
{
    if (auto const& input = container_->input())
        input->set_attended(attended);
}

// ---- strand

[[gnu::noinline]] void command_loop::begin_loan()
try {
    loan_.begin();
    ++container_->loans();
    io().post([this, self = keep_alive()] { await_review(); });
} catch (std::bad_alloc const&) {
    loan_.end();
    --container_->loans();
}

void command_loop::await_review()
try {
    loan_timer_.emplace(io().executor(), connection_loan::period);
    loan_timer_->async_wait([this, self = keep_alive()](error_code) { review_loan(); });
} catch (std::bad_alloc const&) {
    end_loan();
}

/// It takes no turn while the loan lasts, because that would shut its holders out.
void command_loop::review_loan()
{
    using extent = connection_loan::extent;
    auto const next = loan_.review();
    if (next == extent::none)
        return end_loan();
    if (loan_.review_reading_caller())
        set_attended(true);
    else if (loan_.forget_reading_caller())
        set_attended(false);
    lend_input(next == extent::output_and_input);
    await_review();
}

void command_loop::end_loan()
{
    loan_.end();
    --container_->loans();
    if (loan_.forget_reading_caller())
        set_attended(false);
    lend_input(false);
    hand_over_batch();
}

void command_loop::close_mailbox() noexcept
{
    auto left = mailbox_.close();
    flows_.apply_all();  // before their owners go with the commands that were pushed after them
    while (!left.empty()) refuse_command(left.pop());
}

bool command_loop::run_round()
{
    recover_if_lost();
    auto progress = run_commands();
    progress |= poll_events();
    flush_completions();
    return move_bytes() || progress;
}

clock_time command_loop::end_turn()
{
    if (!io().direct())
        lone_.on_turn(std::exchange(sends_in_turn_, 0));
    auto const due = wait_for_transport();
    flush_completions();
    return due;
}

/// Flows bypass the mailbox but keep their order with it. They are applied after a take, so that
/// those requested before a command precede it. What was pushed before them is taken before
/// anything is written, so that credit never overtakes an outcome.
SLUICE_FLATTEN bool command_loop::run_commands()
{
    auto any = false;
    for (int pass = 0; pass < passes_max; ++pass) {
        auto taken = mailbox_.take_all();
        flows_.apply_all();
        if (!taken.empty()) {
            any = true;
            update_time();
        }
        for (; !taken.empty(); taken.pop_front()) {
            try {
                execute(taken.front());
            } catch (std::exception const& e) {  // The remaining commands still complete.
                on_exception(e);
            }
        }
        if (!mailbox_.has_commands())
            break;
    }
    return any;
}

void command_loop::execute(command& c)
{
    if (auto* const send = std::get_if<send_command>(&c)) {
        ++sends_in_turn_;
        send->link->mark_active();
        send->link->queue(std::move(send->call));
    } else if (auto const* const d = std::get_if<delivery_ref>(&c)) {
        (*d)->link->mark_active();
        if (writes_large_batch && !(*d)->settled.load(std::memory_order_relaxed))
            (*d)->link->count_batched_outcome();
        (*d)->link->unsettled().on_outcome(*d);
        if ((*d)->link->abandoned() && !(*d)->link->ended()) [[unlikely]]
            schedule_flush((*d)->link);  // It corrects the announced end.
    } else {
        run(*std::get<std::unique_ptr<task>>(c));
    }
}

/// Sends that the read gave credit to go first, so that the peer works while the handlers run.
void command_loop::write_before_handlers()
{
    move_bytes();
    flush_links();
}

void command_loop::flush_links()
{
    while (!flushing_.empty()) {
        auto links = std::exchange(flushing_, std::exchange(spare_links_, {}));
        for (auto const& l : links) l->on_events_done();
        keep_capacity(links, spare_links_);
    }
}

void command_loop::flush_completions()
{
    flush_links();
    for (auto const& queue : dirty_) queue->flush();
    dirty_.clear();
}

void command_loop::run_completions_here()
{
    struct restorer {
        command_loop const* before;
        ~restorer() { runs_handlers_of = before; }
    } const scope{std::exchange(runs_handlers_of, this)};
    auto lock = lock_for_io_thread();  // Other threads may poll while the handlers run.
    auto queues = std::exchange(dirty_, {});
    for (auto const& queue : queues) {
        queue->flush_here(std::move(lock));
        lock = lock_for_io_thread();
    }
    keep_capacity(queues, dirty_);
}

}  // namespace sluice::client::detail

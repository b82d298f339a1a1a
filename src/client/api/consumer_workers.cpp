// The way of a message through a consumer.
#include "client/api/consumer_workers.hpp"

#include "client/driver/user_values.hpp"
#include "client/retries/retry_status.hpp"
#include "client/threads/spawn_handler.hpp"
#include "io/memory_limit.hpp"

namespace sluice::client::detail {
namespace {

constinit thread_local consumer_workers const* consuming = nullptr;

/// Without a pending receive, nothing reports the end of the link, or its return.
constexpr milliseconds link_check_interval{200};
constexpr milliseconds try_watch_interval_min{1'000};
constexpr char const* after_rollback = "returned, but its transaction was not committed";

retry_rules rules_of(consumer_options const& o, peer_profile const& peer)
{
    auto const is_presettled = o.receiver.snd_settle_mode == sender_settle_mode::settled;
    return {.workers = o.concurrency,
            .pause = {.first = retry_rules{}.pause.first, .max = o.backoff_max},
            .retry_for = o.retry_for,
            .probe_interval = o.probe_interval,
            .attempts_max = o.attempts_max,
            .keep_failed = o.keep_failed,
            .prefetches_one = !o.adaptive_prefetch && o.receiver.credit_window == 1U,
            .credit_window = o.receiver.credit_window.value_or(0),
            .ramps = !o.receiver.credit_window
                     && starts_small(peer, is_presettled, o.receiver.source.dynamic),
            .held_bytes_max = std::min(o.receiver.prefetch_bytes_max, process_memory_limit() / 8),
            .hold_max = unsettled_time_max(peer)};
}

char const* consequence_of(failure_verdict verdict, custody where, bool has_group) noexcept
{
    if (verdict == failure_verdict::give_back)
        return "retry_for is over, so it goes back to the broker as a failed delivery";
    if (where == custody::consumed)
        return "it had settled the message";
    if (verdict == failure_verdict::gone)
        return "the broker has the message again, and it is tried after a backoff if it comes back";
    if (where == custody::in_log)
        return "it is tried again, and later messages wait because the source does not redeliver";
    return has_group ? "it is tried again, and its group waits for it" : "it is tried again";
}

}  // namespace

consumer_workers::consumer_workers(receiver_core& link, consumer_handler handler,
                                   consumer_options const& options)
    : link_{link},
      handler_{std::move(handler)},
      is_coroutine_{std::holds_alternative<consumer_coroutine>(handler_)},
      shares_thread_{is_coroutine_ || link.core().container().handler_threads_max() == 0},
      concurrency_{options.concurrency},
      fixed_prefetch_{options.adaptive_prefetch
                          ? 0
                          : options.receiver.credit_window.value_or(default_prefetch)},
      skips_expired_{options.skip_expired},
      orders_groups_{options.ordered_groups},
      source_{link, options},
      queue_{rules_of(options, source_.peer())}
{
}

void consumer_workers::start(lease const& alive)
{
    lease_ = alive;
    guard lock{mutex_};
    wake(lock, alive);
}

void consumer_workers::set_paused(bool paused)
{
    auto const alive = lease_.lock();
    guard lock{mutex_};
    is_paused_ = paused;
    queue_.set_halted(is_paused_ || is_cut_off_);
    if (!alive)
        return;
    update_prefetch(read_clock());
    wake(lock, alive);
}

bool consumer_workers::runs_here() const noexcept
{
    return consuming == this || link_.handlers()->runs_a_coroutine_here();
}

consumer_counters consumer_workers::counters() const noexcept
{
    consumer_counters out{link_.counters()};
    guard const lock{mutex_};
    if (is_broken_)
        return out;
    auto const held = status_of(queue_, read_clock());
    out.failed_tries = failed_tries_;
    out.running = queue_.running();
    if (link_.handlers()->is_closed()) {  // An abandoned coroutine never reports a result.
        auto const left = link_.handlers()->inspect(gate::code::handler, {});
        out.running = std::min<std::size_t>(out.running, left.working + left.waiting);
    }
    out.retrying = held.retrying;
    out.set_aside = held.set_aside;
    out.waiting_for_group = held.waiting_for_group;
    out.held_bytes = queue_.held().bytes();
    out.paused = is_paused_;
    out.stalled = held.is_stalled && !stopped_;
    out.last_success = last_success_;
    try {
        if (auto const oldest = oldest_failed(queue_))
            out.oldest_failed = messages_[*oldest].label;
    } catch (std::bad_alloc const&) {  // The numbers are still of use.
    }
    return out;
}

failure_ptr consumer_workers::failure() const
{
    guard const lock{mutex_};
    return failure_;
}

// ---- workers

/// Functions run side by side, so they go to the executor under the session's strand. Each consumer
/// has at most one task queued there, so consumers get scarce threads in turn.
void consumer_workers::wake(guard& lock, lease const& alive)
{
    if (stopped_ || std::exchange(worker_queued_, true))
        return;
    lock.unlock();
    auto const& queue = *link_.completions();
    auto worker = [this, alive] { work(alive); };
    if (is_coroutine_)
        queue.post(std::move(worker));
    else
        net::detail::post_with_retries(queue.get_executor().get_inner_executor(),
                                       std::move(worker));
    lock.lock();
}

void consumer_workers::work(lease const& alive)
{
    gate::entry const running{*link_.handlers()};
    command_batch together;
    guard lock{mutex_};
    worker_queued_ = false;
    slice used;
    try {
        while (auto const message = next_try(lock, alive, used)) {
            if (is_coroutine_)
                return spawn_coroutine(lock, alive, *message);
            run_function(lock, *message);
        }
    } catch (std::bad_alloc const&) {
        on_out_of_memory(lock);
    }
}

/// Takes steps until one needs the handler. @returns nothing if this worker has to end
std::optional<message_slot> consumer_workers::next_try(guard& lock, lease const& alive, slice& used)
{
    using action = retry_queue::action;
    while (!stopped_ && !link_.handlers()->is_closed()) {
        auto const now = succeeded_at_ ? *std::exchange(succeeded_at_, {}) : read_clock();
        if (must_yield(used, now)) {
            wake(lock, alive);
            return std::nullopt;
        }
        auto const step = next_step(now);
        update_prefetch(now);
        if (queue_.held().count() > 0)
            report_limits(now);
        switch (step.what) {
        case action::wait:
        case action::take: rest(lock, alive, step.what == action::take, now); return std::nullopt;
        case action::release:
            queue_.on_taken_back(step.message, source_.identify(messages_[step.message].handle),
                                 now);
            send_back(lock, step.message, return_cause::unwanted);
            break;
        case action::reject: reject(lock, step.message, "had failed"); break;
        case action::run:
            if (!needs_handler(lock, step.message))
                break;
            if (auto const attempts = queue_.history(step.message).attempts; attempts > 0)
                delivery_core::of(messages_[step.message].handle).raise_attempts_to(attempts);
            if (!try_watch_) [[unlikely]]
                watch_tries(lock, queue_.rules().retry_for);
            if (queue_.running() < concurrency_)
                wake(lock, alive);
            return step.message;
        }
    }
    stop(lock);
    return std::nullopt;
}

/// A worker keeps a thread of the container's pool while the pool can grow.
bool consumer_workers::must_yield(slice& used, clock_time now)
{
    constexpr std::size_t steps_max = 64;
    if (used.steps++ == 0)
        return false;
    if (shares_thread_)
        return used.is_over || used.steps > steps_max || now > used.began + milliseconds{1};
    if (!handler_pool::is_exhausted_here())
        return false;
    if (!std::exchange(has_reported_threads_, true))
        link_.warn("handler threads", ": all handler threads are busy, so consumers take turns; "
                                      "raise container_options::handler_threads_max");
    return true;
}

/// @returns `take` only if there is no message
retry_queue::step consumer_workers::next_step(clock_time now)
{
    using action = retry_queue::action;
    while (true) {
        is_cut_off_ = drop_lost(now);
        queue_.set_halted(is_paused_ || is_cut_off_ || awaits_rollback());
        if (!undecided_.empty())
            review_transactions(now);
        auto const step = queue_.next(now);
        if (step.what != action::take)
            return step;
        auto d = received_    ? std::exchange(received_, {})
                 : receiving_ ? delivery{}
                              : link_.try_receive();
        if (!d && !queue_.on_no_message(now))
            return step;
        if (!d || is_taken_back(d))
            continue;
        if (queue_.held().count() > 0)  // It may be the redelivery of one that was lost just now.
            drop_lost(now);
        if (auto const first = admit(std::move(d), now); first.what != action::wait)
            return first;
    }
}

retry_queue::step consumer_workers::admit(delivery d, clock_time now)
{
    auto const sections = sections_of(d);
    retry_queue::arrival facts{.size = d.body().size(), .arrived = delivery_core::of(d).arrived};
    if (queue_.needs_identity() && !link_.streamed())
        facts.identity = source_.identify(d);
    if (queue_.rules().hold_max != never_due)
        facts.can_return = return_facts_of(d).comes_again();
    if (orders_groups_ && sections.properties.group_id) {
        facts.group = sections.properties.group_id;
        auto const first = queue_.held().first_of_group(*facts.group);
        if (first && queue_.is_running(*first) && may_have_left(messages_[*first].handle)) {
            facts.identity = source_.identify(d);
            facts.repeats_running = source_.repeats(messages_[*first].handle, *facts.identity);
        }
    }
    auto const step = queue_.on_arrival(facts, now);
    if (step.message >= messages_.size())
        messages_.resize(step.message + 1);
    auto& taken = messages_[step.message];
    taken.handle = std::move(d);
    taken.exempt = exemption::none;
    taken.is_reported_as_long = false;
    taken.may_be_skipped = skips_expired_ && sections.header.ttl;
    if (step.what == retry_queue::action::wait) {
        taken.label = message_label(taken.handle);
        delivery_core::of(taken.handle).set_unseen(true);
        let_others_pass(step.message);
    }
    return step;
}

void consumer_workers::review_transactions(clock_time now)
{
    undecided_.review(transaction_result::failed, [&](undecided_work::item const& each) {
        ++failed_tries_;
        queue_.on_late_rollback(each.identity, each.past, now);
        auto const failures = each.past.failures + 1;
        if (is_reported(failures))
            link_.log().on_failure(
                {.label = each.label,
                 .failures = failures,
                 .tries = std::max<std::uint64_t>(each.past.attempts, failures),
                 .cause = std::string{"the handler "} + after_rollback,
                 .consequence = consequence_of(failure_verdict::gone, custody::rolled_back, false)},
                now);
    });
}

/// Deliveries become stale in the order of their arrival.
/// @returns whether others wait for their link, which may not get them back
bool consumer_workers::drop_lost(clock_time now)
{
    auto const is_cut_off = [this](delivery const& d) { return d && link_.away() && !d.settled(); };
    for (auto const& waiting = queue_.held().waiting(); !waiting.empty();) {
        auto const& d = messages_[waiting.first()].handle;
        if (!is_taken_back(d))
            return is_cut_off(d) || is_cut_off(received_);
        drop(waiting.first(), now);
    }
    return is_cut_off(received_);
}

/// @pre the broker has taken it back
void consumer_workers::drop(slot message, clock_time now)
{
    auto const d = std::exchange(messages_[message].handle, {});
    if (delivery_core::of(d).withdrawn)
        queue_.on_taken_back(message, source_.identify(d), now);
    else
        queue_.on_lost(message, now);
}

/// With a prefetch of 1, a failed message keeps its place.
void consumer_workers::let_others_pass(slot message)
{
    using stage = held_messages::stage;
    auto const at = queue_.held().stage_of(message);
    auto const reason =
        at == stage::behind || at == stage::ready ? exemption::unseen : exemption::retried;
    auto& held = messages_[message];
    if ((reason == exemption::unseen || !queue_.rules().prefetches_one)
        && std::exchange(held.exempt, reason) != reason)
        link_.exempt(held.handle, reason, queue_.rules().waiting_max());
}

/// A drain turns a fixed prefetch off, and an adaptive one until a receive waits.
void consumer_workers::request_redelivery(guard& lock)
{
    lock.unlock();
    link_.credit().start_drain(drain_purpose::withdraw, nullptr);
    if (fixed_prefetch_ != 0)
        link_.credit().request(flow_request::window | fixed_prefetch_);
    lock.lock();
}

/// At most so many messages have been requested and not taken, or are requested next.
std::size_t consumer_workers::prefetched() const noexcept
{
    if (fixed_prefetch_ != 0)
        return fixed_prefetch_;
    auto const link = link_.counters();
    auto const held = std::min<std::size_t>(link.unsettled, queue_.held().count());
    return link.unsettled - held + link.credit + link.prefetch;
}

/// A release can count towards a delivery limit, so a pause or a stall causes none. Under the
/// brake, the fault may be local, and other instances should get the untried messages.
void consumer_workers::update_prefetch(clock_time now)
{
    auto const keeps = is_paused_ || queue_.is_blocked(now);
    if (std::exchange(keeps_prefetch_, keeps) != keeps)
        link_.keep_prefetch(keeps);
    auto const most = queue_.prefetch_max(link_.round_trip(), now);
    if (std::exchange(prefetch_max_, most) != most)
        link_.limit_prefetch(most);
    link_.set_free_workers(static_cast<std::uint32_t>(queue_.wanted(now)));
}

// ---- the log

void consumer_workers::report_limits(clock_time now)
{
    // Half of Artemis's default `max-read-page-bytes`, which all consumers of a queue share.
    constexpr std::size_t near_broker_limit = std::size_t{10} << 20;
    auto const oldest = oldest_failed(queue_);  // Without one, a limit is only backpressure.
    auto const& held = queue_.held();
    if (oldest && queue_.is_full())
        link_.log().on_limit(messages_[*oldest].label, held.count(), held.bytes(), now);
    if (oldest && source_.peer().limits_unsettled_bytes && held.bytes() >= near_broker_limit
        && !std::exchange(has_reported_bytes_, true))
        link_.warn("unsettled bytes",
                   " holds " + std::to_string(held.bytes())
                       + " bytes after failures, and Artemis stops delivering at its "
                         "max-read-page-bytes; reject those messages, or raise that limit");
}

/// Every worker may be stuck in its handler, so a timer looks for long tries while any runs.
void consumer_workers::watch_tries(guard& lock, clock_time delay)
{
    auto const own = try_watch_ = std::make_shared<step_canceller>();
    auto over = [this, watched = lease_](std::error_code code, failure_ptr const&) {
        auto const alive = watched.lock();
        if (code || !alive)
            return;
        guard inner{mutex_};
        try_watch_.reset();
        if (!stopped_ && queue_.running() > 0)
            watch_tries(inner, report_long_tries(read_clock()));
    };
    lock.unlock();
    link_.core().start_sleep(std::max(delay, try_watch_interval_min),
                             continue_with<>(std::move(over), own));
    lock.lock();
}

/// @returns the time until the next try may have run for `retry_for`
clock_time consumer_workers::report_long_tries(clock_time now)
{
    auto const limit = queue_.rules().retry_for;
    auto next = limit;
    for (slot message = 0; message < messages_.size(); ++message) {
        if (!queue_.is_running(message))
            continue;
        auto const lasted = now - queue_.held()[message].started;
        if (lasted < limit)
            next = std::min(next, limit - lasted);
        else if (!std::exchange(messages_[message].is_reported_as_long, true))
            link_.log().on_long_try(message_label(messages_[message].handle), lasted);
    }
    return next;
}

void consumer_workers::log_failure(slot message, std::string const& cause, custody where,
                                   failure_verdict verdict)
{
    auto const& past = queue_.history(message);
    if (verdict == failure_verdict::reject
        || (verdict == failure_verdict::keep && !is_reported(past.failures)))
        return;
    link_.log().on_failure(
        {.label = messages_[message].label,
         .failures = past.failures,
         .tries = std::max<std::uint64_t>(past.attempts, past.failures),
         .cause = "the handler " + cause,
         .consequence = consequence_of(verdict, where, queue_.held().has_group(message))},
        read_clock());
}

void consumer_workers::log_rejection(delivery const& d, std::string const& cause)
{
    link_.log().on_rejection(message_label(d), cause, source_.peer().redelivers_rejected,
                             read_clock());
}

// ---- waiting and stopping

void consumer_workers::rest(guard& lock, lease const& alive, bool wants_message, clock_time now)
{
    auto const has_ended = link_.ended() || link_.core().ended();
    if (source_ended_ || (has_ended && !wants_message)) {
        if (queue_.running() == 0)
            stop(lock);
        return;
    }
    auto due = queue_.deadline(now);
    if (is_cut_off_ || (!wants_message && queue_.running() == 0))
        due = std::min(due, now + link_check_interval);
    if (wants_message && !receiving_)
        await_message(lock, alive);
    if (wants_message && !stopped_ && std::exchange(redelivery_is_withheld_, false))
        request_redelivery(lock);
    if (due != never_due && !has_ended && !stopped_ && (!timer_ || due < timer_due_))
        await_time(lock, alive, due, now);
}

void consumer_workers::await_message(guard& lock, lease const& alive)
{
    auto received = [this, alive](std::error_code code, failure_ptr const&, delivery d) {
        if (d)  // It still counts as prefetched, so a close releases it.
            delivery_core::of(d).set_unseen(true);
        guard inner{mutex_};
        receiving_ = false;
        source_ended_ = static_cast<bool>(code);
        received_ = std::move(d);
        // The handlers' executor may have stopped.
        if (stopped_ || (code && link_.handlers()->is_closed()))
            stop(inner);
        wake(inner, alive);
    };
    receiving_ = true;
    lock.unlock();
    link_.start_receive(no_timeout, continue_with<delivery>(std::move(received)));
    lock.lock();
}

void consumer_workers::await_time(guard& lock, lease const& alive, clock_time due, clock_time now)
{
    auto const own = std::make_shared<step_canceller>();
    auto const replaced = std::exchange(timer_, own);
    timer_due_ = due;
    auto over = [this, alive, own](std::error_code, failure_ptr const&) {
        guard inner{mutex_};
        if (timer_ != own)
            return;
        timer_.reset();
        wake(inner, alive);
    };
    lock.unlock();
    if (replaced)
        replaced->cancel();
    link_.core().start_sleep(due - now, continue_with<>(std::move(over), own));
    lock.lock();
}

void consumer_workers::stop()
{
    guard lock{mutex_};
    stop(lock);
}

void consumer_workers::stop(guard& lock)
try {
    stopped_ = true;
    if (!is_broken_)
        return return_held(lock);
    received_ = {};  // A delivery that loses its last handle is released.
    for (auto& each : messages_) each.handle = {};
    cancel_timers(lock);
} catch (std::bad_alloc const&) {
    on_out_of_memory(lock);
}

void consumer_workers::cancel_timers(guard& lock)
{
    std::array const timers{std::exchange(timer_, nullptr), std::exchange(try_watch_, nullptr)};
    lock.unlock();
    for (auto const& each : timers)
        if (each)
            each->cancel();
    lock.lock();
}

/// The consumer ends, and the broker redelivers what is unsettled. `lock` may be held or not.
void consumer_workers::on_out_of_memory(guard& lock)
try {
    if (!lock)
        lock.lock();
    stopped_ = true;
    if (std::exchange(is_broken_, true))
        return;
    net::detail::await_memory();
    failure_ = make_failure(make_error_code(error::out_of_resources),
                            link_.refers_to() + " ended: out of memory");
    link_.core().container().log()->write(log_level::error, "unexpected ends", failure_->text);
    lock.unlock();
    link_.start_stop(default_timeout, nullptr);
    lock.lock();
    stop(lock);
} catch (std::bad_alloc const&) {
    net::detail::terminate_without_memory("ending a consumer");
}

void consumer_workers::return_held(guard& lock)
{
    std::vector<delivery> returned;
    for (auto const& waiting = queue_.held().waiting(); !waiting.empty();) {
        auto const message = waiting.first();
        if (auto d = std::exchange(messages_[message].handle, {}); d && d.settled())
            link_.warn("dropped messages",
                       ", message " + messages_[message].label
                           + ": the consumer has ended, so the presettled message is dropped");
        else if (d)
            returned.push_back(std::move(d));
        queue_.on_lost(message, read_clock());
    }
    if (received_)
        returned.push_back(std::exchange(received_, {}));
    link_.log().flush();
    lock.unlock();
    // With credit left they would come straight back, and a broker counts those that cross the
    // detach.
    if (!returned.empty() && !link_.source().profile().returns_by_detach)
        link_.credit().request(flow_request::set);
    for (auto const& each : returned) give_back(each, return_cause::link_end);
    lock.lock();
    cancel_timers(lock);
}

void consumer_workers::on_ended()
{
    guard lock{mutex_};
    stop(lock);
    for (auto& each : messages_) each.handle = {};  // of coroutines that were destroyed
    lock.unlock();
    link_.completions()->let_go(net::detail::retry_allocation(
        [this] { return std::make_shared<consumer_handler>(std::move(handler_)); }));
}

// ---- one message

/// Disposes of a message that is stale or has expired.
bool consumer_workers::needs_handler(guard& lock, slot message)
{
    auto& d = messages_[message].handle;
    if (is_taken_back(d)) {
        drop(message, read_clock());
        return false;
    }
    delivery_core::of(d).set_unseen(false);
    if (!messages_[message].may_be_skipped || !has_expired(d))
        return true;
    auto const expired = std::exchange(d, {});
    queue_.on_lost(message, read_clock());
    lock.unlock();
    skip_expired(expired);
    lock.lock();
    return false;
}

void consumer_workers::run_function(guard& lock, slot message)
{
    if (is_broken_) [[unlikely]]
        return;
    auto const d = messages_[message].handle;
    lock.unlock();
    std::exception_ptr thrown;
    auto const* const before = std::exchange(consuming, this);
    try {
        std::get<consumer_function>(handler_)(d);
    } catch (...) {
        thrown = std::current_exception();
    }
    consuming = before;
    on_result(lock, message, d, std::move(thrown));
}

/// The coroutine takes over as this worker.
void consumer_workers::spawn_coroutine(guard& lock, lease const& alive, slot first)
{
    lock.unlock();
    spawn_handler(link_.handlers(), *link_.completions(), run_coroutines(alive, first), alive);
    lock.lock();
}

/// A spawn costs ten times as much as a message, so one coroutine handles all that are ready. It
/// ends if a handler may have left work on its executor, which a close would take for a handler.
boost::asio::awaitable<void> consumer_workers::run_coroutines(lease alive, slot first)
{
    auto const stamp = gate::coroutine_stamp();
    slice used{.steps = 1};
    guard lock{mutex_};
    try {
        for (std::optional message{first}; message && !is_broken_;
             message = next_try(lock, alive, used)) {
            auto const d = messages_[*message].handle;
            lock.unlock();
            std::exception_ptr thrown;
            try {
                co_await std::get<consumer_coroutine>(handler_)(d);
            } catch (...) {
                thrown = std::current_exception();
            }
            on_result(lock, *message, d, std::move(thrown));
            used.is_over = gate::coroutine_stamp() != stamp;
        }
    } catch (std::bad_alloc const&) {  // Asio needs memory to call the completion handler.
        on_out_of_memory(lock);
    }
}

void consumer_workers::on_result(guard& lock, slot message, delivery const& d,
                                 std::exception_ptr thrown)
{
    if (link_.handlers()->is_interrupted() && !d.answered()) [[unlikely]] {
        thrown = nullptr;
        return on_interrupted(lock, message);
    }
    if (thrown) {
        std::string cause;
        try {  // Its destructor is the application's code, and runs before the lock is taken.
            std::rethrow_exception(std::exchange(thrown, nullptr));
        } catch (...) {
            cause = what_was_thrown();
        }
        return on_failure(lock, message, d, cause, custody_of(d));
    }
    auto const done = handling_of(d);
    if (done == handling::released)
        return on_failure(lock, message, d, "called release()", custody::released);
    if (done == handling::modified)
        return on_failure(lock, message, d, "called modify()", custody::modified);
    if (done == handling::rolled_back && return_facts_of(d).comes_again())
        return on_failure(lock, message, d, after_rollback, custody_of(d));
    std::ignore = d.try_accept();  // unless the handler has settled it
    if (done != handling::none)
        watch_rollback(d, false);
    lock.lock();
    if (is_broken_) [[unlikely]]
        return;
    auto const now = read_clock();
    messages_[message].handle = {};
    if (done != handling::none)
        watch_transaction(message, d);
    if (done == handling::rejected)
        log_rejection(d, rejection_by_handler(d));
    if (done != handling::none && done != handling::accepted)
        return queue_.on_declined(message, now);
    succeeded_at_ = now;
    if (std::exchange(last_success_tick_, now) != now)
        last_success_ = std::chrono::system_clock::now();
    queue_.on_success(message, now);
}

/// The handler may have returned or thrown only because of that, which is no result.
void consumer_workers::on_interrupted(guard& lock, slot message)
{
    lock.lock();
    if (is_broken_)
        return;
    queue_.on_lost(message, read_clock());
    send_back(lock, message, return_cause::link_end);
}

void consumer_workers::watch_transaction(slot message, delivery const& d)
{
    auto const& transaction = delivery_core::of(d).transaction;
    if (transaction && transaction->result() != transaction_posts::ending::committed)
        undecided_.add(transaction,
                       {source_.identify(d), queue_.history(message), message_label(d)});
}

/// Until the broker has answered the rollback, it can deliver any number of later messages. Their
/// arrival would end the search for the one that comes back.
bool consumer_workers::awaits_rollback() noexcept
{
    if (!failed_in_) [[likely]]
        return false;
    auto const state = failed_in_->state();
    if (state.is_over())
        failed_in_.reset();
    return !state.is_over() && state.result() == transaction_result::failed;
}

/// A drain that reaches the broker before the rollback would not bring the message.
/// @param is_awaited the worker may wait for the rollback, so its answer has to wake the worker
/// @pre the lock is not held
void consumer_workers::watch_rollback(delivery const& d, bool is_awaited)
{
    auto const& transaction = delivery_core::of(d).transaction;
    auto const is_withheld = transaction && source_.peer().withholds_rolled_back;
    if (!transaction || (!is_withheld && !is_awaited))
        return;
    auto rolled_back = [this, is_withheld, watched = lease_] {
        if (auto const alive = watched.lock()) {
            guard lock{mutex_};
            redelivery_is_withheld_ |= is_withheld;
            wake(lock, alive);
        }
    };
    transaction->when_over(
        [over = transaction.get(), queue = link_.completions(), then = std::move(rolled_back)] {
            if (over->result() == transaction_posts::ending::failed)
                queue->post(then);
        });
}

void consumer_workers::on_failure(guard& lock, slot message, delivery const& d,
                                  std::string const& cause, custody where)
{
    auto const identity = source_.identify(d);
    auto label = message_label(d);
    auto const is_awaited = where == custody::rolled_back && queue_.rules().keeps_order();
    watch_rollback(d, is_awaited);
    lock.lock();
    if (is_broken_)
        return;
    if (is_awaited)
        failed_in_ = delivery_core::of(d).transaction;
    ++failed_tries_;
    messages_[message].label = std::move(label);
    messages_[message].is_reported_as_long = false;
    queue_.set_halted(is_paused_ || is_cut_off_ || stopped_);
    queue_.set_prefetched(prefetched());
    auto const verdict = queue_.on_failure(message, identity, where, read_clock());
    log_failure(message, cause, where, verdict);
    if (where == custody::consumed && handling_of(d) == handling::rejected)
        log_rejection(d, rejection_by_handler(d));
    switch (verdict) {
    case failure_verdict::keep: return let_others_pass(message);
    case failure_verdict::reject: return reject(lock, message, cause);
    case failure_verdict::give_back: return send_back(lock, message, return_cause::failure);
    case failure_verdict::gone: messages_[message].handle = {};
    }
}

void consumer_workers::send_back(guard& lock, slot message, return_cause cause)
{
    auto const d = std::exchange(messages_[message].handle, {});
    lock.unlock();
    give_back(d, cause);
    lock.lock();
}

void consumer_workers::reject(guard& lock, slot message, std::string const& cause)
{
    auto const attempts = queue_.history(message).attempts;
    auto const d = std::exchange(messages_[message].handle, {});
    auto const reason = "attempt " + std::to_string(attempts) + ": the handler " + cause;
    log_rejection(d, reason);
    lock.unlock();
    std::ignore =
        d.try_reject({.condition = condition::internal_error, .description = as_utf8(reason)});
    lock.lock();
}

}  // namespace sluice::client::detail

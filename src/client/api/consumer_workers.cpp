// The way of a message through a consumer.
#include "client/api/consumer_workers.hpp"

#include "client/driver/user_values.hpp"
#include "io/memory_limit.hpp"

#include <boost/asio/co_spawn.hpp>

namespace sluice::client::detail {
namespace {

constinit thread_local consumer_workers const* consuming = nullptr;

/// Without a pending receive, nothing reports the end of the link, or its return.
constexpr milliseconds link_check_interval{200};
constexpr char const* after_rollback = "returned, but its transaction was not committed";

consumer_rules rules_of(consumer_options const& o, consumer_source const& source)
{
    auto const is_presettled = o.receiver.snd_settle_mode == sender_settle_mode::settled;
    return {.concurrency = o.concurrency,
            .retry_for = o.retry_for,
            .backoff_max = o.backoff_max,
            .attempts_max = o.attempts_max,
            .ordered_groups = o.ordered_groups,
            .keep_failed = o.keep_failed,
            .probe_interval = o.probe_interval,
            .held_bytes_max = std::min(o.receiver.prefetch_bytes_max, process_memory_limit() / 8),
            .prefetches_one = !o.adaptive_prefetch && o.receiver.credit_window == 1U,
            .broker_limits_unsettled_bytes = source.peer().limits_unsettled_bytes,
            .credit_window = o.receiver.credit_window.value_or(0),
            .ramps = !o.receiver.credit_window
                     && starts_small(source.peer(), is_presettled, o.receiver.source.dynamic),
            .returns_to_head = source.peer().keeps_order_of_released,
            .hold_max = source.hold_max()};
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
      source_{link, options},
      unseen_max_{rules_of(options, source_).unseen_max(fixed_prefetch_)},
      policy_{rules_of(options, source_)},
      log_{link.core().container().log(), link.refers_to()}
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
    policy_.set_paused(paused);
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
    auto const held = policy_.count();
    out.failed_tries = failed_tries_;
    out.running = policy_.running();
    out.retrying = held.retrying;
    out.set_aside = held.set_aside;
    out.waiting_for_group = held.waiting;
    out.held_bytes = policy_.held_bytes();
    out.paused = policy_.is_paused();
    out.stalled = policy_.is_stalled(read_clock()) && !stopped_;
    out.last_success = last_success_;
    try {
        if (held.oldest_failed)
            out.oldest_failed = messages_[*held.oldest_failed].label;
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
    using action = consumer_policy::action;
    while (!stopped_ && !link_.handlers()->is_closed()) {
        auto const now = succeeded_at_ ? *std::exchange(succeeded_at_, {}) : read_clock();
        if (must_yield(used, now)) {
            wake(lock, alive);
            return std::nullopt;
        }
        auto const step = next_step(now);
        update_prefetch(now);
        log_.review(policy_, [this](slot message) { return messages_[message].label; }, now);
        switch (step.what) {
        case action::wait:
        case action::take: rest(lock, alive, step.what == action::take, now); return std::nullopt;
        case action::hold: let_others_pass(step.message); break;
        case action::give_back: send_back(lock, step.message, return_cause::failure); break;
        case action::reject: reject(lock, step.message, step.attempts, "had failed"); break;
        case action::run:
            if (!needs_handler(lock, step.message))
                break;
            if (source_.peer().redelivers_rejected
                && !std::exchange(messages_[step.message].is_watched, true))
                watched_.push_back(step.message);
            if (step.attempts > 0)
                delivery_core::of(messages_[step.message].handle).raise_attempts_to(step.attempts);
            if (policy_.running() < concurrency_)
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
    log_.on_thread_shortage();
    return true;
}

/// @returns `take` only if there is no message
consumer_policy::step consumer_workers::next_step(clock_time now)
{
    using action = consumer_policy::action;
    while (true) {
        policy_.set_cut_off(drop_lost(now));
        if (!undecided_.empty())
            review_transactions(now);
        auto const step = policy_.next(now);
        if (step.what != action::take || receiving_)
            return step;
        auto d = received_ ? std::exchange(received_, {}) : link_.try_receive();
        if (!d)
            return step;
        if (is_taken_back(d))
            continue;
        if (auto const first = admit(std::move(d), now); first.what != action::wait)
            return first;
    }
}

consumer_policy::step consumer_workers::admit(delivery d, clock_time now)
{
    auto const sections = sections_of(d);
    consumer_policy::arrival facts{.size = d.body().size(), .group = sections.properties.group_id};
    if (sections.header.prior_deliveries() > 0)
        expect_early_rejections();
    if (policy_.needs_identity(facts.group.has_value()) && !link_.streamed())
        facts.identity = source_.identify(d, sections);
    auto const step = policy_.on_arrival(facts, now);
    if (step.message >= messages_.size())
        messages_.resize(step.message + 1);
    auto& taken = messages_[step.message];
    taken.handle = std::move(d);
    taken.exempt = exemption::none;
    taken.is_expected_again = false;
    taken.may_be_skipped = skips_expired_ && sections.header.ttl;
    if (step.what != consumer_policy::action::run) {
        taken.label = message_label(taken.handle);
        delivery_core::of(taken.handle).set_unseen(true);
    }
    if (step.what == consumer_policy::action::wait)
        let_others_pass(step.message);
    return step;
}

/// A rejected message can come again before the handler that has rejected it returns.
void consumer_workers::expect_early_rejections()
{
    std::erase_if(watched_, [this](slot message) {
        if (!policy_.is_running(message))
            return std::exchange(messages_[message].is_watched, false);
        auto const& d = messages_[message].handle;
        if (delivery_core::of(d).stated == outcome_kind::rejected
            && !delivery_core::of(d).has_transaction)
            expect_again(message, d);
        return false;
    });
}

void consumer_workers::expect_again(slot message, delivery const& d)
{
    if (!std::exchange(messages_[message].is_expected_again, true))
        policy_.expect_rejected(source_.identify(d, sections_of(d)));
}

void consumer_workers::review_transactions(clock_time now)
{
    undecided_.review([&](undecided_work::item const& each) {
        ++failed_tries_;
        policy_.on_late_rollback(each.identity, each.past, now);
        log_.on_failure(each.label, after_rollback,
                        {.what = failure_verdict::gone,
                         .attempts = each.past.attempts,
                         .failures = each.past.failures + 1},
                        consumer_policy::custody::rolled_back, now);
        redelivery_is_withheld_ = source_.peer().withholds_rolled_back;
    });
}

/// Deliveries become stale in the order of their arrival.
/// @returns whether others wait for their link, which may not get them back
bool consumer_workers::drop_lost(clock_time now)
{
    auto const is_cut_off = [this](delivery const& d) { return d && link_.away() && !d.settled(); };
    for (auto at = policy_.held().begin(); at != policy_.held().end();) {
        auto const message = (at++)->second;
        auto& d = messages_[message].handle;
        if (!d || policy_.is_running(message))
            continue;
        if (!is_taken_back(d))
            return is_cut_off(d) || is_cut_off(received_);
        policy_.on_lost(message, now);
        d = {};
    }
    return is_cut_off(received_);
}

void consumer_workers::let_others_pass(slot message)
{
    auto& held = messages_[message];
    auto const reason = policy_.waits_for_group(message) ? exemption::unseen : exemption::retried;
    if (!policy_.blocks_others(message) && std::exchange(held.exempt, reason) != reason)
        link_.exempt(held.handle, reason, unseen_max_);
}

/// One at a time, because each credit that the redelivery does not use lengthens the line.
void consumer_workers::make_room_for_redelivery()
{
    for (auto const& [arrived, message] : policy_.line())
        if (auto& held = messages_[message]; held.exempt == exemption::none)
            return link_.exempt(held.handle, held.exempt = exemption::unseen, unseen_max_);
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
    auto const held = std::min<std::size_t>(link.unsettled, policy_.held().size());
    return link.unsettled - held + link.credit + link.prefetch;
}

/// A release can count towards a delivery limit, so a pause or a stall causes none. While it
/// probes, the fault may be local, and other instances should get the untried messages.
void consumer_workers::update_prefetch(clock_time now)
{
    auto const keeps = policy_.is_paused() || policy_.is_blocked();
    if (std::exchange(keeps_prefetch_, keeps) != keeps)
        link_.keep_prefetch(keeps);
    auto const most = policy_.prefetch_max(link_.round_trip(), now);
    if (std::exchange(prefetch_max_, most) != most)
        link_.limit_prefetch(most);
    link_.set_free_workers(static_cast<std::uint32_t>(policy_.wanted()));
}

// ---- waiting and stopping

void consumer_workers::rest(guard& lock, lease const& alive, bool wants_message, clock_time now)
{
    auto const has_ended = link_.ended() || link_.core().ended();
    if (source_ended_ || (has_ended && !wants_message)) {
        if (policy_.running() == 0)
            stop(lock);
        return;
    }
    constexpr auto never = clock_time::max();
    auto due = std::min(policy_.deadline(now).value_or(never), log_.deadline().value_or(never));
    if (policy_.is_cut_off() || (!wants_message && policy_.running() == 0))
        due = std::min(due, now + link_check_interval);
    if (wants_message && !receiving_) {
        if (policy_.seeks_redelivery())
            make_room_for_redelivery();
        await_message(lock, alive);
    }
    if (wants_message && !stopped_ && std::exchange(redelivery_is_withheld_, false))
        request_redelivery(lock);
    if (due != never && !has_ended && !stopped_ && (!timer_ || due < timer_due_))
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
    auto const timer = std::exchange(timer_, nullptr);
    lock.unlock();
    if (timer)
        timer->cancel();
    lock.lock();
} catch (std::bad_alloc const&) {
    on_out_of_memory(lock);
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
    struct leftover {
        delivery handle{};
        bool has_failed = false;
    };
    std::vector<leftover> returned;
    for (auto at = policy_.held().begin(); at != policy_.held().end();) {
        auto const message = (at++)->second;
        if (policy_.is_running(message))
            continue;
        if (auto d = std::exchange(messages_[message].handle, {}); d && d.settled())
            log_.on_dropped(messages_[message].label);
        else if (d)
            returned.push_back({std::move(d), policy_.has_failed_here(message)});
        policy_.on_lost(message, {});
    }
    if (received_)
        returned.push_back({std::exchange(received_, {})});
    log_.write_summary();
    auto const timer = std::exchange(timer_, nullptr);
    lock.unlock();
    // With credit left they would come straight back, and a broker counts those that cross the
    // detach.
    if (!returned.empty() && !link_.source().profile().returns_by_detach)
        link_.credit().request(flow_request::set);
    for (auto const& each : returned)
        if (each.has_failed)
            source_.hand_over(each.handle);
        else
            give_back(each.handle, return_cause::link_end);
    if (timer)
        timer->cancel();
    lock.lock();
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
        d = {};
        policy_.on_lost(message, read_clock());
        return false;
    }
    delivery_core::of(d).set_unseen(false);
    if (!messages_[message].may_be_skipped || !has_expired(d))
        return true;
    auto const expired = std::exchange(d, {});
    policy_.on_expired(message, read_clock());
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
    auto const held = gate::hold(link_.handlers(), link_.completions()->get_executor());
    boost::asio::co_spawn(held.executor, run_coroutines(alive, first),
                          [alive, running = held.running](std::exception_ptr const& own_fault) {
                              if (own_fault)
                                  std::rethrow_exception(own_fault);
                          });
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
    using custody = consumer_policy::custody;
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
    if (done == handling::returned)
        return on_failure(lock, message, d, "called release() or modify()", custody::returned);
    if (done == handling::rolled_back && return_facts_of(d).comes_again())
        return on_failure(lock, message, d, after_rollback, custody_of(d));
    std::ignore = d.try_accept();  // unless the handler has settled it
    lock.lock();
    if (is_broken_) [[unlikely]]
        return;
    auto const now = read_clock();
    messages_[message].handle = {};
    if (done != handling::none)
        watch_transaction(message, d);
    if (done == handling::rejected)
        note_rejection(message, d, rejection_by_handler(d));
    if (done != handling::none && done != handling::accepted)
        return policy_.on_declined(message, now);
    succeeded_at_ = now;
    if (std::exchange(last_success_tick_, now) != now)
        last_success_ = std::chrono::system_clock::now();
    policy_.on_success(message, now);
}

void consumer_workers::watch_transaction(slot message, delivery const& d)
{
    auto const& transaction = delivery_core::of(d).transaction;
    if (transaction && transaction->result() != transaction_posts::ending::committed)
        undecided_.add(transaction, {source_.identify(d, sections_of(d)), policy_.history(message),
                                     message_label(d)});
}

void consumer_workers::on_failure(guard& lock, slot message, delivery const& d,
                                  std::string const& cause, consumer_policy::custody where)
{
    using custody = consumer_policy::custody;
    auto identity = source_.identify(d, sections_of(d));
    identity.is_releasable = where == custody::here && source_.is_releasable(d);
    identity.is_counted = delivery_core::of(d).is_counted.load(std::memory_order_relaxed);
    auto const label = message_label(d);
    lock.lock();
    if (is_broken_)
        return;
    auto const now = read_clock();
    ++failed_tries_;
    messages_[message].label = label;
    identity.is_releasable = identity.is_releasable && !stopped_;
    auto const ruling = policy_.on_failure(message, identity, where, now, prefetched());
    log_.on_failure(label, cause, ruling, where, now);
    if (where == custody::rolled_back && source_.peer().withholds_rolled_back)
        redelivery_is_withheld_ = true;
    if (where == custody::consumed && handling_of(d) == handling::rejected)
        note_rejection(message, d, rejection_by_handler(d));
    if (ruling.what == failure_verdict::reject)
        reject(lock, message, ruling.attempts, cause);
    else if (ruling.what == failure_verdict::release)
        send_back(lock, message, source_.sharing_cause());
    else if (ruling.what == failure_verdict::gone)
        messages_[message].handle = {};
    else
        let_others_pass(message);
}

void consumer_workers::send_back(guard& lock, slot message, return_cause cause)
{
    auto const d = std::exchange(messages_[message].handle, {});
    lock.unlock();
    give_back(d, cause);
    lock.lock();
}

void consumer_workers::note_rejection(slot message, delivery const& d, std::string const& cause)
{
    auto const is_redelivered = source_.peer().redelivers_rejected;
    log_.on_rejection(message_label(d), cause, is_redelivered, read_clock());
    if (is_redelivered)
        expect_again(message, d);
}

void consumer_workers::reject(guard& lock, slot message, std::uint64_t attempts,
                              std::string const& cause)
{
    auto const d = std::exchange(messages_[message].handle, {});
    auto const reason = "attempt " + std::to_string(attempts) + ": the handler " + cause;
    note_rejection(message, d, reason);
    lock.unlock();
    std::ignore =
        d.try_reject({.condition = condition::internal_error, .description = as_utf8(reason)});
    lock.lock();
}

}  // namespace sluice::client::detail

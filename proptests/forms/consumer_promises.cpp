#include "forms/consumer_promises.hpp"

namespace sluice::prop::forms {

void consumer_promises::on_start(job& j, client::delivery const& d)
{
    review();
    require(++running_ <= options_.concurrency, "At most `concurrency` handlers run at once");
    met("handlers overlap", running_ > 1);
    met("a handler runs after a cut", world_.cuts() > 0);
    // Each worker can have been on its way to the handler.
    require(!halted_ || (halted_->idle() == 0ms && ++starts_after_halt_ <= options_.concurrency),
            "No handler starts after pause() or stop()", j.id);
    require(!lost_ || lost_->idle() <= slack, "No handler starts after the connection is lost",
            j.id);
    require(!d.stale() || !queue_.is_exact() || halted_, "A handler gets a valid delivery", j.id);
    if (d.stale() && !halted_ && !queue_.has_lost_outcomes)
        require(world_.is_disturbed(), "A stale delivery is not tried again", j.id);
    if (queue_.is_exact()) {
        require(!j.is_running, "One handler at a time has a message", j.id);
        require(j.is_open(), "A message that is done gets no other try", j.id);
    }
    if (options_.skip_expired && j.expires_soon() && !app_.line_fails() && !app_.line_stalls())
        require(j.age.idle() <= j.lifetime + world_.patience(), "An expired message is skipped",
                j.id);
    if (!queue_.is_shared)
        check_order(j);
    if (failed_.contains(j.id) && is_undisturbed())
        check_retry(j, failed_.at(j.id), d);
    ++j.tries;
    ++events_;
    j.is_running = true;
    working_.on_progress();
    review();
}

bool consumer_promises::follows_in_group(job const& j) const
{
    return options_.ordered_groups && !j.group.empty()
           && std::ranges::any_of(queue_.jobs, [&](job const& other) {
                  return other.id < j.id && other.group == j.group && other.is_open();
              });
}

/// A redelivery that arrives during a run of failures counts as a retry.
bool consumer_promises::may_count_as_retry(job const& j) const
{
    auto const is_redelivered = j.prior_deliveries > 0 || j.id < stored_before_a_cut_;
    return j.tries == 0 && is_redelivered && j.id < stored_during_a_run_;
}

std::size_t consumer_promises::counted_as_retries_max() const
{
    return static_cast<std::size_t>(
        std::ranges::count_if(queue_.jobs, [this](job const& j) { return may_count_as_retry(j); }));
}

void consumer_promises::check_order(job const& j)
{
    require(!follows_in_group(j), "A group runs in order, one message at a time", j.id);
    auto const prefetches_one = !options_.adaptive_prefetch && options_.receiver.credit_window == 1;
    if (options_.concurrency > 1 || may_have_set_aside_
        || (has_returned_ && (!prefetches_one || options_.ordered_groups)))
        return;
    for (unsigned id = 0; id < j.id; ++id)
        require(!queue_.jobs[id].is_open() || queue_.jobs[id].expires_soon(),
                "One worker keeps the order until a message is set aside", j.id, " passes ", id);
}

void consumer_promises::check_retry(job const& j, failed_job const& past,
                                    client::delivery const& d) const
{
    met("a message is retried");
    auto const is_local = d.id() == past.delivery;
    auto const is_counted = d.message().header.prior_deliveries() > past.prior_deliveries;
    if (!past.was_returned) {
        require(is_local || past.first_start.elapsed() >= options_.retry_for - 1ms,
                "A message is retried locally", j.id);
        require(!is_counted || !options_.keep_failed,
                "With keep_failed, a failure does not count as a delivery", j.id);
        require(is_local || is_counted, "A failed message is not released", j.id);
    }
    check_backoff(j, past);
}

/// Only the bounds of a backoff. client/consumer.cpp checks how it grows.
void consumer_promises::check_backoff(job const& j, failed_job const& past) const
{
    // With several workers, a redelivery can arrive before the handler that has caused it returns.
    if ((past.returns > 0 && options_.concurrency > 1)
        || (may_have_set_aside_ && !options_.keep_failed))
        return;
    require(past.latest.elapsed() >= 50ms - 1ms, "A retry waits at least 50 ms", "message ", j.id,
            ": ", past.latest.elapsed());
    // backoff_max does not limit the wait after a counted return, nor that for another message.
    if (past.was_ever_counted || failed_.size() > 1 || returns_ > past.returns || has_failed_slowly_
        || !is_unhindered)
        return;
    require(world_.calm(past.latest) <= options_.backoff_max + world_.patience()
                || has_free_worker_.idle() <= world_.patience(),
            "A retry waits at most backoff_max", "message ", j.id, ": ", past.latest.idle());
}

void consumer_promises::on_result(job& j, client::delivery const& d, std::string_view result,
                                  stopwatch const& began)
{
    review();
    j.is_running = false;
    auto const returns = result == "releases" || result == "modifies";
    auto const is_retried = returns || result == "throws" || result == "rolls back";
    if (is_retried || result.ends_with("throws")) {
        ++failed_tries_;
        if (result != "releases" && !run_)
            run_.emplace();
        run_length_ += result != "releases" && j.tries == 1 ? 1 : 0;
        latest_failure_ = {};
        has_failed_slowly_ |= began.elapsed() > 25ms;
    } else if (result != "rejects") {
        ++successes_;
        // Otherwise the consumer may see them in another order.
        if (latest_failure_.idle() > 0ms) {
            run_.reset();
            run_length_ = 0;
        }
    }
    if (is_retried) {
        auto& past = failed_[j.id];
        if (past.failures++ == 0)
            past.first_start = began;
        past.was_returned = result != "throws";
        past.returns += past.was_returned;
        returns_ += past.was_returned;
        past.was_ever_counted |= result == "modifies" || result == "rolls back";
        past.prior_deliveries = d.message().header.prior_deliveries();
        past.delivery = d.id();
        past.latest = {};
        has_returned_ |= past.was_returned;
        if (result == "rolls back" && j.expires_soon())
            may_search_in_vain_ = true;
        if (!returns)
            past.attempts = std::max(past.attempts, past.prior_deliveries) + 1;
        if (options_.attempts_max == 0 || past.attempts < options_.attempts_max)
            return;
        met("attempts_max rejects a message");
        (result == "throws" ? j.is_rejected : j.is_doomed) = true;
    } else {
        (result.starts_with("rejects") ? j.is_rejected : j.has_succeeded) = true;
        // If a cut has lost its outcome, the try counts as failed.
        j.is_doomed |= result.ends_with("throws") && !queue_.is_exact() && options_.attempts_max > 0
                       && std::max(d.message().header.prior_deliveries() + 1, j.tries)
                              >= options_.attempts_max;
    }
    has_settled_and_thrown_ |= !is_retried && result.ends_with("throws");
    if (queue_.is_exact())
        failed_.erase(j.id);
    has_free_worker_ = {};
}

void consumer_promises::on_return()
{
    if (running_-- == options_.concurrency)
        has_free_worker_ = {};
    ++events_;
    review();
}

void consumer_promises::on_halt(bool is_final)
{
    if (!halted_)
        halted_.emplace();
    is_stopped_ |= is_final;
    ++events_;
    review();
}

void consumer_promises::on_resume()
{
    if (is_stopped_)
        return;
    halted_.reset();
    starts_after_halt_ = 0;
    has_free_worker_ = {};
    ++events_;
    review();
}

void consumer_promises::review()
{
    if (app_.is_lost() && !lost_)
        lost_.emplace();
    if (auto const cuts = world_.cuts(); std::exchange(cuts_, cuts) != cuts)
        stored_before_a_cut_ = queue_.jobs.size();
    if (run_)
        stored_during_a_run_ = queue_.jobs.size();
    // A single worker waits at most retry_for between two successes.
    may_have_set_aside_ |= run_ && run_->elapsed() >= options_.retry_for - 1ms;
    auto is_held_up = run_length_ >= 64;
    auto const prefetches_one = !options_.adaptive_prefetch && options_.receiver.credit_window == 1;
    // Such a redelivery holds up the same messages as one that has failed here.
    auto const may_hold_redelivery = counted_as_retries_max() > 0;
    met("a redelivery arrives during a run of failures", may_hold_redelivery);
    is_held_up |= may_hold_redelivery && (prefetches_one || options_.concurrency == 1);
    // With a prefetch of 1, messages wait a second for one that was rolled back.
    is_held_up |= prefetches_one && options_.concurrency == 1 && may_search_in_vain_;
    // If a cut has lost that outcome, the only worker waits for the message's retry.
    is_held_up |= has_settled_and_thrown_ && !queue_.is_exact() && options_.concurrency == 1;
    for (auto const& [id, past] : failed_) {
        may_have_set_aside_ |= past.first.elapsed() >= options_.retry_for - 1ms;
        // If a cut has lost its outcome, it comes back as a new message.
        auto const is_set_aside = queue_.jobs[id].is_open()
                                  && past.first.idle() - past.latest.idle() >= options_.retry_for;
        is_held_up |=
            past.returns > 0 || prefetches_one || (options_.concurrency == 1 && !is_set_aside);
    }
    auto const workers =
        options_.adaptive_prefetch
            ? options_.concurrency
            : std::min<std::size_t>(options_.concurrency, *options_.receiver.credit_window);
    auto const is_new = [this](job const& j) {
        return j.is_stored && j.tries == 0 && !may_count_as_retry(j) && !j.expires_soon()
               && !follows_in_group(j);
    };
    auto const is_due = !halted_ && !lost_ && is_unhindered && !queue_.is_shared
                        && !queue_.has_lost_outcomes && running_ < workers && !is_held_up
                        && (queue_.is_exact() || !options_.ordered_groups)
                        && std::ranges::any_of(queue_.jobs, is_new);
    // Each message that waits for its group or has expired can take a round trip to get past.
    working_.set_due(is_due, options_.ordered_groups || options_.skip_expired
                                 ? world_.round_trip() * std::ssize(queue_.jobs)
                                 : 0ms);
}

void consumer_promises::check_status(client::consumer const& of) const
{
    auto const before = events_;
    rest(2ms);
    auto const status = of.status();
    rest(2ms);
    require(status.modified == 0 || is_stopped_ || has_returned_ || options_.skip_expired
                || !options_.keep_failed || !queue_.is_exact(),
            "With keep_failed, a consumer returns no message as failed");
    if (events_ != before || is_stopped_ || !is_undisturbed()
        || std::ranges::any_of(queue_.jobs, &job::expires_soon))
        return;
    constexpr auto promise = "status() agrees with what the handlers have done";
    require(status.running == running_, promise, "running: ", status.running);
    require(status.paused == halted_.has_value(), promise, "paused");
    if (running_ > 0)
        return;
    require(status.failed_tries == failed_tries_, promise, "failed_tries: ", status.failed_tries);
    require(status.last_success.has_value() == (successes_ > 0), promise, "last_success");
    auto const held = status.retrying + status.set_aside;
    require((status.held_bytes > 0) == (held + status.waiting_for_group > 0) || has_returned_
                || halted_,
            promise, "held_bytes");
    auto const is_away = [](auto const& each) { return each.second.returns > 0; };
    if (may_have_set_aside_ || std::ranges::any_of(failed_, is_away)
        || std::ranges::any_of(queue_.jobs, &job::is_doomed))
        return;
    if (!failed_.empty() && failed_.begin()->second.first.elapsed() + 1s >= options_.retry_for)
        return;
    auto const failed_max = failed_.size() + counted_as_retries_max();
    require(held >= failed_.size() && held <= failed_max, promise, "retrying: ", status.retrying,
            ", set_aside: ", status.set_aside);
    require(status.oldest_failed.empty() ? failed_.empty() : failed_max > 0, promise,
            "oldest_failed: ", status.oldest_failed);
}

}  // namespace sluice::prop::forms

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

/// After a return of its own, a slowed consumer can take an earlier delivery for another's return.
bool consumer_promises::may_have_failed_elsewhere(job const& j) const
{
    return j.id < stored_while_slowed_ && j.prior_deliveries > 0;
}

/// If it has failed elsewhere, that time began with its arrival.
bool consumer_promises::may_be_past_retry_for(job const& j) const
{
    auto const is_over = [this](stopwatch const& since) {
        return since.elapsed() >= options_.retry_for - 1ms;
    };
    return is_over(failed_.at(j.id).first)
           || (first_return_ && may_have_failed_elsewhere(j) && is_over(*first_return_));
}

std::size_t consumer_promises::failed_elsewhere_max() const
{
    return static_cast<std::size_t>(std::ranges::count_if(queue_.jobs, [this](job const& j) {
        return j.tries == 0 && may_have_failed_elsewhere(j);
    }));
}

void consumer_promises::check_order(job const& j)
{
    require(!follows_in_group(j), "A group runs in order, one message at a time", j.id);
    auto const prefetches_one = !options_.adaptive_prefetch && options_.receiver.credit_window == 1;
    if (options_.concurrency > 1 || may_have_set_aside_
        || (has_returned_ && (!prefetches_one || options_.ordered_groups)))
        return;
    // Messages that have waited for one that stayed away do not wait for each other's rollbacks.
    if (std::exchange(may_stay_away_, std::nullopt).value_or(j.id) != j.id)
        stored_while_away_ = queue_.jobs.size();
    for (unsigned id = 0; id < j.id; ++id) {
        auto const& passed = queue_.jobs[id];
        if (!passed.is_open() || passed.expires_soon())
            continue;
        require(id < stored_while_away_, "One worker keeps the order until a message is set aside",
                j.id, " passes ", id);
        met("excused: order behind an expiring message's rollback");
        if (options_.ordered_groups)  // Newer messages can wait behind it in its group.
            stored_while_away_ = queue_.jobs.size();
    }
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
        auto const is_kept = options_.receiver.release_surplus == client::surplus_release::never
                             || !j.group.empty() || j.lifetime > 0ms;
        require(is_local || is_counted || !is_kept,
                "A message with a group or an expiry is never released, nor any with `never`",
                j.id);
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
    // One try is due at the end of retry_for, however soon that is.
    if (past.was_returned || !may_be_past_retry_for(j))
        require(past.latest.elapsed() >= 50ms - 1ms, "A retry waits at least 50 ms", "message ",
                j.id, ": ", past.latest.elapsed());
    if (past.returns == 0 && past.first.idle() - past.latest.idle() >= options_.retry_for)
        require(past.latest.elapsed() >= options_.backoff_max - 1ms,
                "A message that is set aside waits backoff_max", "message ", j.id, ": ",
                past.latest.elapsed());
    // backoff_max does not limit the wait after a counted return, nor that for another message.
    if (past.was_ever_counted || failed_.size() > 1 || returns_ > past.returns || has_failed_slowly_
        || !is_unhindered)
        return;
    auto const intake_pause = past.was_returned && may_be_slowed() ? options_.probe_interval : 0ms;
    met("excused: a returned message may wait one intake pause", intake_pause > 0ms);
    auto const most = std::max(options_.backoff_max, intake_pause);
    // The last tries of different messages are spaced out too.
    auto const follows_last_try = given_up_ && world_.calm(*given_up_) <= most + world_.patience();
    require(world_.calm(past.latest) <= most + world_.patience() || follows_last_try
                || has_free_worker_.idle()
                       <= intake_pause + world_.patience() + options_.backoff_max / 10,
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
        failures_in_a_row_ += returns || result == "rolls back"       ? 64U
                              : failed_.contains(j.id) && j.is_open() ? 0U
                                                                      : 1U;
        if (!returns)
            outage_[j.id] = {};
        latest_failure_ = {};
        has_failed_slowly_ |= began.elapsed() > 25ms;
    } else if (result != "rejects") {
        ++successes_;
        given_up_in_a_row_ = 0;
        std::erase_if(outage_,
                      [this](auto const& each) { return each.second.idle() > world_.patience(); });
        if (latest_failure_.idle() > 0ms)  // Otherwise the consumer may see them in another order.
            failures_in_a_row_ = 0;
    }
    if (is_retried) {
        auto& past = failed_[j.id];
        if (past.failures++ == 0)
            past.first_start = began;
        past.was_returned = result != "throws";
        past.returns += past.was_returned;
        returns_ += past.was_returned;
        if (past.was_returned && !first_return_)
            first_return_.emplace();
        past.was_ever_counted |= result == "modifies" || result == "rolls back";
        past.prior_deliveries = d.message().header.prior_deliveries();
        past.delivery = d.id();
        past.latest = {};
        has_returned_ |= returns || (past.was_returned && app_.line_stalls());
        if (past.was_returned && j.expires_soon())
            may_stay_away_ = j.id;
        may_have_set_aside_ |=
            past.was_returned
            && past.first.elapsed() + 50ms * (1 << 2 * std::min(past.returns, 6U))
                   >= options_.retry_for;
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
    if (j.is_rejected || j.is_doomed)
        given_up_.emplace();
    has_settled_and_thrown_ |= !is_retried && result.ends_with("throws");
    may_have_set_aside_ |=
        (j.is_rejected || j.is_doomed || result.ends_with("throws")) && ++given_up_in_a_row_ >= 5;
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
    if (first_return_ && may_be_slowed())
        stored_while_slowed_ = queue_.jobs.size();
    may_have_set_aside_ |= first_return_ && first_return_->elapsed() >= options_.retry_for - 1ms
                           && failed_elsewhere_max() > 0;
    auto is_held_up = failed_elsewhere_max() > 0;
    met("excused: a slowed consumer may hold a redelivered message", is_held_up);
    // If a cut has lost that outcome, the only worker waits for the message's retry.
    is_held_up |= has_settled_and_thrown_ && !queue_.is_exact() && options_.concurrency == 1;
    for (auto const& [id, past] : failed_) {
        may_have_set_aside_ |= may_be_past_retry_for(queue_.jobs[id]);
        // If a cut has lost its outcome, it comes back as a new message.
        auto const is_set_aside = queue_.jobs[id].is_open()
                                  && past.first.idle() - past.latest.idle() >= options_.retry_for;
        is_held_up |= past.returns > 0 || (options_.concurrency == 1 && !is_set_aside);
    }
    auto const workers =
        options_.adaptive_prefetch
            ? options_.concurrency
            : std::min<std::size_t>(options_.concurrency, *options_.receiver.credit_window);
    auto const is_new = [this](job const& j) {
        return j.is_stored && j.tries == 0 && !j.expires_soon() && !follows_in_group(j);
    };
    auto const is_due = !halted_ && !lost_ && is_unhindered && !queue_.is_shared
                        && !queue_.has_lost_outcomes && running_ < workers && !is_held_up
                        && failures_in_a_row_ < 2 && (queue_.is_exact() || !options_.ordered_groups)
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
                || failures_in_a_row_ >= 64 || halted_,
            promise, "held_bytes");
    auto const is_away = [](auto const& each) { return each.second.returns > 0; };
    if (may_have_set_aside_ || std::ranges::any_of(failed_, is_away)
        || std::ranges::any_of(queue_.jobs, &job::is_doomed))
        return;
    if (!failed_.empty() && failed_.begin()->second.first.elapsed() + 1s >= options_.retry_for)
        return;
    auto const failed_max = failed_.size() + failed_elsewhere_max();
    require(held >= failed_.size() && held <= failed_max, promise, "retrying: ", status.retrying,
            ", set_aside: ", status.set_aside);
    require(status.oldest_failed.empty() ? held == 0 : failed_max > 0, promise,
            "oldest_failed: ", status.oldest_failed);
}

}  // namespace sluice::prop::forms

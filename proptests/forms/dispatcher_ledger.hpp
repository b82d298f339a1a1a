// What guides/dispatcher.md says about each message after each call of a program.
#pragma once

#include "forms/world.hpp"

#include <sluice/dispatch/options.hpp>

#include <algorithm>
#include <deque>

namespace sluice::prop::forms::dispatchers {

enum class stage {
    due,        ///< in its queue, or prefetched
    delivered,  ///< and not acknowledged
    failed,     ///< goes back after the next commit
    enlisted,   ///< the program has settled it in the transaction
    gone,
};

/// One queue and its consumer.
struct source {
    std::string queue;
    dispatch::consumer_options options{};
    bool listens = true;
    bool presettled = false;
    bool is_registered = true;
    bool has_returned = false;  ///< messages that local redelivery could not keep
    std::size_t waiting = 0;    ///< at the last rest
    milliseconds pause{};
    microseconds paused_until{};
    bool may_pause_less = false;  ///< it was unregistered during a call that has failed

    bool is_local() const { return options.redeliver == dispatch::redelivery::local; }
    bool may_hold_back() const { return is_local() && has_returned; }
};

struct entry {
    source* from = nullptr;
    stage at = stage::due;
    unsigned failures = 0;
    milliseconds pause{};  ///< after its latest failure; 0 if the dispatcher may have lost count
    bool has_failed = false;
    bool has_exact_count = true;
    bool is_overtaken = false;
    bool is_seen = false;
    std::size_t behind = 0;  ///< prefetched messages that come before it
};

/// The running call of a listener.
struct listener_call {
    source* of = nullptr;
    entry* message = nullptr;  ///< null once it is settled, returned or lost
    entry* delivered = nullptr;
    bool is_settled = false;
    bool is_unfinished = false;  ///< no request has covered its message
    bool has_posted = false;
    bool has_rolled_back = false;
};

struct ledger {
    dispatch::dispatcher_options options;
    std::deque<source> sources{};
    std::deque<entry> messages{};  ///< by id
    listener_call call{};
    std::vector<unsigned> posted{};
    std::vector<unsigned> published{};
    std::size_t deliveries = 0;  ///< in this transaction
    bool others_have_posted = false;
    bool is_lost = false;  ///< the transaction, with work in it
    bool is_refused = false;
    bool has_outside_work = false;   ///< a send or receive() of code outside the listeners
    bool lost_outside_work = false;  ///< by a listener's exception, since that code's last request
    /// The guide does not say whether a settled or stale message counts as work of a transaction.
    bool has_remains = false;
    bool has_failed_retry = false;
    microseconds last_listener_end{};

    bool transacted() const { return options.mode == dispatch::acknowledge::transacted; }
    std::size_t count(stage at, source const* of = nullptr) const
    {
        std::size_t found = 0;
        for (auto const& m : messages) found += m.at == at && (!of || m.from == of);
        return found;
    }
    std::size_t unacknowledged(source const* of = nullptr) const
    {
        return count(stage::delivered, of) + count(stage::failed, of);
    }
    std::size_t kept(source const& s) const
    {
        std::size_t found = 0;
        for (auto const& m : messages)
            found += m.from == &s && s.is_local() && m.is_seen && m.at == stage::due;
        return found;
    }
    bool has_work() const
    {
        return unacknowledged() > 0 || call.is_unfinished || call.has_posted || others_have_posted;
    }
    bool may_be_full() const { return transacted() && deliveries >= options.delivered_max; }

    void on_delivery(source& to, message const& content)
    {
        auto const id = id_of(content);
        auto const failures = content.header.delivery_count.value_or(0);
        note(to.queue, " delivers ", id, " with delivery-count ", failures);
        auto& m = messages.at(id);
        require(m.from == &to && to.is_registered, "A message goes to its registered consumer");
        require(m.at == stage::due, "Only a returned message comes again");
        require(
            m.has_exact_count ? failures == m.failures : failures >= m.failures,
            "A seen message returns as a failure, and an unseen or kept one counts no delivery");
        require(m.behind == 0, "The prefetch overtakes a message whose listener has thrown");
        for (unsigned i = 0; i < messages.size(); ++i) {
            auto& other = messages[i];
            if (other.from != &to)
                continue;
            require(i >= id || other.at != stage::due || other.is_overtaken || m.is_overtaken,
                    "Messages come in order, also after a rollback", i, " is due");
            other.behind -= other.behind > 0;
        }
        m.failures = failures;
        m.is_seen = true;
        m.has_exact_count = m.has_exact_count || !to.is_local();
        auto const is_accepted = !to.listens && options.mode == dispatch::acknowledge::automatic;
        m.at = to.presettled || is_accepted ? stage::gone : stage::delivered;
        ++deliveries;
        has_outside_work |= !to.listens;
        if (to.listens)
            call = {.of = &to,
                    .message = to.presettled ? nullptr : &m,
                    .delivered = &m,
                    .is_settled = to.presettled,
                    .is_unfinished = true};
    }

    void on_settled(bool in_transaction)
    {
        auto& m = *std::exchange(call.message, nullptr);
        m.at = in_transaction ? stage::enlisted : stage::gone;
        call.is_settled = true;
        call.has_posted |= in_transaction;
    }

    void on_listener_end(bool threw)
    {
        auto& s = *call.of;
        auto& m = *call.delivered;
        auto const rolls_back = call.has_rolled_back || (threw && options.rollback_on_exception);
        auto const pauses = s.is_registered
                            && (call.has_rolled_back || (threw && !call.is_settled)
                                || (rolls_back && m.at == stage::enlisted));
        s.pause = pauses ? doubled(s.pause) : 0ms;
        auto const is_retried = pauses && rolls_back && m.at != stage::gone && !s.may_pause_less;
        m.pause = is_retried ? doubled(m.pause) : 0ms;
        has_failed_retry |= pauses && m.has_failed;
        m.has_failed |= threw || call.has_rolled_back;
        last_listener_end = now();
        s.paused_until = now() + std::max(s.pause, m.pause);
        s.may_pause_less &= pauses;
        met("three failures in a row", s.pause > 20ms);
        if (threw)
            on_exception();
        else if (call.message && options.mode == dispatch::acknowledge::automatic)
            call.message->at = stage::gone;
        has_remains |= call.is_unfinished && !call.message;
        others_have_posted |= call.has_posted;
        call = {};
    }

    /// Failed retries have a share of the time, which can lengthen every pause.
    microseconds resumes_by(source const& s) const
    {
        return s.pause > 0ms && has_failed_retry ? last_listener_end + options.failure_backoff_max
                                                 : s.paused_until;
    }

    /// A commit or rollback from outside the listeners begins.
    void on_outside_request()
    {
        met("an exception has discarded work of another thread", lost_outside_work);
        is_lost |= std::exchange(lost_outside_work, false);
    }

    /// Also acknowledge().
    void on_commit()
    {
        met("a commit follows a failure in its batch", count(stage::failed) > 0);
        for (auto& m : messages) {
            if (m.at == stage::failed)
                return_alone(m);
            else if (m.at != stage::due)
                m.at = stage::gone;
        }
        published.insert(published.end(), posted.begin(), posted.end());
        call.is_settled |= call.message != nullptr;
        begin_transaction();
    }

    void on_rollback()
    {
        met("a rollback of several messages", unacknowledged() > 1);
        for (auto& m : messages) {
            if (m.at == stage::enlisted) {
                m.at = stage::due;
                m.has_exact_count = false;
                m.pause = {};
                m.from->has_returned = true;
            } else if (m.at == stage::delivered || m.at == stage::failed) {
                return_seen(m);
            }
            m.behind = 0;
            m.is_overtaken &= m.from->may_hold_back();
        }
        begin_transaction();
    }

    /// The broker decides whether an accept that it rolls back counts as a delivery.
    void on_failed_commit()
    {
        for (auto& m : messages)
            if (m.at == stage::delivered)
                m.at = stage::enlisted;
        on_rollback();
    }

    void on_unregistered(source& s)
    {
        s.is_registered = false;
        s.has_returned = true;
        s.pause = {};
        s.paused_until = {};
        s.may_pause_less = call.of == &s;
        for (auto& m : messages)
            if (m.from == &s) {
                m.has_exact_count &= !s.is_local();
                m.pause = {};
                m.behind = 0;
            }
    }

    void on_cut(bool keeps_links)
    {
        is_lost |= transacted() && has_work();
        for (auto& m : messages) m.pause = {};
        met("a cut with unacknowledged messages", unacknowledged() > 0);
        if (keeps_links)
            return;
        has_remains |= unacknowledged() > 0;
        call.message = nullptr;
        for (auto& m : messages)
            if (m.at != stage::gone)
                m = {.from = m.from,
                     .failures = m.failures,
                     .has_failed = m.has_failed,
                     .has_exact_count = false};
    }

private:
    milliseconds doubled(milliseconds pause) const
    {
        return std::min(std::max(2 * pause, 10ms), options.failure_backoff_max);
    }
    /// The table of "Failing listeners".
    void on_exception()
    {
        if (options.rollback_on_exception)
            return has_work() || is_lost ? roll_back_unasked() : void();
        if (!call.message)
            return;
        auto const is_only_message = unacknowledged() == 1;
        auto const is_only_work = is_only_message && !others_have_posted;
        if (is_only_work ? is_lost : call.has_posted)
            return roll_back_unasked();
        if (transacted() && !(call.has_posted ? is_only_work : is_only_message)) {
            call.message->at = stage::failed;
            return;
        }
        return_alone(*call.message);
        met("the sends of a failed call are discarded", call.has_posted);
        if (call.has_posted)
            begin_transaction();
    }
    void roll_back_unasked()
    {
        lost_outside_work |= transacted() && has_outside_work;
        on_rollback();
    }
    static void return_seen(entry& m)
    {
        m.at = stage::due;
        m.failures += m.from->options.modified_offered && !m.from->is_local();
    }
    static void return_alone(entry& m)
    {
        return_seen(m);
        m.is_overtaken = true;
        m.behind = m.from->waiting;
    }
    void begin_transaction()
    {
        posted.clear();
        deliveries = 0;
        call.message = nullptr;
        call.is_unfinished = call.has_posted = false;
        others_have_posted = has_outside_work = is_lost = is_refused = has_remains = false;
    }
};

}  // namespace sluice::prop::forms::dispatchers

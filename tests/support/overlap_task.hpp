// Runs the steps of one task through the public interface, and judges the result of each call.
#pragma once

#include "overlap_program.hpp"
#include "overlap_stage.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <functional>

namespace sluice::test::overlap {

/// A step waits while the handle that it needs is being opened, and is skipped if there is none.
class task_runner {
public:
    task_runner(stage& on, task plan, unsigned number, session_use& links, session_use& control)
        : on_{on}, plan_{std::move(plan)}, number_{number}, links_{links}, control_{control}
    {
        plan_.steps.insert(plan_.steps.begin(), {.what = operation::open_sender});
    }

    void advance()
    {
        for (; next_ < plan_.steps.size() && !must_wait(plan_.steps[next_].what); ++next_) {
            perform(plan_.steps[next_]);
            cancel_due_calls();
        }
    }
    void cancel_due_calls()
    {
        for (auto& c : calls_)
            if (c.completions == 0 && c.cancel_at <= on_.ticks) {
                c.cancel_at = no_tick;
                c.signal.emit(boost::asio::cancellation_type::terminal);
            }
    }
    bool is_done() const { return next_ == plan_.steps.size() && pending().empty(); }
    /// A line for each call that has not completed.
    std::string pending() const
    {
        std::string text;
        for (auto const& c : calls_)
            if (c.completions == 0)
                text += "progress: " + c.name + " does not complete\n";
        return text;
    }
    void drop_handles()
    {
        next_ = plan_.steps.size();
        held_.clear();
        receiver_ = {};
        sender_ = {};
        transaction_ = {};
    }

private:
    using error_code = client::error_code;
    /// Whether a call may fail in this way, although it has not given up and its session lives.
    using excuse = std::function<bool(error_code)>;
    static constexpr unsigned no_tick = ~0U;

    struct call {
        std::string name;
        step made;
        milliseconds started{};  // without stalls
        unsigned cancel_at = no_tick;
        boost::asio::cancellation_signal signal;
        int completions = 0;
    };
    struct link_use {
        bool may_fail = false;  // the task has closed it, or given it a short timeout
    };
    struct transaction_use : transaction_claim {
        client::send_options posting;
        std::vector<link_use const*> receivers;
        bool has_ended = false;
        bool has_failed_part = false;
        int pending_sends = 0;
    };
    struct held_delivery {
        client::delivery handle;
        message_claim* claim;
        link_use const* from;
    };

    static bool is(error_code code, error which) { return code == net::to_boost(which); }
    std::string name() const { return "task " + std::to_string(number_); }
    bool is_pending(operation what) const
    {
        return std::ranges::any_of(
            calls_, [&](call const& c) { return c.made.what == what && c.completions == 0; });
    }
    bool must_wait(operation what) const
    {
        using enum operation;
        if (on_.ticks < paused_until_
            || (!calls_.empty() && calls_.back().made.awaits && calls_.back().completions == 0))
            return true;
        switch (what) {
        case open_receiver:
            return is_pending(open_receiver) || (plan_.has_link_name() && is_pending(receive));
        case receive:
        case stop_receiver:
        case close_receiver:
        case drop_receiver: return is_pending(open_receiver);
        case open_sender:
        case send:
        case close_sender:
        case drop_sender: return is_pending(open_sender);
        case post: return is_pending(open_sender) || is_pending(begin);
        case accept:
        case release: return is_pending(receive);
        case accept_in_transaction:
        case release_in_transaction: return is_pending(receive) || is_pending(begin);
        case begin:
        case commit:
        case rollback:
        case drop_transaction: return is_pending(begin);
        default: return false;
        }
    }

    // ---- calls

    static bool times_out(step const& s)
    {
        return s.gives_up == giving_up::times_out
               && (s.what <= operation::receive || s.what == operation::stop_receiver);
    }
    milliseconds timeout_of(step const& s) const
    {
        return times_out(s) ? milliseconds{1} + s.ticks * on_.settings.tick : on_.settings.timeout;
    }
    static bool met_deleted_subscription(auto const&) { return false; }
    bool met_deleted_subscription(client::receiver const& refused) const
    {
        auto const why = refused ? refused.error() : nullptr;
        return on_.settings.deletes_subscriptions_during_attach
               && plan_.source == source_kind::shared && why
               && why->error.condition == "amqp:resource-deleted";
    }
    /// The completion handler of a new call.
    template <class... Results, class Then>
    auto start(step const& s, excuse may_fail, Then then)
    {
        auto& c = calls_.emplace_back();
        c.name = name() + ": " + text_of(s);
        c.made = s;
        c.started = on_.now() - on_.stalled;
        if (s.gives_up != giving_up::never && !times_out(s))
            c.cancel_at = on_.ticks + s.ticks;
        on_.note(c.name);
        std::function<void(error_code, Results...)> done = [=, this, &c](error_code code,
                                                                         Results... results) {
            judge(c, code, [&](error_code why) {
                return may_fail(why) || (met_deleted_subscription(results) || ...);
            });
            then(code, results...);
        };
        return boost::asio::bind_cancellation_slot(
            c.signal.slot(), boost::asio::bind_executor(on_.handlers, std::move(done)));
    }
    auto start(step const& s, excuse may_fail)
    {
        return start<>(s, std::move(may_fail), [](error_code) {});
    }
    void judge(call& c, error_code code, excuse const& may_fail)
    {
        on_.note(c.name + " -> " + (code ? code.message() : "done"));
        if (++c.completions > 1)
            on_.faults += "truth: " + c.name + " completes twice\n";
        if (on_.now() - on_.stalled - c.started > on_.settings.slow)
            on_.faults += "progress: " + c.name + " waits for a timer\n";
        else if (code && c.made.gives_up == giving_up::never && !links_.is_gone()
                 && !may_fail(code))
            on_.faults += "isolation: " + c.name + " fails: " + code.message() + '\n';
    }
    bool may_lose_transactions() const { return control_.is_gone() || control_.on->is_disturbed; }
    /// For a call that has its session's timeout.
    excuse session_excuse(std::function<bool()> also = [] { return false; }) const
    {
        return [=, this, since = on_.now()](error_code code) {
            auto const was_slow = on_.now() - since > stage::hasty_timeout * 9 / 10;
            return may_lose_transactions() || also()
                   || (on_.is_hasty && (was_slow || is(code, error::timed_out)));
        };
    }

    void perform(step const& s)
    {
        using enum operation;
        if (!is_call(s.what))
            on_.note(name() + ": " + text_of(s));
        switch (s.what) {
        case open_receiver: return start_receiver(s);
        case open_sender: return start_sender(s);
        case send:
        case post: return start_send(s);
        case receive: return start_receive(s);
        case begin: return start_transaction(s);
        case commit:
        case rollback: return discharge(s);
        case stop_receiver:
        case close_receiver: return end_receiver(s);
        case close_sender: return end_sender(s);
        case end_session:
            links_.is_ended = true;
            return links_.handle.async_end(start<>(
                s, {}, [this](error_code code) { links_.on->has_given_up_end |= code.failed(); }));
        case close_connection:
            links_.on->is_closed = true;
            return links_.on->handle.async_close(start(s, {}));
        case accept:
        case release:
        case accept_in_transaction:
        case release_in_transaction: return settle(s.what);
        case drop_receiver: receiver_ = {}; return;
        case drop_sender: sender_ = {}; return;
        case drop_transaction: return forget_transaction();
        case pause: paused_until_ = on_.ticks + s.ticks; return;
        default: return disturb(s);
        }
    }
    void disturb(step const& s)
    {
        if (s.what == operation::publish)
            return on_.publisher.async_send(
                on_.message_for(on_.topic, on_.messages.add({.is_queued = false})),
                [](error_code, client::outcome const&) {});
        if (s.what == operation::stall) {  // An answer can arrive just as its call times out.
            auto const duration = stage::hasty_timeout * 23 / 20 - s.ticks * milliseconds{8};
            on_.stalled_until = std::max(on_.stalled_until, on_.now() + duration);
            return on_.other_end.stall(plan_.connection, duration);
        }
        control_.on->is_disturbed = true;
        s.what == operation::close_control_links
            ? on_.other_end.close_control_link(plan_.connection)
            : on_.other_end.expire_transactions(plan_.connection);
    }

    // ---- receiving

    std::string const& source() const { return plan_.subscribes() ? on_.topic : on_.jobs; }
    client::receiver_options receiver_options() const
    {
        auto const own = "reader" + std::to_string(number_);
        client::receiver_options o;
        o.credit_window = plan_.prefetch;
        switch (plan_.source) {
        case source_kind::plain_name: break;
        case source_kind::named_link: o.name = own; break;
        case source_kind::queue: o.source.capabilities = {"queue"}; break;
        case source_kind::plain: return client::subscribe({}, o);
        case source_kind::shared:
            return client::subscribe({.name = "pool", .shared = true, .receiver_number = number_},
                                     o);
        case source_kind::durable: return client::subscribe({.name = own, .durable = true}, o);
        }
        return o;
    }
    void start_receiver(step const& s)
    {
        if (plan_.has_link_name()) {  // The name is in use while the task needs the old receiver.
            if (transaction_ && !transactions_.back().receivers.empty())
                return;
            held_.clear();
        }
        receiver_ = {};
        auto options = receiver_options();
        options.timeout = timeout_of(s);
        auto const may_fail = [this](error_code) {
            return plan_.source == source_kind::shared
                   && on_.settings.refuses_reopened_subscriptions;
        };
        links_.handle.async_open_receiver(
            source(), options,
            start<client::receiver>(s, may_fail, [this, s](error_code code, auto const& opened) {
                receiver_ = code ? client::receiver{} : opened;
                receivers_.push_back({.may_fail = times_out(s)});
            }));
    }
    /// Other tasks compete for the messages, so it may find none.
    void start_receive(step const& s)
    {
        if (!receiver_)
            return;
        auto const* const from = &receivers_.back();
        auto const may_fail = [this, from](error_code code) {
            auto const is_dropped = !receiver_ || from != &receivers_.back();
            return from->may_fail || is_dropped || is(code, error::timed_out);
        };
        receiver_.async_receive(
            std::min(timeout_of(s), 20 * on_.settings.tick),
            start<client::delivery>(s, may_fail, [this, from](error_code code, auto const& d) {
                if (code)
                    return;
                on_.note(name() + " has message " + d.message().body_text().value());
                auto& claim = on_.on_received(d);
                if (!from->may_fail)  // A stop would wait for it.
                    held_.push_back({d, &claim, from});
            }));
    }
    void settle(operation how)
    {
        auto const is_transacted = how > operation::release;
        if (held_.empty() || (is_transacted && !transaction_))
            return;
        auto const d = held_.front();
        held_.pop_front();
        try {
            if (how == operation::accept_in_transaction) {
                transaction_.accept(d.handle);
                d.claim->accepted_in.push_back(&transactions_.back());
            } else if (is_transacted) {
                transaction_.release(d.handle);
            } else {
                d.claim->is_accepted |= how == operation::accept;
                return how == operation::accept ? d.handle.accept() : d.handle.release();
            }
            transactions_.back().receivers.push_back(d.from);
        } catch (boost::system::system_error const& e) {
            if (!d.from->may_fail && !links_.is_gone() && !may_lose_transactions())
                on_.faults += "isolation: " + name() + " cannot settle: " + e.what() + '\n';
        }
    }
    void end_receiver(step const& s)
    {
        if (!receiver_)
            return;
        auto const was_hasty = std::exchange(receivers_.back().may_fail, true);
        auto done = start(s, [was_hasty](error_code) { return was_hasty; });
        auto const ending = std::exchange(receiver_, {});
        if (s.what == operation::close_receiver)
            return ending.async_close(std::move(done));
        ending.async_stop(timeout_of(s), std::move(done));
        held_.clear();
    }

    // ---- sending

    void start_sender(step const& s)
    {
        sender_ = {};
        client::sender_options options;
        options.timeout = timeout_of(s);
        options.require_accepted = true;
        if (plan_.sends == route::to_source && plan_.subscribes())
            options.target.capabilities = {"topic"};
        auto const then = [this, s](error_code code, auto const& opened) {
            sender_ = code ? client::sender{} : opened;
            senders_.push_back({.may_fail = times_out(s)});
        };
        links_.handle.async_open_sender(plan_.sends == route::anonymous ? "" : target(), options,
                                        start<client::sender>(
                                            s, [](error_code) { return false; }, then));
    }
    std::string const& target() const
    {
        return plan_.sends == route::to_source ? source() : on_.output;
    }
    void start_send(step const& s)
    {
        if (!sender_ || (s.what == operation::post && transactions_.empty()))
            return;
        auto* const in = s.what == operation::post ? &transactions_.back() : nullptr;
        auto const number = on_.messages.add({.is_queued = target() != on_.topic, .posted_in = in});
        auto options = in ? in->posting : client::send_options{};
        if (times_out(s))
            options.total_timeout = timeout_of(s);
        if (in)
            ++in->pending_sends;
        auto const may_fail = [this, in, to = &senders_.back()](error_code code) {
            auto const is_late =
                is(code, error::transaction_rolled_back) || is(code, error::invalid_state);
            return to->may_fail || (in && ((in->has_ended && is_late) || may_lose_transactions()));
        };
        auto const then = [this, in, number](error_code code, auto const&) {
            on_.note("that was message " + std::to_string(number));
            if (!is(code, error::outcome_unknown))
                on_.messages.at(number).sent = code ? effect::no : effect::yes;
            if (in) {
                --in->pending_sends;
                in->has_failed_part |= code.failed();
            }
        };
        sender_.async_send(on_.message_for(target(), number), options,
                           start<client::outcome>(s, may_fail, then));
    }
    void end_sender(step const& s)
    {
        if (!sender_)
            return;
        auto const was_hasty = std::exchange(senders_.back().may_fail, true);
        std::exchange(sender_, {}).async_close(start(s, [=](error_code) { return was_hasty; }));
    }

    // ---- transactions

    void start_transaction(step const& s)
    {
        forget_transaction();
        auto const then = [this](error_code code, client::transaction const& begun) {
            if (code)
                return;
            try {
                auto options = begun.posting();
                auto& used = transactions_.emplace_back();
                used.name = "transaction " + std::to_string(transactions_.size()) + " of " + name();
                used.posting = std::move(options);
                transaction_ = begun;
            } catch (boost::system::system_error const& e) {
                if (!may_lose_transactions())
                    on_.faults += "isolation: " + name() + ": " + e.what() + '\n';
            }
        };
        control_.handle.async_begin_transaction(
            start<client::transaction>(s, session_excuse(), then));
    }
    void forget_transaction()
    {
        if (std::exchange(transaction_, {}))
            transactions_.back().has_ended = true;
    }
    void discharge(step const& s)
    {
        if (!transaction_)
            return;
        auto* const used = &transactions_.back();
        auto const is_incomplete = [this, used] {
            auto const may_lose_target =
                on_.settings.needs_subscribers_at_commit && target() == on_.topic;
            return may_lose_target || used->has_failed_part || used->pending_sends > 0
                   || std::ranges::any_of(used->receivers, &link_use::may_fail);
        };
        auto const then = [this, used](error_code code) {
            if (is(code, error::transaction_rolled_back))
                return;
            used->committed = code ? effect::maybe : effect::yes;
            if (code && !is(code, error::transaction_in_doubt))
                on_.faults += "truth: " + used->name + " has no result: " + code.message() + '\n';
        };
        if (s.what == operation::commit)
            transaction_.async_commit(start<>(s, session_excuse(is_incomplete), then));
        else
            transaction_.async_rollback(start(s, session_excuse()));
        forget_transaction();
    }

    stage& on_;
    task plan_;
    unsigned number_;
    session_use& links_;
    session_use& control_;
    std::size_t next_ = 0;
    unsigned paused_until_ = 0;
    std::deque<call> calls_;
    std::deque<link_use> receivers_;  // the last of these three belongs to the current handle
    std::deque<link_use> senders_;
    std::deque<transaction_use> transactions_;
    client::receiver receiver_;
    client::sender sender_;
    client::transaction transaction_;
    std::deque<held_delivery> held_;
};

}  // namespace sluice::test::overlap

// Runs the steps of one task through the public interface.
#pragma once

#include "receiving.hpp"
#include "sending.hpp"

namespace sluice::test::overlap {

/// A step waits while the handle that it needs is being opened, and is skipped if there is none.
class task_runner {
public:
    task_runner(stage& on, unsigned number, session_handle const& links,
                session_handle const& control)
        : calls_{on, number, links}, on_{on}, plan_{calls_.plan}, control_{control}
    {
        sender_.open({.what = operation::open_sender});
    }

    void advance()
    {
        for (; next_ < plan_.steps.size() && !must_wait(plan_.steps[next_]); ++next_) {
            perform(plan_.steps[next_]);
            run_due_actions();
        }
    }
    void run_due_actions() { calls_.run_due_actions(); }
    bool is_done() const { return next_ == plan_.steps.size() && calls_.is_idle(); }
    void note_state() const
    {
        sender_.note_state();
        receiver_.note_state();
    }
    void drop_handles()
    {
        next_ = plan_.steps.size();
        receiver_.drop_deliveries();
        receiver_.drop();
        sender_.drop();
        drop_transaction();
    }

private:
    bool must_wait(step const& s) const
    {
        using enum operation;
        auto const pending = [this](auto... what) { return (calls_.is_pending(what) || ...); };
        if (on_.ticks < paused_until_ || calls_.has_awaited_call())
            return true;
        auto const must_read =
            (!plan_.settles_early || s.how == form::dropped || s.how == form::thrown)
            && pending(read);
        switch (s.what) {
        case open_receiver:
            return pending(open_receiver)
                   || (plan_.has_link_name()
                       && (pending(receive, read) || receiver_.is_finishing()));
        case stop_receiver: return pending(open_receiver) || must_read;
        case receive:
        case drain:
        case set_handler:
        case remove_handler:
        case add_credit:
        case set_prefetch:
        case close_receiver:
        case drop_receiver:
        case abort_delivery:
        case detach_receiver: return pending(open_receiver);
        case open_sender:
        case send:
        case wait_for_room:
        case close_sender:
        case drop_sender: return pending(open_sender);
        case post: return pending(open_sender, begin);
        case settle: return pending(receive) || must_read;
        case settle_in_transaction: return pending(receive, begin) || must_read;
        case begin:
        case commit:
        case rollback:
        case drop_transaction: return pending(begin);
        default: return false;
        }
    }

    void perform(step const& s)
    {
        using enum operation;
        switch (s.what) {
        case open_receiver: return needs_link_name() ? void() : receiver_.open(s);
        case open_sender: return sender_.open(s);
        case send: return sender_.send(s, nullptr, {});
        case post: return use_ ? sender_.send(s, use_, posting_) : void();
        case wait_for_room: return sender_.wait_for_room(s);
        case receive: return receiver_.receive(s);
        case drain:
        case add_credit:
        case set_prefetch: return receiver_.change_credit(s);
        case settle: return receiver_.settle(s);
        case settle_in_transaction:
            return transaction_ ? receiver_.settle(s, transaction_, use_) : void();
        case begin: return begin_transaction(s);
        case commit:
        case rollback: return discharge(s);
        case stop_receiver:
        case close_receiver: return receiver_.end(s);
        case close_sender: return sender_.close(s);
        case end_session:
        case close_connection: return end_parent(s);
        case set_handler:
        case remove_handler: return receiver_.set_handler(s);
        case drop_receiver: return receiver_.drop();
        case drop_sender: return sender_.drop();
        case drop_transaction: return this->drop_transaction();
        case pause: paused_until_ = on_.ticks + s.amount; return;
        case publish: return publish_outside(s);
        case fail_over: return change_brokers(s);
        default: return disturb(s);
        }
    }
    /// The old receiver stays while an open transaction has settled one of its deliveries.
    bool needs_link_name() const
    {
        return plan_.has_link_name() && transaction_
               && std::ranges::count(use_->parts, operation::settle_in_transaction, &call::what)
                      > 0;
    }

    call& add_on_session(step const& s, session_handle const& session)
    {
        auto& c = calls_.add(s);
        c.session = session.use;
        if (on_.log.plan.is_hasty && s.what != operation::close_connection)
            c.timeout = record::hasty_timeout;
        return c;
    }
    void end_parent(step const& s)
    {
        auto const& links = calls_.links;
        auto& c = add_on_session(s, links);
        amqp_error const why{.condition = s.how == form::with_error ? own_condition : ""};
        if (s.what == operation::end_session) {
            links.use->ends.push_back(&c);
            return links.session.async_end(why, calls_.handler<>(c));
        }
        links.connection_use->ends.push_back(&c);
        links.connection.async_close(why, calls_.handler<>(c));
    }
    void publish_outside(step const& s)
    {
        calls_.add(s);
        auto const number = on_.add_message(on_.log.topic);
        on_.publisher.async_send(
            on_.message_of(number),
            calls_.on_runner<client::outcome>([this, number](auto, client::outcome const& o) {
                on_.log.messages.at(number).is_confirmed = o.accepted();
            }));
    }
    /// The task forgets its work, and its next message has a number that does not depend on that.
    void change_brokers(step const& s)
    {
        constexpr std::size_t next_message = 240;
        on_.other_end.arrange(call{s}, plan_.connection, {});
        receiver_.settle({.what = operation::settle, .how = form::all});
        drop_transaction();
        use_ = nullptr;
        while (on_.log.messages.size() < next_message) on_.add_message({});
        calls_.add(s);
    }
    /// An answer can arrive just as its call times out.
    void disturb(step const& s)
    {
        using enum operation;
        auto const duration = record::hasty_timeout * 23 / 20 - s.amount * milliseconds{8};
        auto const hits_receiver = s.what == abort_delivery || s.what == detach_receiver;
        auto const& c = calls_.add(s, hits_receiver ? receiver_.link() : sender_.link());
        if (s.what == stall || s.what == withhold_credit)
            on_.note_stall(duration);
        s.what == stall ? on_.other_end.stall(plan_.connection, duration)
                        : on_.other_end.arrange(c, plan_.connection, duration);
    }

    // ---- transactions

    void begin_transaction(step const& s)
    {
        drop_transaction();
        auto& c = add_on_session(s, control_);
        if (s.peer != reply::accepts)
            on_.other_end.arrange(c, plan_.connection, {});
        control_.session.async_begin_transaction(
            calls_.handler<client::transaction>(c, [this, &c](auto const& begun) {
                if (!c.code)
                    adopt(c, begun);
            }));
    }
    void adopt(call& begin, client::transaction const& begun)
    {
        auto& made = on_.log.transactions.emplace_back(transaction_use{
            .id = {reinterpret_cast<char const*>(begun.id().data()), begun.id().size()},
            .begin = &begin});
        begin.transaction = use_ = &made;
        transaction_ = begun;
        try {
            posting_ = begun.posting();
        } catch (boost::system::system_error const& e) {
            auto& c = add_on_session({.what = operation::settle_in_transaction}, control_);
            c.transaction = use_;
            calls_.complete(c, e.code());
            drop_transaction();
            use_ = nullptr;
        }
    }
    call& add_discharge(step const& s)
    {
        auto& c = add_on_session(s, control_);
        c.transaction = use_;
        c.is_repetition = use_->end != nullptr;
        if (!use_->end)
            use_->end = &c;
        return c;
    }
    void drop_transaction()
    {
        if (transaction_ && !use_->end)
            add_discharge({.what = operation::drop_transaction});
        transaction_ = {};
    }
    void discharge(step const& s)
    {
        if (!transaction_)
            return;
        for (auto n = s.how == form::twice ? 2 : 1; n > 0; --n) {
            auto& c = add_discharge(s);
            if (s.peer != reply::accepts)
                on_.other_end.arrange(c, plan_.connection, {});
            s.what == operation::commit ? transaction_.async_commit(calls_.handler<>(c))
                                        : transaction_.async_rollback(calls_.handler<>(c));
        }
        drop_transaction();
    }

    task_calls calls_;
    stage& on_;
    task const& plan_;
    session_handle const& control_;
    task_sender sender_{calls_};
    task_receiver receiver_{calls_};
    std::size_t next_ = 0;
    unsigned paused_until_ = 0;
    client::transaction transaction_;
    transaction_use* use_ = nullptr;  // the last one; later sends still use its options
    client::send_options posting_;
};

}  // namespace sluice::test::overlap

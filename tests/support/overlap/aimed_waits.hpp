// Programs in which a call waits, and something else happens just then.
#pragma once

#include "program.hpp"

#include <random>

namespace sluice::test::overlap {

/// Each program has one wait. It meets its timeout, a cancellation, a loss or a close, or a rule
/// begins to apply during it. They need a simulated peer.
class aimed_waits {
public:
    explicit aimed_waits(std::mt19937& random) : random_{random} {}

    /// @param like has the options that the wait does not decide
    std::vector<task> next(task const& like)
    {
        tasks_ = {like};
        waiter().steps.clear();
        switch (below(13)) {
        case 0:
        case 1:
        case 2: empty_the_source(); break;
        case 3: drain_again(); break;
        case 4:
        case 5: fail_a_delivery(); break;
        case 6:
        case 7: unsubscribe(); break;
        case 8:
        case 9: open_a_plain_address(); break;
        case 10: commit_beside_another_session(); break;
        default: commit_behind_a_send();
        }
        return tasks_;
    }

private:
    using enum operation;

    static constexpr step unless_empty{receive, form::unless_empty};

    unsigned below(std::size_t limit) { return static_cast<unsigned>(random_() % limit); }
    bool one_in(unsigned count) { return below(count) == 0; }
    template <class T>
    T any_of(std::initializer_list<T> values)
    {
        return values.begin()[below(values.size())];
    }

    task& waiter() { return tasks_.front(); }
    void add(std::initializer_list<step> more)
    {
        waiter().steps.insert(waiter().steps.end(), more);
    }
    step wait(unsigned most) { return {.what = pause, .amount = below(most + 1)}; }
    static step started(step s)
    {
        s.awaits = false;
        return s;
    }
    step any_loss(operation of_link)
    {
        return {any_of({of_link, of_link, end_session_by_peer, close_by_peer, cut})};
    }
    step any_close(operation of_link)
    {
        auto const what = any_of({of_link, of_link, end_session, close_connection});
        return {what, what != stop_receiver && one_in(3) ? form::with_error : form::plain};
    }
    step given_up(step s, unsigned most)
    {
        s.gives_up = any_of({giving_up::cancels, giving_up::times_out});
        s.amount = below(most + 1);
        return s;
    }
    /// The task goes on when the call has ended, or soon after the loss or the close.
    void interrupt(step waits, unsigned most, operation loss, operation close)
    {
        switch (below(4)) {
        case 0: return add({given_up(waits, most)});
        case 1: return add({started(waits), wait(most), any_close(close)});
        default: return add({started(waits), wait(most), any_loss(loss)});
        }
    }
    /// Its source has this many messages, if it is a subscription.
    void open_with(unsigned messages)
    {
        add({{open_receiver}});
        waiter().steps.insert(waiter().steps.end(), waiter().subscribes() ? messages : 0,
                              {publish});
    }
    void add_manual_credit()
    {
        if (waiter().prefetch == 0 && !one_in(3))
            add({{.what = add_credit, .amount = 1 + below(4)}});
    }

    void empty_the_source()
    {
        auto& t = waiter();
        t.prefetch = any_of({0U, 0U, 1U, 1U, 3U});
        t.adapts = t.prefetch > 0 && !t.reads_streams && one_in(4);
        t.source = one_in(4) ? t.source : any_of({source_kind::plain, source_kind::durable});
        auto const messages = t.subscribes() ? below(3) : 8;
        open_with(messages);
        add_manual_credit();
        if (one_in(4))
            add({{drain}});
        for (auto n = messages; n > 0; --n) {
            if (one_in(4))
                add({{abort_delivery}});
            add({unless_empty, {settle}});
        }
        switch (below(4)) {
        case 0:  // A message reaches the peer at about the time of the question.
            add({{any_of({abort_delivery, abort_delivery, pause})}, wait(2)});
            one_in(2) ? add({{publish}, unless_empty})
                      : add({started(unless_empty), wait(3), {publish}, wait(12)});
            return add({{settle}, unless_empty});
        case 1:
            add({started(unless_empty),
                 wait(8),
                 {.what = any_of({drain, add_credit, set_prefetch, receive, stall}),
                  .amount = 1 + below(3)}});
            return add({{any_of({publish, pause})}, unless_empty});
        case 2: return add({unless_empty});
        default:
            interrupt(unless_empty, 8, detach_receiver, any_of({close_receiver, stop_receiver}));
            return add({{any_of({publish, pause})}, wait(4), any_of({unless_empty, {pause}})});
        }
    }
    void drain_again()
    {
        open_with(4);
        add_manual_credit();
        add({{drain}});
        for (auto n = below(4); n > 0; --n) add({{receive}, {settle}});
        add({{.what = pause, .amount = 16}, {any_of({abort_delivery, pause, pause})}});
        one_in(2) ? add({{drain}}) : interrupt({drain}, 2, detach_receiver, close_receiver);
        add({{receive}});
    }
    /// An exception destroys a delivery, which then pauses for a few ticks.
    void fail_a_delivery()
    {
        auto& t = waiter();
        t.prefetch = any_of({0U, 1U, t.prefetch});
        t.adapts = t.adapts && t.prefetch > 0;
        open_with(1 + below(2));
        if (t.prefetch == 0)
            add({{.what = add_credit, .amount = 1 + below(2)}});
        for (auto n = below(3); n > 0; --n) add({{receive}, {settle, form::thrown}});
        add({{receive}});
        auto const other = any_of({any_loss(detach_receiver),
                                   any_loss(detach_receiver),
                                   any_close(close_receiver),
                                   {drain},
                                   {pause}});
        one_in(2) ? add({{settle, form::thrown}, wait(2), other})
                  : add({started(other), wait(3), {settle, form::thrown}});
        add({any_of({unless_empty, {receive}, {pause}}), {settle}});
    }
    void unsubscribe()
    {
        waiter().source = one_in(6) ? waiter().source : source_kind::durable;
        open_with(2);
        add_manual_credit();
        add({{receive}, {any_of({settle, pause})}});
        step const ending{.what = close_receiver,
                          .how = form::unsubscribing,
                          .peer = one_in(2) ? reply::rejects : reply::accepts};
        switch (below(8)) {
        case 0:
        case 1: return add({ending});
        case 2: return add({{close_receiver, form::keeping, one_in(2)}, ending});
        case 3: return add({any_loss(detach_receiver), wait(6), ending});
        default: return interrupt(ending, 8, cut, end_session);
        }
    }
    /// On Artemis, a browser first makes sure that it is a queue.
    void open_a_plain_address()
    {
        waiter().source = any_of({source_kind::plain_name, source_kind::named_link});
        waiter().sends = route::to_output;
        add({{send}});
        auto const open = any_of({open_receiver, open_sender});
        interrupt({open}, 3, cut, end_session);
        add({{open}, {send}, {receive}, {settle}});
    }
    /// The task has accepted a message, and its send cannot go out for a while.
    void hold_up_a_transaction(reply to_send)
    {
        auto& t = waiter();
        t.prefetch = std::max(t.prefetch, 1U);
        t.receives_presettled = t.presettles_all = false;
        open_with(1);
        add({{receive}, {begin}});
        step const held{.what = post, .awaits = false, .peer = to_send};
        add({{.what = withhold_credit, .amount = 8}, {.what = pause, .amount = 4}});
        one_in(2) ? add({{settle_in_transaction}, held}) : add({held, {settle_in_transaction}});
    }
    void commit_behind_a_send()
    {
        hold_up_a_transaction(any_of({reply::accepts, reply::rejects, reply::releases}));
        if (one_in(3))
            return add({{commit}, {receive}});
        one_in(2) ? interrupt({commit}, 36, detach_receiver, close_receiver)
                  : interrupt({commit}, 36, detach_sender, close_sender);
    }
    /// A transaction of another session sends on that of the receiver while the commit waits.
    void commit_beside_another_session()
    {
        waiter().place = any_of({placement::shared, placement::own_control});
        hold_up_a_transaction(reply::accepts);
        add({{commit}});
        tasks_.push_back({.connection = waiter().connection,
                          .place = placement::own_control,
                          .steps = {{begin},
                                    {.what = pause, .amount = 12 + below(30)},
                                    {post},
                                    {.what = pause, .amount = 40},
                                    {any_of({commit, rollback})}}});
    }

    std::mt19937& random_;
    std::vector<task> tasks_;
};

}  // namespace sluice::test::overlap

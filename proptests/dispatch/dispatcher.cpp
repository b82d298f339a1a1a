// Any sequence of a dispatcher's operations, by any number of consumers and callers: every message
// is delivered, given back or still held, exactly once, in order, and the credit is right.
#include "../support/possible_steps.hpp"
#include "../support/shares.hpp"
#include "dispatch/model.hpp"

#include <gtest/gtest.h>

namespace sluice::test::dispatcher_test {
namespace {

using prop::any_below;

struct world : dispatch_model {
    using dispatch_model::dispatch_model;
    bool consumers_change = true;

    bool is(lifecycle state) { return core().state() == state; }
};

dispatch_model::consumer consumer_of(unsigned variant)
{
    return {.prefetch = 1 + variant % 5,
            .listens = variant % 3 != 0,
            .browser = variant % 7 == 1,
            .modified_offered = variant % 2 == 0,
            .settled = variant % 11 == 1,
            .waits = variant % 13 == 1,
 .local = variant / 2 % 3 != 0};
}

// Steps that are always possible have small weights, because they would crowd out the deliveries.
constexpr prop::weighted_step<world> steps[] = {
    {60, "the peer sends", [](world& w, unsigned v) { return w.peer_sends(v); }},
    {60, "the peer reads", [](world& w, unsigned) { return w.peer_reads(); }},
    {60, "the client reads", [](world& w, unsigned) { return w.we_read(); }},
    {90, "a message is dispatched", [](world& w, unsigned v) { return w.handles(v); }},
    {60, "the thread takes a turn", [](world& w, unsigned) { return w.turn(); }},
    {50, "the listener returns", [](world& w, unsigned) { return w.returns(); }},
    {15, "the listener throws", [](world& w, unsigned) { return w.returns(true); }},
    {60, "receive", [](world& w, unsigned v) { return w.take(v); }},
    {60, "a call returns", [](world& w, unsigned) { return w.leave(); }},
    {30, "a second passes", [](world& w, unsigned) { return w.wait_for_drains(); }},
    {1, "rollback", [](world& w, unsigned) { return w.ask(request_kind::rollback); }},
    {2, "commit", [](world& w, unsigned) { return w.ask(request_kind::commit); }},
    {1, "barrier", [](world& w, unsigned) { return w.ask(request_kind::barrier); }},
    {4, "the listener rolls back",
     [](world& w, unsigned) { return w.ask_inline(request_kind::rollback); }},
    {10, "the listener commits",
     [](world& w, unsigned) { return w.ask_inline(request_kind::commit); }},
    {1, "a deadline passes", [](world& w, unsigned v) { return v % 5 < 2 && w.late(v); }},
    {1, "stop",
     [](world& w, unsigned) {
         return w.is(lifecycle::running) && w.change(lifecycle_event::stop);
     }},
    {15, "start",
     [](world& w, unsigned) {
         return w.is(lifecycle::stopped) && w.change(lifecycle_event::start);
     }},
    {20, "register",
     [](world& w, unsigned v) {
         return w.consumers_change && w.consumers() < (v % 17 == 0 ? 4U : 1U)
                && w.add(consumer_of(v));
     }},
    {1, "unregister",
     [](world& w, unsigned v) { return w.consumers_change && v % 5 < 2 && w.remove(v); }},
    {1, "unregister all",
     [](world& w, unsigned v) { return w.consumers_change && v % 8 == 0 && w.clear(); }},
    {2, "a link is ready", [](world& w, unsigned v) { return w.ready(v); }},
    {5, "acknowledge", [](world& w, unsigned) { return w.core().held() > 0 && w.acknowledge(); }},
    {5, "the program accepts", [](world& w, unsigned) { return w.user_answers(); }},
    {1, "the peer will refuse a commit", [](world& w, unsigned) { return w.refuse_next_commit(); }},
    {1, "close", [](world& w, unsigned v) { return v % 24 == 0 && w.ask(request_kind::close); }},
    {1, "the listener closes",
     [](world& w, unsigned v) { return v % 4 == 0 && w.ask_inline(request_kind::close); }},
    {1, "the session ends", [](world& w, unsigned v) { return v % 48 == 0 && w.lose_session(); }},
};

dispatch_setting any_setting()
{
    auto const mode = any_below(5);
    return {.automatic = mode == 0,
            .transacted = mode >= 2,
            .messages = 30,
            .delivered_max = any_below(3) == 0 ? 1 + any_below(6) : 100,
            .reconnects = any_below(2) == 0,
            .rollback_on_exception = any_below(2) == 0,
            .drain_timeout = std::chrono::seconds{1 + any_below(3)},
            .ignores_drain = any_below(4) == 0};
}

/// Only the generated steps count towards the shares, not the deliveries after them.
void check(unsigned consumers)
{
    prop::shares usual;
    prop::shares hard;
    EXPECT_TRUE(rc::check([&] {
        world w{any_setting()};
        w.consumers_change = consumers > 1;
        for (unsigned i = 0; i < consumers; ++i)
            w.add({.prefetch = 1 + any_below(6),
                   .listens = any_below(4) != 0,
                   .modified_offered = any_below(4) != 0,
 .local = any_below(3) != 0});
        w.change(lifecycle_event::start);
        prop::take_possible_steps(w, steps, 400,
                                  [&] { return !w.fault().empty() || w.core().closed(); });
        auto const met = w.counts();
        auto const has_ended = w.core().closed();
        w.run_dry();
        RC_ASSERT(w.fault() == std::string{});

        usual.one_case();
        usual.met("five deliveries finished", met.finished >= 5);
        usual.met("a message was delivered again", met.redeliveries > 0);
        hard.one_case();
        hard.met("a message was redelivered locally", met.local_redeliveries > 0);
        hard.met("a commit followed a failure in its batch", met.commits_after_failure > 0);
        hard.met("a commit of messages was refused", met.refused_commits > 0);
        hard.met("an exception caused a rollback", met.rollbacks_by_exception > 0);
        hard.met("a running request missed its deadline", met.late_requests > 0);
        hard.met("a drain timed out", met.echoes > 0);
        hard.met("delivered_max was reached", met.full_transactions > 0);
        hard.met("the dispatcher ended", has_ended);
    }));
    usual.expect_each(65);
    hard.expect_each(8);
}

TEST(DispatcherModel, EveryMessageIsDeliveredOrGivenBackOnceAndInOrder) { check(2); }
TEST(DispatcherModel, OneConsumerGetsItsQueueInOrderAfterEachRollback) { check(1); }

}  // namespace
}  // namespace sluice::test::dispatcher_test

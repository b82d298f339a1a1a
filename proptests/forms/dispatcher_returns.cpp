// A rollback returns the messages that were settled in the transaction to the broker, while local
// redelivery keeps the others. They all come again in their order.
#include "forms/dispatcher_rig.hpp"
#include "forms/stepwise.hpp"

#include <gtest/gtest.h>

namespace sluice::prop::forms::dispatchers::returns {
namespace {

class program {
public:
    program()
    {
        for (unsigned id = 0; id < count_; ++id) world_.put("in", numbered(id));
        work_.incoming().start();
    }

    void run()
    {
        auto const moves = chance("registers again during the rollback", 30);
        receive_some("before the cut");
        if (chance("cut", 70)) {
            note("cut");
            world_.cut(pick("outage", {0ms, 100ms}));
            if (chance("registers again in the outage", 50))
                register_again();
            sleep(500ms);
            auto const settled = receive_some("after the cut");
            met("a message comes again after a cut, and is settled", settled > 0);
        }
        moves ? register_again_during_rollback() : work_.rollback();
        for (unsigned due = 0; due < count_; ++due) {
            auto const id = id_of(consumer_.receive(1s).message());
            require(id == due, "Kept messages wait for returned ones", id, " instead of ", due);
        }
        work_.commit();
        require(world_.broker().read("in")->length == 0, "Committed messages leave their queue");
    }

private:
    /// @returns how many of the messages it has settled in the transaction
    unsigned receive_some(std::string const& when)
    {
        unsigned settled = 0;
        for (auto left = number("messages " + when, 0, count_); left > 0; --left) {
            world_.rest();
            auto const d = consumer_.receive_now();
            if (!d)
                break;
            auto const name = text("message ", id_of(d.message()), " ", when);
            note(name);
            if (chance(name + " is settled", 40)) {
                work_.transaction().accept(d);
                ++settled;
            }
            if (chance(name + " is followed by held()", 30))
                std::ignore = work_.incoming().held();
            if (chance(name + " is followed by a new registration", 15))
                register_again();
        }
        world_.rest();
        return settled;
    }

    void register_again()
    {
        note("registers again");
        work_.incoming().unregister_consumer(consumer_);
        sleep(pick("unregistered for", {0ms, 0ms, 40ms}));
        work_.incoming().register_consumer(consumer_);
    }

    void register_again_during_rollback()
    {
        world_.stall(300ms);
        require_result(error::timed_out, "A rollback ends at its deadline",
                       [&] { work_.rollback(60ms); });
        register_again();
        met("a consumer registers again during a rollback");
    }

    stepwise_world world_;
    unsigned const count_ = number("messages", 2, 6);
    blocked_loop loop_;
    client::container container_{loop_.container("worker")};
    client::session session_ = connect_worker(container_, world_, true).begin();
    dispatch::transacted_session work_{session_};
    dispatch::consumer consumer_ =
        work_.incoming().register_consumer(session_.open_receiver("in", without_credit()),
                                           {.prefetch = pick("prefetch", {100U, 1U, 3U})});
};

TEST(FormsDispatcher, KeptMessagesWaitForReturnedOnes)
{
    check_programs(100,
                   {{"a message comes again after a cut, and is settled", 15},
                    {"a consumer registers again during a rollback", 15}},
                   [] { program{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::dispatchers::returns

// Listeners follow the rules of guides/shutdown.md when an object below their dispatcher ends.
#include "forms/application.hpp"
#include "forms/dispatcher_rig.hpp"
#include "forms/stepwise.hpp"

#include <gtest/gtest.h>

#include <set>

namespace sluice::prop::forms::dispatchers::endings {
namespace {

class program {
public:
    void run()
    {
        auto const count = number("messages", 2, 8);
        for (unsigned id = 0; id < count; ++id) world_.put("in", numbered(id));
        auto const consumer = dispatcher_->register_consumer(
            receiver_, drawn_consumer("in"), [this](client::delivery const& d) { on_message(d); });
        world_.rest();
        dispatcher_->start();
        sleep(milliseconds{number("milliseconds before the end", 0, 120)});
        met("the end meets a running listener and waiting messages",
            is_running_ && consumer.waiting() > 0);
        ending_.emplace();
        end(pick("it ends by", {"stop", "close", "session", "connection", "container"}));
        require(!is_running_, "A close waits for running handlers");
        require(ending_->idle() <= work + 2 * world_.rest_time(), "A close is prompt",
                ending_->idle());
        sleep(500ms);
        auto const left = left_in(world_, "in");
        for (unsigned id = 0; id < count; ++id)
            require(finished_.contains(id) != left.contains(id),
                    "Exactly the acknowledged messages leave their queue", id);
    }

private:
    static constexpr milliseconds work = 50ms;

    void on_message(client::delivery const& d)
    {
        require(!ending_ || ending_->idle() < 1ms, "No handler starts after a close");
        is_running_ = true;
        sleep(work);
        require_result({}, "A running handler can still settle", [&] {
            if (dispatcher_.work)
                dispatcher_.work->commit();
            else if (options_.mode == dispatch::acknowledge::by_user)
                dispatcher_->acknowledge();
        });
        finished_.insert(id_of(d.message()));
        is_running_ = false;
    }

    void end(std::string_view how)
    {
        note("ends by ", how);
        if (how == "stop")
            receiver_.stop(10s);
        else if (how == "close")
            receiver_.close();
        else if (how == "session")
            session_.end();
        else if (how == "connection")
            connection_.close();
        else
            container_.reset();
    }

    stepwise_world world_;
    bool is_running_ = false;
    std::optional<stopwatch> ending_;
    std::set<unsigned> finished_;
    dispatch::dispatcher_options const options_ = drawn_dispatcher(chance("transacted", 50));
    blocked_loop loop_;
    std::optional<client::container> container_{loop_.container("worker")};
    client::connection connection_ = connect_worker(*container_, world_, chance("reconnect", 50));
    client::session session_ = connection_.begin();
    client::receiver receiver_ = session_.open_receiver("in", without_credit());
    any_dispatcher dispatcher_{session_, options_};
};

TEST(FormsDispatcher, ListenersEndWithTheObjectsBelowThem)
{
    check_programs(60, {{"the end meets a running listener and waiting messages", 30}},
                   [] { program{}.run(); });
}

}  // namespace
}  // namespace sluice::prop::forms::dispatchers::endings

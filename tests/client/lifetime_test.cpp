// Closing and destroying things inside their own callbacks, and in any order.
#include "support/client_rig.hpp"

#include <sluice/client/listener.hpp>
#include <sluice/client/observer.hpp>

#include <gtest/gtest.h>

namespace sluice::test::lifetime_test {
namespace {

using client::delivery;
using client::outcome;

TEST(Lifetime, EverythingMayBeClosedAndDroppedInsideAMessageHandler)
{
    client_rig rig;
    auto receiver = std::make_shared<client::receiver>(rig.receiver());
    auto sender = std::make_shared<client::sender>(rig.sender(1));
    std::promise<void> done;
    receiver->on_message([&, receiver, sender](delivery d) mutable {
        d.accept();
        receiver->on_message({});
        receiver->async_close([](error_code) {});
        receiver.reset();
        sender->async_close([](error_code) {});
        sender.reset();
        rig.session.async_end([](error_code) {});
        rig.connection.async_close([](error_code) {});
        done.set_value();
    });
    receiver.reset();
    sender.reset();
    rig.peer.deliver(0, data_message("x"));
    get(done.get_future());
    rig.peer.skip_to<end>();
}

TEST(Lifetime, BlockingCallsWorkInsideAHandler)
{
    client_rig rig;
    auto const receiver = rig.receiver();
    auto const sender = rig.sender(1);
    std::promise<bool> accepted;
    receiver.on_message([&](delivery d) {
        auto const outcome = sender.send("reply");
        d.accept();
        accepted.set_value(outcome.accepted());
    });
    rig.peer.deliver(0, data_message("x"));
    rig.peer.skip_to<transfer>();
    rig.peer.settle(0, 0);
    EXPECT_TRUE(get(accepted.get_future()));
}

/// Closes its connection, as it goes, and waits for that.
struct closing_at_its_end {
    client::connection connection;
    std::promise<void> gone{};

    ~closing_at_its_end()
    {
        EXPECT_NO_THROW(connection.close());
        gone.set_value();
    }
};

TEST(Lifetime, WhatAMessageHandlerHoldsMayMakeBlockingCallsAsItGoes)
{
    client_rig rig;
    auto receiver = rig.receiver();
    auto held = std::make_shared<closing_at_its_end>(rig.connection);
    auto gone = held->gone.get_future();
    receiver.on_message([held = std::move(held)](delivery const&) {});
    auto const closing = in_background([&] {
        rig.peer.skip_to<close>();
        rig.peer.send(close{});
    });
    receiver = {};
    get(gone);
}

TEST(Lifetime, AMessageHandlerThatComesAfterTheEndOfItsReceiverDoesNotStay)
{
    struct note {
        std::promise<void> gone{};
        ~note() { gone.set_value(); }
    };
    client_rig rig;
    auto receiver = rig.receiver();
    auto receiving = in_background([&] { receiver.receive(); });
    rig.peer.send(detach{.handle = handle{0}, .closed = true});
    EXPECT_EQ(get(receiving).code, error::link_detached_by_peer);
    auto held = std::make_shared<note>();
    auto const gone = held->gone.get_future();
    receiver.on_message([held = std::move(held), receiver](delivery const&) {});
    receiver = {};
    EXPECT_EQ(gone.wait_for(std::chrono::seconds{30}), std::future_status::ready);
}

/// Things for options and handlers to hold, which tell on which thread they go.
class held_things {
public:
    std::shared_ptr<void> another()
    {
        struct thing {
            std::promise<std::thread::id> gone{};
            ~thing() { gone.set_value(std::this_thread::get_id()); }
        };
        auto made = std::make_shared<thing>();
        gone_.push_back(made->gone.get_future());
        return made;
    }
    /// How many, of those that a test has let go, went on that thread.
    int gone_on(std::thread::id which)
    {
        auto count = 0;
        for (auto& g : gone_) count += get(g) == which;
        return count;
    }

private:
    std::vector<std::future<std::thread::id>> gone_;
};

std::thread::id io_thread_of(client::container& c)
{
    auto const found = std::make_shared<std::promise<std::thread::id>>();
    client::connection_options o;
    o.connector = [found](auto&&...) {
        found->set_value(std::this_thread::get_id());
        return nullptr;
    };
    c.async_connect("amqp://127.0.0.1", o, [](error_code, client::connection const&) {});
    return get(found->get_future());
}

// It may wait for the I/O thread as it goes.
TEST(Lifetime, WhatAListenerIsGivenGoesOnNoIoThread)
{
    client::container c;
    held_things held;
    client::listener_options o;
    o.check_password = [h = held.another()](auto, auto) { return false; };
    o.on_handshake_failed = [h = held.another()](auto const&) {};
    o.connection.on_finding = [h = held.another()](auto const&) {};
    client::server_handlers handlers;
    handlers.on_connection = [h = held.another()](auto const&) {};
    handlers.on_session = [h = held.another()](auto const&) {};
    handlers.on_link = [h = held.another()](auto const&) {};
    handlers.on_closed = [h = held.another()](auto const&, auto const&) {};
    std::ignore = c.listen("127.0.0.1", 0, std::move(o), std::move(handlers));
    EXPECT_EQ(held.gone_on(io_thread_of(c)), 0);
}

TEST(Lifetime, WhatAConnectionIsGivenGoesOnNoIoThread)
{
    struct observing : client::observer {
        std::shared_ptr<void> held{};
    };
    held_things held;
    auto const given = [&] {
        auto o = strict();
        o.on_finding = [h = held.another()](auto const&) {};
        auto const observer = std::make_shared<observing>();
        observer->held = held.another();
        o.observer = observer;
        return o;
    };
    client_rig rig{{}, given()};
    rig.session = {};
    rig.connection = {};
    rig.peer.skip_to<close>();
    rig.peer.send(end{});
    rig.peer.send(close{});
    rig.peer.shut();
    EXPECT_EQ(held.gone_on(io_thread_of(rig.container)), 0);
}

TEST(Lifetime, AnOutcomesHandlerMayDropTheLastHandles)
{
    client_rig rig;
    auto sender = std::make_shared<client::sender>(rig.sender(1));
    std::promise<void> done;
    auto const& s = *sender;
    s.async_send("x", [&, sender](error_code, outcome) mutable {
        sender.reset();
        rig.session = {};
        rig.connection = {};
        done.set_value();
    });
    sender.reset();
    rig.peer.skip_to<transfer>();
    rig.peer.settle(0, 0);
    get(done.get_future());
    rig.peer.skip_to<close>();  // nobody holds the connection any more
    rig.peer.send(end{});
    rig.peer.send(close{});
    EXPECT_TRUE(rig.peer.at_end());
}

TEST(Lifetime, TheContainerMayGoInsideAHandler)
{
    scripted_peer peer;
    auto container = std::make_unique<client::container>();
    auto connecting = in_background([&] { return container->connect(peer.url()); });
    peer.open_connection();
    auto connection = get(connecting).value.value();
    auto opening = in_background([&] { return connection.open_receiver("q"); });
    peer.begin_session();
    peer.attach_link();
    auto const receiver = get(opening).value.value();
    std::promise<void> done;
    receiver.on_message([&](delivery) {
        container.reset();
        done.set_value();
    });
    peer.deliver(0, data_message("x"));
    get(done.get_future());
    EXPECT_EQ(connection.error()->code, make_error_code(error::operation_aborted));
}

TEST(Lifetime, HandlesOutliveTheirContainer)
{
    client::sender sender;
    client::receiver receiver;
    client::connection connection;
    delivery held;
    {
        client_rig rig;
        sender = rig.sender();
        receiver = rig.receiver();
        connection = rig.connection;
        rig.peer.deliver(0, data_message("x"), false, handle{1});
        held = get(in_background([&] { return receiver.receive(); })).value.value();
    }
    EXPECT_TRUE(get(in_background([&] { sender.send("x"); })).code);
    EXPECT_TRUE(get(in_background([&] { receiver.receive(); })).code);
    EXPECT_TRUE(get(in_background([&] { connection.begin(); })).code);
    EXPECT_EQ(held.message().body_text(), "x");
    EXPECT_EQ(get(in_background([&] { held.accept(); })).code, error::stale_delivery);
    receiver.add_credit(1);
    receiver.on_message([](delivery) {});
}

// The last handle goes after the connection: nobody is left to give the delivery back to.
TEST(Lifetime, WhatNobodyHasReceivedGoesWithTheLastHandle)
{
    auto const told = std::make_shared<int>(0);
    {
        client::connection_options options;
        options.on_finding = [told](auto const&) {};  // goes with the connection
        client_rig rig{{.next_outgoing_id = transfer_id{0}, .next_delivery_id = delivery_number{0}},
                       options};
        auto receiver = rig.receiver();
        rig.peer.deliver(0, data_message("received"), false, handle{0});
        rig.peer.deliver(1, data_message("not received"), false, handle{0});
        EXPECT_EQ(
            get(in_background([&] { return receiver.receive(); })).value->message().body_text(),
            "received");
        auto closing = in_background([&] { rig.connection.close(); });
        rig.peer.skip_to<close>();
        rig.peer.send(close{});
        get(closing);
        receiver = {};
    }
    EXPECT_EQ(told.use_count(), 1) << "something of the connection is still there";
}

TEST(Lifetime, ALateDispositionForAClosedSenderIsIgnored)
{
    client_rig rig;
    auto const sender = rig.sender(1);
    std::promise<error_code> sent;
    sender.async_send("x", [&](error_code ec, outcome) { sent.set_value(ec); });
    rig.peer.skip_to<transfer>();
    std::promise<void> closed;
    sender.async_close([&](error_code) { closed.set_value(); });
    rig.peer.skip_to<detach>();
    rig.peer.send(detach{.handle = handle{0}, .closed = true});
    rig.peer.settle(0, 0);
    get(closed.get_future());
    EXPECT_EQ(get(sent.get_future()), error::outcome_unknown);
    rig.sender(1);  // the session is none the worse
}

TEST(Lifetime, DroppingTheLastHandleClosesTheConnection)
{
    scripted_peer peer;
    client::container c;
    auto connecting = in_background([&] { return c.connect(peer.url()); });
    peer.open_connection();
    get(connecting);
    peer.expect<close>();
    peer.send(close{});
    EXPECT_TRUE(peer.at_end());
}

TEST(Lifetime, ALinkKeepsItsConnectionOpen)
{
    scripted_peer peer;
    client::container c;
    auto opening = in_background([&] { return c.connect(peer.url()).open_sender("q"); });
    peer.open_connection();
    auto const begun = peer.begin_session();
    peer.attach_link();
    peer.grant(1, begun->next_outgoing_id.value());
    {
        auto const sender = get(opening).value.value();
        auto call = in_background([&] { return sender.send("x"); });
        auto const t = peer.skip_to<transfer>();
        peer.settle(t->delivery_id->value(), t->delivery_id->value());
        EXPECT_TRUE(get(call).value->accepted());
    }
    peer.skip_to<detach>();
}

TEST(Lifetime, EverythingMayBeClosedAndDroppedWhereAnEndIsNoticed)
{
    for (auto const whole_connection : {false, true}) {
        std::atomic<int> completions = 0;
        std::promise<void> all;
        {
            client_rig rig;
            auto receiver = rig.receiver();
            auto const count = [&](error_code) {
                if (++completions == 3)
                    all.set_value();
            };
            auto const close_all = [&](error_code, auto const&) {
                std::exchange(receiver, {}).async_close(count);
                std::exchange(rig.session, {}).async_end(count);
                std::exchange(rig.connection, {}).async_close(count);
            };
            auto const closed = rig.connection.closed();
            auto const detached = receiver.detached();
            if (whole_connection) {
                closed.async_next(close_all);
            } else {
                detached.async_next(close_all);
                rig.peer.send(detach{.handle = handle{0}, .closed = true});
                rig.peer.skip_to<end>();
                rig.peer.send(end{});
                rig.peer.skip_to<close>();
            }
            rig.peer.send(close{});
            get(all.get_future());
        }
        EXPECT_EQ(completions, 3);
    }
}

TEST(Lifetime, AReceiverThatWasDroppedGoesWhenTheSenderSettlesItsLastDelivery)
{
    client_rig rig;
    client::receiver_options second;
    second.rcv_settle_mode = receiver_settle_mode::second;
    auto receiver = rig.receiver(second);
    rig.peer.deliver(0, data_message("x"));
    auto const held = std::exchange(receiver, {}).receive();
    auto settling = in_background([&] { held.settle(); });
    rig.peer.skip_to<disposition>();
    rig.peer.send(disposition{.role = role::sender, .first = delivery_number{0}, .settled = true});
    EXPECT_TRUE(get(settling).value);
    EXPECT_TRUE(rig.peer.skip_to<detach>()->closed);
}

TEST(Lifetime, AnOpenPassesADroppedReceiverWhoseSenderNeverSettles)
{
    auto reconnecting = strict();
    reconnecting.reconnect.emplace();
    client_rig rig{{.next_outgoing_id = transfer_id{0}, .next_delivery_id = delivery_number{0}},
                   reconnecting};
    client::receiver_options second;
    second.rcv_settle_mode = receiver_settle_mode::second;
    auto receiver = rig.receiver(second);
    rig.peer.deliver(0, data_message("x"));
    std::exchange(receiver, {}).receive().accept();
    rig.peer.skip_to<disposition>();
    auto next = in_background([&] { return rig.session.open_receiver("q"); });
    rig.peer.attach_link();
    EXPECT_TRUE(get(next).value);
}

}  // namespace
}  // namespace sluice::test::lifetime_test

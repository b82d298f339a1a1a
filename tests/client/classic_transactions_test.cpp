// Transactions that span sessions, with a listener that claims to be ActiveMQ Classic.
#include "support/client_rig.hpp"
#include "support/eventually.hpp"
#include "support/stand_in_coordinator.hpp"

#include <boost/asio/detached.hpp>
#include <gtest/gtest.h>

#include <mutex>
#include <utility>
#include <vector>

namespace sluice::test::classic_transactions_test {
namespace {

using namespace std::chrono_literals;

class scene {
public:
    scene()
    {
        client::listener_options options;
        options.connection.properties =
            encoded(value_map{{symbol{"product"}, "ActiveMQ"}, {symbol{"version"}, "6.1.0"}});
        broker_ = container_.listen(
            "127.0.0.1", 0, options, {.on_link = [this](client::link_request const& request) {
                std::lock_guard const lock{mutex_};
                if (!request.peer_sends())
                    source_session_ = request.session();
                if (!request.peer_sends())
                    sources_.push_back(request.accept_sender());
                else if (std::exchange(expects_target_, false))
                    targets_.push_back(request.accept_receiver());
                else if (std::exchange(holds_control_, false))
                    controls_.push_back(request.accept_receiver());
                else
                    coordinate(controls_.emplace_back(request.accept_receiver()), accepted{});
            }});
        connection = container_.connect("amqp://" + broker_.address());
    }

    /// The broker's end of the client's latest receiver.
    client::sender source()
    {
        std::lock_guard const lock{mutex_};
        return sources_.back();
    }
    std::uint64_t flows_to_source()
    {
        std::unique_lock lock{mutex_};
        auto const session = source_session_;
        lock.unlock();
        return session.counters().flows_received;
    }
    /// The test itself answers on the next control link.
    void hold_control()
    {
        std::lock_guard const lock{mutex_};
        holds_control_ = true;
    }
    client::delivery next_control_message()
    {
        client::receiver control;
        EXPECT_TRUE(eventually([&] {
            std::lock_guard const lock{mutex_};
            if (!controls_.empty())
                control = controls_.front();
            return bool{control};
        }));
        return control.receive(20s);
    }
    /// @returns the message at the broker, which has not answered it
    client::delivery send(client::session const& on, client::transaction const& in)
    {
        std::unique_lock lock{mutex_};
        expects_target_ = true;
        lock.unlock();
        senders_.push_back(on.open_sender(client::queue_address("out")));
        senders_.back().async_send("result", in.posting(), asio::detached);
        lock.lock();
        auto const target = targets_.back();
        lock.unlock();
        return target.receive(20s);
    }

private:
    std::mutex mutex_;
    bool expects_target_ = false;
    bool holds_control_ = false;
    std::vector<client::receiver> controls_;
    std::vector<client::receiver> targets_;
    std::vector<client::sender> sources_;
    client::session source_session_;
    std::vector<client::sender> senders_;
    client::container container_{{.log_threshold = client::log_level::off}};
    client::listener broker_;

public:
    client::connection connection;
};

TEST(TransactionOnClassic, ThatWaitsForASendFailsIfAnotherHasSentOnTheSessionOfItsAccept)
{
    for (auto const is_shared : {false, true}) {
        scene s;
        auto const own = s.connection.begin();
        auto const other = s.connection.begin();
        auto const from = other.open_receiver(client::queue_address("in"));
        s.source().async_send("job", asio::detached);
        other.begin_transaction().rollback();  // Each control link counts its ids from 1.
        auto const work = own.begin_transaction();
        auto const rival = other.begin_transaction();
        work.accept(from.receive(20s));
        auto const sent = s.send(own, work);
        auto committed = work.async_commit(asio::use_future);
        if (is_shared)
            s.send(other, rival).accept();
        get(s.connection.async_sleep(1ms, asio::use_future));  // The commit has begun.
        sent.accept();
        auto const result = get(in_background([&] { committed.get(); }));
        EXPECT_EQ(result.code, is_shared
                                   ? error_code{make_error_code(error::transaction_rolled_back)}
                                   : error_code{})
            << result.what;
    }
}

TEST(ConsumerOnClassic, GoesOnWithAnyPrefetchAfterItHasDrainedForARollback)
{
    for (auto const is_adaptive : {false, true}) {
        scene s;
        client::consumer_options options{.concurrency = 2, .adaptive_prefetch = is_adaptive};
        options.receiver.credit_window = 2;
        auto const handle = [session = s.connection.begin()](client::delivery const& d) {
            if (d.message().body_text() != "bad")
                return;
            auto const work = session.begin_transaction();
            work.accept(d);
            work.rollback();
        };
        auto const consuming = s.connection.consume(client::queue_address("in"), handle, options);
        s.source().async_send("bad", asio::detached);
        ASSERT_TRUE(eventually([&] { return consuming.status().failed_tries == 1; }));
        for (unsigned i = 1; i <= 6; ++i) {
            s.source().async_send(std::to_string(i), asio::detached);
            ASSERT_TRUE(eventually([&] { return consuming.status().accepted >= i; })) << i;
        }
        consuming.stop();
    }
}

TEST(ConsumerOnClassic, DrainsOnlyOnceTheBrokerHasRolledBack)
{
    scene s;
    s.hold_control();
    auto const handle = [session = s.connection.begin()](client::delivery const& d) {
        auto const work = session.begin_transaction();
        work.accept(d);
        throw std::runtime_error{"not now"};
    };
    auto const consuming =
        s.connection.consume(client::queue_address("in"), handle, {.adaptive_prefetch = false});
    s.source().async_send("bad", asio::detached);
    s.next_control_message().answer(encoded(delivery_state{declared{.txn_id = octets("1")}}));
    auto const rollback = s.next_control_message();
    ASSERT_TRUE(eventually([&] { return consuming.status().failed_tries == 1; }));
    std::this_thread::sleep_for(100ms);  // A drain that is too early ends meanwhile.
    auto const before = s.flows_to_source();
    rollback.accept();
    EXPECT_TRUE(eventually([&] { return s.flows_to_source() > before; }));
    consuming.stop();
}

}  // namespace
}  // namespace sluice::test::classic_transactions_test

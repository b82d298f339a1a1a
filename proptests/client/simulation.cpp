// A whole client and a whole listener, messages both ways, over a network with faults, in virtual
// time. SLUICE_SEED=n replays a run, and SLUICE_TRACE=frames shows it.
#include "simulation_base.hpp"
#include "support/broker.hpp"
#include "support/hard_cases.hpp"
#include "support/restless_user.hpp"

#include <rapidcheck/gtest.h>

#include <map>

namespace sluice::prop::client_simulation_test {
namespace {

/// The peer is a listener of the library, which remembers no link.
class simulation final : public simulation_base {
public:
    explicit simulation(unsigned seed, threading mode = threading::io_thread,
                        restless_user::handlers handlers = restless_user::handlers::also_close)
        : simulation_base{seed}, restless_{seed, handlers}
    {
        run(mode);
    }

    void classify(shares& to) const
    {
        auto const some = [&](auto is) { return std::ranges::any_of(sends_, is); };
        to.met("reset", inflicted_.contains(network_fault::reset));
        to.met("one-way silence", inflicted_.contains(network_fault::silence));
        to.met("slow reader", inflicted_.contains(network_fault::slow_reader));
        to.met("a handler closed something", restless_.closed_from_handler());
        to.met("came back", reconnects_ > 0);
        to.met("a send was repeated", some([](auto& s) { return s.outcome.possible_duplicate(); }));
        to.met("a send was cancelled", some([](auto& s) { return s.cancelled && s.code; }));
    }

private:
    // ---- the server

    void serve(client::link_request const& r) override
    {
        if ((r.peer_sends() ? r.target() : r.source()).address == restless_user::address)
            return restless_.serve(r);
        if (r.peer_sends()) {
            auto o = r.receiver_defaults();
            o.credit_window = 1 + below(8);
            o.target.timeout = 0;  // it remembers no link
            receivers_.push_back(r.accept_receiver(limited(o)));
            receivers_.back().on_message([this, next = std::size_t{0}](auto d) mutable {
                auto const number = take(d);
                expect(std::exchange(next, number + 1) <= number, "a link keeps the order");
                ++sends_.at(number).arrivals;
            });
            return;
        }
        auto const& to = senders_.emplace_back(r.accept_sender());
        for (std::size_t i = 0; i < message_count; ++i)
            if (!served_.contains(i))
                to.async_send(body_of(i), [this, i](error_code ec, client::outcome const& o) {
                    if (!ec && o.accepted())
                        served_.insert(i);
                });
    }

    // ---- the client

    void play(client::container& container) override
    {
        auto o = connection_options();
        o.connector = network_->connector();
        if (below(4) != 0)
            o.reconnect = client::reconnect_options{.initial_delay = 10ms, .jitter = 0};
        auto const connection =
            await(container.async_connect("amqp://simulated:1", o, asio::use_future));
        auto const session = await(connection.async_begin(session_options(), asio::use_future));
        client::sender_options out;
        client::receiver_options in;
        out.name = "out";
        in.name = "in";
        out.rcv_settle_mode = static_cast<receiver_settle_mode>(below(2));
        in.rcv_settle_mode = static_cast<receiver_settle_mode>(below(2));
        in.credit_window = 1 + below(8);
        auto const sender = await(session.async_open_sender("q", out, asio::use_future));
        auto const receiver =
            await(session.async_open_receiver("q", limited(in), asio::use_future));
        receiver.on_message([this](client::delivery d) { received_.insert(take(d)); });

        send_among_faults(connection, sender);
        auto const survives =
            o.reconnect || inflicted_.size() == inflicted_.count(network_fault::slow_reader);
        step_until([&] { return sender.outstanding() == 0; }, "each send ends");
        step_until(
            [&] { return served_.size() == message_count || (!survives && connection.error()); },
            "the client gets all that the server has");
        close(connection);
        judge(survives);
    }
    void send_among_faults(client::connection const& connection, client::sender const& sender)
    {
        auto const restless_calls = below(2) * 8;
        for (int i = 0; i < 150 || sent_ < message_count; ++i, step()) {
            send_or_cancel(sender);
            for (unsigned n = 0; n < restless_calls; ++n) restless_.act(connection);
            maybe_inflict_fault();
        }
    }
    /// By what sender.hpp and docs/guides/recovery.md promise.
    void judge(bool survives)
    {
        expect(restless_.not_completed().empty(), "these complete: " + restless_.not_completed());
        faults_ += restless_.late_handlers();
        expect(std::ranges::includes(received_, served_), "what the client accepted, it has seen");
        judge_sends(survives);
    }

    std::vector<client::sender> senders_;  // the server's
    std::vector<client::receiver> receivers_;
    restless_user restless_;          // beside them, on the same connection
    std::set<std::size_t> served_;    // by the server, and accepted
    std::set<std::size_t> received_;  // by the client
};

/// The peer resumes links and coordinates transactions. Beside plain traffic in both directions,
/// the client moves each message of the queue "work" to "done" in a transaction.
class broker_simulation final : public simulation_base {
public:
    explicit broker_simulation(unsigned seed, threading mode = threading::io_thread)
        : simulation_base{seed}
    {
        run(mode);
    }

    void classify(shares& to) const
    {
        to.met("the client resumed a send", broker_.history().resumed_by_client > 0);
        to.met("the broker resumed a delivery", broker_.history().resumed_by_broker > 0);
        to.met("a commit was rolled back", commits_rolled_back_ > 0);
        to.met("a commit was in doubt", commits_in_doubt_ > 0);
    }

private:
    void play(client::container& container) override
    {
        for (std::size_t i = 0; i < message_count; ++i)
            for (auto const* const queue : {"in", "work"}) broker_.enqueue(queue, i, body_of(i));
        network_->start([this](auto stream) { broker_.accept(std::move(stream)); });
        auto o = connection_options();
        o.connector = network_->connector();
        o.reconnect = client::reconnect_options{.initial_delay = 10ms, .jitter = 0};
        auto const connection =
            await(container.async_connect("amqp://simulated:1", o, asio::use_future));
        auto const session = await(connection.async_begin(session_options(), asio::use_future));
        auto const mode = static_cast<receiver_settle_mode>(below(2));
        auto const work = open_receiver(session, "work", receiver_settle_mode::first);
        auto const done = open_sender(session, "done", receiver_settle_mode::first);
        auto const in = open_receiver(session, "in", mode);
        in.on_message([this](client::delivery d) { received_.insert(take(d)); });
        out_ = open_sender(session, "out", mode);

        auto const emptied = [this](char const* queue) {
            return broker_.consumed(queue).size() >= message_count;
        };
        for (; !emptied("work") && time_->elapsed() < 120s; step())
            if (auto const first = work.try_receive())
                move_in_transaction(session, {first, work.try_receive()}, done);
        step_until([&] { return sent_ == message_count && out_.outstanding() == 0; },
                   "each send ends");
        step_until([&] { return emptied("in"); }, "the client gets all that the broker has");
        out_ = {};
        close(connection);
        broker_.disconnect();
        judge(mode == receiver_settle_mode::second);
    }
    client::sender open_sender(client::session const& session, char const* queue,
                               receiver_settle_mode mode)
    {
        client::sender_options o;
        o.name = queue;
        o.rcv_settle_mode = mode;
        return await(session.async_open_sender(queue, o, asio::use_future));
    }
    client::receiver open_receiver(client::session const& session, char const* queue,
                                   receiver_settle_mode mode)
    {
        client::receiver_options o;
        o.name = queue;
        o.rcv_settle_mode = mode;
        o.credit_window = 2 + below(6);
        return await(session.async_open_receiver(queue, limited(o), asio::use_future));
    }

    void step() override
    {
        if (out_) {
            send_or_cancel(out_);
            if (time_->elapsed() < 3s)
                maybe_inflict_fault();
        }
        broker_.step(time_->elapsed());
        simulation_base::step();
    }

    client::transaction begin_transaction(client::session const& session)
    {
        for (;; step()) {
            try {
                return await(session.async_begin_transaction(asio::use_future));
            } catch (boost::system::system_error const&) {
                if (time_->elapsed() > 120s)
                    throw;
            }
        }
    }
    /// The deliveries are older than the transaction, so they may be from an earlier connection.
    void move_in_transaction(client::session const& session,
                             std::vector<client::delivery> const& batch, client::sender const& to)
    {
        auto const tx = begin_transaction(session);
        try {
            reported_committed_[simulated_broker::key_of(tx.id())] = false;
            for (auto const& d : batch) {
                if (!d)
                    continue;
                tx.accept(d);
                while (below(2) == 0) step();
                to.async_send(d.message(), tx.posting(), [](error_code, client::outcome const&) {});
            }
            if (below(8) == 0)
                return await(tx.async_rollback(asio::use_future));
        } catch (boost::system::system_error const&) {
            return;  // destroying the handle rolls back
        }
        if (below(8) != 0)
            commit(tx);
    }
    void commit(client::transaction const& tx)
    {
        try {
            await(tx.async_commit(asio::use_future));
            reported_committed_[simulated_broker::key_of(tx.id())] = true;
        } catch (boost::system::system_error const& e) {
            if (e.code() == net::to_boost(error::transaction_in_doubt)) {
                ++commits_in_doubt_;
                reported_committed_.erase(simulated_broker::key_of(tx.id()));
                return;
            }
            ++commits_rolled_back_;
            expect(e.code() == net::to_boost(error::transaction_rolled_back),
                   std::string{"a commit fails as rolled back or in doubt: "} + e.what());
        }
    }

    /// By what transaction.hpp and docs/guides/recovery.md promise.
    void judge(bool exactly_once)
    {
        for (auto const& [id, reported] : reported_committed_)
            expect(broker_.history().committed.contains(id) == reported,
                   "a transaction ends as the client reports");
        for (std::size_t i = 0; i < message_count; ++i) {
            auto const it = "message " + std::to_string(i);
            expect(broker_.consumed("work").count(i) == 1 && broker_.stored("done").count(i) == 1,
                   it + " is moved exactly once");
            expect(received_.contains(i), it + " is received");
            sends_[i].arrivals = static_cast<int>(broker_.stored("out").count(i));
            if (exactly_once) {
                expect(received_.count(i) <= 1, it + " is not received twice");
                expect(sends_[i].arrivals <= 1, it + " is not sent twice");
            }
        }
        judge_sends(true);
    }

    simulated_broker broker_{seed_, {.idle_timeout_ms = 600}};
    client::sender out_;
    std::multiset<std::size_t> received_;
    std::map<std::string, bool> reported_committed_;  // by transaction id; without those in doubt
    int commits_rolled_back_ = 0;
    int commits_in_doubt_ = 0;
};

template <class Simulation>
void check_random_seeds(threading mode = threading::io_thread)
{
    if (auto const* const seed = std::getenv("SLUICE_SEED")) {
        EXPECT_EQ(Simulation(static_cast<unsigned>(std::stoul(seed)), mode).faults(), "");
        return;
    }
    check_with_shares(10, [&](shares& met) {
        auto const seed = *rc::gen::noShrink(rc::gen::resize(100, rc::gen::arbitrary<unsigned>()));
        RC_LOG() << "SLUICE_SEED=" << seed << " replays it";
        Simulation const run{seed, mode};
        RC_ASSERT(run.faults() == "");
        run.classify(met);
    });
}

TEST(ClientSimulation, KeepsItsPromisesWhateverTheNetworkDoes) { check_random_seeds<simulation>(); }

TEST(ClientSimulation, ResumesLinksAndKeepsTransactionsAtomic)
{
    check_random_seeds<broker_simulation>();
}

TEST(ClientSimulation, KeepsItsPromisesInDirectMode)
{
    check_random_seeds<simulation>(threading::direct);
}

TEST(ClientSimulation, ResumesLinksAndKeepsTransactionsAtomicInDirectMode)
{
    check_random_seeds<broker_simulation>(threading::direct);
}

TEST(ClientSimulation, KeepsThemInRunsThatOnceWentWrong)
{
    auto const faults_of = [](unsigned seed) {
        return simulation{seed, threading::io_thread, restless_user::handlers::only_keep}.faults();
    };
    EXPECT_EQ(faults_of(1601441893), "");  // a delivery is answered while a read waits
    EXPECT_EQ(faults_of(1219347858), "");  // an answer in mode second, as its link ends
    // A delivery is accepted in a new transaction before the broker has resumed it.
    EXPECT_EQ(broker_simulation{1826668318}.faults(), "");
}

TEST(ClientSimulation, WritesTheSameOctetsAtTheSameTimesForTheSameSeed)
{
    std::set<std::size_t> digests;
    for (unsigned seed = 0; seed < 20; ++seed) {
        auto const digest = simulation{seed}.digest();
        EXPECT_EQ(simulation{seed}.digest(), digest) << "seed " << seed;
        digests.insert(digest);
    }
    EXPECT_EQ(digests.size(), 20u);
}

}  // namespace
}  // namespace sluice::prop::client_simulation_test

// A whole client and a whole listener, messages both ways, over a network with faults, in virtual
// time. The container's I/O thread is held, and the test's thread does its work, the handlers' and
// the network's. So one seed decides everything: SLUICE_SEED=n replays a run, and
// SLUICE_TRACE=frames shows it.
#include "support/broker.hpp"
#include "support/buffer_limits.hpp"
#include "support/network.hpp"
#include "support/restless_user.hpp"
#include "support/shares.hpp"
#include "support/virtual_time.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/io_context.hpp>
#include <rapidcheck/gtest.h>

#include <future>
#include <map>
#include <set>

namespace sluice::prop::client_simulation_test {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using client::error_code;

constexpr std::size_t message_count = 24;  // each way

/// Its number, and then enough for one frame or several.
std::string body_of(std::size_t number)
{
    return std::to_string(number) + std::string(number % 3 == 0 ? 1'300 : number, '.');
}

/// What the client and the server know of one send of the client's.
struct send_record {
    asio::cancellation_signal cancel;
    bool cancelled = false;
    int completions = 0;
    error_code code;
    client::outcome outcome;
    int arrivals = 0;
};

enum class threading : bool { io_thread, direct };

/// What every scenario needs: the container, the network, the clock and numbered messages.
class simulation_base {
public:
    /// What is wrong, a line each.
    std::string faults() const { return faults_ + network_->violations(); }
    std::size_t digest() const { return digest_; }

protected:
    explicit simulation_base(unsigned seed)
        : seed_{seed}, random_{seed}, network_{std::make_shared<simulated_network>(below(~0u))}
    {
    }
    ~simulation_base() = default;

    virtual void play(client::container& container) = 0;
    virtual void serve(client::link_request const&) {}

    void run(threading mode)
    {
        {
            client::container_options options{
                .id = "both",
                .handler_executor = handlers_.get_executor(),
                .on_exception = [this](auto) { expect(false, "no handler throws"); },
                .log_threshold = client::log_level::error};
            if (mode == threading::direct)
                options.io_executor = handlers_.get_executor();
            client::container container(std::move(options));
            auto const listener = listen(container);
            std::promise<void> held;
            std::promise<void> over;  // when it goes
            auto const is_held = held.get_future();
            if (mode == threading::io_thread) {
                asio::post(*io_, [held = std::move(held), is_over = over.get_future()]() mutable {
                    held.set_value();
                    is_over.wait();
                });
                is_held.wait();
            } else {
                handlers_.poll();  // starts the listener
            }
            virtual_time time;
            time_ = &time;
            play(container);
        }
        handlers_.restart();
        handlers_.poll();
    }

    unsigned below(unsigned limit) { return static_cast<unsigned>(random_() % limit); }
    void expect(bool holds, std::string const& what)
    {
        faults_ += holds ? "" : "not so: " + what + '\n';
    }

    /// Such a run has no heartbeats either, so it cannot notice a silent network.
    bool has_small_buffers() const { return seed_ % 4 == 3; }
    template <class Options>
    Options limited(Options const& o)
    {
        return has_small_buffers() ? limits_.shrink(o) : o;
    }
    client::connection_options connection_options()
    {
        return limited(client::connection_options{.sasl = client::sasl_choice::none,
                                                  .timeout = 2s,
                                                  .max_frame_size = 512,
                                                  .idle_timeout = 600ms,
                                                  .output_buffer_size = 2'048,
                                                  .input_buffer_size = 2'048,
                                                  .audit = client::audit_mode::off});
    }
    client::session_options session_options()
    {
        return limited(
            client::session_options{.next_outgoing_id = transfer_id{0xffff'ffffu - below(20)},
                                    .next_delivery_id = delivery_number{0xffff'ffffu - below(10)},
                                    .incoming_window = 2 + below(30),
                                    .policy = engine::flow_policy::strict,
                                    .timeout = 30s});
    }

    client::listener listen(client::container& container)
    {
        client::listener_options o{.connection = connection_options(),
                                   .session = session_options()};
        o.acceptor = [this](asio::any_io_executor const& on, auto&&...) {
            io_ = &static_cast<asio::io_context&>(asio::query(on, asio::execution::context));
            return std::shared_ptr<net::tcp_listener>{network_};
        };
        return container.listen("simulated", 1, o, {.on_link = [this](auto r) { serve(r); }});
    }

    /// It is answered some time later. @returns its number
    std::size_t take(client::delivery const& d)
    {
        std::string const text{d.message().body_text().value_or("")};
        auto const number = std::stoul(text);
        expect(text == body_of(number), "a message arrives as it was sent");
        held_.push_back(d);
        return number;
    }
    virtual void step()
    {
        for (; !held_.empty() && below(2) == 0; held_.pop_front()) {
            try {
                held_.front().accept();
            } catch (boost::system::system_error const& e) {
                expect(e.code() == net::to_boost(error::stale_delivery), e.what());
            }
        }
        time_->advance(5ms);
        network_->advance_to(time_->elapsed());
        int turns = 0;
        for (auto more = true; more;) {
            handlers_.restart();
            if (++turns > 10'000) {  // and nothing that waits for it could be ended
                std::fprintf(stderr, "SLUICE_SEED=%u: a connection spins\n", seed_);
                std::abort();
            }
            more = false;
            for (auto n = 1 + below(8); n > 0 && io_->poll_one() > 0; --n) more = true;
            more = handlers_.poll() > 0 || more;
        }
    }
    template <class Done>
    void step_until(Done done, char const* what)
    {
        for (auto const limit = time_->elapsed() + 20s; !done() && time_->elapsed() < limit;)
            step();
        expect(done(), what);
    }

    template <class Result>
    Result await(std::future<Result> call)
    {
        // Each call has a deadline, and the clock moves.
        while (call.wait_for(0s) != std::future_status::ready) step();
        return call.get();
    }
    void send(client::sender const& sender, std::size_t number)
    {
        auto& s = sends_[number];
        auto const done = [&s](error_code ec, client::outcome const& o) {
            ++s.completions;
            s.code = ec;
            s.outcome = o;
        };
        sender.async_send(body_of(number), asio::bind_cancellation_slot(s.cancel.slot(), done));
    }

    void send_or_cancel(client::sender const& sender)
    {
        if (sent_ < message_count && below(3) == 0)
            send(sender, sent_++);
        if (sent_ > 0 && below(20) == 0) {
            auto& s = sends_[below(static_cast<unsigned>(sent_))];
            s.cancelled = true;
            s.cancel.emit(asio::cancellation_type::terminal);
        }
    }
    void maybe_inflict_fault()
    {
        if (below(60) != 0)
            return;
        auto const fault = static_cast<network_fault>(below(3));
        if (fault != network_fault::silence || !has_small_buffers())
            network_->inflict(*inflicted_.insert(fault).first);
    }
    void close(client::connection const& connection)
    {
        reconnects_ = connection.reconnects();
        connection.async_close([this](error_code) { closed_ = true; });
        step_until([&] { return closed_; }, "the close ends");
        step_until([&] { return network_->all_closed(); }, "no socket is left");
        digest_ = network_->digest();
    }
    void judge_sends(bool survives)
    {
        for (auto const& s : sends_) {
            auto const it =
                "send " + std::to_string(&s - sends_.data()) + " (" + s.code.message() + ") ";
            expect(s.completions == 1, it + "completes once");
            expect(!survives || s.cancelled || s.outcome.accepted(), it + "is accepted");
            if (!s.code)
                expect(s.arrivals == 1 || (s.arrivals > 1 && s.outcome.possible_duplicate()),
                       it + "arrives once, or says that it may not");
            else if (s.code != net::to_boost(error::outcome_unknown))
                expect(s.arrivals == 0, it + "does not arrive");
        }
    }

    unsigned const seed_;
    std::mt19937 random_;
    test::buffer_limits limits_{seed_};
    std::shared_ptr<simulated_network> network_;
    asio::io_context handlers_;
    asio::io_context* io_ = nullptr;
    virtual_time* time_ = nullptr;
    std::array<send_record, message_count> sends_;
    std::deque<client::delivery> held_;
    std::set<network_fault> inflicted_;
    std::uint64_t reconnects_ = 0;
    bool closed_ = false;
    std::size_t digest_ = 0;
    std::string faults_;
    std::size_t sent_ = 0;
};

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
        to.one_case();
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
    restless_user restless_;   // beside them, on the same connection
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
        to.one_case();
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

    simulated_broker broker_{seed_};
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
    shares met;
    ASSERT_TRUE(rc::check([&] {
        auto const seed = *rc::gen::noShrink(rc::gen::resize(100, rc::gen::arbitrary<unsigned>()));
        RC_LOG() << "SLUICE_SEED=" << seed << " replays it";
        Simulation const run{seed, mode};
        RC_ASSERT(run.faults() == "");
        run.classify(met);
    }));
    met.expect_each(10);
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

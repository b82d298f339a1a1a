// Large messages get a connection on loan, and then its leader reads on after a full buffer. There
// are no heartbeats, so input or a command that nobody looks for would wait for ever.
#include "schedules/scheduler.hpp"
#include "support/certificates.hpp"
#include "support/client.hpp"
#include "support/seed_range.hpp"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <future>
#include <random>
#include <string>
#include <thread>

namespace sluice::test::schedules::large_messages_test {
namespace {

using namespace std::chrono_literals;

/// A server sends large messages and then a smaller one. The client's handler accepts each and may
/// echo it, and after one of them it blocks. Everything has to arrive meanwhile, in both
/// directions.
class blocked_echo {
public:
    blocked_echo(std::uint64_t seed, bool tls) : random_{seed}
    {
        connecting_.idle_timeout = {};
        connecting_.input_buffer_size = hides_input_ ? 6'000 : 20'000 + random_() % 100'000;
        listening_.connection.idle_timeout = {};
        if (!tls)
            return;
        authority const ca;
        auto const id = ca.issue();
        listening_.tls = {.cert_file = id.certificate, .key_file = id.key};
        connecting_.tls.ca_file = ca.pem();
    }

    /// @returns the fault, or an empty text
    std::string run()
    {
        if (hides_input_)  // A slow program would not keep a loan.
            run_at_full_speed();
        std::promise<client::sender> attached;
        client::server_handlers handlers;
        handlers.on_link = [&](client::link_request const& asked) {
            if (asked.name() == "echoes")
                asked.accept_receiver().on_message([this](client::delivery const& d) {
                    d.accept();
                    ++echoed_;
                });
            else
                attached.set_value(asked.accept_sender());
        };
        client::container server;
        auto const listener = server.listen("127.0.0.1", 0, listening_, handlers);
        client::container container;
        auto const scheme = std::string{connecting_.tls.ca_file.empty() ? "amqp://" : "amqps://"};
        auto const connection = container.connect(scheme + listener.address(), connecting_);
        auto const session = connection.begin();
        client::sender_options named;
        named.name = "echoes";
        auto const echoes = session.open_sender("echoes", named);
        client::receiver_options roomy;
        roomy.inbox_bytes_max = std::size_t{8} << 20;
        auto const from = session.open_receiver("messages", roomy);
        from.on_message([this, echoes](client::delivery const& d) { handle(d, echoes); });

        auto const to = attached.get_future().get();
        send_all(to);
        auto fault = first_fault(from);
        released_ = true;
        auto const is_done = [&] {
            return accepted_ == count && has_echoes(count) && echoes.outstanding() == 0;
        };
        if (fault.empty() && !wait_until(is_done))
            fault = "messages are left after the handler has returned\n";
        connection.close();
        return fault;
    }

private:
    static constexpr unsigned count = 56;

    template <class Condition>
    static bool wait_until(Condition condition, std::chrono::milliseconds patience = 10s)
    {
        auto const deadline = virtual_now() + patience;
        while (!condition() && virtual_now() < deadline) std::this_thread::sleep_for(1ms);
        return condition();
    }
    /// Four bursts, each in its own period of a loan.
    void send_all(client::sender const& to)
    {
        for (unsigned i = 1; i <= count; ++i) {
            if (i % (count / 4) == 1)
                std::this_thread::sleep_for(1ms);
            auto const size = i < count ? 50'000 + random_() % 30'000 : 10'000 + random_() % 5'000;
            to.async_send(message{bytes(size)},
                          [this](client::error_code ec, client::outcome const& o) {
                              accepted_ += !ec && o.accepted() ? 1U : 0U;
                          });
        }
    }
    void handle(client::delivery const& d, client::sender const& echoes)
    {
        d.accept();
        if (echo_size_ > 0)
            echoes.async_send(message{bytes(echo_size_)}, [](auto const&...) {});
        if (++handled_ == blocks_after_)
            while (!released_) std::this_thread::sleep_for(1ms);
    }
    bool has_echoes(std::uint64_t expected) const { return echo_size_ == 0 || echoed_ == expected; }
    std::string first_fault(client::receiver const& from) const
    {
        if (!wait_until(
                [&] { return from.counters().messages == count && handled_ == blocks_after_; }))
            return "input is stranded\n";
        constexpr auto soon = 500ms;  // before the turn of any timer
        if (!wait_until([&] { return accepted_ == blocks_after_; }, soon))
            return "an outcome is stranded\n";
        return wait_until([&] { return has_echoes(blocks_after_); }, soon) ? ""
                                                                           : "a send is stranded\n";
    }

    std::mt19937_64 random_;
    /// Aims at a handler that blocks while TLS holds the last message and the socket is empty.
    /// There are no echoes then, because their outcomes are further input and would end a stall.
    bool const hides_input_ = random_() % 3 != 0;
    std::size_t const echo_size_ = hides_input_ ? 0 : std::array{10U, 60'000U}[random_() % 2];
    std::uint64_t const blocks_after_ = count - (hides_input_ ? 1 : random_() % 20);
    client::connection_options connecting_{.sasl = client::sasl_choice::none,
                                           .audit = client::audit_mode::off};
    client::listener_options listening_;
    std::atomic<unsigned> handled_{0};
    std::atomic<unsigned> accepted_{0};
    std::atomic<unsigned> echoed_{0};
    std::atomic<bool> released_{false};
};

void run_seeds(bool tls)
{
    auto const seeds = seeds_from_environment(30);
    for (auto seed = seeds.first; seed - seeds.first < seeds.count; ++seed) {
        ASSERT_EQ(run_schedule(~seed, [&] { return blocked_echo{seed, tls}.run(); }).faults, "")
            << "SLUICE_SEED=" << seed << " replays this";
    }
}

TEST(ScheduledLargeMessages, PassAHandlerThatBlocksOnTcp) { run_seeds(false); }

TEST(ScheduledLargeMessages, PassAHandlerThatBlocksOnTls) { run_seeds(true); }

}  // namespace
}  // namespace sluice::test::schedules::large_messages_test

// connection_options::unsent_max: little waits in the socket, and a close loses nothing for that.
#include "client/state/long_send.hpp"
#include "support/certificates.hpp"
#include "support/client.hpp"
#include "support/eventually.hpp"
#include "support/held_thread.hpp"
#include "support/hooked_stream.hpp"
#include "support/numbered.hpp"
#include "support/socket_peer.hpp"

#include <boost/asio/detached.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#ifdef __linux__
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#endif

#include <vector>

namespace sluice::test::unsent_limit_test {
namespace {

constexpr std::size_t mebibyte = std::size_t{1} << 20;

#ifdef __linux__
struct setup {
    bool tls = false;
    int links = 2;
    std::size_t size = 20 * mebibyte;
    std::size_t unsent_max = client::connection_options{}.unsent_max;
    bool always = false;
};

struct written {
    std::size_t limit = 0;  ///< the socket's, when it is full
    std::uint64_t by_close = 0;
};

/// The client's socket, which is the one that is connected to `port`.
int socket_to(std::uint16_t port)
{
    for (int descriptor = 0; descriptor < 4'096; ++descriptor) {
        sockaddr_in peer{};
        socklen_t size = sizeof peer;
        // NOLINTNEXTLINE(cppcoreguidelines-pro-type-reinterpret-cast)
        if (::getpeername(descriptor, reinterpret_cast<sockaddr*>(&peer), &size) != 0
            || peer.sin_family != AF_INET || ntohs(peer.sin_port) != port)
            continue;
        return descriptor;
    }
    ADD_FAILURE() << "no socket";
    return -1;
}

std::size_t limit_of_socket_to(std::uint16_t port)
{
    int limit = 0;
    socklen_t size = sizeof limit;
    EXPECT_EQ(::getsockopt(socket_to(port), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &limit, &size), 0);
    return static_cast<std::size_t>(limit);
}

std::size_t bytes_in_flight_to(std::uint16_t port)
{
    int queued = 0;
    int unsent = 0;
    EXPECT_EQ(::ioctl(socket_to(port), SIOCOUTQ, &queued), 0);
    EXPECT_EQ(::ioctl(socket_to(port), SIOCOUTQNSD, &unsent), 0);
    return static_cast<std::size_t>(std::max(queued - unsent, 0));
}

/// Sends to a peer that has stopped reading, and closes the sender.
written write_to_stalled_peer(setup const& s)
{
    authority const ca;
    client::listener_options at_server;
    client::connection_options options{.unsent_max = s.unsent_max, .always_limit_unsent = s.always};
    if (s.tls) {
        auto const own = ca.issue();
        at_server.tls.emplace();
        at_server.tls->cert_file = own.certificate;
        at_server.tls->key_file = own.key;
        options.tls.ca_file = ca.pem();
    }
    client::container server;
    auto const accept = [](client::link_request const& request) {
        auto wide = request.receiver_defaults();
        wide.max_message_size = 64 * mebibyte;
        request.accept_receiver(wide).on_message([](client::delivery const& d) { d.try_accept(); });
    };
    auto const listener = server.listen("127.0.0.1", 0, at_server, {.on_link = accept});
    client::container container{{.log = [](client::log_level, std::string_view) {}}};
    auto const connection =
        container.connect((s.tls ? "amqps://" : "amqp://") + listener.address(), options);
    std::vector<client::sender> senders;
    senders.reserve(2);
    for (int i = 0; i < s.links; ++i) senders.push_back(connection.open_sender("q"));
    auto const& out = senders.back();
    out.send("there is credit").or_throw();

    held_thread stall{server};
    stall.wait_until_held();
    auto const blocked = connection.blocked();
    all_at_once(container, [&] {
        out.async_send(std::string(s.size, 'x'), {.settled = true}, boost::asio::detached);
        out.async_send(std::string(5'000'000, 'x'), {.settled = true}, boost::asio::detached);
        out.async_send("left over", boost::asio::detached);
    });
    EXPECT_TRUE(blocked.next(patience));
    auto const bytes_written = [&] {  // Counters are published at the end of a turn.
        for (int i = 0; i < 2; ++i)
            connection.async_sleep(client::milliseconds{20}, boost::asio::use_future).get();
        return connection.counters().bytes_written;
    };
    auto const before = bytes_written();
    written seen{.limit = limit_of_socket_to(listener.port())};
    out.async_close(boost::asio::detached);
    seen.by_close = bytes_written() - before;
    stall.go_on();
    return seen;
}

TEST(UnsentLimit, HoldsALongMessageBackUntilAClose)
{
    for (auto const tls : {false, true}) {
        auto const seen = write_to_stalled_peer({.tls = tls});
        EXPECT_EQ(seen.limit, 128U * 1024) << tls;
        EXPECT_GT(seen.by_close, mebibyte) << tls;
    }
}

TEST(UnsentLimit, SparesASingleLinkAndMessagesThatASocketCouldHold)
{
    for (setup const s : {setup{.links = 1}, setup{.size = 5'000'000}, setup{.unsent_max = 0}})
        EXPECT_EQ(write_to_stalled_peer(s).limit, 0U);
}

TEST(UnsentLimit, OnRequestHoldsEveryMessageBackUntilAClose)
{
    auto const seen = write_to_stalled_peer({.links = 1, .size = 1'000'000, .always = true});
    EXPECT_EQ(seen.limit, 128U * 1024);
    EXPECT_GT(seen.by_close, mebibyte);
}

/// The most unsent bytes that a flow waits behind, beside a sender whose peer reads in steps.
/// @param size of each message; 0 for one streamed body
std::size_t most_ahead_of_a_flow(bool tls, std::size_t size)
{
    bytes const body(8 * mebibyte);
    client::container container{{.log = [](client::log_level, std::string_view) {}}};
    socket_peer peer{tls};
    auto const connection = peer.connect(container, {.always_limit_unsent = true});
    auto const in = peer.receiver_without_credit(connection);
    auto const out = peer.sender_with_credit(connection);
    auto const stream = size == 0 ? out.stream() : client::body_stream{};
    if (size == 0)
        stream.async_write_data(body, asio::detached);
    for (std::size_t sent = 0; size > 0 && sent < body.size(); sent += size)
        out.async_send(std::string(size, 'x'), asio::detached);
    auto const pause = [&](int ms) {
        connection.async_sleep(client::milliseconds{ms}, asio::use_future).get();
    };
    std::size_t most = 0;
    for (std::uint32_t credit = 1; peer.bytes_read() < 5 * mebibyte; ++credit) {
        for (std::uint32_t i = 0; i <= credit % 5; ++i) peer.skip_to<transfer>();
        pause(10);  // lets the socket fill
        in.add_credit(1);
        pause(0);
        auto const in_flight = bytes_in_flight_to(peer.port());
        auto const sent = peer.bytes_arrived() + in_flight;
        while (peer.skip_to<flow>()->link_credit != credit) {}
        most = std::max(most, peer.bytes_read() - std::min(sent, peer.bytes_read()));
    }
    return most;
}

TEST(UnsentLimit, OnRequestLeavesAtMostTwoFramesAheadOfAFlow)
{
    for (auto const tls : {false, true})
        for (auto const kib : {0U, 1'024U, 64U, 4U})
            EXPECT_LE(most_ahead_of_a_flow(tls, std::size_t{kib} * 1024), 144U * 1024)
                << kib << " KiB, TLS " << tls;
}

/// The system sends what the socket has taken, even if the program exits.
TEST(UnsentLimit, ByDefaultLeavesTheEndOfAnyRunOfSendsToTheSocket)
{
    struct program {
        std::size_t count;
        std::size_t size;
        bool is_presettled;
        int answered;
    };
    for (auto p : {program{30, 100'000, true, 0}, program{1, 3'000'000, false, 0},
                   program{90, 100'000, true, 0}, program{4, 3'000'000, false, 3},
                   program{90, 100'000, false, 10}}) {
        client::container container{{.log = [](client::log_level, std::string_view) {}}};
        socket_peer peer{false};
        auto const connection = peer.connect(container);
        auto const idle = peer.receiver_without_credit(connection);
        auto const out = peer.sender_with_credit(connection);
        for (std::size_t i = 0; i < p.count; ++i)
            out.async_send(std::string(p.size, 'x'), {.settled = p.is_presettled}, asio::detached);
        auto const total = p.count * p.size;
        disposition accept{.role = role::receiver, .settled = true, .state = {encoded_accepted}};
        while (peer.bytes_read() < total - mebibyte) {
            auto const part = peer.skip_to<transfer>();
            accept.first = part->delivery_id.value_or(accept.first);
            if (!part->more && p.answered-- > 0)
                peer.send(accept);
        }
        EXPECT_TRUE(eventually([&] { return connection.counters().bytes_written > total; }));
        EXPECT_EQ(limit_of_socket_to(peer.port()), 0U);
    }
}
#endif

TEST(UnsentLimit, OnRequestRefusesATransportWithoutIt)
{
    client::container container;
    auto const listener = container.listen("127.0.0.1", 0, {}, {});
    auto const connect = [&] {
        container.connect("amqp://" + listener.address(),
                          hooked([](net::readiness) {}, {.always_limit_unsent = true}));
    };
    EXPECT_THAT(connect, testing::ThrowsMessage<boost::system::system_error>(
                             testing::HasSubstr("turn always_limit_unsent off")));
}

TEST(UnsentLimit, OnRequestNeedsASize)
{
    client::container container;
    auto const listener = container.listen("127.0.0.1", 0, {}, {});
    auto const connect = [&] {
        container.connect("amqp://" + listener.address(),
                          {.unsent_max = 0, .always_limit_unsent = true});
    };
    EXPECT_THAT(connect, testing::ThrowsMessage<boost::system::system_error>(
                             testing::HasSubstr("always_limit_unsent")));
}

TEST(UnsentLimit, AppliesOnlyToBytesThatWouldWaitAnyway)
{
    using client::detail::length_of;
    using client::detail::long_send_bytes;
    using enum client::detail::send_length;
    for (std::uint64_t size = 0; size < 3 * long_send_bytes; size += mebibyte / 2)
        for (std::uint64_t sent = 0; sent <= size; sent += mebibyte / 4) {
            auto const whole = length_of({.size = size, .sent = sent});
            EXPECT_EQ(whole == ordinary, size - sent <= long_send_bytes);
            EXPECT_EQ(whole == very_long, sent > 0 && size - sent > long_send_bytes);
            EXPECT_EQ(length_of({.is_streamed = true, .sent = sent}),
                      sent > long_send_bytes ? very_long : undecided);
            EXPECT_EQ(length_of({.is_streamed = true, .is_presettled = true, .sent = sent}),
                      ordinary);
            EXPECT_EQ(length_of({.is_streamed = true, .is_finished = true, .sent = sent}),
                      ordinary);
        }
}

TEST(UnsentLimit, IsRefusedBeyondItsMaximum)
{
    client::container container;
    auto const connect = [&] {
        container.connect("amqp://127.0.0.1:1", {.unsent_max = (std::size_t{1} << 30) + 1});
    };
    EXPECT_THAT(connect, testing::ThrowsMessage<boost::system::system_error>(
                             testing::HasSubstr("unsent_max")));
}

}  // namespace
}  // namespace sluice::test::unsent_limit_test

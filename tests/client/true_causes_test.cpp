// Errors and warnings name the true cause, and give no advice that cannot help.
#include "support/client_rig.hpp"
#include "support/node_rig.hpp"
#include "support/recorded_log.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::true_causes_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::Not;

error_view const denied{.condition = "amqp:unauthorized-access"};

/// The error of a send that the peer ignores, after twenty sends of 6 kB.
std::string timeout_after_large_sends(bool are_answered)
{
    client_rig rig;
    auto const to = rig.sender(100);
    for (std::uint32_t id = 0; id < 20; ++id) {
        auto sent = to.async_send(std::string(6'000, 'x'), asio::use_future);
        rig.peer.skip_to<transfer>();
        if (are_answered) {
            rig.peer.settle(id, id);
            get(sent).or_throw();
        }
    }
    auto const late = get(in_background([&] { to.send("small", {.timeout = 2s}).or_throw(); }));
    EXPECT_EQ(late.code, error::outcome_unknown);
    return late.what;
}

TEST(TrueCauses, ATimeoutDoesNotBlameLargeSendsThatHaveTheirOutcomes)
{
    auto const text = timeout_after_large_sends(true);
    EXPECT_THAT(text, HasSubstr("may or may not have arrived"));
    EXPECT_THAT(text, Not(HasSubstr("large messages")));
}

TEST(TrueCauses, ATimeoutBehindLargeSendsStillSaysThatTheMessageMayHaveArrived)
{
    auto const text = timeout_after_large_sends(false);
    EXPECT_THAT(text, HasSubstr("may or may not have arrived"));
    EXPECT_THAT(text, HasSubstr("large messages are being written"));
}

TEST(TrueCauses, ARefusedControlLinkNamesTheTransaction)
{
    client_rig rig;
    auto beginning = in_background([&] { return rig.session.begin_transaction(); });
    auto const theirs = rig.peer.skip_to<attach>();
    rig.peer.send(attach{.name = theirs->name, .role = role::receiver});
    rig.peer.send(detach{.closed = true, .error = denied});
    auto const text = get(beginning).what;
    EXPECT_THAT(text, HasSubstr("transaction coordinator"));
    EXPECT_THAT(text, HasSubstr("amqp:unauthorized-access"));
    EXPECT_THAT(text, Not(HasSubstr("no address")));
}

TEST(TrueCauses, TheLinksOfAServerNameTheAddressThatTheClientAskedFor)
{
    std::promise<client::sender> prices;
    std::promise<client::receiver> orders;
    auto sender = prices.get_future();
    auto receiver = orders.get_future();
    client::container container;
    auto const accept = [&](client::link_request const& r) {
        r.peer_sends() ? orders.set_value(r.accept_receiver())
                       : prices.set_value(r.accept_sender());
    };
    auto const server = container.listen("127.0.0.1", 0, {}, {.on_link = accept});
    auto const connection = container.connect("amqp://" + server.address());
    auto const from = connection.open_receiver("prices");
    auto const to = connection.open_sender("orders");
    auto const out = get(sender);
    auto const in = get(receiver);
    EXPECT_THAT(get(in_background([&] { out.send("x", {.timeout = 1ms}).or_throw(); })).what,
                HasSubstr("sender for 'prices'"));
    EXPECT_THAT(get(in_background([&] { return in.receive(1ms); })).what,
                HasSubstr("receiver for 'orders'"));
}

TEST(TrueCauses, ADrainThatExceedsTheSessionsBufferNamesThatLimit)
{
    node_rig rig;
    client::receiver_options options;
    options.credit_window = 0;
    options.inbox_max = 1;
    auto const drain = [&] {
        rig.fill("q", 50);
        auto const narrow = rig.connection.begin({.incoming_window = 4, .buffered_bytes_max = 1});
        auto const from = narrow.open_receiver("q", options);
        from.add_credit(100);
        from.drain();
    };
    std::string text;
    // A busy machine needs a longer timeout to attach and to fill the window.
    for (options.timeout = 200ms; options.timeout < 10s && text.find("window") == std::string::npos;
         options.timeout *= 3)
        text = get(in_background(drain)).what;
    EXPECT_THAT(text, HasSubstr("drain must fit"));
    EXPECT_THAT(text, HasSubstr("buffered_bytes_max"));
    EXPECT_THAT(text, Not(HasSubstr("credit_window")));
    EXPECT_THAT(text, Not(HasSubstr("own session")));
}

}  // namespace
}  // namespace sluice::test::true_causes_test

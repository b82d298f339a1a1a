// A channel writes only where its users may.
#include "channel_rig.hpp"

#include <sluice/net/sasl_users.hpp>

#include <gtest/gtest.h>

namespace sluice::channels::permissions_test {
namespace {

std::string user_line(std::string name, std::string const& writes)
{
    net::sasl_user user{.name = std::move(name),
                        .keys = {},
                        .grants = {{net::access::read, "c*"}, {net::access::write, writes}}};
    user.keys.push_back(
        net::derive_scram_keys(net::scram_hash::sha256, "secret", bytes(16), 4'096).value());
    user.keys.push_back(
        net::derive_scram_keys(net::scram_hash::sha512, "secret", bytes(16), 4'096).value());
    return net::sasl_user_line(user) + "\n";
}

TEST(ChannelPermissions, TheDefaultDeadLetterQueueNeedsAUserWhoMayWriteToIt)
{
    node::node_options with_users;
    with_users.users = std::make_shared<net::sasl_users const>(
        net::sasl_users::parse(user_line("narrow", "c") + user_line("wide", "c*"), "users")
            .value());
    node::node broker{with_users};
    auto const host = ":secret@127.0.0.1:" + std::to_string(broker.listen("127.0.0.1", 0).value());
    client::container container;
    auto const narrow = container.connect("amqp://narrow" + host);
    auto const wide = container.connect("amqp://wide" + host);
    options const one_try{.capacity = 1, .tries_max = 1};

    auto const c = sluice::channel<int>::open(narrow, "c", one_try);
    c.send(7);
    c.recv_ack()->fail();
    ASSERT_EQ(c.state().size, 1U) << "the value is requeued";

    auto const other = sluice::channel<int>::open(wide, "c", one_try);
    c.recv_ack()->fail();
    EXPECT_EQ(c.state().size, 0U);
    EXPECT_EQ(wide.open_receiver("c.dead").receive().message().body_text(), "7");
}

}  // namespace
}  // namespace sluice::channels::permissions_test

// Floods at a listener beside an honest client of it: that one is served all the while, and what is
// held stays bounded.
#include "support/client_rig.hpp"
#include "support/flood.hpp"

namespace sluice::test::listener_flood_test {
namespace {

/// A server that accepts each message of the links to "honest", and lets go of all others.
struct ListenerFlood : testing::Test {
    /// @param octets are written over and over after an open; on a new connection when that ends
    void expect_served_beside(bytes_view octets)
    {
        auto const connection = user.connect("amqp://" + listening.address());
        auto const sender = connection.open_sender("honest");
        expect_served([&] { EXPECT_TRUE(sender.send("hello").accepted()); },
                      [&, all = repeated(octets)] { write(all); });
    }

    void write(bytes_view octets)
    try {
        if (!peer) {
            peer = std::make_unique<scripted_peer>();
            peer->connect_to(listening.port());
            peer->send_header(protocol_id::amqp);
            peer->send(open{.container_id = "flood"});
        }
        peer->send_octets(octets);
    } catch (boost::system::system_error const&) {
        peer.reset();
    }

    std::unique_ptr<scripted_peer> peer;
    std::mutex mutex;
    std::vector<client::receiver> receivers;
    client::container server{"server"};
    client::container user{"user"};
    client::listener listening =
        server.listen("127.0.0.1", 0, {}, {.on_link = [this](client::link_request r) {
                          auto in = r.accept_receiver();
                          if (r.target().address != "honest")
                              return;
                          in.on_message([](client::delivery const& d) { d.accept(); });
                          std::lock_guard const lock{mutex};
                          receivers.push_back(std::move(in));
                      }});
};

TEST_F(ListenerFlood, OfEmptyFramesKeepsNothingAndServesOthers)
{
    bytes frame(frame_header_size);
    write_frame_header(frame.data(), frame_header_size, frame_type::amqp, 0);
    expect_served_beside(frame);
}

TEST_F(ListenerFlood, OfAttachesAndDetachesKeepsNothingAndServesOthers)
{
    auto const to = encoded(target{});
    auto const link = attach{.name = "flood",
                             .handle = handle{0},
                             .role = role::sender,
                             .target = {to},
                             .initial_delivery_count = sequence_number{0}};
    auto session = scripted_peer::encoded(begin{.incoming_window = 10, .outgoing_window = 10});
    for (int i = 0; i < 50; ++i) {
        append_to(session, scripted_peer::encoded(link));
        append_to(session, scripted_peer::encoded(detach{.handle = handle{0}, .closed = true}));
    }
    append_to(session, scripted_peer::encoded(sluice::end{}));
    expect_served_beside(session);
}

}  // namespace
}  // namespace sluice::test::listener_flood_test

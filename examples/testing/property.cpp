// A RapidCheck property of a consumer with a deliberate bug. It prints the smallest failing input.
#include <sluice/client/client.hpp>
#include <sluice/test/fake_peer.hpp>

#include <rapidcheck.h>

#include <future>
#include <string>
#include <vector>

namespace client = sluice::client;

namespace {

// [property]
/// The code under test. It should accept orders of up to 10 items.
void take_orders(std::string const& url, client::connection_options const& options)
{
    client::container container{{.log_threshold = client::log_level::off}};
    auto const connection = container.connect(url, options);
    auto const orders = connection.open_receiver("orders", {.credit_window = 100});
    while (true) {
        auto const order = orders.receive();
        if (std::stoi(order.message().body_text().value()) < 10)  // the bug
            order.accept();
        else
            order.reject();
    }
}

void accepts_up_to_ten_items()
{
    auto const orders = *rc::gen::container<std::vector<int>>(rc::gen::inRange(1, 30));
    sluice::test::memory_network const network;
    std::future<void> running;  // Declared before the peer, so it is destroyed after it.
    sluice::test::fake_peer peer{network};
    running = std::async(std::launch::async, take_orders, peer.url(), network.client());
    peer.open_connection();
    peer.begin_session();
    peer.attach_link();
    peer.skip_to<sluice::flow>();  // credit
    for (std::uint32_t id = 0; auto const items : orders) {
        peer.deliver(id++, sluice::encoded(sluice::message{std::to_string(items)}));
        auto const outcome = peer.skip_to<sluice::disposition>();
        auto const accepted = sluice::same_bytes(outcome->state.encoded, sluice::encoded_accepted);
        RC_ASSERT(accepted == (items <= 10));
    }
}
// [property]

}  // namespace

int main() { return rc::check(&accepts_up_to_ten_items) ? 0 : 1; }

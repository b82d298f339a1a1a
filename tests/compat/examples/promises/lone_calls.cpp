// In 1.9.0, a push or an accept was written without any further call. This program makes one, and
// then only watches the broker.
#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/node/node.hpp>

#include <cstdint>

int main()
{
    constexpr std::uint64_t count = 50;
    sluice::node::node broker;
    if (!broker.listen("127.0.0.1", 0))
        return 2;
    auto const reaches_depth = [&](std::uint64_t depth) {
        return broker.wait_for("jobs", [=](auto const& q) { return q.length == depth; })
            .has_value();
    };
    sluice::client::container container;
    auto const connection = container.connect(broker.url());
    sluice::client::send_pipeline const pipeline{connection.open_sender("jobs")};
    for (std::uint64_t i = 1; i <= count; ++i) {
        pipeline.push(sluice::message{sluice::bytes(65'536)});
        if (!reaches_depth(i))
            return 1;
    }
    auto const jobs = connection.open_receiver("jobs");
    for (std::uint64_t i = 1; i <= count; ++i) {
        jobs.receive().accept();
        if (!reaches_depth(count - i))
            return 1;
    }
    connection.close();
}

// 1.6.0: an Azure receiver keeps the prefetch that the program sets, and with the default one it
// serves every way of receiving and holds ten messages.
#include <sluice/azure/azure.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <chrono>
#include <iostream>
#include <mutex>
#include <thread>

namespace azure = sluice::azure;
namespace client = sluice::client;
using namespace std::chrono_literals;

namespace {

/// Accepts every token, and has 100 messages for each receiver.
client::listener serve(client::container& container)
{
    struct links {
        std::mutex mutex;
        client::sender replies;
        std::vector<client::sender> queues;
    };
    client::server_handlers handlers;
    handlers.on_link = [all = std::make_shared<links>()](client::link_request const& request) {
        auto const ignore = [](client::error_code, client::outcome const&) {};
        if (request.peer_sends())
            return request.accept_receiver().on_message([all, ignore](client::delivery const& d) {
                sluice::message reply;
                reply.properties.correlation_id = d.message().properties.message_id;
                reply.application_properties["status-code"] = 202;
                d.try_accept();
                std::lock_guard const lock{all->mutex};
                all->replies.async_send(reply, ignore);
            });
        std::lock_guard const lock{all->mutex};
        if (request.source().address == "$cbs") {
            all->replies = request.accept_sender();
            return;
        }
        auto const& queue = all->queues.emplace_back(request.accept_sender());
        for (int i = 0; i < 100; ++i) queue.async_send(sluice::message{"job"}, ignore);
    };
    return container.listen("127.0.0.1", 0, {}, handlers);
}

void await(char const* what, std::function<bool()> const& holds)
{
    auto const deadline = std::chrono::steady_clock::now() + 1min;
    for (; !holds(); std::this_thread::sleep_for(2ms))
        if (std::chrono::steady_clock::now() > deadline)
            throw std::runtime_error{what};
}

void sets_the_prefetch(azure::connection const& connection)
{
    auto const expect_window = [&](azure::receiver_options const& options, std::uint32_t size) {
        auto const receiver = connection.open_receiver("q", options);
        await("no window", [&] { return receiver.link().counters().unsettled == size; });
        for (std::uint32_t i = 0; i < size; ++i) receiver.complete(receiver.receive(0ms));
        await("no new window", [&] { return receiver.link().counters().unsettled > 0; });
    };
    expect_window({.prefetch = 10}, 10);
    expect_window({1}, 1);

    azure::receiver_options assigned;
    assigned.prefetch = 10;
    expect_window(assigned, 10);

    azure::receiver_options parsed;
    std::uint32_t azure::receiver_options::*const member = &azure::receiver_options::prefetch;
    std::uint32_t* const target = &(parsed.*member);
    *target = std::min(parsed.prefetch, 10u);
    expect_window(parsed, 10);

    azure::receiver_options doubled;
    doubled.prefetch *= 2;
    expect_window(doubled, std::clamp(doubled.prefetch, 20u, 30u));
}

void keeps_the_default(azure::connection const& connection)
{
    std::vector<client::delivery> held;
    auto const expect_ten = [&](char const* what, auto take) {
        auto const receiver = connection.open_receiver("q");
        await(what, [&] {
            if (auto const d = take(receiver.link()))
                held.push_back(d);
            return held.size() >= 10;
        });
        held.clear();
    };
    expect_ten("receive", [](auto const& link) { return link.receive(1min); });
    expect_ten("try_receive", [](auto const& link) { return link.try_receive(); });
    expect_ten("polling", [](auto const& link) {
        try {
            return link.receive(0ms);
        } catch (boost::system::system_error const&) {
            return client::delivery{};
        }
    });

    auto const batches = connection.open_receiver("q");
    held = batches.link().receive_batch(10, 1min);
    await("receive_batch", [&] { return batches.link().counters().messages >= 10; });

    auto const drained = connection.open_receiver("q");
    connection.open_receiver("other");  // The service has queued its messages by then.
    drained.link().drain();
    await("drain", [&] { return drained.link().counters().messages >= 10; });
}

/// With receive_and_delete, the next batch is ready when the program asks for it.
void deletes_in_batches(azure::connection const& connection)
{
    azure::receiver_options options;
    options.receive_and_delete = true;
    auto const receiver = connection.open_receiver("q", options);
    auto const taken = receiver.link().receive_batch(10, 1min).size();
    await("no next batch", [&] { return receiver.link().counters().messages >= taken + 10; });
}

/// A job that runs now and then finds the messages that are there. A busy machine gets a few tries.
void polls_until_the_first_miss(azure::connection const& connection)
{
    await("a poll finds nothing", [&] {
        auto const receiver = connection.open_receiver("q");
        std::this_thread::sleep_for(200ms);
        int taken = 0;
        for (; auto const d = taken < 10 ? receiver.link().try_receive() : client::delivery{};
             ++taken)
            d.accept();
        return taken == 10;
    });
}

/// In direct mode, a loop can poll between the runs of its context.
void polls_in_direct_mode(std::string const& connection_string)
{
    boost::asio::io_context io;
    client::container_options direct;
    direct.io_executor = io.get_executor();
    client::container container{direct};
    auto const result_of = [&](auto future) {
        await("direct mode", [&] {
            io.restart();
            io.poll();
            return future.wait_for(0s) == std::future_status::ready;
        });
        return future.get();
    };
    auto const connection =
        result_of(azure::async_connect(container, connection_string, {}, boost::asio::use_future));
    auto const receiver =
        result_of(connection.async_open_receiver("q", {}, boost::asio::use_future));
    await("a poll in direct mode", [&] {
        io.restart();
        io.poll();
        auto const d = receiver.link().try_receive();
        if (d)
            d.accept();
        return d.valid();
    });
}

/// The prefetch limits the work that a handler has passed on.
void settles_outside_the_handler(azure::connection const& connection)
{
    std::mutex mutex;
    std::vector<client::delivery> passed_on;
    auto const receiver = connection.open_receiver("q");
    receiver.link().on_message([&](client::delivery const& d) {
        std::lock_guard const lock{mutex};
        passed_on.push_back(d);
    });
    for (int round = 0; round < 3; ++round) {
        await("on_message", [&] {
            std::lock_guard const lock{mutex};
            return passed_on.size() == azure::receiver_options{}.prefetch;
        });
        std::unique_lock lock{mutex};
        auto const finished = std::exchange(passed_on, {});
        lock.unlock();
        for (auto const& d : finished) receiver.complete(azure::received_message::from(d));
    }
    receiver.close();
}

}  // namespace

int main()
try {
    client::container container;
    auto const listener = serve(container);
    auto const connection_string =
        "Endpoint=sb://" + listener.address()
        + ";SharedAccessKeyName=p;SharedAccessKey=k;UseDevelopmentEmulator=true";
    auto const connection = azure::connect(container, connection_string);
    sets_the_prefetch(connection);
    keeps_the_default(connection);
    deletes_in_batches(connection);
    polls_until_the_first_miss(connection);
    settles_outside_the_handler(connection);
    polls_in_direct_mode(connection_string);
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}

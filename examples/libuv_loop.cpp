// Runs Sluice's handlers on the main loop of libuv. It starts a node of its own.
#include <sluice/client/lean.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/io_context.hpp>
#include <uv.h>

#include <iostream>
#include <thread>

namespace asio = boost::asio;
namespace client = sluice::client;

namespace {

// [executor]
/// Queues a function and wakes the loop, which then polls the queue.
struct uv_executor {
    asio::io_context* queue;
    uv_async_t* wake;

    template <class Function>
    void execute(Function f) const
    {
        asio::post(*queue, std::move(f));
        uv_async_send(wake);
    }
    asio::execution_context& query(asio::execution::context_t) const noexcept { return *queue; }
    static constexpr auto query(asio::execution::blocking_t) noexcept
    {
        return asio::execution::blocking_t::never;
    }
    bool operator==(uv_executor const&) const noexcept = default;
};

void run_queued(uv_async_t* wake)
{
    auto& queue = *static_cast<asio::io_context*>(wake->data);
    queue.restart();
    queue.poll();
}
// [executor]

/// @returns whether the message arrived on this thread
bool receive_one(std::string const& url)
{
    std::thread::id handled_on;
    // [loop]
    asio::io_context queue;
    uv_async_t wake{};
    uv_async_init(uv_default_loop(), &wake, run_queued);
    wake.data = &queue;
    {
        client::container container{{.handler_executor = uv_executor{&queue, &wake}}};
        auto const connection = container.connect(url);
        auto const receiver = connection.open_receiver("q");
        receiver.on_message([&](client::delivery d) {
            handled_on = std::this_thread::get_id();  // the loop's thread
            d.accept();
            uv_stop(uv_default_loop());
        });
        connection.open_sender("q").send("hello");
        uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    }
    uv_close(reinterpret_cast<uv_handle_t*>(&wake), nullptr);
    uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    // [loop]
    return handled_on == std::this_thread::get_id();
}

}  // namespace

int main()
try {
    sluice::node::node node;
    auto const port = node.listen("127.0.0.1", 0).value();
    if (!receive_one("amqp://127.0.0.1:" + std::to_string(port)))
        return 1;
    std::cout << "the handler ran on libuv's loop\n";
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}

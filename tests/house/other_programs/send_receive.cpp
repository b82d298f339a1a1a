// Sends and receives one message: send_receive URL blocking|direct|logged|node
#include <sluice/client/lean.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/io_context.hpp>

#include <cstdio>

namespace client = sluice::client;

namespace {

void print(client::delivery& delivery)
{
    std::printf("received %s\n", std::string{delivery.message().body_text().value_or("")}.c_str());
    delivery.accept();
}

void use_blocking_calls(std::string const& url, client::container& container)
{
    auto const connection = container.connect(url);
    connection.open_sender("q").send("hello").or_throw();
    auto delivery = connection.open_receiver("q").receive();
    print(delivery);
    connection.close();
}

#ifndef ONLY_BLOCKING
void use_direct_mode(std::string const& url)
{
    boost::asio::io_context context;
    client::container container{client::container_options{.io_executor = context.get_executor()}};
    auto const wait = [&context]<class Result>(Result result, auto start) {
        bool done = false;
        start([&](client::error_code code, Result given) {
            if (code)
                throw boost::system::system_error{code};
            result = std::move(given);
            done = true;
        });
        while (!done) context.run_one();
        return result;
    };
    auto const work = boost::asio::make_work_guard(context);
    auto const connection =
        wait(client::connection{}, [&](auto f) { container.async_connect(url, f); });
    auto const sender =
        wait(client::sender{}, [&](auto f) { connection.async_open_sender("direct", f); });
    auto const receiver =
        wait(client::receiver{}, [&](auto f) { connection.async_open_receiver("direct", f); });
    wait(client::outcome{}, [&](auto f) { sender.async_send("hello", f); });
    auto delivery = wait(client::delivery{}, [&](auto f) { receiver.async_receive(f); });
    print(delivery);
}
#else
void use_direct_mode(std::string const& /*url*/) { client::container const container; }
#endif

}  // namespace

int main(int argc, char** argv)
try {
    if (argc != 3)
        return 2;
    if (std::string_view{argv[2]} == "direct") {
        use_direct_mode(argv[1]);
    } else if (std::string_view{argv[2]} == "blocking") {
        client::container container{"blocking"};
        use_blocking_calls(argv[1], container);
    } else if (std::string_view{argv[2]} == "node") {
        sluice::node::node const node;
    } else {
        client::container_options options;
        options.log = [](client::log_level level, std::string_view text) {
            std::fprintf(stderr, "own log: %s: %s\n",
                         level == client::log_level::error ? "error" : "other",
                         std::string{text}.c_str());
        };
        client::container const container{options};
    }
} catch (std::exception const& e) {
    std::fprintf(stderr, "%s\n", e.what());
    return 1;
}

// A client with many receivers on one session, or its node. bench/driver/links.py runs both under
// Callgrind, and names one step on each line of their input.
//
//     link_bench node LINKS
//     link_bench client LINKS PORT
#include <sluice/client/lean.hpp>
#include <sluice/node/node.hpp>

#include <boost/asio/use_future.hpp>

#include <future>
#include <iostream>
#include <semaphore>
#include <string>
#include <thread>
#include <vector>

namespace sluice::bench {

/// Callgrind writes its counts when this is called.
[[gnu::noinline]] void end_of_step() { std::cout << "done\n" << std::flush; }

namespace {

using namespace std::chrono_literals;
constexpr auto patience = 30min;

void run_node(std::uint32_t links)
{
    node::node_options options;
    options.handle_max = options.links_max = links + 1;
    options.suspended_max = links + 1;
    options.idle_timeout = patience;
    node::node broker{options};
    std::cout << broker.listen("127.0.0.1", 0).value() << '\n' << std::flush;
    for (std::string step; std::getline(std::cin, step);) {
        if (step == "drop") {
            broker.drop_connections();
            continue;
        }
        std::ignore = broker.read("q");  // It returns once the node's thread is free.
        end_of_step();
    }
}

class many_receivers {
public:
    many_receivers(std::uint32_t links, std::string const& port) : links_{links}
    {
        client::connection_options options;
        options.timeout = options.idle_timeout = patience;
        options.reconnect.emplace();
        connection_ = container_.connect("amqp://127.0.0.1:" + port, options);
        client::session_options many;
        many.handle_max = links;
        session_ = connection_.begin(many);
    }

    void open()
    {
        std::vector<std::future<client::receiver>> opening;
        for (std::uint32_t i = 0; i < links_; ++i)
            opening.push_back(session_.async_open_receiver("q", boost::asio::use_future));
        for (auto& one : opening) {
            receivers_.push_back(one.get());
            receivers_.back().on_message([this](client::delivery const& d) {
                d.accept();
                arrived_.release();
            });
        }
        sender_ = session_.open_sender("q", {.durable = false});
        pass_message();
    }
    void dispatch()
    {
        for (int i = 0; i < 10; ++i) pass_message();
    }
    /// The sender was opened last, so its message follows the attaches of all receivers.
    void await_reconnect()
    {
        while (connection_.reconnects() == 0) std::this_thread::sleep_for(50ms);
        pass_message();
    }
    void close()
    {
        connection_.close();
        receivers_.clear();
    }

private:
    void pass_message()
    {
        sender_.send("a message").or_throw();
        arrived_.acquire();
    }

    std::uint32_t links_;
    std::counting_semaphore<> arrived_{0};
    client::container container_{
        client::container_options{.log_threshold = client::log_level::error}};
    client::connection connection_;
    client::session session_;
    std::vector<client::receiver> receivers_;
    client::sender sender_;
};

void run_client(std::uint32_t links, std::string const& port)
{
    many_receivers all{links, port};
    for (std::string step; std::getline(std::cin, step); end_of_step())
        if (step == "open")
            all.open();
        else if (step == "dispatch")
            all.dispatch();
        else if (step == "reconnect")
            all.await_reconnect();
        else if (step == "close")
            all.close();
}

}  // namespace
}  // namespace sluice::bench

int main(int argc, char** argv)
try {
    std::vector<std::string> const arguments(argv + 1, argv + argc);
    auto const links = [&] { return static_cast<std::uint32_t>(std::stoul(arguments[1])); };
    if (arguments.size() == 2 && arguments[0] == "node")
        sluice::bench::run_node(links());
    else if (arguments.size() == 3 && arguments[0] == "client")
        sluice::bench::run_client(links(), arguments[2]);
    else
        throw std::invalid_argument{"usage: link_bench node LINKS | client LINKS PORT"};
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}

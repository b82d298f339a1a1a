// 1.6.0: a send does not wait for another connection, which has fallen silent.
#include <sluice/client/client.hpp>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/asio/write.hpp>

#include <cstdlib>
#include <iostream>
#include <random>

namespace asio = boost::asio;
namespace client = sluice::client;
using asio::ip::tcp;
using namespace std::chrono_literals;

namespace {

/// A relay that can delay its first connection.
class line {
public:
    explicit line(std::string const& url)
    {
        auto const port = static_cast<std::uint16_t>(std::stoi(url.substr(url.rfind(':') + 1)));
        asio::co_spawn(thread_, accept(port), asio::detached);
    }
    ~line()
    {
        thread_.stop();
        thread_.join();
    }
    std::string url() const { return "amqp://guest:guest@127.0.0.1:" + std::to_string(port_); }
    void delay_first(std::chrono::milliseconds by) { delay_ = by; }

private:
    using socket = std::shared_ptr<tcp::socket>;

    asio::awaitable<void> accept(std::uint16_t port)
    {
        for (auto is_first = true;; is_first = false) {
            auto const near = std::make_shared<tcp::socket>(thread_);
            auto const far = std::make_shared<tcp::socket>(thread_);
            co_await acceptor_.async_accept(*near, asio::use_awaitable);
            far->connect({asio::ip::address_v4::loopback(), port});
            asio::co_spawn(thread_, copy(near, far, is_first), asio::detached);
            asio::co_spawn(thread_, copy(far, near, is_first), asio::detached);
        }
    }
    asio::awaitable<void> copy(socket from, socket to, bool is_first)
    {
        to->set_option(tcp::no_delay{true});
        for (std::vector<char> buffer(65536);;) {
            auto const size =
                co_await from->async_read_some(asio::buffer(buffer), asio::use_awaitable);
            asio::steady_timer timer{thread_, is_first ? delay_.load() : 0ms};
            co_await timer.async_wait(asio::use_awaitable);
            co_await asio::async_write(*to, asio::buffer(buffer, size), asio::use_awaitable);
        }
    }

    asio::thread_pool thread_{1};
    tcp::acceptor acceptor_{thread_, {asio::ip::address_v4::loopback(), 0}};
    std::uint16_t port_ = acceptor_.local_endpoint().port();
    std::atomic<std::chrono::milliseconds> delay_{0ms};
};

}  // namespace

int main(int argc, char** argv)
try {
    auto const* const given = argc > 1 ? argv[1] : std::getenv("NODE_URL");
    std::string const url = given ? given : "";
    auto const name = "test.jobs-" + std::to_string(std::random_device{}());
    line relay{url};
    client::container container;
    auto first = container.connect(relay.url());
    auto const second = container.connect(relay.url());
    auto const jobs = second.open_sender(client::queue_address(name));
    auto const results = second.open_sender(client::queue_address(name + "/out"));
    auto const anywhere = second.open_sender("");
    auto previous = first.open_receiver(name);

    relay.delay_first(1h);
    previous = {};
    first = {};
    auto opened = second.async_open_receiver(name, asio::use_future);
    client::send_options hurried;
    hurried.total_timeout = 4s;
    results.send("result", hurried).or_throw();
    sluice::message job{"job"};
    job.properties.to = name;
    anywhere.send(job, hurried).or_throw();
    jobs.send(job, hurried).or_throw();
    opened.get();
    second.close();
} catch (std::exception const& e) {
    std::cerr << e.what() << '\n';
    return 1;
}

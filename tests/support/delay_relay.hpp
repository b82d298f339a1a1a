// A TCP relay on 127.0.0.1 that adds a round trip, without limiting the bandwidth.
#pragma once

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>
#include <thread>
#include <vector>

namespace sluice::test {

/// Delays each direction by half of the round trip, on a thread of its own.
class delay_relay {
public:
    delay_relay(std::uint16_t to, std::chrono::microseconds round_trip)
        : to_{to}, delay_{round_trip / 2}
    {
        boost::asio::co_spawn(io_, accept_all(), boost::asio::detached);
        thread_ = std::thread{[this] { io_.run(); }};
    }
    delay_relay(delay_relay const&) = delete;
    delay_relay& operator=(delay_relay const&) = delete;
    ~delay_relay()
    {
        io_.stop();
        thread_.join();
    }

    std::uint16_t port() const noexcept { return port_; }

private:
    using tcp = boost::asio::ip::tcp;
    using clock = std::chrono::steady_clock;
    using task = boost::asio::awaitable<void>;
    static constexpr std::size_t block_size = std::size_t{256} << 10;

    struct chunk {
        clock::time_point due;
        std::vector<char> data;  ///< empty at the end of the stream
    };
    struct direction {
        std::shared_ptr<tcp::socket> from;
        std::shared_ptr<tcp::socket> to;
        boost::asio::steady_timer wake;
        std::deque<chunk> line{};
    };

    task accept_all()
    {
        while (true) {
            auto client = std::make_shared<tcp::socket>(io_);
            auto server = std::make_shared<tcp::socket>(io_);
            co_await acceptor_.async_accept(*client, boost::asio::use_awaitable);
            server->connect({boost::asio::ip::address_v4::loopback(), to_});
            relay(client, server);
            relay(server, client);
        }
    }
    void relay(std::shared_ptr<tcp::socket> const& from, std::shared_ptr<tcp::socket> const& to)
    {
        to->set_option(tcp::no_delay{true});
        auto const way =
            std::make_shared<direction>(direction{from, to, boost::asio::steady_timer{io_}});
        boost::asio::co_spawn(io_, read(way), boost::asio::detached);
        boost::asio::co_spawn(io_, write(way), boost::asio::detached);
    }
    task read(std::shared_ptr<direction> way) const
    {
        std::vector<char> block(block_size);
        for (boost::system::error_code failed; !failed;) {
            auto token = boost::asio::redirect_error(boost::asio::use_awaitable, failed);
            auto const size =
                co_await way->from->async_read_some(boost::asio::buffer(block), token);
            if (way->line.empty())
                way->wake.cancel();
            way->line.push_back({clock::now() + delay_, {block.data(), block.data() + size}});
        }
    }
    static task write(std::shared_ptr<direction> way)
    {
        boost::system::error_code ignored;
        auto token = boost::asio::redirect_error(boost::asio::use_awaitable, ignored);
        while (true) {
            auto const due = way->line.empty() ? clock::time_point::max() : way->line.front().due;
            if (due > clock::now()) {
                way->wake.expires_at(due);
                co_await way->wake.async_wait(token);
                continue;
            }
            auto const data = std::move(way->line.front().data);
            way->line.pop_front();
            if (data.empty())
                break;
            co_await boost::asio::async_write(*way->to, boost::asio::buffer(data), token);
        }
        way->to->shutdown(tcp::socket::shutdown_send, ignored);
    }

    std::uint16_t const to_;
    std::chrono::microseconds const delay_;
    boost::asio::io_context io_{1};
    tcp::acceptor acceptor_{io_, {boost::asio::ip::address_v4::loopback(), 0}};
    std::uint16_t const port_ = acceptor_.local_endpoint().port();
    std::thread thread_;
};

}  // namespace sluice::test

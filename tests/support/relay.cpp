#include "relay.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/connect.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include <atomic>
#include <deque>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::test {

class relay::core {
public:
    explicit core(options settings) : options_{std::move(settings)}
    {
        spawn(accept_all());
        thread_ = std::thread{[this] { io_.run(); }};
    }

    std::uint16_t port() const noexcept { return port_; }
    void set_shut(bool shut) noexcept { shut_ = shut; }

    void reset_all(std::chrono::milliseconds server_delay)
    {
        boost::asio::post(io_, [this, server_delay] {
            for (auto const& c : connections_) {
                if (!c->client.is_open())
                    continue;
                if (c->hook.on_reset)
                    c->hook.on_reset();
                close(c->client, fault::reset);
                c->half_open = server_delay.count() > 0;
                if (c->half_open)
                    spawn(reset_server(c, clock::now() + server_delay));
                else
                    close(c->server, fault::reset);
            }
        });
    }

    void stop()
    {
        io_.stop();
        if (thread_.joinable())
            thread_.join();
        for (auto const& c : std::exchange(connections_, {}))
            if (c->hook.on_end)
                c->hook.on_end(false);
    }

private:
    using tcp = boost::asio::ip::tcp;
    using clock = std::chrono::steady_clock;
    using error_code = boost::system::error_code;
    using task = boost::asio::awaitable<void>;

    struct connection {
        explicit connection(boost::asio::io_context& io) : client{io}, server{io} {}
        tcp::socket client;
        tcp::socket server;
        hooks hook;
        int open_directions = 2;
        bool half_open = false;  ///< the server must not notice the client's end yet
    };
    struct chunk {
        clock::time_point due;
        std::vector<std::byte> data;
        error_code end;
    };
    struct direction {
        std::shared_ptr<connection> owner;
        origin side;
        tcp::socket& from;
        tcp::socket& to;
        std::deque<chunk> delayed{};
        bool ended = false;
    };

    static auto redirect(error_code& ec)
    {
        return boost::asio::redirect_error(boost::asio::use_awaitable, ec);
    }
    static void close(tcp::socket& socket, fault how)
    {
        error_code ignored;
        if (how == fault::reset)
            socket.set_option(boost::asio::socket_base::linger{true, 0}, ignored);
        socket.close(ignored);
    }
    void spawn(task work) { boost::asio::co_spawn(io_, std::move(work), boost::asio::detached); }

    task sleep_until(clock::time_point due)
    {
        boost::asio::steady_timer timer{io_, due};
        co_await timer.async_wait(boost::asio::use_awaitable);
    }
    task reset_server(std::shared_ptr<connection> c, clock::time_point due)
    {
        co_await sleep_until(due);
        close(c->server, fault::reset);
    }

    task accept_all()
    {
        while (true) {
            auto const c = std::make_shared<connection>(io_);
            co_await acceptor_.async_accept(c->client, boost::asio::use_awaitable);
            if (!shut_)
                spawn(serve(c));
        }
    }
    // If the server cannot be reached, this throws and the client sees the end of its connection.
    task serve(std::shared_ptr<connection> c)
    {
        auto const where = tcp::resolver{io_}.resolve(options_.host, std::to_string(options_.port));
        co_await boost::asio::async_connect(c->server, where, boost::asio::use_awaitable);
        c->client.set_option(tcp::no_delay{true});
        c->server.set_option(tcp::no_delay{true});
        if (options_.on_connection)
            c->hook = options_.on_connection();
        connections_.push_back(c);
        spawn(
            read(std::make_shared<direction>(direction{c, origin::client, c->client, c->server})));
        spawn(
            read(std::make_shared<direction>(direction{c, origin::server, c->server, c->client})));
    }

    task read(std::shared_ptr<direction> way)
    {
        std::vector<std::byte> buffer(options_.chunk_max_bytes);
        for (error_code ec; !ec && !way->ended;) {
            auto const size =
                co_await way->from.async_read_some(boost::asio::buffer(buffer), redirect(ec));
            auto const data = std::span{buffer}.first(size);
            if (options_.round_trip.count() == 0) {
                co_await forward(*way, data, ec);
                continue;
            }
            way->delayed.push_back(
                {clock::now() + options_.round_trip / 2, {data.begin(), data.end()}, ec});
            if (way->delayed.size() == 1)
                spawn(forward_delayed(way));
        }
    }
    task forward_delayed(std::shared_ptr<direction> way)
    {
        for (; !way->delayed.empty() && !way->ended; way->delayed.pop_front()) {
            auto const& next = way->delayed.front();
            if (next.due > clock::now())
                co_await sleep_until(next.due);
            co_await forward(*way, next.data, next.end);
        }
    }
    task forward(direction& way, std::span<std::byte const> data, error_code ec)
    {
        auto const& hook = way.owner->hook.on_chunk;
        while (!ec && !data.empty() && way.to.is_open()) {
            auto const next = hook ? hook(way.side, data) : step{.forward_bytes = data.size()};
            if (next.pause.count() > 0)
                co_await sleep_until(clock::now() + next.pause);
            co_await boost::asio::async_write(
                way.to, boost::asio::buffer(data.data(), next.forward_bytes), redirect(ec));
            data = data.subspan(next.forward_bytes);
            if (next.then != fault::none)
                co_return end(way, next.then);
        }
        if (ec || !data.empty())
            end(way, ec == boost::asio::error::eof ? fault::half_close : fault::cut);
    }
    void end(direction& way, fault how)
    {
        auto& c = *way.owner;
        way.ended = true;
        if (!c.half_open && how == fault::half_close) {
            error_code ignored;
            way.to.shutdown(tcp::socket::shutdown_send, ignored);
        } else if (!c.half_open) {
            close(c.client, how);
            close(c.server, how);
        }
        if (--c.open_directions > 0)
            return;
        if (c.hook.on_end)
            c.hook.on_end(how == fault::half_close);
        std::erase(connections_, way.owner);
    }

    options const options_;
    std::atomic<bool> shut_{false};
    boost::asio::io_context io_{1};
    std::vector<std::shared_ptr<connection>> connections_;
    tcp::acceptor acceptor_{io_, {boost::asio::ip::address_v4::loopback(), 0}};
    std::uint16_t const port_ = acceptor_.local_endpoint().port();
    std::thread thread_;
};

relay::relay(options settings) : core_{std::make_unique<core>(std::move(settings))} {}
relay::~relay() { stop(); }
std::uint16_t relay::port() const noexcept { return core_->port(); }
void relay::set_shut(bool shut) noexcept { core_->set_shut(shut); }
void relay::reset_all(std::chrono::milliseconds server_delay) { core_->reset_all(server_delay); }
void relay::stop() { core_->stop(); }

}  // namespace sluice::test

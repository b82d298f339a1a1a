// TCP: a socket as a byte stream, and the way to get one.
#include "net/exposure.hpp"
#include "net/host_lookup.hpp"
#include "net/plain_stream.hpp"
#include "net/platform/platform.hpp"
#include "net/shared_input.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/detail/tcp_addresses.hpp>
#include <sluice/net/never.hpp>
#include <sluice/net/tcp.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <array>
#include <optional>

namespace sluice::net {
namespace {

namespace asio = boost::asio;
using tcp = asio::ip::tcp;

std::string to_text(tcp::endpoint const& where)
{
    auto const address = where.address().to_string();
    return (where.address().is_v6() ? "[" + address + "]" : address) + ":"
           + std::to_string(where.port());
}

/// Input that a wait has read. The wait shares it, because it may outlive the stream.
struct early_input {
    std::array<std::byte, 512> storage;
    boost::asio::const_buffer unread{};
    error_code ec{};
    bool ready = false;
};

class tcp_stream final : public plain_stream {
public:
    tcp_stream(tcp::socket socket, std::string peer, bool loopback)
        : socket_{std::move(socket)}, peer_{std::move(peer)}, loopback_{loopback}
    {
    }

    asio::any_io_executor get_executor() override { return socket_.get_executor(); }

    std::size_t read_some(asio::mutable_buffer into, error_code& ec) override
    {
        if (!early_ || !early_->ready)
            return last_read_ = socket_.read_some(into, ec);
        auto const n = asio::buffer_copy(into, early_->unread);
        early_->unread += n;
        early_->ready = early_->unread.size() > 0;
        ec = early_->ec;
        if (n < early_->storage.size() || n == into.size())
            return n;
        auto const more = socket_.read_some(into + n, ec);
        last_read_ = n + more;
        if (ec == asio::error::would_block || ec == asio::error::try_again)
            ec = {};
        return last_read_;
    }
    std::size_t gather_write(std::span<asio::const_buffer const> from, error_code& ec) override
    {
        return socket_.write_some(from, ec);
    }
    std::size_t write_some(asio::const_buffer from, error_code& ec) override
    {
        return socket_.write_some(from, ec);
    }

    void async_wait(readiness which, std::shared_ptr<stream_waiter> waiter) override
    {
        socket_.async_wait(
            which == readiness::read ? tcp::socket::wait_read : tcp::socket::wait_write,
            [waiter = std::move(waiter), which](error_code ec) { waiter->on_ready(which, ec); });
    }

    /// Asio registers the socket with epoll again for every wait, which costs one system call and
    /// often a spurious wake-up. It does not for a read.
    void async_wait_for_input(std::shared_ptr<stream_waiter> waiter) override
    {
        if (early_ && early_->ready)
            return asio::post(socket_.get_executor(), [waiter = std::move(waiter)] {
                waiter->on_ready(readiness::read, {});
            });
        if (last_read_ >= sizeof(early_input::storage))
            return async_wait(readiness::read, std::move(waiter));
        if (!early_)
            early_ = std::make_shared<early_input>();
        socket_.async_read_some(
            asio::buffer(early_->storage),
            [waiter = std::move(waiter), early = early_](error_code ec, std::size_t n) {
                if (ec == asio::error::operation_aborted)
                    return waiter->on_ready(readiness::read, ec);
                early->unread = {early->storage.data(), n};
                early->ec = ec;
                early->ready = true;
                waiter->on_ready(readiness::read, {});
            });
    }

    void shutdown_write() noexcept override
    {
        error_code ignored;
        socket_.shutdown(tcp::socket::shutdown_send, ignored);
    }
    void close() noexcept override
    {
        error_code ignored;
        if constexpr (platform::is_windows)  // or a wait may end with another error than "aborted"
            socket_.cancel(ignored);
        socket_.close(ignored);
    }

    void reset() noexcept override
    {
        error_code ignored;
        socket_.set_option(asio::socket_base::linger{true, 0}, ignored);
        close();
    }

    bool limit_unsent(std::size_t most) noexcept override
    {
        return platform::limit_unsent(socket_.native_handle(), most);
    }
    int descriptor() noexcept override
    {
        return platform::is_windows ? -1 : static_cast<int>(socket_.native_handle());
    }
    std::string peer() const override { return peer_; }
    stream_security security() const override { return {.loopback = loopback_}; }

private:
    tcp::socket socket_;
    std::shared_ptr<early_input> early_;
    std::size_t last_read_ = 0;
    std::string peer_;
    bool loopback_ = false;
};

/// For an address that says nothing, where the whole has no time-out.
constexpr std::chrono::seconds share_without_limit{10};

/// Resolver, socket and timer race; whoever ends it calls `done` and lets go of the rest.
class connecting final : public tcp_connect, public std::enable_shared_from_this<connecting> {
public:
    connecting(asio::any_io_executor executor, std::string host, std::uint16_t port,
               tcp_options const& options, std::function<void(connect_result)> done)
        : socket_{executor},
          timer_{executor},
          share_{executor},
          host_{std::move(host)},
          port_{port},
          options_{options},
          done_{std::move(done)}
    {
    }

    /// Asio's async_resolve has one thread for all look-ups of a context, whose end waits for it.
    void start(detail::look_up find)
    {
        start_timer();
        auto const tell = [executor = socket_.get_executor(), weak = weak_from_this()](
                              error_code ec, std::vector<tcp::endpoint> found) {
            asio::post(executor, [weak, ec, found = std::move(found)] {
                if (auto const self = weak.lock())
                    self->resolved(ec, found);
            });
        };
        error_code is_name;
        auto const address = asio::ip::make_address(host_, is_name);
        if (!is_name && host_.find('%') == host_.npos)  // a zone is the resolver's to check
            return tell({}, {tcp::endpoint{address, port_}});
        lookup_.emplace(host_, std::move(find), tell);
    }

    void start(std::vector<tcp::endpoint> where)
    {
        start_timer();
        addresses_ = std::move(where);
        try_next(asio::error::host_not_found);
    }

    void cancel() override
    {
        finish(to_boost(error::operation_aborted), "connecting to " + where() + " was cancelled");
    }

private:
    using clock = std::chrono::steady_clock;

    /// Also without a time-out: its wait keeps this and the context's run() alive in a look-up.
    void start_timer()
    {
        if (options_.timeout < never)
            ends_ = clock::now() + options_.timeout;
        timer_.expires_at(ends_.value_or(clock::time_point::max()));
        timer_.async_wait([self = shared_from_this()](error_code ec) {
            if (!ec)
                self->finish(to_boost(error::timed_out), self->timeout_text());
        });
    }

    std::string timeout_text() const
    {
        auto const limit = " within " + std::to_string(options_.timeout.count()) + " ms; ";
        if (lookup_)
            return "the DNS lookup of host '" + printable(host_) + "' did not finish" + limit
                   + "check the name and the system's resolver";
        return "no connection to " + where() + limit + "check host, port and firewall";
    }

    std::string where() const
    {
        return (host_.find(':') != host_.npos ? "[" + host_ + "]" : host_) + ":"
               + std::to_string(port_);
    }

    void resolved(error_code ec, std::vector<tcp::endpoint> const& found)
    {
        if (!done_)
            return;
        if (ec)
            return finish(to_boost(error::resolve_failed),
                          "host '" + printable(host_) + "' does not resolve (" + ec.message()
                              + "); check its name");
        lookup_.reset();
        addresses_ = found;
        for (auto& address : addresses_) address.port(port_);  // the lookup may have been shared
        try_next(asio::error::host_not_found);
    }

    /// One address after the other. Behind one that says nothing there may be one that answers.
    void try_next(error_code last)
    {
        auto const n = tried_;
        if (n == addresses_.size())
            return connected(last);
        ++tried_;
        error_code ignored;
        socket_.close(ignored);
        if (tried_ < addresses_.size())
            limit_share(addresses_.size() - n);
        if (socket_.open(addresses_[n].protocol(), ignored); !ignored)  // else the attempt says why
            platform::prevent_inheritance(socket_.native_handle());
        socket_.async_connect(addresses_[n],
                              [self = shared_from_this(), n = tried_](error_code ec) {
                                  if (!self->done_ || n != self->tried_)
                                      return;
                                  self->share_.cancel();
                                  if (ec)
                                      self->try_next(ec);
                                  else
                                      self->connected({});
                              });
    }

    void limit_share(std::size_t left)
    {
        auto const time = ends_ ? (*ends_ - clock::now()) / static_cast<std::int64_t>(left)
                                : clock::duration{share_without_limit};
        share_.expires_after(std::max(time, clock::duration::zero()));
        share_.async_wait([self = shared_from_this(), n = tried_](error_code ec) {
            if (!ec && self->done_ && n == self->tried_)
                self->try_next(asio::error::timed_out);
        });
    }

    void connected(error_code ec)
    {
        if (!done_)
            return;
        if (ec)
            return finish(to_boost(error::connect_failed),
                          "cannot connect to " + where() + " (" + ec.message()
                              + "); check that a peer listens on that host and port");
        error_code ignored;
        socket_.set_option(tcp::no_delay{options_.no_delay}, ignored);
        finish({}, {}, make_tcp_stream(std::move(socket_)));
    }

    void finish(error_code ec, std::string text, std::unique_ptr<byte_stream> stream = nullptr)
    {
        auto const done = std::exchange(done_, nullptr);
        if (!done)
            return;
        timer_.cancel();
        share_.cancel();
        lookup_.reset();
        error_code ignored;
        socket_.close(ignored);
        done({ec, std::move(text), std::move(stream)});
    }

    std::optional<host_lookup> lookup_;
    tcp::socket socket_;
    asio::steady_timer timer_;
    asio::steady_timer share_;  // of one address
    std::vector<tcp::endpoint> addresses_;
    std::size_t tried_ = 0;
    std::optional<clock::time_point> ends_;
    std::string host_;
    std::uint16_t port_;
    tcp_options options_;
    std::function<void(connect_result)> done_;
};

}  // namespace

std::unique_ptr<byte_stream> make_tcp_stream(tcp::socket socket)
{
    error_code unknown;
    platform::prevent_inheritance(socket.native_handle());
    socket.non_blocking(true, unknown);
    auto const remote = socket.remote_endpoint(unknown);
    auto peer = unknown ? std::string{} : to_text(remote);
    auto const loopback = !unknown && is_loopback(remote.address());
    if (auto shared = shared_input::adopt(socket, peer, loopback))
        return shared;
    return std::make_unique<tcp_stream>(std::move(socket), std::move(peer), loopback);
}

std::shared_ptr<tcp_connect> connect_tcp(asio::any_io_executor executor, std::string host,
                                         std::uint16_t port, tcp_options const& options,
                                         std::function<void(connect_result)> done)
{
    auto find = [host, port](error_code& ec) {
        asio::io_context own;
        tcp::resolver resolver{own};
        std::vector<tcp::endpoint> found;
        for (auto const& entry :
             resolver.resolve(host, std::to_string(port), tcp::resolver::numeric_service, ec))
            found.push_back(entry.endpoint());
        return found;
    };
    return detail::connect_by_look_up(std::move(executor), std::move(host), port, std::move(find),
                                      options, std::move(done));
}

std::shared_ptr<tcp_connect> detail::connect_by_look_up(asio::any_io_executor executor,
                                                        std::string host, std::uint16_t port,
                                                        look_up find, tcp_options const& options,
                                                        std::function<void(connect_result)> done)
{
    auto attempt = std::make_shared<connecting>(std::move(executor), std::move(host), port, options,
                                                std::move(done));
    attempt->start(std::move(find));
    return attempt;
}

std::shared_ptr<tcp_connect> detail::connect_addresses(asio::any_io_executor executor,
                                                       std::vector<tcp::endpoint> where,
                                                       tcp_options const& options,
                                                       std::function<void(connect_result)> done)
{
    auto const host = where.empty() ? std::string{} : where.front().address().to_string();
    auto const port = where.empty() ? std::uint16_t{0} : where.front().port();
    auto attempt =
        std::make_shared<connecting>(std::move(executor), host, port, options, std::move(done));
    attempt->start(std::move(where));
    return attempt;
}

}  // namespace sluice::net

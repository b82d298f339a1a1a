// TCP, then a proxy tunnel, then TLS, then WebSocket, under one time limit.
#include "net/http_proxy.hpp"
#include "net/http_request.hpp"
#include "net/http_tunnel.hpp"
#include "net/tls_detail.hpp"
#include "net/tls_source.hpp"

#include <sluice/net/never.hpp>
#include <sluice/net/transport.hpp>
#include <sluice/net/websocket.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

namespace sluice::net {
namespace {

namespace asio = boost::asio;
using clock = std::chrono::steady_clock;
using stream_ptr = std::unique_ptr<byte_stream>;

/// Steps that each hand a stream to the next one. Whoever ends it, steps or timer, calls `done` and
/// cancels the rest.
class steps : public tcp_connect, public std::enable_shared_from_this<steps> {
public:
    void cancel() override
    {
        finish({to_boost(error::operation_aborted), doing_ + " with " + where_ + " was cancelled",
                nullptr});
    }

protected:
    steps(asio::any_io_executor executor, std::string where, std::chrono::milliseconds timeout,
          std::function<void(connect_result)> done)
        : executor_{std::move(executor)},
          where_{std::move(where)},
          timeout_{timeout},
          timer_{executor_},
          done_{std::move(done)}
    {
    }

    asio::any_io_executor const& executor() const noexcept { return executor_; }

    void start_timer()
    {
        if (timeout_ >= never)
            return;
        timer_.expires_at(started_ + timeout_);
        timer_.async_wait([self = shared_from_this()](error_code ec) {
            if (!ec)
                self->finish({to_boost(error::timed_out),
                              self->doing_ + " with " + self->where_ + " did not finish within "
                                  + std::to_string(self->timeout_.count()) + " ms; check that "
                                  + self->advice_,
                              nullptr});
        });
    }

    /// `begin` starts a step, given what to call at its end; `next` takes its stream.
    template <class Begin, class Next>
    void step(char const* doing, Begin begin, Next next,
              char const* advice = "the URL scheme matches the port")
    {
        advice_ = advice;
        doing_ = doing;
        step_ = begin([self = shared_from_this(), next](connect_result r) {
            self->step_.reset();
            if (!self->done_)
                return;
            if (r.code)
                self->on_failed(std::move(r));
            else
                next(std::move(r.stream));
        });
    }

    virtual void on_failed(connect_result result) { finish(std::move(result)); }

    void finish(connect_result result)
    {
        auto const done = std::exchange(done_, nullptr);
        if (!done)
            return;
        auto const self = shared_from_this();
        timer_.cancel();
        if (auto const going = std::exchange(step_, nullptr))
            going->cancel();
        done(std::move(result));
    }

    void finish_with(stream_ptr stream) { finish({{}, {}, std::move(stream)}); }

private:
    asio::any_io_executor executor_;
    std::string where_;
    std::chrono::milliseconds timeout_;
    asio::steady_timer timer_;
    clock::time_point started_ = clock::now();
    std::function<void(connect_result)> done_;
    std::shared_ptr<tcp_connect> step_;
    std::string doing_;
    char const* advice_ = "";  // if the step times out
};

class client_steps final : public steps {
public:
    client_steps(asio::any_io_executor executor, url where, tcp_options const& tcp,
                 std::function<void(connect_result)> done)
        : steps{std::move(executor), where.to_string(), tcp.timeout, std::move(done)},
          url_{std::move(where)},
          tcp_{tcp}
    {
    }

    void start(std::function<tls_context_ptr(std::string&)> const& load_tls,
               http_options const& http, std::shared_ptr<detail::sni_history> sni)
    {
        sni_ = std::move(sni);
        auto fault = check_http_options(http);
        if (!fault.empty())
            return refuse(error::invalid_argument, fault);
        websocket_headers_ = http.websocket_headers;
        if (!http.proxy.url.empty())
            proxy_ = *parse_proxy(http.proxy, fault);
        if (url_.tls)
            tls_ = load_tls(fault);
        if (url_.tls && !tls_)
            return refuse(error::tls_setup_failed, fault);
        connect();
    }

private:
    void connect()
    {
        if (proxy_)
            return connect_to_proxy(*proxy_);
        step(
            "connecting",
            [&](auto done) {
                return connect_tcp(executor(), url_.host, url_.port, tcp_, std::move(done));
            },
            [this](stream_ptr s) {
                if (url_.tls || url_.websocket)
                    start_timer();
                connected(std::move(s));
            });
    }

    /// Java brokers end the handshake if the requested name is not a valid host name, such as
    /// "my_broker". A proxy may route by that name, so it is left out only in a second attempt.
    void on_failed(connect_result result) override
    {
        if (with_sni_)
            return finish(
                {with_sni_->code, with_sni_->text + "; without SNI: " + result.text, nullptr});
        if (!shakes_hands_ || result.code == error::tls_verify_failed
            || sni_->accepted_by.contains({url_.host, url_.port})
            || is_valid_sni(tls_->server_name().empty() ? url_.host : tls_->server_name()))
            return finish(std::move(result));
        with_sni_ = std::move(result);
        tls_ = tls_->without_sni();
        connect();
    }

    void refuse(error code, std::string const& fault)
    {
        asio::post(executor(), [self = shared_from_this(), this, code, fault] {
            finish({to_boost(code), fault, nullptr});
        });
    }

    void connect_to_proxy(http_proxy const& proxy)
    {
        if (!fits_request_line(url_.host))
            return refuse(error::invalid_argument, "the host has a space or control character");
        step(
            "connecting",
            [&](auto done) {
                return connect_tcp(executor(), proxy.host, proxy.port, tcp_,
                                   [done](connect_result r) {
                                       if (r.code)
                                           r.text = "HTTP proxy: " + r.text;
                                       done(std::move(r));
                                   });
            },
            [this, headers = proxy.headers](stream_ptr s) { open_tunnel(std::move(s), headers); });
    }

    void open_tunnel(stream_ptr stream, http_headers const& headers)
    {
        start_timer();
        step(
            "the proxy's handshake",
            [&](auto done) {
                return start_http_tunnel(std::move(stream), url_, headers, std::move(done));
            },
            [this](stream_ptr s) { connected(std::move(s)); }, "the proxy can reach the broker");
    }

    void connected(stream_ptr stream)
    {
        if (!url_.tls)
            return secured(std::move(stream));
        shakes_hands_ = true;
        step(
            "the TLS handshake",
            [&](auto done) {
                return start_tls_client(std::move(stream), tls_, url_.host, std::move(done));
            },
            [this](stream_ptr s) { secured(std::move(s)); });
    }

    void secured(stream_ptr stream)
    {
        if (std::exchange(shakes_hands_, false) && !with_sni_)
            sni_->accepted_by.emplace(url_.host, url_.port);
        sni_->was_left_out = with_sni_.has_value();
        with_sni_.reset();
        if (!url_.websocket)
            return finish_with(std::move(stream));
        auto target = url_.websocket_path;
        if (!url_.websocket_query.empty())
            target += "?" + url_.websocket_query;
        auto host = http_host(url_);
        if (url_.port != (url_.tls ? 443 : 80))
            host += ":" + std::to_string(url_.port);
        step(
            "the WebSocket handshake",
            [&](auto done) {
                return start_websocket_client(std::move(stream), std::move(host), std::move(target),
                                              websocket_headers_, std::move(done));
            },
            [this](stream_ptr s) { finish_with(std::move(s)); });
    }

    url url_;
    tcp_options tcp_;
    tls_context_ptr tls_;
    std::optional<http_proxy> proxy_;
    std::shared_ptr<detail::sni_history> sni_;
    http_headers websocket_headers_;
    std::optional<connect_result> with_sni_;  // the failure that led to an attempt without SNI
    bool shakes_hands_ = false;               // with TLS
};

class server_steps final : public steps {
public:
    server_steps(asio::any_io_executor executor, std::string peer, transport_options const& o,
                 std::function<void(connect_result)> done)
        : steps{std::move(executor), std::move(peer), o.timeout, std::move(done)}, options_{o}
    {
    }

    void start(stream_ptr stream)
    {
        start_timer();
        if (!options_.tls)
            return secured(std::move(stream));
        step(
            "the TLS handshake",
            [&](auto done) {
                return start_tls_server(std::move(stream), options_.tls, std::move(done));
            },
            [this](stream_ptr s) { secured(std::move(s)); });
    }

private:
    void secured(stream_ptr stream)
    {
        if (!options_.websocket && !options_.tls)  // nothing to do, but later all the same
            return asio::post(executor(), [self = shared_from_this(), this,
                                           held = std::move(stream)]() mutable {
                finish_with(std::move(held));
            });
        if (!options_.websocket)
            return finish_with(std::move(stream));
        step(
            "the WebSocket handshake",
            [&](auto done) {
                return start_websocket_server(std::move(stream), options_.origins, std::move(done));
            },
            [this](stream_ptr s) { finish_with(std::move(s)); });
    }

    transport_options options_;
};

}  // namespace

std::string check_http_options(http_options const& options)
{
    auto fault = check_http_headers(options.websocket_headers);
    if (!fault.empty())
        return "websocket_headers: " + fault;
    auto const& proxy = options.proxy;
    bool const direct =
        proxy.url.empty() && proxy.user.empty() && proxy.password.empty() && proxy.headers.empty();
    return direct || parse_proxy(proxy, fault) ? std::string{} : fault;
}

std::shared_ptr<tcp_connect> connect_transport(asio::any_io_executor executor, url const& where,
                                               tcp_options const& tcp,
                                               tls_client_options const& tls,
                                               http_options const& http,
                                               std::function<void(connect_result)> done)
{
    auto const load_tls = [&](std::string& fault) {
        auto made = make_tls_client(tls, &fault);
        return made ? std::move(*made) : nullptr;
    };
    return detail::connect_transport_with(std::move(executor), where, tcp, load_tls, http,
                                          std::make_shared<detail::sni_history>(), std::move(done));
}

std::shared_ptr<tcp_connect> detail::connect_transport_with(
    asio::any_io_executor executor, url const& where, tcp_options const& tcp,
    std::function<tls_context_ptr(std::string&)> const& load_tls, http_options const& http,
    std::shared_ptr<sni_history> sni, std::function<void(connect_result)> done)
{
    auto made = std::make_shared<client_steps>(std::move(executor), where, tcp, std::move(done));
    made->start(load_tls, http, std::move(sni));
    return made;
}

std::shared_ptr<tcp_connect> accept_transport(stream_ptr accepted, transport_options const& options,
                                              std::function<void(connect_result)> done)
{
    auto executor = accepted->get_executor();
    auto made = std::make_shared<server_steps>(std::move(executor), accepted->peer(), options,
                                               std::move(done));
    made->start(std::move(accepted));
    return made;
}

}  // namespace sluice::net

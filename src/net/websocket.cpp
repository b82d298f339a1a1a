// WebSocket's handshake, and the stream that comes of it.
#include "net/core_stream.hpp"
#include "net/http_request.hpp"
#include "net/websocket_core.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/net/websocket.hpp>

#include <boost/asio/ip/address.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/core/string.hpp>
#include <boost/beast/http.hpp>
#include <boost/beast/websocket.hpp>

#include <optional>

namespace sluice::net {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
namespace websocket = beast::websocket;

constexpr std::size_t header_max = std::size_t{8} * 1024;
constexpr std::string_view subprotocol = "amqp";

std::string shown(beast::string_view from) { return printable({from.data(), from.size()}, 100); }

std::string status_text(unsigned code, beast::string_view reason)
{
    return "HTTP " + std::to_string(code) + (reason.empty() ? "" : " " + shown(reason));
}

/// "localhost" or an address, with a port or without.
bool is_no_name(std::string_view host)
{
    if (host.starts_with('['))
        host = host.substr(1, host.find(']') - 1);
    else
        host = host.substr(0, host.find(':'));
    error_code ec;
    std::ignore = asio::ip::make_address(std::string{host}, ec);
    return !ec || beast::iequals({host.data(), host.size()}, "localhost");
}

/// A proxy's or server's way to say that the same may work later.
bool is_for_now(unsigned status) noexcept
{
    return status == 408 || status == 429 || status == 500 || (status >= 502 && status <= 504);
}

bool went_away(error_code ec) noexcept
{
    return ec == asio::error::eof || ec == http::error::end_of_stream
           || ec == http::error::partial_message || ec == asio::error::connection_reset
           || ec == asio::error::broken_pipe;
}

/// The header may be repeated [RFC 6455, 11.3.4]. Azure's SDKs use the name from the binding's
/// draft.
std::string_view choose_subprotocol(http::fields const& request)
{
    auto const [first, last] = request.equal_range(http::field::sec_websocket_protocol);
    for (auto const name : {subprotocol, std::string_view{"AMQPWSB10"}})
        for (auto line = first; line != last; ++line)
            if (http::token_list{line->value()}.exists(name))
                return name;
    return {};
}

class handshake : public tcp_connect, public std::enable_shared_from_this<handshake> {
public:
    handshake(std::unique_ptr<byte_stream> stream, std::function<void(connect_result)> done)
        : core_{std::make_shared<websocket_core>(std::move(stream))},
          peer_{core_->inner().peer()},
          done_{std::move(done)}
    {
    }

    void cancel() override { fail(error::operation_aborted, "the handshake was cancelled"); }

protected:
    websocket_core::socket& ws() noexcept { return core_->ws(); }
    bool over() const noexcept { return !done_; }

    void fail(error code, std::string const& text)
    {
        finish({to_boost(code), "WebSocket with " + peer_ + ": " + text, nullptr});
    }
    void succeed() { finish({{}, {}, std::make_unique<core_stream<websocket_core>>(core_)}); }

    std::shared_ptr<websocket_core> core_;

private:
    void finish(connect_result result)
    {
        auto const done = std::exchange(done_, nullptr);
        if (!done)
            return;
        if (!result.stream)
            core_->close();
        done(std::move(result));
    }

    std::string peer_;
    std::function<void(connect_result)> done_;
};

class client_handshake final : public handshake {
public:
    using handshake::handshake;

    void start(std::string host, std::string path, http_headers headers)
    {
        path_ = std::move(path);
        headers_ = std::move(headers);
        auto self = std::static_pointer_cast<client_handshake>(shared_from_this());
        asio::post(core_->inner().get_executor(), [self, host = std::move(host)] {
            if (!self->over())
                self->send_request(host);
        });
    }

private:
    void send_request(std::string const& host)
    {
        if (auto const fault = check_http_headers(headers_); !fault.empty())
            return fail(error::invalid_argument, fault);
        if (!fits_request_line(host + path_) || host.size() + path_.size() > http_headers_max)
            return fail(error::invalid_argument,
                        "the URL has a space or control character, or exceeds 32 KiB");
        ws().set_option(websocket::stream_base::decorator(
            [headers = headers_](websocket::request_type& request) {
                request.set(http::field::sec_websocket_protocol, subprotocol);
                request.set(http::field::user_agent, "sluice");
                for (auto const& header : headers) request.erase(header.first);
                for (auto const& [name, value] : headers) request.insert(name, value);
            }));
        auto self = std::static_pointer_cast<client_handshake>(shared_from_this());
        ws().async_handshake(response_, host, path_, [self](error_code ec) { self->answered(ec); });
    }

    void declined()
    {
        auto const status = response_.result_int();
        auto const path = path_.substr(0, path_.find('?'));
        // A server may quote the request, with its secrets, in the reason phrase.
        auto const reason = path == path_ && headers_.empty()
                                ? response_.reason()
                                : http::obsolete_reason(response_.result());
        auto const answer = "the peer answered " + status_text(status, reason);
        if (is_for_now(status))
            return fail(error::connect_failed,
                        answer + "; the service may be temporarily unavailable; try again later");
        fail(error::websocket_failed,
             answer + " to the path '" + path + "'; check "
                 + (status == 401 || status == 403 ? "the credentials in the query or headers"
                                                   : "the port, the path and the server's log"));
    }

    void answered(error_code ec)
    {
        if (ec == websocket::error::upgrade_declined)
            return declined();
        if (ec && went_away(ec))
            return fail(
                error::connect_failed,
                "the peer closed the connection during the handshake; does it speak WebSocket on "
                "this port?");
        if (ec && ec.category() == make_error_code(http::error::bad_version).category())
            return fail(error::websocket_failed,
                        "the response is not HTTP (" + ec.message()
                            + "); use amqp://, or the peer's WebSocket port");
        if (ec && ec.category() == make_error_code(websocket::error::closed).category())
            return fail(error::websocket_failed,
                        "the response is not a valid WebSocket upgrade (" + ec.message() + ")");
        if (ec)
            return fail(error::connect_failed,
                        "connection lost during the handshake: " + ec.message());
        auto const chosen = response_[http::field::sec_websocket_protocol];
        if (chosen != subprotocol)
            return fail(error::websocket_failed,
                        chosen.empty()
                            ? "the peer did not agree to the subprotocol 'amqp'; is it an "
                              "AMQP 1.0 server?"
                            : "the peer chose the subprotocol '" + shown(chosen) + "', not 'amqp'");
        succeed();
    }

    websocket::response_type response_;
    std::string path_;
    http_headers headers_;
};

class server_handshake final : public handshake {
public:
    server_handshake(std::unique_ptr<byte_stream> stream, std::vector<std::string> origins,
                     std::function<void(connect_result)> done)
        : handshake{std::move(stream), std::move(done)}, origins_{std::move(origins)}
    {
        parser_.header_limit(header_max);
    }

    void start()
    {
        auto self = std::static_pointer_cast<server_handshake>(shared_from_this());
        asio::post(core_->inner().get_executor(), [self] {
            if (!self->over())
                http::async_read_header(self->ws().next_layer(), self->buffer_, self->parser_,
                                        [self](error_code ec, std::size_t) { self->asked(ec); });
        });
    }

private:
    void asked(error_code ec)
    {
        if (over())
            return;
        if (ec && went_away(ec))
            return fail(error::connect_failed,
                        "the peer closed the connection during the handshake");
        if (ec && ec.category() == make_error_code(http::error::bad_version).category())
            return refuse(http::status::bad_request,
                          "it does not speak HTTP (" + ec.message()
                              + "); this port is for AMQP over WebSocket, ws:// or wss://");
        if (ec)
            return fail(error::connect_failed,
                        "connection lost during the handshake: " + ec.message());
        auto const& request = parser_.get();
        if (!websocket::is_upgrade(request))
            return refuse(http::status::upgrade_required,
                          "not a WebSocket upgrade request; this port is for AMQP over WebSocket");
        auto const chosen = choose_subprotocol(request);
        if (chosen.empty())
            return refuse(http::status::bad_request, "the subprotocol must be 'amqp'");
        if (!origin_may())
            return refuse(http::status::forbidden,
                          "clients with the origin '" + shown(request[http::field::origin])
                              + "' may not connect here; if you trust it, add it to the server's "
                                "websocket_origins (--websocket-origin)");
        if (buffer_.size() > 0)
            return refuse(http::status::bad_request,
                          "data arrived before the upgrade was complete");
        ws().set_option(
            websocket::stream_base::decorator([chosen](websocket::response_type& response) {
                response.set(http::field::sec_websocket_protocol, chosen);
                response.set(http::field::server, "sluice");
            }));
        auto self = std::static_pointer_cast<server_handshake>(shared_from_this());
        ws().async_accept(request, [self](error_code code) {
            if (code)
                self->fail(error::websocket_failed, "the upgrade failed: " + code.message());
            else
                self->succeed();
        });
    }

    /// Browsers always send an origin. Some other clients do too, such as Qpid JMS.
    bool origin_may() const
    {
        auto const origin = parser_.get()[http::field::origin];
        if (origin.empty() || is_own(origin))
            return true;
        for (auto const& o : origins_)
            if (o == "*" || beast::iequals(o, origin))
                return true;
        return false;
    }

    /// A page of this server's. Without TLS a name proves nothing: anybody's may be made to lead
    /// here once their page is loaded.
    bool is_own(beast::string_view origin) const
    {
        auto const host = parser_.get()[http::field::host];
        auto const scheme = origin.find("://");
        if (scheme == origin.npos || !beast::iequals(origin.substr(scheme + 3), host))
            return false;
        return beast::iequals(origin.substr(0, scheme), "https")
               || core_->inner().security().encrypted || is_no_name({host.data(), host.size()});
    }

    void refuse(http::status status, std::string why)
    {
        answer_.emplace(status, 11);
        answer_->set(http::field::server, "sluice");
        answer_->set(http::field::content_type, "text/plain");
        if (status == http::status::upgrade_required)
            answer_->set(http::field::upgrade, "websocket");
        answer_->keep_alive(false);
        answer_->body() = why + "\n";
        answer_->prepare_payload();
        auto self = std::static_pointer_cast<server_handshake>(shared_from_this());
        http::async_write(ws().next_layer(), *answer_,
                          [self, why = std::move(why)](error_code, std::size_t) {
                              self->core_->inner().shutdown_write();
                              self->fail(error::websocket_failed, why);
                          });
    }

    std::vector<std::string> origins_;
    beast::flat_buffer buffer_{2 * header_max};
    http::request_parser<http::empty_body> parser_;
    std::optional<http::response<http::string_body>> answer_;
};

}  // namespace

std::shared_ptr<tcp_connect> start_websocket_client(std::unique_ptr<byte_stream> stream,
                                                    std::string host, std::string path,
                                                    http_headers headers,
                                                    std::function<void(connect_result)> done)
{
    auto made = std::make_shared<client_handshake>(std::move(stream), std::move(done));
    made->start(std::move(host), std::move(path), std::move(headers));
    return made;
}

std::shared_ptr<tcp_connect> start_websocket_server(std::unique_ptr<byte_stream> stream,
                                                    std::vector<std::string> origins,
                                                    std::function<void(connect_result)> done)
{
    auto made =
        std::make_shared<server_handshake>(std::move(stream), std::move(origins), std::move(done));
    made->start();
    return made;
}

}  // namespace sluice::net

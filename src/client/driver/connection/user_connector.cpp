// Guards against a connector that misbehaves.
#include "client/driver/connection/user_connector.hpp"

#include "client/threads/endpoint.hpp"

#include <sluice/net/never.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

namespace sluice::client::detail {
namespace {

/// What a user's connector has begun: it ends once and in time, whatever the connector does.
class connector_call final : public net::tcp_connect,
                             public std::enable_shared_from_this<connector_call> {
public:
    connector_call(boost::asio::any_io_executor const& on, std::string where,
                   std::function<void(net::connect_result)> done)
        : timer_{on}, where_{std::move(where)}, done_{std::move(done)}
    {
    }

    void watch(std::shared_ptr<net::tcp_connect> attempt, milliseconds timeout)
    {
        if (!done_)
            return;  // it has ended from within the call
        attempt_ = std::move(attempt);
        if (timeout >= net::never)
            return;
        timer_.expires_after(timeout);
        timer_.async_wait([self = shared_from_this(), timeout](error_code ec) {
            if (!ec)
                self->fail(sluice::error::timed_out,
                           "did not call back within " + std::to_string(timeout.count()) + " ms");
        });
    }

    void cancel() override { fail(sluice::error::operation_aborted, "was cancelled"); }

    void fail(sluice::error code, std::string const& what)
    {
        finish({net::to_boost(code),
                "cannot connect to " + where_ + ": connection_options::connector " + what,
                nullptr});
    }

    void called_back(net::connect_result r)
    {
        auto const over = std::exchange(attempt_, nullptr);
        finish(std::move(r));
    }

private:
    void finish(net::connect_result r)
    {
        auto const done = std::exchange(done_, nullptr);
        if (!done)
            return;
        auto const self = shared_from_this();
        timer_.cancel();
        if (auto const going = std::exchange(attempt_, nullptr))
            going->cancel();
        done(std::move(r));
    }

    boost::asio::steady_timer timer_;
    std::string where_;
    std::function<void(net::connect_result)> done_;
    std::shared_ptr<net::tcp_connect> attempt_;
};

}  // namespace

std::shared_ptr<net::tcp_connect> connect_with(connector const& connect,
                                               boost::asio::any_io_executor const& on,
                                               net::url const& where, milliseconds timeout,
                                               std::function<void(net::connect_result)> done)
{
    auto checked = [done = std::move(done), where](net::connect_result r) {
        if (!r.code && where.tls && !r.stream->security().encrypted) {
            r.code = net::to_boost(sluice::error::tls_setup_failed);
            r.text = where.to_string()
                     + " requires TLS, but the stream from connection_options::connector does not "
                       "report encryption in security()";
            r.stream->close();
        }
        done(std::move(r));
    };
    auto call = std::make_shared<connector_call>(on, where.to_string(), std::move(checked));
    auto const called_back = [weak = std::weak_ptr{call}](net::connect_result r) {
        if (auto const live = weak.lock())
            live->called_back(std::move(r));
    };
    std::string fault = "returned null";
    try {
        if (auto begun = connect(on, where.host, where.port, called_back)) {
            call->watch(std::move(begun), timeout);
            return call;
        }
    } catch (...) {
        fault = what_was_thrown();
    }
    boost::asio::post(on, [call, fault] { call->fail(sluice::error::connect_failed, fault); });
    return call;
}

}  // namespace sluice::client::detail

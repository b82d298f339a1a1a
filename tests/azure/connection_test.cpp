// Tokens, lifetimes and calling styles. interop/azure/ has the tests of the wire format.
#include "azure/failure.hpp"
#include "support/eventually.hpp"

#include <sluice/azure/azure.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/io_context.hpp>

#include <future>
#include <set>
#include <thread>

namespace sluice::azure::connection_test {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using test::eventually;
using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

/// Serves $cbs for one connection at a time, and attaches links that have a token.
class token_service {
public:
    token_service()
    {
        client::server_handlers handlers;
        handlers.on_connection = [this](client::connection_request const& request) {
            std::lock_guard const lock{mutex_};
            authorized_.clear();
            connection_ = request.accept();
        };
        handlers.on_link = [this](client::link_request const& request) { attach(request); };
        listener_ = container_->listen("127.0.0.1", 0, {}, handlers);
    }
    ~token_service() { container_.reset(); }

    std::string endpoint() const
    {
        return "Endpoint=sb://" + listener_.address() + ";UseDevelopmentEmulator=true";
    }
    std::string with_key() const { return endpoint() + ";SharedAccessKeyName=p;SharedAccessKey=k"; }
    std::vector<std::string> tokens()
    {
        std::lock_guard const lock{mutex_};
        return tokens_;
    }
    void cut()
    {
        std::lock_guard const lock{mutex_};
        connection_.async_close(amqp_error{condition::connection_forced},
                                [](client::error_code) {});
    }
    /// Detaches the client's latest sender.
    void detach(amqp_error const& why)
    {
        std::lock_guard const lock{mutex_};
        receivers_.back().async_close(why, [](client::error_code) {});
    }
    void forget_tokens()
    {
        std::lock_guard const lock{mutex_};
        authorized_.clear();
    }

private:
    void attach(client::link_request const& request)
    {
        std::lock_guard const lock{mutex_};
        auto const& address = (request.peer_sends() ? request.target() : request.source()).address;
        if (address != "$cbs" && !authorized_.contains(address.substr(0, address.find('/'))))
            return request.refuse({condition::unauthorized_access});
        if (!request.peer_sends()) {
            (address == "$cbs" ? replies_ : silent_) = request.accept_sender();
            return;
        }
        auto const& link = receivers_.emplace_back(request.accept_receiver());
        link.on_message([this, is_token = address == "$cbs"](client::delivery const& d) {
            d.try_accept();
            if (is_token)
                put(d.message());
        });
    }

    /// The token "refused" gets status 401 and is echoed.
    void put(message const& request)
    {
        std::lock_guard const lock{mutex_};
        auto const& token = tokens_.emplace_back(request.body_text().value());
        auto const audience = request.application_properties.find("name")->text().value();
        message reply;
        reply.properties.correlation_id = request.properties.message_id;
        reply.application_properties["status-code"] = token == "refused" ? 401 : 202;
        reply.application_properties["status-description"] = "about\n" + token;
        if (token != "refused")
            authorized_.emplace(audience.substr(audience.rfind('/') + 1));
        replies_.async_send(reply, [](client::error_code, client::outcome const&) {});
    }

    std::mutex mutex_;
    std::optional<client::container> container_{std::in_place};
    client::listener listener_;
    client::connection connection_;
    client::sender replies_, silent_;
    std::vector<client::receiver> receivers_;
    std::set<std::string, std::less<>> authorized_;
    std::vector<std::string> tokens_;
};

class Connection : public testing::Test {
protected:
    /// `text` gets the number of the call, from 1, and the audience.
    connection connect_with(milliseconds lifetime,
                            std::function<std::string(int, std::string const&)> text)
    {
        connection_options options;
        options.token = [this, lifetime, text = std::move(text)](std::string const& audience) {
            return access_token{text(++calls, audience), time_point::clock::now() + lifetime};
        };
        return connect(*container, service.endpoint(), options);
    }
    bool gets_tokens(std::size_t count)
    {
        return eventually([&] { return service.tokens().size() >= count; });
    }

    token_service service;
    std::atomic<int> calls = 0;
    std::atomic<int> warnings = 0;
    std::optional<client::container> container{
        std::in_place, client::container_options{.log = [this](auto, std::string_view line) {
            warnings += line.find("was not renewed: no network") != line.npos;
        }}};
};

std::string numbered(int call, std::string const&) { return std::to_string(call); }

TEST_F(Connection, LinksOfOneEntityShareATokenUntilTheLastIsGone)
{
    auto const c = connect_with(1h, numbered);
    {
        auto const first = c.open_sender("q");
        auto const second = c.open_receiver("q");
        EXPECT_THAT(service.tokens(), ElementsAre("1"));
    }
    // A completion handler may hold the token for a moment longer.
    EXPECT_TRUE(eventually([&] { return c.authorize("q") && service.tokens().size() == 2; }));
}

TEST_F(Connection, AFailedRenewalIsLoggedAndRetried)
{
    auto const c = connect_with(2s, [](int call, std::string const&) {
        return call == 2 ? throw std::runtime_error{"no network"} : std::to_string(call);
    });
    auto const kept = c.authorize("q");
    ASSERT_TRUE(gets_tokens(2));
    EXPECT_EQ(service.tokens()[1], "3");
    EXPECT_TRUE(eventually([&] { return warnings == 1; }));
}

TEST_F(Connection, ALinkWaitsForATokenWhoseProviderIsDown)
{
    for (std::string const next_token : {"good", "refused"}) {
        auto const is_down = std::make_shared<std::atomic<bool>>(true);
        auto const first = calls + 1;
        auto const c = connect_with(1s, [=](int call, std::string const&) {
            if (call > first && *is_down)
                throw std::runtime_error{"no network"};
            return call == first ? "first" : next_token;
        });
        auto const to = c.open_sender("q");
        auto const detached = to.link().detached();
        ASSERT_TRUE(eventually([&] { return calls > first; }));
        service.forget_tokens();
        service.detach({condition::detach_forced});
        for (int i = 0; i < 3; ++i) {
            ASSERT_TRUE(detached.next(60s).value().comes_back);
        }
        *is_down = false;
        if (next_token == "good") {
            EXPECT_NO_THROW(to.send(data_message("x")));
        } else {
            EXPECT_TRUE(eventually([&] { return to.link().error() != nullptr; }));
        }
        c.amqp().close();
    }
}

TEST_F(Connection, OnlyAMissingEntityOrDeniedAccessEndsALink)
{
    auto const comes_back_after = [&](amqp_error const& why, connection_options const& o = {}) {
        auto const c = connect(*container, service.with_key(), o);
        auto const to = c.open_sender("q");
        auto const detached = to.link().detached();
        service.detach(why);
        auto const comes_back = detached.next(60s).value().comes_back;
        if (comes_back)
            to.send(data_message("x"));
        c.amqp().close();
        return comes_back;
    };
    amqp_error const passing{condition::not_found, "The service is being upgraded"};
    EXPECT_TRUE(comes_back_after(passing));
    EXPECT_TRUE(comes_back_after({}));
    EXPECT_FALSE(comes_back_after({condition::unauthorized_access}));
    for (auto const* text : {"The messaging entity 'q' could not be found.", "Status-Code: 404"}) {
        EXPECT_FALSE(comes_back_after({condition::not_found, text})) << text;
    }
    connection_options impatient;
    impatient.amqp.reconnect->give_up_after = 1ms;
    EXPECT_FALSE(comes_back_after(passing, impatient));
    impatient.amqp.reconnect->policy = [](auto const&) { return std::optional{1ms}; };
    EXPECT_TRUE(comes_back_after(passing, impatient));
}

TEST_F(Connection, AReconnectUsesTheLastTokenIfTheCallbackFails)
{
    auto const to = connect_with(1h, [](int call, std::string const&) {
                        return call > 1 ? throw std::runtime_error{"no network"} : "first";
                    }).open_sender("q");
    service.cut();
    ASSERT_TRUE(gets_tokens(2));
    to.send(data_message("x"));
    EXPECT_THAT(service.tokens(), ElementsAre("first", "first"));
}

TEST_F(Connection, ATokenRefusedAfterAReconnectEndsOnlyItsLinks)
{
    auto const c = connect_with(1h, [](int call, std::string const& audience) {
        return call > 2 && audience.ends_with("/revoked") ? "refused" : "good";
    });
    auto const revoked = c.open_sender("revoked");
    auto const healthy = c.open_sender("q");
    service.cut();
    ASSERT_TRUE(eventually([&] { return revoked.link().error() != nullptr; }));
    EXPECT_EQ(revoked.link().error()->error.condition, condition::unauthorized_access);
    healthy.send(data_message("x"));
}

TEST_F(Connection, ErrorsNameTheCauseAndNoToken)
{
    auto const c =
        connect_with(1h, [](int call, std::string const&) { return call == 1 ? "refused" : ""; });
    EXPECT_THAT(failure_of(error::rejected, [&] { c.open_sender("q"); }),
                AllOf(HasSubstr("/q' failed"), HasSubstr("status 401, about\\n***")));
    auto const invalid = [](std::function<void()> const& call) {
        return failure_of(error::invalid_argument, call);
    };
    EXPECT_THAT(invalid([&] { c.open_sender("q"); }), HasSubstr("is empty"));
    EXPECT_THAT(invalid([&] { connect_with(-1s, numbered).open_sender("q"); }),
                HasSubstr("has expired"));
    EXPECT_THAT(invalid([&] { c.open_sender(""); }), HasSubstr("entity name is empty"));
    EXPECT_THAT(invalid([&] { c.open_sender("SharedAccessKey=hush"); }), Not(HasSubstr("hush")));
    EXPECT_THAT(invalid([&] { c.open_partition("hub", ""); }), HasSubstr("partition id"));
    EXPECT_THAT(invalid([&] { c.open_receiver("q", {.session_id = "s", .next_session = true}); }),
                HasSubstr("both set"));
    EXPECT_THAT(invalid([&] { connect(*container, service.endpoint()); }),
                HasSubstr("SharedAccessKey are missing"));
    EXPECT_THAT(invalid([&] { connect(*container, service.with_key(), {.token_lifetime = 0s}); }),
                HasSubstr("token_lifetime"));
}

TEST_F(Connection, ThePlainClientPointsToThisLayer)
{
    auto const text = service.with_key() + "hush";
    EXPECT_THAT(failure_of(error::invalid_url, [&] { container->connect(text); }),
                AllOf(HasSubstr("sluice::azure::connect"), Not(HasSubstr("hush"))));
}

TEST_F(Connection, EntityPathIsAuthorizedAtOnceAndLimitsTheEntities)
{
    auto const signature = sign({"p", "k"}, "sb://host/q", time_point::clock::now() + 1h).text;
    auto const c = connect(*container,
                           service.endpoint() + ";EntityPath=q;SharedAccessSignature=" + signature);
    EXPECT_THAT(service.tokens(), ElementsAre(signature));
    EXPECT_EQ(c.open_sender("").link().address(), "q");
    EXPECT_THAT(failure_of(error::invalid_argument, [&] { c.open_sender("q2"); }),
                HasSubstr("EntityPath 'q'"));
}

TEST_F(Connection, RenewalDoesNotKeepTheConnectionOpen)
{
    auto c = connect_with(1h, numbered);
    auto to = c.open_sender("q");
    auto const closed = c.amqp().closed();
    c = {};
    to = {};
    EXPECT_TRUE(closed.next(60s));
}

TEST_F(Connection, HandlesMayOutliveTheContainer)
{
    auto const from = connect_with(1h, numbered).open_receiver("q");
    auto waiting = from.async_receive(client::no_timeout, asio::use_future);
    asio::post(from.get_executor(), asio::use_future).get();  // The receive has started.
    container.reset();
    EXPECT_THROW(waiting.get(), boost::system::system_error);
    EXPECT_THROW(from.peek(1), boost::system::system_error);
}

TEST_F(Connection, EveryCallCompletesOnceWhenTheContainerIsDestroyed)
{
    std::atomic<int> completed = 0;
    auto const count = [&](std::exception_ptr const&, auto&&...) { ++completed; };
    auto const c = connect_with(1h, numbered);
    auto const to = c.open_sender("q");
    auto const from = c.open_receiver("q");
    received_message const locked{.lock_token = uuid{}};
    auto blocked = std::async(std::launch::async, [&] { from.peek(1); });
    from.async_receive(count);
    from.async_complete(locked, count);
    from.async_abandon(locked, count);
    from.async_defer(locked, count);
    from.async_dead_letter(locked, count);
    from.async_renew_lock(locked, count);
    from.async_peek(1, count);
    from.async_receive_deferred({1}, count);
    from.async_renew_session_lock(count);
    from.async_session_state(count);
    from.async_set_session_state({}, count);
    to.async_send(data_message("x"), count);
    to.async_schedule({data_message("x")}, time_point::clock::now(), count);
    to.async_cancel_scheduled({1}, count);
    c.async_open_sender("a", count);
    c.async_open_receiver("b", count);
    c.async_open_partition("hub", "0", count);
    c.async_partition_ids("hub", count);
    c.async_authorize("c", count);
    async_connect(*container, service.with_key(), count);
    container.reset();
    EXPECT_EQ(completed, 20);
    EXPECT_THROW(blocked.get(), boost::system::system_error);
    EXPECT_THROW(c.open_sender("later"), boost::system::system_error);
    EXPECT_THROW(from.async_peek(1, 1, asio::use_future).get(), boost::system::system_error);
}

TEST_F(Connection, ClosingWaitsForTheTokenCallback)
{
    std::atomic<bool> returned = false;
    auto const c = connect_with(1h, [&](int, std::string const&) {
        std::this_thread::sleep_for(200ms);
        returned = true;
        return "t";
    });
    auto authorized = c.async_authorize("q", asio::use_future);
    ASSERT_TRUE(eventually([&] { return calls == 1; }));
    c.async_close(asio::use_future).get();
    EXPECT_TRUE(returned);
    authorized.wait();
    EXPECT_THROW(c.authorize("other"), boost::system::system_error);
    EXPECT_EQ(calls, 1);
}

TEST_F(Connection, BlockingCallsNeedNoHandlerThread)
{
    asio::io_context idle;
    client::container other{client::container_options{.handler_executor = idle.get_executor()}};
    connect(other, service.with_key()).open_sender("q").send(data_message("x"));
    EXPECT_EQ(service.tokens().size(), 1u);
}

TEST_F(Connection, DirectModeReconnectsCancelsAndRefusesToBlock)
{
    asio::io_context io;
    client::container direct{client::container_options{.io_executor = io.get_executor()}};
    auto const finish = [&](auto future) {
        EXPECT_TRUE(eventually([&] {
            io.restart();
            io.poll();
            return future.wait_for(0s) == std::future_status::ready;
        }));
        return future.get();
    };
    auto const c = finish(async_connect(direct, service.with_key(), {}, asio::use_future));
    auto const to = finish(c.async_open_sender("q", asio::use_future));
    auto const from = finish(c.async_open_receiver("q", {}, asio::use_future));
    service.cut();
    ASSERT_TRUE(eventually([&] {
        io.restart();
        io.poll();
        return service.tokens().size() == 2;
    }));
    finish(to.async_send(data_message("x"), asio::use_future));

    asio::cancellation_signal signal;
    std::promise<void> cancelled;
    from.async_receive(
        client::no_timeout,
        asio::bind_cancellation_slot(
            signal.slot(),
            asio::bind_executor(io, [&](std::exception_ptr const& e, received_message const&) {
                EXPECT_TRUE(e);
                failure_of(error::invalid_state, [&] { to.send(data_message("x")); });
                cancelled.set_value();
            })));
    asio::post(io, [&] { signal.emit(asio::cancellation_type::terminal); });
    finish(cancelled.get_future());
    finish(c.async_close(asio::use_future));
}

}  // namespace
}  // namespace sluice::azure::connection_test

// A reconnecting service meets a peer that closes, ends or detaches with any condition. The peer is
// a listener that follows a script. Everything runs on one thread, in virtual time.
#include "support/hard_cases.hpp"
#include "support/network.hpp"
#include "support/virtual_time.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <future>
#include <set>

namespace sluice::prop::objections_test {
namespace {

namespace asio = boost::asio;
using namespace std::chrono_literals;
using std::chrono::milliseconds;

enum class level { close, end, detach };
constexpr std::array levels{level::close, level::end, level::detach};

std::vector<std::string> const final_conditions{"amqp:not-found", "amqp:resource-deleted",
                                                "amqp:unauthorized-access", "amqp:link:stolen",
                                                "amqp:link:redirect"};
/// The rest of [2.8.15] to [2.8.18] and [4.5.8], and no error at all.
std::vector<std::string> const other_conditions{"",
                                                "amqp:internal-error",
                                                "amqp:decode-error",
                                                "amqp:resource-limit-exceeded",
                                                "amqp:not-allowed",
                                                "amqp:invalid-field",
                                                "amqp:not-implemented",
                                                "amqp:resource-locked",
                                                "amqp:precondition-failed",
                                                "amqp:illegal-state",
                                                "amqp:frame-size-too-small",
                                                "amqp:connection:forced",
                                                "amqp:connection:framing-error",
                                                "amqp:connection:redirect",
                                                "amqp:session:window-violation",
                                                "amqp:session:errant-link",
                                                "amqp:session:handle-in-use",
                                                "amqp:session:unattached-handle",
                                                "amqp:link:detach-forced",
                                                "amqp:link:transfer-limit-exceeded",
                                                "amqp:link:message-size-exceeded",
                                                "amqp:transaction:unknown-id",
                                                "amqp:transaction:rollback",
                                                "amqp:transaction:timeout"};

/// A detach without an error is how a server says that it is done.
bool completes_link(level how, std::string const& condition)
{
    return how == level::detach && condition.empty();
}
std::string any_other_condition(level how)
{
    auto const listed = *rc::gen::elementOf(other_conditions);
    return completes_link(how, listed) || *rc::gen::inRange(0, 4) == 0
               ? "x:" + std::to_string(*rc::gen::arbitrary<unsigned>())
               : listed;
}
level any_level() { return static_cast<level>(*rc::gen::element(0, 1, 2)); }

/// Every port leads to the same listener, which knows the one that was dialled last.
class scene {
    virtual_time time_;
    std::shared_ptr<simulated_network> network_;
    asio::io_context io_;
    std::optional<client::container> container_;

public:
    // The script.
    level how = level::close;
    amqp_error with;
    std::function<bool(std::string const&)> objects_to_message = [](auto&) { return false; };
    std::function<bool(std::string const&)> objects_to_attach = [](auto&) { return false; };
    bool ignores_receivers = false;

    std::vector<std::uint16_t> dialled;
    unsigned objections = 0;
    std::multiset<std::string> accepted, failed, received;
    client::connection connection;
    client::sender sender;
    client::receiver receiver;

    explicit scene(unsigned seed = 1, client::reconnect_options again = {},
                   char const* product = "")
        : network_{std::make_shared<simulated_network>(seed)}
    {
        container_.emplace(client::container_options{.log_threshold = client::log_level::off,
                                                     .io_executor = io_.get_executor()});
        client::connection_options o{.sasl = client::sasl_choice::none,
                                     .idle_timeout = 5s,
                                     .audit = client::audit_mode::off};
        client::listener_options served{.connection = o};
        served.connection.idle_timeout = 0s;
        served.connection.properties = encoded(value{value_map{{symbol{"product"}, product}}});
        served.acceptor = [this](auto&&...) {
            return std::shared_ptr<net::tcp_listener>{network_};
        };
        listener_ = container_->listen("127.0.0.1", 1, served,
                                       {.on_connection = [this](auto r) { peer_ = r.accept(); },
                                        .on_link = [this](auto r) { serve(r); }});
        again.jitter = 0;
        again.keep_links = 0s;
        o.reconnect = std::move(again);
        o.connector = [this](auto on, std::string const& host, std::uint16_t port, auto done) {
            dialled.push_back(port);
            return network_->connector()(on, host, port, std::move(done));
        };
        connection = await(container_->async_connect("amqp://127.0.0.1:1", o, asio::use_future));
        sender = open_sender("out");
        receiver = await(connection.default_session().async_open_receiver("in", asio::use_future));
        receiver.on_message([this](client::delivery const& d) {
            received.insert(d.message().body_text().value_or(""));
            d.try_accept();
        });
        wait(100ms);
    }
    scene(scene const&) = delete;
    scene& operator=(scene const&) = delete;
    ~scene()
    {
        container_.reset();
        wait(2s);
    }

    client::sender open_sender(std::string const& address)
    {
        return await(connection.default_session().async_open_sender(address, asio::use_future));
    }
    std::string failure_to_open(std::string const& address)
    try {
        open_sender(address);
        return {};
    } catch (std::exception const& e) {
        return e.what();
    }
    void send(client::sender const& to, std::string const& text)
    {
        to.async_send(text, [this, text](client::error_code code, client::outcome const& o) {
            (!code && o.accepted() ? accepted : failed).insert(text);
        });
    }
    /// The peer objects now, to both links if it detaches.
    void object()
    {
        object_to(takers_.back());
        if (how == level::detach)
            object_to(giver_);
        wait(40ms);
        // A step brings one packet. A send that crossed the objection could be taken for its cause.
        auto const arrived = [this] { return connection.counters().bytes_received; };
        for (std::optional<std::uint64_t> before; std::exchange(before, arrived()) != arrived();)
            wait(20ms);
    }
    void fall_silent()
    {
        for (int i = 0; i < 20; ++i) inflict(network_fault::silence);  // each picks a direction
    }
    void inflict(network_fault what) { network_->inflict(what); }
    bool serves_receiver() const { return served_on_ == dialled.size(); }
    /// Whether a new message passes each way.
    bool works()
    {
        auto const text = "at " + std::to_string(time_.elapsed().count());
        send(sender, text);
        if (!wait(60s, [&] { return accepted.contains(text) && giver_.counters().credit > 0; }))
            return false;
        giver_.async_send(text, asio::detached);
        return wait(1s, [&] { return received.contains(text); });
    }
    bool wait(milliseconds most, std::function<bool()> const& done = [] { return false; })
    {
        for (auto const end = time_.elapsed() + most; !done() && time_.elapsed() < end;) {
            time_.advance(20ms);
            network_->advance_to(time_.elapsed());
            do io_.restart();
            while (io_.poll() > 0);
        }
        return done();
    }

private:
    template <class Result>
    Result await(std::future<Result> call)
    {
        if (!wait(60s, [&] { return call.wait_for(0s) == std::future_status::ready; }))
            throw std::logic_error{"a call hangs"};
        return call.get();
    }
    void close_or_end()
    {
        if (how == level::close)
            peer_.async_close(with, asio::detached);
        else
            peer_session_.async_end(with, asio::detached);
    }
    template <class Link>
    void object_to(Link const& link)
    {
        ++objections;
        how == level::detach ? link.async_close(with, asio::detached) : close_or_end();
    }
    void serve(client::link_request const& r)
    {
        peer_session_ = r.session();
        if (ignores_receivers && !r.peer_sends())
            return unanswered_.push_back(r);
        if (objects_to_attach((r.peer_sends() ? r.target() : r.source()).address)) {
            ++objections;
            unanswered_.push_back(r);
            return how == level::detach ? r.refuse(with) : close_or_end();
        }
        if (!r.peer_sends()) {
            giver_ = r.accept_sender();
            served_on_ = dialled.size();
            return;
        }
        auto const at = takers_.size();
        takers_.emplace_back(r.accept_receiver()).on_message([this, at](client::delivery const& d) {
            if (!objects_to_message(d.message().body_text().value_or("")))
                return void(d.try_accept());
            unsettled_.push_back(d);
            object_to(takers_[at]);
        });
    }

    client::listener listener_;
    client::connection peer_;
    client::session peer_session_;
    client::sender giver_;
    std::size_t served_on_ = 0;  // the number of the connection that has `giver_`
    std::vector<client::receiver> takers_;
    std::vector<client::link_request> unanswered_;
    std::vector<client::delivery> unsettled_;
};

TEST(Objections, TheServiceResumesAfterEveryConditionThatIsNotFinal)
{
    scene s;
    for (auto const how : levels)
        for (auto const& condition : other_conditions) {
            if (completes_link(how, condition))
                continue;
            s.how = how;
            s.with.condition = condition;
            s.object();
            ASSERT_TRUE(s.works()) << static_cast<int>(how) << ' ' << condition;
            s.wait(1s);
        }
}

TEST(Objections, AFinalConditionEndsTheServiceWithItsCause)
{
    for (auto const how : levels)
        for (auto const& condition : final_conditions) {
            SCOPED_TRACE(std::to_string(static_cast<int>(how)) + ' ' + condition);
            scene s;
            s.how = how;
            s.with.condition = condition;
            // An end does not say which link it means, so each is tried once more.
            s.objects_to_attach = [how](auto&) { return how == level::end; };
            s.object();
            ASSERT_TRUE(s.wait(5s, [&] { return s.sender.error() && s.receiver.error(); }));
            EXPECT_EQ(s.receiver.error()->error.condition, condition);
            EXPECT_EQ(s.dialled.size(), 1u);
        }
}

RC_GTEST_PROP(Objections, ABusyServiceResumesAfterASeriesOfThem, ())
{
    scene s{*rc::gen::arbitrary<unsigned>(), {}, *rc::gen::arbitrary<bool>() ? "RabbitMQ" : ""};
    for (auto left = *rc::gen::element(1, 2, 4); left > 0; --left) {
        s.how = any_level();
        s.with.condition = any_other_condition(s.how);
        auto const in_flight = *rc::gen::element(0, 1, 5);
        for (int i = 0; i < in_flight; ++i) s.send(s.sender, "busy");
        s.object();
        RC_ASSERT(s.works());
        RC_ASSERT(s.sender.outstanding() == 0u);
        // A detach or end may be the refusal of the only message in flight.
        RC_ASSERT(s.failed.empty() || (in_flight == 1 && s.how != level::close));
        s.failed.clear();
    }
}

RC_GTEST_PROP(Objections, APeerThatFailsForEverCausesNoFastLoop, ())
{
    client::reconnect_options again;
    if (*rc::gen::arbitrary<bool>())
        again.urls = {"127.0.0.1:2"};
    scene s{*rc::gen::arbitrary<unsigned>(), again, *rc::gen::arbitrary<bool>() ? "RabbitMQ" : ""};
    s.how = any_level();
    s.with.condition = any_other_condition(s.how);
    auto const at_attach = *rc::gen::arbitrary<bool>();
    (at_attach ? s.objects_to_attach : s.objects_to_message) = [](auto&) { return true; };
    s.object();
    for (int i = 0; i < 20; ++i) s.send(s.sender, "x");
    s.wait(20s);
    auto const early = s.objections;
    s.wait(10s);
    RC_ASSERT(early > 1u);
    RC_ASSERT(early <= 60u);
    RC_ASSERT(s.objections - early <= 8u);
}

TEST(Objections, AMessageThatMakesThePeerCloseFailsAlone)
{
    check_with_shares(10, [](shares& met) {
        scene s{*rc::gen::arbitrary<unsigned>(), {.max_delay = 400ms}};
        s.with.condition =
            *rc::gen::element<std::string>("amqp:decode-error", "amqp:connection:framing-error",
                                           "amqp:internal-error", "x:invented");
        s.how = s.with.condition == "x:invented" ? any_level() : level::close;
        s.objects_to_message = [](std::string const& text) { return text.starts_with("bad"); };
        std::array const senders{s.sender, s.open_sender("second"), s.open_sender("third")};
        std::multiset<std::string> good, bad;
        for (int i = 0; i < 20; ++i) {
            auto const is_bad =
                bad.size() < 3 && *rc::gen::weightedElement<bool>({{6, false}, {1, true}});
            auto const text = (is_bad ? "bad " : "good ") + std::to_string(i);
            (is_bad ? bad : good).insert(text);
            s.send(senders.at(*rc::gen::element(0u, 1u, 2u)), text);
            s.wait(milliseconds{*rc::gen::element(0, 0, 0, 20, 300)});
        }
        s.wait(60s, [&] { return s.accepted.size() + s.failed.size() == 20; });
        RC_ASSERT(s.failed == bad);
        RC_ASSERT(s.accepted == good);
        RC_ASSERT(s.works());
        met.met("several bad messages", bad.size() > 1);
    });
}

TEST(Objections, ABadMessageIsFoundBesideASenderThatNeverPauses)
{
    for (auto const presettled : {false, true}) {
        scene s;
        s.with.condition = "amqp:decode-error";
        s.objects_to_message = [](std::string const& text) { return text == "bad"; };
        s.send(s.open_sender("second"), "bad");
        for (int i = 0; i < 500 && s.failed.empty(); ++i, s.wait(20ms))
            presettled ? s.sender.async_send("good", {.settled = true}, asio::detached)
                       : s.send(s.sender, "good");
        EXPECT_EQ(s.failed, std::multiset<std::string>{"bad"});
        EXPECT_TRUE(s.works());
    }
}

TEST(Objections, BadMessagesAmongGoodOnesDoNotUseUpTheAttempts)
{
    scene s{1, {.max_attempts = 2}};
    s.with.condition = "amqp:decode-error";
    s.objects_to_message = [](std::string const& text) { return text == "bad"; };
    for (std::size_t i = 1; i <= 5; ++i) {
        s.send(s.sender, "bad");
        ASSERT_TRUE(s.wait(2s, [&] { return s.failed.size() == i; }));
        ASSERT_TRUE(s.works());
    }
}

TEST(Objections, ARunOfBadMessagesDoesNotStallTheConnection)
{
    scene s;
    s.with.condition = "amqp:decode-error";
    s.objects_to_message = [](std::string const& text) { return text == "bad"; };
    for (int i = 0; i < 12; ++i) s.send(s.sender, "bad");
    s.send(s.sender, "good");
    EXPECT_TRUE(s.wait(20s, [&] { return s.accepted.size() == 1; }));
    EXPECT_EQ(s.failed.size(), 12u);
}

TEST(Objections, AnOpenThatMakesThePeerCloseFailsAlone)
{
    scene s;
    s.with.condition = "amqp:not-allowed";
    s.objects_to_attach = [](std::string const& address) { return address == "bad"; };
    EXPECT_NE(s.failure_to_open("bad").find("amqp:not-allowed"), std::string::npos);
    EXPECT_TRUE(s.works());
}

TEST(Objections, ATakeoverOfTheContainerIdIsFinal)
{
    scene s;
    s.with = {.condition = "amqp:resource-locked",
              .info = encoded(value{value_map{{symbol{"sole-connection-enforcement"}, true}}})};
    s.object();
    EXPECT_TRUE(s.connection.error());
}

/// Three hosts, of which only `replica` serves the addresses "in" and "stream".
struct cluster : scene {
    std::uint16_t replica = 0;

    explicit cluster(client::reconnect_options again = {}) : scene{1, with_hosts(std::move(again))}
    {
        how = level::detach;
        with = {.condition = "amqp:precondition-failed",
                .description = "stream 's' does not have a running replica on the local node"};
        objects_to_attach = [this](std::string const& address) {
            return address != "out" && dialled.back() != replica;
        };
    }
    static client::reconnect_options with_hosts(client::reconnect_options again)
    {
        again.urls = {"127.0.0.1:2", "127.0.0.1:3"};
        return again;
    }
};

TEST(OtherHosts, AreTriedForALinkThatKeepsBeingRefused)
{
    for (auto const how : {level::end, level::detach})
        for (auto const* const condition : {"amqp:internal-error", "amqp:precondition-failed"}) {
            cluster c;
            c.how = how;
            c.with.condition = condition;
            c.replica = 3;
            c.object();
            EXPECT_TRUE(c.works());
            EXPECT_EQ(c.dialled, (std::vector<std::uint16_t>{1, 2, 3}));
        }
}

TEST(OtherHosts, AreTriedLessAndLessOftenWhileOtherLinksWork)
{
    cluster c{{.max_delay = 200ms}};
    c.object();
    c.wait(60s);
    EXPECT_LE(c.dialled.size(), 10u);
    c.replica = c.dialled.at(c.dialled.size() - 2);
    EXPECT_TRUE(c.works());
}

TEST(OtherHosts, DoNotExtendTheLimitsOfALink)
{
    cluster c{{.max_attempts = 6}};
    c.object();
    EXPECT_TRUE(c.wait(20s, [&] { return c.receiver.error() != nullptr; }));
    EXPECT_GT(c.dialled.size(), 1u);
    EXPECT_FALSE(c.sender.error());
}

TEST(OtherHosts, AreNotTriedAgainstThePolicy)
{
    cluster c{{.policy = [](auto const& a) { return a.is_link ? a.next_delay : std::nullopt; }}};
    c.object();
    c.wait(10s);
    c.replica = 1;
    EXPECT_TRUE(c.works());
    EXPECT_EQ(c.dialled.size(), 1u);
}

TEST(OtherHosts, AreTriedForAnOpenWithoutALocalReplica)
{
    cluster c;
    c.replica = 2;
    EXPECT_EQ(c.failure_to_open("stream"), "");
    c.replica = 0;
    EXPECT_NE(c.failure_to_open("stream").find("running replica"), std::string::npos);
}

TEST(OtherHosts, ComeFirstAfterSilence)
{
    scene s{1, {.urls = {"127.0.0.1:1", "127.0.0.1:2"}}};  // The first host is listed twice.
    s.wait(2s);
    s.fall_silent();
    s.wait(6s);
    EXPECT_EQ(s.dialled, (std::vector<std::uint16_t>{1, 2}));
    EXPECT_TRUE(s.works());
}

/// On RabbitMQ, a restored receiver has a session of its own.
TEST(OtherHosts, TakeOverAReceiverThatWasRestoredBefore)
{
    scene s{1, {.urls = {"127.0.0.1:2"}}, "RabbitMQ"};
    for (int round = 0; round < 3; ++round) {
        s.fall_silent();
        s.wait(7s);
        ASSERT_TRUE(s.works()) << "round " << round;
    }
}

/// RabbitMQ never answers an attach that arrives before a quorum queue has a new leader.
TEST(OtherHosts, ServeAReceiverSoonAfterAnElection)
{
    for (auto const election : {2s, 7s, 13s}) {
        scene s{1, {.urls = {"127.0.0.1:2"}}, "RabbitMQ"};
        s.ignores_receivers = true;
        s.fall_silent();
        ASSERT_TRUE(s.wait(10s, [&] { return s.connection.reconnects() == 1; }));
        s.wait(election);
        s.ignores_receivers = false;
        EXPECT_TRUE(s.wait(5s, [&] { return s.serves_receiver(); })) << election.count();
    }
}

TEST(ReconnectSteps, AStepOutlastsTheTimeoutOnlyWhileItMakesProgress)
{
    scene s;
    std::optional<client::reconnect_step> step;
    auto const registration = s.connection.on_reconnect([&](auto const& begun) { step = begun; });
    s.inflict(network_fault::reset);
    ASSERT_TRUE(s.wait(1s, [&] { return step.has_value(); }));
    for (int i = 0; i < 3; ++i) {
        s.wait(20s);
        step->extend();
    }
    EXPECT_EQ(s.connection.reconnects(), 1u);
    s.wait(31s);
    EXPECT_EQ(s.connection.reconnects(), 2u);
    step.reset();
    EXPECT_TRUE(s.works());
}

}  // namespace
}  // namespace sluice::prop::objections_test

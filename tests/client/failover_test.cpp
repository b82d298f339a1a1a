// The retry policy, failover, redirects and reconnect steps, against scripted peers.
#include "support/eventually.hpp"
#include "support/held_thread.hpp"
#include "support/recovery_rig.hpp"

#include <sluice/client/requester.hpp>

#include <boost/asio/io_context.hpp>
#include <gmock/gmock.h>

#include <atomic>
#include <mutex>

namespace sluice::failover_test {
namespace {

using namespace test;
using client::failed_attempt;
using testing::HasSubstr;

constexpr milliseconds patience{10'000};

class attempt_log {
public:
    void watch(client::connection_options& o)
    {
        o.reconnect->on_failure = [this](failed_attempt const& a) {
            std::lock_guard const lock{mutex_};
            all_.push_back(a);
            changed_.notify_all();
        };
    }
    failed_attempt at(std::size_t index)
    {
        std::unique_lock lock{mutex_};
        changed_.wait_for(lock, patience, [&] { return all_.size() > index; });
        return all_.at(index);
    }

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::vector<failed_attempt> all_;
};

std::string address_of(scripted_peer const& peer)
{
    return "127.0.0.1:" + std::to_string(peer.port());
}

value_map host_entry(scripted_peer const& peer)
{
    return {{symbol{"network-host"}, "127.0.0.1"},
            {symbol{"port"}, peer.port()},
            {symbol{"hostname"}, "named-by-peer"}};
}

void redirect(scripted_peer& from, scripted_peer const& to)
{
    auto const info = encoded(value{host_entry(to)});
    from.send(close{.error = error_view{.condition = "amqp:connection:redirect", .info = {info}}});
}

/// Starts connect() to `peer` without waiting for it.
auto connecting(client::container& c, scripted_peer& peer, client::connection_options o)
{
    return in_background([&c, url = peer.url(), o = std::move(o)] { return c.connect(url, o); });
}

client::connection connected(client::container& c, scripted_peer& peer,
                             client::connection_options o, open const& ours = {.container_id = "p"})
{
    auto call = connecting(c, peer, std::move(o));
    peer.open_connection(ours);
    return get(call).value.value();
}

/// Answers the SASL header and @returns the initial response
std::string refuse_or_accept_plain(scripted_peer& peer, sasl_code answer)
{
    peer.accept();
    peer.expect_header(protocol_id::sasl);
    peer.send_header(protocol_id::sasl);
    std::array<symbol, 1> const offered{"PLAIN"};
    peer.send_octets(scripted_peer::encoded(
        sluice::sasl_mechanisms{.sasl_server_mechanisms = std::span<symbol const>{offered}}, 0, {},
        frame_type::sasl));
    auto said = text_of(*peer.expect<struct sasl_init>()->initial_response);
    peer.send_octets(
        scripted_peer::encoded(sluice::sasl_outcome{.code = answer}, 0, {}, frame_type::sasl));
    if (answer == sasl_code::ok) {
        peer.expect_header(protocol_id::amqp);
        peer.send_header(protocol_id::amqp);
        peer.expect<open>();
        peer.send(open{.container_id = "peer"});
    }
    return said;
}

void await_reconnects(client::connection const& c, std::uint64_t count)
{
    ASSERT_TRUE(eventually([&] { return c.reconnects() == count || c.error(); }));
    ASSERT_EQ(c.error(), nullptr) << c.error()->text;
}

TEST(Failover, ReportsEachFailedAttemptWithUrlCauseAndDelay)
{
    attempt_log log;
    auto options = recovering();
    log.watch(options);
    client_rig rig{from_zero(), options};
    rig.peer.reset();
    rig.peer.open_connection();
    rig.peer.send(close{.error = error_view{.condition = "com.microsoft:server-busy"}});
    rig.peer.read_to_end();
    rig.peer.shut();
    rig.peer.open_connection();
    EXPECT_EQ(log.at(0).why->code, error::connection_lost);
    auto const second = log.at(1);
    EXPECT_EQ(second.url, "amqp://" + address_of(rig.peer));
    EXPECT_EQ(second.why->error.condition, "com.microsoft:server-busy");
    EXPECT_EQ(second.number, 2u);
    EXPECT_LE(second.next_delay.value(), milliseconds{50});
}

TEST(Failover, APolicyRetriesWhatTheDefaultWouldNot)
{
    auto options = recovering();
    options.reconnect->policy = [](failed_attempt const& a) -> std::optional<milliseconds> {
        return a.why->error.condition == "amqp:not-found" ? milliseconds{1} : a.next_delay;
    };
    client_rig rig{from_zero(), options};
    rig.peer.send(close{.error = error_view{.condition = "amqp:not-found"}});
    rig.peer.read_to_end();
    rig.peer.shut();
    rig.peer.open_connection();
    await_reconnects(rig.connection, 1);
}

TEST(Failover, APolicyThatThrowsEndsTheConnectionWithItsCause)
{
    auto options = recovering();
    options.reconnect->policy = [](failed_attempt const&) -> std::optional<milliseconds> {
        throw std::runtime_error{"no"};
    };
    client_rig rig{from_zero(), options};
    auto const closed = rig.connection.closed();
    rig.peer.reset();
    EXPECT_EQ(closed.next(patience).value()->code, error::connection_lost);
}

TEST(Failover, TheFirstConnectIsRetriedOnRequest)
{
    scripted_peer peer;
    client::container container;
    auto options = recovering();
    options.reconnect->retry_first_connect = true;
    auto call = connecting(container, peer, options);
    for (int i = 0; i < 3; ++i) {
        peer.accept();
        peer.reset();
    }
    peer.open_connection();
    EXPECT_FALSE(get(call).code);
}

TEST(Failover, AHostThatIsUnusableIsSkippedAndNamedIfNoneWorks)
{
    scripted_peer first;
    scripted_peer standby;
    client::container container;
    auto options = recovering();
    options.reconnect->urls = {address_of(standby)};
    options.audit = client::audit_mode::off;
    auto call = connecting(container, first, options);
    first.accept();
    first.send_octets(octets("HTTP/1.1 400 Bad Request\r\n\r\n"));
    standby.accept();
    standby.reset();
    auto const out = get(call);
    EXPECT_THAT(out.what, HasSubstr(address_of(standby)));
    EXPECT_THAT(out.what, HasSubstr("earlier: connection to amqp://" + address_of(first)));
}

TEST(Failover, ASaslSystemErrorIsOneFailedAttempt)
{
    scripted_peer peer;
    client::container container;
    auto call =
        in_background([&] { return container.connect(peer.url("u:p@", ""), recovering()); });
    refuse_or_accept_plain(peer, sasl_code::ok);
    auto const connection = get(call).value.value();
    peer.reset();
    refuse_or_accept_plain(peer, sasl_code::sys);
    peer.shut();
    refuse_or_accept_plain(peer, sasl_code::ok);
    await_reconnects(connection, 1);
}

TEST(Failover, ATokenIsThePlainPasswordAndIsFetchedForEachLogin)
{
    scripted_peer peer;
    client::container container;
    auto options = recovering();
    options.token = [n = 0]() mutable { return "token" + std::to_string(++n); };
    auto call = in_background([&] { return container.connect(peer.url("u@", ""), options); });
    EXPECT_EQ(refuse_or_accept_plain(peer, sasl_code::ok), std::string("\0u\0token1", 9));
    auto const connection = get(call).value.value();
    peer.reset();
    EXPECT_EQ(refuse_or_accept_plain(peer, sasl_code::ok), std::string("\0u\0token2", 9));
}

TEST(Failover, ARefusedTokenIsRetriedOnlyAfterAConnectionHasWorked)
{
    scripted_peer peer;
    client::container container;
    auto options = recovering();
    options.reconnect->retry_first_connect = true;
    options.token = [] { return std::string{"token"}; };
    auto const connect = [&](sasl_code answer) {
        auto call = in_background([&] { return container.connect(peer.url("u@", ""), options); });
        refuse_or_accept_plain(peer, answer);
        return get(call);
    };
    EXPECT_EQ(connect(sasl_code::auth).code, error::sasl_auth_failed);
    peer.shut();
    auto const connection = connect(sasl_code::ok).value.value();
    for (std::uint64_t round = 1; round <= 2; ++round) {
        peer.send(close{.error = error_view{.condition = "amqp:unauthorized-access"}});
        for (auto const answer : {sasl_code::auth, sasl_code::auth, sasl_code::ok}) {
            peer.read_to_end();
            peer.shut();
            refuse_or_accept_plain(peer, answer);
        }
        await_reconnects(connection, round);
    }
}

TEST(Failover, ARefusedPasswordIsFinalAndTheErrorSaysIfItHasWorked)
{
    for (auto const is_changed : {false, true}) {
        scripted_peer peer;
        client::container container;
        auto options = recovering();
        options.token = [] { return std::string{"not used with PLAIN"}; };
        auto call = in_background([&] { return container.connect(peer.url("u:a@", ""), options); });
        refuse_or_accept_plain(peer, sasl_code::ok);
        auto const connection = get(call).value.value();
        auto const closed = connection.closed();
        connection.set_credentials("u", is_changed ? "b" : "a");
        peer.reset();
        refuse_or_accept_plain(peer, sasl_code::auth);
        auto const why = closed.next(patience).value();
        EXPECT_EQ(why->code, error::sasl_auth_failed);
        EXPECT_THAT(why->text, HasSubstr(is_changed ? "check both" : "authentication backend"));
    }
}

TEST(Failover, AnExpiredLoginIsRetriedOnceThereAreNewCredentials)
{
    scripted_peer peer;
    client::container container;
    auto call =
        in_background([&] { return container.connect(peer.url("u:a@", ""), recovering()); });
    refuse_or_accept_plain(peer, sasl_code::ok);
    auto const connection = get(call).value.value();
    connection.set_credentials("u", "b");
    peer.send(close{.error = error_view{.condition = "amqp:unauthorized-access"}});
    peer.read_to_end();
    peer.shut();
    EXPECT_EQ(refuse_or_accept_plain(peer, sasl_code::ok), std::string("\0u\0b", 4));
}

TEST(Failover, ARedirectToAListedHostIsFollowedAtTheFirstConnect)
{
    scripted_peer first;
    scripted_peer skipped;
    scripted_peer target;
    client::container container;
    auto options = recovering();
    options.reconnect->urls = {address_of(skipped), address_of(target)};
    auto call = connecting(container, first, options);
    auto const failed =
        encoded(value{value_map{{symbol{"amqp:connection-establishment-failed"}, true}}});
    first.open_connection({.container_id = "p", .properties = {failed}});
    redirect(first, target);
    target.open_connection({.container_id = "target"});
    EXPECT_EQ(get(call).value.value().remote().container_id, "target");
}

TEST(Failover, ARedirectElsewhereNeedsPermission)
{
    for (bool const allowed : {false, true}) {
        scripted_peer first;
        scripted_peer target;
        client::container container;
        auto options = recovering();
        options.reconnect->allow_redirect = [allowed](auto const&) { return allowed; };
        auto const connection = connected(container, first, options);
        auto const closed = connection.closed();
        redirect(first, target);
        if (!allowed) {
            EXPECT_EQ(closed.next(patience).value()->error.condition, "amqp:connection:redirect");
            continue;
        }
        target.accept();
        target.expect_header(protocol_id::amqp);
        EXPECT_EQ(target.expect<open>()->hostname, "named-by-peer");
    }
}

TEST(Failover, ARedirectLoopEnds)
{
    scripted_peer peer;
    client::container container;
    auto options = recovering();
    options.reconnect->redirects_max = 2;
    auto call = connecting(container, peer, options);
    auto const failed =
        encoded(value{value_map{{symbol{"amqp:connection-establishment-failed"}, true}}});
    for (int i = 0; i < 3; ++i) {
        peer.open_connection({.container_id = "p", .properties = {failed}});
        redirect(peer, peer);
        peer.read_to_end();
        peer.shut();
    }
    EXPECT_THAT(get(call).what, HasSubstr("amqp:connection:redirect"));
}

TEST(Failover, AdvertisedHostsAreTriedOnRequest)
{
    scripted_peer first;
    scripted_peer advertised;
    client::container container;
    auto options = recovering();
    options.reconnect->use_failover_list = true;
    auto const list = encoded(value{
        value_map{{symbol{"failover-server-list"}, value_list{value{host_entry(advertised)}}}}});
    auto const connection =
        connected(container, first, options, {.container_id = "p", .properties = {list}});
    first.reset();
    first.accept();
    first.reset();
    advertised.open_connection();
    await_reconnects(connection, 1);
}

TEST(Failover, AnAdvertisedHostStaysInTheListIfItAdvertisesOnlyItsPartner)
{
    scripted_peer primary;
    scripted_peer backup;
    auto const naming = [](scripted_peer const& partner) {
        return encoded(value{
            value_map{{symbol{"failover-server-list"}, value_list{value{host_entry(partner)}}}}});
    };
    auto const of_primary = naming(backup);
    auto const of_backup = naming(primary);
    client::container container;
    auto options = recovering();
    options.reconnect->use_failover_list = true;
    // Each round over the hosts fails twice, so that the client has to come back to the backup.
    options.connector = [&, attempts = 0](auto on, auto const& host, auto port, auto done) mutable {
        auto const works = attempts == 0 || (port == backup.port() && attempts > 4);
        attempts = works ? 1 : attempts + 1;
        return works ? net::connect_tcp(on, host, port, {}, std::move(done)) : nullptr;
    };
    auto const connection =
        connected(container, primary, options, {.container_id = "p", .properties = {of_primary}});
    primary.reset();
    for (unsigned round = 1; round <= 3; ++round) {
        backup.open_connection({.container_id = "b", .properties = {of_backup}});
        await_reconnects(connection, round);
        backup.reset();
    }
}

TEST(Failover, AHangUpBeforeTheFirstByteSuggestsAProxyWithoutABackEnd)
{
    for (auto const resets : {false, true}) {
        scripted_peer peer;
        client::container container;
        auto call = in_background([&] { return container.connect(peer.url("", "")); });
        peer.accept();
        peer.expect_header(protocol_id::sasl);
        resets ? peer.reset() : peer.shut();
        auto const result = get(call);
        EXPECT_EQ(result.code, error::connection_lost);
        EXPECT_THAT(result.what, HasSubstr("without sending anything"));
        EXPECT_THAT(result.what, HasSubstr("proxy whose back end is down"));
    }
}

TEST(Failover, AConnectionMayHaveItsOwnContainerId)
{
    scripted_peer peer;
    client::container container;
    auto options = strict();
    options.container_id = "second";
    auto call = connecting(container, peer, options);
    peer.accept();
    peer.expect_header(protocol_id::amqp);
    EXPECT_EQ(peer.expect<open>()->container_id, "second");
    peer.reset();
}

TEST(ReconnectStep, RunsBeforeTheOtherLinksAttach)
{
    recovery_rig rig;
    auto const ordinary = rig.sender();
    client::sender_options early;
    early.attach_first = true;
    auto const control = rig.sender(0, early);
    auto const registration =
        rig.connection.on_reconnect([&](auto const&) { control.send("token"); });
    rig.peer.reset();
    rig.come_back();
    EXPECT_EQ(rig.attach_forgetful()->name, control.name());
    rig.peer.grant(1, 0);
    auto const token = rig.peer.expect<transfer>();
    rig.peer.settle(0, 0);
    EXPECT_EQ(rig.peer.expect<attach>()->name, ordinary.name());
}

TEST(ReconnectStep, ThatFailsIsAFailedAttempt)
{
    attempt_log log;
    auto options = recovering();
    log.watch(options);
    client_rig rig{from_zero(), options};
    auto const changes = rig.connection.state_changes();
    std::atomic<int> runs{0};
    auto const registration = rig.connection.on_reconnect([&](client::reconnect_step const& step) {
        if (++runs == 1)
            throw std::runtime_error{"no queue"};
        if (runs == 2)
            step.fail("no token");
    });
    rig.peer.reset();
    for (int i = 0; i < 2; ++i) {
        rig.peer.open_connection();
        rig.peer.read_to_end();
        rig.peer.shut();
    }
    rig.peer.open_connection();
    EXPECT_THAT(log.at(1).why->text, HasSubstr("threw: no queue"));
    EXPECT_THAT(log.at(2).why->text, HasSubstr("no token"));
    EXPECT_EQ(changes.next(patience).value().state, client::connection_state::recovering);
    EXPECT_EQ(changes.next(patience).value().state, client::connection_state::open);
    EXPECT_EQ(runs, 3);
}

TEST(ReconnectStep, IsRemovedWithItsRegistration)
{
    recovery_rig rig;
    auto const sender = rig.sender();
    std::ignore = rig.connection.on_reconnect([](auto const& step) { step.fail("still here"); });
    rig.peer.reset();
    rig.come_back();
    EXPECT_EQ(rig.peer.expect<attach>()->name, sender.name());
}

TEST(Sleep, EndsAfterItsDelayOrWithTheConnection)
{
    client_rig rig;
    auto endless = rig.connection.async_sleep(client::no_timeout, boost::asio::use_future);
    rig.connection.async_sleep(milliseconds{1}, boost::asio::use_future).get();
    rig.peer.reset();
    EXPECT_THROW(endless.get(), boost::system::system_error);
}

TEST(LinkRetry, FollowsATransientClosingDetach)
{
    for (char const* condition :
         {"com.microsoft:server-busy", "com.microsoft:timeout", "amqp:internal-error"}) {
        recovery_rig rig;
        auto const sender = rig.sender();
        rig.peer.send(detach{
            .handle = handle{0}, .closed = true, .error = error_view{.condition = condition}});
        EXPECT_EQ(rig.peer.skip_to<attach>()->name, sender.name());
    }
}

TEST(LinkRetry, ASilentLinkDoesNotCostHealthyOnesTheirConnection)
{
    attempt_log log;
    auto options = recovering();
    log.watch(options);
    client_rig rig{from_zero(), options};
    auto const healthy = rig.sender();
    client::sender_options impatient;
    impatient.timeout = milliseconds{1'000};
    auto const silent = rig.sender(0, impatient);
    rig.peer.reset();
    rig.peer.open_connection();
    rig.peer.begin_session();
    rig.peer.attach_link();
    EXPECT_TRUE(log.at(2).is_link);
    EXPECT_TRUE(log.at(2).next_delay);
    EXPECT_EQ(rig.connection.reconnects(), 1u);
    EXPECT_EQ(silent.error(), nullptr);
}

TEST(LinkRetry, ARequestWaitsForTheNewReplyAddress)
{
    recovery_rig rig;
    auto const answer_reply_link = [&](got<attach> const& theirs, char const* address) {
        auto const name = encoded(value{address});
        auto const from = encoded(source{.address = {name}, .dynamic = true});
        rig.peer.send(attach{.name = theirs->name,
                             .handle = theirs->handle,
                             .role = role::sender,
                             .source = {from},
                             .target = theirs->target,
                             .initial_delivery_count = sequence_number{0}});
    };
    auto opening = in_background([&] { return client::requester::open(rig.session, "service"); });
    answer_reply_link(rig.peer.expect<attach>(), "old");
    rig.attach_forgetful();
    auto const requester = get(opening).value.value();
    rig.peer.reset();
    rig.come_back();
    auto const replies = rig.peer.expect<attach>();
    rig.attach_forgetful();
    rig.peer.grant(1, 0, 2048, 0, handle{1});
    auto reply = requester.async_request(message{"x"}, boost::asio::use_future);
    ASSERT_TRUE(eventually([&] { return requester.counters().requests == 1; }));
    std::this_thread::sleep_for(milliseconds{50});  // A wrong request would be sent by now.
    answer_reply_link(replies, "new");
    message request;
    auto const sent = rig.peer.skip_to<transfer>();
    ASSERT_FALSE(decode(sent.payload, request));
    EXPECT_EQ(request.properties.reply_to, "new");
}

TEST(LinkRetry, AnIncompleteUnsettledMapAllowsOnlyResumedTransfers)
{
    recovery_rig rig;
    auto const sender = rig.sender(2);
    auto first = sender.async_send("a", {.tag = octets("a")}, boost::asio::use_future);
    auto second = sender.async_send("b", {.tag = octets("b")}, boost::asio::use_future);
    rig.peer.skip_to<transfer>();
    rig.peer.skip_to<transfer>();
    rig.peer.reset();
    rig.come_back();
    auto const theirs = rig.peer.expect<attach>();
    auto const map = encoded(value{value_map{{value{octets("a")}, value{}}}});
    attach ours = theirs.value;
    ours.role = role::receiver;
    ours.unsettled = {map};
    ours.incomplete_unsettled = true;
    rig.peer.send(ours);
    rig.peer.grant(10, 0);
    auto const resumed = rig.peer.expect<transfer>();
    EXPECT_TRUE(resumed->resume);
    rig.peer.settle(0, 0);
    EXPECT_TRUE(first.get().accepted());
    EXPECT_FALSE(rig.peer.expect<detach>()->closed);
    rig.peer.send(detach{.handle = handle{0}});
    auto const again = rig.attach_forgetful();
    rig.peer.grant(10, 1, 2048, 0, again->handle);
    auto const rest = rig.peer.skip_to<transfer>();
    EXPECT_FALSE(rest->resume);
    rig.peer.settle(1, 1);
    EXPECT_TRUE(second.get().possible_duplicate());
}

bytes logged(std::int64_t position)
{
    message m{"x"};
    m.message_annotations["x-position"] = position;
    return encoded(m);
}

std::int64_t position_of(client::delivery const& d)
{
    return d.message().message_annotations.find("x-position")->integer().value();
}

client::receiver_options log_reader()
{
    client::receiver_options o;
    o.position_annotation = "x-position";
    o.before_reattach = [](client::terminus& source, client::reattach_info const& info) {
        if (info.first_unsettled)
            source.filter = encoded(value{value_map{
                {symbol{"from"}, *info.first_unsettled->annotations.find("x-position")}}});
    };
    return o;
}

TEST(LogPosition, ResumesAtTheFirstUnsettledMessageAndSkipsSettledOnes)
{
    recovery_rig rig;
    auto const receiver = rig.receiver(log_reader());
    rig.peer.skip_to<flow>();
    std::vector<client::delivery> held;
    for (std::uint32_t i = 0; i < 4; ++i) {
        rig.peer.deliver(i, logged(i));
        held.push_back(receiver.receive(patience));
    }
    held[0].settle();
    held[2].settle();
    rig.peer.reset();
    rig.come_back();
    auto const again = rig.attach_forgetful();
    source asked;
    auto in = again->source.encoded;
    ASSERT_FALSE(decode(in, asked));
    EXPECT_EQ(as<std::int64_t>(map_reader{asked.filter}.find("from")), 1);
    rig.peer.skip_to<flow>();
    for (std::uint32_t i = 0; i < 4; ++i) rig.peer.deliver(i, logged(i + 1));
    for (auto const expected : {1, 3, 4})
        EXPECT_EQ(position_of(receiver.receive(patience)), expected);
    EXPECT_EQ(receiver.possible_gaps(), 0u);
}

TEST(LogPosition, AMessageThatIsDroppedDuringTheOutageIsReplayed)
{
    recovery_rig rig;
    auto const receiver = rig.receiver(log_reader());
    auto const changes = rig.connection.state_changes();
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, logged(5));
    auto held = receiver.receive(patience);
    rig.peer.reset();
    ASSERT_TRUE(changes.next(patience));
    held = {};
    rig.come_back();
    rig.attach_forgetful();
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, logged(5));
    EXPECT_EQ(position_of(receiver.receive(patience)), 5);
}

TEST(Requester, FailsAtOnceWhenItsContainerIsGone)
{
    scripted_peer peer;
    auto container = std::make_unique<client::container>();
    auto const session = connected(*container, peer, strict()).default_session();
    container.reset();
    EXPECT_THROW(client::requester::open(session, "service"), boost::system::system_error);
}

TEST(BlockingSend, IsWrittenByItsCallerWhileTheIoThreadIsBusy)
{
    client_rig rig;
    auto const sender = rig.sender(10);
    ASSERT_TRUE(eventually([&] { return sender.credit() == 10; }));
    held_thread io{rig.container};
    io.wait_until_held();
    auto sent = in_background([&] { return sender.send("x", {.settled = true}); });
    auto const status = sent.wait_for(patience);
    io.go_on();
    EXPECT_EQ(status, std::future_status::ready);
    EXPECT_EQ(rig.peer.expect<transfer>()->settled, true);
}

TEST(Container, RefusesNewCredentialsThatItWouldNotSend)
{
    scripted_peer peer;
    client::container container;
    auto options = strict();
    options.sasl = client::sasl_choice::none;
    auto const connection = connected(container, peer, options);
    EXPECT_THROW(connection.set_credentials("u", "p"), boost::system::system_error);
}

TEST(Container, TakesDesignatedOptionsInBraces)
{
    boost::asio::io_context io;
    client::container const container{{.id = "direct", .io_executor = io.get_executor()}};
    EXPECT_EQ(container.id(), "direct");
}

TEST(LogPosition, ALossBeforeTheFirstMessageIsAPossibleGap)
{
    recovery_rig rig;
    auto const receiver = rig.receiver(log_reader());
    rig.peer.reset();
    rig.come_back();
    rig.attach_forgetful();
    EXPECT_EQ(receiver.possible_gaps(), 1u);
}

TEST(LogPosition, ALogThatStartsOverIsDeliveredAndReported)
{
    recovery_rig rig;
    auto const receiver = rig.receiver(log_reader());
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, logged(7));
    auto const held = receiver.receive(patience);
    rig.peer.reset();
    rig.come_back();
    rig.attach_forgetful();
    rig.peer.skip_to<flow>();
    rig.peer.deliver(0, logged(0));
    EXPECT_EQ(position_of(receiver.receive(patience)), 0);
    EXPECT_EQ(receiver.possible_gaps(), 1u);
}

TEST(LogPosition, AHookThatThrowsEndsItsLinkAlone)
{
    recovery_rig rig;
    client::receiver_options options;
    options.before_reattach = [](auto&, auto const&) { throw std::runtime_error{"no offset"}; };
    auto const receiver = rig.receiver(options);
    auto const detached = receiver.detached();
    rig.peer.reset();
    rig.come_back();
    EXPECT_THAT(detached.next(patience).value().why->text, HasSubstr("threw: no offset"));
    EXPECT_EQ(rig.connection.error(), nullptr);
}

}  // namespace
}  // namespace sluice::failover_test

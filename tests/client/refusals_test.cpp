// Peers that do not want us, or not here: what the caller learns, at once and with what to do.
#include "support/recovery_rig.hpp"

#include <sluice/codec/writer.hpp>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace sluice::test::refusals_test {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

/// A client that connects with SASL, and the peer, which has its header.
struct greeting {
    scripted_peer peer;
    client::container container;
    std::future<ended<client::connection>> call;

    explicit greeting(client::connection_options o = {}, std::string const& credentials = "")
        : call{in_background([=, this] { return container.connect(peer.url(credentials, ""), o); })}
    {
        peer.accept();
        peer.expect_header(protocol_id::sasl);
    }
};

template <class T>
void send_sasl(scripted_peer& peer, T const& frame)
{
    peer.send_octets(scripted_peer::encoded(frame, 0, {}, frame_type::sasl));
}

void offer(scripted_peer& peer, std::string_view mechanism)
{
    std::array<symbol, 1> const offered{symbol{mechanism}};
    peer.send_header(protocol_id::sasl);
    send_sasl(peer,
              sluice::sasl_mechanisms{.sasl_server_mechanisms = std::span<symbol const>{offered}});
}

bytes redirect_info(bool from_azure)
{
    bytes out;
    map_writer info{out};
    info.add(symbol{"hostname"}, "b.example").add(symbol{"network-host"}, "10.0.0.7");
    if (from_azure)
        info.add(symbol{"port"}, std::int32_t{5671}).add(symbol{"address"}, "amqps://b.example/q");
    else
        info.add(symbol{"port"}, std::uint16_t{5671});
    info.finish();
    return out;
}

// ---- what is spoken on the port

// An alert has seven octets, one less than a protocol header, and nothing comes after it.
TEST(Refused, ByAPortForTlsSaysSoAtOnce)
{
    for (auto const* const query : {"", "?sasl=none"}) {
        scripted_peer peer;
        client::container c;
        auto call = in_background([&] { return c.connect(peer.url("", query)); });
        peer.accept();
        peer.send_octets(octets({"\x15\x03\x01\x00\x02\x02\x46", 7}));
        auto const r = get(call);
        EXPECT_EQ(r.code, error::invalid_protocol_header);
        EXPECT_THAT(r.what, AllOf(HasSubstr("TLS"), HasSubstr("amqps://")));
    }
}

TEST(Refused, BySilenceSaysWhatTheSilenceFollowed)
{
    struct {
        char const* scheme;
        char const* doing;
    } const cases[] = {{"amqps://", "the TLS handshake"}, {"ws://", "the WebSocket handshake"}};
    for (auto const& [scheme, doing] : cases) {
        scripted_peer const peer;
        client::container c;
        auto call = in_background([&, scheme = scheme] {
            return c.connect(scheme + std::string{"127.0.0.1:"} + std::to_string(peer.port()),
                             {.timeout = milliseconds{200}});
        });
        auto const r = get(call);
        EXPECT_EQ(r.code, error::timed_out);
        EXPECT_THAT(r.what, AllOf(HasSubstr(doing), HasSubstr("200 ms")));
    }
}

TEST(Refused, ByABrokerOfAnOlderAmqpSaysWhatItNeeds)
{
    greeting g;
    g.peer.send_octets(octets({"AMQP\x00\x00\x09\x01", 8}));
    EXPECT_THAT(get(g.call).what, AllOf(HasSubstr("0-9-1"), HasSubstr("rabbitmq_amqp1_0")));
}

// ---- who we are

TEST(Refused, ByEachOutcomeOfSaslSaysWhoseTurnItIs)
{
    struct {
        sasl_code code;
        error expected;
        char const* advice;
    } const outcomes[] = {
        {sasl_code::auth, error::sasl_auth_failed, "check both"},
        {sasl_code::sys, error::sasl_system_error, "see its log"},
        {sasl_code::sys_perm, error::sasl_system_error, "ask its operator"},
        {sasl_code::sys_temp, error::sasl_temporary_error, "try again later"},
    };
    for (auto const& [code, expected, advice] : outcomes) {
        greeting g{{}, "user:s3cret@"};
        offer(g.peer, "PLAIN");
        g.peer.expect<struct sasl_init>();
        send_sasl(g.peer, sluice::sasl_outcome{.code = code});
        auto const r = get(g.call);
        EXPECT_EQ(r.code, expected);
        EXPECT_THAT(r.what, AllOf(HasSubstr(advice), HasSubstr("PLAIN"), Not(HasSubstr("s3cret"))));
    }
}

TEST(Refused, ByAnOutcomeThatTheStandardDoesNotHaveIsAFaultOfThePeers)
{
    for (auto const code : {'\x05', '\xff'}) {
        greeting g{{}, "user:s3cret@"};
        offer(g.peer, "PLAIN");
        g.peer.expect<struct sasl_init>();
        bytes frame(frame_header_size);
        auto const body = octets({"\x00\x53\x44\xc0\x03\x01\x50", 7});
        frame.insert(frame.end(), body.begin(), body.end());
        frame.push_back(static_cast<std::byte>(code));
        write_frame_header(frame.data(), static_cast<std::uint32_t>(frame.size()), frame_type::sasl,
                           0);
        g.peer.send_octets(frame);
        EXPECT_EQ(get(g.call).code, error::invalid_value);
    }
}

TEST(Refused, ByAHangUpInTheMiddleOfSaslNamesWhatItMayBe)
{
    for (auto const reset : {false, true}) {
        greeting g{{}, "user:s3cret@"};
        offer(g.peer, "PLAIN");
        g.peer.expect<struct sasl_init>();
        reset ? g.peer.reset() : g.peer.shut();
        auto const r = get(g.call);
        EXPECT_EQ(r.code, error::connection_lost);
        EXPECT_THAT(r.what, AllOf(HasSubstr("PLAIN"), HasSubstr("check user and password")));
    }
}

// ---- elsewhere

sluice::close redirected(bytes const& info)
{
    return {.error = error_view{.condition = "amqp:connection:redirect", .info = {info}}};
}

TEST(Refused, ByAnOpenWithACloseBehindItIsNeverOpen)
{
    auto const info = redirect_info(false);
    bytes failed;
    map_writer{failed}.add(symbol{"amqp:connection-establishment-failed"}, true).finish();
    for (auto const in_one_piece : {true, false}) {
        scripted_peer peer;
        client::container c;
        auto call = in_background([&] { return c.connect(peer.url()); });
        peer.accept();
        peer.expect_header(protocol_id::amqp);
        peer.send_header(protocol_id::amqp);
        peer.expect<open>();
        if (in_one_piece) {
            auto all = scripted_peer::encoded(open{.container_id = "peer"});
            auto const close = scripted_peer::encoded(redirected(info));
            all.insert(all.end(), close.begin(), close.end());
            peer.send_octets(all);
        } else {
            peer.send(open{.container_id = "peer", .properties = {failed}});
            EXPECT_EQ(call.wait_for(std::chrono::milliseconds{0}), std::future_status::timeout);
            peer.send(redirected(info));
        }
        auto const r = get(call);
        EXPECT_EQ(r.code, error::connection_closed_by_peer);
        EXPECT_THAT(r.what, HasSubstr("redirects to 10.0.0.7:5671 with the hostname 'b.example'"));
        peer.skip_to<close>();
    }
}

TEST(Refused, ByARedirectOfALinkSaysWhereItIs)
{
    auto const info = redirect_info(true);
    auto options = strict();
    options.audit = client::audit_mode::off;  // the peer breaks the standard, as Azure IoT Hub does
    client_rig rig{from_zero(), options};
    std::promise<client::failure_ptr> cause;
    rig.session.async_open_receiver(
        "q", [&](error_code, client::receiver const& r) { cause.set_value(r.error()); });
    auto const theirs = rig.peer.skip_to<attach>();
    rig.peer.send(attach{.name = theirs->name,
                         .handle = theirs->handle,
                         .role = role::receiver,
                         .initial_delivery_count = sequence_number{0}});
    rig.peer.send(detach{.handle = theirs->handle,
                         .closed = true,
                         .error = error_view{.condition = "amqp:link:redirect", .info = {info}}});
    auto const why = get(cause.get_future());
    EXPECT_EQ(why->code, make_error_code(error::link_refused)) << why->text;
    auto const to = client::redirection_of(why->error).value();
    EXPECT_EQ(to.hostname, "b.example");
    EXPECT_EQ(to.network_host, "10.0.0.7");
    EXPECT_EQ(to.port, 5671);
    EXPECT_EQ(to.address, "amqps://b.example/q");
    EXPECT_FALSE(client::redirection_of({.condition = "amqp:not-found", .info = info}));
    EXPECT_FALSE(client::redirection_of({.condition = "amqp:link:redirect"}));
}

// ---- no longer

/// Up to the open and what follows in the same octets, with the token that comes.
std::string log_in(scripted_peer& peer, bytes const& last_word = {})
{
    peer.accept();
    peer.expect_header(protocol_id::sasl);
    offer(peer, "OAUTHBEARER");
    auto const said = text_of(*peer.expect<struct sasl_init>()->initial_response);
    send_sasl(peer, sluice::sasl_outcome{});
    peer.expect_header(protocol_id::amqp);
    peer.send_header(protocol_id::amqp);
    peer.expect<open>();
    auto all = scripted_peer::encoded(open{.container_id = "peer"});
    all.insert(all.end(), last_word.begin(), last_word.end());
    peer.send_octets(all);
    return said;
}

TEST(Refused, ForWantOfATokenSaysWhatTheCallbackDid)
{
    struct {
        std::function<std::string()> token;
        char const* what;
    } const cases[] = {
        {[] { return std::string{}; }, "it returned an empty token"},
        {[]() -> std::string { throw std::runtime_error{"no key today"}; },
         "it threw: no key today"},
        {[]() -> std::string { throw 7; }, "it threw something that is not a std::exception"},
    };
    for (auto const* const mechanism : {"OAUTHBEARER", "XOAUTH2"})
        for (auto const& [token, what] : cases) {
            client::connection_options o;
            o.user = "me";
            o.token = token;
            greeting g{o};
            offer(g.peer, mechanism);
            auto const r = get(g.call);
            EXPECT_EQ(r.code, error::sasl_temporary_error);
            EXPECT_THAT(r.what, AllOf(HasSubstr("connection_options::token"), HasSubstr(what)));
            EXPECT_TRUE(g.peer.at_end());
        }
}

TEST(Refused, WithXoauth2SaysWhatThePeerSaidOfTheToken)
{
    client::connection_options o;
    o.user = "me";
    o.token = [] { return std::string{"t0ken"}; };
    greeting g{o};
    offer(g.peer, "XOAUTH2");
    auto const init = g.peer.expect<struct sasl_init>();
    EXPECT_EQ(init->mechanism, "XOAUTH2");
    EXPECT_EQ(text_of(*init->initial_response), "user=me\x01"
                                                "auth=Bearer t0ken\x01\x01");
    auto const status = octets(R"({"status":"invalid_token"})");
    send_sasl(g.peer, sluice::sasl_challenge{.challenge = status});
    EXPECT_TRUE(text_of(g.peer.expect<struct sasl_response>()->response).empty());
    send_sasl(g.peer, sluice::sasl_outcome{.code = sasl_code::auth});
    auto const r = get(g.call);
    EXPECT_EQ(r.code, error::sasl_auth_failed);
    EXPECT_THAT(r.what, AllOf(HasSubstr("refused the token (SASL XOAUTH2)"),
                              HasSubstr("invalid_token"), Not(HasSubstr("t0ken"))));
}

// RabbitMQ 4 closes a connection whose token has expired.
TEST(Refused, ForATokenThatHasRunOutComesBackWithTheNext)
{
    auto const expired = sluice::close{.error = error_view{.condition = "amqp:unauthorized-access",
                                                           .description = "credential expired"}};
    scripted_peer peer;
    client::container c;
    auto options = recovering();
    auto given = std::make_shared<std::atomic<int>>(0);
    options.token = [given] { return "token" + std::to_string(++*given); };
    auto call = in_background([&] { return c.connect(peer.url("", ""), options); });
    EXPECT_THAT(log_in(peer), HasSubstr("token1"));
    auto const connection = get(call).value.value();
    peer.send(expired);
    peer.read_to_end();
    peer.shut();
    // The next one expires just after the login.
    EXPECT_THAT(log_in(peer, scripted_peer::encoded(expired)), HasSubstr("token2"));
    peer.read_to_end();
    peer.shut();
    EXPECT_THAT(log_in(peer), HasSubstr("token3"));
    EXPECT_EQ(connection.error(), nullptr);
}

}  // namespace
}  // namespace sluice::test::refusals_test

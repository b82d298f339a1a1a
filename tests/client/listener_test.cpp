// A server made with the library, asked by a client made with it. [2.4.1, 2.5.1, 2.6.3]
#include "support/client_rig.hpp"
#include "support/held_thread.hpp"
#include "support/hooked_stream.hpp"

#include <sluice/net/sasl_users.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <gmock/gmock.h>

#include <atomic>
#include <deque>
#include <future>
#include <thread>

namespace sluice::test::listener_test {
namespace {

using namespace std::chrono_literals;
using client::connection;
using client::connection_request;
using client::delivery;
using client::link_request;
using client::receiver;
using client::sender;
using client::session;
using client::session_request;
using testing::AllOf;
using testing::HasSubstr;

/// What a server keeps, from whichever thread.
template <class T>
class kept {
public:
    void add(T one)
    {
        std::lock_guard const lock{mutex_};
        all_.push_back(std::move(one));
        come_.notify_all();
    }
    T next()
    {
        std::unique_lock lock{mutex_};
        if (!come_.wait_for(lock, 20s, [&] { return !all_.empty(); }))
            throw std::runtime_error{"nothing came within 20 s"};
        auto one = std::move(all_.front());
        all_.pop_front();
        return one;
    }

private:
    std::mutex mutex_;
    std::condition_variable come_;
    std::deque<T> all_;
};

struct Listener : testing::Test {
    client::listener& listen(client::server_handlers handlers = {},
                             client::listener_options options = {})
    {
        listening = server.listen("127.0.0.1", 0, std::move(options), std::move(handlers));
        return listening;
    }
    std::string url(std::string const& who = {}, std::string const& options = {}) const
    {
        return "amqp://" + who + listening.address() + options;
    }
    connection connect(std::string const& who = {}, std::string const& options = {})
    {
        return user.connect(url(who, options));
    }
    std::string failure_of(auto call)
    {
        try {
            call();
        } catch (boost::system::system_error const& e) {
            return e.what();
        }
        return "no failure";
    }

    kept<connection_request> connections;
    kept<session_request> sessions;
    kept<link_request> links;
    kept<client::failure_ptr> ends;
    kept<sender> senders;  // here, so that they outlive the handlers that fill them
    kept<receiver> receivers;
    std::atomic<int> writes{0};
    client::container server{"server"};
    client::container user{"user"};
    client::listener listening;
};

TEST_F(Listener, TakesMessagesFromALinkThatItAccepts)
{
    listen({.on_link = [&](link_request r) { receivers.add(r.accept_receiver()); }});
    auto const out = connect().open_sender("orders", any_outcome());
    auto const in = receivers.next();
    EXPECT_EQ(out.address(), "orders");
    auto sending = in_background([&] { return out.send("one"); });
    auto const d = in.receive(20s);
    EXPECT_EQ(d.message().body_text(), "one");
    d.reject({.condition = "app:no", .description = "not today", .info = {}});
    auto const outcome = get(sending).value.value();
    EXPECT_TRUE(outcome.rejected());
    EXPECT_EQ(outcome.error().to_string(), "app:no: not today");
}

/// Counts the writes of the connections that it accepts.
struct counting_acceptor final : net::tcp_listener {
    counting_acceptor(std::shared_ptr<net::tcp_listener> s, std::atomic<int>& count)
        : socket{std::move(s)}, writes{count}
    {
    }
    void start(std::function<void(std::unique_ptr<net::byte_stream>)> taken) override
    {
        socket->start([taken, &count = writes](std::unique_ptr<net::byte_stream> stream) {
            taken(std::make_unique<hooked_stream>(std::move(stream), [&count](net::readiness at) {
                count += at == net::readiness::write ? 1 : 0;
            }));
        });
    }
    void pause() override { socket->pause(); }
    void resume() override { socket->resume(); }
    void close() noexcept override { socket->close(); }
    std::uint16_t port() const noexcept override { return socket->port(); }
    std::string address() const override { return socket->address(); }

    std::shared_ptr<net::tcp_listener> socket;
    std::atomic<int>& writes;
};

TEST_F(Listener, WritesTheAttachOfAReceiverTogetherWithItsCredit)
{
    client::listener_options options;
    options.acceptor = [this](auto const& on, auto const& host, auto port, auto* fault) {
        return result<std::shared_ptr<net::tcp_listener>>{std::make_shared<counting_acceptor>(
            net::tcp_listener::open(on, host, port, fault).value(), writes)};
    };
    listen({.on_link = [&](link_request r) { receivers.add(r.accept_receiver()); }}, options);
    auto const on = connect().begin();
    writes = 0;
    auto const out = on.open_sender("orders");
    EXPECT_TRUE(eventually([&] { return out.credit() > 0; }));
    EXPECT_EQ(writes, 1);
}

TEST_F(Listener, ExchangesMessagesThatFillTheSocketOverWebSocket)
{
    listen({.on_link =
                [&](link_request r) {
                    r.peer_sends() ? receivers.add(r.accept_receiver())
                                   : senders.add(r.accept_sender());
                }},
           {.websocket = true});
    auto const c = user.connect("ws://" + listening.address());
    std::string body(12'000'000, '\0');
    for (std::size_t i = 0; i < body.size(); ++i) body[i] = static_cast<char>('a' + i % 23);
    auto const pass = [&](sender const& out, receiver const& in) {
        auto sending = in_background([&] { return out.send(body); });
        auto const d = in.receive(60s);
        EXPECT_TRUE(d.message().body_text() == body);
        d.accept();
        EXPECT_TRUE(get(sending).value.value().accepted());
    };
    auto const up = c.open_sender("up");
    pass(up, receivers.next());
    auto const down = c.open_receiver("down");
    pass(senders.next(), down);
}

TEST_F(Listener, SendsByTheCreditOfItsPeer)
{
    listen({.on_link = [&](link_request r) { senders.add(r.accept_sender()); }});
    client::receiver_options by_hand;
    by_hand.credit_window = 0;
    auto const in = connect().open_receiver("prices", by_hand);
    auto const out = senders.next();
    EXPECT_THAT(failure_of([&] { std::ignore = out.try_send("early"); }), HasSubstr("credit"));
    auto sending = in_background([&] { return out.send("one"); });
    in.add_credit(1);
    in.receive(20s).accept();
    EXPECT_TRUE(get(sending).value.value().accepted());
}

TEST_F(Listener, TellsWhatItsPeerAsksFor)
{
    listen({.on_connection = [&](connection_request r) { connections.add(r); },
            .on_session = [&](session_request r) { sessions.add(r); },
            .on_link = [&](link_request r) { links.add(r); }});
    auto asking = in_background([&] {
        client::receiver_options o;
        o.source.distribution_mode = "copy";
        o.rcv_settle_mode = receiver_settle_mode::second;
        return connect("anna:secret@").open_receiver("there", o);
    });
    auto const asked = connections.next();
    EXPECT_EQ(asked.container_id(), "user");
    EXPECT_EQ(asked.hostname(), "127.0.0.1");
    EXPECT_EQ(asked.user(), "anna");
    EXPECT_THAT(asked.peer(), HasSubstr("127.0.0.1:"));
    auto const accepted = asked.accept();
    auto const begun = sessions.next().accept();
    auto const link = links.next();
    EXPECT_FALSE(link.peer_sends());
    EXPECT_EQ(link.source().address, "there");
    EXPECT_EQ(link.source().distribution_mode, "copy");
    EXPECT_EQ(link.rcv_settle_mode(), receiver_settle_mode::second);
    auto const out = link.accept_sender();
    EXPECT_EQ(get(asking).value.value().address(), "there");
    EXPECT_FALSE(link.accept_sender().valid()) << "the first answer counts";
}

TEST_F(Listener, KeepsWhatComesBeforeItHasAnswered)
{
    listen({.on_connection = [&](connection_request r) { connections.add(r); },
            .on_session = [&](session_request r) { sessions.add(r); },
            .on_link = [&](link_request r) { links.add(r); }});
    scripted_peer peer;
    peer.connect_to(listening.port());
    peer.send_header(protocol_id::amqp);
    peer.send(open{.container_id = "eager"});
    peer.send(begin{.incoming_window = 10, .outgoing_window = 10});
    bytes const nowhere = encoded(target{});
    auto const link = [&](char const* name, std::uint32_t number) {
        peer.send(attach{.name = name,
                         .handle = handle{number},
                         .role = role::sender,
                         .target = {nowhere},
                         .initial_delivery_count = sequence_number{0}});
    };
    link("first", 0);
    link("second", 1);
    auto const c = connections.next().accept();
    auto const s = sessions.next().accept();
    auto const first = links.next();
    auto const second = links.next();
    EXPECT_EQ(first.name() + " " + second.name(), "first second");
    auto const b = second.accept_receiver();
    auto const a = first.accept_receiver();
    peer.expect_header(protocol_id::amqp);
    EXPECT_EQ(peer.skip_to<attach>()->name, "second");
    EXPECT_EQ(peer.skip_to<attach>()->name, "first");
}

TEST_F(Listener, RefusesALinkAsTheStandardAsks)
{
    listen({.on_link = [](link_request r) {
        r.refuse({.condition = condition::unauthorized_access,
                  .description = "not for you",
                  .info = {}});
    }});
    auto const c = connect();
    EXPECT_THAT(failure_of([&] { std::ignore = c.open_sender("x"); }),
                HasSubstr("amqp:unauthorized-access: not for you"));
    EXPECT_THAT(failure_of([&] { std::ignore = c.open_receiver("x"); }),
                HasSubstr("amqp:unauthorized-access: not for you"));
    EXPECT_FALSE(c.error()) << "only the link suffers";
}

TEST_F(Listener, RefusesWhatNobodyAnswers)
{
    listen({.on_link = [](link_request const&) {}});
    auto const c = connect();
    EXPECT_THAT(failure_of([&] { std::ignore = c.open_sender("x"); }),
                HasSubstr("amqp:not-allowed"));
}

TEST_F(Listener, RefusesARequestWhoseHandleIsAssignedTo)
{
    listen({.on_link = [&](link_request r) { links.add(std::move(r)); }});
    auto const one = connect();
    auto const other = connect();  // A connection reports one unanswered request at a time.
    auto first = in_background([&] { return one.open_sender("first"); });
    auto held = links.next();
    auto second = in_background([&] { return other.open_sender("second"); });
    held = links.next();
    EXPECT_THAT(get(first).what, HasSubstr("amqp:not-allowed"));
    receivers.add(held.accept_receiver());
    EXPECT_TRUE(get(second).value);
}

TEST_F(Listener, WithoutAHandlerTakesNoLinks)
{
    listen();
    auto const c = connect();
    EXPECT_THAT(failure_of([&] { std::ignore = c.open_sender("x"); }), HasSubstr("amqp:not-found"));
}

TEST_F(Listener, RefusesASession)
{
    listen({.on_session = [](session_request r) {
        r.refuse({.condition = "app:full", .description = {}, .info = {}});
    }});
    auto const c = connect();
    auto const s = c.begin();
    EXPECT_THAT(failure_of([&] { std::ignore = s.open_sender("x"); }), HasSubstr("app:full"));
}

TEST_F(Listener, RefusesAConnection)
{
    listen({.on_connection = [](connection_request r) {
        r.refuse({.condition = "app:closed-today", .description = {}, .info = {}});
    }});
    EXPECT_THAT(failure_of([&] {
                    auto const c = connect();
                    std::ignore = c.begin();
                }),
                HasSubstr("app:closed-today"));
}

TEST_F(Listener, ChecksAPassword)
{
    client::listener_options o;
    o.check_password = [](std::string_view name, std::string_view password) {
        if (name == "bad")
            throw std::runtime_error{"no users today"};
        return name == "anna" && password == "secret";
    };
    listen({.on_connection = [&](connection_request r) { connections.add(r); }}, std::move(o));
    auto asking = in_background([&] { return connect("anna:secret@"); });
    auto const asked = connections.next();
    EXPECT_EQ(asked.user(), "anna");
    auto const held = asked.accept();
    EXPECT_TRUE(get(asking).value.value().valid());
    EXPECT_THAT(failure_of([&] { connect("anna:wrong@"); }), HasSubstr("refused the user"));
    EXPECT_THAT(failure_of([&] { connect("bad:secret@"); }), HasSubstr("refused the user"));
    EXPECT_THAT(failure_of([&] { connect(); }), HasSubstr("PLAIN"));
    EXPECT_THAT(failure_of([&] { connect("", "?sasl=none"); }), HasSubstr("SASL"));
}

// Nothing that is slow is done for more of them than a number.
TEST_F(Listener, TellsAPeerToComeBackWhenTooManyPasswordsWait)
{
    std::promise<void> asked;
    std::promise<void> answer;
    std::atomic<int> calls{0};
    client::listener_options o;
    o.password_checks_max = 1;
    o.check_password = [&, last = answer.get_future().share()](std::string_view,
                                                               std::string_view password) {
        if (calls++ == 0)
            asked.set_value();
        last.wait_for(20s);
        return password == "secret";
    };
    listen({}, std::move(o));
    auto slow = in_background([&] { return connect("anna:secret@"); });
    ASSERT_EQ(asked.get_future().wait_for(20s), std::future_status::ready);
    EXPECT_THAT(failure_of([&] { connect("eve:guess@"); }),
                AllOf(HasSubstr("sys-temp"), HasSubstr("try again later")));
    EXPECT_EQ(calls, 1);
    answer.set_value();
    EXPECT_TRUE(get(slow).value.value().valid());
    EXPECT_TRUE(connect("anna:secret@").valid()) << "there is room again";
}

TEST_F(Listener, TakesPeersWithAndWithoutSasl)
{
    listen();
    EXPECT_TRUE(connect("", "?sasl=none").valid());
    EXPECT_TRUE(connect("", "?sasl=anonymous").valid());
    EXPECT_TRUE(connect("any:body@").valid());
}

/// A login with PLAIN, and what its client sends behind it.
bytes login(std::string_view who, std::initializer_list<bytes_view> more = {})
{
    bytes all;
    auto const add = [&](bytes_view part) { all.insert(all.end(), part.begin(), part.end()); };
    auto const said = octets(who);
    add(protocol_header(protocol_id::sasl));
    add(scripted_peer::encoded(
        sluice::sasl_init{.mechanism = "PLAIN", .initial_response = bytes_view{said}}, 0, {},
        frame_type::sasl));
    for (auto const part : more) add(part);
    return all;
}

void log_in_without_waiting(scripted_peer& peer, std::string_view who)
{
    peer.send_octets(login(who, {protocol_header(protocol_id::amqp),
                                 scripted_peer::encoded(open{.container_id = "eager"})}));
    peer.expect_header(protocol_id::sasl);
    EXPECT_EQ(peer.next().descriptor(), 0x40u) << "mechanisms";
    EXPECT_EQ(peer.next().descriptor(), 0x44u) << "outcome";
}

// An open may come before its answers. [2.4.2]
TEST_F(Listener, TakesAnOpenThatComesWithTheLogin)
{
    listen();
    scripted_peer peer;
    peer.connect_to(listening.port());
    log_in_without_waiting(peer, {"\0anna\0secret", 12});
    peer.expect_header(protocol_id::amqp);
    EXPECT_EQ(peer.expect<open>()->container_id, "server");
}

TEST_F(Listener, TakesAnOpenThatComesBeforeThePasswordIsChecked)
{
    client::listener_options o;
    o.check_password = [](std::string_view, std::string_view password) {
        return password == "secret";
    };
    listen({}, std::move(o));
    scripted_peer peer;
    peer.connect_to(listening.port());
    log_in_without_waiting(peer, {"\0anna\0secret", 12});
    peer.expect_header(protocol_id::amqp);
    EXPECT_EQ(peer.expect<open>()->container_id, "server");
}

// Written to nobody, the answer would keep the connection, and its thread busy, for ever.
TEST_F(Listener, LetsGoOfAConnectionWhosePasswordIsCheckedAsItStops)
{
    struct note {
        std::promise<void> gone{};
        ~note() { gone.set_value(); }
    };
    boost::asio::thread_pool checks{1};
    client::container stops{client::container_options{.handler_executor = checks.get_executor()}};
    auto held = std::make_shared<note>();
    auto const gone = held->gone.get_future();
    std::promise<void> asked;
    std::promise<void> answer;
    client::listener_options o;
    o.check_password = [&, held = std::move(held), may = answer.get_future().share()](auto, auto) {
        asked.set_value();
        may.wait();
        return true;
    };
    listening = stops.listen("127.0.0.1", 0, std::move(o));
    scripted_peer peer;
    peer.connect_to(listening.port());
    peer.send_octets(login({"\0anna\0secret", 12}));
    get(asked.get_future());
    std::future<void> stopping;
    all_at_once(stops, [&] {
        stopping = listening.async_stop({}, boost::asio::use_future);
        answer.set_value();
        std::promise<void> next;  // on the same thread
        boost::asio::post(checks, [&] { next.set_value(); });
        get(next.get_future());
    });
    get(stopping);
    listening = {};
    EXPECT_EQ(gone.wait_for(30s), std::future_status::ready);
}

TEST_F(Listener, GivesALinkOfItsOwnToItsPeer)
{
    listen({.on_link = [&](link_request r) { links.add(r); }});
    auto const c = connect();
    auto asking = in_background([&] { return c.open_sender("requests"); });
    auto const asked = links.next();
    auto const in = asked.accept_receiver();
    auto const out = get(asking).value.value();
    EXPECT_THAT(failure_of([&] { std::ignore = asked.session().open_sender("back"); }),
                HasSubstr("amqp:not-allowed"))
        << "a client takes no links from its peer";
}

TEST_F(Listener, NamesADynamicAddress)
{
    listen({.on_link = [&](link_request r) {
        auto o = r.sender_defaults();
        o.source.address = "made-up-7";
        senders.add(r.accept_sender(o));
    }});
    client::receiver_options o;
    o.source.dynamic = true;
    EXPECT_EQ(connect().open_receiver("ignored", o).address(), "made-up-7");
}

TEST_F(Listener, GeneratesTheAddressOfADynamicNode)
{
    listen({.on_link = [&](link_request const& r) {
        if (r.peer_sends())
            return receivers.add(r.accept_receiver({}));
        senders.add(r.accept_sender());
    }});
    auto const c = connect();
    client::receiver_options in;
    in.source.dynamic = true;
    client::sender_options out;
    out.target.dynamic = true;
    auto const source = c.open_receiver("", in).remote().source.address;
    auto const target = c.open_sender("", out).remote().target.address;
    EXPECT_THAT(source, testing::StartsWith("dynamic-"));
    EXPECT_THAT(target, testing::StartsWith("dynamic-"));
    EXPECT_NE(source, target);
}

TEST_F(Listener, RefusesLinksThatAUsersGrantsDoNotAllow)
{
    client::listener_options o;
    o.users = std::make_shared<net::sasl_users const>(
        net::sasl_users::parse("ann read=public.* write=inbox\nbob\n", "users").value());
    o.check_password = [](auto, auto) { return true; };
    listen({.on_link = [&](link_request const& r) {
        r.peer_sends() ? receivers.add(r.accept_receiver()) : senders.add(r.accept_sender());
    }}, std::move(o));
    auto const ann = connect("ann:secret@");
    auto const reading = [&](connection const& c, std::string const& address) {
        return failure_of([&] { std::ignore = c.open_receiver(address); });
    };
    auto const writing = [&](std::string const& address) {
        return failure_of([&] { std::ignore = ann.open_sender(address); });
    };
    auto const refused = HasSubstr("amqp:unauthorized-access");
    EXPECT_EQ(reading(ann, "public.news"), "no failure");
    EXPECT_EQ(writing("inbox"), "no failure");
    EXPECT_THAT(reading(ann, "payroll"), AllOf(refused, HasSubstr("may not read from 'payroll'")));
    EXPECT_THAT(reading(ann, "inbox"), refused);
    EXPECT_THAT(writing("public.news"), refused);
    for (auto const* const without_grants : {"bob:secret@", "unlisted:secret@"}) {
        auto const c = connect(without_grants);
        EXPECT_THAT(reading(c, "payroll"), AllOf(refused, HasSubstr("has no grants")));
        EXPECT_THAT(failure_of([&] { std::ignore = c.open_sender("inbox"); }), refused);
    }

    client::sender_options relay;
    relay.encoded_target = encoded(target{});
    EXPECT_THAT(failure_of([&] { std::ignore = ann.open_sender("", relay); }), refused);

    client::sender_options as_jms;
    as_jms.target.dynamic = true;
    auto const temporary = ann.open_sender("", as_jms);
    auto const address = temporary.remote().target.address;
    EXPECT_EQ(reading(ann, address), "no failure");
    EXPECT_THAT(reading(connect("ann:secret@"), address), refused);

    auto const payroll = encoded(std::string_view{"payroll"});
    client::sender_options disguised;
    disguised.encoded_target = encoded(target{.address = {payroll}, .dynamic = true});
    EXPECT_THAT(failure_of([&] { std::ignore = ann.open_sender("", disguised); }), refused);
}

TEST_F(Listener, RefusesToLetAnybodyInBeyondLoopback)
{
    for (auto const* const host : {"0.0.0.0", "::", ""})
        EXPECT_THAT(failure_of([&] { std::ignore = server.listen(host, 0); }),
                    HasSubstr("set listener_options::users"));
}

TEST_F(Listener, ByDefaultAnswersASenderWhoseLargeMessagesWait)
{
    constexpr std::size_t count = 100;
    listen({.on_link = [&](link_request const& r) {
        r.peer_sends() ? receivers.add(r.accept_receiver()) : senders.add(r.accept_sender());
    }});
    auto const c = connect();
    auto const out = c.open_sender("large");
    auto const replies = c.open_receiver("replies");
    auto const in = receivers.next();
    auto const to_client = senders.next();
    for (std::size_t i = 0; i < count; ++i)
        out.async_send(message{bytes(1U << 20)}, {.settled = true},
                       [](client::error_code, auto const&) {});
    for (auto before = count + 1; std::exchange(before, out.outstanding()) != out.outstanding();)
        std::this_thread::sleep_for(300ms);
    auto reply = in_background([&] { return to_client.send("reply", {.timeout = 20s}); });
    replies.receive(20s).accept();
    EXPECT_FALSE(reply.get().code);
    for (std::size_t i = 0; i < count; ++i) in.receive(60s).accept();
}

// The pause outlasts the patience for unfinished messages, and the idle timeout.
TEST_F(Listener, MakesSendersWaitWhileTheApplicationTakesNothing)
{
    constexpr std::size_t count = 12;
    client::listener_options o;
    o.connection.idle_timeout = 3s;
    o.connection_buffered_max = 2U << 20;
    o.buffered_max = 3U << 20;
    listen({.on_link = [&](link_request const& r) { receivers.add(r.accept_receiver()); }},
           std::move(o));
    std::vector<sender> all;
    std::vector<receiver> unread;
    while (all.size() < 3) {
        all.push_back(connect().open_sender("x"));
        unread.push_back(receivers.next());
        for (std::size_t i = 0; i < count; ++i)
            all.back().async_send(message{bytes(500'000)}, {.settled = true},
                                  [](client::error_code, auto const&) {});
    }
    std::this_thread::sleep_for(4s);
    auto const take_all = [&](receiver const& from) {
        return std::async(std::launch::async, [&from] {
            for (std::size_t i = 0; i < count; ++i) from.receive(60s).accept();
        });
    };
    std::vector<std::future<void>> readers;
    readers.reserve(unread.size());
    for (auto const& from : unread) readers.push_back(take_all(from));
    for (auto& reader : readers) EXPECT_EQ(failure_of([&] { reader.get(); }), "no failure");
}

TEST_F(Listener, LearnsThatAConnectionIsOver)
{
    listen({.on_closed = [&](connection const&, client::failure_ptr why) { ends.add(why); }});
    connect().close();
    EXPECT_EQ(ends.next()->code, error::connection_closed_by_peer);
}

TEST_F(Listener, ClosesASocketThatSaysNothing)
{
    client::listener_options o;
    o.handshake_timeout = 50ms;
    listen({}, std::move(o));
    scripted_peer peer;
    peer.connect_to(listening.port());
    EXPECT_TRUE(peer.at_end());
}

TEST_F(Listener, LetsTheNextWaitBeyondItsConnections)
{
    client::listener_options o;
    o.connections_max = 1;
    listen({}, std::move(o));
    auto first = connect();
    auto asking = in_background([&] { return connect(); });
    EXPECT_EQ(asking.wait_for(100ms), std::future_status::timeout);
    first.close();
    EXPECT_TRUE(get(asking).value.value().valid());
}

TEST_F(Listener, WaitsForSendsAsLongAsTheyTakeWithoutATimeOut)
{
    for (auto const limit :
         {client::no_timeout, std::chrono::milliseconds{1'000'000'000'000'000}}) {
        client::listener_options o;
        o.stop_timeout = limit;
        listen({.on_link = [&](link_request r) { senders.add(r.accept_sender()); }}, std::move(o));
        auto const in = connect().open_receiver("x");
        auto const out = senders.next();
        auto sending = in_background([&] { return out.send("last words"); });
        auto const d = in.receive(20s);
        auto stopping = in_background([&] { listening.stop(); });
        EXPECT_EQ(stopping.wait_for(50ms), std::future_status::timeout) << limit.count();
        d.accept();
        auto const sent = get(sending);
        ASSERT_TRUE(sent.value) << sent.what;
        EXPECT_TRUE(sent.value->accepted());
        get(std::move(stopping));
    }
}

TEST_F(Listener, StopsWithAReasonOnceSendsAreDone)
{
    listen({.on_link = [&](link_request r) { senders.add(r.accept_sender()); }});
    auto const in = connect().open_receiver("x");
    auto const out = senders.next();
    auto sending = in_background([&] { return out.send("last words"); });
    auto const d = in.receive(20s);
    auto stopping = in_background([&] { listening.stop(); });
    EXPECT_EQ(stopping.wait_for(50ms), std::future_status::timeout) << "a send is under way";
    d.accept();
    EXPECT_TRUE(get(sending).value.value().accepted());
    get(std::move(stopping));
    EXPECT_THAT(failure_of([&] { std::ignore = in.receive(20s); }),
                HasSubstr("amqp:connection:forced: the server is stopping"));
    EXPECT_THAT(failure_of([&] { connect(); }), HasSubstr("cannot connect"));
}

TEST_F(Listener, ThatGoesTakesNoMoreButKeepsWhatIsOpen)
{
    listen();
    auto const c = connect();
    auto const where = url();
    listening = {};
    EXPECT_NO_THROW(std::ignore = c.begin());
    EXPECT_THAT(failure_of([&] { user.connect(where); }), HasSubstr("cannot connect"));
    EXPECT_FALSE(c.error());
}

TEST_F(Listener, CanBeStoppedAfterItsContainerHasGone)
{
    client::listener listening;
    {
        client::container c;
        listening = c.listen("127.0.0.1", 0);
    }
    EXPECT_TRUE(get(in_background([&] { listening.stop(); })).value);
}

TEST_F(Listener, CannotListenWhereSomebodyElseDoes)
{
    listen();
    EXPECT_THAT(failure_of([&] { std::ignore = user.listen("127.0.0.1", listening.port()); }),
                HasSubstr("is the port in use"));
}

TEST_F(Listener, BoundsTheOctetsOfUnfinishedMessages)
{
    client::listener_options o;
    o.connection_buffered_max = 1u << 20;
    o.session.buffered_bytes_max = 64u << 20;
    listen({.on_link = [&](link_request r) { receivers.add(r.accept_receiver()); }}, std::move(o));
    auto const c = connect();
    auto const out = c.open_sender("x");
    auto const held = receivers.next();
    client::encoded_message big;
    message_writer{big.octets}.data(bytes(16u << 20));
    EXPECT_THAT(failure_of([&] { std::ignore = out.send(std::move(big)); }),
                HasSubstr("amqp:resource-limit-exceeded"));
}

// Each within its own bound, together beyond that of all: who adds to it goes, and nobody else.
TEST_F(Listener, BoundsTheOctetsOfUnfinishedMessagesOfAllConnections)
{
    client::listener_options o;
    o.buffered_max = 1u << 20;
    listen({.on_link = [&](link_request r) { receivers.add(r.accept_receiver()); },
            .on_closed = [&](connection const&, client::failure_ptr why) { ends.add(why); }},
           std::move(o));
    auto const octets = data_message(std::string(900'000, 'x'));
    constexpr std::size_t part = 60'000;
    constexpr std::size_t half = 15 * part;
    transfer_id theirs;
    auto const send_half = [&](scripted_peer& peer) {
        peer.connect_to(listening.port());
        peer.send_header(protocol_id::amqp);
        peer.send(open{.container_id = "peer"});
        peer.send(begin{.incoming_window = 10, .outgoing_window = 10});
        auto const nowhere = encoded(target{});
        peer.send(attach{.name = "half",
                         .role = role::sender,
                         .target = {nowhere},
                         .initial_delivery_count = sequence_number{0}});
        peer.expect_header(protocol_id::amqp);
        for (auto credit = 0u; credit == 0;) {
            auto const f = peer.skip_to<flow>();
            theirs = f->next_outgoing_id;
            credit = f->link_credit.value_or(0);
        }
        for (std::size_t i = 0; i < half; i += part)
            peer.deliver(0, bytes_view{octets}.subspan(i, part), false, {}, true);
    };
    scripted_peer first;
    send_half(first);
    first.send(flow{.next_incoming_id = theirs,
                    .incoming_window = 10,
                    .next_outgoing_id = transfer_id{15},
                    .outgoing_window = 10,
                    .echo = true});
    first.skip_to<flow>();
    scripted_peer second;
    send_half(second);
    auto const closed = second.skip_to<sluice::close>();
    EXPECT_EQ(closed->error->condition, symbol{condition::resource_limit_exceeded});
    EXPECT_THAT(std::string{*closed->error->description}, HasSubstr("on all connections"));
    second.shut();
    ends.next();
    first.deliver(0, bytes_view{octets}.subspan(half));
    EXPECT_TRUE(same_bytes(receivers.next().receive(20s).body(), octets));
}

TEST_F(Listener, WhatIsAcceptedAfterItsConnectionsEndHasEnded)
{
    client::server_handlers handlers{.on_link = [&](link_request r) { links.add(r); }};
    handlers.on_closed = [&](auto const&, client::failure_ptr why) { ends.add(std::move(why)); };
    listen(handlers);
    std::optional<client::container> leaving{std::in_place, "leaving"};
    auto const s = leaving->connect(url()).begin();
    s.async_open_receiver("q", [](error_code, auto const&) {});
    auto const asked = links.next();
    leaving.reset();
    ends.next();
    auto const late = asked.accept_sender();
    ASSERT_NE(late.error(), nullptr);
    EXPECT_FALSE(late.outcomes().next());
}

TEST_F(Listener, KeepsNoHandlerOfAReceiverThatIsAcceptedAfterItsConnectionsEnd)
{
    client::server_handlers handlers{.on_link = [&](link_request const& r) { links.add(r); }};
    handlers.on_closed = [&](auto const&, client::failure_ptr why) { ends.add(std::move(why)); };
    listen(handlers);
    std::optional<client::container> leaving{std::in_place, "leaving"};
    auto const s = leaving->connect(url()).begin();
    s.async_open_sender("q", [](error_code, auto const&) {});
    auto const asked = links.next();
    leaving.reset();
    ends.next();
    auto const captured = std::make_shared<int>();
    asked.accept_receiver().on_message([captured](delivery const&) {});
    EXPECT_EQ(captured.use_count(), 1);
}

}  // namespace
}  // namespace sluice::test::listener_test

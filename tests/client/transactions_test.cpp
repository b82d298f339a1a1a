// Commits that wait for their sends, and answers in transactions, with a coordinator that the test
// plays.
#include "support/client_rig.hpp"
#include "support/held_thread.hpp"
#include "support/hooked_stream.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <gtest/gtest.h>

#include <thread>

namespace sluice::test::transactions_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

bool has(std::string const& text, std::string_view part) { return text.find(part) != text.npos; }

client::session_options from_zero(milliseconds timeout = {})
{
    client::session_options o{.next_outgoing_id = transfer_id{0},
                              .next_delivery_id = delivery_number{0}};
    if (timeout != milliseconds{})
        o.timeout = timeout;
    return o;
}

bytes declared_state()
{
    static bytes const id(1);
    return encoded(delivery_state{declared{.txn_id = id}});
}

/// On a link with the next handle; its declaration is the delivery `id`.
client::transaction begin_transaction(client_rig& rig, std::uint32_t id)
{
    auto call = in_background([&] { return rig.session.begin_transaction(); });
    auto const theirs = rig.peer.attach_link();
    rig.peer.grant(100, id, 2048, 0, theirs->handle);
    rig.peer.skip_to<transfer>();
    rig.peer.settle(id, id, declared_state());
    return get(call).value.value();
}

/// Everything that was asked for before has been taken by the connection when it returns.
void let_it_take_all(client_rig& rig) { EXPECT_TRUE(rig.sender().valid()); }

bytes accepted_in_transaction()
{
    static bytes const id(1);
    return encoded(delivery_state{transactional_state{id, raw_value{encoded_accepted}}});
}

TEST(Transactions, ACommitGoesOutThoughAnotherSendBeginsWhenItIsReleased)
{
    struct {
        client::sender sender{};
        client::transaction in{};
        std::atomic<bool> armed{false};
    } second;
    client_rig rig{from_zero(), hooked([&second](net::readiness at) {
                       if (at != net::readiness::read || !second.armed.load()
                           || second.sender.outstanding() != 0)
                           return;
                       second.armed.store(false);
                       second.sender.async_send(message{"2"}, second.in.posting(),
                                                [](error_code, client::outcome const&) {});
                   })};
    second.sender = rig.sender(10);
    second.in = begin_transaction(rig, 0);
    second.sender.async_send(message{"1"}, second.in.posting(),
                             [](error_code, client::outcome const&) {});
    rig.peer.skip_to<transfer>();
    auto const committed = std::make_shared<std::promise<error_code>>();
    second.in.async_commit([committed](error_code why) { committed->set_value(why); });
    let_it_take_all(rig);

    second.armed.store(true);
    rig.peer.settle(1, 1, accepted_in_transaction());
    auto first = rig.peer.skip_to<transfer>();
    EXPECT_EQ(first->handle, handle{1}) << "the commit waits for a send that was begun after it";
    rig.peer.settle(2, 3);
    EXPECT_EQ(get(committed->get_future()), error_code{});
    rig.peer.shut();
}

// The first one opens the link to the coordinator, and declares then: a signal between the two is
// the second one's.
TEST(Transactions, ABeginIsCancelledAlsoInTheMomentInWhichItsLinkIsAttached)
{
    client_rig rig{from_zero()};
    boost::asio::cancellation_signal signal;
    std::promise<client::error_code> done;
    rig.session.async_begin_transaction(boost::asio::bind_cancellation_slot(
        signal.slot(),
        [&](client::error_code ec, client::transaction const&) { done.set_value(ec); }));
    all_at_once_behind(
        rig.container, [&] { rig.peer.grant(100, 0, 2048, 0, rig.peer.attach_link()->handle); },
        [&] { signal.emit(boost::asio::cancellation_type::all); });
    EXPECT_EQ(get(done.get_future()), error::operation_aborted);
}

TEST(Transactions, ACommitsTimeRunsFromTheCallAndNotAnewWhenItsSendsAreThere)
{
    constexpr milliseconds limit{3'000};
    client_rig rig{from_zero(limit)};
    auto const sender = rig.sender(10);
    auto const in = begin_transaction(rig, 0);
    sender.async_send(message{"1"}, in.posting(), [](error_code, client::outcome const&) {});
    rig.peer.skip_to<transfer>();
    auto const committed = std::make_shared<std::promise<error_code>>();
    in.async_commit([=, since = steady_clock::now()](error_code why) {
        EXPECT_GT(steady_clock::now() - since, limit * 3 / 4);
        committed->set_value(why);
    });
    auto over = committed->get_future();
    // The connection's deadlines expire in order, however late.
    auto past_the_limit = rig.connection.async_sleep(limit * 5 / 4, boost::asio::use_future);
    std::this_thread::sleep_for(limit * 3 / 4);
    rig.peer.settle(1, 1, accepted_in_transaction());
    past_the_limit.get();
    EXPECT_TRUE(in.error());  // nobody answers the commit
    EXPECT_NE(get(over), error_code{});
    rig.peer.shut();
}

/// What a send in `in` comes to.
std::future<error_code> post(client::sender const& to, client::transaction const& in,
                             std::string text)
{
    auto const done = std::make_shared<std::promise<error_code>>();
    to.async_send(message{std::move(text)}, in.posting(),
                  [done](error_code why, client::outcome const&) { done->set_value(why); });
    return done->get_future();
}

// With credit it would go out later, in a transaction that the peer does not know any more, or that
// has got the same id since.
TEST(Transactions, ARollbackTakesBackWhatWaitsForCredit)
{
    client_rig rig{from_zero()};
    auto const sender = rig.sender();
    auto const in = begin_transaction(rig, 0);
    auto waiting = post(sender, in, "in it");
    let_it_take_all(rig);
    auto rolled_back = in_background([&] { in.rollback(); });
    EXPECT_EQ(get(waiting), error::transaction_rolled_back);
    EXPECT_EQ(rig.peer.skip_to<transfer>()->handle, handle{1});
    rig.peer.settle(1, 1);
    EXPECT_TRUE(get(rolled_back).value);

    rig.peer.grant(10, 2, 2048, 0, handle{0});
    sender.async_send(message{"after it"}, [](error_code, client::outcome const&) {});
    auto const next = rig.peer.skip_to<transfer>();
    EXPECT_FALSE(has(text_of(next.payload), "in it"));
    EXPECT_EQ(next->handle, handle{0});
    rig.peer.shut();
}

TEST(Transactions, ARollbackThatIsCancelledFailsAndKeepsTheControlLink)
{
    client_rig rig{from_zero()};
    auto const in = begin_transaction(rig, 0);
    boost::asio::cancellation_signal signal;
    std::promise<error_code> done;
    in.async_rollback(boost::asio::bind_cancellation_slot(
        signal.slot(), [&](error_code why) { done.set_value(why); }));
    rig.peer.skip_to<transfer>();
    signal.emit(boost::asio::cancellation_type::terminal);
    EXPECT_EQ(get(done.get_future()), error::operation_aborted);
    auto next = in_background([&] { return rig.session.begin_transaction(); });
    EXPECT_EQ(rig.peer.skip_to<transfer>()->handle, handle{0});
    rig.peer.settle(1, 1);
    rig.peer.settle(2, 2, declared_state());
    EXPECT_TRUE(get(next).value);
    EXPECT_FALSE(in.active());
    EXPECT_EQ(get(in_background([&] { in.commit(); })).code, error::invalid_state);
    rig.peer.shut();
}

TEST(Transactions, ARollbackThatThePeerDoesNotConfirmTimesOut)
{
    client_rig rig{from_zero(milliseconds{500})};
    auto const in = begin_transaction(rig, 0);
    EXPECT_EQ(get(in_background([&] { in.rollback(); })).code, error::timed_out);
    EXPECT_EQ(get(in_background([&] { in.commit(); })).code, error::invalid_state);
    rig.peer.shut();
}

TEST(Transactions, ACommitThatIsSettledWithoutAnOutcomeIsInDoubt)
{
    client_rig rig{from_zero()};
    auto const in = begin_transaction(rig, 0);
    auto committed = in_background([&] { in.commit(); });
    rig.peer.skip_to<transfer>();
    rig.peer.settle(1, 1, bytes{});
    EXPECT_EQ(get(committed).code, error::transaction_in_doubt);
    rig.peer.shut();
}

// A router answers `modified` when it loses the broker to which it has forwarded the commit.
TEST(Transactions, OnlyARejectionProvesThatACommitHasFailed)
{
    for (auto const& answer : {delivery_state{modified{.delivery_failed = true}},
                               delivery_state{released{}}, delivery_state{rejected{}}}) {
        client_rig rig{from_zero()};
        auto const in = begin_transaction(rig, 0);
        auto committed = in_background([&] { in.commit(); });
        rig.peer.skip_to<transfer>();
        rig.peer.settle(1, 1, encoded(answer));
        EXPECT_EQ(get(committed).code, std::holds_alternative<rejected>(answer)
                                           ? error::transaction_rolled_back
                                           : error::transaction_in_doubt);
        rig.peer.shut();
    }
}

TEST(Transactions, APeerThatAcceptsTheDeclareAsAMessageIsCalledNoCoordinator)
{
    client_rig rig{from_zero()};
    auto call = in_background([&] { return rig.session.begin_transaction(); });
    rig.peer.grant(100, 0, 2048, 0, rig.peer.attach_link()->handle);
    rig.peer.skip_to<transfer>();
    rig.peer.settle(0, 0);
    auto const failed = get(call);
    EXPECT_EQ(failed.code, error::invalid_value);
    EXPECT_TRUE(has(failed.what, "the peer is no transaction coordinator")) << failed.what;
}

TEST(Transactions, OneWhoseIdThePeerReusesIsLostAndTheOtherIsDeclaredAgain)
{
    client_rig rig{from_zero()};
    auto const lost = begin_transaction(rig, 0);
    auto next = in_background([&] { return rig.session.begin_transaction(); });
    auto const declaration = text_of(rig.peer.skip_to<transfer>().payload);
    rig.peer.settle(1, 1, declared_state());
    EXPECT_NE(text_of(rig.peer.skip_to<transfer>().payload), declaration);
    EXPECT_EQ(get(in_background([&] { lost.commit(); })).code, error::transaction_rolled_back);
    rig.peer.settle(2, 2);
    EXPECT_EQ(text_of(rig.peer.skip_to<transfer>().payload), declaration);
    rig.peer.settle(3, 3, declared_state());
    EXPECT_TRUE(get(next).value.value().active());
    rig.peer.shut();
}

TEST(Transactions, ARollbackSucceedsIfTheConnectionIsLost)
{
    client_rig rig{from_zero()};
    auto const in = begin_transaction(rig, 0);
    auto rolled_back = in_background([&] { in.rollback(); });
    rig.peer.skip_to<transfer>();
    rig.peer.shut();
    EXPECT_TRUE(get(rolled_back).value);
}

TEST(Transactions, ACommitThatIsGivenUpTakesBackWhatItWaitedFor)
{
    client_rig rig{from_zero(milliseconds{200})};
    auto const sender = rig.sender();
    auto const in = begin_transaction(rig, 0);
    auto waiting = post(sender, in, "in it");
    auto committed = in_background([&] { in.commit(); });
    EXPECT_EQ(rig.peer.skip_to<transfer>()->handle, handle{1});  // the discharge that fails it
    rig.peer.settle(1, 1);
    EXPECT_EQ(get(committed).code, error::transaction_rolled_back);
    EXPECT_EQ(get(waiting), error::transaction_rolled_back);
    rig.peer.shut();
}

/// A stream of the transaction has used up the window of another session. The program then aborts
/// it, commits, and ends the transaction's session.
struct blocked_abort {
    explicit blocked_abort(std::string_view product)
        : properties{encoded(value{value_map{{symbol{"product"}, product}}})}
    {
        auto beginning = in_background([&] { return rig.connection.begin(from_zero()); });
        rig.peer.begin_session(0, 1);
        auto const other = get(beginning).value.value();
        auto opening = in_background([&] { return other.open_sender(client::queue_address("q")); });
        rig.peer.attach_link();
        allow_frame(0);
        sender = get(opening).value.value();
        auto const stream = sender.stream(in.posting());
        stream.write(octets("the first half"));
        rig.peer.skip_to<transfer>();
        all_at_once(rig.container, [&] {
            stream.abort();
            commit = in.async_commit(asio::use_future);
            rig.session.async_end(asio::detached);
        });
    }
    void allow_frame(std::uint32_t number)
    {
        rig.peer.send(flow{.next_incoming_id = transfer_id{number},
                           .incoming_window = 1,
                           .outgoing_window = 1,
                           .handle = handle{0},
                           .delivery_count = sequence_number{0},
                           .link_credit = 1},
                      1);
    }
    void expect_commit_request()
    {
        auto const request = rig.peer.skip_to<transfer>();
        message_view m;
        ASSERT_FALSE(decode(request.payload, m));
        auto body = m.value().encoded;
        discharge ending;
        ASSERT_FALSE(decode(body, ending));
        EXPECT_NE(ending.fail, true);
    }

    bytes properties;
    client_rig rig{from_zero(), strict(), {.container_id = "peer", .properties = {properties}}};
    client::transaction in = begin_transaction(rig, 0);
    client::sender sender;
    std::future<void> commit;
};

TEST(Transactions, ASessionsEndWaitsForACommitThatWaitsForAnAbort)
{
    blocked_abort program{"another broker"};
    EXPECT_TRUE(program.rig.peer.expect<flow>()->echo);  // asks for the window
    program.allow_frame(1);
    EXPECT_TRUE(program.rig.peer.skip_to<transfer>()->aborted);
    program.expect_commit_request();
    program.rig.connection.async_begin(asio::detached);
    program.rig.peer.expect<begin>();  // and not the end
    program.rig.peer.settle(1, 1);
    EXPECT_NO_THROW(program.commit.get());
}

TEST(Transactions, ACommitDoesNotWaitForAnAbortOnArtemis)
{
    blocked_abort{"apache-activemq-artemis"}.expect_commit_request();
}

TEST(Transactions, ThatAreOverTakeNoSendsThatWereMadeReadyBefore)
{
    client_rig rig{from_zero()};
    auto const sender = rig.sender(10);
    for (std::uint32_t id = 0; id < 4; id += 2) {
        auto const in = id == 0 ? begin_transaction(rig, 0) : [&] {
            auto call = in_background([&] { return rig.session.begin_transaction(); });
            rig.peer.skip_to<transfer>();
            rig.peer.settle(id, id, declared_state());
            return get(call).value.value();
        }();
        auto const ready = in.posting();
        auto over = in_background([&] { id == 0 ? in.commit() : in.rollback(); });
        rig.peer.skip_to<transfer>();
        rig.peer.settle(id + 1, id + 1);
        EXPECT_TRUE(get(over).value);
        auto const late =
            get(in_background([&] { std::ignore = sender.send(message{"x"}, ready); }));
        EXPECT_EQ(late.code, id == 0 ? error::invalid_state : error::transaction_rolled_back)
            << late.what;
    }
    rig.peer.shut();
}

TEST(Transactions, AnswersThatCannotBeSentAreRefusedByNameAndLeaveTheDelivery)
{
    client_rig rig{from_zero()};
    auto const receiver = rig.receiver();
    while (rig.peer.skip_to<flow>()->link_credit == 0u) {}
    rig.peer.deliver(0, data_message("x"));
    auto const delivery = receiver.receive(milliseconds{10'000});
    auto const in = begin_transaction(rig, 0);
    bytes const junk{std::byte{0xd1}, std::byte{0}, std::byte{0}, std::byte{0}};
    auto const refused = [](auto f) {
        auto const r = get(in_background(std::move(f)));
        EXPECT_EQ(r.code, error::invalid_argument) << r.what;
        return r.what;
    };
    EXPECT_TRUE(has(refused([&] { in.reject(delivery, {.condition = "\xc3\xa4"}); }),
                    "amqp_error::condition is not ASCII"));
    EXPECT_TRUE(has(refused([&] { in.modify(delivery, {.message_annotations = junk}); }),
                    "modification::message_annotations"));
    auto const no_outcome = encoded(true);
    EXPECT_TRUE(has(refused([&] { delivery.answer(in.state(no_outcome)); }),
                    "has an outcome that is not a described value"));
    EXPECT_TRUE(has(refused([&] { delivery.settle(in.state(in.state({}))); }),
                    "has an outcome that is a transactional-state"));
    EXPECT_FALSE(delivery.answered());
    in.reject(delivery, {.condition = "amqp:not-allowed"});
    auto const said = rig.peer.skip_to<disposition>();
    EXPECT_TRUE(said->settled);
    rig.peer.shut();
}

}  // namespace
}  // namespace sluice::test::transactions_test

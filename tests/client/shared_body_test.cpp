// Bodies that are moved in, shared or forwarded: not copied, and valid while a send reads them.
#include "client/state/split_payload.hpp"
#include "support/heap.hpp"
#include "support/node_rig.hpp"
#include "support/recovery_rig.hpp"
#include "support/seed.hpp"

#include <sluice/client/send_pipeline.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/deferred.hpp>
#include <gtest/gtest.h>

#include <random>

namespace sluice::test::shared_body_test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t several_frames = 300'000;

bytes pattern(std::size_t size = several_frames)
{
    bytes out(size);
    for (std::size_t i = 0; i < size; ++i) out[i] = static_cast<std::byte>('!' + i % 89);
    return out;
}

message as_durable(message m)
{
    m.header.durable = true;
    return m;
}

message decoded(bytes head, bytes_view tail = {})
{
    head.insert(head.end(), tail.begin(), tail.end());
    message out;
    EXPECT_FALSE(decode(head, out));
    return out;
}

/// A read after the release finds other bytes, also without a sanitizer.
client::encoded_message sharing(bytes data, message const& sections = {})
{
    std::shared_ptr<bytes> const kept{new bytes{std::move(data)}, [](bytes* b) {
                                          std::unique_ptr<bytes> const freed{b};
                                          std::ranges::fill(*b, std::byte{0});
                                      }};
    return client::with_shared_data(sections, *kept, kept);
}

template <class F>
error_code error_of(F f)
{
    return get(in_background(std::move(f))).code;
}

TEST(SplitPayload, GetsItsHeaderWhereverTheMessageIsCut)
{
    using client::detail::durability;
    std::mt19937_64 random{test_seed()};
    for (int run = 0; run < 500; ++run) {
        message expected{pattern(client::detail::copied_body_max - 50 + random() % 200)};
        if (random() % 2 == 0)
            expected.header.durable = random() % 2 == 0;
        if (random() % 2 == 0)
            expected.header.ttl = 1'000'000;
        auto whole = encoded(expected);
        if (expected == message{*expected.body_bytes()} && random() % 2 == 0) {
            auto const without_fields = encoded(header{});
            whole.insert(whole.begin(), without_fields.begin(), without_fields.end());
        }
        auto const cut = random() % 100;
        bytes head(whole.data(), whole.data() + cut);
        client::detail::message_tail tail{.shared = bytes_view{whole}.subspan(cut)};

        client::detail::arrange(head, tail);
        client::detail::leading_header added;
        ASSERT_EQ(make_durable(head, durability::always, added),
                  client::detail::message_start::read);
        insert_header(head, added);
        ASSERT_TRUE(decoded(head, tail.shared) == as_durable(expected)) << "cut at " << cut;
    }
}

// ---- no copy

TEST(UncopiedBody, NeedsNoMemoryInAnyWayOfSending)
{
    constexpr std::size_t size = std::size_t{2} << 20;
    client_rig rig;
    auto const to = rig.sender();
    client::send_pipeline const pipeline{to, {.bytes_max = 16 * size}};
    auto const data = pattern(size);
    std::vector moved{message{data}, message{value{data}}, message{text_of(data)}, message{data},
                      message{data}};
    auto const shared = sharing(data);
    auto const ignore = [](error_code, client::outcome const&) {};

    heap_watch const heap;
    for (std::size_t i = 0; i < 3; ++i) to.async_send(std::move(moved[i]), ignore);
    pipeline.push(std::move(moved[3]));
    pipeline.push(shared);
    to.async_send(shared, ignore);
    EXPECT_GT(to.outstanding_bytes(), 6 * size);
    client::send_options const briefly{.total_timeout = 1ms};
    EXPECT_EQ(error_of([&] { to.send(shared, briefly); }), error::timed_out);
    EXPECT_EQ(error_of([&] { to.send(std::move(moved[4]), briefly); }), error::timed_out);
    EXPECT_LT(heap.peak_growth(), size / 2);
}

TEST(UncopiedBody, CountsAgainstTheByteLimitWithoutItsAddedHeader)
{
    client_rig rig;
    auto const to = rig.sender();
    auto const m = sharing(pattern());
    to.async_send(m, [](error_code, client::outcome const&) {});
    EXPECT_EQ(to.outstanding_bytes(), m.octets.size() + m.shared.size());
}

TEST(UncopiedBody, FillsThePipelinesWindow)
{
    client_rig rig;
    client::send_pipeline const pipeline{rig.sender(), {.bytes_max = 3 * several_frames / 2}};
    pipeline.push(sharing(pattern()));
    auto second = pipeline.async_push(message{pattern()}, asio::use_future);
    EXPECT_EQ(second.wait_for(20ms), std::future_status::timeout);
}

struct UncopiedBodies : testing::Test, node_rig {
    message next() const
    {
        auto const d = from.receive(20s);
        d.accept();
        return d.message();
    }
    client::sender to = session.open_sender("q");
    client::receiver from = session.open_receiver("q");
};

TEST_F(UncopiedBodies, ArriveAsTheirCopiesWould)
{
    for (std::size_t const size : {0U, 300U, 4'096U, 4'097U, 100'000U})
        for (auto m : {message{pattern(size)}, message{value{pattern(size)}},
                       message{text_of(pattern(size))}})
            for (int variant = 0; variant < 4; ++variant) {
                if (variant == 1)
                    m.application_properties["n"] = 5;
                if (variant == 2)
                    m.header.priority = 7;
                if (variant == 3)
                    m.footer[symbol{"x-opt-sum"}] = 1;
                to.send(message{m});
                EXPECT_TRUE(next() == as_durable(m)) << size << " moved, variant " << variant;
                if (m.kind() != body_kind::data)
                    continue;
                auto sections = m;
                sections.body = {};
                to.send(sharing(pattern(size), sections));
                EXPECT_TRUE(next() == as_durable(m)) << size << " shared, variant " << variant;
            }
}

TEST_F(UncopiedBodies, AreFreeWhenTheirOutcomeIsReported)
{
    auto m = sharing(pattern());
    std::weak_ptr<void const> const body = m.owner;
    to.send(std::move(m));
    EXPECT_TRUE(body.expired());
}

TEST_F(UncopiedBodies, AreSentByEachCopyOfADeferredCall)
{
    auto const call = to.async_send(message{pattern()}, asio::deferred);
    for (int i = 0; i < 2; ++i) {
        auto copy = call;
        get(std::move(copy)(asio::use_future));
        EXPECT_TRUE(next().body_bytes() == pattern());
    }
}

TEST_F(UncopiedBodies, BecomeDataOnASenderThatWantsIt)
{
    session.open_sender("q", {.text_as_data = true}).send(message{text_of(pattern())});
    EXPECT_TRUE(next() == as_durable(message{pattern()}));
}

TEST_F(UncopiedBodies, AreValidated)
{
    EXPECT_EQ(error_of([&] { to.send(message{std::string(10'000, '\xff')}); }),
              error::invalid_argument);
    EXPECT_EQ(error_of([] { sharing(pattern(), message{"a body"}); }), error::invalid_argument);
    message unfit;
    unfit.properties.subject = "\xff";
    EXPECT_EQ(error_of([&] { sharing(pattern(), unfit); }), error::invalid_argument);
}

// ---- forwarding

struct Forwarding : testing::Test, client_rig {
    client::delivery received(bytes_view payload)
    {
        peer.deliver(next_id++, payload);
        return from.receive(20s);
    }
    client::receiver from = receiver();
    std::uint32_t next_id = 0;
};

TEST_F(Forwarding, RemovesOnlyWhatAppliedToTheLastQueue)
{
    for (std::size_t const size : {3U, 20'000U})
        for (auto const has_more : {false, true}) {
            message expected{pattern(size)};
            if (has_more) {
                expected.header.priority = 7;
                expected.message_annotations[symbol{"x-opt-origin"}] = "terrace";
                expected.properties.subject = "tea";
                expected.application_properties["table"] = 4;
                expected.footer[symbol{"x-opt-sum"}] = 1;
            }
            auto m = expected;
            m.header.delivery_count = 3;
            m.header.durable = false;
            m.delivery_annotations["x-opt-lock-token"] = 1;
            for (auto const* const name :
                 {"x-opt-delivery-time", "x-opt-delivery-delay", "x-qpid-not-valid-before",
                  "x-delivery-count", "x-acquired-count", "x-cc", "x-opt-jms-dest",
                  "x-opt-routing-type", "x-opt-delivery-period", "x-opt-delivery-repeat",
                  "x-opt-delivery-cron", "x-opt-scheduled-enqueue-time", "x-deduplication-header"})
                m.message_annotations[name] = 1;
            for (auto const* const name :
                 {"_AMQ_DUPL_ID", "_AMQ_LARGE_COMPRESSED", "AMQ_SCHEDULED_DELAY",
                  "AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_CRON"})
                m.application_properties[name] = 1;
            auto const d = received(encoded(m));
            auto const next = d.for_next_hop();
            EXPECT_TRUE(decoded(next.octets, next.shared) == expected);
            auto const same = d.for_next_hop(client::last_hop::keep);
            EXPECT_TRUE(decoded(same.octets, same.shared) == decoded(encoded(m)));
        }
}

TEST_F(Forwarding, KeepsAHeaderThatHasOnlyOneField)
{
    for (auto const& only : {header{.ttl = 60'000u}, header{.first_acquirer = true}}) {
        message m{"job"};
        m.header = only;
        auto const next = received(encoded(m)).for_next_hop();
        EXPECT_TRUE(decoded(next.octets, next.shared) == m);
    }
}

TEST_F(Forwarding, RefersToTheReceivedBody)
{
    for (auto const* const property : {"table", "_AMQ_DUPL_ID"}) {
        auto m = as_durable(message{pattern(20'000)});
        m.application_properties[property] = "4";
        auto const d = received(encoded(m));
        for (auto const how : {client::last_hop::remove, client::last_hop::keep}) {
            auto const next = d.for_next_hop(how);
            ASSERT_GT(next.shared.size(), 20'000U);
            EXPECT_EQ(&next.shared.back(), &d.body().back());
        }
    }
}

TEST_F(Forwarding, DoesNotDelayTheReleaseOfADroppedDelivery)
{
    auto const next = received(encoded(message{pattern(20'000)})).for_next_hop();
    EXPECT_EQ(engine::kind_of(peer.skip_to<disposition>()->state), client::outcome_kind::released);
    received(encoded(message{bytes(20'000)})).accept();
    EXPECT_TRUE(decoded(next.octets, next.shared) == message{pattern(20'000)});
}

TEST_F(Forwarding, PassesOnWhatItCannotReadOnlyIfToldToKeepIt)
{
    auto const malformed = received(octets("no message"));
    EXPECT_TRUE(error_of([&] { malformed.for_next_hop(); }));
    EXPECT_EQ(malformed.for_next_hop(client::last_hop::keep).octets, octets("no message"));

    auto const tag = octets("t");
    peer.send(transfer{.handle = {},
                       .delivery_id = delivery_number{next_id},
                       .delivery_tag = bytes_view{tag},
                       .message_format = 7},
              0, data_message("x"));
    auto const foreign = from.receive(20s);
    EXPECT_EQ(error_of([&] { foreign.for_next_hop(); }), error::invalid_argument);
    EXPECT_EQ(foreign.for_next_hop(client::last_hop::keep).octets, data_message("x"));
}

TEST(StreamedForwarding, IsRefused)
{
    client_rig rig;
    auto const from = rig.receiver({.streamed = true});
    rig.peer.deliver(0, data_message("x"));
    auto const d = from.receive(20s);
    EXPECT_EQ(error_of([&] { d.for_next_hop(client::last_hop::keep); }), error::invalid_state);
}

// ---- lifetime

enum class origin : std::uint8_t { shared, forwarded };

/// A delivery that is accepted, whose buffer later messages could have used, and whose container
/// is gone.
client::encoded_message forwarded_from_ended_container()
{
    node_rig const source;
    auto const to = source.session.open_sender("in");
    auto const from = source.session.open_receiver("in");
    client::encoded_message out;
    to.send(message{pattern()});
    {
        auto const d = from.receive(20s);
        out = d.for_next_hop();
        d.accept();
    }
    for (int i = 0; i < 3; ++i) {
        to.send(message{bytes(several_frames)});
        from.receive(20s).accept();
    }
    return out;
}

/// The sends are the only owners of the body, and the peer's window holds them after one frame.
struct BodyLifetime : testing::TestWithParam<origin>, recovery_rig {
    std::future<client::outcome> begin_send(client::send_options const& options = {})
    {
        peer.grant(10, 0, 1);
        auto sent =
            to.async_send(m, options, asio::bind_cancellation_slot(stop.slot(), asio::use_future));
        read_frame();
        EXPECT_FALSE(is_complete);
        return sent;
    }
    std::future<client::outcome> send_last_copy()
    {
        return to.async_send(std::exchange(m, {}), asio::use_future);
    }
    void read_frame()
    {
        auto const t = peer.skip_to<transfer>();
        ++frames;
        arrived.insert(arrived.end(), t.payload.begin(), t.payload.end());
        is_aborted = t->aborted;
        is_complete = is_aborted || !t->more;
    }
    void open_window() { peer.grant(10, frames); }
    /// The rest of the current delivery.
    bytes read_delivery()
    {
        do {
            read_frame();
        } while (!is_complete);
        return std::exchange(arrived, {});
    }
    void expect_intact_delivery()
    {
        EXPECT_TRUE(decoded(read_delivery()) == as_durable(message{pattern()}));
    }
    void expect_abort_and_then_success(std::future<client::outcome> second)
    {
        open_window();
        read_delivery();
        EXPECT_TRUE(is_aborted);
        expect_intact_delivery();
        peer.settle(1, 1);
        EXPECT_TRUE(get(second).accepted());
        expect_release();
    }
    void expect_release() const
    {
        EXPECT_TRUE(eventually([&] { return body.expired(); }));
    }
    void reconnect()
    {
        peer.reset();
        come_back();
        attach_forgetful();
        arrived.clear();
        frames = 0;
        open_window();
    }

    client::encoded_message m =
        GetParam() == origin::shared ? sharing(pattern()) : forwarded_from_ended_container();
    std::weak_ptr<void const> body = m.owner;
    client::sender to = sender();
    asio::cancellation_signal stop;
    bytes arrived;
    std::uint32_t frames = 0;
    bool is_complete = false;
    bool is_aborted = false;
};

TEST_P(BodyLifetime, OutlastsTheTimeoutOfASendThatHasBegun)
{
    auto first = begin_send({.timeout = 500ms});
    auto second = send_last_copy();
    EXPECT_EQ(error_of([&] { first.get(); }), error::timed_out);
    expect_abort_and_then_success(std::move(second));
}

TEST_P(BodyLifetime, OutlastsTheCancellationOfASendThatHasBegun)
{
    auto first = begin_send();
    auto second = send_last_copy();
    stop.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(error_of([&] { first.get(); }), error::operation_aborted);
    expect_abort_and_then_success(std::move(second));
}

TEST_P(BodyLifetime, EndsWithTheCancellationOfAWrittenSendThatThePeerNeverSettles)
{
    auto sent = begin_send();
    m = {};
    open_window();
    expect_intact_delivery();
    stop.emit(asio::cancellation_type::terminal);
    EXPECT_EQ(error_of([&] { sent.get(); }), error::outcome_unknown);
    expect_release();
}

TEST_P(BodyLifetime, EndsWithTheTimeoutOfASendWithoutCredit)
{
    EXPECT_EQ(error_of([&] { to.send(std::exchange(m, {}), {.total_timeout = 1ms}); }),
              error::timed_out);
    expect_release();
}

TEST_P(BodyLifetime, CoversResendsOfAPartialAndOfAWholeMessage)
{
    auto sent = begin_send();
    m = {};
    reconnect();
    expect_intact_delivery();
    reconnect();
    expect_intact_delivery();
    peer.settle(0, 0);
    EXPECT_TRUE(get(sent).possible_duplicate());
    expect_release();
}

TEST_P(BodyLifetime, CoversTheRestThatIsWrittenDuringAClose)
{
    auto first = begin_send();
    auto second = send_last_copy();
    auto closed = to.async_close(asio::use_future);
    EXPECT_EQ(error_of([&] { second.get(); }), error::closed_locally);
    open_window();
    expect_intact_delivery();
    peer.settle(0, 0);
    peer.send(peer.skip_to<detach>().value);
    get(closed);
    expect_release();
}

TEST_P(BodyLifetime, EndsWithAConnectionThatIsLostWhileItCloses)
{
    auto first = begin_send();
    auto second = send_last_copy();
    connection.async_close([](error_code) {});
    EXPECT_EQ(error_of([&] { second.get(); }), error::closed_locally);
    peer.reset();
    EXPECT_TRUE(error_of([&] { first.get(); }));
    expect_release();
}

TEST_P(BodyLifetime, EndsWithTheContainerEvenIfTheSenderOutlivesIt)
{
    client::sender kept;
    {
        client_rig other;
        kept = other.sender();
        kept.async_send(std::exchange(m, {}), [](error_code, client::outcome const&) {});
    }
    expect_release();
}

INSTANTIATE_TEST_SUITE_P(Bodies, BodyLifetime, testing::Values(origin::shared, origin::forwarded),
                         [](auto const& run) {
                             return run.param == origin::shared ? "Shared" : "Forwarded";
                         });

TEST(UncopiedBody, GetsTheHeaderThatArtemisNeeds)
{
    auto const properties =
        encoded(value{value_map{{symbol{"product"}, "apache-activemq-artemis"}}});
    client_rig rig{from_zero(), strict(), {.container_id = "peer", .properties = {properties}}};
    auto const to = rig.sender(1, {.durable = false});
    auto sent = to.async_send(sharing(pattern(20'000)), asio::use_future);
    auto const t = rig.peer.skip_to<transfer>();
    EXPECT_EQ(peek_descriptor(t.payload), descriptor_of<header>);
    EXPECT_TRUE(decoded({}, t.payload) == message{pattern(20'000)});
}

}  // namespace
}  // namespace sluice::test::shared_body_test

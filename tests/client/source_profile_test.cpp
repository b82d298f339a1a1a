// The profile of each broker's sources, and the way back of a message, without a connection.
#include "client/state/returned_messages.hpp"
#include "client/state/source_profile.hpp"

#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

#include <array>
#include <string>
#include <vector>

namespace sluice::client::detail::source_profile_test {
namespace {

constexpr std::array causes{return_cause::sharing,  return_cause::requested_sharing,
                            return_cause::link_end, return_cause::reader_end,
                            return_cause::unwanted, return_cause::failure};

peer_profile peer_named(std::string const& product, std::string const& version = {})
{
    remote_open open;
    open.product = product;
    open.version = version;
    return profile_of(open);
}

/// The way of a first delivery for each cause.
std::string ways(peer_profile const& peer, terminus const& source,
                 stream_answer answer = stream_answer::none)
{
    constexpr std::array names{"keep", "leave", "reattach", "release", "fail"};
    receiver_options asked;
    asked.source = source;
    auto const profile = profile_of(asked, source, peer, answer);
    returned_message const first{.is_first_acquirer = true};
    std::string text = profile.redelivers(first) ? "again:" : "once:";
    for (auto const cause : causes)
        text.append(" ").append(
            names.at(static_cast<std::size_t>(plan_return(cause, profile, first))));
    return text;
}

TEST(SourceProfile, ALateDetachGetsThePrefetchOnlyIfAReleaseCouldLoseOrSplitIt)
{
    auto const source = [](peer_profile const& peer) {
        return profile_of({}, {}, peer, stream_answer::queue);
    };
    auto const way = [](source_profile const& from) {
        return plan_return(return_cause::late_link_end, from, {});
    };
    EXPECT_EQ(way(source(peer_named("apache-activemq-artemis"))), way_back::leave);
    EXPECT_EQ(way(source(peer_named("qpid"))), way_back::release);
    auto rabbitmq = source(peer_named("RabbitMQ", "4.2.5"));
    EXPECT_EQ(way(rabbitmq), way_back::release);
    rabbitmq.returns_together = true;
    EXPECT_EQ(way(rabbitmq), way_back::leave);
}

TEST(SourceProfile, EachBrokerAndKindOfSourceHasItsWaysBack)
{
    struct row {
        peer_profile peer;
        std::string queue_sharing;
        std::string queue_rest;
        std::string rest;  // of all other sources
    };
    std::string const usual = " release release release fail";
    std::string const uncounted = " release release release release";
    std::vector<row> const rows{
        {peer_named("sluice"), "release release", usual, usual},
        {peer_named("RabbitMQ", "4.3.0"), "keep release", usual, usual},
        {peer_named("RabbitMQ", "4.2.5"), "keep release", " leave release release fail",
         " leave release release fail"},
        {peer_named("RabbitMQ", "3.10.8"), "keep release", uncounted, uncounted},
        {peer_named("Apache Qpid Broker-J Core"), "keep release", usual, usual},
        {peer_named("apache-activemq-artemis"), "keep release", " leave reattach release fail",
         " leave release release fail"},
        {peer_named("ActiveMQ"), "keep keep", usual, usual},
        {peer_named(""), "keep keep", usual, usual}};
    std::vector<terminus> const subscriptions{
        {.capabilities = {"topic"}},
        {.capabilities = {"topic"}, .distribution_mode = "copy"},
        {.address = "/exchange/x/key"},
        {.dynamic = true, .capabilities = {"queue"}}};
    std::vector<terminus> const read_only{{.capabilities = {"queue"}, .distribution_mode = "copy"},
                                          {.address = "hub/consumergroups/$default/Partitions/0"}};
    for (auto const& r : rows) {
        SCOPED_TRACE(&r - rows.data());
        EXPECT_EQ(ways(r.peer, {.capabilities = {"queue"}}),
                  "again: " + r.queue_sharing + r.queue_rest);
        EXPECT_EQ(ways(r.peer, {.address = "q"}), "again: " + r.queue_sharing + r.queue_rest);
        EXPECT_EQ(ways(r.peer, {}, stream_answer::stream), "once: keep keep" + r.rest);
        for (auto const& source : subscriptions)
            EXPECT_EQ(ways(r.peer, source), "again: keep keep" + r.rest);
        for (auto const& source : read_only)
            EXPECT_EQ(ways(r.peer, source), "once: keep keep" + r.rest);
    }
}

TEST(SourceProfile, AnOffsetMeansAStreamOnlyUntilRabbitMqAnswers)
{
    auto const rabbitmq = peer_named("RabbitMQ", "4.2.5");
    returned_message const event{.stream_offset = 7};
    EXPECT_TRUE(profile_of({}, {}, rabbitmq, stream_answer::none).is_log(event));
    EXPECT_FALSE(profile_of({}, {}, rabbitmq, stream_answer::queue).is_log(event));
    EXPECT_FALSE(profile_of({}, {}, peer_named("sluice"), stream_answer::none).is_log(event));
}

TEST(SourceProfile, TheListOfOutcomesCountsUnlessTheBrokerIsKnownToOmitOne)
{
    auto const with = [](peer_profile const& peer, char const* listed) {
        return profile_of({}, {.outcomes = {listed}}, peer, stream_answer::none);
    };
    EXPECT_FALSE(with({}, "amqp:released:list").takes_modified);
    EXPECT_FALSE(with({}, "amqp:released:list").refuses_modified);
    EXPECT_TRUE(with(peer_named("qpid"), "amqp:released:list").takes_modified);
    EXPECT_TRUE(with(peer_named("RabbitMQ", "3.10.8"), "amqp:released:list").refuses_modified);
    EXPECT_FALSE(with(peer_named("RabbitMQ", "3.13.7"), "amqp:modified:list").refuses_modified);
}

TEST(SourceProfile, OnlyVersionsOfRabbitMqWithTheFaultGetNoDrain)
{
    for (auto const* const version : {"3.10.8", "3.10.17", "3.11.8"})
        EXPECT_TRUE(peer_named("RabbitMQ", version).fails_on_drain) << version;
    for (auto const* const version : {"3.10.18", "3.11.9", "3.13.0", "4.0.0", "3.10.", ""})
        EXPECT_FALSE(peer_named("RabbitMQ", version).fails_on_drain) << version;
}

TEST(SourceProfile, ADrainIsRefusedOnlyForAQueueThatMustBeClassic)
{
    auto const refuses = [](char const* address, terminus_durability durable) {
        client::receiver_options asked;
        asked.source.address = address;
        asked.source.durable = durable;
        return profile_of(asked, asked.source, peer_named("RabbitMQ", "3.10.8"), {}).refuses_drain;
    };
    for (auto const* const address : {"q", "/queue/q", "/exchange/x/k", "/topic/k"}) {
        EXPECT_TRUE(refuses(address, terminus_durability::none)) << address;
        EXPECT_FALSE(refuses(address, terminus_durability::configuration)) << address;
    }
    EXPECT_FALSE(refuses("/amq/queue/q", terminus_durability::none));
}

/// @returns the number of the promise that the plan breaks, or 0
int broken_promise(return_cause cause, source_profile const& source, returned_message const& m)
{
    using enum return_cause;
    auto const way = plan_return(cause, source, m);
    auto const shares = cause == sharing || cause == requested_sharing;
    if ((cause == sharing && (source.release_can_lose || source.counts_release)
         && way != way_back::keep)
        || (cause == link_end && source.returns_by_detach && way != way_back::leave))
        return 1;
    auto const is_queue = source.kind == source_kind::queue
                          || (source.kind == source_kind::queue_or_stream && !m.stream_offset);
    auto const is_worn = m.has_failed_before || (source.counts_release && !m.is_first_acquirer);
    if (shares && way != way_back::keep
        && (!is_queue || !source.is_shared || m.is_presettled || !m.is_readable || m.has_group
            || is_worn))
        return 2;
    if ((way == way_back::fail) != (cause == failure && source.takes_modified))
        return 3;
    auto const is_stranded =
        (way == way_back::keep && !shares) || (way == way_back::leave && cause != link_end);
    return is_stranded || (way == way_back::reattach && !source.is_shared) ? 4 : 0;
}

TEST(SourceProfile, AReturnKeepsItsPromisesForAllFacts)
{
    for (unsigned bits = 0; bits < 4u << 13; ++bits) {
        auto const bit = [&](unsigned n) { return (bits >> n & 1) != 0; };
        source_profile const source{static_cast<source_kind>(bits >> 13),
                                    bit(0),
                                    bit(1),
                                    bit(2),
                                    bit(3),
                                    bit(4),
                                    bit(5),
                                    bit(6)};
        returned_message m{bit(7), bit(8), bit(9), bit(10), bit(11)};
        if (bit(12))
            m.stream_offset = 0;
        for (auto const cause : causes)
            ASSERT_EQ(broken_promise(cause, source, m), 0)
                << "cause " << static_cast<int>(cause) << ", facts " << bits;
    }
}

TEST(SourceProfile, AnExceptionCountsOnlyIfTheReceiverCannotRetry)
{
    for (unsigned bits = 0; bits < 1u << 7; ++bits) {
        auto const bit = [&](unsigned n) { return (bits >> n & 1) != 0; };
        source_profile const source{
            .counts_release = bit(0), .returns_by_detach = bit(1), .takes_modified = bit(2)};
        EXPECT_EQ(plan_retry({}, source), way_back::keep);
        failing_receiver const link{bit(3), bit(4), bit(5), bit(6)};
        auto const way = plan_retry(link, source);
        if (link.is_ending) {
            EXPECT_TRUE(way == way_back::release || way == way_back::leave) << bits;
        } else if (link.is_streamed) {
            EXPECT_TRUE(way == way_back::release || way == way_back::fail) << bits;
        }
    }
}

TEST(SourceProfile, AFingerprintIgnoresOnlyWhatARedeliveryChanges)
{
    message m{"x"};
    m.properties.group_id = "g";
    auto const first = encoded(m);
    m.header.delivery_count = 1;
    m.message_annotations[symbol{"x-stream-offset"}] = 3;
    EXPECT_EQ(fingerprint_of(first, false), fingerprint_of(encoded(m), false));
    EXPECT_NE(fingerprint_of(first, true), fingerprint_of(encoded(m), true));
    m.application_properties["k"] = 1;
    EXPECT_NE(fingerprint_of(first, false), fingerprint_of(encoded(m), false));

    auto const facts = read_returned(encoded(m), false);
    EXPECT_TRUE(facts.has_group && facts.has_failed_before && facts.stream_offset == 3);
    auto const truncated = [&](std::uint32_t count) {
        m.header.delivery_count = count;
        auto cut = encoded(m);
        cut.pop_back();
        return cut;
    };
    EXPECT_FALSE(read_returned(truncated(1), false).is_readable);
    EXPECT_EQ(fingerprint_of(truncated(1), false), fingerprint_of(truncated(2), false));
}

}  // namespace
}  // namespace sluice::client::detail::source_profile_test

// The changes that `sluice move` makes to a message, and what it takes for the same message.
#include "client/state/returned_messages.hpp"
#include "tools/move/message_edits.hpp"

#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

#include <algorithm>

namespace sluice::tools::message_edits_test {
namespace {

message order()
{
    message m{"tea"};
    m.header.durable = true;
    m.message_annotations["x-origin"] = "shop";
    m.properties.message_id = "order-1";
    m.application_properties["id"] = "old";
    m.application_properties["n"] = 5;
    return m;
}

message redelivered()
{
    auto m = order();
    m.header.delivery_count = 10;
    m.message_annotations["x-delivery-count"] = 10;
    return m;
}

TEST(MoveEdits, ResettingTheDeliveryCountChangesNothingElse)
{
    auto const whole = encoded(redelivered());
    message_view view;
    ASSERT_FALSE(decode(bytes_view{whole}, view));
    auto content = whole;
    last_hop_filter{{}, {.delivery_counts = false}}.apply(content, whole, view);
    reset_delivery_count(content);
    message edited;
    ASSERT_FALSE(decode(content, edited));
    EXPECT_EQ(encoded(edited), encoded(order()));
    content = encoded(message{"no header"});
    reset_delivery_count(content);
    EXPECT_EQ(content, encoded(message{"no header"}));
}

TEST(MoveEdits, RemovingTheExpiryChangesNothingElse)
{
    auto expired = order();
    expired.header.ttl = 0;
    expired.properties.absolute_expiry_time = timestamp{1000};
    auto content = encoded(expired);
    remove_expiry(content);
    message edited;
    ASSERT_FALSE(decode(content, edited));
    EXPECT_EQ(encoded(edited), encoded(order()));
}

TEST(MoveEdits, RemovingTheExpiryKeepsInvalidText)
{
    auto expired = order();
    expired.message_annotations["x-origin"] = "~";
    expired.properties.subject = "~";
    expired.properties.absolute_expiry_time = timestamp{1000};
    auto content = encoded(expired);
    std::ranges::replace(content, std::byte{'~'}, std::byte{0xff});
    remove_expiry(content);
    std::ranges::replace(content, std::byte{0xff}, std::byte{'~'});
    message edited;
    ASSERT_FALSE(decode(content, edited));
    expired.properties.absolute_expiry_time.reset();
    EXPECT_EQ(encoded(edited), encoded(expired));
}

TEST(MoveEdits, OnlyAnExistingPropertyIsReplaced)
{
    std::string const text(300, 'x');
    auto expected = order();
    auto content = encoded(expected);
    replace_property(content, "id", text);
    replace_property(content, "missing", text);
    expected.application_properties["id"] = text;
    EXPECT_EQ(content, encoded(expected));
}

/// The message after a move, which a restore must equal.
message after_hop(message m, std::string const& product = "", bool keeps_duplicate_id = false)
{
    client::remote_open target;
    target.product = product;
    last_hop_filter const filter{target, {.duplicate_id = keeps_duplicate_id}};
    auto const whole = encoded(m);
    message_view view;
    EXPECT_FALSE(decode(bytes_view{whole}, view));
    auto front = whole;
    filter.apply(front, whole, view);
    message moved;
    EXPECT_FALSE(decode(bytes_view{front}, moved));
    filter.apply(m, true);
    EXPECT_EQ(encoded(m), encoded(moved));
    return moved;
}

message routed()
{
    auto m = order();
    for (auto const* const name : {"x-cc", "x-opt-delivery-delay", "x-opt-delivery-repeat"})
        m.message_annotations[name] = 1;
    for (auto const* const name : {"AMQ_SCHEDULED_CRON", "_AMQ_DUPL_ID"})
        m.application_properties[name] = "1";
    return m;
}

TEST(MoveEdits, WhatActedOnTheLastHopIsRemovedAndNothingElse)
{
    EXPECT_EQ(encoded(after_hop(routed())), encoded(order()));
    EXPECT_EQ(encoded(after_hop(redelivered())), encoded(redelivered()));
    EXPECT_TRUE(after_hop(routed(), "", true).application_properties.contains("_AMQ_DUPL_ID"));
}

TEST(MoveEdits, AWrittenMessageKeepsItsRouteAndSchedule)
{
    auto m = routed();
    last_hop_filter{}.apply(m, false);
    EXPECT_EQ(encoded(m), encoded(routed()));
}

TEST(MoveEdits, TheKindOfTheDestinationStaysForJmsExceptOnArtemis)
{
    auto m = order();
    m.message_annotations["x-opt-jms-dest"] = std::int8_t{1};
    EXPECT_EQ(encoded(after_hop(m)), encoded(m));
    EXPECT_EQ(encoded(after_hop(m, "apache-activemq-artemis")), encoded(order()));
}

TEST(MoveEdits, OnlyADeliveryTimeThatHasPassedIsRemoved)
{
    constexpr std::int64_t far = 400'000'000'000'000;
    for (auto const* const name : {"x-opt-delivery-time", "x-opt-scheduled-enqueue-time"}) {
        auto m = order();
        for (auto const& time : {value{1000}, value{timestamp{1000}}}) {
            m.message_annotations[name] = time;
            EXPECT_EQ(encoded(after_hop(m)), encoded(order()));
        }
        for (auto const& time : {value{far}, value{timestamp{far}}}) {
            m.message_annotations[name] = time;
            EXPECT_EQ(encoded(after_hop(m)), encoded(m));
        }
    }
}

TEST(MoveEdits, AMalformedMessageIsNotChangedOrTrusted)
{
    auto content = encoded(order());
    EXPECT_FALSE(may_have_property(content, "missing"));
    content.pop_back();
    EXPECT_TRUE(may_have_property(content, "missing"));
    EXPECT_THROW(replace_property(content, "id", "new"), std::invalid_argument);
    content.resize(3);
    EXPECT_THROW(remove_expiry(content), std::invalid_argument);
}

TEST(MoveEdits, ARedeliveryHasTheSameFingerprint)
{
    using client::detail::fingerprint_of;
    auto other = order();
    other.properties.message_id = "order-2";
    auto const first = encoded(order());
    EXPECT_EQ(fingerprint_of(first, false), fingerprint_of(encoded(redelivered()), false));
    EXPECT_NE(fingerprint_of(first, true), fingerprint_of(encoded(redelivered()), true));
    EXPECT_NE(fingerprint_of(first, false), fingerprint_of(encoded(other), false));
}

}  // namespace
}  // namespace sluice::tools::message_edits_test

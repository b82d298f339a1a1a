// The changes that `sluice move` makes to a message, and what it takes for the same message.
#include "client/state/returned_messages.hpp"
#include "tools/common/delivery_time_trial.hpp"
#include "tools/move/message_edits.hpp"

#include <sluice/codec/message.hpp>

#include <gtest/gtest.h>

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
    auto content = encoded(redelivered());
    reset_delivery_count(content);
    EXPECT_EQ(content, encoded(order()));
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
    EXPECT_EQ(content, encoded(order()));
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

TEST(MoveEdits, RemovingAnAnnotationChangesNothingElse)
{
    auto m = order();
    m.message_annotations["x-cc"] = "audit";
    auto const content = encoded(m);
    message_view view;
    ASSERT_FALSE(decode(bytes_view{content}, view));
    auto const edited = without_annotation(content, view, "x-cc");
    message result;
    ASSERT_FALSE(decode(bytes_view{edited}, result));
    EXPECT_EQ(encoded(result), encoded(order()));
}

TEST(MoveEdits, OnlyADeliveryTimeThatHasPassedIsRemoved)
{
    auto const edited = [](value time, value not_before = {}) -> std::optional<message> {
        auto m = order();
        m.message_annotations["x-opt-delivery-time"] = std::move(time);
        if (!not_before.is_null())
            m.message_annotations["x-qpid-not-valid-before"] = std::move(not_before);
        auto const content = without_passed_delivery_time(encoded(m), timestamp{1000});
        if (!content || decode(bytes_view{*content}, m))
            return std::nullopt;
        return m;
    };
    EXPECT_EQ(encoded(edited(1000).value()), encoded(order()));
    EXPECT_EQ(encoded(edited(std::int64_t{1}, 999u).value()), encoded(order()));
    for (auto const& time : {value{1001}, value{0}, value{timestamp{1}}, value{"1"}})
        EXPECT_FALSE(edited(time)) << to_string(time);
    EXPECT_FALSE(edited(1, 1001));
}

TEST(MoveEdits, ADeliveryTimeIsRemovedOnlyAfterTheTargetHasRefusedOne)
{
    using step = delivery_time_trial::step;
    using result = delivery_time_trial::result;
    for (unsigned answers = 0; answers < 3 * 3 * 3 * 3; ++answers) {
        delivery_time_trial trial{true};
        auto known = result::failed;
        for (unsigned rest = answers, n = 0; n < 4; ++n, rest /= 3) {
            auto const next = trial.on_passed_time();
            EXPECT_EQ(next == step::remove_time, known == result::refused_time);
            EXPECT_EQ(next == step::try_unchanged, known == result::failed);
            ASSERT_EQ(trial.is_running(), next == step::try_unchanged);
            if (trial.is_running()) {
                known = static_cast<result>(rest % 3);
                EXPECT_EQ(trial.on_result(known), known == result::refused_time);
            }
        }
    }
    EXPECT_EQ(delivery_time_trial{false}.on_passed_time(), step::send);
}

TEST(MoveEdits, AMalformedMessageIsNotChangedOrTrusted)
{
    auto content = encoded(order());
    EXPECT_FALSE(may_have_property(content, "missing"));
    content.pop_back();
    EXPECT_TRUE(may_have_property(content, "missing"));
    EXPECT_THROW(reset_delivery_count(content), std::invalid_argument);
    EXPECT_THROW(replace_property(content, "id", "new"), std::invalid_argument);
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

// Where a receiver with a RabbitMQ stream offset continues after a reconnect.
#include "support/scripted_broker.hpp"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

namespace sluice::test::stream_offsets_test {
namespace {

constexpr std::string_view offset_filter = "rabbitmq:stream-offset-spec";

bytes filter_for(value const& offset)
{
    return encoded(value{value_map{
        {symbol{offset_filter},
         described_value{.descriptor = value{symbol{offset_filter}}, .content = offset}}}});
}

class stream_reader : public scripted_broker {
public:
    explicit stream_reader(value const& start, client::receiver_options options = {})
        : scripted_broker{standard, starting_at(start, std::move(options)), recovering()}
    {
    }

    void send_event(std::int64_t offset, bool settled = false)
    {
        message event{"event " + std::to_string(offset)};
        event.message_annotations[symbol{"x-stream-offset"}] = offset;
        deliver(encoded(event), false, settled);
    }
    client::delivery take_event(std::int64_t offset, bool settled = false)
    {
        send_event(offset, settled);
        return from.receive(patience);
    }
    std::string next_text() const
    {
        return std::string{from.receive(patience).message().body_text().value()};
    }
    /// @returns the offset that the receiver asks for, or nothing if that is no number
    std::optional<std::int64_t> reconnect()
    {
        std::optional<std::int64_t> offset;
        cut();
        come_back([&](attach& answer) {
            sluice::source asked;
            auto in = answer.source.encoded;
            ASSERT_FALSE(decode(in, asked));
            value spec;
            in = map_reader{asked.filter}.find(offset_filter).encoded;
            ASSERT_FALSE(decode(in, spec));
            offset = spec.get_if<described_value>()->content.integer();
            answer.unsettled = {};
        });
        return offset;
    }

private:
    static client::receiver_options starting_at(value const& start,
                                                client::receiver_options options)
    {
        options.source.filter = filter_for(start);
        return options;
    }
};

TEST(StreamOffset, IsTheLastEventAfterAReconnectAndThatIsNotDeliveredAgain)
{
    for (auto const presettled : {false, true}) {
        stream_reader reader{"next"};
        reader.take_event(3, presettled).accept();
        reader.take_event(4, presettled).accept();
        reader.synchronise();
        EXPECT_EQ(reader.reconnect(), 4);
        reader.send_event(4, presettled);
        reader.send_event(5, presettled);
        EXPECT_EQ(reader.next_text(), "event 5");
        EXPECT_EQ(reader.from.possible_gaps(), 0u);
    }
}

TEST(StreamOffset, PassesPresettledEventsThatAreStillPrefetched)
{
    stream_reader reader{"next"};
    for (auto const offset : {3, 4}) reader.send_event(offset, true);
    reader.synchronise();
    EXPECT_EQ(reader.reconnect(), 4);
    for (auto const offset : {4, 5}) reader.send_event(offset, true);
    for (auto const* const text : {"event 3", "event 4", "event 5"})
        EXPECT_EQ(reader.next_text(), text);
}

TEST(StreamOffset, IsTheFirstUnsettledEventAndOnlyUnsettledOnesComeAgain)
{
    stream_reader reader{"next"};
    auto const held = reader.take_event(3);
    reader.take_event(4).accept();
    reader.synchronise();
    EXPECT_EQ(reader.reconnect(), 3);
    for (auto const offset : {3, 4, 5}) reader.send_event(offset);
    EXPECT_EQ(reader.next_text(), "event 3");
    EXPECT_EQ(reader.next_text(), "event 5");
    EXPECT_EQ(reader.from.possible_gaps(), 0u);
}

TEST(StreamOffset, ThatHasExpiredIsAGap)
{
    stream_reader reader{"next"};
    auto const expired = reader.take_event(3);
    auto const held = reader.take_event(4);
    EXPECT_EQ(reader.reconnect(), 3);
    reader.send_event(4);
    EXPECT_EQ(reader.next_text(), "event 4");
    EXPECT_EQ(reader.from.possible_gaps(), 1u);
}

TEST(StreamOffset, ThatIsRelativeIsAGapIfNoEventHasArrived)
{
    for (auto const& [start, gaps] : {std::pair{value{"next"}, 1u}, std::pair{value{"first"}, 0u},
                                      std::pair{value{std::uint64_t{7}}, 0u}}) {
        stream_reader reader{start};
        EXPECT_EQ(reader.reconnect(), start.integer());
        EXPECT_EQ(reader.from.possible_gaps(), gaps) << start;
    }
}

TEST(StreamOffset, ThatTheApplicationSetsAtTheNextEventIsNoGap)
{
    stream_reader reader{"next", {.before_reattach = [](client::terminus& node, auto const&) {
                             node.filter = filter_for(std::uint64_t{4});
                         }}};
    reader.take_event(3).accept();
    reader.synchronise();
    EXPECT_EQ(reader.reconnect(), 4);
    reader.send_event(6);  // Offsets ascend, but need not be consecutive.
    EXPECT_EQ(reader.next_text(), "event 6");
    EXPECT_EQ(reader.from.possible_gaps(), 0u);
}

TEST(StreamOffset, ThatIsMissingOrUnreadableCostsNoMessage)
{
    stream_reader reader{"next"};
    reader.take_event(3).accept();
    reader.synchronise();
    reader.reconnect();
    for (auto const& content : {data_message("no offset"), octets("no message")}) {
        reader.deliver(content);
        EXPECT_EQ(text_of(reader.from.receive(scripted_broker::patience).body()), text_of(content));
    }
}

TEST(StreamOffset, IsNotTrackedForStreamedDeliveries)
{
    stream_reader reader{"first", {.streamed = true}};
    reader.take_event(3).accept();
    reader.synchronise();
    EXPECT_EQ(reader.reconnect(), std::nullopt);
    EXPECT_TRUE(reader.take_event(3));
}

}  // namespace
}  // namespace sluice::test::stream_offsets_test

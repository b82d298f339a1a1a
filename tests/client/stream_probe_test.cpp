// What a receiver makes of RabbitMQ's answer to the question whether its queue is a stream.
#include "client/driver/receiving/give_back.hpp"
#include "support/eventually.hpp"
#include "support/scripted_broker.hpp"

#include <sluice/codec/value.hpp>

#include <boost/asio/use_future.hpp>
#include <gtest/gtest.h>

#include <future>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace sluice::test::stream_probe_test {
namespace {

using client::detail::return_facts_of;

bytes product()
{
    return encoded(value{value_map{{symbol{"product"}, "RabbitMQ"}, {symbol{"version"}, "4.2.0"}}});
}

bytes with_value(value const& body)
{
    message response;
    response.body = body;
    return encoded(response);
}

bytes queue_of_type(std::string_view type) { return with_value(value{value_map{{"type", type}}}); }

/// RabbitMQ 4 with its management node, and one receiver.
class rabbit : public client_rig {
public:
    explicit rabbit(client::connection_options const& connecting,
                    client::receiver_options const& options = with_credit(5))
        : client_rig{from_zero(), connecting, {.container_id = "peer", .properties = {product()}}},
          opening_{session.async_open_receiver("/queues/q", options, asio::use_future)}
    {
    }

    void await_request()
    {
        for (auto const before = requests; requests == before;) read_frame();
    }
    void await_session_end()
    {
        while (read_frame() != descriptor_of<end>) {}
    }
    void respond(bytes_view response)
    {
        while (!receivers_.contains(asked_on_)) read_frame();
        deliver(asked_on_, response, true);
    }
    /// Opens the receiver, and gives it a message, which has offset 41 unless it is `plain`.
    client::delivery take_event(bool plain = false)
    {
        while (!queue_on_ || !receivers_.contains(*queue_on_)) read_frame();
        from_ = get(opening_);
        message event{"event"};
        if (!plain)
            event.message_annotations[symbol{"x-stream-offset"}] = std::int64_t{41};
        deliver(*queue_on_, encoded(event), false);
        return from_.receive(milliseconds{20'000});
    }
    /// Answers frames until the open has a result.
    error_code result_of_open()
    {
        while (opening_.wait_for(milliseconds{1}) != std::future_status::ready)
            while (peer.available() > 0) read_frame();
        return error_of(std::move(opening_));
    }
    void cut()
    {
        peer.reset();
        peer.open_connection({.container_id = "peer", .properties = {product()}});
        receivers_.clear();
        queue_on_.reset();
    }
    /// The offset at which the receiver continues after a reconnect, if it names one.
    std::optional<std::int64_t> offset_after_reconnect()
    {
        take_event().accept();
        while (read_frame() != descriptor_of<disposition>) {}
        cut();
        while (!queue_on_) read_frame();
        return offset_;
    }

    int requests = 0;
    bool refuses_management = false;

private:
    static constexpr std::uint32_t window = 2048;

    template <class T>
    static T decoded(bytes_view in)
    {
        T out;
        EXPECT_FALSE(decode(in, out));
        return out;
    }
    /// Each session gets one delivery at most.
    void deliver(std::uint16_t channel, bytes_view payload, bool settled)
    {
        bytes const tag{std::byte{1}};
        peer.send(transfer{.handle = receivers_.at(channel),
                           .delivery_id = delivery_number{0},
                           .delivery_tag = tag,
                           .message_format = 0,
                           .settled = settled},
                  channel, payload);
    }
    std::uint64_t read_frame()
    {
        auto const next = peer.next();
        auto const channel = next.header.channel;
        switch (next.descriptor()) {
        case descriptor_of<begin>:
            first_transfers_[channel] = decoded<begin>(next.octets).next_outgoing_id;
            receivers_.erase(channel);
            peer.send(begin{.remote_channel = channel,
                            .incoming_window = window,
                            .outgoing_window = window},
                      channel);
            break;
        case descriptor_of<end>: peer.send(end{}, channel); break;
        case descriptor_of<attach>: on_attach(decoded<attach>(next.octets), channel); break;
        case descriptor_of<flow>:
            if (auto const theirs = decoded<flow>(next.octets);
                theirs.handle && theirs.link_credit > 0u)
                receivers_[channel] = *theirs.handle;
            break;
        case descriptor_of<transfer>:
            ++requests;
            asked_on_ = channel;
            break;
        case descriptor_of<detach>:
            if (auto const theirs = decoded<detach>(next.octets); !refuses_management)
                peer.send(detach{.handle = theirs.handle, .closed = theirs.closed}, channel);
            break;
        default: break;
        }
        return next.descriptor();
    }
    void on_attach(attach answer, std::uint16_t channel)
    {
        auto const asked = decoded<source>(answer.source.encoded);
        auto const is_management = as_text(asked.address) == "/management";
        auto const is_sender = answer.role == role::sender;
        auto const count = answer.initial_delivery_count;
        answer.role = is_sender ? role::receiver : role::sender;
        answer.initial_delivery_count = sequence_number{0};
        answer.unsettled = {};
        if (is_management && refuses_management) {
            answer.source = answer.target = {};
            peer.send(answer, channel);
            peer.send(detach{.handle = answer.handle,
                             .closed = true,
                             .error = error_view{.condition = symbol{"amqp:unauthorized-access"}}},
                      channel);
            return;
        }
        peer.send(answer, channel);
        if (is_sender)
            peer.send(flow{.next_incoming_id = first_transfers_.at(channel),
                           .incoming_window = window,
                           .outgoing_window = window,
                           .handle = answer.handle,
                           .delivery_count = count,
                           .link_credit = 1},
                      channel);
        if (is_management)
            return;
        queue_on_ = channel;
        offset_.reset();
        if (auto const spec = map_reader{asked.filter}.find("rabbitmq:stream-offset-spec");
            !is_null(spec))
            offset_ = decoded<value>(spec.encoded).get_if<described_value>()->content.integer();
    }

    std::future<client::receiver> opening_;
    client::receiver from_;
    std::map<std::uint16_t, transfer_id> first_transfers_;  // by channel
    std::map<std::uint16_t, handle> receivers_;             // with credit, by channel
    std::uint16_t asked_on_ = 0;
    std::optional<std::uint16_t> queue_on_;
    std::optional<std::int64_t> offset_;
};

TEST(StreamProbe, LetsTheReceiverOfAStreamResumeAtItsLastMessage)
{
    rabbit broker{recovering()};
    broker.await_request();
    broker.respond(queue_of_type("stream"));
    EXPECT_EQ(broker.offset_after_reconnect(), 41);
}

// A message keeps its offset when it is forwarded from a stream to a queue.
TEST(StreamProbe, AddsNoOffsetForAnyOtherAnswer)
{
    for (auto const& response :
         {queue_of_type("quorum"), with_value(value{value_map{{"name", "stream"}}}),
          with_value(value{"stream"}), data_message("stream")}) {
        rabbit broker{recovering()};
        broker.await_request();
        broker.respond(response);
        EXPECT_EQ(broker.offset_after_reconnect(), std::nullopt);
    }
}

TEST(StreamProbe, IsRepeatedIfTheConnectionIsLostBeforeTheAnswer)
{
    rabbit broker{recovering()};
    broker.await_request();
    broker.cut();
    broker.await_request();
    broker.respond(queue_of_type("stream"));
    EXPECT_EQ(broker.offset_after_reconnect(), 41);
}

TEST(StreamProbe, DoesNotPreventTheOpenIfTheManagementNodeIsRefused)
{
    rabbit broker{recovering()};
    broker.refuses_management = true;
    EXPECT_EQ(broker.offset_after_reconnect(), std::nullopt);
    EXPECT_EQ(broker.requests, 0);
}

TEST(StreamProbe, AllowsABrowserOnlyOnAStream)
{
    auto browsing = with_credit(5);
    browsing.source.distribution_mode = "copy";
    for (std::string_view const type : {"stream", "quorum"}) {
        rabbit broker{strict(), browsing};
        broker.await_request();
        broker.respond(queue_of_type(type));
        EXPECT_EQ(broker.result_of_open() == error_code{}, type == "stream") << type;
    }
}

TEST(MessageWithoutAnOffset, ComesAgainFromAQueueOfUnknownType)
{
    rabbit broker{strict()};
    EXPECT_TRUE(return_facts_of(broker.take_event(true)).comes_again());
}

TEST(MessageWithAnOffset, CountsAsPartOfAStreamIfTheManagementNodeIsRefused)
{
    rabbit broker{strict()};
    broker.refuses_management = true;
    auto const d = broker.take_event();
    EXPECT_FALSE(return_facts_of(d).comes_again());
    broker.await_session_end();
    EXPECT_FALSE(return_facts_of(d).comes_again());
}

TEST(MessageWithAnOffset, CountsAsPartOfAStreamUntilRabbitMqNamesAQueue)
{
    rabbit broker{strict()};
    auto const d = broker.take_event();
    EXPECT_FALSE(return_facts_of(d).comes_again());
    broker.await_request();
    EXPECT_FALSE(return_facts_of(d).comes_again());
    broker.respond(queue_of_type("quorum"));
    EXPECT_TRUE(eventually([&] { return return_facts_of(d).comes_again(); }));
}

TEST(MessageWithAnOffset, DoesNotComeAgainIfRabbitMqNamesAStream)
{
    rabbit broker{strict()};
    auto const d = broker.take_event();
    EXPECT_FALSE(return_facts_of(d).comes_again());
    broker.await_request();
    broker.respond(queue_of_type("stream"));
    EXPECT_TRUE(eventually(
        [&] { return return_facts_of(d).source.kind == client::detail::source_kind::log; }));
    EXPECT_FALSE(return_facts_of(d).comes_again());
}

}  // namespace
}  // namespace sluice::test::stream_probe_test

// A scripted peer with a broker's name. It answers the routine frames, and records the outcomes,
// drains, discharges and detaches that it gets.
#pragma once

#include "support/recovery_rig.hpp"

#include <sluice/codec/value.hpp>

#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace sluice::test {

/// The client's first link must be its only receiver. All members run on the test's thread.
class scripted_broker : public client_rig {
public:
    static constexpr std::string_view standard = "a standard broker";
    static constexpr std::string_view artemis = "apache-activemq-artemis";
    static constexpr std::string_view classic = "ActiveMQ";
    static constexpr std::string_view broker_j = "Apache Qpid Broker-J Core";
    static constexpr std::string_view old_rabbitmq = "RabbitMQ";  ///< 3.10.8

    explicit scripted_broker(std::string_view product, client::receiver_options const& options = {},
                             client::connection_options const& connecting = strict())
        : client_rig{from_zero(),
                     connecting,
                     {.container_id = "peer", .properties = {properties_of(product)}}},
          from{receiver(options)},
          product_{product}
    {
        synchronise();
    }

    /// Returns once each side has handled all that the other has done.
    void synchronise()
    {
        // Sessions take turns to write, so the first end can overtake a reaction to the peer.
        for (int i = 0; i < 2; ++i) {
            auto beginning = connection.async_begin(asio::use_future);
            read_until(descriptor_of<begin>);
            auto ending = get(beginning).async_end(asio::use_future);
            read_until(descriptor_of<end>);
            get(ending);
        }
    }
    /// What has been recorded since the last call, such as "0 accepted in transaction, commit".
    std::string seen()
    {
        synchronise();
        return take_record();
    }
    /// As seen(), but up to this entry.
    std::string seen_until(std::string_view entry)
    {
        while (std::ranges::count(record_, entry) == 0) read_frame();
        return take_record();
    }
    /// The receiver's credit, as its latest flow leaves it.
    std::uint32_t credit()
    {
        synchronise();
        return limit_ - std::min(limit_, delivered_);
    }

    void await_credit()
    {
        while (limit_ <= delivered_) read_frame();
    }
    /// Returns the unused credit.
    void answer_drain()
    {
        delivered_ = limit_;
        send_flow(handle{0}, delivered_, 0, true);
    }

    // ---- deliveries to the client

    /// Sends the first frame of a delivery, which is its last unless `more` is set.
    void deliver(bytes_view payload, bool more = false, bool settled = false)
    {
        ++frames_sent_;
        ++delivered_;
        peer.deliver(next_id_++, payload, settled, {}, more);
    }
    void send_transfer(transfer const& performative, bytes_view payload = {})
    {
        ++frames_sent_;
        peer.send(performative, 0, payload);
    }
    /// Sends a first frame, to which it adds the delivery-id and the message format.
    void start_delivery(transfer performative, bytes_view payload = {})
    {
        ++delivered_;
        performative.delivery_id = delivery_number{next_id_++};
        performative.message_format = 0;
        send_transfer(performative, payload);
    }
    client::delivery receive()
    {
        deliver(data_message("job"));
        return from.receive(patience);
    }
    /// A streamed delivery of which only `text` has arrived.
    client::delivery receive_start(std::string_view text = "start")
    {
        deliver(octets(text), true);
        return from.receive(patience);
    }
    void settle(client::delivery const& d, delivery_state const& state)
    {
        peer.send(disposition{
            .role = role::sender, .first = d.id(), .settled = true, .state = {encoded(state)}});
    }
    /// Returns once the client has answered.
    void detach_receiver(std::string_view condition = "amqp:internal-error")
    {
        is_detaching_ = true;
        peer.send(detach{.closed = true, .error = error_view{.condition = symbol{condition}}});
        while (is_detaching_) read_frame();
    }

    // ---- transactions

    client::transaction begin_transaction()
    {
        auto beginning = session.async_begin_transaction(asio::use_future);
        for (auto const before = declared_; declared_ == before;) read_frame();
        return get(beginning);
    }
    /// Sends a message in `in`. It has no outcome until answer_send().
    void post(client::transaction const& in)
    {
        auto opening = session.async_open_sender(client::queue_address("out"), asio::use_future);
        read_until(descriptor_of<attach>);
        senders_.push_back(get(opening));
        senders_.back().async_send("result", in.posting(),
                                   [](error_code, client::outcome const&) {});
        read_until(descriptor_of<transfer>);
    }
    void answer_send(client::transaction const& in, delivery_state const& outcome)
    {
        peer.settle(send_, send_, in.state(encoded(outcome)));
    }
    void answer_discharge(delivery_state const& outcome = accepted{})
    {
        peer.settle(discharge_, discharge_, encoded(outcome));
    }

    // ---- recovery

    /// Cuts the connection. The client has noticed when this returns, and awaits come_back().
    void cut()
    {
        peer.reset();
        peer.open_connection({.container_id = "peer", .properties = {properties_of(product_)}});
        frames_sent_ = frames_read_ = next_id_ = delivered_ = limit_ = 0;
    }
    /// Answers the receiver's attach with its own source and unsettled map, unless `amend` changes
    /// them.
    void come_back(std::function<void(attach&)> const& amend = [](attach&) {})
    {
        peer.begin_session();
        auto const theirs = peer.expect<attach>();
        auto answer = theirs.value;
        answer.role = role::sender;
        answer.initial_delivery_count = sequence_number{0};
        amend(answer);
        peer.send(answer);
        synchronise();
    }
    void resume(client::delivery const& d, bool settled = false, bytes_view state = {})
    {
        start_delivery(
            {.delivery_tag = d.tag(), .settled = settled, .state = {state}, .resume = true});
    }

    static constexpr milliseconds patience{20'000};
    client::receiver from;

private:
    static bytes properties_of(std::string_view product)
    {
        std::string_view const version = product == old_rabbitmq ? "3.10.8" : "10.1.0";
        return encoded(
            value{value_map{{symbol{"product"}, product}, {symbol{"version"}, version}}});
    }
    template <class T>
    static T decoded(bytes_view& in)
    {
        T out;
        EXPECT_FALSE(decode(in, out));
        return out;
    }
    static std::string name_of(raw_value state)
    {
        delivery_state known;
        if (is_null(state) || decode(state, known))
            return "no outcome";
        if (auto const* const posted = std::get_if<transactional_state>(&known))
            return name_of(posted->outcome) + " in transaction";
        if (auto const* const change = std::get_if<modified>(&known))
            return change->delivery_failed == true ? "failed" : "modified";
        if (std::holds_alternative<accepted>(known))
            return "accepted";
        if (std::holds_alternative<rejected>(known))
            return "rejected";
        return std::holds_alternative<released>(known) ? "released" : "another state";
    }

    std::string take_record()
    {
        std::string text;
        for (auto const& entry : std::exchange(record_, {}))
            text += (text.empty() ? "" : ", ") + entry;
        return text;
    }
    void read_until(std::uint64_t descriptor)
    {
        while (read_frame() != descriptor) {}
    }
    std::uint64_t read_frame()
    {
        auto const next = peer.next();
        auto const channel = next.header.channel;
        bytes_view in{next.octets};
        switch (next.descriptor()) {
        case descriptor_of<begin>:
            peer.send(begin{.remote_channel = channel,
                            .incoming_window = window,
                            .outgoing_window = window},
                      channel);
            break;
        case descriptor_of<end>: peer.send(end{}, channel); break;
        case descriptor_of<attach>: on_attach(decoded<attach>(in)); break;
        case descriptor_of<flow>: on_flow(decoded<flow>(in)); break;
        case descriptor_of<disposition>: on_disposition(decoded<disposition>(in)); break;
        case descriptor_of<detach>: on_detach(decoded<detach>(in)); break;
        case descriptor_of<transfer>: on_transfer(in); break;
        default: break;
        }
        return next.descriptor();
    }
    void send_flow(handle link, std::uint32_t count, std::uint32_t link_credit, bool drain = false)
    {
        peer.send(flow{.next_incoming_id = transfer_id{frames_read_},
                       .incoming_window = window,
                       .next_outgoing_id = transfer_id{frames_sent_},
                       .outgoing_window = window,
                       .handle = link,
                       .delivery_count = sequence_number{count},
                       .link_credit = link_credit,
                       .drain = drain});
    }
    /// @pre the client attaches a sender
    void on_attach(attach answer)
    {
        answer.role = role::receiver;
        peer.send(answer);
        send_flow(answer.handle, answer.initial_delivery_count.value().value(), 100);
    }
    void on_flow(flow const& theirs)
    {
        if (theirs.handle != handle{0} || is_detaching_)
            return;
        limit_ = theirs.delivery_count.value().value() + theirs.link_credit.value();
        if (theirs.drain)
            record_.emplace_back("drain");
        else if (theirs.echo)
            send_flow(handle{0}, delivered_, limit_ - std::min(limit_, delivered_));
    }
    void on_disposition(disposition const& theirs)
    {
        if (theirs.role != role::receiver)
            return;
        for (auto id = theirs.first.value(); id <= theirs.last.value_or(theirs.first).value(); ++id)
            record_.push_back(std::to_string(id) + " " + name_of(theirs.state));
    }
    void on_detach(detach const& theirs)
    {
        auto const is_receiver = theirs.handle == handle{0};
        if (is_receiver && std::exchange(is_detaching_, false))
            return;
        if (is_receiver)
            record_.emplace_back("detach");
        peer.send(detach{.handle = theirs.handle, .closed = theirs.closed});
    }
    void on_transfer(bytes_view in)
    {
        ++frames_read_;
        auto const id = decoded<transfer>(in).delivery_id.value().value();
        message_view content;
        ASSERT_FALSE(decode(in, content));
        auto body = content.value().encoded;
        auto const request = body.empty() ? 0 : peek_descriptor(body);
        if (request == descriptor_of<declare>) {
            bytes const name{static_cast<std::byte>(++declared_)};
            peer.settle(id, id, encoded(delivery_state{declared{.txn_id = name}}));
        } else if (request == descriptor_of<discharge>) {
            discharge_ = id;
            record_.emplace_back(decoded<discharge>(body).fail == true ? "rollback" : "commit");
        } else {
            send_ = id;
        }
    }

    static constexpr std::uint32_t window = 2048;
    std::string_view const product_;
    std::vector<std::string> record_;
    std::vector<client::sender> senders_;
    std::uint32_t frames_sent_ = 0;
    std::uint32_t frames_read_ = 0;
    std::uint32_t next_id_ = 0;
    std::uint32_t delivered_ = 0;  // the delivery count
    std::uint32_t limit_ = 0;      // the delivery count at which the receiver's credit ends
    std::uint32_t declared_ = 0;
    std::uint32_t send_ = 0;  // the ids of the latest send and discharge
    std::uint32_t discharge_ = 0;
    bool is_detaching_ = false;
};

/// The error of a call that has `use_future` as its token.
template <class T>
error_code error_of(std::future<T> call)
{
    try {
        get(call);
        return {};
    } catch (boost::system::system_error const& e) {
        return e.code();
    }
}

}  // namespace sluice::test

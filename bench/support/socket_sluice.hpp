// The socket benchmark's two sides on Sluice's client and listener.
#pragma once

#include "loopback.hpp"
#include "order_message.hpp"
#include "socket_work.hpp"

#include <sluice/client/client.hpp>
#include <sluice/client/observer.hpp>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <future>
#include <memory>
#include <mutex>
#include <tuple>

namespace sluice::bench {

/// The application's event loop in direct mode. The main thread only sets up and waits.
struct direct_loop {
    ~direct_loop() { io.stop(); }

    boost::asio::io_context io{1};
    std::jthread thread{[this] {
        auto const work = boost::asio::make_work_guard(io);
        io.run();
    }};
};

inline client::container_options sluice_options(socket_work const& w)
{
    client::container_options o;
    if (w.direct) {
        static direct_loop loop;
        o.io_executor = loop.io.get_executor();
    }
    if (w.observed)
        o.observer = std::make_shared<client::observer>();
    return o;
}

inline client::listener sluice_listen(client::container& container, socket_work const& w,
                                      client::server_handlers const& handlers)
{
    client::listener_options options;
    options.websocket = w.websocket;
    if (!w.tls.empty())
        options.tls = {.cert_file = w.tls + "/cert.pem", .key_file = w.tls + "/key.pem"};
    auto listener = container.listen("127.0.0.1", 0, options, handlers);
    say_port(std::to_string(listener.port()));
    return listener;
}

/// Connects to the broker, if there is one, or else to the receiving side.
inline client::connection sluice_connect(client::container& container, socket_work const& w)
{
    client::connection_options options;
    if (w.unsent_max > 0)
        options.unsent_max = w.unsent_max;
    options.always_limit_unsent = w.always_limit;
    if (!w.through.empty())
        return container.connect(socket_broker{w.through}.url(), options);
    std::string const scheme = w.websocket ? "ws" : "amqp";
    if (w.tls.empty())
        return container.connect(scheme + "://127.0.0.1:" + w.port, options);
    options.tls.ca_file = w.tls + "/cert.pem";
    return container.connect(scheme + "s://127.0.0.1:" + w.port, options);
}

/// A durable run has the default options.
inline client::sender_options sluice_sender_options(socket_work const& w)
{
    return w.durable ? client::sender_options{} : client::sender_options{.durable = false};
}

inline message build_plain(socket_work const& w)
{
    message m{bytes(w.size, std::byte{'x'})};
    if (w.durable)
        m.header.durable = true;
    return m;
}

inline message build_order(socket_work const& w)
{
    message m{bytes(w.size, std::byte{'x'})};
    m.properties.message_id = order::id;
    m.properties.subject = order::subject;
    for (auto const& [name, text] : order::texts) m.application_properties[name] = text;
    for (auto const& [name, number] : order::numbers) m.application_properties[name] = number;
    return m;
}

/// Checks a delivery, after decoding it if the work asks for that.
inline void sluice_check(socket_work const& w, client::delivery const& d)
{
    auto size = d.body().size();
    if (w.view) {
        auto const m = d.view();
        size = m.data().size();
        if (map_reader const all{m.application_properties}; w.properties)
            order::check(as_text(all.find("tenant")).value(),
                         as_text(all.find("traceparent")).value(),
                         as_integer(all.find("sequence")).value());
    } else if (w.message) {
        auto m = d.message();
        size = std::get<data_body>(m.body).sections.at(0).size();
        if (auto& all = m.application_properties; w.properties)
            order::check(all["tenant"].text().value(), all["traceparent"].text().value(),
                         all["sequence"].integer().value());
    }
    if (size < w.size)
        throw std::runtime_error{"a message arrived truncated"};
}

inline void sluice_consume(socket_work const& w, client::delivery const& d)
{
    sluice_check(w, d);
    if (!d.settled())
        d.accept();
}

/// Prints the default options that the client is measured with.
inline void sluice_settings(socket_work const&)
{
    client::connection_options const connection;
    print_figures({{"window", engine::session_options{}.incoming_window},
                   {"frame", connection.max_frame_size},
                   {"input", static_cast<double>(connection.input_buffer_size)},
                   {"output", static_cast<double>(connection.output_buffer_size)}});
}

/// Takes bodies as they come, and drops them.
class sluice_body_reader : public std::enable_shared_from_this<sluice_body_reader> {
public:
    sluice_body_reader(client::receiver from, std::function<void(std::size_t)> count)
        : from_{std::move(from)}, count_{std::move(count)}
    {
    }
    void next()
    {
        from_.async_receive(client::no_timeout,
                            [self = shared_from_this()](client::error_code ec, client::delivery d) {
                                if (ec)
                                    return;  // the link is gone
                                self->body_ = std::move(d);
                                self->read();
                            });
    }

private:
    void read()
    {
        body_.async_read_some(
            part_, [self = shared_from_this()](client::error_code ec, std::size_t octets) {
                self->count_(octets);
                if (!ec)
                    return self->read();
                if (ec == boost::asio::error::eof)
                    std::ignore = self->body_.try_accept();  // The sender may have left.
                self->next();
            });
    }

    client::receiver from_;
    client::delivery body_;
    std::function<void(std::size_t)> count_;
    bytes part_ = bytes(socket_work::body_part);
};

/// As sluice_body_reader, with blocking calls, until the link is gone.
inline void sluice_read_bodies(client::receiver const& from,
                               std::function<void(std::size_t)> const& count)
{
    bytes part(socket_work::body_part);
    for (client::delivery body; !from.error();) try {
            body = from.receive();
            while (true) count(body.read_some(part));
        } catch (boost::system::system_error const& e) {
            if (e.code() != boost::asio::error::eof)
                return;
            std::ignore = body.try_accept();
        }
}

template <class Counter>
void sluice_receive_with(socket_work const& w)
{
    basic_socket_meter<Counter> meter{w};
    std::promise<void> all;
    std::mutex mutex;  // several connections ask for links at the same time
    std::vector<client::receiver> receivers;
    auto const handle = [&](client::delivery d) {  // one after the other for each session
        sluice_consume(w, d);
        if (meter.count())
            all.set_value();
    };
    std::jthread blocking_reader;  // joined after the container has ended its link
    client::server_handlers on;
    on.on_link = [&](client::link_request r) {
        auto options = r.receiver_defaults();
        if (w.body && r.target().address == socket_work::body_address) {
            options.streamed = true;
            auto const count = [&meter](std::size_t octets) { meter.streamed(octets); };
            if (w.blocking_reader)
                blocking_reader =
                    std::jthread{sluice_read_bodies, r.accept_receiver(options), count};
            else
                std::make_shared<sluice_body_reader>(r.accept_receiver(options), count)->next();
            return;
        }
        options.credit_window = w.credit;
        options.adaptive_prefetch = w.adaptive;
        auto const from = r.accept_receiver(options);
        from.on_message(handle);
        std::lock_guard const lock{mutex};
        receivers.push_back(from);
    };
    client::container container{sluice_options(w)};
    client::listener listener;
    client::connection connection;
    if (w.through.empty()) {
        listener = sluice_listen(container, w, on);
    } else {
        socket_broker const broker{w.through};
        client::receiver_options options;
        options.credit_window = w.credit;
        connection = sluice_connect(container, w);
        receivers.push_back(connection.open_receiver(broker.address, options));
        receivers.back().on_message(handle);
        say_port("0");
    }
    all.get_future().wait();
    meter.report();
    // The sender goes first: it has outcomes to wait for.
    wait_for_driver();
}

inline void sluice_receive(socket_work const& w)
{
    if (w.connections > 1)
        sluice_receive_with<std::atomic<std::uint64_t>>(w);
    else
        sluice_receive_with<std::uint64_t>(w);
}

/// What is sent on one connection: its completions run one after the other.
struct sluice_lane {
    std::vector<client::sender> links;
    std::uint64_t begun = 0;
    std::int64_t began = 0;  // the send that is under way, if they are serial
};

/// Keeps a window of sends under way on each connection from their completions.
template <class Counter>
class sluice_sending {
public:
    sluice_sending(socket_work const& w, std::vector<sluice_lane> lanes)
        : work_{w}, lanes_{std::move(lanes)}, meter_{w}, body_(w.size, std::byte{'x'})
    {
        message_writer{encoded_}.data(bytes_view{body_});
    }

    void run()
    {
        if (work_.rate > 0)
            return run_paced();
        auto const in_flight = work_.in_flight != 0 ? work_.in_flight : 2 * work_.credit;
        auto const window = work_.serial ? 1 : std::min(in_flight, work_.count / lanes_.size());
        begun_ = window * lanes_.size();
        for (auto& lane : lanes_)
            boost::asio::post(lane.links[0].get_executor(), [this, &lane, window] {
                for (std::uint64_t i = 0; i < window; ++i) send(lane);
            });
        all_.get_future().wait();
        meter_.report();
    }

private:
    /// From this thread, each when it is due; its outcome comes on another.
    void run_paced()
    {
        socket_pace::be_punctual();
        socket_pace const pace{work_};
        auto const& links = lanes_[0].links;
        for (std::uint64_t i = 0; i < work_.count; ++i) {
            pace.wait_for(i);
            links[i % links.size()].async_send(
                client::encoded_message{encoded_},
                [this, due = pace.due_at(i)](client::error_code ec, client::outcome const& o) {
                    if (ec || !o.accepted())
                        return all_.set_exception(std::make_exception_ptr(
                            std::runtime_error{ec ? ec.message() : o.to_string()}));
                    meter_.trip(nanoseconds() - due);
                    if (meter_.count())
                        all_.set_value();
                });
        }
        all_.get_future().wait();
        meter_.report();
    }
    void send(sluice_lane& lane)
    {
        lane.began = work_.serial ? nanoseconds() : 0;
        auto on_outcome = [this, &lane](client::error_code ec, client::outcome const& o) {
            if (ec || (!work_.presettled && !o.accepted()))
                return all_.set_exception(
                    std::make_exception_ptr(std::runtime_error{ec ? ec.message() : o.to_string()}));
            if (work_.serial)
                meter_.trip(nanoseconds() - lane.began);
            if (meter_.count())
                return all_.set_value();
            if (begun_++ < work_.count)
                send(lane);
        };
        auto const& link = lane.links[lane.begun++ % lane.links.size()];
        if (work_.properties)
            link.async_send(build_order(work_), {.settled = work_.presettled},
                            std::move(on_outcome));
        else if (work_.message)
            link.async_send(message_, {.settled = work_.presettled}, std::move(on_outcome));
        else
            link.async_send(client::encoded_message{encoded_}, {.settled = work_.presettled},
                            std::move(on_outcome));
    }

    socket_work const& work_;
    std::vector<sluice_lane> lanes_;
    basic_socket_meter<Counter> meter_;
    bytes body_;
    message message_ = build_plain(work_);
    bytes encoded_;
    Counter begun_{0};
    std::promise<void> all_;
};

/// Bytes of bodies that the client has taken so far.
using body_progress = std::atomic<std::uint64_t>;

/// Without this wait, a short run could end before the thread that writes the bodies has started.
inline void wait_for_bodies(body_progress const& progress)
{
    constexpr std::uint64_t head_start = 1 << 20;  // more than the client's buffer for a body
    while (progress < head_start) std::this_thread::sleep_for(std::chrono::milliseconds{1});
}

/// Streams one large body after the other, until it is stopped.
inline std::jthread sluice_bodies(client::session const& on, std::size_t size,
                                  body_progress& progress)
{
    return std::jthread{
        [link = on.open_sender(socket_work::body_address, {.durable = false}), size,
         &progress](std::stop_token over) {
            bytes const part(socket_work::body_part, std::byte{'x'});
            try {
                while (!over.stop_requested()) {
                    auto const body = link.stream();
                    for (std::size_t n = 0; n < size && !over.stop_requested();) {
                        n += body.write_data(part);
                        progress += part.size();
                    }
                    if (!over.stop_requested())
                        body.finish();
                }
            } catch (boost::system::system_error const&) {
                // The other side has all its messages, and has left.
            }
        }};
}

/// As sluice_bodies(), with whole messages.
inline std::jthread sluice_pipelined_bodies(client::session const& on, std::size_t size,
                                            body_progress& progress)
{
    auto const link = on.open_sender(socket_work::body_address, {.durable = false});
    return std::jthread{[link, size, &progress](std::stop_token const& over) {
        message const body{bytes(size, std::byte{'x'})};
        client::send_pipeline const pipeline{link};
        try {
            for (; !over.stop_requested(); progress += size) pipeline.push(body);
            std::ignore = pipeline.flush();
        } catch (boost::system::system_error const&) {
            // The other side has all its messages, and has left.
        }
    }};
}

/// As sluice_bodies(), from completion handlers, until the connection closes.
class sluice_body_writer : public std::enable_shared_from_this<sluice_body_writer> {
public:
    sluice_body_writer(client::session const& on, std::size_t size, body_progress& progress)
        : link_{on.open_sender(socket_work::body_address, {.durable = false})},
          size_{size},
          progress_{progress}
    {
    }
    void next()
    {
        if (written_ == 0)
            body_ = link_.stream();
        auto again = [self = shared_from_this()](client::error_code ec, auto const&) {
            if (!ec)
                self->next();
        };
        written_ += part_.size();
        progress_ += part_.size();
        if (written_ <= size_)
            return body_.async_write_data(part_, std::move(again));
        written_ = 0;
        body_.async_finish(std::move(again));
    }

private:
    client::sender link_;
    std::size_t const size_;
    body_progress& progress_;
    client::body_stream body_;
    bytes const part_ = bytes(socket_work::body_part, std::byte{'x'});
    std::size_t written_ = 0;
};

inline void sluice_send(socket_work const& w)
{
    static body_progress progress{0};  // In direct mode, its writer can outlive the container.
    client::container container{sluice_options(w)};
    socket_broker const broker{w.through.empty() ? "127.0.0.1:" + w.port : w.through};
    std::vector<client::connection> connections;
    std::vector<sluice_lane> lanes(w.connections);
    std::vector<client::sender> idle;
    std::jthread bodies;
    for (auto& lane : lanes) {
        connections.push_back(sluice_connect(container, w));
        pace_connections(w);
        auto const session = connections.back().begin();
        for (unsigned i = 0; i < w.links; ++i)
            lane.links.push_back(session.open_sender(broker.address, sluice_sender_options(w)));
        for (unsigned i = 0; i < w.idle_links; ++i) idle.push_back(session.open_sender("idle"));
        for (unsigned i = 0; i < w.idle_sessions; ++i)
            idle.push_back(connections.back().begin().open_sender("idle"));
        if (w.body && w.direct)
            std::make_shared<sluice_body_writer>(session, w.body_size(), progress)->next();
        else if (w.body && w.pipelined)
            bodies = sluice_pipelined_bodies(session, w.body_size(), progress);
        else if (w.body)
            bodies = sluice_bodies(session, w.body_size(), progress);
    }
    if (w.body)
        wait_for_bodies(progress);
    if (w.connections > 1)
        sluice_sending<std::atomic<std::uint64_t>>{w, std::move(lanes)}.run();
    else
        sluice_sending<std::uint64_t>{w, std::move(lanes)}.run();
    wait_for_driver();
    bodies = {};
    for (auto const& c : connections) c.close();
}

}  // namespace sluice::bench

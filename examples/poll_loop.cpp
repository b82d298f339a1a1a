// The engine in an event loop of your own: poll(2), one socket, no Boost, no thread. It sends
// messages to a queue, and waits until it has received as many.
//   poll_loop HOST PORT [ADDRESS [COUNT [BODY_SIZE [presettled]]]]
// For a login, set AMQP_USER and AMQP_PASSWORD.
#include <sluice/codec/codec.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/engine/connection.hpp>

namespace engine = sluice::engine;

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <stdexcept>
#include <unordered_map>

namespace {

class descriptor {
public:
    descriptor(char const* host, char const* port)
    {
        addrinfo hints{};
        hints.ai_socktype = SOCK_STREAM;
        addrinfo* found = nullptr;
        if (auto const failed = ::getaddrinfo(host, port, &hints, &found))
            throw std::runtime_error{std::string{host} + ": " + ::gai_strerror(failed)};
        for (auto* a = found; a && fd_ < 0; a = a->ai_next) {
            fd_ = ::socket(a->ai_family, a->ai_socktype | SOCK_CLOEXEC, a->ai_protocol);
            if (fd_ >= 0 && ::connect(fd_, a->ai_addr, a->ai_addrlen) != 0) {
                ::close(fd_);
                fd_ = -1;
            }
        }
        ::freeaddrinfo(found);
        if (fd_ < 0)
            throw std::runtime_error{"cannot connect to " + std::string{host} + ":" + port};
    }
    ~descriptor() { ::close(fd_); }
    descriptor(descriptor const&) = delete;
    descriptor& operator=(descriptor const&) = delete;
    int get() const noexcept { return fd_; }

private:
    int fd_ = -1;
};

struct settings {
    std::string address;
    long count;
    std::size_t body_size;
    bool presettled;
    std::string user;
    std::string password;
};

/// What the program does with the connection: events in, commands out.
class work {
public:
    work(engine::connection& c, settings s) : connection_{c}, settings_{std::move(s)} {}

    /// The first error; empty if there was none.
    std::string const& failure() const noexcept { return failure_; }

    void handle(engine::event const& e)
    {
        using enum engine::event_kind;
        switch (e.kind) {
        case sasl_mechanisms: return log_in();
        case connection_opened: return attach();
        case link_attached: return close_if_done();
        case credit: return send_some();
        case sent:
        case outcome:
        case aborted: return on_result(e);
        case delivery: return receive(*e.incoming);
        case link_detached: return on_end(e.code, e.link->error());
        case session_ended: return on_end(e.code, e.session->error());
        case connection_closed: return on_end(e.code, connection_.error());
        default: return;
        }
    }

private:
    void log_in()
    {
        auto const* const mechanism = settings_.user.empty() ? "ANONYMOUS" : "PLAIN";
        if (std::ranges::count(connection_.sasl_mechanisms(), mechanism) == 0) {
            fail(std::string{"the broker does not offer the login mechanism "} + mechanism);
            return connection_.transport_closed();  // SASL has no close frame.
        }
        auto const response =
            settings_.user.empty() ? "" : '\0' + settings_.user + '\0' + settings_.password;
        check(connection_.sasl_init(mechanism, std::as_bytes(std::span{response})));
    }

    // [attach]
    void attach()
    {
        auto const session = connection_.begin();
        if (!session)
            return;  // The connection has ended already, and connection_closed follows.
        auto const address = sluice::encoded(std::string_view{settings_.address});
        auto const out = (*session)->attach_sender(
            {.name = "out",
             .source = sluice::encoded(sluice::source{}),
             .target = sluice::encoded(sluice::target{.address = {address}})});
        auto const in = (*session)->attach_receiver(
            {.name = "in",
             .source = sluice::encoded(sluice::source{.address = {address}}),
             .target = sluice::encoded(sluice::target{}),
             .credit_window = 100});
        if (!out || !in)
            return check(out ? in.error() : out.error());
        sender_ = *out;  // an engine::sender*
    }
    // [attach]

    // [send]
    std::unordered_map<engine::outgoing_delivery const*, sluice::bytes> payloads_;

    void send_some()
    {
        while (queued_ < settings_.count && sender_ && !sender_->over()
               && sender_->free_credit() > 0 && payloads_.size() < 100) {
            auto payload = sluice::encoded(sluice::message{next_text()});
            auto const delivery = sender_->send(
                engine::payload{payload}, {.settled = settings_.presettled, .notify_sent = true});
            if (!delivery)
                return check(delivery.error());
            payloads_[*delivery] = std::move(payload);  // A move keeps the bytes in place.
            ++queued_;
        }
    }

    void on_result(engine::event const& e)
    {
        if (!e.final)
            return;
        payloads_.erase(e.outgoing);
        if (e.kind == engine::event_kind::aborted)
            return on_end(e.code, e.link->error());
        if (e.kind == engine::event_kind::outcome
            && e.outgoing->outcome() != engine::outcome_kind::accepted)
            return fail("the broker did not accept a message");
        ++sent_;
        send_some();
        close_if_done();
    }
    // [send]

    std::string next_text() const
    {
        auto text = "message " + std::to_string(queued_);
        text.resize(std::max(text.size(), settings_.body_size), '.');
        return text;
    }

    void receive(engine::incoming_delivery& d)
    {
        if (received_ == settings_.count)
            return;  // The broker takes an unsettled message back at the close.
        sluice::message m;
        if (auto const malformed = sluice::decode(d.body(), m))
            return check(malformed);
        if (received_++ == 0)
            std::cout << "first: " << m.body_text().value_or("").substr(0, 60) << '\n';
        d.link().settle(d);  // Accepts it. `d` is gone now.
        close_if_done();
    }

    void close_if_done()
    {
        if (sent_ == settings_.count && received_ == settings_.count)
            connection_.close();
    }

    void on_end(std::error_code code, sluice::amqp_error const& why)
    {
        if (code && code != sluice::error::closed_locally)
            fail(why.empty() ? code.message() : code.message() + ": " + why.to_string());
    }

    void check(std::error_code code)
    {
        if (code)
            fail(code.message());
    }

    void fail(std::string text)
    {
        if (failure_.empty())
            failure_ = std::move(text);
        connection_.close({}, true);  // at once
    }

    engine::connection& connection_;
    settings settings_;
    engine::sender* sender_ = nullptr;
    long queued_ = 0;
    long sent_ = 0;
    long received_ = 0;
    std::string failure_;
};

// [loop]
engine::time_point now()
{
    return std::chrono::duration_cast<std::chrono::milliseconds>(
        std::chrono::steady_clock::now().time_since_epoch());
}

struct socket_io {
    int fd;
    sluice::bytes in = sluice::bytes(65536);
    sluice::bytes out = sluice::bytes(65536);
    sluice::bytes_view unread{};
    sluice::bytes_view unsent{};

    /// Sleeps until the socket is ready, and then sends and reads. False if the connection is lost.
    bool exchange(engine::time_point wake_at)
    {
        auto const events = static_cast<short>(unsent.empty() ? POLLIN : POLLIN | POLLOUT);
        pollfd p{.fd = fd, .events = events, .revents = 0};
        ::poll(&p, 1,
               static_cast<int>(std::clamp<long long>((wake_at - now()).count(), 0, 60'000)));
        if (p.revents & POLLOUT) {  // If this fails, so does recv(), after the peer's last frames.
            auto const n = ::send(fd, unsent.data(), unsent.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
            unsent = unsent.subspan(n > 0 ? static_cast<std::size_t>(n) : 0);
        }
        auto const n = ::recv(fd, in.data(), in.size(), MSG_DONTWAIT);
        unread = {in.data(), n > 0 ? static_cast<std::size_t>(n) : 0};
        return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
    }
};

/// Returns after the event connection_closed.
void run(engine::connection& c, socket_io io, work& w)
{
    for (bool closed = false;;) {
        auto const wake_at = c.tick(now());
        if (engine::event e; c.poll_event(e)) {
            closed = closed || e.kind == engine::event_kind::connection_closed;
            w.handle(e);
        } else if (!io.unread.empty()) {
            io.unread = io.unread.subspan(c.receive(io.unread, now()));
        } else if (io.unsent.empty() && c.wants_write()) {
            if (io.out.size() < c.write_size_min())
                throw std::length_error{"the output buffer is smaller than write_size_min()"};
            io.unsent = {io.out.data(), c.write(io.out, now())};
        } else if (closed) {
            io.exchange(now());  // Sends our close frame, without waiting.
            return;
        } else if (!io.exchange(wake_at)) {
            c.transport_closed();
        }
    }
}
// [loop]

std::string environment(char const* name)
{
    auto const* const text = std::getenv(name);  // NOLINT(concurrency-mt-unsafe): one thread
    return text ? text : "";
}

long number(char const* text)
{
    char* end = nullptr;
    auto const n = std::strtol(text, &end, 10);
    if (n < 0 || end == text || *end != '\0')
        throw std::runtime_error{std::string{"not a count or size: "} + text};
    return n;
}

}  // namespace

int main(int argc, char** argv)
try {
    if (argc < 3 || argc > 7 || (argc == 7 && std::string_view{argv[6]} != "presettled")) {
        std::cerr << "usage: poll_loop HOST PORT [ADDRESS [COUNT [BODY_SIZE [presettled]]]]\n";
        return 2;
    }
    settings const given{.address = argc > 3 ? argv[3] : "q",
                         .count = argc > 4 ? number(argv[4]) : 100,
                         .body_size = static_cast<std::size_t>(argc > 5 ? number(argv[5]) : 0),
                         .presettled = argc > 6,
                         .user = environment("AMQP_USER"),
                         .password = environment("AMQP_PASSWORD")};
    auto const* const host = argv[1];
    descriptor const socket{host, argv[2]};
    engine::connection connection{{.container_id = "poll_loop-" + std::to_string(::getpid()),
                                   .hostname = host,  // the virtual host
                                   .sasl = engine::sasl_mode::required}};
    if (auto const failed = connection.open())
        throw std::system_error{failed};
    work w{connection, given};
    run(connection, {.fd = socket.get()}, w);
    if (!w.failure().empty())
        throw std::runtime_error{w.failure()};
    std::cout << given.count << (given.presettled ? " sent" : " sent, accepted")
              << " and received\n";
} catch (std::exception const& e) {
    std::cerr << "poll_loop: " << e.what() << '\n';
    return 1;
}

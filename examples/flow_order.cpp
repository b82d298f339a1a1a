// Prints the frames of a sender and a receiver that share a session, to show where the engine puts
// a flow and what it carries. The peer is a second engine in memory: flow_order
#include <sluice/audit/checker.hpp>
#include <sluice/codec/codec.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/engine/connection.hpp>
#include <sluice/engine/frame_trace.hpp>

#include <algorithm>
#include <iostream>
#include <stdexcept>

namespace engine = sluice::engine;

namespace {

void check(std::error_code failed)
{
    if (failed)
        throw std::system_error{failed};
}

engine::link_options link_named(std::string name)
{
    return {.name = std::move(name),
            .source = sluice::encoded(sluice::source{}),
            .target = sluice::encoded(sluice::target{})};
}

/// Accepts the client's connection, session and links. Any other event is ignored.
void serve(engine::connection& server, engine::event const& e)
{
    if (e.kind == engine::event_kind::connection_requested) {
        check(server.open());
    } else if (e.kind == engine::event_kind::session_requested) {
        // Like Broker-J, a strict session ends at a stale flow.
        check(e.session->begin({.policy = engine::flow_policy::strict}));
    } else if (e.kind == engine::event_kind::link_requested) {
        auto options = link_named(std::string{e.link->name()});
        options.credit_window = 10;
        check(e.link->attach(std::move(options)));
    } else if (e.code) {
        throw std::system_error{e.code};
    }
}

namespace audit = sluice::audit;

void verify(audit::checker& checker, sluice::bytes_view written, sluice::bytes_view answer)
{
    checker.feed(audit::direction::from_client, written, audit::time_point{});
    checker.feed(audit::direction::from_server, answer, audit::time_point{});
    if (audit::finding found; checker.poll_finding(found))
        throw std::runtime_error{found.text()};
}

struct connected_engines {
    engine::connection client{{.container_id = "flow_order"}};
    engine::connection server{{.listener = true, .max_frame_size = 512}};
    engine::frame_trace trace{""};
    audit::checker checker{};

    /// Passes bytes both ways until neither side has any. Returns the client's frames as text.
    std::string exchange()
    {
        constexpr engine::time_point now{};
        sluice::bytes buffer(65536);
        sluice::bytes answer_buffer(65536);
        std::string frames;
        while (client.wants_write() || server.wants_write()) {
            sluice::bytes_view const written{buffer.data(), client.write(buffer, now)};
            trace.feed(written, frames);
            server.receive(written, now);  // It takes all, because so few events wait.
            for (engine::event e; server.poll_event(e);) serve(server, e);
            sluice::bytes_view const answer{answer_buffer.data(), server.write(answer_buffer, now)};
            verify(checker, written, answer);
            client.receive(answer, now);
            for (engine::event e; client.poll_event(e);) check(e.code);
        }
        return frames;
    }
};

/// A streamed body that grants credit in the middle of each of its frames.
struct interrupting_body final : engine::body_source {
    explicit interrupting_body(engine::receiver& r) : receiver{r} {}

    engine::pull_result pull(std::span<std::byte> into) noexcept override
    {
        receiver.add_credit(10);  // This flow is deferred.
        auto const size = std::min(into.size(), rest.size());
        std::ranges::copy(rest.first(size), into.begin());
        rest = rest.subspan(size);
        return {rest.empty() ? engine::pull_status::end : engine::pull_status::bytes, size};
    }

    engine::receiver& receiver;
    sluice::bytes message = sluice::encoded(sluice::message{std::string(600, 'x')});
    sluice::bytes_view rest{message};
};

}  // namespace

int main()
try {
    connected_engines engines;
    check(engines.client.open());
    auto& session = *engines.client.begin().value();
    auto& sender = *session.attach_sender(link_named("out")).value();
    auto& receiver = *session.attach_receiver(link_named("in")).value();
    engines.exchange();

    interrupting_body body{receiver};
    sender.send(body).value();  // queues a message of two frames
    receiver.add_credit(2);     // These two requests merge, and pass the queued message.
    receiver.add_credit(3);
    std::cout << engines.exchange();  // calls write(), and returns the frames as text
} catch (std::exception const& e) {
    std::cerr << "flow_order: " << e.what() << '\n';
    return 1;
}

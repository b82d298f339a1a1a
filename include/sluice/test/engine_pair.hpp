// Two engines that are connected in memory. This header needs only the component `engine`.
#pragma once

#include <sluice/codec/codec.hpp>
#include <sluice/codec/scalars.hpp>
#include <sluice/engine/connection.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <limits>
#include <string>
#include <system_error>
#include <utility>

namespace sluice::test {

/// A client and a server, each of which receives what the other writes. The server accepts every
/// connection, session and link. It grants credit only as `server_link_options` say, and settles
/// nothing. Bytes move only in step() and run(), so a test is deterministic. For one thread.
///
///     engine_pair engines;
///     engines.server_link_options.credit_window = 10;
///     auto& sender = engines.open_sender(engines.open_session(), {.name = "out"});
///     sender.send(engine::payload{body}).value();
///     engines.run();
///
/// A call throws std::system_error if an engine refuses the options that you gave it.
class engine_pair {
public:
    /// It sets the server's `listener`, and the client's `container_id` if that is empty.
    explicit engine_pair(engine::connection_options client_options = {},
                         engine::connection_options server_options = {})
        : client{as_client(std::move(client_options))}, server{as_server(std::move(server_options))}
    {
    }

    /// Opens the connection if necessary, begins a session, and calls run().
    engine::session& open_session(engine::session_options const& options = {})
    {
        throw_if_unusable(client.open());
        auto& session = *client.begin(options).value();
        run();
        return session;
    }
    /// Attaches a link of the client, and calls run(). A missing terminus gets no address.
    engine::sender& open_sender(engine::session& session, engine::link_options options)
    {
        auto& link = *session.attach_sender(with_termini(std::move(options))).value();
        run();
        return link;
    }
    engine::receiver& open_receiver(engine::session& session, engine::link_options options)
    {
        auto& link = *session.attach_receiver(with_termini(std::move(options))).value();
        run();
        return link;
    }

    /// Lets the client and then the server write once, and handles the events of both.
    /// @param bytes_max what each may write; a frame that does not fit waits
    /// @returns whether anything happened
    bool step(std::size_t bytes_max = (std::numeric_limits<std::size_t>::max)())
    {
        auto moved = pass(client, server, to_server_, bytes_max);
        moved = pass(server, client, to_client_, bytes_max) || moved;
        moved = handle_events(client) || moved;
        return handle_events(server) || moved;
    }
    /// Calls step() until nothing happens any more.
    void run()
    {
        while (step()) {}
    }

    engine::connection client;
    engine::connection server;
    /// The time of each read and write. To test timeouts, advance it and call the engines' tick().
    engine::time_point now{0};

    /// What the server accepts with. A link takes its termini and settle modes from the client's.
    engine::session_options server_session_options;
    engine::link_options server_link_options;
    /// What the server has accepted last; null before.
    engine::session* server_session = nullptr;
    engine::link* server_link = nullptr;

    /// Called with each event. If the server's function has answered or refused a request, it
    /// returns true, and the pair leaves that request alone.
    std::function<void(engine::event const&)> on_client_event;
    std::function<bool(engine::event const&)> on_server_event;
    /// Called with what an engine has written, before the other reads it: whole frames, and at the
    /// start the protocol header.
    std::function<void(bytes_view)> on_client_bytes;
    std::function<void(bytes_view)> on_server_bytes;

private:
    struct direction {
        bytes buffer = bytes(std::size_t{128} * 1024);
        bytes_view unread;
    };

    static engine::connection_options as_client(engine::connection_options options)
    {
        if (options.container_id.empty())
            options.container_id = "sluice";
        return options;
    }
    static engine::connection_options as_server(engine::connection_options options)
    {
        options.listener = true;
        return options;
    }
    static engine::link_options with_termini(engine::link_options options)
    {
        if (options.source.empty())
            options.source = encoded(source{});
        if (options.target.empty())
            options.target = encoded(target{});
        return options;
    }
    /// error::invalid_state means that the connection is open already, or that the peer has
    /// withdrawn its request.
    static void throw_if_unusable(std::error_code failed)
    {
        if (failed && failed != error::invalid_state)
            throw std::system_error{failed, "the options of an engine_pair"};
    }

    bool pass(engine::connection& from, engine::connection& to, direction& way,
              std::size_t bytes_max)
    {
        if (way.unread.empty()) {
            way.buffer.resize((std::max)(way.buffer.size(), std::size_t{from.write_size_min()}));
            auto const room = std::span{way.buffer}.first((std::min)(way.buffer.size(), bytes_max));
            way.unread = room.first(from.write(room, now));
            auto const& observer = &from == &client ? on_client_bytes : on_server_bytes;
            if (observer && !way.unread.empty())
                observer(way.unread);
        }
        auto moved = false;
        while (!way.unread.empty()) {
            auto const taken = to.receive(way.unread, now);
            way.unread = way.unread.subspan(taken);
            // An engine stops reading while too many events wait.
            if (taken == 0 && !handle_events(to))
                break;
            moved = true;
        }
        return moved;
    }

    bool handle_events(engine::connection& of)
    {
        auto any = false;
        for (engine::event event; of.poll_event(event);) {
            any = true;
            if (&of == &client) {
                if (on_client_event)
                    on_client_event(event);
            } else if (!on_server_event || !on_server_event(event)) {
                accept(event);
            }
        }
        return any;
    }

    void accept(engine::event const& request)
    {
        if (request.kind == engine::event_kind::connection_requested) {
            throw_if_unusable(server.open());
        } else if (request.kind == engine::event_kind::session_requested) {
            server_session = request.session;
            throw_if_unusable(server_session->begin(server_session_options));
        } else if (request.kind == engine::event_kind::link_requested) {
            server_link = request.link;
            auto options = server_link_options;
            auto const& asked = server_link->remote_attach();
            options.source.assign(asked.source.encoded.begin(), asked.source.encoded.end());
            options.target.assign(asked.target.encoded.begin(), asked.target.encoded.end());
            options.snd_settle_mode = asked.snd_settle_mode;
            options.rcv_settle_mode = asked.rcv_settle_mode;
            throw_if_unusable(server_link->attach(std::move(options)));
        }
    }

    direction to_server_;
    direction to_client_;
};

}  // namespace sluice::test

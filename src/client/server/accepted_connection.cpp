// Routes the peer's requests to the listener's handlers.
#include "client/server/accepted_connection.hpp"

#include "client/driver/session_core.hpp"
#include "client/server/link_grants.hpp"

namespace sluice::client::detail {
namespace {

amqp_error server_is_stopping() { return {condition::connection_forced, "the server is stopping"}; }

}  // namespace

accepted_connection::accepted_connection(connection_core& owner,
                                         std::shared_ptr<listener_core> listener)
    : owner_{owner},
      listener_{std::move(listener)},
      requests_{*this, listener_->options().session.events_max},
      buffers_{listener_->buffers()}
{
}

void accepted_connection::start(std::unique_ptr<net::byte_stream> stream, clock_time time_left)
{
    owner_.enter([&] {
        auto const& o = listener_->options();
        login_ = std::make_unique<sasl_acceptor>(
            net::sasl_server_options{.users = o.users,
                                     .check_password = o.check_password,
                                     .plain = o.allow_plain_unencrypted},
            stream->security());
        auto options = owner_.engine_options();
        login_->configure(options, time_left);
        if (!owner_.start_pump(std::move(stream), std::move(options)))
            return;
        owner_.engine().sasl_offer(login_->mechanisms());
        std::ignore = owner_.engine().tick(owner_.now());
    });
}

bool accepted_connection::on_event(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::sasl_init:
    case kind::sasl_response: on_sasl(e.kind); return true;
    case kind::connection_requested: on_open(); return true;
    case kind::session_requested:
        if (accepted_)
            requests_.on_request(*e.session);
        return true;
    case kind::link_requested:
        if (e.session->context)
            requests_.on_request(*e.link);
        return true;
    case kind::session_ended: requests_.on_gone(*e.session); return false;
    case kind::link_detached: requests_.on_gone(*e.link); return false;
    default: return false;
    }
}

void accepted_connection::on_sasl(engine::event_kind kind)
{
    auto check = login_->on_event(owner_.engine(), kind, listener_->password_checks());
    if (!check)
        return;
    owner_.completions()->post_request([this, self = connection(), check = std::move(check)] {
        self->post([this, result = check()](connection_core& on) {
            if (on.has_transport() && !on.ended() && login_)
                login_->respond(on.engine(), result);
        });
    });
}

// ---- requests

void accepted_connection::on_open()
{
    user_ = std::exchange(login_, nullptr)->user();
    owner_.note_remote_open();
    if (owner_.completions()->handlers()->is_closed())
        return refuse(server_is_stopping());
    if (!listener_->handlers().on_connection)
        return accept(nullptr);
    auto asked = std::make_shared<connection_asked>(*this, owner_.engine().remote_open());
    asked->user = user_;
    asked->peer = owner_.peer();
    owner_.completions()->post_request([listener = listener_, asked = std::move(asked)]() mutable {
        auto request = connection_core::make_handle<connection_request>(std::move(asked));
        if (listener->completions()->handlers()->is_closed())
            request.refuse(server_is_stopping());
        else
            listener->handlers().on_connection(std::move(request));
    });
}

void accepted_connection::accept(std::shared_ptr<connection_core> const& user)
{
    if (owner_.ended() || accepted_)
        return;
    user_pointer_ = user;
    accepted_ = true;
    std::ignore = owner_.engine().open();
    owner_.engine().for_each_session([&](engine::session& s) {  // those that came meanwhile
        if (s.state() == engine::session_state::begin_received && !s.context)
            requests_.on_request(s);
    });
}

void accepted_connection::refuse(amqp_error why)
{
    if (owner_.ended() || accepted_)
        return;
    owner_.explain("the connection from " + owner_.peer() + " was refused: " + why.to_string(),
                   make_error_code(sluice::error::closed_locally));
    std::ignore = owner_.engine().close(std::move(why));
}

std::shared_ptr<peer_asked> accepted_connection::ask(engine::session& s, withdrawn_count withdrawn)
{
    if (!listener_->handlers().on_session) {
        std::make_shared<session_core>(connection(), user_handle(), false,
                                       listener_->options().session)
            ->adopt(s);
        return nullptr;
    }
    auto const asked = std::make_shared<session_asked>(*this, s);
    asked->withdrawn = std::move(withdrawn);
    owner_.completions()->post_request([listener = listener_, asked = asked]() mutable {
        if (asked->hand_over())
            listener->handlers().on_session(
                connection_core::make_handle<session_request>(std::move(asked)));
    });
    return asked;
}

std::shared_ptr<peer_asked> accepted_connection::ask(engine::link& l, withdrawn_count withdrawn)
{
    if (!listener_->handlers().on_link) {
        std::ignore = l.refuse({condition::not_found, "this server has no links to offer"});
        return nullptr;
    }
    if (auto const& users = listener_->options().users) {
        net::sasl_user const unlisted{.name = user_};  // whom check_password has let in
        auto const* const user = users->find(user_);
        if (auto why = check_grants(user ? *user : unlisted, owner_.engine(), l); !why.empty()) {
            std::ignore = l.refuse(std::move(why));
            return nullptr;
        }
    }
    auto const asked = std::make_shared<link_asked>(*this, l);
    asked->user = user_;
    asked->withdrawn = std::move(withdrawn);
    asked->session->completions()->post_request([listener = listener_, asked = asked]() mutable {
        if (asked->hand_over())
            listener->handlers().on_link(
                connection_core::make_handle<link_request>(std::move(asked)));
    });
    return asked;
}

// ---- buffer limits

/// A closed window stops only transfers, but a pause also holds back outcomes and credit, for which
/// a handler may wait. The other half of the buffer is for the messages that have left the window.
std::uint32_t accepted_connection::window_max() const noexcept
{
    auto const& o = listener_->options();
    return static_cast<std::uint32_t>(std::clamp<std::size_t>(
        o.connection_buffered_max / 2 / o.connection.max_frame_size, 1, UINT32_MAX));
}

/// Above a limit the connection stops reading, so that TCP slows the sender down.
void accepted_connection::on_turn_end()
{
    using verdict = buffer_watch::verdict;
    auto const received = owner_.engine().counters().bytes_received;
    // What the application has taken since must stop counting against other connections.
    if (owner_.ended() || (!buffers_.has_grown(received) && buffers_.held() == 0))
        return;
    auto const held = untaken_bytes();
    auto result = buffers_.check(held, received, owner_.now(), has_messages_to_take(held));
    if (result == verdict::pause && owner_.closing())
        result = verdict::connection_exceeded;
    auto const& account = listener_->buffers();
    if (account.total > account.total_max / 2)
        owner_.engine().free_spare();
    hold_input(result == verdict::pause);
    if (result == verdict::total_exceeded)
        close_for_buffers(account.total, account.total_max, "all connections");
    else if (result == verdict::connection_exceeded)
        close_for_buffers(held, account.connection_max, "this connection");
}

bool accepted_connection::on_guest_turn_end()
{
    auto const received = owner_.engine().counters().bytes_received;
    return (!buffers_.has_grown(received) && !buffers_.holds_much())
           || buffers_.try_pass(untaken_bytes(), received);
}

std::size_t accepted_connection::untaken_bytes() const
{
    auto held = detached_bytes_.load();
    for (auto const& s : owner_.sessions()) held += s->untaken_bytes();
    return held;
}

/// Bytes beyond the engine's are whole messages. A frame waits only behind unread ones.
bool accepted_connection::has_messages_to_take(std::size_t untaken)
{
    std::size_t in_engine = 0;
    auto has_waiting_frames = false;
    owner_.engine().for_each_session([&](engine::session& s) {
        in_engine += s.buffered_bytes();
        has_waiting_frames = has_waiting_frames || s.waiting_frames() != 0;
    });
    return has_waiting_frames || untaken > in_engine;
}

void accepted_connection::hold_input(bool held)
{
    constexpr milliseconds check_interval{10};
    if (input_held_)
        owner_.engine().restart_idle_timeout(owner_.now());
    if (std::exchange(input_held_, held) != held)
        owner_.transport()->hold_input(held, owner_.now());
    if (!held)
        owner_.disarm(next_check_);
    else if (!next_check_.armed())
        owner_.arm(next_check_, check_interval);
}

void accepted_connection::close_for_buffers(std::size_t held, std::size_t limit, char const* where)
{
    auto const reason = "bytes of incomplete messages: " + std::to_string(held) + ", more than "
                        + std::to_string(limit) + " on " + where;
    if (!owner_.closing()) {
        auto const text = "connection to " + owner_.where() + " closed by this side: " + reason;
        owner_.container().log()->write(log_level::warning, "buffer limits", text);
        owner_.explain(text);
    }
    owner_.close_for({condition::resource_limit_exceeded, reason});
}

void accepted_connection::on_closed()
{
    requests_.clear();
    hold_input(false);
    buffers_.clear();
    listener_->on_ended(owner_);
    if (!accepted_ || !listener_->handlers().on_closed)
        return;
    owner_.completions()->post_report([self = connection(), listener = listener_] {
        listener->handlers().on_closed(connection_core::make_handle<client::connection>(self),
                                       self->failure());
    });
}

}  // namespace sluice::client::detail

// What the peer of a listener asks for, in order, and the responses.
#include "client/server/admission.hpp"

#include "client/driver/link_core.hpp"
#include "client/server/listener_core.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

namespace sluice::client::detail {
namespace {

constexpr std::uint64_t coordinator_code = 0x30;

amqp_error no_links()
{
    return {.condition = condition::not_found,
            .description = "this server has no links to offer",
            .info = {}};
}

}  // namespace

admission::admission(connection_core& owner, std::shared_ptr<listener_core> listener)
    : owner_{owner}, listener_{std::move(listener)}, buffers_{owner, *listener_}
{
}

// ---- SASL and open

void admission::start(std::unique_ptr<net::byte_stream> stream, clock_time spent)
{
    owner_.enter([&] {
        security_ = stream->security();
        auto e = owner_.engine_options();
        e.listener = true;
        e.writes_between = true;
        e.sasl = sasl_options().open() ? engine::sasl_mode::accepted : engine::sasl_mode::required;
        e.handshake_timeout_ms = static_cast<std::uint32_t>(std::clamp<std::int64_t>(
            (listener_->options().handshake_timeout - spent).count(), 1, 1'000'000'000));
        owner_.start_pump(std::move(stream), std::move(e));
        owner_.engine().sasl_offer(net::sasl_offer(sasl_options()));
        std::ignore = owner_.engine().tick(owner_.now());
    });
}

net::sasl_server_options admission::sasl_options() const
{
    auto const& o = listener_->options();
    return {.users = o.users,
            .check_password = o.check_password,
            .certificate_user = security_.peer_common_name,
            .plain = security_.encrypted || security_.loopback || o.allow_plain_unencrypted};
}

/// What takes long, or asks the user's code, is done where handlers run.
void admission::on_sasl_of_peer(bool first)
{
    if (first)
        sasl_ = net::make_sasl_server(owner_.engine().sasl_mechanism(), sasl_options());
    if (!sasl_)
        return on_sasl_answer({});
    if (!sasl_->is_slow())
        return on_sasl_answer(sasl_->respond(owner_.engine().sasl_bytes()));
    auto place = listener_->take_check();
    if (!place) {
        sasl_.reset();
        std::ignore = owner_.engine().sasl_outcome(sasl_code::sys_temp);
        return;
    }
    owner_.run_handler([self = owner_.shared_from_this(), held = sasl_,
                        said = owner_.engine().sasl_bytes(), place = std::move(place)]() mutable {
        auto f = [answer = held->respond(said)](connection_core& on) {
            on.server().on_sasl_answer(answer);
        };
        place.reset();  // before the answer is out: who has it may come again at once
        self->post(std::move(f));
    });
}

void admission::on_sasl_answer(net::sasl_server::answer const& said)
{
    using step = net::sasl_server::step;
    if (!owner_.has_transport() || owner_.ended())
        return;
    if (said.what == step::challenge) {
        std::ignore = owner_.engine().sasl_challenge(said.octets);
        return;
    }
    auto const good = said.what == step::accepted;
    if (good)
        user_ = sasl_->user();
    sasl_.reset();
    std::ignore = owner_.engine().sasl_outcome(good ? sasl_code::ok : sasl_code::auth, said.octets);
}

void admission::on_request(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::sasl_init: return on_sasl_of_peer(true);
    case kind::sasl_response: return on_sasl_of_peer(false);
    case kind::connection_requested: return ask_for_connection();
    case kind::session_requested:
        if (accepted_)
            ask_for_session(*e.session);
        return;
    case kind::link_requested:
        if (e.session->context)
            ask_for_link(*e.link);
        return;
    default: return;
    }
}

void admission::ask_for_connection()
{
    auto const& open = owner_.engine().remote_open();
    owner_.note_remote_open();
    if (listener_->stopping())
        return refuse_connection({.condition = condition::connection_forced,
                                  .description = "the server is stopping",
                                  .info = {}});
    auto const& handler = listener_->handlers().on_connection;
    if (!handler)
        return accept_connection(nullptr);
    auto asked = std::make_shared<connection_asked>(owner_.shared_from_this());
    asked->container_id = std::string{open.container_id};
    asked->hostname = std::string{open.hostname.value_or(std::string_view{})};
    asked->user = user_;
    asked->peer = owner_.peer();
    asked->desired_capabilities = texts(open.desired_capabilities);
    asked->properties = copy(open.properties);
    owner_.run_handler([listener = listener_, asked = std::move(asked)]() mutable {
        listener->handlers().on_connection(
            connection_core::make_handle<connection_request>(std::move(asked)));
    });
}

void admission::accept_connection(std::shared_ptr<connection_core> const& user)
{
    if (owner_.ended() || accepted_)
        return;
    user_pointer_ = user;
    accepted_ = true;
    std::ignore = owner_.engine().open();
    ask_for_sessions();
}

void admission::refuse_connection(amqp_error why)
{
    if (owner_.ended() || accepted_)
        return;
    owner_.explain("the connection from " + owner_.peer() + " was refused: " + why.to_string(),
                   make_error_code(sluice::error::closed_locally));
    std::ignore = owner_.engine().close(std::move(why));
}

std::shared_ptr<connection_core> admission::user_handle() const { return user_pointer_.lock(); }

// ---- sessions

/// Those that came before the connection was accepted.
void admission::ask_for_sessions()
{
    owner_.engine().for_each_session([&](engine::session& s) {
        if (s.state() == engine::session_state::begin_received && !s.context)
            ask_for_session(s);
    });
}

void admission::ask_for_session(engine::session& s)
{
    auto const& listener = *listener_;
    auto const most = listener.options().session.events_max;
    if (!sessions_.contains(&s) && withdrawn_->load() >= most) {
        std::ignore = s.end(inbox_overflow(most, "sessions"));
        return;
    }
    auto const [at, first] = sessions_.try_emplace(&s);
    if (!first)
        return;
    at->second.withdrawn = std::make_shared<std::atomic<std::uint32_t>>(0);
    if (!listener.handlers().on_session) {
        at->second.answered = true;
        auto made = std::make_shared<session_core>(owner_.shared_from_this(), user_handle(), false,
                                                   listener.options().session);
        made->adopt(s);
        return ask_for_links(s);
    }
    auto asked = std::make_shared<session_asked>(owner_.shared_from_this());
    asked->what = &s;
    asked->withdrawn = withdrawn_;
    at->second.asked = asked;
    owner_.run_handler([held = listener_, asked = std::move(asked)]() mutable {
        if (asked->hand_over())
            held->handlers().on_session(
                connection_core::make_handle<session_request>(std::move(asked)));
    });
}

void admission::accept_session(session_asked& asked, std::shared_ptr<session_core> made)
{
    auto* const s = std::exchange(asked.what, nullptr);
    if (!s)
        return made->on_ended(make_failure(make_error_code(sluice::error::session_ended_by_peer),
                                           "the peer ended the session before it was accepted"));
    sessions_[s].answered = true;
    made->adopt(*s);
    ask_for_links(*s);
}

void admission::refuse_session(session_asked& asked, amqp_error why)
{
    auto* const s = std::exchange(asked.what, nullptr);
    if (!s)
        return;
    sessions_[s].answered = true;
    std::ignore = s->end(std::move(why));
}

void admission::on_gone(engine::session& s)
{
    s.for_each_link([&](engine::link& l) { on_gone(l); });
    auto const it = sessions_.find(&s);
    if (it == sessions_.end())
        return;
    if (auto const asked = it->second.asked.lock()) {
        asked->what = nullptr;
        asked->withdraw();
    }
    sessions_.erase(it);
}

// ---- links

/// Those that came before the session was accepted.
void admission::ask_for_links(engine::session& s)
{
    s.for_each_link([&](engine::link& l) {
        if (l.state() == engine::link_state::attach_received && !l.context)
            ask_for_link(l);
    });
}

void admission::ask_for_link(engine::link& l)
{
    auto& of = *static_cast<session_core*>(l.session().context);
    auto const& withdrawn = sessions_[&l.session()].withdrawn;
    auto const most = of.events_max();
    if (of.ended() || (withdrawn && withdrawn->load() >= most))
        return of.overflow(inbox_overflow(most, "links"));
    auto const [at, first] = links_.try_emplace(&l);
    if (!first)
        return;
    if (!listener_->handlers().on_link) {
        at->second.answered = true;
        std::ignore = l.refuse(no_links());
        return;
    }
    auto const& a = l.remote_attach();
    auto asked = std::make_shared<link_asked>(owner_.shared_from_this());
    asked->session = of.shared_from_this();
    asked->withdrawn = withdrawn;
    asked->name = l.name();
    asked->peer_sends = l.role() == role::receiver;
    asked->to_coordinator = peek_descriptor(a.target.encoded) == coordinator_code;
    asked->source = source_of(a);
    if (asked->to_coordinator)
        asked->encoded_target = copy(a.target);
    else
        asked->target = target_of(a);
    asked->snd_settle_mode = a.snd_settle_mode;
    asked->rcv_settle_mode = a.rcv_settle_mode;
    asked->max_message_size = a.max_message_size.value_or(0);
    asked->properties = copy(a.properties);
    asked->what = &l;
    at->second.asked = asked;
    owner_.run_handler(
        [held = listener_, asked = std::move(asked)]() mutable {
            if (asked->hand_over())
                held->handlers().on_link(
                    connection_core::make_handle<link_request>(std::move(asked)));
        },
        of.completions().get());
}

void admission::accept_link(link_asked& asked, std::shared_ptr<link_core> made)
{
    auto* const l = std::exchange(asked.what, nullptr);
    if (!l)
        return made->fail(make_failure(make_error_code(sluice::error::link_detached_by_peer),
                                       "the peer detached the link before it was accepted"));
    links_[l].answered = true;
    made->adopt(*l);
}

void admission::refuse_link(link_asked& asked, amqp_error why)
{
    auto* const l = std::exchange(asked.what, nullptr);
    if (!l)
        return;
    links_[l].answered = true;
    std::ignore = l->refuse(std::move(why));
}

void admission::on_gone(engine::link& l) noexcept
{
    auto const it = links_.find(&l);
    if (it == links_.end())
        return;
    if (auto const asked = it->second.asked.lock()) {
        asked->what = nullptr;
        asked->withdraw();
    }
    links_.erase(it);
}

void admission::refuse_forgotten()
{
    if (owner_.ended())
        return;
    for (auto& [l, held] : links_)
        if (held.asked.expired() && !std::exchange(held.answered, true))
            std::ignore = l->refuse(nobody_answered());
    for (auto& [s, held] : sessions_)
        if (held.asked.expired() && !std::exchange(held.answered, true))
            std::ignore = s->end(nobody_answered());
}

// ---- bounds, and the end

/// Bodies that are half here are bounded for each link and session; of many sessions, here.
bool admission::at_rest()
{
    auto const lock = owner_.lock_for_io_thread();
    if (!owner_.transport() || !owner_.engine().opened())
        return true;
    if (owner_.transport()->output_pending())
        return false;
    auto rest = true;
    owner_.engine().for_each_session([&](engine::session& s) {
        s.for_each_link([&](engine::link& l) {
            if (l.role() != role::sender)
                return;
            auto const& out = static_cast<engine::sender&>(l);
            rest = rest && out.queued() == 0 && out.unsettled() == 0;
        });
    });
    return rest;
}

void admission::on_closed()
{
    sessions_.clear();
    links_.clear();
    auto const listener = listener_;
    buffers_.on_closed();
    listener->on_ended(owner_);
    if (!accepted_ || !listener->handlers().on_closed)
        return;
    owner_.run_handler([self = owner_.shared_from_this(), listener] {
        listener->handlers().on_closed(connection_core::make_handle<client::connection>(self),
                                       self->failure());
    });
}

}  // namespace sluice::client::detail

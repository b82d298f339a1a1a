// A connection from its first attempt to its end.
#include "client/driver/connection_core.hpp"

#include "client/driver/blame.hpp"
#include "client/driver/link_core.hpp"

#include <sluice/net/tls.hpp>

namespace sluice::client::detail {
namespace {

std::uint32_t as_engine_time(milliseconds time, std::int64_t least)
{
    return static_cast<std::uint32_t>(
        std::clamp<std::int64_t>(time.count(), least, std::numeric_limits<std::int32_t>::max()));
}

std::shared_ptr<bytes const> encoded_remote_open(engine::connection const& of)
{
    return std::make_shared<bytes const>(encoded(of.remote_open()));
}

amqp_error refusal_of_incoming(char const* what)
{
    return {.condition = condition::not_allowed,
            .description =
                std::string{"this container is a client and does not accept incoming "} + what,
            .info = {}};
}

}  // namespace

connection_core::connection_core(std::shared_ptr<container_core> const& container,
                                 std::vector<net::url> urls, connection_options options)
    : command_loop{container, container->next_io_thread()},
      options_{std::move(options)},
      where_{urls.front().to_string()},
      dialer_{std::in_place, options_, std::move(urls)}
{
}

connection_core::connection_core(
    std::shared_ptr<container_core> container, std::shared_ptr<io_thread> const& io,
    completion_queue const& listener, connection_options options,
    std::function<std::unique_ptr<server_role>(connection_core&)> const& make_role)
    : command_loop{std::move(container), io, &listener},
      options_{std::move(options)},
      server_{make_role(*this)}
{
}

connection_core::~connection_core()
{
    if (io().stopped())
        return;
    audit_.reset();  // it has a copy of on_finding
    reports_.release_observer();
    auto& o = options_;
    auto const there = container().own_executor();
    let_go_at(there, std::move(o.token), std::move(o.connector), std::move(o.on_finding),
              std::move(o.observer));
    if (auto& r = o.reconnect)
        let_go_at(there, std::move(r->policy), std::move(r->on_failure),
                  std::move(r->allow_redirect));
}

std::shared_ptr<session_core> connection_core::default_session(
    std::shared_ptr<connection_core> const& user)
{
    std::shared_ptr<session_core> gone;  // let go outside of the lock
    std::lock_guard const lock{default_session_mutex_};
    if (default_session_ && default_session_->phase() < detail::phase::closing)
        return default_session_;
    gone.swap(default_session_);
    auto made =
        std::make_shared<session_core>(user->shared_from_this(), user, false, session_options{});
    auto handle = make_user_pointer(made);
    made->start_begin(handle, nullptr);
    if (!ended())  // finish() sets that before it looks for a session to let go
        default_session_ = handle;
    return handle;
}

void connection_core::complete(call<> c, failure_ptr const& why)
{
    answer(*completions(), std::move(c.reply), why ? why->code : std::error_code{}, why);
}

void connection_core::add(std::shared_ptr<session_core> s)
{
    auto& added = net::detail::retry_allocation([&]() -> auto& { return sessions_.add(s); });
    net::detail::retry_allocation([&] { active_.add(added); });
}

void connection_core::mark_active(session_core& s) noexcept { active_.mark(s); }

void connection_core::remove(session_core& s)
{
    active_.remove(s);
    retire(s.shared_from_this());
    sessions_.remove(s);
}

void connection_core::start_sleep(milliseconds delay, reply_ptr<> r)
{
    submit(
        make_call(std::move(r)),
        [delay](connection_core& on, call<> c) {
            if (on.ended())
                return on.complete(std::move(c), on.failure());
            on.sleeping_.add(std::move(c), std::max(delay, milliseconds{0}), on.now());
        },
        [this](call<> c) { complete(std::move(c), failure()); });
}

// ---- opening

void connection_core::start(reply_ptr<client::connection> r)
{
    submit(
        make_opening_call(client::connection{make_user_pointer(shared_from_this())}, completions(),
                          std::move(r)),
        [](connection_core& on, call<> c) {
            if (on.ended())
                on.complete(std::move(c), on.failure());
            else if (on.connecting_.add(std::move(c), no_timeout, on.now()))
                on.order_.connect(on.dialer_->site());
        },
        [this](call<> c) { complete(std::move(c), failure()); });
}

void connection_core::fail_start(std::error_code code, std::string text,
                                 reply_ptr<client::connection> r)
{
    auto const why = make_failure(code, std::move(text));
    set_ended(why);
    reports_.on_state(connection_state::closed, why);
    close_mailbox();
    start(std::move(r));
}

void connection_core::give_up_connect(call<> c, std::error_code why)
{
    ending_ = {.code = why, .text = "connecting to " + where() + " was cancelled"};
    lose(why, {});
    finish(why_closed(why));
    complete(std::move(c), failure());
}

engine::connection_options connection_core::engine_options() const
{
    auto const left = dialer_ ? dialer_->time_left(now()) : options_.timeout;
    engine::connection_options o;
    o.container_id = options_.container_id.empty() ? container().id() : options_.container_id;
    o.hostname = dialer_ ? dialer_->hostname() : options_.hostname;
    o.sasl =
        options_.sasl == sasl_choice::none ? engine::sasl_mode::none : engine::sasl_mode::required;
    o.max_frame_size = options_.max_frame_size;
    o.outgoing_frame_max = options_.outgoing_frame_max;
    o.channel_max = options_.channel_max;
    o.idle_timeout_ms = as_engine_time(options_.idle_timeout, 0);
    o.handshake_timeout_ms = left == no_timeout ? 0 : as_engine_time(left, 1);
    o.offered_capabilities = options_.offered_capabilities;
    o.desired_capabilities = options_.desired_capabilities;
    o.properties = options_.properties;
    return o;
}

bool connection_core::start_pump(std::unique_ptr<net::byte_stream> stream,
                                 engine::connection_options options)
{
    set_text(peer_, stream->peer());
    auto const is_fit = !options_.always_limit_unsent || stream->limit_unsent(0);
    auto const audited = audit_watch::mode_of(options_) != audit_mode::off;
    pump_.emplace(io(), shared_from_this(),
                  pump::settings{.input_buffer_size = options_.input_buffer_size,
                                 .output_buffer_size = options_.output_buffer_size,
                                 .trace = container().tracing(),
                                 .observed = audited,
                                 .brakes_floods = is_server(),
                                 .paces_output = options_.always_limit_unsent,
                                 // A listener checks its limits on input once a turn.
                                 .reads_between_frames = !is_server()},
                  std::move(stream), std::move(options));
    if (audited)
        audit_ = std::make_unique<audit_watch>(options_, is_server(), where(), completions(),
                                               reports_.audit(), container().log());
    if (!is_fit)
        lose(make_error_code(error::invalid_argument),
             "the transport to " + where()
                 + " cannot limit unsent bytes; turn always_limit_unsent off, and give a busy "
                   "sender its own connection");
    return is_fit;
}

void connection_core::dial()
{
    set_text(where_, dialer_->url().to_string());
    dialer_->dial(io().executor(), now(), *container().log(),
                  std::bind_front(&connection_core::on_dialed, shared_from_this()));
}

void connection_core::on_dialed(net::connect_result r)
{
    if (ended())  // That has cancelled the attempt.
        return;
    enter([&] {
        if (r.code) {
            explain(std::move(r.text), r.code);
            return on_closed(r.code);
        }
        auto const security = r.stream->security();
        if (!start_pump(std::move(r.stream), engine_options()))
            return;
        login_.reset(engine(), *dialer_, security);
        if (auto const failed = engine().open())
            lose(failed,
                 "no connection to " + where()
                     + ": the open frame exceeds the 512 bytes that every peer must accept; "
                       "shorten the container's id, the host name, capabilities or "
                       "properties");
        std::ignore = engine().tick(now());
    });
}

void connection_core::note_remote_open()
{
    pump_->share_input(weak_from_this());  // No guest could have handled the earlier frames.
    set_shared(remote_open_, encoded_remote_open(engine()));
    profile_ = is_azure_ ? profile_of_azure(remote()) : profile_of(remote());
    order_.on_opened(std::string{engine().remote_open().container_id} + '\0'
                     + (dialer_ ? dialer_->site() : peer()));
    if (profile_.answers_drain_after_end)
        engine().ignore_late_flows();
    // A selector cannot be split over frames. An answer that is too large would end the connection.
    engine().allow_attach_size(profile_.overruns_frame_size
                                   ? options_.max_frame_size
                                   : engine().remote_open().max_frame_size);
}

void connection_core::on_opened()
{
    auto const reconnected = away();
    if (ended() || (!reconnected && engine().closed_by_peer()))
        return;  // The next event says why.
    note_remote_open();
    advance(life_event::opened);
    if (!reconnected)
        return release_links();
    reports_.count_reconnect();
    for (auto const& s : sessions_.snapshot()) s->begin_again();
    steps_.run();
    if (steps_.running())
        release_links();
}

void connection_core::release_links()
{
    for (auto const& s : sessions_.snapshot()) s->attach_waiting_links();
    if (steps_.running())
        return;
    if (dialer_)
        dialer_->on_established(remote(), now());
    reports_.on_state(connection_state::open, nullptr);
    if (auto c = connecting_.pop())
        complete(std::move(*c), nullptr);
}

// ---- the steps of a turn

void connection_core::on_ready(net::readiness which, error_code ec)
{
    if (which == net::readiness::read)
        note_read();
    enter_to_read([&] {
        if (pump_)
            pump_->on_ready(which, ec, now());
        act_on_audit();
    });
}

bool connection_core::poll_events()
{
    engine::event e;
    auto any = false;
    while (pump_ && pump_->poll(e)) {
        any = true;
        if (e.link && e.link->context
            && (e.outgoing || e.incoming || e.kind == engine::event_kind::credit)) [[likely]] {
            auto& link = *static_cast<link_core*>(e.link->context);
            link.mark_active();
            link.on_event(e);
        } else if (is_guest()) {
            pump_->put_back(e);
            break;
        } else {
            handle(e);
        }
    }
    return any;
}

bool connection_core::move_bytes()
{
    if (!pump_)
        return false;
    if (close_.state() == close_state::awaiting_detaches) [[unlikely]]
        advance_close(close_event::link_removed);  // A close hook's output may be written by now.
    auto const limits = ((long_sends_.any() && has_several_links_) || options_.always_limit_unsent)
                        && phase() == detail::phase::open;
    pump_->limit_unsent(limits ? options_.unsent_max : 0, now());
    if (has_accepted_receiver_) [[unlikely]] {
        has_accepted_receiver_ = false;
        if (phase() == detail::phase::open && !engine().closed_by_peer())
            pump_->encode_with_reactions(now());
    }
    auto const wrote = pump_->write_paced(now());
    order_.on_write();
    act_on_audit();
    if (ended() && pump_->finish_output())
        advance_close(close_event::output_written);
    auto const fed = pump_->feed_unread(now());
    if (wrote && pump_)
        pump_->read_between_frames(now());
    return fed || wrote;
}

void connection_core::write_queued()
{
    if (!ended() && is_connected())
        pump_->write(now());
    order_.on_write();
}

void connection_core::write_held_back()
{
    if (!pump_)
        return;
    auto const writes = pump_->holds_back();
    pump_->limit_unsent(0, now());
    if (!writes)
        return;
    poll_events();
    publish();
}

clock_time connection_core::wait_for_transport()
{
    if (!pump_)
        return clock_time::max();
    auto const visited_all = publish();
    if (server_)
        server_->on_turn_end();
    if (visited_all)
        reports_.update_blocked(engine(), pump_->output_blocked());
    return pump_->wait(now());
}

/// Among many sessions and links, a turn visits only those with traffic. Credit and counters can
/// also change without an event or a message, which a sweep finds. @returns true if it visited all
bool connection_core::publish() noexcept
{
    constexpr std::size_t few_endpoints = 64;
    constexpr milliseconds sweep_after{100};
    if (!pump_)
        return false;
    reports_.count_traffic(engine());
    traffic_.on_counters(engine().counters(), now());
    if (!std::exchange(sweep_is_due_, false) && endpoints_ > few_endpoints && !ended()) {
        active_.visit([](session_core& s) { s.publish(false); });
        if (!sweep_.armed())
            arm(sweep_, sweep_after);
        return false;
    }
    endpoints_ = sessions_.size();
    for (auto const& s : sessions_) {
        s->publish();
        endpoints_ += s->links().size();
    }
    has_several_links_ = endpoints_ > sessions_.size() + 1;
    return true;
}

bool connection_core::is_free_for_guest() const noexcept
{
    return phase() == detail::phase::open && has_transport() && !ending_.lost
           && pump_->is_free_for_guest();
}

net::input_reader::read_result connection_core::try_read() noexcept
{
    note_read();
    auto got = net::input_reader::read_result::refused;
    try_here([&] {
        got = pump_->read_as_guest(now());
        run_follow_ups();
        return true;
    });
    return got;
}

bool connection_core::write_as_guest()
{
    pump_->write_as_guest(now());
    poll_events();
    if (pump_->has_put_back())
        return false;
    if (publish())
        reports_.update_blocked(engine(), pump_->output_blocked());
    return pump_->is_free_for_guest() && !(audit_ && audit_->has_fatal())
           && (!server_ || server_->on_guest_turn_end());
}

void connection_core::on_timer()
{
    if (pump_)
        pump_->on_timer(now());
    poll_events();
}

/// A second failure would strand the calls that wait.
void connection_core::on_exception(std::exception const& e)
try {
    net::detail::await_memory();
    auto const code = make_error_code(error::out_of_resources);
    auto const text = "connection to " + where()
                      + " ended: " + (io::is_bad_alloc(e) ? "out of memory" : e.what());
    container().log()->write(log_level::error, "I/O thread exceptions", text);
    lose(code, text);
    poll_events();
    if (!pump_ || !ending_.lost)  // also if the exception has interrupted the end
        finish(ended() ? failure() : make_failure(code, text));
} catch (std::bad_alloc const&) {
    net::detail::terminate_without_memory("ending a connection");
}

void connection_core::fail_if_connecting()
{
    post([](connection_core& on) {
        if (on.dialer_ && on.dialer_->is_dialing())
            on.on_exception(std::bad_alloc{});
    });
}

void connection_core::on_bytes(bool incoming, bytes_view data)
{
    if (audit_)
        audit_->feed(incoming, data, now());
}

void connection_core::act_on_audit()
{
    auto const text = audit_ ? audit_->take_fatal() : std::string{};
    if (text.empty() || ended())
        return;
    ending_.code = make_error_code(error::audit_violation);
    ending_.text = "the auditor of the connection to " + where() + " found: " + text;
    begin_close({.condition = std::string{condition::internal_error},
                 .description = "audit: " + text,
                 .info = {}},
                true);
}

void connection_core::on_stream_error(error_code ec, net::readiness during)
{
    if (ended() || ending_.lost)  // The cause is known, such as the peer's close.
        return end_stream();
    auto const lost = "connection to " + where() + " lost";
    auto const at_end = ec == boost::asio::error::eof;
    auto const was_silent =
        dialer_ && !dialer_->url().tls && engine().counters().bytes_received == 0;
    if (auto const reason = pump_->stream()->close_reason(); !reason.empty())
        lose(net::why_lost(ec), lost + ": " + reason);
    else if (during == net::readiness::write && !was_silent)
        lose(net::why_lost(ec), lost + " while writing: " + ec.message());
    else if (auto const mechanism = login_.mechanism(); !mechanism.empty())
        lose(make_error_code(error::connection_lost),  // Some brokers refuse a user in this way.
             "the peer at " + where() + " hung up during SASL " + mechanism
                 + "; it may have refused the login: check user and password, or see its log"
                 + login_.line_break_remark());
    else if (was_silent)
        lose(net::why_lost(ec), lost
                                    + ": the peer closed the transport without sending anything; "
                                      "does it want TLS (amqps://) on this port, or is it a proxy "
                                      "whose back end is down?");
    else
        lose(net::why_lost(ec),
             lost + ": " + (at_end ? "the peer closed the transport" : ec.message()));
    poll_events();  // before the commands that wait, which are for the next engine
}

// ---- events

void connection_core::handle(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::sasl_mechanisms: return login_.on_mechanisms();
    case kind::sasl_challenge: return login_.on_challenge();
    case kind::sasl_outcome:
        return e.code ? explain(login_.describe_refusal(e.code)) : login_.on_success();
    case kind::connection_opened: return on_opened();
    case kind::connection_closed: return on_closed(e.code);
    case kind::session_requested:
    case kind::link_requested:
        if (asks_too_much())
            return;
        break;
    default: break;
    }
    if (server_ && server_->on_event(e))
        return;
    if (e.link && e.link->context)
        static_cast<link_core*>(e.link->context)->handle(e);
    else if (!e.link && e.session && e.session->context)
        static_cast<session_core*>(e.session->context)->handle(e);
    else
        handle_unowned(e);
}

/// Responses wait here while the peer does not read. One that keeps asking loses its transport,
/// because it would not read a close either.
bool connection_core::asks_too_much()
{
    constexpr std::uint32_t most = 8'192;
    if (!pump_->output_blocked() && has_transport())
        asked_while_blocked_ = 0;
    if (ended() || ++asked_while_blocked_ <= most)
        return ended();
    if (asked_while_blocked_ == most + 1)
        lose(make_error_code(error::resource_limit_exceeded),
             "the peer at " + where() + " asked for " + std::to_string(most)
                 + " sessions and links and read none of the responses");
    return true;
}

/// A client accepts neither sessions nor links. What it has given up itself is freed here.
void connection_core::handle_unowned(engine::event const& e)
{
    using kind = engine::event_kind;
    if (e.link && e.session && e.session->context
        && static_cast<session_core*>(e.session->context)->on_browser_event(e))
        return;
    switch (e.kind) {
    case kind::session_requested:
        std::ignore = e.session->end(refusal_of_incoming("sessions"));
        return;
    case kind::link_requested: std::ignore = e.link->refuse(refusal_of_incoming("links")); return;
    case kind::link_detached: return e.session->forget(*e.link);
    case kind::session_ended: {
        link_core* user = nullptr;  // of a private session
        e.session->for_each_link(
            [&](engine::link& l) { user = static_cast<link_core*>(l.context); });
        if (!user || user->on_private_session_ended(e.code))
            engine().forget(*e.session);
        return;
    }
    default: return;
    }
}

// ---- causes

void connection_core::explain(std::string text, std::error_code code)
{
    if (!ending_.text.empty())
        return;
    ending_.text = std::move(text);
    ending_.code = code;
}

failure_ptr connection_core::describe_end(std::error_code code) const
{
    auto const opening = phase() == detail::phase::opening;
    auto const prefix = "connection to " + where();
    auto const or_else = [&](std::string const& text) {
        return ending_.text.empty() ? text : ending_.text;
    };
    if (ending_.code)
        code = ending_.code;
    if (!code || code == error::closed_locally)
        return make_failure(error::closed_locally, or_else(prefix + " closed by this side"));
    auto const text = code == error::connection_closed_by_peer
                          ? prefix + (opening ? " refused by the peer" : " closed by the peer")
                      : code == error::handshake_timeout
                          ? "connected to " + where() + ", but the peer did not send its open frame"
                          : prefix + (opening ? " failed" : " ended");
    return make_failure(code, or_else(text), pump_ ? pump_->engine().error() : amqp_error{});
}

failure_ptr connection_core::why_closed(std::error_code code)
{
    if (ending_.decided)
        return ending_.decided;
    ending_.decided = dialer_ ? dialer_->final_failure(describe_end(code)) : describe_end(code);
    if (!ending_.lost)
        set_failure(ending_.decided);  // The sessions that end now wake callers who may ask.
    return ending_.decided;
}

failure_ptr connection_core::why_closing() const
{
    return closing() && ending_.code ? make_failure(ending_.code, ending_.text) : nullptr;
}

std::string connection_core::why_late(std::error_code why, milliseconds timeout) const
{
    return why == error::timed_out ? traffic_.advice(io::read_clock(), timeout / 2) : std::string{};
}

std::string connection_core::why_too_large(std::error_code code, bool is_attach)
{
    if (code != error::too_large || !pump_)
        return {};
    auto const theirs = engine().remote_open().max_frame_size;
    auto const limit = is_attach ? engine().attach_size_max() : engine().outgoing_frame_max();
    auto const size = std::to_string(limit) + " bytes; ";
    std::string const shorten = "shorten its name, termini, selector, capabilities or properties";
    if (limit < theirs)
        return ": the frame exceeds this side's limit of " + size + "raise connection_options::"
               + (is_attach ? "max_frame_size" : "outgoing_frame_max") + " (the peer accepts "
               + std::to_string(theirs) + " bytes), or " + shorten;
    return ": the frame exceeds the peer's max-frame-size of " + size + shorten
           + (theirs == options_.max_frame_size
                  ? ", or raise connection_options::max_frame_size, which the peer may have adopted"
                  : "");
}

// ---- recovery

void connection_core::lose(std::error_code code, std::string text)
{
    explain(std::move(text), code);
    if (pump_)
        engine().transport_closed(code);
    end_stream();
}

void connection_core::end_stream() noexcept
{
    disarm(close_timer_);
    login_.stop();
    if (pump_)
        pump_->close();
    cancel_timer();
}

bool connection_core::is_curable(std::error_code code)
{
    if (!recovers() || server_ || ended() || closing())
        return false;
    auto const why = describe_end(code);
    if (why->code == error::operation_aborted || why->code == error::closed_locally)
        return false;
    if (!dialer_->decision())
        decide_recovery(why);
    return dialer_->decision()->next_delay.has_value();
}

void connection_core::decide_recovery(failure_ptr const& why)
{
    auto const login_ended = phase() == detail::phase::open && is_login_refused(*why);
    std::vector<std::shared_ptr<link_core>> links;
    auto any_begun = false;
    for (auto const& s : sessions_) {
        if (s->awaits_begin())
            continue;
        any_begun = true;
        links.insert(links.end(), s->links().begin(), s->links().end());
    }
    dialer::circumstances const known{
        .credentials_spent = login_ended && login_.has_new_credentials(),
        .begins_unanswered = !any_begun && std::ranges::any_of(sessions_, &endpoint::away),
        .call_blamed = blame_a_call(links, why),
        .may_be_stopped =
            pump_ && phase() != detail::phase::open && engine().closed_by_peer()
            && profile_of(read_open(encoded_remote_open(engine()))).refuses_open_while_stopped,
        .has_sent_token = login_.has_sent_token()};
    if (known.call_blamed && note_blamed_call())
        dialer_->forgive();
    reports_.on_failure(dialer_->decide(why, known, now()));
}

bool connection_core::note_blamed_call() noexcept
{
    auto const accepted = reports_.counted().sent().accepted;
    return std::exchange(accepted_at_blame_, accepted) != accepted;
}

bool connection_core::has_attached_link() const
{
    return std::ranges::any_of(sessions_, [](auto const& session) {
        return std::ranges::any_of(session->links(), [](auto const& link) {
            return link->phase() == detail::phase::open;
        });
    });
}

bool connection_core::try_other_host(failure_ptr const& why)
{
    if (!dialer_ || dialer_->decision() || phase() != detail::phase::open
        || engine().state() != engine::connection_state::opened)
        return false;
    auto const leaving =
        make_failure(make_error_code(error::connection_lost),
                     "leaving " + where() + " for another host: " + why->text, why->error);
    if (!dialer_->decide_to_move(leaving, has_attached_link(), now()))
        return false;
    reports_.on_failure(*dialer_->decision());
    explain(leaving->text, leaving->code);
    pump_->write(now());  // settlements, which the close would overtake
    std::ignore = engine().close({}, true);
    pump_->write(now());
    lose(leaving->code, {});
    return true;
}

void connection_core::on_closed(std::error_code code)
{
    if (is_curable(code))
        ending_.lost = code;  // The next round recovers, when the engine's events are through.
    else
        finish(why_closed(code));
}

/// The engine goes with all that it knows. What the application holds stays, and waits.
void connection_core::start_recovery()
{
    auto const why = why_closed(*ending_.lost);
    auto const was_established = !steps_.running();
    steps_.stop();
    set_failure(nullptr);
    if (pump_)
        pump_->write(now());  // the response to the peer's close
    end_stream();
    if (phase() == detail::phase::open) {
        advance(life_event::lost);  // first, so that the links that end now do not end it
        for (auto const& s : sessions_.snapshot()) s->lose();
        if (was_established)
            reports_.on_state(connection_state::recovering, why);
    }
    publish();
    reports_.on_engine_gone();
    pump_.reset();
    audit_.reset();
    ending_ = {};
    arm(backoff_, dialer_->retry());
}

// ---- closing

void connection_core::start_close(amqp_error why, reply_ptr<> r)
{
    if (why.empty())
        close_hooks_.flush();
    container().order().announce_end(order_.id());
    submit(
        make_call(std::move(r)),
        [why = std::move(why)](connection_core& on, call<> c) {
            if (!why.empty())
                on.write_queued();
            if (on.ended())
                on.complete(std::move(c), nullptr);
            else if (on.closing_.add(std::move(c), on.options_.timeout, on.now()))
                on.begin_close(why, !why.empty());
        },
        [this](call<> c) { complete(std::move(c), nullptr); });
}

void connection_core::begin_close(amqp_error why, bool overtake)
{
    write_held_back();
    if (ended())
        return;
    auto const closed = make_error_code(error::closed_locally);
    auto const prefix = "connection to " + where() + " closed";
    auto const opening = phase() == detail::phase::opening;
    if (!is_connected())
        ending_.decided =
            ending_.code == error::audit_violation
                ? make_failure(ending_.code, ending_.text)
                : make_failure(
                    closed,
                    prefix + (opening ? " while connecting" : " by this side while reconnecting"));
    else if (opening || !why.empty())
        explain(prefix + (opening ? " while opening" : " by this side"), closed);
    advance_close(overtake ? close_event::close_with_error : close_event::close, std::move(why));
}

void connection_core::advance_close(close_event event, amqp_error why, milliseconds grace)
{
    using manner = close_action::manner;
    auto const action =
        close_.on(event, {.is_connected = is_connected(),
                          .has_transport = has_transport(),
                          .awaits_detach = closing() && close_.waits_for_links()
                                           && (sessions_.any(std::mem_fn(&session_core::delays_end))
                                               || close_hooks_.have_output()),
                          .grace = grace});
    if (action.timer)
        arm(close_timer_, *action.timer);
    if (action.links != manner::none) {
        advance(life_event::close_requested);
        steps_.stop();
        for (auto const& s : sessions_.snapshot()) s->end_links(action.links == manner::in_order);
    }
    if (action.frame != manner::none && has_transport())
        std::ignore = engine().close(std::move(why), action.frame == manner::overtaking);
    if (action.drops_transport)
        drop_transport();
    if (action.finishes)
        finish(why_closed({}));
    if (action.links == manner::in_order)
        advance_close(close_event::links_ended);
}

/// Writes what the socket takes at once. What the loss ends is over before any caller is woken.
void connection_core::drop_transport()
{
    if (ended() || !pump_)
        return end_stream();
    pump_->write(now());
    lose(make_error_code(aborting() ? error::operation_aborted : error::closed_locally), {});
    poll_events();
}

void connection_core::close_for(amqp_error why)
{
    enter([&] {
        if (phase() == detail::phase::opening)
            lose(make_error_code(error::closed_locally), why.to_string());
        else
            begin_close(std::move(why), true);
    });
}

void connection_core::give_up_close(call<> c, std::error_code why)
{
    auto const unsent = has_transport() && engine().state() == engine::connection_state::opened;
    auto const* const awaited = close_.state() == close_state::awaiting_detaches
                                    ? "its links to detach"
                                    : what_holds_an_end;
    auto const text = unsent ? "the close to " + where() + " still waited for " + awaited
                             : "the peer at " + where() + " did not answer the close in time";
    explain(text, make_error_code(error::closed_locally));
    auto const late = make_failure(why, text + why_late(why));  // while the sends are still there
    advance_close(close_event::given_up);
    complete(std::move(c), late);
}

/// Only the peer's close proves that it has processed our settlements and presettled messages.
void connection_core::start_abort(milliseconds grace) noexcept
{
    close_hooks_.flush();
    post([grace](connection_core& on) {
        on.write_held_back();
        on.ending_.code = make_error_code(error::operation_aborted);
        on.ending_.text = "the container of the connection to " + on.where() + " was destroyed";
        auto const needs_answer =
            on.has_settled_ || on.reports_.counted().sent().presettled > 0
            || std::ranges::any_of(on.sessions_, &session_core::has_prefetch_at_risk);
        on.advance_close(close_event::container_destroyed, {},
                         needs_answer ? grace : milliseconds{0});
    });
    // A connection that has ended may still wait for its peer to read the close.
    net::detail::post_with_retries(io().executor(), [self = shared_from_this()] {
        if (self->ended())
            self->end_stream();
    });
}

void connection_core::end_with_context()
{
    enter([] {});  // writes the settlements that the socket takes at once
    enter([this] { write_held_back(); });
    enter([this] { advance_close(close_event::given_up); });
    end_stream();
}

/// Everything that waits learns why, once. From here on calls fail where they are made.
void connection_core::finish(failure_ptr const& why)
try {
    auto const resumes = std::exchange(finish_was_interrupted_, false) && ended();
    if (ended() && !resumes)
        return;
    retire(shared_from_this());
    if (!resumes)
        set_ended(why);
    ending_.lost.reset();
    steps_.stop();
    login_.stop();
    disarm(backoff_);
    disarm(sweep_);
    if (dialer_)
        dialer_->stop();
    if (!resumes)
        advance_close(close_event::ended);
    if (auto c = connecting_.pop())
        complete(std::move(*c), why);
    for (auto const& s : sessions_.snapshot()) s->on_ended(why);
    order_.on_ended();
    while (auto c = sleeping_.pop()) complete(std::move(*c), why);
    close_mailbox();
    reports_.on_state(connection_state::closed, why);
    if (server_)
        server_->on_closed();
    while (auto c = closing_.pop()) complete(std::move(*c), nullptr);  // It waits for the reports.
    std::shared_ptr<session_core> gone;
    {
        std::lock_guard const lock{default_session_mutex_};
        gone.swap(default_session_);
    }
    publish();
} catch (std::bad_alloc const&) {
    finish_was_interrupted_ = true;  // on_exception() does the rest
    throw;
}

}  // namespace sluice::client::detail

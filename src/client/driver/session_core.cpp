// Sessions: begin, end, and what ends with them.
#include "client/driver/session_core.hpp"

#include "client/driver/blame.hpp"
#include "client/driver/link_core.hpp"
#include "client/state/unset_options.hpp"

#include <cstring>

namespace sluice::client::detail {
namespace {

constexpr milliseconds stall_reported_after{5'000};

}  // namespace

engine::session_options session_core::to_engine() const
{
    auto const& o = options_;
    engine::session_options out;
    out.next_outgoing_id = o.next_outgoing_id.value_or(transfer_id{unset_options.first_id});
    out.next_delivery_id = o.next_delivery_id.value_or(delivery_number{unset_options.first_id});
    if (o.incoming_window) {
        out.incoming_window = *o.incoming_window;
    } else {
        set_session_switches(out, connection_->profile());
        if (connection_->is_server())
            out.incoming_window = std::min(out.incoming_window, connection_->server().window_max());
    }
    out.handle_max = o.handle_max;
    out.buffered_bytes_max = o.buffered_bytes_max;
    out.policy = o.policy;
    out.offered_capabilities = o.offered_capabilities;
    out.desired_capabilities = o.desired_capabilities;
    out.properties = o.properties;
    return out;
}

// ---- any thread

session_core::session_core(std::shared_ptr<connection_core> connection,
                           std::shared_ptr<connection_core> const& user, bool holds,
                           session_options options)
    : connection_{std::move(connection)},
      weak_user_{user},
      user_{holds ? user : nullptr},
      completions_{connection_->container().make_completions(connection_->completions().get())},
      options_{std::move(options)},
      timeout_{options_.timeout.count() == 0 ? connection_->options().timeout : options_.timeout},
      transactions_{make_transaction_hooks(*connection_)},
      tally_{&connection_->reports().counted()}
{
}

session_core::~session_core() = default;

session_counters session_core::counters() const noexcept
{
    return {read_values(published_), tally_.sent(), tally_.received()};
}

void session_core::complete(call<> c, failure_ptr const& why)
{
    connection_->answer(*completions_, std::move(c.reply), why ? why->code : std::error_code{},
                        why);
}

void session_core::start_begin(std::shared_ptr<session_core> user, reply_ptr<client::session> r)
{
    auto const self = shared_from_this();
    connection_->submit(
        connection_->make_opening_call(client::session{std::move(user)}, completions_,
                                       std::move(r)),
        [self](connection_core&, call<> c) { self->begin(std::move(c)); },
        [self](call<> c) {
            self->end_unbegun();
            self->complete(std::move(c), self->failure());
        });
}

void session_core::start_end(amqp_error why, reply_ptr<> r)
{
    auto const self = shared_from_this();
    connection_->container().order().announce_end(connection_->order().id(this));
    connection_->submit(
        connection_->make_call(std::move(r)),
        [self, why = std::move(why)](connection_core& on, call<> c) {
            on.write_held_back();
            self->transactions_->before_end();
            if (!why.empty())
                on.write_queued();
            if (self->ended())
                self->complete(std::move(c), nullptr);
            else if (self->ending_.add(std::move(c), self->timeout_, on.now()))
                self->advance_close(
                    why.empty() ? close_event::close : close_event::close_with_error, why);
        },
        [self](call<> c) { self->complete(std::move(c), nullptr); });
}

void session_core::abandon(std::shared_ptr<session_core> self)
{
    completions_->handlers()->close_alone();
    auto const queued = connection_->post([self](connection_core&) {
        self->advance_close(close_event::close);
        self->user_.reset();
    });
    if (!queued)
        connection_->release_later(std::move(self));
}

/// One that is asked for after the end has the notification too.
std::shared_ptr<notice_channel<failure_ptr>> session_core::ends()
{
    auto made = ends_.subscribe(completions_, 1);
    return ended() ? ended_channel(completions_, failure()) : made;
}

void session_core::announce_end(failure_ptr const& why)
{
    set_ended(why);
    ends_.publish(why);
    ends_.close(why);
}

void session_core::request_flow(bool with_echo)
{
    if (ended() || connection_->ended())
        return;
    if (merge(with_echo ? flow | echo : flow))
        connection_->push_flow(*this);
}

// ---- strand

void session_core::begin(call<> c)
try {
    auto& on = *connection_;
    if (!beginning_.add(std::move(c), timeout_, on.now()))
        return on_ended(failure());
    if (unfit_ || on.ended())
        return on_ended(unfit_ ? unfit_ : on.failure());
    if (on.closing())
        return on_ended(make_failure(error::closed_locally,
                                     "connection to " + on.where() + " closed by this side"));
    on.add(shared_from_this());
    if (on.away())  // It is begun with the others when the connection is back.
        return advance(life_event::lost);
    auto made = on.engine().begin(to_engine());
    if (!made)
        return on_ended(make_failure(made.error(), "no session on the connection to " + on.where()
                                                       + on.why_too_large(made.error())));
    use(**made);
} catch (std::bad_alloc const&) {  // The connection ends, and completes the calls of its members.
    net::detail::retry_or_terminate("failing a call", [&] {
        if (!place)
            connection_->add(shared_from_this());
    });
    throw;
}

void session_core::use(engine::session& s)
{
    engine_ = &s;
    s.context = this;
    recovery_.on_begin();
}

void session_core::give_up_end(call<> c, std::error_code why)
{
    auto const unsent = engine_ && engine_->state() == engine::session_state::mapped;
    give_up(make_error_code(error::closed_locally), "end");
    complete(std::move(c), make_failure(why, (unsent ? std::string{"the end still waited for "}
                                                           + what_holds_an_end
                                                     : "the peer did not answer the end in time")
                                                 + connection_->why_late(why)));
}

void session_core::publish(bool with_idle_links) noexcept
{
    if (!engine_)  // A link that stayed marked would not mark its session again.
        return active_.visit([](link_core&) {});
    std::uint64_t values[counter_count];
    std::memcpy(values, &engine_->counters(), sizeof values);
#ifdef __GNUC__
#pragma GCC unroll 16
#endif
    for (std::size_t i = 0; i < counter_count; ++i) {
        values[i] += counted_before_[i];
        auto const before = published_[i].load(std::memory_order_relaxed);
        if (before == values[i])
            continue;
        published_[i].store(values[i], std::memory_order_relaxed);
        connection_->reports().count_session(i, values[i] - before);
    }
    if (with_idle_links)
        for (auto const& l : links_) l->publish();
    else
        active_.visit([](link_core& l) { l.publish(); });
    if (!window_is_closed())
        connection_->disarm(stall_);
    else if (!stall_.armed())
        connection_->arm(stall_, stall_reported_after);
}

std::size_t session_core::untaken_bytes() const
{
    auto sum = engine_ ? engine_->buffered_bytes() : 0;
    for (auto const& l : links_) sum += l->unread().inbox_bytes;
    return sum;
}

bool session_core::window_is_closed() const noexcept
{
    return engine_ && engine_->waiting_frames() >= std::max(engine_->options().incoming_window, 1u);
}

std::string session_core::why_window_is_closed() const
{
    if (!window_is_closed())
        return {};
    std::string names;
    for (auto const& l : links_)
        if (l->unread().occupy_window)
            names += (names.empty() ? "'" : ", '") + l->address() + "'";
    auto const receivers = std::ranges::count_if(links_, &link_core::is_receiver);
    return "the session window is closed by unread messages from " + names
           + "; a prefetch or drain must fit into the session's buffer and window, so receive "
             "them, grant less credit, "
           + (receivers > 1 ? "give that receiver its own session, " : "")
           + "or raise session_options::buffered_bytes_max";
}

/// A closed window is ordinary backpressure unless another receiver waits behind it.
void session_core::report_stall()
{
    for (auto const& l : links_)
        if (window_is_closed() && l->unread().is_starved)
            connection_->container().log()->write(log_level::warning, "stalled receivers",
                                                  "the receiver from '" + l->address()
                                                      + "' is stalled: " + why_window_is_closed());
}

void session_core::apply(std::uint64_t what)
{
    connection_->mark_active(*this);
    if (engine_ && !ended() && (what & flow))
        engine_->request_flow((what & echo) != 0);
}

void session_core::add(std::shared_ptr<link_core> l)
{
    auto& added = net::detail::retry_allocation([&]() -> auto& { return links_.add(l); });
    net::detail::retry_allocation([&] { active_.add(added); });
}

[[gnu::noinline]] void session_core::mark_active(link_core& l) noexcept
{
    active_.mark(l);
    connection_->mark_active(*this);
}

void session_core::remove(link_core& l)
{
    active_.remove(l);
    connection_->retire(l.shared_from_this());
    links_.remove(l);
    on_handle_freed();
}

bool session_core::on_browser_event(engine::event const& e)
{
    auto const has_ended = browsers_.on_event(e);
    if (has_ended)
        on_handle_freed();
    return has_ended;
}

void session_core::on_handle_freed()
{
    if (std::exchange(link_awaits_handle_, false))
        connection_->post(
            [self = shared_from_this()](connection_core&) { self->attach_waiting_links(); });
    resume_close();
}

bool session_core::awaits_detach(link_core const& link, result<engine::link*> const& attached)
{
    if (attached && *attached)
        return false;
    auto const why = attached ? std::error_code{} : attached.error();
    auto const frees_handle = [](link_core& l) { return l.is_receiver() && l.closing(); };
    auto const frees_name = [&](link_core& l) {
        return !l.is_receiver() && l.ended() && l.name() == link.name();
    };
    auto const waits = why == error::handle_max_exceeded
                           ? browsers_.any() || links_.any(frees_handle)
                           : why == error::link_name_in_use && !link.is_receiver()
                                 && links_.any(frees_name);
    link_awaits_handle_ = link_awaits_handle_ || waits || !why;
    return waits || !why;
}

void session_core::resume_close()
{
    advance_close(close_event::link_removed);
    connection_->on_link_removed();
}

void session_core::handle(engine::event const& e)
{
    switch (e.kind) {
    case engine::event_kind::session_begun:
        if (auto* const audit = connection_->auditor())
            audit->on_begun(*e.session);
        if (ended())
            return;
        connection_->disarm(again_);
        recovery_.on_begun(connection_->now());
        advance(life_event::opened);
        if (auto c = beginning_.pop())
            complete(std::move(*c), nullptr);
        return;
    case engine::event_kind::session_ended: {
        publish();
        if (!ended() && ended_with_connection(*engine_, e.code) && connection_->is_curable(e.code))
            return;  // it waits for the connection: see lose()
        transactions_->lose_all();
        if (!restore_after_end(e.code))
            on_ended(ended() ? failure() : why_ended(e.code));
        return;
    }
    case engine::event_kind::flow_mismatch:
        return connection_->container().log()->write(
            log_level::warning, "flow mismatches",
            "the peer at " + connection_->where() + " sent a wrong "
                + (e.code ? "delivery-id" : "next-outgoing-id") + "; the session continues");
    default: return;
    }
}

bool ended_with_connection(engine::session const& session, std::error_code code)
{
    return code && code != sluice::error::session_ended_by_peer
           && code != sluice::error::channel_max_exceeded
           && session.state() == engine::session_state::ended;
}

failure_ptr session_core::why_ended(std::error_code code) const
{
    auto error = engine_->error();
    auto const by_peer = code == sluice::error::session_ended_by_peer;
    if (ended_with_connection(*engine_, code) || connection_->aborting())
        return connection_->why_closed(code);
    if (by_peer && link_failure_ && is_about_a_detached_link(error))
        return make_failure(code, link_failure_->text + "; then the peer ended the session",
                            std::move(error));
    if (by_peer)
        return make_failure(code, "session ended by the peer", std::move(error));
    if (!code || code == sluice::error::closed_locally)
        return make_failure(make_error_code(sluice::error::closed_locally),
                            "session ended by this side");
    return make_failure(code, "session ended", std::move(error));
}

void session_core::adopt(engine::session& s)
{
    use(s);
    connection_->add(shared_from_this());
    if (s.begin(to_engine()) == sluice::error::too_large)
        std::ignore = s.end({.condition = std::string{condition::frame_size_too_small}});
}

void session_core::advance_close(close_event event, amqp_error why, failure_ptr cause)
{
    using manner = close_action::manner;
    auto const action = close_.on(
        event, {.is_connected = engine_ != nullptr,
                .awaits_detach = closing() && close_.waits_for_links() && delays_end(),
                .answer_is_optional = connection_->profile().drops_frames_at_end && links_.empty(),
                .frame_is_written = engine_ && engine_->state() != engine::session_state::mapped});
    if (ended())
        return;
    if (action.timer)
        connection_->arm(close_timer_, *action.timer);
    if (action.links != manner::none) {
        end_links(action.links == manner::in_order);
        advance(life_event::close_requested);
    }
    if (action.frame != manner::none && engine_) {
        if (!why.empty())
            transactions_->before_error_end(*this);
        std::ignore = engine_->end(std::move(why), action.frame == manner::overtaking);
        transactions_->lose_all();
    }
    if (action.finishes) {
        if (!cause)
            cause = make_failure(error::closed_locally, "session ended by this side");
        return engine_ ? fail(cause) : on_ended(cause);
    }
    if (action.links == manner::in_order)
        advance_close(close_event::links_ended);
}

bool session_core::delays_end() const { return browsers_.any() || awaits_detach() || transactions_->delays_end(); }

/// The peer would drop frames at an end, or a receiver is stopping. The answer to a detach proves
/// that the peer has processed and written everything of that link.
bool session_core::awaits_detach() const noexcept
{
    auto const& peer = connection_->profile();
    return can_delay_session_end(peer) && links_.any([&](link_core& l) {
        return delays_session_end({.phase = l.phase(),
                                   .is_receiver = l.is_receiver(),
                                   .is_stopping = l.is_stopping(),
                                   .awaits_attach = l.unanswered_attach().has_value()},
                                  peer);
    });
}

bool session_core::has_prefetch_at_risk() const noexcept
{
    return connection_->profile().fails_prefetch_on_loss
           && std::ranges::any_of(links_, &link_core::is_receiver);
}

void session_core::end_links(bool orderly)
{
    for (auto const& l : links_.snapshot())
        l->end_for(orderly ? end_cause::session_end : end_cause::session_abort);
}

/// The peer's state of the session is not known: it is ended at once, and what the peer may still
/// say is dropped.
void session_core::give_up(std::error_code why, char const* what)
{
    advance_close(close_event::given_up, {},
                  make_failure(why, std::string{"session given up: no answer to "} + what + " from "
                                        + connection_->where() + connection_->why_late(why)));
}

/// It is over for the application; the engine's session may still wait for the peer.
void session_core::fail(failure_ptr const& why)
{
    end_as(why);
    for (auto const& l : links_.snapshot()) l->fail(why);
    settle_calls(why);
}

void session_core::end_as(failure_ptr why)
{
    auto const begun = phase() >= detail::phase::open;
    announce_end(why);
    // The connection reports its own end.
    if (begun && !serves_management_only() && !connection_->failure())
        connection_->reports().on_end(why, describe_links());
    if (auto* const o = connection_->observed(); o && begun)
        o->tell(observed_end{connection_->where(), std::move(why)});
}

std::string session_core::describe_links() const
{
    constexpr std::size_t named_max = 5;
    std::string text;
    auto link = links_.begin();
    for (std::size_t i = 0; i < std::min(links_.size(), named_max); ++i, ++link)
        text += (i == 0 ? "; it took down the " : ", the ") + (*link)->refers_to();
    if (links_.size() > named_max)
        text += " and " + std::to_string(links_.size() - named_max) + " more";
    return text;
}

void session_core::overflow(amqp_error why)
{
    if (engine_)
        advance_close(close_event::given_up, why,
                      make_failure(make_error_code(error::inbox_overflow),
                                   "session ended by this side", why));
}

void session_core::on_ended(failure_ptr why)
{
    publish();
    if (!ended())
        end_as(why);
    connection_->disarm(again_);
    connection_->disarm(stall_);
    connection_->disarm(close_timer_);
    browsers_.clear();
    advance_close(close_event::ended);
    for (auto const& l : links_.snapshot()) l->on_ended(why);
    if (auto* const gone = std::exchange(engine_, nullptr)) {
        gone->context = nullptr;
        connection_->engine().forget(*gone);
    }
    settle_calls(why);
    transactions_->forget();
    connection_->remove(*this);
    user_.reset();
}

void session_core::settle_calls(failure_ptr const& why)
{
    if (auto c = beginning_.pop())
        complete(std::move(*c), why);
    while (auto c = ending_.pop()) complete(std::move(*c), nullptr);
}

// ---- recovery

void session_core::lose()
{
    if (ended())
        return on_ended(failure());
    if (phase() == detail::phase::closing)
        return on_ended(make_failure(make_error_code(sluice::error::closed_locally),
                                     "session ended by this side"));
    recovery_.on_lost();
    release_engine();
    for (auto const& l : links_.snapshot()) l->lose(loss::connection);
}

/// @returns the engine's session, if there was one; its links are still there
engine::session* session_core::release_engine()
{
    advance(life_event::lost);
    publish();
    for (std::size_t i = 0; i < counter_count; ++i)
        counted_before_[i] = published_[i].load(std::memory_order_relaxed);
    transactions_->forget();
    link_failure_ = nullptr;
    browsers_.clear();
    connection_->disarm(again_);
    if (engine_)
        engine_->context = nullptr;
    return std::exchange(engine_, nullptr);
}

/// @returns false if the session ends as it would without recovery
bool session_core::restore_after_end(std::error_code code)
{
    auto& on = *connection_;
    if (!code || ended_with_connection(*engine_, code) || phase() != detail::phase::open
        || !on.recovers() || on.is_server() || on.closing() || serves_management_only())
        return false;
    auto const why = last_end_ = why_ended(code);
    auto const links = links_.snapshot();
    if (!is_refusal(why->error)) {  // The verdicts below attribute a refusal.
        auto sharing = links;
        std::erase_if(sharing, std::mem_fn(&link_core::is_on_private_session));
        if (blame_a_call(sharing, why) && on.note_blamed_call())
            recovery_.forgive();
    }
    std::vector<link_evidence> evidence;
    for (auto const& l : links) evidence.push_back(l->evidence(code));
    auto const [attempt, verdicts] = recovery_.on_ended(
        *on.reconnect(), {.url = on.where(), .why = why, .is_session = true}, evidence, on.now());
    on.reports().on_failure(attempt);
    if (!attempt.next_delay) {
        on_ended(after_retries(why, recovery_.failures(), "begin it again"));
        return true;
    }
    auto* const gone = release_engine();
    for (std::size_t i = 0; i < links.size(); ++i)
        if (verdicts[i] == link_verdict::blamed)
            links[i]->on_blamed(code);
        else if (verdicts[i] != link_verdict::unaffected)
            links[i]->on_session_lost(why, verdicts[i] == link_verdict::suspect);
    on.engine().forget(*gone);
    on.arm(again_, *attempt.next_delay);
    return true;
}

bool session_core::serves_management_only() const
{
    return !links_.empty() && std::ranges::all_of(links_, &link_core::is_for_management);
}

void session_core::begin_again()
{
    if (ended())  // given up meanwhile
        return on_ended(failure());
    auto made = connection_->engine().begin(to_engine());
    if (!made && made.error() == sluice::error::connection_not_open)
        return;  // it has ended again, and the event that says so comes next
    if (!made)
        return on_ended(make_failure(made.error(), "cannot restore the session after reconnecting"
                                                       + connection_->why_too_large(made.error())));
    use(**made);
    if (beginning_.empty())
        connection_->arm(again_, timeout_);
}

void session_core::attach_waiting_links()
{
    for (auto const& l : links_.snapshot()) l->attach_if_waiting();
}

void session_core::on_timer()
{
    using action = session_recovery::timer_action;
    auto const silence = make_error_code(sluice::error::timed_out);
    switch (recovery_.on_timer()) {
    case action::begin_elsewhere:
        if (connection_->try_other_host(last_end_))
            return;
        [[fallthrough]];
    case action::begin: begin_again(); return attach_waiting_links();
    case action::reconnect:
        return connection_->lose(silence, "no answer when a session was begun again");
    case action::give_up: return give_up(silence, "begin");
    }
}

}  // namespace sluice::client::detail

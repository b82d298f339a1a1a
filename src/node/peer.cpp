// What a peer says, and where it goes.
#include "node/peer.hpp"

#include "node/attach.hpp"
#include "node/checks.hpp"
#include "node/management.hpp"
#include "node/must_allocate.hpp"
#include "node/node_core.hpp"
#include "node/outcomes.hpp"
#include "node/transactions/transactions.hpp"

#include <limits>

namespace sluice::node::detail {

namespace {

std::uint32_t to_ms(milliseconds t) noexcept
{
    return static_cast<std::uint32_t>(
        std::clamp<std::int64_t>(t.count(), 0, std::numeric_limits<std::int32_t>::max()));
}

}  // namespace

// ---- links

node_link::node_link(peer& p, engine::link& l) : peer_{p}, link_{l}, id_{p.core().next_id()} {}

link_key node_link::key() const
{
    return {.user = peer_.user(),
            .container = peer_.container_id(),
            .name = link_.name(),
            .ours = link_.role()};
}

void node_link::detach(std::string_view condition, std::string text, bool overtake)
{
    detach(amqp_error{std::string{condition}, std::move(text)}, overtake);
}

void node_link::detach_for_lost_message(amqp_error why)
{
    peer_.on_message_lost(why);
    detach(std::move(why));
}

void node_link::reject(engine::incoming_delivery& d, amqp_error const& why, bytes_view txn_id)
{
    auto const settle = [&](amqp_error const& told) {
        auto state = encoded(delivery_state{rejected{.error = told.view()}});
        if (!txn_id.empty())
            state =
                encoded(delivery_state{transactional_state{.txn_id = txn_id, .outcome = {state}}});
        return static_cast<engine::receiver&>(link_).settle(d, {state});
    };
    if (settle(why) == error::too_large)
        std::ignore = settle({.condition = why.condition, .description = {}, .info = why.info});
    peer_.write_before_input();
}

void node_link::detach(amqp_error why, bool overtake)
{
    // A link that ends with its queue, or with the other link of its port, is not refused.
    if (!std::exchange(detached_here_, true) && why.condition != condition::resource_deleted)
        peer_.core().on_refused(warning::link, "detached a link", &peer_, why);
    std::ignore = link_.detach(true, std::move(why), overtake);
    peer_.write_before_input();
    peer_.touch();
}

peer::peer(node_core& core, std::shared_ptr<io::io_thread> thread)
    : engine_stream{std::move(thread), core.options().close_timeout},
      core_{core},
      id_{core.next_id()},
      metadata_{core.memory(), core.memory().connection_metadata_max()},
      buffers_{core.peers().buffers()}
{
}

peer::~peer() = default;

void peer::begin(std::unique_ptr<net::byte_stream> stream, clock_time time_left)
{
    auto const& o = core_.options();
    address_ = stream->peer();
    engine::connection_options e;
    e.container_id = o.container_id;
    e.report_strays = true;
    net::sasl_server_options who{.users = core_.users(), .plain = o.allow_plain_unencrypted};
    if (o.check_password)
        who.check_password = std::cref(o.check_password);
    login_ = std::make_unique<io::sasl_acceptor>(std::move(who), stream->security());
    login_->configure(e, time_left);
    e.max_frame_size = o.max_frame_size;
    e.outgoing_frame_max = o.max_frame_size;
    e.channel_max = o.channel_max;
    e.idle_timeout_ms = to_ms(o.idle_timeout);
    e.offered_capabilities = {"ANONYMOUS-RELAY", "SHARED-SUBS",        sole_connection_capability,
                              "sluice:channels", "sluice:keep-closed", "sluice:work-queue"};
    e.properties = core_.connection_properties();
    start(std::move(stream), std::move(e), login_->mechanisms());
}

std::string peer::description() const
{
    return user_.empty() ? address_ : "user '" + user_ + "' at " + address_;
}

bool peer::has_unread(bytes const& txn_id) const
{
    return std::ranges::any_of(links_, [&](auto const& l) { return l->has_unread(txn_id); });
}

void peer::touch() { core_.run_later(*this); }

void peer::call_when_written(node_link& l) { waiting_.push_back(&l); }

void peer::add(engine::link& l, std::unique_ptr<node_link> made)
{
    made->place = links_.size();
    links_.push_back(std::move(made));
    l.context = links_.back().get();
    core_.count_link(1);
}

void peer::add_reply_link(std::string const& address, reply_link& l) { reply_links_[address] = &l; }

void peer::remove_reply_link(std::string const& address, reply_link const& l) noexcept
{
    auto const it = reply_links_.find(address);
    if (it != reply_links_.end() && it->second == &l)
        reply_links_.erase(it);
}

amqp_error peer::cannot_reply(std::string const& to) const
{
    if (auto const it = reply_links_.find(to); it != reply_links_.end()) {
        if (it->second->has_room())
            return {};
        return {condition::resource_limit_exceeded, "'" + to + "' has too many unread replies", {}};
    }
    if (!core_.addresses().find_queue(to))
        return {condition::not_found,
                "no link of this connection has the target '" + to
                    + "', and no queue has that name",
                {}};
    return denied(net::access::write, to);
}

amqp_error peer::reply(std::string const& to, bytes octets)
{
    if (auto no = cannot_reply(to); !no.empty())
        return no;
    if (auto const it = reply_links_.find(to); it != reply_links_.end()) {
        if (it->second->send(std::move(octets)))
            return {};
        return {condition::resource_limit_exceeded, "'" + to + "' has too many unread replies", {}};
    }
    auto const made = message::make(std::move(octets), 0, core_.now(), core_.wall_clock());
    auto& q = *core_.addresses().find_queue(to);
    entry e{.message = *made};
    return q.push(e) ? amqp_error{} : q.refusal(e);
}

void peer::close(std::string_view condition, std::string text)
{
    close(amqp_error{std::string{condition}, std::move(text)});
}

void peer::close(amqp_error why)
{
    if (!std::exchange(closed_here_, true) && !core_.peers().stopping())
        core_.on_refused(warning::connection, "closed a connection", this, why);
    std::ignore = engine().close(std::move(why));
    write_before_input();
    limit_close();
    touch();
}

void peer::on_message_lost(amqp_error const& why)
{
    if (unreported_.empty())
        unreported_ = why;
}

void peer::doom(raw_value state, std::string const& why)
{
    if (auto const named = as_transactional(state))
        if (auto* const t = core_.find_transaction(to_bytes(named->txn_id), *this))
            t->doom(why);
}

amqp_error peer::not_open(bytes const& txn_id) const
{
    if (transactions.contains(txn_id))
        return {condition::transaction_timeout, "the transaction has timed out [4.5.8]"};
    return {condition::transaction_unknown_id,
            "the transaction is not open on this connection [4.4]"};
}

// ---- events

void peer::on_event(engine::event const& e)
{
    using kind = engine::event_kind;
    switch (e.kind) {
    case kind::sasl_init:
    case kind::sasl_response: return on_sasl(e.kind);
    case kind::connection_requested: return on_open();
    case kind::connection_closed:
        report_failure(e.code);
        write_before_input();
        return on_closed();
    case kind::session_requested: return on_session(*e.session);
    case kind::session_ended: {
        auto const lost = engine().state() == engine::connection_state::ended;
        if (e.code && engine().state() == engine::connection_state::opened
            && !e.session->ended_by_peer() && !e.session->error().empty()) {
            if (engine().error().empty())  // Otherwise the connection is reported.
                core_.on_refused(warning::connection, "ended a session", this, e.session->error());
            on_message_lost(e.session->error());  // a failed session discards its frames
            write_before_input();
        }
        return end_session(*e.session, lost ? ending::connection : ending::session);
    }
    case kind::link_requested: return on_link(*e.link);
    case kind::link_detached: {
        if (e.code && e.code != error::link_detached_by_peer) {
            if (e.link->context)
                core_.on_refused(warning::link, "detached a link", this, e.link->error());
            write_before_input();
        }
        auto const closed = e.link->closed_by_peer() || !e.link->error().empty();
        end_link(*e.link, closed ? ending::closed : ending::detached);
        return e.session->forget(*e.link);
    }
    default: break;
    }
    auto* const l = e.link ? static_cast<node_link*>(e.link->context) : nullptr;
    if (!l)
        return;
    if (e.kind == kind::link_attached)
        l->on_attached();
    else if (e.kind == kind::credit && !l->can_acquire_in_transaction()
             && !is_null(map_reader{static_cast<engine::sender*>(e.link)->flow_properties()}.find(
                 "txn-id")))
        l->detach(condition::not_implemented,
                  "replies cannot be acquired in a transaction [4.4.3]");
    else
        l->on_event(e);
}

/// Slow checks run one after the other on another thread, so a flood of logins delays nobody who
/// is logged in.
void peer::on_sasl(engine::event_kind kind)
{
    auto check = login_->on_event(engine(), kind, core_.peers().password_checks());
    if (!check)
        return;
    core_.callbacks().post([this, self = shared_from_this(), check = std::move(check)]() mutable {
        io().post([this, self = std::move(self), result = check()] {
            if (connected() && login_)
                enter([&] { login_->respond(engine(), result); });
        });
    });
}

void peer::on_link(engine::link& l)
{
    if (!metadata_.admit(l))
        return on_metadata_exceeded();
    late_.stop_waiting(&l.session());  // so that a new consumer gets the older messages first
    if (are_fields(l.remote_attach().properties, "attach"))
        attach_link(*this, l);
    // A refusal must not be overtaken, and a sender's credit counts only once it is written.
    if (!l.context || l.role() == role::receiver)
        write_before_input();
}

void peer::on_metadata_exceeded()
{
    close(condition::resource_limit_exceeded,
          "the sessions and links of this connection hold " + std::to_string(metadata_.size())
              + " bytes, which exceeds connection_metadata_max or the node's metadata_max");
    if (output_blocked())  // the engine takes more links until the close is written
        hold_input(true);
}

/// Reports the refusals that the engine has decided.
void peer::report_failure(std::error_code code)
{
    auto const& why = engine().error();
    if (code == error::sasl_auth_failed)
        core_.on_refused(warning::login, "failed login", this, why);
    else if (!why.empty() && !engine().closed_by_peer() && !std::exchange(closed_here_, true))
        core_.on_refused(warning::connection, "closed a connection", this, why);
}

void peer::on_closed()
{
    while (!links_.empty()) end_link(links_.back()->engine_link(), ending::connection);
    late_.stop_waiting(nullptr);
    core_.containers().remove(*this);
    core_.on_connection_closed(*this);
    if (!unreported_.empty())
        std::ignore = engine().close(std::exchange(unreported_, {}));
}

void peer::on_out_of_memory()
{
    abandoned_ = true;
    core_.on_out_of_memory();
    close(condition::resource_limit_exceeded, "the node is out of memory");
}

void peer::end_link(engine::link& l, ending how)
{
    metadata_.invalidate();
    if (auto const& why = l.error(); l.role() == role::receiver
                                     && (why.condition == condition::transfer_limit_exceeded
                                         || why.condition == condition::message_size_exceeded))
        on_message_lost(why);
    auto* const gone = static_cast<node_link*>(std::exchange(l.context, nullptr));
    if (!gone)
        return;
    try {
        gone->on_ended(how);
    } catch (std::bad_alloc const&) {
        core_.memory().release_reserve();  // its destructor returns what it still holds
    }
    std::erase(waiting_, gone);
    if (gone->place_after_events)
        after_events_[*gone->place_after_events] = nullptr;
    must_allocate(core_.memory(), [&] { core_.forget(*gone); });
    core_.count_link(-1);
    auto const place = gone->place;
    auto const held = std::move(links_[place]);
    if (place + 1 != links_.size()) {
        links_[place] = std::move(links_.back());
        links_[place]->place = place;
    }
    links_.pop_back();
}

void peer::end_session(engine::session& s, ending how)
{
    s.for_each_link([&](engine::link& l) { end_link(l, how); });
    metadata_.invalidate();
    late_.stop_waiting(&s);
    core_.on_session_ended(s);
    engine().forget(s);
}

void peer::on_open()
{
    user_ = login_->user();
    login_.reset();
    container_id_ = std::string{engine().remote_open().container_id};
    identity_ = std::make_shared<publisher const>(
        publisher{.id = id_, .user = user_, .container_id = container_id_});
    if (core_.peers().stopping())
        return close(condition::connection_forced, "the node is stopping");
    if (core_.users() && !core_.users()->find(user_))  // the users may have changed since SASL
        return close(condition::unauthorized_access,
                     "user '" + user_ + "' is not a user of this node any more");
    if (container_id_.size() > name_max)
        return close(condition::invalid_field,
                     "the container id has " + std::to_string(container_id_.size())
                         + " bytes; the limit is " + std::to_string(name_max));
    if (!are_fields(engine().remote_open().properties, "open"))
        return;
    if (auto why = core_.containers().admit(*this); !why.empty())
        return close(std::move(why));
    std::ignore = engine().open();
}

bool peer::are_fields(raw_value properties, char const* whose)
{
    auto const good = has_symbols_as_keys(properties);
    if (!good)
        close(condition::decode_error,
              std::string{whose} + ".properties has a key that is not a symbol [2.8.13]");
    return good;
}

void peer::on_session(engine::session& s)
{
    if (!metadata_.admit(s))
        return on_metadata_exceeded();
    if (!are_fields(s.remote_begin().properties, "begin"))
        return;
    auto const& o = core_.options();
    constexpr std::uint32_t initial_window = 1'024;
    engine::session_options e;
    e.incoming_window = o.incoming_window.value_or(initial_window);
    e.handle_max = o.handle_max;
    e.policy = o.policy;
    // This closes the window only for what producers leave unread while their queues are full.
    // Other deliveries are taken at once, and watch_buffers() limits the unfinished ones.
    e.buffered_bytes_max = o.connection_buffered_max / 32;
    if (s.begin(std::move(e)) == error::channel_max_exceeded)
        close(condition::not_allowed,
              "the number of sessions exceeds the client's own channel-max of "
                  + std::to_string(engine().remote_open().channel_max) + " [2.7.1]");
}

bool peer::call_after_events(node_link& l)
{
    if (!in_events())
        return false;
    if (!l.place_after_events) {
        after_events_.push_back(&l);
        l.place_after_events = after_events_.size() - 1;
    }
    return true;
}

void peer::on_stray(engine::stray_frame const& frame)
{
    if (frame.role == role::receiver)
        late_.apply(frame, *this);
    else
        doom({frame.state}, "a transfer was dropped because its link had ended");
}

void peer::on_events_done()
{
    late_.expire(now());
    if (std::exchange(retry_due_, false))
        for (auto const& l : links_) l->retry();
    for (auto* const l : after_events_)
        if (l)
            l->get_in_line();
    for (std::size_t i = 0; i < after_events_.size(); ++i)
        if (auto* const l = std::exchange(after_events_[i], nullptr)) {
            l->place_after_events.reset();
            l->on_events_done();
        }
    after_events_.clear();
    core_.channels().flush();  // so that what is for this peer goes out in this turn
}

void peer::on_written()
{
    if (waiting_.empty())
        return;
    for (auto* const l : std::exchange(waiting_, {})) l->on_written();
}

bool peer::has_room() noexcept
{
    auto const room = unsettled_ < core_.options().connection_unsettled_max;
    starved_ = starved_ || !room;
    return room;
}

io::clock_time peer::on_turn_end()
{
    if (!unreported_.empty() && !input_waits() && !output_blocked())
        unreported_ = {};
    if (starved_ && unsettled_ <= core_.options().connection_unsettled_max / 4 * 3) {
        starved_ = false;
        for (std::size_t i = 0; i < links_.size(); ++i) links_[i]->on_room();
    }
    if (buffers_.has_grown(engine().counters().bytes_received))
        watch_buffers();
    return late_.next();
}

void peer::update_accounts()
{
    metadata_.recount(engine());
    if (buffers_.held() > 0)
        watch_buffers();
}

/// Links and sessions limit their own incomplete messages. This limits the sum of many sessions.
void peer::watch_buffers()
{
    using verdict = io::buffer_watch::verdict;
    std::size_t held = 0;
    engine().for_each_session([&](engine::session& s) { held += s.buffered_bytes(); });
    auto const result = buffers_.check(held, engine().counters().bytes_received, now());
    auto const& account = core_.peers().buffers();
    if (result == verdict::connection_exceeded)
        close(condition::resource_limit_exceeded,
              std::to_string(held) + " bytes of unfinished messages on this connection, more than "
                  + std::to_string(account.connection_max));
    else if (result == verdict::total_exceeded)
        close(condition::resource_limit_exceeded, "the node holds " + std::to_string(account.total)
                                                      + " bytes of unfinished messages, more than "
                                                      + std::to_string(account.total_max));
}

void peer::on_gone()
{
    core_.memory().with_reserve([this] { on_closed(); });
    metadata_.clear();
    buffers_.clear();
    core_.remove(*this);
}

}  // namespace sluice::node::detail

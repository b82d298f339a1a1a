// One end's user: what it does by itself, and what it makes of events.
#include "world.hpp"

namespace sluice::prop {

namespace {

/// Errors that a user of this world gives; every other one is an engine's complaint about a peer
/// that keeps all rules.
constexpr char wanted_error[] = "test:wanted";

amqp_error some_error(choices& c)
{
    if (!c.flag("with an error", 3))
        return {};
    amqp_error why{
        .condition = wanted_error, .description = std::string(c.below(7), 'x'), .info = {}};
    if (c.flag("and its info")) {
        bytes info;
        map_writer{info}.add(symbol{"variant"}, c.below(1000)).finish();
        why.info = std::move(info);
    }
    for (auto i = c.flag("and a long text", 4) ? 200 : 0; i > 0; --i)
        why.description += "\xe2\x82\xac";
    return why;
}

bytes acceptance() { return {encoded_accepted.begin(), encoded_accepted.end()}; }

bytes some_outcome(choices& c)
{
    if (c.flag("rejected", 8))
        return encoded(delivery_state{rejected{}});
    if (c.flag("released", 7))
        return encoded(delivery_state{released{}});
    if (c.flag("modified", 6))
        return encoded(delivery_state{modified{.delivery_failed = c.flag("delivery_failed")}});
    transcript::detail("accepted");
    if (!c.flag("in a transaction", 5))
        return acceptance();
    return encoded(delivery_state{transactional_state{.txn_id = parcel_pattern(c.below(2)).first(4),
                                                      .outcome = {encoded_accepted}}});
}

bytes_view as_bytes(std::string_view text) { return std::as_bytes(std::span{text}); }

/// The context of a delivery that was settled in its middle: it must not be used again.
void* const done_with = reinterpret_cast<void*>(~std::uintptr_t{0});

template <class T>
void erase(std::vector<T*>& from, void const* what)
{
    std::erase_if(from, [&](T* x) { return static_cast<void const*>(x) == what; });
}

std::size_t number_of(e::outgoing_delivery const& d)
{
    return reinterpret_cast<std::uintptr_t>(d.context);
}

e::connection_options connection_options_of(world const& w, std::size_t side)
{
    auto const& o = w.options;
    transcript::given(side_name(side), ": open", w.drawn.authenticates ? " after SASL" : "");
    if (o.idle_timeout_ms[side] != 0)
        transcript::detail("idle_timeout_ms=", o.idle_timeout_ms[side]);
    return {.container_id = side == 0 ? "left" : "right",
            .hostname = side == 0 ? "right.test" : "",
            .listener = side == 1,
            .sasl = w.drawn.authenticates ? e::sasl_mode::required : e::sasl_mode::none,
            .max_frame_size = o.max_frame_size + w.drawn.accepts_more[side],
            .outgoing_frame_max = o.max_frame_size + w.drawn.would_write_more[side],
            .channel_max = 9,
            .idle_timeout_ms = o.idle_timeout_ms[side],
            .offered_capabilities = {"offered"},
            .desired_capabilities = {"desired"}};
}

}  // namespace

world_end::world_end(world& w, std::size_t side)
    : engine{w.tuned(connection_options_of(w, side))},
      world_{w},
      side_{side},
      challenges_left_{w.options.seed % 3}
{
    if (side == 1)
        engine.sasl_offer({"EXTERNAL", "PLAIN"});
}

void world_end::expect(bool holds, char const* otherwise)
{
    if (!holds)
        world_.object(otherwise);
}

world_end& world_end::peer() const { return *world_.ends[1 - side_]; }

/// @returns null unless both ends have begun, and the peer's user has not ended it
e::session* world_end::peer_of(e::session const& s) const
{
    auto const found = std::ranges::find_if(peer().sessions, [&](auto const* other) {
        return s.state() == e::session_state::mapped && other->state() == s.state()
               && other->local_channel() == s.remote_channel()
               && other->remote_channel() == s.local_channel();
    });
    return found == peer().sessions.end() ? nullptr : *found;
}

/// @returns null unless both ends are attached, and the peer's user has not detached it
e::link* world_end::peer_of(e::link const& l) const
{
    auto const among = [&](auto const& links) -> e::link* {
        auto const found = std::ranges::find_if(links, [&](e::link const* other) {
            return l.attached() && other->attached() && other->name() == l.name();
        });
        return found == links.end() ? nullptr : *found;
    };
    return l.role() == role::sender ? among(peer().receivers) : among(peer().senders);
}

/// @returns null while not even its number is here
parcel* world_end::parcel_of(e::incoming_delivery const& d) const
{
    auto const packed = reinterpret_cast<std::uintptr_t>(d.context);
    auto const at = world_.parcels.find(packed != 0 ? static_cast<std::uint32_t>(packed)
                                                    : parcel_number(d.body()));
    return at == world_.parcels.end() ? nullptr : &at->second;
}

void world_end::act_on(act what, choices& c)
{
    switch (what) {
    case act::send: return send(c, false);
    case act::send_settled: return send(c, true);
    case act::stream: return start_stream(c);
    case act::body_ready: return wake_sources();
    case act::cancel: return cancel(c);
    case act::sender_settle: return settle_first(c);
    case act::credit: return change_credit(c);
    case act::credit_window:
        if (auto* const r = pick(receivers, c))
            r->set_credit_window(c.number("window", 0, 5));
        return;
    case act::drain:
        if (auto* const r = pick(receivers, c)) {
            world_.notes_of(*r).is_draining = world_.notes_of(*r).has_drained = true;
            r->drain();
        }
        return poll();
    case act::flow_link:
        if (auto* const l = pick(receivers, c))
            ask_flow(l, &l->session(), false, c.flag("echo"));
        return;
    case act::flow_session:
        if (auto* const s = pick_session(c))
            ask_flow(nullptr, s, false, c.flag("echo"));
        return;
    case act::settle: return settle(c);
    case act::update: return update(c);
    case act::read_body: return read_body(c);
    case act::begin: return begin_one(c);
    case act::end: return end_one(c);
    case act::attach: return attach_one(c);
    case act::detach: return detach_one(c);
    case act::close: return close_one(c);
    case act::tune: return tune(c);
    case act::hurry: return hurry(c);
    default: return;
    }
}

/// It takes the same digit however many links there are, so that the later choices of a step
/// survive the removal of an earlier step.
template <class Link>
Link* world_end::pick(std::vector<Link*> const& from, choices& c) const
{
    auto const digit = c.below(24);
    if (from.empty())
        return nullptr;
    auto* const chosen = from[digit % from.size()];
    if (transcript::is_recording())
        transcript::detail("on ", label(*chosen));
    return chosen;
}

e::session* world_end::pick_session(choices& c) const
{
    auto const digit = c.below(6);
    if (sessions.empty())
        return nullptr;
    auto* const chosen = sessions[digit % sessions.size()];
    transcript::detail("on channel ", chosen->local_channel());
    return chosen;
}

void world_end::note_who_can_send()
{
    auto& judge = world_.books.turns_of[side_];
    judge.begin_write();
    for (auto* s : senders) {
        // The peer can attach a link to a session that is ending.
        if (!s->attached() || s->queued() == 0 || closing
            || world_.notes_of(s->session()).is_ending)
            continue;
        e::outgoing_delivery const* next = nullptr;
        auto sent = s->unsettled();  // these come first
        s->for_each_delivery([&](auto& d) { next = sent-- == 0 ? &d : next; });
        auto const& p = world_.parcels.at(static_cast<std::uint32_t>(number_of(*next)));
        judge.note(label(*s), *s, p.size && next->state() != e::outgoing_state::aborting);
    }
}

/// Holds credit and windows against the model, and buffers against their options.
void world_end::check_allowances()
{
    if (!engine.opened())
        return;
    for (auto* s : sessions)
        if (auto const* const model = world_.notes_of(*s).session_model)
            expect(s->state() != e::session_state::mapped
                       || s->remote_incoming_window() == model->window(),
                   "a session has another window than its peer's latest flow leaves");
    for (auto* s : senders)
        if (auto const* const model = world_.notes_of(*s).model;
            model && s->attached() && !s->over()
            && s->session().state() == e::session_state::mapped)
            world_.object_if(check_credit(*s, *model));
    for (auto* r : receivers) {
        if (r->over() || (r->unread_bytes() == 0 && r->waiting_frames() == 0))
            continue;
        world_.books.met.frames_waited = world_.books.met.frames_waited || r->waiting_frames() > 0;
        world_.object_if(check_buffers(*r, world_.notes_of(*r), world_.notes_of(r->session()),
                                       engine.options().max_frame_size));
    }
}

/// Call after each write, before anything can change the room.
void world_end::check_renewals()
{
    for (auto* s : sessions) {
        if (s->state() != e::session_state::mapped && s->state() != e::session_state::begin_sent)
            continue;
        auto& renewals = world_.books.model.session_at(side_, s->local_channel()).renewals;
        if (renewals.empty())
            continue;
        std::uint32_t reserved = 0;
        s->for_each_link(
            [&](e::link& l) { reserved += l.over() ? 0 : world_.notes_of(l).reserved; });
        for (auto const window : renewals)
            world_.object_if(check_renewal(window, *s, world_.notes_of(*s).given, reserved));
        renewals.clear();
    }
}

void world_end::change_credit(choices& c)
{
    auto* const r = pick(receivers, c);
    if (r && c.one_in(3))
        r->set_credit(c.number("set_credit", 0, 4));
    else if (r)
        r->add_credit(c.number("add_credit", 1, 3));
}

void world_end::ask_flow(e::link* l, e::session* s, bool within_frame, bool echo)
{
    if (s->state() == e::session_state::mapped && (!l || l->attached()))
        world_.books.ask(side_, s->local_channel(), l ? label(*l) : "",
                         static_cast<std::size_t>(s->counters().transfers_written), within_frame);
    if (l)
        static_cast<e::receiver*>(l)->request_flow(echo);
    else
        s->request_flow(echo);
}

void world_end::send(choices& c, bool settled)
{
    auto* const s = pick(senders, c);
    if (!s)
        return;
    auto const number = world_.next_parcel_++;
    transcript::detail("parcel ", number);
    auto const size_max = 2500 * world_.drawn.scale;
    auto const limit = s->remote_attach().max_message_size.value_or(UINT64_MAX);
    auto const least = limit < size_max && c.one_in(6) ? static_cast<unsigned>(limit) : 0;
    std::size_t const size = least != 0
                                 ? c.number("bytes", least, least + 1)
                                 : c.number("bytes", parcel_size_min, c.one_in(3) ? size_max : 63);
    auto& p = world_.parcels[number] = {
        .number = number, .body = bytes(size), .size = size, .settled = settled};
    write_parcel(number, 0, p.body);
    enqueue(*s, p, c);
}

/// Draws what a transfer says besides its payload, and sends the parcel.
void world_end::enqueue(e::sender& s, parcel& p, choices& c)
{
    p.link = s.name();
    p.side = side_;
    p.sender = &world_.notes_of(s);
    if (c.flag("with a format"))
        p.message_format = p.number << 8;
    if (c.one_in(2)) {
        p.tag.resize(c.number("tag_bytes", 5, 32));
        write_parcel(p.number, 0, p.tag);
        p.resumes = !s.options().unsettled.empty() && c.flag("resume");
    }
    if (c.flag("in a transaction", 4))
        p.state = encoded(delivery_state{
            transactional_state{.txn_id = parcel_pattern(p.number).first(1 + c.below(32))}});
    else if (c.flag("with the state received", 5))
        p.state = encoded(delivery_state{received{.section_number = p.number}});
    e::send_options const options{.settled = p.settled,
                                  .notify_sent = true,
                                  .resume = p.resumes,
                                  .message_format = p.message_format,
                                  .tag = p.tag,
                                  .state = {p.state},
                                  .context = reinterpret_cast<void*>(std::uintptr_t{p.number})};
    bytes_view const body{p.body};
    auto const split = c.below(body.size() + 1);
    auto const sent =
        p.size ? s.send({.head = body.first(split), .tail = body.subspan(split)}, options)
               : s.send(*world_.sources.at(p.number), options);
    auto const limit = s.remote_attach().max_message_size.value_or(UINT64_MAX);
    expect(!s.attached() || closing || world_.notes_of(s.session()).is_ending
               || static_cast<bool>(sent) == (body.size() <= limit),
           "a send is not decided by the peer's max-message-size");
    if (sent)
        p.tag.assign((*sent)->tag().begin(), (*sent)->tag().end());
    else
        world_.parcels.erase(std::uint32_t{p.number});
}

void world_end::start_stream(choices& c)
{
    auto* const s = pick(senders, c);
    if (!s)
        return;
    auto const number = world_.next_parcel_++;
    auto source = std::make_unique<parcel_source>(number);
    transcript::detail("parcel ", number);
    auto const settled = c.flag("presettled", 4);
    auto const asks_for_link = c.one_in(2);
    for (auto pulls = c.below(7); pulls > 0; --pulls) {
        auto pull = world_.some_choices();
        if (world_.options.streams_fail && pull.flag("fail", 17))
            source->script.push_back({e::pull_status::failed, 0});
        else if (pull.flag("pause", 5))
            source->script.push_back({e::pull_status::not_ready, 0});
        else
            source->script.push_back(
                {e::pull_status::bytes, pull.number("bytes", 1, 900 * world_.drawn.scale)});
    }
    source->meanwhile = [this, asks_for_link, s] {
        ++world_.pulls_;
        if (world_.random() % 4 != 0)
            return;
        auto& session = s->session();
        auto const ours = [&](auto* l) { return &l->session() == &session; };
        auto const r = std::find_if(receivers.begin(), receivers.end(), ours);
        auto const mine = std::find(sessions.begin(), sessions.end(), &session) != sessions.end();
        if (asks_for_link && r != receivers.end())
            ask_flow(*r, &session, true, false);
        else if (mine)
            ask_flow(nullptr, &session, true, false);
    };
    world_.sources[number] = std::move(source);
    enqueue(*s, world_.parcels[number] = {.number = number, .settled = settled}, c);
}

void world_end::wake_sources()
{
    for (auto const& all : {senders, leaving})
        for (auto* s : all) s->for_each_delivery([&](auto& d) { s->body_ready(d); });
}

void world_end::cancel(choices& c)
{
    auto* const s = pick(senders, c);
    if (!s)
        return;
    e::outgoing_delivery* chosen = nullptr;
    auto left = c.below(3);
    s->for_each_delivery([&](auto& d) {
        auto const may =
            d.state() == e::outgoing_state::queued || d.state() == e::outgoing_state::begun;
        if (may && (!chosen || left-- > 0))
            chosen = &d;
    });
    if (!chosen)
        return;
    transcript::detail("parcel ", number_of(*chosen));
    world_.parcels.at(static_cast<std::uint32_t>(number_of(*chosen))).is_cancelled = true;
    world_.books.turns_of[side_].excuse(label(*s));
    if (s->cancel(*chosen))
        world_.object("a delivery that has not ended cannot be cancelled");
    poll();
}

/// The sender settles before, or after, its receiver has stated an outcome.
void world_end::settle_first(choices& c)
{
    auto* const s = pick(senders, c);
    if (!s)
        return;
    e::outgoing_delivery* chosen = nullptr;
    s->for_each_delivery([&](auto& d) {
        if (d.state() == e::outgoing_state::answered || d.state() == e::outgoing_state::unsettled)
            chosen = &d;
    });
    if (!chosen)
        return;
    if (chosen->state() == e::outgoing_state::unsettled && !c.one_in(4))
        return;
    transcript::detail("parcel ", number_of(*chosen));
    finish(*chosen, "settled by its sender");
    if (s->settle(*chosen))
        world_.object("a delivery that was sent cannot be settled");
}

void world_end::settle(choices& c)
{
    auto* const r = pick(receivers, c);
    if (!r)
        return;
    e::incoming_delivery* chosen = nullptr;
    auto left = c.below(4);
    auto const may_be_half = c.one_in(8);
    r->for_each_delivery([&](auto& d) {
        auto const half = d.state() == e::incoming_state::partial && r->options().streamed
                          && !d.settled() && d.context != done_with && may_be_half
                          && (d.context || d.body().size() >= parcel_size_min);
        if ((d.state() == e::incoming_state::complete || half) && (!chosen || left-- > 0))
            chosen = &d;
    });
    if (chosen) {
        transcript::detail("delivery ", chosen->id().value());
        settle_one(*chosen, some_outcome(c));
    }
    poll();
}

void world_end::settle_one(e::incoming_delivery& d, bytes const& state)
{
    note_outcome(d, state);
    if (!d.complete()) {
        d.context = done_with;
        ++world_.notes_of(d.link()).halves_settled;
    }
    auto* const model = world_.notes_of(d.link().session()).session_model;
    if (model && d.state() == e::incoming_state::complete && !d.settled())
        model->owed_outcomes.insert(d.id().value());
    std::ignore = d.link().settle(d, {state});
}

/// Reads what is here and writes down what is said of it.
void world_end::note_outcome(e::incoming_delivery& d, bytes const& state)
{
    read(d, d.body().size());
    auto const whole = d.complete();  // The read can admit its last frame.
    while (whole && d.context && !d.body().empty()) read(d, d.body().size());  // the later parts
    auto const packed = reinterpret_cast<std::uintptr_t>(d.context);
    auto* const known = parcel_of(d);
    if (!known)
        return;
    auto& p = *known;
    p.said = state;
    if (!whole) {
        p.refused_half = true;
        return;
    }
    ++p.arrived;
    expect(p.was_told_of_end || engine.has_events(), "a parcel is complete without an event");
    auto const source = world_.sources.find(p.number);
    auto const size = source == world_.sources.end() ? p.size.value_or(0) : source->second->size();
    if (packed >> 32 != size)
        world_.object("parcel " + std::to_string(p.number) + " arrived with "
                      + std::to_string(packed >> 32) + " octets of " + std::to_string(size));
}

void world_end::update(choices& c)
{
    auto* const r = pick(receivers, c);
    if (!r)
        return;
    e::incoming_delivery* chosen = nullptr;
    r->for_each_delivery([&](auto& d) {
        if (d.state() == e::incoming_state::complete && !d.settled())
            chosen = &d;
    });
    if (!chosen)
        return;
    transcript::detail("delivery ", chosen->id().value());
    if (c.one_in(3)) {  // an outcome ahead of time: its sender's settlement is waited for
        auto const state = some_outcome(c);
        note_outcome(*chosen, state);
        std::ignore = r->update(*chosen, {state});
    } else {  // `received` is no outcome: everything may still be said
        auto const state =
            encoded(delivery_state{received{.section_number = 0, .section_offset = 1}});
        std::ignore = r->update(*chosen, {state});
    }
    poll();
}

void world_end::read_body(choices& c)
{
    auto* const r = pick(receivers, c);
    if (!r)
        return;
    e::incoming_delivery* chosen = nullptr;
    r->for_each_delivery([&](auto& d) {
        auto const here =
            d.context != done_with && (d.complete() || (r->options().streamed && !d.settled()));
        if (here && !d.body().empty())
            chosen = &d;
    });
    if (chosen)
        read(*chosen, c.number("bytes", 1, 900 * world_.drawn.scale));
    poll();
}

/// Takes octets of a body and holds them against the pattern. The context keeps the parcel's number
/// and, above it, how many octets were read.
void world_end::read(e::incoming_delivery& d, std::size_t count)
{
    auto const packed = reinterpret_cast<std::uintptr_t>(d.context);
    auto number = static_cast<std::uint32_t>(packed & 0xffff'ffff);
    auto at = static_cast<std::size_t>(packed >> 32);
    auto const body = d.body();
    count = std::min(count, body.size());
    if (at == 0) {
        if (body.size() < parcel_size_min)
            return;  // a stream's first octets: its number is not here yet
        count = std::max(count, parcel_size_min);
        number = parcel_number(body);
    }
    auto const skipped = at == 0 ? parcel_size_min : 0;
    auto const known = world_.parcels.find(number);
    if (known == world_.parcels.end()
        || !same_bytes(body.subspan(skipped, count - skipped),
                       parcel_pattern(number).subspan(at + skipped, count - skipped)))
        return world_.object("parcel " + std::to_string(number) + " has other bytes behind offset "
                             + std::to_string(at));
    auto& was_told = known->second.was_told_of_bytes;
    expect(count == 0 || was_told || engine.has_events(), "a body has grown without an event");
    at += count;
    d.context = reinterpret_cast<void*>(std::uintptr_t{at} << 32 | number);
    if (number % 3 == 0 || count < body.size() || d.link().options().streams_in_parts) {
        d.link().consume(d, count);
        was_told = was_told && !d.body().empty();
        return;
    }
    was_told = false;
    auto taken = d.link().take_body(d);
    if (taken.size() != count
        || !same_bytes(bytes_view{taken}.subspan(skipped),
                       parcel_pattern(number).subspan(at - count + skipped, count - skipped)))
        world_.object("take_body() does not return the unread bytes");
    if (number % 3 == 1)
        d.link().recycle_body(d, std::move(taken));
    else
        engine.recycle(std::move(taken));
}

/// Commands that change how the engine works, but not what its user may rely on.
void world_end::tune(choices& c)
{
    if (c.flag("free_spare", 8))
        return engine.free_spare();
    if (c.one_in(7)) {
        if (auto* const s = pick(senders, c))
            s->set_available(c.number("set_available", 0, 4));
        return;
    }
    auto* const r = pick(receivers, c);
    if (!r)
        return;
    if (c.one_in(6)) {
        auto& notes = world_.notes_of(*r);
        notes.has_reserved = true;
        notes.reserved = c.number("reserve", 0, 4);
        r->reserve(notes.reserved, std::size_t{600} * world_.drawn.scale);
    } else if (c.flag("stop_drain", 5)) {
        world_.notes_of(*r).is_draining = false;
        r->stop_drain();
    } else if (c.flag("repeat_drain", 4)) {
        r->repeat_drain();
    } else if (c.flag("expect_overruns", 3)) {
        r->expect_overruns();
    } else if (c.flag("separate_session_flows", 2)) {
        r->session().separate_session_flows();
    } else {
        transcript::detail("exclude_from_window");
        r->for_each_delivery([&](auto& d) {
            if (d.state() == e::incoming_state::complete)
                r->exclude_from_window(d);
        });
    }
    poll();
}

e::session_options world_end::some_session_options(choices& c)
{
    e::session_options o{.next_outgoing_id = transfer_id{world_.some_start("next_outgoing_id", c)},
                         .next_delivery_id =
                             delivery_number{world_.some_start("next_delivery_id", c)},
                         .incoming_window = c.number("incoming_window", 1, 9),
                         .handle_max = 31 + c.below(3),
                         .policy = e::flow_policy::strict,
                         .offered_capabilities = {"offered"},
                         .desired_capabilities = {"desired"}};
    if (c.one_in(3))
        o.buffered_bytes_max = choices::shown("buffered_bytes_max", 1500u * world_.drawn.scale);
    return world_.tuned(std::move(o));
}

void world_end::begin_one(choices& c)
{
    std::size_t known = 0;  // Those that are ending still have their channels.
    engine.for_each_session([&](auto&) { ++known; });
    if (sessions.size() >= 3 || known >= 5 || closing)
        return;
    auto const o = some_session_options(c);
    if (auto const made = engine.begin(o)) {
        world_.notes_of(**made).given = o;
        sessions.push_back(*made);
    }
}

void world_end::attach_one(choices& c)
{
    auto* const s = pick_session(c);
    if (!s)
        return;
    std::size_t links = 0;
    s->for_each_link([&](auto&) { ++links; });
    if (links < 8)
        attach_new(*s, c.one_in(2) ? role::receiver : role::sender, c);
}

void world_end::attach_new(e::session& s, role as, choices& c)
{
    auto const sends = as == role::sender;
    e::link_options o{.name = world_.some_name(sends ? side_ : 1 - side_, c)};
    transcript::detail(wire_books::label(o.name, side_, as));
    if (c.flag("mode unsettled"))
        o.snd_settle_mode = sender_settle_mode::unsettled;
    else if (c.flag("mode settled", 4))
        o.snd_settle_mode = sender_settle_mode::settled;
    if (c.flag("mode second", 3))
        o.rcv_settle_mode = receiver_settle_mode::second;
    auto* const other = c.one_in(7) ? peer_of(s) : nullptr;
    if (!other && c.flag("without its own terminus", sends ? 5 : 3))
        (sends ? o.target : o.source) =
            sends ? test::encoded_target("t") : test::encoded_source("s");
    attach(s, as, o);
    if (!other)
        return;
    world_.say(1 - side_, "attach it at the same time");
    peer().attach(*other, sends ? role::receiver : role::sender, std::move(o));
}

/// Takes the name again, perhaps before the answer to the peer's detach is written.
void world_end::attach_again(e::link const& ended)
{
    if (std::ranges::count(sessions, &ended.session()) == 0 || world_.random() % 3 != 0)
        return;
    world_.say(side_, "hears of its detach, and attaches ", label(ended), " again");
    attach(ended.session(), ended.role(),
           {.name = ended.name(),
            .snd_settle_mode = ended.snd_settle_mode(),
            .rcv_settle_mode = ended.rcv_settle_mode()});
}

void world_end::attach(e::session& s, role as, e::link_options o)
{
    auto const name = o.name;
    o = completed(std::move(o), name, as);
    if (as == role::receiver) {
        ++world_.notes_of(s).receivers_made;
        if (auto const made = s.attach_receiver(std::move(o)))
            receivers.push_back(*made);
    } else if (auto const made = s.attach_sender(std::move(o))) {
        senders.push_back(*made);
    }
}

/// Draws the options that an end chooses for itself, whether it asks for the link or answers.
e::link_options world_end::completed(e::link_options o, std::string const& name, role as)
{
    auto c = world_.some_choices();
    if (o.source.empty() && o.target.empty()) {
        o.source = test::encoded_source("s");
        o.target = test::encoded_target("t");
    }
    decorate(o, name, as);
    if (c.one_in(11))
        o.max_message_size = choices::shown("max_message_size", world_.tuned.ample_message_size);
    if (as == role::sender) {
        o.initial_delivery_count = sequence_number{world_.some_start("delivery_count", c)};
        o.auto_settle = !c.flag("without auto_settle", 3);
    } else {
        o.credit_window = c.number("credit_window", 0, 3);
        o.streamed = c.flag("streamed");
        if (c.one_in(2))
            o.stream_buffer_max = choices::shown("stream_buffer_max", 700u * world_.drawn.scale);
    }
    return world_.tuned(std::move(o), as);
}

void world_end::detach_one(choices& c)
{
    auto const of_sender = c.one_in(2);
    auto* const l = of_sender ? static_cast<e::link*>(pick(senders, c)) : pick(receivers, c);
    if (!l)
        return;
    if (l->state() == e::link_state::attach_received)
        return;  // what it has to do is to answer
    world_.books.excuse(side_, l->session().local_channel(), label(*l));
    auto* const other = peer_of(*l);
    auto const closes = c.flag("closed");
    auto const why = some_error(c);
    auto const at_once = c.flag("at once", 5);
    if (!l->detach(closes, why, at_once)) {
        note_ending(*l, at_once || !why.empty());
        if (c.flag("and attach its name before the answer", 4))
            expect(of_sender ? !l->session().attach_sender({.name = l->name()})
                             : !l->session().attach_receiver({.name = l->name()}),
                   "the name of a link that is still detaching can be attached");
        if (other) {
            world_.notes_of(*other).peer_ends_with = why;
            world_.notes_of(*other).peer_closes = closes;
        }
        world_.notes_of(*l).is_ending = true;
        detaching.push_back(l);
        if (of_sender)
            leaving.push_back(static_cast<e::sender*>(l));
        erase(senders, l);
        erase(receivers, l);
    }
    poll();
}

/// What has not begun is withdrawn now. What has begun is finished, unless the end is hurried.
void world_end::note_ending(e::link& l, bool is_hurried)
{
    auto& notes = world_.notes_of(l);
    notes.is_hurried = notes.is_hurried || is_hurried;
    if (l.role() == role::receiver) {
        abandoned_.insert(l.name());
        return;
    }
    auto const& s = static_cast<e::sender const&>(l);
    expect(s.unbegun() == 0 || s.over(),
           "a link that is ending keeps deliveries that have not begun");
    auto& met = world_.books.met;
    met.ending_waited = met.ending_waited || (!is_hurried && s.queued() > 0);
}

void world_end::note_ending(e::session& s, bool is_hurried)
{
    auto& notes = world_.notes_of(s);
    notes.is_hurried = notes.is_hurried || is_hurried;
    s.for_each_link([&](e::link& l) { note_ending(l, false); });
}

void world_end::end_one(choices& c)
{
    auto* const s = pick_session(c);
    if (!s)
        return;
    auto const why = some_error(c);
    auto* const other = peer_of(*s);
    drop(*s);
    auto const at_once = c.flag("at once", 5);
    if (!s->end(why, at_once)) {
        note_ending(*s, at_once || !why.empty());
        if (other)
            world_.notes_of(*other).peer_ends_with = why;
        ending.push_back(s);
    }
    poll();
}

void world_end::close_one(choices& c)
{
    if (closing)
        return;
    closing = true;
    auto const open = sessions;
    while (!sessions.empty()) drop(*sessions.back());
    auto const why = some_error(c);
    auto const at_once = c.flag("at once", 5);
    hurries_close_ = at_once || !why.empty() || !engine.opened();
    if (!engine.close(why, at_once)) {
        peer().peer_closes_with_ = why;
        if (!hurries_close_)
            for (auto* s : open) note_ending(*s, false);
    }
    poll();
}

/// A second detach, end or close is refused, unless it overtakes what the first one waits for. It
/// can add an error, but not replace one.
void world_end::hurry(choices& c)
{
    auto const why = some_error(c);
    if (closing) {
        auto const is_written = engine.output_done();
        hurries_close_ = true;
        expect(engine.close() == error::invalid_state, "a second close is accepted");
        expect(!engine.close(why, why.empty()) != is_written,
               "a close cannot be hurried until it is written");
        if (auto& told = peer().peer_closes_with_; !is_written && told && told->empty())
            told = why;
        world_.write(side_, world_.options.write_room, true);
        expect(engine.output_done(), "a hurried close waits");
    } else if (c.one_in(2) && !ending.empty()) {
        transcript::detail("on channel ", ending.back()->local_channel());
        hurry(*ending.back(), why);
    } else if (!detaching.empty()) {
        transcript::detail("on ", label(*detaching.back()));
        hurry(*detaching.back(), why);
    }
}

void world_end::hurry(e::session& s, amqp_error const& why)
{
    if (s.state() != e::session_state::mapped)
        return;
    expect(s.end() == error::invalid_state, "a second end is accepted");
    expect(!s.end(why, why.empty()), "an end cannot be hurried");
    world_.notes_of(s).is_hurried = true;
    if (auto* const other = peer_of(s))
        if (auto& told = world_.notes_of(*other).peer_ends_with; told && told->empty())
            told = why;
    world_.write(side_, world_.options.write_room, true);
    expect(std::ranges::count(ending, &s) == 0 || s.state() != e::session_state::mapped,
           "a hurried end waits");
}

void world_end::hurry(e::link& l, amqp_error const& why)
{
    expect(l.detach() == error::invalid_state, "a second detach is accepted");
    if (!l.attached() || std::ranges::count(sessions, &l.session()) == 0)
        return;
    expect(!l.detach(true, why, why.empty()), "a detach cannot be hurried");
    world_.notes_of(l).is_hurried = true;
    if (auto* const other = peer_of(l))
        if (auto& told = world_.notes_of(*other).peer_ends_with; told && told->empty())
            told = why;
    world_.write(side_, world_.options.write_room, true);
    expect(std::ranges::count(detaching, &l) == 0 || !l.attached(), "a hurried detach waits");
}

void world_end::check_at_rest()
{
    expect(detaching.empty() && ending.empty(), "at rest, a detach or end has no answer");
    expect(!engine.output_done(), "at rest, an open connection has ended its output");
    expect(has_capabilities(engine.remote_open()), "the peer's open has other capabilities");
    std::size_t known = 0;
    engine.for_each_session([&](e::session& s) {
        ++known;
        s.for_each_link([&](auto&) { ++known; });
    });
    expect(known == sessions.size() + senders.size() + receivers.size(),
           "at rest, a forgotten session or link is still there");
    for (auto* s : sessions) {
        if (auto const* const other = peer_of(*s))
            world_.object_if(prop::check_at_rest(*s, world_.notes_of(*s), *other));
        else
            world_.object("at rest, a session has no peer");
    }
    auto const check = [&](auto& l) {
        world_.object_if(
            prop::check_at_rest(l, world_.notes_of(l), world_.books.flows_of(1 - side_, label(l))));
        expect(peer_of(l) != nullptr, "at rest, a link has no peer");
    };
    for (auto* r : receivers) check(*r);
    for (auto* s : senders) {
        check(*s);
        // With repeats_drain, a receiver makes up for a peer that counts a delivery twice.
        if (auto const* const r = static_cast<e::receiver*>(peer_of(*s));
            r && !r->options().repeats_drain)
            world_.object_if(prop::check_at_rest(*s, *r));
    }
}

bool world_end::be_generous()
{
    auto did = false;
    wake_sources();
    for (std::size_t i = 0; i < senders.size(); ++i) {
        std::vector<e::outgoing_delivery*> answered;
        senders[i]->for_each_delivery([&](auto& d) {
            if (d.state() == e::outgoing_state::answered)
                answered.push_back(&d);
        });
        for (auto* d : answered) {
            finish(*d, "settled by its sender");
            std::ignore = senders[i]->settle(*d);
            did = true;
        }
    }
    auto const all = receivers.size() + parting.size();
    for (std::size_t i = 0; i < all; ++i) {
        auto* const r = i < receivers.size() ? receivers[i] : parting[i - receivers.size()];
        std::vector<e::incoming_delivery*> here;
        std::vector<e::incoming_delivery*> halves;
        r->for_each_delivery([&](auto& d) {
            if (d.complete() && d.state() == e::incoming_state::complete)
                here.push_back(&d);
            else if (r->options().streamed && !d.complete() && d.context != done_with
                     && !d.body().empty() && (d.context || d.body().size() >= parcel_size_min))
                halves.push_back(&d);
        });
        for (auto* d : halves) read(*d, d->body().size());
        for (auto* d : here) settle_one(*d, acceptance());
        did = did || !halves.empty() || !here.empty();
        // In automatic mode, credit comes back by itself.
        if (i < receivers.size() && r->attached() && r->credit() == 0 && r->held() == 0)
            r->set_credit(3);
    }
    poll();
    return did;
}

// ---- what is heard

void world_end::poll()
{
    if (polling_)
        return;  // an event is being looked at: the rest comes after it
    polling_ = true;
    for (e::event ev; engine.poll_event(ev);) on_event(ev);
    polling_ = false;
    for (auto* s : senders) {
        auto& notes = world_.notes_of(*s);
        auto const has_risen = s->credit() > std::exchange(notes.credit, s->credit());
        expect(std::exchange(notes.was_told_of_credit, false) || !has_risen,
               "credit has risen without an event");
    }
}

void world_end::note(e::event const& ev)
{
    if (!world_.options.keep_octets)
        return;
    auto& log = world_.log;
    log += std::to_string(side_) + ":" + std::to_string(static_cast<int>(ev.kind)) + ":"
           + std::to_string(ev.code.value());
    if (ev.link)
        log += ":" + ev.link->name();
    if (ev.outgoing)
        log += ":" + std::to_string(number_of(*ev.outgoing));
    if (ev.incoming)
        log += ":" + std::to_string(ev.incoming->id().value()) + "/"
               + std::to_string(ev.incoming->body().size());
    log += '\n';
}

void world_end::on_event(e::event const& ev)
{
    note(ev);
    if (ev.link && world_.notes_of(*ev.link).is_forgotten)
        return world_.object("an event refers to a forgotten link");
    if (ev.kind < e::event_kind::connection_requested)
        return authenticate(ev);
    switch (ev.kind) {
    case e::event_kind::connection_requested:
    case e::event_kind::session_requested:
    case e::event_kind::link_requested: return accept(ev);
    case e::event_kind::connection_opened: return;
    case e::event_kind::connection_closed:
        blame(engine.error(), "the connection");
        if (peer_closes_with_ && !closing && !world_.options.faults)
            expect(ev.code == error::connection_closed_by_peer && engine.closed_by_peer()
                       && is_heard_as(*peer_closes_with_, engine.error(),
                                      world_.options.max_frame_size),
                   "a close is reported otherwise than it was made");
        closed = closing = true;
        return;
    case e::event_kind::session_begun: {
        auto& notes = world_.notes_of(*ev.session);
        ++notes.opened_events;
        notes.session_model = &world_.books.model.session_at(side_, ev.session->local_channel());
        return;
    }
    case e::event_kind::session_ended: return on_ended(ev);
    case e::event_kind::link_attached: return on_attached(*ev.link);
    case e::event_kind::link_detached: return on_detached(ev);
    case e::event_kind::credit: world_.notes_of(*ev.link).was_told_of_credit = true; return;
    case e::event_kind::drained:
        return expect(std::exchange(world_.notes_of(*ev.link).is_draining, false),
                      "a drain that nobody waits for has ended");
    case e::event_kind::delivery:
    case e::event_kind::delivery_part: return on_arrival(ev);
    case e::event_kind::sent: return on_sent(ev);
    case e::event_kind::outcome: return on_outcome(ev);
    case e::event_kind::aborted: return on_aborted(ev);
    case e::event_kind::drain_requested: return static_cast<e::sender*>(ev.link)->drained();
    case e::event_kind::delivery_aborted:
        expect(ev.incoming->settled(), "an aborted delivery is not settled");
        ++world_.notes_of(*ev.link).aborts_heard;
        if (!ev.final)
            std::ignore = ev.incoming->link().settle(*ev.incoming);
        return;
    case e::event_kind::delivery_settled:
        if (!ev.final)
            settle_one(*ev.incoming, acceptance());
        return;
    case e::event_kind::flow_mismatch:
        return world_.object("a flow's next-outgoing-id is not exact");
    default: return;
    }
}

/// PLAIN, with or without an initial response, and up to two challenges. [5.3.2]
void world_end::authenticate(e::event const& ev)
{
    auto const secret = as_bytes("secret");
    auto const nonce = as_bytes("nonce");
    auto const& heard = engine.sasl_bytes();
    auto const waits_to_be_asked = world_.options.seed / 3 % 2 == 0;
    auto const welcome = as_bytes(waits_to_be_asked ? "" : "welcome");
    std::error_code failed = ev.code;
    if (ev.kind == e::event_kind::sasl_mechanisms) {
        expect(engine.sasl_mechanisms() == std::vector<std::string>{"EXTERNAL", "PLAIN"},
               "the client hears of other mechanisms");
        failed = waits_to_be_asked ? engine.sasl_init("PLAIN", std::nullopt)
                                   : engine.sasl_init("PLAIN", secret, "right.test");
    } else if (ev.kind == e::event_kind::sasl_challenge) {
        expect(same_bytes(heard, nonce) || (heard.empty() && waits_to_be_asked),
               "the client hears another challenge");
        failed = engine.sasl_response(secret);
    } else if (ev.kind == e::event_kind::sasl_outcome) {
        expect(same_bytes(heard, welcome) && engine.sasl_mechanism() == "PLAIN",
               "the client hears another outcome");
    } else {
        auto const is_first = challenges_left_ == world_.options.seed % 3;
        expect(engine.sasl_mechanism() == "PLAIN" && same_bytes(heard, secret)
                   && is_first == (ev.kind == e::event_kind::sasl_init),
               "the server hears another response");
        failed = challenges_left_-- > 0 ? engine.sasl_challenge(nonce)
                                        : engine.sasl_outcome(sasl_code::ok, welcome);
    }
    expect(!failed, "a step of SASL fails");
}

void world_end::on_attached(e::link& l)
{
    auto& notes = world_.notes_of(l);
    ++notes.opened_events;
    notes.model = &world_.books.model.link_at(side_, l.session().local_channel(), label(l));
    world_.object_if(check_remote_attach(l));
    auto const needed = engine.options().applies_workarounds
                            ? e::workarounds_for(world_.tuned.peer())
                            : e::workarounds{};
    auto const& has = l.options();
    expect(l.role() == role::sender ? has.separates_presettled >= needed.separates_presettled
                                          && has.aborts_by_detach >= needed.aborts_by_detach
                                          && has.keeps_turn >= needed.keeps_turn
                                    : has.repeats_drain >= needed.repeats_drain
                                          && has.drain_needs_window >= needed.drain_needs_window,
           "a link lacks a workaround for its peer");
}

void world_end::on_arrival(e::event const& ev)
{
    auto const& d = *ev.incoming;
    if (d.context == done_with)
        return;
    auto* const p = parcel_of(d);
    if (!p)
        return world_.object("something that nobody sent has arrived");
    if (auto& notes = world_.notes_of(*ev.link); ev.kind == e::event_kind::delivery) {
        world_.object_if(check_announced(*p, d, notes));
        notes.last_parcel = p->number;
    }
    p->was_told_of_bytes = true;
    if (d.complete() && !std::exchange(p->was_told_of_end, true) && p->arrived == 0)
        world_.object_if(check_complete(
            *p, d, world_.respellings_[1 - side_].asked_for_mode_first.contains(p->number)));
}

void world_end::on_detached(e::event const& ev)
{
    auto& l = *ev.link;
    blame(l.error(), "link " + l.name());
    // A link without an error takes that of a session that has ended since.
    auto const& notes = world_.notes_of(l);
    if (notes.peer_ends_with && !notes.is_ending && l.session().error().empty())
        expect(ev.code == error::link_detached_by_peer && l.closed_by_peer() == notes.peer_closes
                   && is_heard_as(*notes.peer_ends_with, l.error(), world_.options.max_frame_size),
               "a detach is reported otherwise than it was made");
    note_if_abandoned(l);
    attach_again(l);
    forget(l);
}

/// The peer can attach a link after this user has ended its session.
void world_end::note_if_abandoned(e::link const& l)
{
    if (l.role() == role::receiver && (closing || world_.notes_of(l.session()).is_ending))
        abandoned_.insert(l.name());
}

void world_end::forget(e::link& l)
{
    erase(senders, &l);
    erase(receivers, &l);
    erase(leaving, &l);
    erase(parting, &l);
    erase(detaching, &l);
    world_.books.excuse(side_, l.session().local_channel(), label(l));
    lose(l);
    l.session().forget(l);
}

/// The events of these links that still wait are never polled.
void world_end::forget_ended_links()
{
    std::vector<e::link*> ended;
    for (auto* s : sessions)
        s->for_each_link([&](e::link& l) {
            if (l.over() && !world_.notes_of(l).is_forgotten)
                ended.push_back(&l);
        });
    for (auto* l : ended) {
        auto const* const notes = &world_.notes_of(*l);
        if (l->role() == role::receiver)
            abandoned_.insert(l->name());
        forget(*l);
        for (auto& [number, p] : world_.parcels)
            if (p.sender == notes && p.ends == 0) {
                p.ends = 1;
                p.how = "lost with its link";
            }
    }
}

void world_end::on_ended(e::event const& ev)
{
    auto& s = *ev.session;
    blame(s.error(), "a session");
    if (auto const& notes = world_.notes_of(s);
        notes.peer_ends_with && !notes.is_ending && engine.opened() && !world_.options.faults)
        expect(ev.code == error::session_ended_by_peer && s.ended_by_peer()
                   && is_heard_as(*notes.peer_ends_with, s.error(), world_.options.max_frame_size),
               "an end is reported otherwise than it was made");
    s.for_each_link([&](e::link& l) { note_if_abandoned(l); });
    drop(s);
    auto const is_of_it = [&](auto* l) { return &l->session() == &s; };
    std::erase_if(leaving, is_of_it);
    std::erase_if(parting, is_of_it);
    std::erase_if(detaching, is_of_it);
    std::erase(ending, &s);
    s.for_each_link([&](e::link& l) {
        expect(l.over(), "a link outlives its session");
        lose(l);
    });
    engine.forget(s);
}

void world_end::on_sent(e::event const& ev)
{
    auto& p = world_.parcels.at(static_cast<std::uint32_t>(number_of(*ev.outgoing)));
    expect(!std::exchange(p.was_told_of_sending, true), "a delivery is reported as sent twice");
    expect(!ev.final || ev.outgoing->state() == e::outgoing_state::settled,
           "a presettled delivery is not settled when it is sent");
    if (ev.final)
        finish(*ev.outgoing, "sent");
}

void world_end::on_aborted(e::event const& ev)
{
    expect(ev.outgoing->state() == e::outgoing_state::aborted
               || ev.outgoing->state() == e::outgoing_state::withdrawn,
           "an aborted delivery has another state");
    auto const& p = world_.parcels.at(static_cast<std::uint32_t>(number_of(*ev.outgoing)));
    auto const* const source = p.size ? nullptr : world_.sources.at(p.number).get();
    auto const size = source ? source->size() : p.body.size();
    auto const is_given_up = ev.outgoing->state() == e::outgoing_state::aborted
                                 ? p.sender->is_hurried
                                 : p.sender->is_ending || ev.link->over() || closing;
    expect((source && source->failed && ev.code == error::body_source_failed)
               || (size > ev.link->remote_attach().max_message_size.value_or(UINT64_MAX)
                   && ev.code == error::message_size_exceeded)
               || (p.is_cancelled && ev.code == error::operation_aborted)
               || (ev.code && is_given_up),
           "a delivery was aborted without a cause, or with another one");
    finish(*ev.outgoing, "aborted");
    if (ev.outgoing->link().needs_detach() && !ev.link->detach()) {
        world_.notes_of(*ev.link).is_ending = true;
        erase(senders, ev.link);
    }
}

void world_end::on_outcome(e::event const& ev)
{
    auto const at = world_.parcels.find(static_cast<std::uint32_t>(number_of(*ev.outgoing)));
    if (at != world_.parcels.end())
        at->second.heard.assign(ev.outgoing->remote_state().encoded.begin(),
                                ev.outgoing->remote_state().encoded.end());
    expect(ev.outgoing->outcome() == e::kind_of(ev.outgoing->remote_state())
               && (ev.outgoing->remotely_settled() || !ev.final),
           "an outcome contradicts itself");
    expect(!ev.final || ev.outgoing->state() == e::outgoing_state::settled,
           "a delivery is not settled at its final outcome");
    auto const outcome = ev.outgoing->outcome();
    expect(ev.outgoing->remotely_settled() || !ev.link->options().auto_settle
               || outcome < e::outcome_kind::accepted || outcome > e::outcome_kind::declared,
           "a delivery has its outcome, and is not settled despite auto_settle");
    // Only an answer to a part of a delivery can come before its last frame.
    expect(at == world_.parcels.end() || at->second.was_told_of_sending || at->second.refused_half,
           "a delivery has an outcome, but was not reported as sent");
    world_.books.met.early_outcome |=
        at != world_.parcels.end() && !at->second.was_told_of_sending
        && ev.link->rcv_settle_mode() == receiver_settle_mode::second;
    if (ev.final)
        finish(*ev.outgoing, "outcome");
}

void world_end::accept(e::event const& ev)
{
    auto const refuse = world_.options.refusals && world_.random() % 8 == 0;
    if (ev.kind == e::event_kind::connection_requested) {
        expect(engine.remote_open().hostname == "right.test", "the open names another host");
        std::ignore = engine.open();
    } else if (ev.kind == e::event_kind::session_requested) {
        world_.say(side_, refuse ? "refuse" : "accept", " the session");
        if (refuse) {
            std::ignore =
                ev.session->end({.condition = wanted_error, .description = "no", .info = {}});
            return;
        }
        auto c = world_.some_choices();
        auto& given = world_.notes_of(*ev.session).given;
        given = some_session_options(c);
        std::ignore = ev.session->begin(given);
        sessions.push_back(ev.session);
    } else if (refuse) {
        world_.say(side_, "refuse ", label(*ev.link));
        std::ignore = ev.link->refuse({.condition = wanted_error, .description = "no", .info = {}});
    } else {
        world_.say(side_, "accept ", label(*ev.link));
        auto const& theirs = ev.link->remote_attach();
        e::link_options o{.snd_settle_mode = theirs.snd_settle_mode};
        if (!world_.some_choices().flag("mode first", 5))
            o.rcv_settle_mode = theirs.rcv_settle_mode;
        std::ignore = ev.link->attach(completed(std::move(o), ev.link->name(), ev.link->role()));
        if (ev.link->role() == role::sender) {
            senders.push_back(static_cast<e::sender*>(ev.link));
        } else {
            receivers.push_back(static_cast<e::receiver*>(ev.link));
            ++world_.notes_of(ev.link->session()).receivers_made;
        }
    }
}

void world_end::finish(e::outgoing_delivery& d, std::string how)
{
    auto const at = world_.parcels.find(static_cast<std::uint32_t>(number_of(d)));
    if (at == world_.parcels.end())
        return world_.object("a delivery that nobody sent has ended: " + how);
    auto const mode = d.link().snd_settle_mode();
    auto const presettled = mode == sender_settle_mode::settled
                            || (mode == sender_settle_mode::mixed && at->second.settled);
    expect(how != (presettled ? "outcome" : "sent"), "a delivery was settled against its mode");
    ++at->second.ends;
    at->second.how = std::move(how);
}

/// The link has ended: so have its deliveries, as their states say.
void world_end::lose(e::link& l)
{
    auto& notes = world_.notes_of(l);
    notes.is_ending = notes.is_forgotten = true;
    if (l.role() != role::sender)
        return;
    auto const is_hurried = notes.is_hurried || world_.notes_of(l.session()).is_hurried
                            || hurries_close_ || world_.options.faults;
    static_cast<e::sender&>(l).for_each_delivery([&](e::outgoing_delivery& d) {
        if (d.state() == e::outgoing_state::aborted && notes.model) {
            expect(is_hurried || !notes.model->cut_delivery_off,
                   "a detach, end or close that nobody hurried has cut a begun delivery off");
            expect(!notes.model->could_have_aborted,
                   "a detach leaves a delivery without its abort");
        }
        if (d.state() != e::outgoing_state::settled && d.state() != e::outgoing_state::aborted
            && d.state() != e::outgoing_state::withdrawn)
            world_.object("a delivery goes on without its link");
        finish(d, "lost with its link");
    });
}

/// Nothing more is asked of the session and its links.
void world_end::drop(e::session& s)
{
    for (auto* l : senders)
        if (&l->session() == &s)
            leaving.push_back(l);
    for (auto* l : receivers)
        if (&l->session() == &s)
            parting.push_back(l);
    std::erase_if(senders, [&](auto* l) { return &l->session() == &s; });
    std::erase_if(receivers, [&](auto* l) { return &l->session() == &s; });
    std::erase(sessions, &s);
    world_.notes_of(s).is_ending = true;
    s.for_each_link([&](e::link& l) {
        world_.notes_of(l).is_ending = true;
        world_.books.excuse(side_, s.local_channel(), label(l));
    });
    world_.books.excuse(side_, s.local_channel(), "");
}

void world_end::blame(amqp_error const& why, std::string const& what)
{
    if (!why.empty() && why.condition != wanted_error && !world_.options.faults)
        world_.object(what + " at end " + std::to_string(side_) + " ended with " + why.to_string());
}

}  // namespace sluice::prop

// A peer that does only what the standard demands is never left waiting, and is never given more
// than the user allows. Frames cross on the line. Each one that the engine writes must have exactly
// the right numbers. Whenever nothing moves any more, nothing may be owed.
#include "link_oracles.hpp"
#include "support/encoded_termini.hpp"
#include "support/steps.hpp"
#include "support/wire.hpp"

namespace sluice::prop::minimal_peer_test {
namespace {

struct setup {
    peer_habits peer;
    engine::session_options session;
    std::array<engine::link_options, link_count> links;
    bool separates_session_flows = false;
    bool starts_at_rest = false;
};

/// One engine with two senders and two receivers on one session, and the model of that session.
class rig {
public:
    explicit rig(setup const& given)
        : peer{given.peer},
          given_{given},
          sent_{given.peer.first_id},
          received_{given.peer.first_id},
          peer_window_{sent_, given.peer.window},
          widest_window_{received_, given.session.incoming_window}
    {
        reader_.on_frame = [this](auto, auto code, auto body) { on_written(code, body); };
        begin_session();
        for (std::uint32_t h = 0; h < link_count; ++h) {
            if (engine_sends_on(h))
                senders.emplace_back(**session_->attach_sender(given.links[h]), sent_);
            else
                receivers.emplace_back(**session_->attach_receiver(given.links[h]), sent_);
        }
        while (write(buffer_.size())) {}
        if (given.starts_at_rest)
            come_to_rest();
    }

    minimal_peer peer;
    std::vector<sending_oracle> senders;
    std::vector<receiving_oracle> receivers;
    engine::time_point now{0};
    struct {
        bool inbox_was_full = false;
        bool frames_waited = false;
        bool asked_for_window = false;
        bool drained = false;
        bool crossed_detach = false;
        bool returned_credit = false;
    } met;

    bool renews_on_echo() const { return given_.peer.renews_on_echo; }

    void request_flow(bool echo)
    {
        session_->request_flow(echo);
        owed_.add(echo);
    }

    /// As a driver, it writes only if the engine asks for that.
    bool write(std::size_t room)
    {
        if (!engine_.wants_write())
            return false;
        auto widest = std::max(free_frames(), widest_window_.left_at(received_));
        for (auto& r : receivers) {
            r.before_write();
            widest = std::max(widest, r.drain_needs_window() ? 1U : 0U);
        }
        widest_window_ = {received_, widest};
        has_reserved_ = has_reserved_ || reserved() > 0;
        reader_.feed(bytes_view{buffer_}.first(engine_.write({buffer_.data(), room}, now)));
        poll();
        return true;
    }

    bool read_one()
    {
        if (peer.output.empty())
            return false;
        auto const frame = peer.output.front();
        peer.output.pop_front();
        std::visit([&](auto const& body) { read(body, frame.payload); }, frame.body);
        return true;
    }

    void poll()
    {
        for (engine::event e; engine_.poll_event(e);) {
            require(e.kind != engine::event_kind::session_ended
                        && e.kind != engine::event_kind::flow_mismatch,
                    "the engine finds a fault although the peer kept the rules");
            met.drained = met.drained || e.kind == engine::event_kind::drained;
            for (std::uint32_t h = 0; e.link && h < link_count; ++h) {
                if (e.link->name() != link_names[h])
                    continue;
                engine_sends_on(h) ? senders[h].on_event(e) : receiver(h).on_event(e);
                break;
            }
        }
        for (auto& s : senders) s.after_events();
    }

    void come_to_rest()
    {
        constexpr int rounds_max = 10'000;
        for (int round = 0; exchange(); ++round)
            require(round < rounds_max, "the two ends never come to rest");
        owed_.check_at_rest();
        for (auto& s : senders) s.check_at_rest(peer.own_window() > 0 || renews_on_echo());
        for (std::uint32_t h = 2; h < link_count; ++h)
            if (receiver(h).is_open())
                receiver(h).check_at_rest(peer.link(h));
        check_window_at_rest();
        check_waiting_frames_at_rest();
    }

private:
    receiving_oracle& receiver(std::uint32_t h) { return receivers[h - 2]; }

    void begin_session()
    {
        require(!engine_.open(), "the connection does not open");
        session_ = *engine_.begin(given_.session);
        if (given_.separates_session_flows)
            session_->separate_session_flows();
        write(buffer_.size());
        give_bytes(protocol_header(protocol_id::amqp));
        give(open{.container_id = "peer", .max_frame_size = 512});
        write(buffer_.size());
        give(begin{.remote_channel = 0,
                   .next_outgoing_id = transfer_id{received_},
                   .incoming_window = given_.peer.window,
                   .outgoing_window = 100'000});
    }

    bool exchange()
    {
        auto moved = write(buffer_.size());
        while (peer.read_one()) moved = true;
        for (std::uint32_t h = 2; h < link_count; ++h) moved = peer.act_on(h) || moved;
        while (read_one()) moved = true;
        return moved;
    }

    // ---- what the engine reads

    void give_bytes(bytes_view in)
    {
        transcript::frames(1, in);
        require(engine_.receive(in, now) == in.size(), "the engine does not read");
        poll();
    }
    void give(auto const& body, std::size_t payload = 0)
    {
        static constexpr std::array<std::byte, payload_max> zeros{};
        frame_.clear();
        put_frame(frame_, 0, body, bytes_view{zeros}.first(payload));
        give_bytes(frame_);
    }

    void read(attach a, std::size_t /*payload*/)
    {
        a.source = {given_.links[a.handle.value].source};
        a.target = {given_.links[a.handle.value].target};
        give(a);
    }
    void read(detach const& d, std::size_t /*payload*/) { give(d); }

    void read(flow const& f, std::size_t /*payload*/)
    {
        peer_window_ = {f.next_incoming_id.value_or(transfer_id{}).value(), f.incoming_window};
        low_window_ = peer_window_.left_at(sent_) / 2;
        has_asked_ = false;
        if (!f.handle && f.echo)
            owed_.add(false);
        if (f.handle && engine_sends_on(f.handle->value))
            senders[f.handle->value].on_read(f);
        else if (f.handle)
            receiver(f.handle->value).on_read(f);
        give(f);
        for (auto& r : receivers) r.after_flow();
    }

    void read(transfer const& t, std::size_t payload)
    {
        auto& r = receiver(t.handle.value);
        // A drain and a full inbox let frames in beyond the limits.
        auto const must_wait = r.is_open() && !r.is_draining() && free_frames() > 1
                               && exceeds_limit(r, !r.is_mid_delivery(), payload);
        ++received_;
        met.crossed_detach = met.crossed_detach || !r.is_open();
        has_reserved_ = has_reserved_ || reserved() > 0;
        r.on_read(t);
        give(t, payload);
        require(!must_wait || r.link()->waiting_frames() > 0,
                "a frame is let in although the user has too much unread");
        met.frames_waited = met.frames_waited || must_wait;
    }

    // ---- what the engine writes

    void on_written(std::uint64_t descriptor, bytes_view body)
    {
        switch (descriptor) {
        case 0x10:          // open
        case 0x15: return;  // disposition
        case 0x11: return on_begin(body);
        case 0x12: return pass_on<attach>(body);
        case 0x13: return pass_on<flow>(body);
        case 0x14: return pass_on<transfer>(body);
        case 0x16: return pass_on<detach>(body);
        default: require_of_frame(false, "the engine ends although the peer kept the rules");
        }
    }

    void on_begin(bytes_view body)
    {
        begin b;
        require_of_frame(!decode(body, b), "the frame is malformed");
        require_of_frame(b.incoming_window <= free_frames(), "the window exceeds the inbox");
        own_window_ = {received_, b.incoming_window};
        peer.read_begin(b);
    }

    template <class Performative>
    void pass_on(bytes_view body)
    {
        Performative decoded;
        require_of_frame(!decode(body, decoded), "the frame is malformed");
        check(decoded);
        peer.input.push_back({decoded});
    }

    static void check(attach const& /*unused*/) {}
    static void check(detach const& d) { require_of_frame(!d.error, "a link fails"); }

    void check(transfer const& t)
    {
        require_of_frame(peer_window_.left_at(sent_++) > 0, "a transfer beyond the window");
        auto& sender = senders.at(t.handle.value);
        sender.on_written(t);
        // A peer that renews only on request must be asked before the window is used up. [rule W6]
        if (sender.has_next_frame() && !has_asked_ && peer_window_.left_at(sent_) < low_window_)
            owed_.add(true);
    }

    void check(flow const& f)
    {
        require_of_frame(f.next_outgoing_id.value() == sent_, "the next-outgoing-id is wrong");
        require_of_frame(f.next_incoming_id == transfer_id{received_},
                         "the next-incoming-id is wrong");
        check_window(f);
        met.asked_for_window = met.asked_for_window || (f.echo && !f.handle && !owed_.with_echo);
        has_asked_ = has_asked_ || f.echo;
        owed_.on_written(f);
        if (f.handle && engine_sends_on(f.handle->value)) {
            senders[f.handle->value].on_written(f);
            met.returned_credit = met.returned_credit || f.drain;
        } else if (f.handle) {
            receiver(f.handle->value).on_written(f);
        }
    }

    // ---- the incoming window

    std::uint32_t reserved() const
    {
        std::uint32_t sum = 0;
        for (auto const& r : receivers) sum += r.reserved();
        return sum;
    }
    std::uint32_t free_of(std::uint32_t capacity) const
    {
        auto const waiting = static_cast<std::uint32_t>(session_->waiting_frames());
        return capacity - std::min(capacity, waiting);
    }
    std::uint32_t free_frames() const
    {
        return free_of(given_.session.incoming_window + reserved());
    }
    bool has_line_window() const { return given_.session.line_window_bytes != 0; }
    bool narrows() const { return given_.session.stream_window_bytes != 0 || has_line_window(); }
    /// Such a drain opens the whole window, or one frame beyond a full inbox.
    bool drains_need_window() const
    {
        return std::ranges::any_of(given_.links, &engine::link_options::drain_needs_window);
    }

    void check_window(flow const& f)
    {
        auto const promised = own_window_.left_at(received_);
        require_of_frame(f.incoming_window >= promised
                             || (has_line_window() && drains_need_window()),
                         "a part of the window is taken back");
        require_of_frame(f.incoming_window <= widest_window_.left_at(received_),
                         "the window exceeds the room in the inbox");
        if (given_.separates_session_flows)
            require_of_frame(!f.handle || f.incoming_window == promised || has_line_window()
                                 || drains_need_window(),
                             "a link's flow extends the window");
        else if (!narrows())
            require_of_frame(f.incoming_window >= free_frames(),
                             "the window is less than the free room");
        own_window_ = {received_, f.incoming_window};
    }

    /// A reservation shows only in the next flow, so it does not count here.
    void check_window_at_rest()
    {
        auto const capacity = given_.session.incoming_window;
        auto const left = peer.engine_window();
        require(left > 0 || free_of(capacity) == 0, "the window stays shut although there is room");
        require(narrows() || left > capacity / 2 || left >= free_of(capacity),
                "the window is not renewed although half of it is used");
        met.inbox_was_full = met.inbox_was_full || left == 0;
    }

    bool exceeds_limit(receiving_oracle const& r, bool is_first, std::size_t payload) const
    {
        auto const& link = *r.link();
        if (!is_first)
            return link.options().streamed
                   && link.unread_bytes() >= link.options().stream_buffer_max;
        auto const limit =
            given_.session.buffered_bytes_max + reserved() * receiving_oracle::reserved_size;
        return link.unread_bytes() > 0 && unread_bytes() + payload > limit;
    }
    std::size_t unread_bytes() const
    {
        std::size_t sum = 0;
        for (auto const& r : receivers) sum += r.link() ? r.link()->unread_bytes() : 0;
        return sum;
    }

    void check_waiting_frames_at_rest() const
    {
        auto needs_window = false;
        auto could_go_in = false;
        auto const is_full = unread_bytes() + payload_max > given_.session.buffered_bytes_max;
        for (auto const& r : receivers) {
            if (!r.link())
                continue;
            auto const waits = r.link()->waiting_frames() > 0;
            require(!waits || (is_full && r.link()->unread_bytes() > 0)
                        || exceeds_limit(r, false, 0),
                    "a frame waits although there is room for it");
            needs_window = needs_window || (!waits && r.is_mid_delivery());
            could_go_in = could_go_in || (waits && !r.link()->options().streamed);
        }
        // Such a drain, or the end of a reservation, can admit more than the inbox has room for.
        require(!needs_window || !could_go_in || has_reserved_ || drains_need_window(),
                "a delivery that has begun waits for another link's reader");
    }

    setup given_;
    engine::connection engine_{{.container_id = "sluice"}};
    engine::session* session_ = nullptr;
    frame_reader reader_;
    bytes buffer_ = bytes(4'096);
    bytes frame_;
    std::uint32_t sent_;
    std::uint32_t received_;
    allowance peer_window_;
    allowance own_window_;
    allowance widest_window_;       // that the inbox had room for at any write
    std::uint32_t low_window_ = 0;  // half of what the peer's latest flow left
    bool has_asked_ = false;        // for an echo, since that flow
    owed_flows owed_;
    bool has_reserved_ = false;
};

/// What a step works on.
struct target {
    rig& it;
    std::uint32_t link;  ///< 0 or 1, of either direction
    choices& c;

    sending_oracle& sender() const { return it.senders[link]; }
    receiving_oracle& receiver() const { return it.receivers[link]; }
    std::uint32_t incoming() const { return 2 + link; }
    /// From 0 to `most`, and now and then the largest number.
    std::uint32_t up_to(char const* name, std::uint32_t most) const
    {
        return choices::shown(name, c.one_in(23) ? UINT32_MAX : c.below(most + 1));
    }
    void repeat(auto one) const
    {
        for (auto i = c.number("times", 1, 4); i > 0; --i) one();
    }
    /// Selects among the deliveries that a link has.
    std::uint32_t which() const { return c.number("which", 0, 11); }
};

enum class part : std::uint8_t { line, sending, receiving };
struct action {
    part of;
    unsigned weight;
    char const* name;
    void (*apply)(target);
};

void offer_messages(target t)
{
    auto const payload = t.c.number("payload", 1, payload_max);
    auto const settled = t.c.flag("presettled", 5);
    t.repeat([&] {
        t.it.peer.offer(t.incoming(), {.frames = t.c.number("frames", 1, t.c.one_in(3) ? 12 : 1),
                                       .payload = payload,
                                       .settled = settled,
                                       .aborted = t.c.flag("aborted", 11)});
    });
}

void set_credit(target t)
{
    t.it.peer.answer_every_drain(t.incoming());
    t.receiver().set_credit(t.c.number("credit", 0, 6));
}

void set_credit_window(target t)
{
    t.it.peer.answer_every_drain(t.incoming());
    t.receiver().set_window(t.c.number("window", 0, 12));
}

void set_peer_window(target t)
{
    if (!t.it.renews_on_echo())
        t.it.peer.set_window(t.up_to("window", 6));
}

void detach_second_receiver(target t)
{
    if (t.link != 1 || t.c.flag("(not done)", 4))
        return;
    if (!t.c.flag("at rest", 3)) {  // The peer's transfers cross the detach.
        t.receiver().add_credit(4);
        t.it.come_to_rest();
        offer_messages(t);
        while (t.it.peer.act_on(t.incoming())) {}
    }
    t.receiver().detach();
}

using enum part;
constexpr auto actions = std::to_array<action>({
    {line, 8, "exchange frames until nothing moves", [](target t) { t.it.come_to_rest(); }},
    {line, 12, "the engine writes", [](target t) { t.it.write(t.c.number("room", 512, 711)); }},
    {line, 12, "the engine reads", [](target t) { t.repeat([&] { t.it.read_one(); }); }},
    {line, 12, "the peer reads", [](target t) { t.repeat([&] { t.it.peer.read_one(); }); }},
    {line, 1, "request a session flow", [](target t) { t.it.request_flow(t.c.flag("echo")); }},
    {line, 1, "the peer asks for an echo", [](target t) { t.it.peer.ask_for_session_state(); }},
    {line, 2, "the peer asks for a link's echo",
     [](target t) { t.it.peer.ask_for_link_state(t.c.number("handle", 0, link_count - 1)); }},

    {sending, 10, "send",
     [](target t) {
         auto const size = choices::shown("bytes", t.c.one_in(3) ? t.c.below(2'000) : 1U);
         t.sender().send(size, t.c.flag("presettled", 4));
     }},
    {sending, 2, "send a streamed body",
     [](target t) { t.sender().stream(t.c.number("bytes", 1, 1'500)); }},
    {sending, 4, "feed the streamed bodies",
     [](target t) { t.sender().feed(t.c.number("bytes", 1, 900)); }},
    {sending, 3, "cancel a send",
     [](target t) { t.sender().cancel(t.c.one_in(2) ? t.which() : 0); }},
    {sending, 1, "set available",
     [](target t) { t.sender().set_available(t.c.number("available", 0, 2)); }},
    {sending, 3, "confirm a drain", [](target t) { t.sender().confirm_drain(); }},
    {sending, 6, "the peer sets credit",
     [](target t) { t.it.peer.grant(t.link, t.up_to("credit", 6), false); }},
    {sending, 4, "the peer drains",
     [](target t) { t.it.peer.grant(t.link, t.c.number("credit", 0, 6), true); }},
    {sending, 4, "the peer sets its window", set_peer_window},

    {receiving, 8, "the peer gets messages", offer_messages},
    {receiving, 10, "the peer sends or ends a drain",
     [](target t) { t.repeat([&] { t.it.peer.act_on(t.incoming()); }); }},
    {receiving, 2, "set credit", set_credit},
    {receiving, 3, "add credit",
     [](target t) { t.receiver().add_credit(t.c.number("credit", 1, 6)); }},
    {receiving, 3, "set a credit window", set_credit_window},
    {receiving, 3, "drain", [](target t) { t.receiver().drain(); }},
    {receiving, 1, "stop a drain", [](target t) { t.receiver().stop_drain(); }},
    {receiving, 8, "settle", [](target t) { t.receiver().settle(t.which()); }},
    {receiving, 2, "exclude from the window", [](target t) { t.receiver().exclude(t.which()); }},
    {receiving, 6, "read a body",
     [](target t) {
         auto const which = t.which();
         t.receiver().read(which, t.c.number("bytes", 1, 400));
     }},
    {receiving, 1, "request a link flow",
     [](target t) { t.receiver().request_flow(t.c.flag("echo")); }},
    {receiving, 1, "reserve room",
     [](target t) {
         t.receiver().reserve(t.c.one_of("messages", {0U, 0U, 0U, 0U, 1U, 2U, 3U, 4U}));
     }},
    {receiving, 2, "detach the second receiver", detach_second_receiver},
    {receiving, 2, "time passes",
     [](target t) {
         t.it.now +=
             engine::time_point{choices::shown("ms", t.c.one_in(4) ? 1'100 : t.c.below(20))};
     }},
});

void take_step(rig& it, action const& what, std::uint64_t digits)
{
    choices c{digits};
    target const on{it, c.below(2), c};
    if (what.of == receiving && !on.receiver().is_open())
        return;
    transcript::step(what.name);
    if (what.of != line)
        transcript::detail("on ", link_names[what.of == sending ? on.link : on.incoming()]);
    what.apply(on);
    it.poll();
}

bool is_done(rig const& it)
{
    for (std::uint32_t i = 0; i < 2; ++i) {
        auto const& r = it.receivers[i];
        if (!it.senders[i].has_sent_all()
            || (r.is_open() && !(r.has_settled_all() && it.peer.link(2 + i).backlog.empty())))
            return false;
    }
    return true;
}

/// Each end grants more only when the other has used up what it had.
void finish(rig& it)
{
    constexpr int rounds_max = 5'000;
    transcript::step("exchange frames until nothing moves");
    it.come_to_rest();
    for (int round = 0; !is_done(it); ++round) {
        require(round < rounds_max, "not every message arrives");
        transcript::step("both ends read, settle and grant, and exchange frames");
        for (std::uint32_t i = 0; i < 2; ++i) {
            it.senders[i].feed(1'000);
            it.senders[i].confirm_drain();
            if (it.peer.link(i).credit_left() == 0 && !it.senders[i].has_sent_all())
                it.peer.grant(i, 5, false);
            auto& r = it.receivers[i];
            if (!r.is_open())
                continue;
            r.read_and_settle_all();
            it.poll();
            if (!r.is_automatic() && !r.is_draining() && r.link()->credit() == 0)
                r.add_credit(5);
        }
        if (it.peer.own_window() == 0 && !it.renews_on_echo())
            it.peer.set_window(5);
        it.come_to_rest();
    }
}

template <class T>
T one_of(std::initializer_list<T> values)
{
    return *rc::gen::elementOf(std::vector<T>{values});
}
bool maybe() { return one_of({false, true}); }

engine::link_options some_link(std::uint32_t h, std::uint32_t first_id, tuning& tuned)
{
    engine::link_options o{.name = link_names[h],
                           .source = test::encoded_source("s"),
                           .target = test::encoded_target("t"),
                           .initial_delivery_count = sequence_number{first_id}};
    transcript::given(o.name, ':');
    o = tuned(std::move(o), engine_sends_on(h) ? role::sender : role::receiver);
    // The oracles count each abort frame and each credit, and this peer sends any size.
    o.aborts_by_detach = o.repeats_drain = false;
    o.max_message_size = 0;
    if (engine_sends_on(h))
        return o;
    o.credit_window = one_of({0U, 1U, 2U, 5U, 12U});
    o.streamed = maybe();
    o.stream_buffer_max = one_of({1'000'000U, 1U, 400U});
    transcript::detail("credit_window=", o.credit_window, " streamed=", o.streamed,
                       " stream_buffer_max=", o.stream_buffer_max);
    return o;
}

setup some_setup()
{
    auto const first_id = some_first_id();
    setup s{
        .peer = {.first_id = first_id,
                 .window = one_of({1U, 2U, 3U, 4U, 9U, UINT32_MAX}),
                 .renews_on_echo = maybe(),
                 .attaches_at_once = maybe(),
                 .quiet_drains = maybe()},
        .session = {.next_outgoing_id = transfer_id{first_id},
                    .next_delivery_id = delivery_number{first_id},
                    .incoming_window = one_of({1U, 2U, 3U, 4U, 7U, 12U, 40U}),
                    .buffered_bytes_max = one_of({1'000'000U, 1U, 500U, 1'500U}),
                    .policy = maybe() ? engine::flow_policy::strict : engine::flow_policy::tolerant,
                    .stream_window_bytes = one_of({0U, 0U, 0U, 1U, 600U}),
                    .line_window_bytes = one_of({0U, 0U, 0U, 1U, 600U})},
        .links = {},
        .separates_session_flows = one_of({false, false, true}),
        .starts_at_rest = !maybe()};
    transcript::given(
        "an engine (->): first id ", first_id, ", incoming_window ", s.session.incoming_window,
        ", buffered_bytes_max ", s.session.buffered_bytes_max, ", stream_window_bytes ",
        s.session.stream_window_bytes, ", line_window_bytes ", s.session.line_window_bytes,
        ", separate_session_flows ", s.separates_session_flows);
    transcript::given("a peer (<-): window ", s.peer.window, ", renews_on_echo ",
                      s.peer.renews_on_echo, ", quiet_drains ", s.peer.quiet_drains);
    tuning tuned{some_tuning()};
    for (std::uint32_t h = 0; h < link_count; ++h) s.links[h] = some_link(h, first_id, tuned);
    return s;
}

/// @param parts the actions that are drawn, besides those of the line
void check_with(std::initializer_list<part> parts, void (*count)(shares&, rig const&))
{
    std::vector<std::size_t> urn;
    for (std::size_t i = 0; i < actions.size(); ++i)
        if (actions[i].of == line || std::ranges::count(parts, actions[i].of) > 0)
            urn.insert(urn.end(), actions[i].weight, i);
    auto const one_step = rc::gen::resize(
        100, rc::gen::pair(rc::gen::elementOf(urn), rc::gen::arbitrary<std::uint64_t>()));
    auto const steps = rc::gen::resize(
        200, rc::gen::container<std::vector<std::pair<std::size_t, std::uint64_t>>>(one_step));
    shares met;
    for_all(met, [&] {
        rig it{some_setup()};
        for (auto const& [what, digits] : *steps) take_step(it, actions[what], digits);
        finish(it);
        count(met, it);
    });
    met.expect_each(10);
}

void count_sending(shares& met, rig const& it)
{
    met.met("asks for a window", it.met.asked_for_window);
    met.met("answers a drain", it.met.returned_credit);
}

void count_receiving(shares& met, rig const& it)
{
    met.met("makes a frame wait", it.met.frames_waited);
    met.met("shuts its window", it.met.inbox_was_full);
    met.met("gets a transfer that has crossed its detach", it.met.crossed_detach);
    met.met("completes a drain", it.met.drained);
}

TEST(MinimalPeer, GetsEveryMessageThatItsCreditAndWindowAdmit)
{
    check_with({sending}, count_sending);
}

TEST(MinimalPeer, GetsTheCreditAndWindowThatTheUserHasRoomFor)
{
    check_with({receiving}, count_receiving);
}

TEST(MinimalPeer, IsNeverLeftWaitingWhenMessagesGoBothWays)
{
    check_with({sending, receiving}, [](shares& met, rig const& it) {
        count_sending(met, it);
        count_receiving(met, it);
    });
}

}  // namespace
}  // namespace sluice::prop::minimal_peer_test

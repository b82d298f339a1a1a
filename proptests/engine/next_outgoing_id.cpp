// Exact flow state under any interleaving: the peer here counts transfer frames on the wire and
// checks the standard. It also objects to a continuation with a delivery-id, which is legal but
// which the engine never writes.
//
// The engine under test has two senders and a receiver on one session and talks to a scripted peer
// that moves windows and credit at will. A step is one command, one frame of the peer, or one pull
// of the engine's output.
#include "support/books.hpp"
#include "support/encoded_termini.hpp"
#include "support/parcels.hpp"
#include "support/steps.hpp"
#include "support/wire.hpp"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <deque>

namespace sluice::prop::next_outgoing_id_test {
namespace {

constexpr std::size_t large_scale = 14;

enum class act {
    send,
    send_settled,
    stream,
    ready,
    cancel,
    flow_session,
    flow_link,
    credit,
    drain_in,
    write_one,
    write_all,
    peer_window,
    peer_credit,
    peer_drain,
    peer_echo,
    peer_transfer,
    peer_settles,
    count_
};

struct step {
    act what = act::write_one;
    unsigned digits = 0;  // for its choices
};

std::ostream& operator<<(std::ostream& out, step const& s)
{
    static constexpr char const* names[] = {"send",
                                            "send presettled",
                                            "send a streamed body",
                                            "streamed bodies are ready",
                                            "cancel a stream",
                                            "request a session flow",
                                            "request a link flow",
                                            "add credit",
                                            "drain",
                                            "write once",
                                            "write everything",
                                            "the peer sets its window",
                                            "the peer grants credit",
                                            "the peer drains",
                                            "the peer asks for an echo",
                                            "the peer sends, if it has credit",
                                            "the peer settles"};
    static_assert(std::size(names) == static_cast<std::size_t>(act::count_));
    return out << names[static_cast<std::size_t>(s.what)];
}

/// The peer's books, kept from the bytes: [2.5.6] and rule W3 of the write queue.
struct strict_peer {
    transfer_id next_incoming_id{0};
    transfer_id window_edge{0};  // the first id that we may not use
    std::string objection;       // to a number
    std::string impatience;      // a flow came too late
    std::size_t flows = 0;
    std::size_t transfers = 0;
    std::map<std::uint32_t, sequence_number>
        limit;  // the highest one granted, by handle of the sender
    std::map<std::uint32_t, sequence_number> counted;  // deliveries begun, by handle
    std::map<std::uint32_t, bool> half;
    std::map<std::uint32_t, std::size_t> asked;  // flows asked for: transfers written by then
    bool wrapped = false;
    bool saw_presettled = false;
    bool saw_large = false;

    static constexpr std::uint32_t session = 999;

    /// @param written transfer frames written by now, which may not have reached these books yet
    void ask(std::uint32_t link, std::size_t written) { asked.try_emplace(link, written); }

    void on_transfer(transfer const& t)
    {
        if (distance(next_incoming_id, window_edge) <= 0 && objection.empty())
            objection = "transfer beyond the window";
        ++next_incoming_id;
        ++transfers;
        saw_presettled = saw_presettled || t.settled.value_or(false);
        wrapped = wrapped || next_incoming_id.value() == 0;
        for (auto const& [link, at] : asked)
            if (transfers > at + 1 && impatience.empty())
                impatience = "a flow for link " + std::to_string(link)
                             + " waited for more than one transfer";
        auto& begun = half[t.handle.value];
        if (!begun) {
            if (!t.delivery_id && objection.empty())
                objection = "first frame without delivery-id";
            ++counted[t.handle.value];
            if (precedes(limit[t.handle.value], counted[t.handle.value]) && objection.empty())
                objection = "delivery beyond the credit";
        } else if (t.delivery_id && objection.empty()) {
            objection = "continuation with a delivery-id";
        }
        begun = t.more && !t.aborted;
    }

    void on_flow(flow const& f)
    {
        ++flows;
        if (f.next_outgoing_id != next_incoming_id && objection.empty())
            objection = "the flow has next-outgoing-id "
                        + std::to_string(f.next_outgoing_id.value()) + ", but "
                        + std::to_string(next_incoming_id.value()) + " is due";
        asked.erase(session);  // any flow carries the session's fields
        if (f.handle)
            asked.erase(f.handle->value);
        if (f.handle && f.handle->value < 2 && f.drain
            && f.delivery_count) {  // the sender gives its credit back [2.6.7]
            auto const beyond = precedes(limit[f.handle->value], *f.delivery_count);
            if ((precedes(*f.delivery_count, counted[f.handle->value]) || beyond)
                && objection.empty())
                objection = "a drain that gives back more than there was";
            counted[f.handle->value] = *f.delivery_count;
        }
    }
};

/// Answers a scripted sequence: chunks, "not ready" and a failure, and asks for flows in mid-frame.
struct scripted_source final : e::body_source {
    std::deque<unsigned> script;
    unsigned scale = 1;
    std::function<void()> meanwhile = [] {};
    e::pull_result pull(std::span<std::byte> into) noexcept override
    {
        meanwhile();
        if (script.empty())
            return {e::pull_status::end, 0};
        auto const next = script.front();
        script.pop_front();
        if (next % 16 == 0)
            return {e::pull_status::failed, 0};
        if (next % 5 == 0)
            return {e::pull_status::not_ready, 0};
        auto const size = std::min<std::size_t>(into.size(), 1 + next * 7 % 900 * scale);
        std::fill_n(into.begin(), size, std::byte{0x2a});
        return {e::pull_status::bytes, size};
    }
};

class rig {
public:
    /// @param scale of frames and bodies
    rig(std::uint32_t first_id, unsigned seed, unsigned scale) : random_{seed | 1u}, scale_{scale}
    {
        transcript::given("an engine (->) with two senders and a receiver; next-outgoing-id ",
                          first_id);
        tuning tuned{some_tuning()};
        a_.context = this;
        peer.next_incoming_id = transfer_id{first_id};
        peer.window_edge = transfer_id{first_id} + 4u;
        reader_.on_frame = [this](auto, auto descriptor, auto body) { on_frame(descriptor, body); };
        std::ignore = a_.open();
        session_ =
            *a_.begin(tuned(e::session_options{.next_outgoing_id = transfer_id{first_id},
                                               .next_delivery_id = delivery_number{first_id}}));
        auto const properties = tuned.properties();
        bytes in;
        auto const header = protocol_header(protocol_id::amqp);
        in.assign(header.begin(), header.end());
        put_frame(in, 0,
                  open{.container_id = "peer",
                       .max_frame_size = 512 * scale,
                       .properties = {properties}});
        give(in);
        write(true);
        in.clear();
        put_frame(in, 0,
                  begin{.remote_channel = 0,
                        .next_outgoing_id = theirs_,
                        .incoming_window = 4,
                        .outgoing_window = 100});
        give(in);
        for (auto h : {0u, 1u})
            links_[h] = *session_->attach_sender(
                tuned({.name = h == 0 ? "a" : "b",
                       .source = test::encoded_source("x"),
                       .target = test::encoded_target("q"),
                       .initial_delivery_count = sequence_number{first_id}},
                      role::sender));
        receiver_ = *session_->attach_receiver(tuned(
            {.name = "r", .source = test::encoded_source("q"), .target = test::encoded_target("x")},
            role::receiver));
        write(true);
        in.clear();
        for (auto h : {0u, 1u}) {
            put_frame(in, 0,
                      attach{.name = h == 0 ? "a" : "b",
                             .handle = {h},
                             .role = role::receiver,
                             .target = {test::encoded_target("q")}});
            peer.counted[h] = peer.limit[h] = sequence_number{first_id};
        }
        put_frame(in, 0,
                  attach{.name = "r",
                         .handle = {2},
                         .role = role::sender,
                         .source = {test::encoded_source("q")},
                         .initial_delivery_count = sequence_number{5}});
        give(in);
    }

    void run(std::vector<step> const& steps)
    {
        for (auto const& s : steps) {
            transcript::step(s);
            apply(s);
            if (!peer.objection.empty())
                return;
        }
        transcript::step("the peer grants ample window and credit, and the engine writes");
        grant_window(500);
        for (auto h : {0u, 1u}) grant_credit(h, 500, false);
        auto const* const never_came = "a flow that was asked for never came";
        for (int i = 0; i < 200; ++i) {
            for (auto& s : sources_) wake(*s);
            write(true);
            if (i == 0)  // If a flow never comes, the further rounds explain nothing.
                transcript::blame_no_frame(never_came);
            grant_window(500);
        }
        if (peer.impatience.empty() && !peer.asked.empty())
            peer.impatience = never_came;
    }

    strict_peer peer;
    bool window_was_shut = false;
    bool flow_in_mid_frame = false;
    bool staged = false;

private:
    struct stream {
        scripted_source source;
        e::outgoing_delivery* delivery = nullptr;
    };

    unsigned next_random() { return random_ = random_ * 1664525u + 1013904223u; }

    void on_frame(std::uint64_t descriptor, bytes_view body)
    {
        if (descriptor == 0x14) {
            transfer t;
            RC_ASSERT(!decode(body, t));
            peer.saw_large = peer.saw_large || body.size() > unstaged_frame_max;
            peer.on_transfer(t);
        } else if (descriptor == 0x13) {
            flow f;
            RC_ASSERT(!decode(body, f));
            peer.on_flow(f);
        } else if (descriptor == 0x12) {
            attach a;
            RC_ASSERT(!decode(body, a));
            names_[std::string{a.name}] = a.handle.value;
        } else if (descriptor == 0x17 || descriptor == 0x18) {
            if (peer.objection.empty())
                peer.objection = "the engine ended the session or connection";
        }
        transcript::blame_last_frame(peer.objection);
        transcript::blame_last_frame(peer.impatience);
    }

    void give(bytes const& in)
    {
        transcript::frames(1, in);
        RC_ASSERT(a_.receive(in, now_) == in.size());
        events();
    }

    void events()
    {
        for (e::event ev; a_.poll_event(ev);) {
            if (ev.kind == e::event_kind::aborted
                || (ev.kind == e::event_kind::outcome && ev.final))
                for (auto& s : sources_)
                    if (s->delivery == ev.outgoing)
                        s->delivery = nullptr;
            if (ev.kind == e::event_kind::sent && ev.final)
                for (auto& s : sources_)
                    if (s->delivery == ev.outgoing)
                        s->delivery = nullptr;
            if (ev.kind == e::event_kind::delivery) {
                RC_ASSERT(same_bytes(ev.incoming->body(), peer_payload(arrived_++)));
                std::ignore = receiver_->settle(*ev.incoming);
            }
        }
    }

    void write(bool all)
    {
        static std::vector<std::byte> buffer(4096 * large_scale);
        do {
            auto const waiting = links_[1] && links_[0]->queued() + links_[1]->queued() > 0;
            window_was_shut =
                window_was_shut || (waiting && session_->remote_incoming_window() == 0);
            auto const n =
                a_.write({buffer.data(), std::size_t{all ? 4096u : 520u} * scale_}, now_);
            reader_.feed({buffer.data(), n});
            events();
            if (n == 0)
                return;
        } while (all);
    }

    void ask(e::link* l, std::uint32_t key, bool within_frame)
    {
        peer.ask(key, written() + (within_frame ? 1u : 0u));
        if (!l)
            session_->request_flow(next_random() % 2 == 0);
        else
            static_cast<e::receiver*>(l)->request_flow(next_random() % 2 == 0);
        flow_in_mid_frame = flow_in_mid_frame || within_frame;
    }

    std::size_t written() const
    {
        return static_cast<std::size_t>(session_->counters().transfers_written);
    }

    void send(choices& c, bool settled)
    {
        static bytes const body(2500 * large_scale, std::byte{0x11});
        auto* const link = links_[c.number("handle", 0, 1)];
        auto const size = c.number("bytes", 0, c.one_in(3) ? 39 : 2500 * scale_);
        std::ignore = link->send({.head = bytes_view{body}.first(size)}, {.settled = settled});
    }

    void start_stream(choices& c)
    {
        auto* const link = links_[c.number("handle", 0, 1)];
        auto const settled = c.flag("presettled", 4);
        sources_.push_back(std::make_unique<stream>());
        auto& s = *sources_.back();
        s.source.scale = scale_;
        for (auto i = c.number("pulls", 0, 5); i > 0; --i)
            s.source.script.push_back(1 + next_random() % 97);
        s.source.meanwhile = [this, asks_for_link = c.one_in(2)] {
            if (next_random() % 3 != 0)
                return;
            transcript::step("request a flow while a transfer frame is being written");
            if (!asks_for_link)
                ask(nullptr, strict_peer::session, true);
            else
                ask(receiver_, 2, true);
        };
        auto const sent = link->send(s.source, {.settled = settled, .notify_sent = true});
        if (sent)
            s.delivery = *sent;
    }

    void wake(stream& s)
    {
        if (s.delivery)
            s.delivery->link().body_ready(*s.delivery);
    }

    void grant_window(unsigned frames)
    {
        auto const edge = peer.next_incoming_id + frames;
        peer.window_edge = edge;  // the peer may shrink it: what it says last counts
        bytes in;
        put_frame(in, 0,
                  flow{.next_incoming_id = peer.next_incoming_id,
                       .incoming_window = frames,
                       .next_outgoing_id = theirs_,
                       .outgoing_window = 100});
        give(in);
    }

    void grant_credit(std::uint32_t h, unsigned credit, bool drain)
    {
        if (precedes(peer.limit[h], peer.counted[h] + credit))
            peer.limit[h] = peer.counted[h] + credit;
        bytes in;
        auto const window = static_cast<std::uint32_t>(
            std::max(0, distance(peer.next_incoming_id, peer.window_edge)));
        put_frame(in, 0,
                  flow{.next_incoming_id = peer.next_incoming_id,
                       .incoming_window = window,
                       .next_outgoing_id = theirs_,
                       .outgoing_window = 100,
                       .handle = handle{h},
                       .delivery_count = peer.counted[h],
                       .link_credit = credit,
                       .drain = drain});
        give(in);
    }

    bytes_view peer_payload(std::uint32_t id) const
    {
        return parcel_pattern(id).first(scale_ == 1 ? 4 : 6000);
    }

    void peer_transfer()
    {
        if (receiver_->credit() == 0 && scale_ > 1)
            apply({act::credit, 0});
        if (receiver_->credit() == 0)
            return;
        write(true);  // the credit is on the wire before it is used
        bytes in;
        std::array<std::byte, 4> const tag{};
        put_frame(in, 0,
                  transfer{.handle = {2},
                           .delivery_id = their_delivery_,
                           .delivery_tag = bytes_view{tag},
                           .settled = true},
                  peer_payload(their_delivery_.value()));
        if (in.size()
            > unstaged_frame_max) {  // The engine writes a flow while the frame is staged.
            auto const middle = in.begin() + 1500 + next_random() % 4000;
            give({in.begin(), middle});
            in.erase(in.begin(), middle);
            ask(nullptr, strict_peer::session, false);
            write(true);
            staged = true;
        }
        ++theirs_;
        ++their_delivery_;
        give(in);
        RC_ASSERT(arrived_ == their_delivery_.value());
    }

    void apply(step const& s)
    {
        choices c{s.digits};
        switch (s.what) {
        case act::send: return send(c, false);
        case act::send_settled: return send(c, true);
        case act::stream: return start_stream(c);
        case act::ready:
            for (auto& x : sources_) wake(*x);
            return;
        case act::cancel:
            if (!sources_.empty())
                cancel(
                    *sources_[c.number("stream", 0, static_cast<unsigned>(sources_.size()) - 1)]);
            return;
        case act::flow_session: return ask(nullptr, strict_peer::session, false);
        case act::flow_link: return ask(receiver_, 2, false);
        case act::credit:
            peer.ask(2, written());
            return receiver_->add_credit(c.number("credit", 1, 3));
        case act::drain_in: return drain_in();
        case act::write_one: return write(false);
        case act::write_all: return write(true);
        case act::peer_window: return grant_window(c.number("window", 0, 6));
        case act::peer_credit:
        case act::peer_drain: {
            auto const h = c.number("handle", 0, 1);
            return grant_credit(h, c.number("credit", 0, 4), s.what == act::peer_drain);
        }
        case act::peer_echo: return peer_echo();
        case act::peer_transfer: return peer_transfer();
        case act::peer_settles: return settle_all();
        case act::count_: return;
        }
    }

    void cancel(stream& s)
    {
        if (s.delivery)
            std::ignore = s.delivery->link().cancel(*s.delivery);
        events();
    }

    void drain_in()
    {
        if (receiver_->credit() > 0)
            peer.ask(2, written());
        receiver_->drain();
        events();
    }

    void peer_echo()
    {
        peer.ask(strict_peer::session, written());
        bytes in;
        auto const window = static_cast<std::uint32_t>(
            std::max(0, distance(peer.next_incoming_id, peer.window_edge)));
        put_frame(in, 0,
                  flow{.next_incoming_id = peer.next_incoming_id,
                       .incoming_window = window,
                       .next_outgoing_id = theirs_,
                       .outgoing_window = 100,
                       .echo = true});
        give(in);
    }

    void settle_all()
    {
        bytes in;
        put_frame(in, 0,
                  disposition{.role = role::receiver,
                              .first = delivery_number{peer.next_incoming_id.value() - 50},
                              .last = delivery_number{peer.next_incoming_id.value()},
                              .settled = true,
                              .state = {encoded_accepted}});
        give(in);
    }

    e::connection a_{{.container_id = "sluice"}};
    e::time_point now_{0};
    e::session* session_ = nullptr;
    std::array<e::sender*, 2> links_{};
    e::receiver* receiver_ = nullptr;
    frame_reader reader_;
    transfer_id theirs_{4294967290u};
    delivery_number their_delivery_{0};
    std::vector<std::unique_ptr<stream>> sources_;
    std::map<std::string, std::uint32_t> names_;
    std::uint32_t arrived_ = 0;
    unsigned random_;
    unsigned scale_;
};

template <class Judge>
void for_any_interleaving(Judge judge)
{
    shares met;
    for_all(met, [&] {
        auto const first = some_first_id();
        auto const steps = *rc::gen::container<std::vector<step>>(rc::gen::apply(
            [](int what, unsigned n) {
                return step{static_cast<act>(what), n};
            },
            rc::gen::weightedOneOf<int>(
                {{3, rc::gen::inRange(0, 4)},
                 {4, rc::gen::inRange(static_cast<int>(act::write_one),
                                      static_cast<int>(act::peer_credit) + 1)},
                 {1, rc::gen::element(static_cast<int>(act::peer_transfer),
                                      static_cast<int>(act::peer_credit))},
                 {2, rc::gen::inRange(0, static_cast<int>(act::count_))}}),
            rc::gen::resize(100, rc::gen::arbitrary<unsigned>())));
        rig r{first, *rc::gen::arbitrary<unsigned>(), *rc::gen::element<unsigned>(1, large_scale)};
        r.run(steps);
        met.met("wraps", r.peer.wrapped);
        met.met("meets a shut window", r.window_was_shut);
        met.met("gets a flow in the middle of a frame", r.flow_in_mid_frame);
        met.met("writes a presettled transfer", r.peer.saw_presettled);
        met.met("writes a large transfer", r.peer.saw_large);
        met.met("gets a staged transfer", r.staged);
        std::string const objection = judge(r.peer);
        if (!objection.empty())
            RC_FAIL(objection);
    });
    met.expect_each(10);
}

TEST(NextOutgoingId, IsExactInEveryFlowUnderAnyInterleaving)
{
    for_any_interleaving([](strict_peer const& p) { return p.objection; });
}

TEST(NextOutgoingId, AFlowWaitsForOneTransferFrameAtMost)
{
    for_any_interleaving([](strict_peer const& p) { return p.impatience; });
}

}  // namespace
}  // namespace sluice::prop::next_outgoing_id_test

// A bounded check of the real engine, without randomness. It is not a proof.
//
// One session has two senders and a receiver, and its ids wrap at the second frame. Every sequence
// of the actions below, up to a depth, runs from every initial window and credit of 0 to 2. The
// peer then grants two frames and two credits at a time until everything has arrived. The oracle is
// the peer's own count of frames. SLUICE_CHECK_DEPTH overrides the depth.
#include "support/engine_peer.hpp"
#include "support/property.hpp"

#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <deque>
#include <functional>
#include <string>
#include <vector>

namespace sluice::prop::bounded_check {
namespace {

namespace e = sluice::engine;

constexpr std::uint32_t first_id = 0xffff'ffff;
constexpr std::uint32_t frame_size = 512;
constexpr std::size_t a = 0;
constexpr std::size_t b = 1;
constexpr std::size_t r = 2;      // the receiver
constexpr std::size_t whole = 3;  // the session
constexpr std::int64_t none = -1;

enum class body : std::uint8_t { small, large, stream, late, fails_first, fails_later };

struct message final : e::body_source {
    /// A stream has one full frame and then an empty one. It requests a flow during each.
    e::pull_result pull(std::span<std::byte> into) noexcept override
    {
        during_write();
        if (!ready)
            return {.status = e::pull_status::not_ready};
        if (kind == body::fails_first || (kind == body::fails_later && size > 0))
            return {.status = e::pull_status::failed};
        if (size > 0)
            return {.status = e::pull_status::end};
        size = into.size();
        return {.status = e::pull_status::bytes, .size = size};
    }

    body kind = body::small;
    std::size_t link = a;
    std::function<void()> during_write;
    e::outgoing_delivery* delivery = nullptr;
    std::size_t size = 0;
    std::size_t arrived = 0;
    bool ready = true;
    bool cancelled = false;
    bool done = false;
};

/// What the peer knows about one of the engine's senders. Counts start at 0 and do not wrap.
struct sender_view {
    std::int64_t count = 0;
    std::int64_t limit = 0;
    std::int64_t drained_max = 0;
    message* partial = nullptr;
    int passed_over = 0;
    bool drain = false;
    bool leaving = false;
    bool detached = false;
};

class run {
public:
    run(std::uint32_t window, std::uint32_t credit)
    {
        std::ignore = engine_.open();
        session_ = *engine_.begin({.next_outgoing_id = transfer_id{first_id},
                                   .next_delivery_id = delivery_number{first_id}});
        for (auto const i : {a, b})
            senders_[i] = *session_->attach_sender(
                {.name = i == a ? "a" : "b", .initial_delivery_count = count_of(0)});
        receiver_ = *session_->attach_receiver({.name = "r"});
        write_all();
        receive(protocol_header(protocol_id::amqp));
        tell(open{.container_id = "peer", .max_frame_size = frame_size});
        write_all();
        tell(begin{.remote_channel = std::uint16_t{0}, .incoming_window = window});
        write_all();
        tell(attach{.name = "a", .handle = {0}, .role = role::receiver});
        tell(attach{.name = "b", .handle = {1}, .role = role::receiver});
        tell(attach{.name = "r", .handle = {2}, .initial_delivery_count = count_of(0)});
        window_limit_ = window;
        grant(a, credit);
        grant(b, credit);
    }

    std::string fault;

    void send(std::size_t link, body kind, std::size_t large_size = 600)
    {
        static constexpr std::array<std::byte, 16'384> content{};
        if (views_[link].leaving)
            return;
        auto const tag = static_cast<std::byte>(messages_.size());
        auto& m = messages_.emplace_back();
        m.kind = kind;
        m.link = link;
        m.ready = kind != body::late;
        m.size = kind == body::small ? 1 : kind == body::large ? large_size : 0;
        m.during_write = [this, link] { request_flow(link == a ? r : whole); };
        e::send_options const options{.tag = {&tag, 1}, .context = &m};
        m.delivery = m.size > 0
                         ? *senders_[link]->send({bytes_view{content}.first(m.size)}, options)
                         : *senders_[link]->send(m, options);
    }
    void bodies_ready()
    {
        for (auto& m : messages_)
            if (!m.done && !std::exchange(m.ready, true))
                senders_[m.link]->body_ready(*m.delivery);
    }
    void cancel()
    {
        if (auto* const m = front(a))
            m->cancelled = !senders_[a]->cancel(*m->delivery);
        poll();
    }
    void request_flow(std::size_t of)
    {
        expect_flow(of);
        if (of == r)
            receiver_->request_flow();
        else
            session_->request_flow();
    }
    void detach()
    {
        views_[a].leaving = true;
        requested_at_[a] = none;
        std::ignore = senders_[a]->detach();
        poll();
    }
    void end()
    {
        ending_ = views_[a].leaving = views_[b].leaving = true;
        requested_at_.fill(none);
        std::ignore = session_->end();
        poll();
    }

    /// The peer's flow. With `crossing`, the peer has not seen the latest transfer yet.
    void set_window(std::uint32_t window, bool crossing = false)
    {
        auto const seen = crossing && transfers_ > 0 ? transfers_ - 1 : transfers_;
        window_limit_ = seen + window;
        auto f = session_flow();
        f.next_incoming_id = id_of(seen);
        f.incoming_window = window;
        tell(f);
    }
    void grant(std::size_t link, std::uint32_t credit, bool drain = false, bool echo = false)
    {
        auto& view = views_[link];
        view.limit = view.count + credit;
        if (drain)
            view.drained_max = std::max(view.drained_max, view.limit);
        view.drain = drain;
        if (!can_send(link))
            view.passed_over = 0;
        auto f = session_flow();
        f.handle = handle{static_cast<std::uint32_t>(link)};
        f.delivery_count = count_of(view.count);
        f.link_credit = credit;
        f.drain = drain;
        f.echo = echo;
        if (echo && !view.leaving)
            expect_flow(link);
        tell(f);
    }
    /// The receiver grants one credit, and the peer uses it.
    void receive_message()
    {
        if (ending_)
            return;
        expect_flow(r);
        receiver_->set_credit(1);
        write_all();
        std::array const tag{std::byte{1}};
        tell(transfer{.handle = {2},
                      .delivery_id = delivery_number{first_id + received_},
                      .delivery_tag = bytes_view{tag},
                      .message_format = 0u});
        ++received_;
    }

    std::size_t write(std::size_t room)
    {
        auto const wanted = engine_.wants_write();
        auto const size = engine_.write(std::span{buffer_}.first(room), {});
        require(wanted || size == 0, "wrote although wants_write() was false");
        for (auto rest = bytes_view{buffer_}.first(size); !rest.empty();) {
            auto const is_header = rest[0] == std::byte{'A'};
            auto const length = is_header ? frame_header_size : read_frame_header(rest.data()).size;
            transcript::frames(0, rest.first(length));
            is_checking_frame_ = true;
            if (!is_header)
                check_frame(rest.subspan(frame_header_size, length - frame_header_size));
            is_checking_frame_ = false;
            rest = rest.subspan(length);
        }
        poll();
        return size;
    }
    /// Afterwards, nothing may be left that the peer's window and credit allow.
    void write_all()
    {
        for (int i = 0; write(buffer_.size()) > 0 && fault.empty(); ++i)
            require(i < 20, "never stops writing");
        for (auto const at : requested_at_) require(at == none, "a flow was not written");
        for (auto const link : {a, b}) {
            auto const& view = views_[link];
            require(!can_send(link) || transfers_ >= window_limit_, "a transfer was not written");
            // The engine learns that a body is not ready only when the window lets it pull.
            auto const knows = !front(link) || transfers_ < window_limit_;
            if (view.drain && !view.leaving && !view.partial && !can_send(link) && knows)
                require(view.count == view.limit, "a drain left credit");
        }
    }
    /// Requests two flows before each write of a single flow. Transfers must still get a turn.
    void flood_with_flows()
    {
        auto const before = transfers_;
        auto const* const m = front(a);
        // The engine may have returned the credit of a drain in a flow that is not written yet.
        auto const has_credit = views_[a].drained_max <= views_[a].count;
        auto const due =
            has_credit && m && m->kind <= body::large && can_send(a) && transfers_ < window_limit_;
        for (int i = 0; due && !ending_ && i < 8 && transfers_ == before; ++i) {
            request_flow(r);
            grant(b, 1, false, true);
            for (std::size_t room = 32; room <= frame_size && write(room) == 0;) room += 16;
        }
        require(!due || ending_ || transfers_ > before, "flows starved a transfer");
    }

    void finish()
    {
        transcript::step("the peer grants window and credit until everything has arrived");
        write_all();
        bodies_ready();
        for (int i = 0; (front(a) || front(b)) && fault.empty(); ++i) {
            require(i < 40, "a delivery never ended");
            set_window(2);
            for (auto const link : {a, b})
                if (front(link))
                    grant(link, 2);
            write_all();
        }
        request_flow(whole);
        write_all();
        require(ended_ == ending_, "the end was not written");
        require(ending_ || views_[a].detached == views_[a].leaving, "the detach was not written");
        require(accepted_ == received_, "a disposition was not written");
    }

private:
    static transfer_id id_of(std::int64_t n)
    {
        return transfer_id{first_id} + static_cast<std::uint32_t>(n);
    }
    static sequence_number count_of(std::int64_t n) { return sequence_number{id_of(n).value()}; }
    void require(bool holds, char const* otherwise)
    {
        if (holds || !fault.empty())
            return;
        fault = otherwise;
        is_checking_frame_ ? transcript::blame_last_frame(fault)
                           : transcript::blame_no_frame(fault);
    }

    message* front(std::size_t link)
    {
        for (auto& m : messages_)
            if (m.link == link && !m.done)
                return &m;
        return nullptr;
    }
    bool can_send(std::size_t link)
    {
        auto const* const m = front(link);
        auto const& view = views_[link];
        return m && (m->ready || m->cancelled) && (view.partial || view.count < view.limit);
    }
    void expect_flow(std::size_t of)
    {
        if (requested_at_[of] == none && !ending_)
            requested_at_[of] = static_cast<std::int64_t>(session_->counters().transfers_written);
    }

    flow session_flow()
    {
        window_limit_ = std::max(window_limit_, transfers_);
        return {.next_incoming_id = id_of(transfers_),
                .incoming_window = static_cast<std::uint32_t>(window_limit_ - transfers_),
                .next_outgoing_id = transfer_id{received_}};
    }
    template <class Performative>
    void tell(Performative const& p)
    {
        receive(test::frame_of(p));
    }
    void receive(bytes_view in)
    {
        transcript::frames(1, in);
        engine_.receive(in, {});
        poll();
    }
    void poll()
    {
        for (e::event v; engine_.poll_event(v);) {
            if (v.kind == e::event_kind::delivery)
                std::ignore = receiver_->settle(*v.incoming);
            if (v.kind == e::event_kind::aborted) {
                auto& m = *static_cast<message*>(v.outgoing->context);
                require(views_[m.link].partial != &m, "a partial delivery was not aborted");
                m.done = true;
                if (!can_send(m.link))
                    views_[m.link].passed_over = 0;
            }
            require(v.kind != e::event_kind::session_ended && v.kind != e::event_kind::link_detached
                        && v.kind != e::event_kind::connection_closed,
                    "the engine ended an endpoint");
        }
    }

    template <class Performative>
    Performative take(bytes_view& frame)
    {
        Performative p;
        require(!decode(frame, p), "a malformed frame");
        return p;
    }
    void check_frame(bytes_view frame)
    {
        require(!ended_, "a frame after end");
        switch (peek_descriptor(frame)) {
        case 0x13: return check_flow(take<flow>(frame));
        case 0x14: {
            auto const t = take<transfer>(frame);
            return check_transfer(t, frame.size());
        }
        case 0x15: {
            auto const d = take<disposition>(frame);
            accepted_ += d.last.value_or(d.first).value() - d.first.value() + 1;
            return;
        }
        case 0x16:
            views_[a].detached = true;
            return require(!views_[a].partial, "detach in mid-delivery");
        case 0x17:
            ended_ = true;
            return require(!views_[a].partial && !views_[b].partial, "end in mid-delivery");
        default: return;
        }
    }
    void check_flow(flow const& f)
    {
        require(f.next_outgoing_id == id_of(transfers_), "wrong next-outgoing-id");
        require(f.next_incoming_id == transfer_id{received_}, "wrong next-incoming-id");
        requested_at_[whole] = answered(whole);
        if (!f.handle)
            return;
        auto const link = std::size_t{f.handle->value};
        requested_at_[link] = answered(link);
        if (link == r)
            return require(f.delivery_count == count_of(received_),
                           "wrong receiver's delivery-count");
        auto& view = views_[link];
        require(!view.detached, "a flow after detach");
        if (f.delivery_count != count_of(view.count)) {  // only a drain skips counts [2.6.7]
            require(!view.partial, "a drain ended in mid-delivery");
            view.count += f.delivery_count->value() - count_of(view.count).value();
            require(view.count <= view.drained_max, "wrong sender's delivery-count");
        }
        require(f.link_credit == std::max<std::int64_t>(view.limit - view.count, 0),
                "wrong link-credit");
    }
    /// A request that was made later in the same write is not satisfied by this flow.
    std::int64_t answered(std::size_t of) const
    {
        return requested_at_[of] > transfers_ ? requested_at_[of] : none;
    }
    void check_transfer(transfer const& t, std::size_t payload)
    {
        for (auto const at : requested_at_)
            require(at == none || transfers_ <= at, "a flow waited for two transfers");
        require(transfers_++ < window_limit_, "a transfer beyond the window");
        auto const link = std::size_t{t.handle.value};
        auto& view = views_[link];
        require(!view.detached, "a transfer after detach");
        require(t.delivery_id.has_value() == !view.partial, "misplaced delivery-id");
        if (!fault.empty())
            return;
        if (!view.partial) {
            require(t.delivery_id->value() == id_of(deliveries_++).value(), "wrong delivery-id");
            require(view.count++ < view.limit, "a delivery without credit");
            view.partial = &messages_[std::to_integer<std::size_t>(t.delivery_tag->front())];
        }
        auto& m = *view.partial;
        m.arrived += payload;
        if (t.aborted || !t.more) {
            require(t.aborted == (m.cancelled || m.kind == body::fails_later), "wrong abort flag");
            require(t.aborted || m.arrived == m.size, "wrong message size");
            m.done = true;
            view.partial = nullptr;
        }
        view.passed_over = 0;
        auto const other = link == a ? b : a;
        if (can_send(other) && front(other)->kind <= body::large)
            require(++views_[other].passed_over <= 1, "a link missed its turn");
    }

    std::deque<message> messages_;
    e::connection engine_{{.container_id = "sluice", .outgoing_frame_max = frame_size}};
    e::session* session_ = nullptr;
    std::array<e::sender*, 2> senders_{};
    e::receiver* receiver_ = nullptr;
    std::array<std::byte, 4 * std::size_t{frame_size}> buffer_{};

    std::array<sender_view, 2> views_;
    std::array<std::int64_t, 4> requested_at_{none, none, none, none};  // in transfer frames
    std::int64_t transfers_ = 0;
    std::int64_t deliveries_ = 0;
    std::int64_t window_limit_ = 0;
    std::uint32_t received_ = 0;
    std::uint32_t accepted_ = 0;
    bool is_checking_frame_ = false;
    bool ending_ = false;
    bool ended_ = false;
};

struct action {
    char const* name;
    void (*apply)(run&);
};

constexpr action actions[] = {
    {"a sends 1 frame", [](run& it) { it.send(a, body::small); }},
    {"a sends 2 frames", [](run& it) { it.send(a, body::large); }},
    {"b sends 2 frames", [](run& it) { it.send(b, body::large); }},
    {"a streams", [](run& it) { it.send(a, body::stream); }},
    {"b streams", [](run& it) { it.send(b, body::stream); }},
    {"a streams a late body", [](run& it) { it.send(a, body::late); }},
    {"a's body fails at once", [](run& it) { it.send(a, body::fails_first); }},
    {"a's body fails later", [](run& it) { it.send(a, body::fails_later); }},
    {"bodies are ready", [](run& it) { it.bodies_ready(); }},
    {"a cancels", [](run& it) { it.cancel(); }},
    {"a detaches", [](run& it) { it.detach(); }},
    {"the session ends", [](run& it) { it.end(); }},
    {"r requests a flow", [](run& it) { it.request_flow(r); }},
    {"the session requests a flow", [](run& it) { it.request_flow(whole); }},
    {"r receives", [](run& it) { it.receive_message(); }},
    {"window 0", [](run& it) { it.set_window(0); }},
    {"window 0 crosses a transfer", [](run& it) { it.set_window(0, true); }},
    {"window 1", [](run& it) { it.set_window(1); }},
    {"window 2", [](run& it) { it.set_window(2); }},
    {"a gets credit 0", [](run& it) { it.grant(a, 0); }},
    {"a gets credit 1", [](run& it) { it.grant(a, 1); }},
    {"a is drained with credit 2", [](run& it) { it.grant(a, 2, true); }},
    {"b gets credit 2 and an echo", [](run& it) { it.grant(b, 2, false, true); }},
    {"write one frame size", [](run& it) { it.write(frame_size); }},
    {"write all", [](run& it) { it.write_all(); }},
    {"flood with flows", [](run& it) { it.flood_with_flows(); }},
};

/// @returns the fault; empty if there is none
std::string check(std::uint32_t window, std::uint32_t credit, int length, std::size_t number,
                  action const* first)
{
    transcript::given("an engine (->) with senders a and b; next-outgoing-id ", first_id,
                      ", window ", window, ", credit ", credit);
    run it{window, credit};
    if (first != nullptr) {
        transcript::step(first->name);
        first->apply(it);
    }
    for (int i = 0; i < length && it.fault.empty(); ++i, number /= std::size(actions)) {
        auto const& next = actions[number % std::size(actions)];
        transcript::step(next.name);
        next.apply(it);
    }
    if (it.fault.empty())
        it.finish();
    return it.fault;
}

int depth()
{
    if (auto const* const text =
            std::getenv("SLUICE_CHECK_DEPTH"))  // NOLINT(concurrency-mt-unsafe)
        return std::stoi(text);
#ifdef __OPTIMIZE__
    return 3;
#else
    return 2;
#endif
}

void check_all(int length_max, action const* first = nullptr)
{
    std::size_t sequences = 1;
    for (int length = 0; length <= length_max; ++length, sequences *= std::size(actions))
        for (std::size_t number = 0; number < sequences; ++number)
            for (std::uint32_t start = 0; start < 9; ++start) {
                auto const one_case = [&] {
                    return check(start / 3, start % 3, length, number, first);
                };
                if (one_case().empty())
                    continue;
                transcript recorded;
                FAIL() << recorded.text(one_case()) << repeat_line()
                       << "\n        with SLUICE_CHECK_DEPTH=" << depth() << " in the environment";
            }
}

TEST(BoundedCheck, FlowsAreExactAndPromptAndEverythingMakesProgress) { check_all(depth()); }

TEST(BoundedCheck, TheSameHoldsAfterAHugeWindowOrBody)
{
    constexpr action firsts[] = {
        {"window 2^32 - 1", [](run& it) { it.set_window(0xffff'ffff); }},
        {"b sends 16 KiB", [](run& it) { it.send(b, body::large, 16'384); }},
    };
    for (auto const& first : firsts)
        if (!HasFailure())
            check_all(depth() - 2, &first);
}

}  // namespace
}  // namespace sluice::prop::bounded_check

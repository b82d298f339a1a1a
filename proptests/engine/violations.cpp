// A sender that breaks one rule after any legal traffic gets exactly the documented reaction. The
// messages before it arrive unchanged and in order, and a link's failure costs the other link none.
#include "support/engine_peer.hpp"
#include "support/steps.hpp"

#include <gtest/gtest.h>

#include <deque>

namespace sluice::prop::violations_test {
namespace {

constexpr std::uint32_t window = 60;
constexpr std::uint32_t credit = 12;
constexpr std::size_t size_max = 20'000;

/// An engine with two receivers and a sender, and a peer that reads nothing until the end. The
/// engine's buffer is small in half of the cases, so that frames wait.
class rig {
public:
    using edit = std::function<void(transfer&)>;

    rig(bool strict, sender_settle_mode mode) : mode_{mode}
    {
        transcript::given(strict ? "a strict" : "a tolerant", " session");
        peer.on_event = [this](e::event const& v) {
            if (v.kind == e::event_kind::delivery)
                held_.push_back(v.incoming);
            withdrawals += v.kind == e::event_kind::delivery_withdrawn ? 1u : 0u;
        };
        // The reactions in the table depend on the window, the policy and the largest message.
        tuning tuned{some_tuning()};
        tuned.ample_message_size = tuned.tight_message_size = 10 * size_max;
        auto session = tuned(e::session_options{});
        session.incoming_window = window;
        session.buffered_bytes_max = any_below(2) == 0 ? 1u << 20 : 1u;
        session.policy = strict ? e::flow_policy::strict : e::flow_policy::tolerant;
        peer.open_session(session);
        auto first = tuned(test::link_named("first"), role::receiver);
        first.snd_settle_mode = mode;
        first.max_message_size = size_max;
        link = &peer.open_receiver(std::move(first));
        link->set_credit(credit);
        peer.open_receiver(tuned(test::link_named("second"), role::receiver)).set_credit(1000);
        peer.open_sender(tuned(test::link_named("S"), role::sender));
        for (auto i = any_below(8); i > 0; --i) {
            send_legal(any_below(2), 1 + any_below(3));
            if (any_below(4) == 0)
                read_all();
        }
    }

    test::engine_peer peer;
    e::receiver* link = nullptr;  // on handle 0
    delivery_number next_id{any_below(2) == 0 ? 0u : 0xffff'fffcu};
    std::array<std::vector<std::string>, 2> due;  // by handle
    std::array<std::vector<std::string>, 2> read;
    std::string latest;  // message
    unsigned withdrawals = 0;

    /// `on_first` changes the first frame, and `on_last` the last.
    void send(std::uint32_t h, unsigned frames, edit const& on_first, edit const& on_last = {},
              std::size_t frame_size = 0)
    {
        auto const id = next_id.value();
        auto const is_mixed = h != 0 || mode_ == sender_settle_mode::mixed;
        latest.clear();
        for (unsigned i = 0; i < frames; ++i) {
            auto t = i == 0 ? test::engine_peer::first_frame(id) : transfer{};
            t.handle = {h};
            t.more = i + 1 < frames;
            if (i == 0) {
                t.settled = is_mixed ? any_below(2) == 0 : mode_ == sender_settle_mode::settled;
                if (on_first)
                    on_first(t);
                next_id = t.delivery_id.value_or(next_id) + 1;
            }
            if (!t.more && on_last)
                on_last(t);
            auto const size = frame_size != 0     ? frame_size
                              : any_below(6) == 0 ? 6000
                                                  : 1 + any_below(20);
            auto const part = parcel_pattern(id + 7 * i).first(size);
            std::string const payload{reinterpret_cast<char const*>(part.data()), size};
            latest += payload;
            ++peer.next_outgoing_id;
            say(t, payload);
        }
    }
    void send_legal(std::uint32_t h, unsigned frames, edit const& on_first = {})
    {
        send(h, frames, on_first);
        due.at(h).push_back(latest);
    }
    void send_unsettled()
    {
        send_legal(0, 1 + any_below(2), [](transfer& t) { t.settled = false; });
    }
    void send_with_id(delivery_number id)
    {
        send(0, 1 + any_below(2), [id](transfer& t) {
            t.delivery_id = id;
            t.settled = false;
        });
    }
    void use_credit()
    {
        while (due[0].size() < credit) send_legal(0, 1);
    }
    void leave_of_window(std::uint32_t frames)
    {
        while (peer.next_outgoing_id.value() < window - frames) send_legal(1, 1);
    }
    void send_flow(std::function<void(flow&)> const& change)
    {
        flow f{.next_incoming_id = transfer_id{0},
               .incoming_window = 10,
               .next_outgoing_id = peer.next_outgoing_id};
        change(f);
        say(f);
        latest.clear();
    }
    template <class Performative>
    void say(Performative const& p, std::string_view payload = {})
    {
        auto const frame = test::frame_of(p, payload);
        transcript::frames(1, frame);
        auto const cut = any_below(static_cast<unsigned>(frame.size()));
        peer.send_octets(bytes_view{frame}.first(cut));
        peer.send_octets(bytes_view{frame}.subspan(cut));
    }

    void read_all()
    {
        for (; !held_.empty(); held_.pop_front()) {
            auto& d = *held_.front();
            read.at(d.link().local_handle().value)
                .push_back(
                    std::string{reinterpret_cast<char const*>(d.body().data()), d.body().size()}
                    + (d.withdrawn() ? " withdrawn" : ""));
            std::ignore = d.link().settle(d);
            std::ignore = peer.events();
        }
    }
    /// The detaches, ends and closes that the engine has written.
    std::string endings()
    {
        std::string text;
        for (auto const& frame : peer.frames()) {
            transcript::frames(0, frame.octets);
            text += frame.descriptor() >= 0x16 ? frame.text() : "";
        }
        return text;
    }

private:
    sender_settle_mode mode_;
    std::deque<e::incoming_delivery*> held_;
};

/// The engine's only ending frame; empty if it takes the frame, and delivers its message.
using reaction = std::string_view;
constexpr reaction tolerated;
constexpr reaction bad_link_field = "detach(h0 closed amqp:invalid-field)";
constexpr reaction no_credit = "detach(h0 closed amqp:link:transfer-limit-exceeded)";
constexpr reaction wrong_mode = "detach(h0 closed amqp:not-allowed)";
constexpr reaction bad_session_field = "end(amqp:invalid-field)";
constexpr reaction beyond_window = "end(amqp:session:window-violation)";

struct violation {
    char const* name;
    reaction if_strict;
    reaction if_tolerant;
    void (*commit)(rig&);
    sender_settle_mode mode = sender_settle_mode::mixed;
};

constexpr std::array<std::byte, 33> long_tag{};

constexpr violation of_a_transfer[] = {
    {"no delivery-id", bad_link_field, bad_link_field,
     [](rig& r) { r.send(0, 1 + any_below(2), [](transfer& t) { t.delivery_id.reset(); }); }},
    {"no tag", bad_link_field, tolerated,
     [](rig& r) { r.send(0, 1 + any_below(2), [](transfer& t) { t.delivery_tag.reset(); }); }},
    {"mode second on a link in mode first", bad_link_field, bad_link_field,
     [](rig& r) {
         r.send(0, 1, [](transfer& t) { t.rcv_settle_mode = receiver_settle_mode::second; });
     }},
    {"a continuation with another id", bad_link_field, bad_link_field,
     [](rig& r) {
         r.send(0, 2 + any_below(2), {}, [&](transfer& t) { t.delivery_id = r.next_id - 2; });
     }},
    {"a continuation with another tag", bad_link_field, bad_link_field,
     [](rig& r) {
         r.send(0, 2 + any_below(2), {},
                [](transfer& t) { t.delivery_tag = bytes_view{long_tag}.first(1); });
     }},
    {"a continuation with another format", bad_link_field, bad_link_field,
     [](rig& r) { r.send(0, 2 + any_below(2), {}, [](transfer& t) { t.message_format = 1; }); }},
    {"settled in the mode unsettled", wrong_mode, tolerated,
     [](rig& r) { r.send(0, 1 + any_below(3), {}, [](transfer& t) { t.settled = true; }); },
     sender_settle_mode::unsettled},
    {"unsettled in the mode settled", wrong_mode, tolerated,
     [](rig& r) { r.send(0, 1 + any_below(3), [](transfer& t) { t.settled = false; }); },
     sender_settle_mode::settled},
    {"a message of the largest size", tolerated, tolerated,
     [](rig& r) {
         auto const frames = 1 + any_below(2);
         r.send(0, frames, {}, {}, size_max / frames);
     }},
    {"a larger message", "detach(h0 closed amqp:link:message-size-exceeded)",
     "detach(h0 closed amqp:link:message-size-exceeded)",
     [](rig& r) {
         auto const frames = 1 + any_below(3);
         r.send(0, frames, {}, {}, size_max / frames + 1);
     }},
    {"no credit", no_credit, no_credit,
     [](rig& r) {
         r.use_credit();
         r.send(0, 1 + any_below(2), {});
     }},
    {"no credit, from a peer that is known for it", no_credit, tolerated,
     [](rig& r) {
         r.link->expect_overruns();
         r.use_credit();
         r.send(0, 1 + any_below(2), {});
     }},
    {"a first frame beyond the window", beyond_window, beyond_window,
     [](rig& r) {
         r.leave_of_window(0);
         r.send(0, 1, {});
     }},
    {"a continuation beyond the window", beyond_window, tolerated,
     [](rig& r) {
         r.leave_of_window(1);
         r.send(0, 2 + any_below(2), {});
     }},
    {"a skipped id", bad_session_field, tolerated,
     [](rig& r) {
         r.send_legal(1, 1);
         r.send_with_id(r.next_id + 1 + any_below(1000));
     }},
    {"the id of a settled delivery", bad_session_field, tolerated,
     [](rig& r) {
         r.send_legal(1, 1, [](transfer& t) { t.settled = true; });
         r.read_all();
         r.send_with_id(r.next_id - 1);
     }},
    {"the id of an unsettled delivery", bad_session_field, bad_session_field,
     [](rig& r) {
         r.send_unsettled();
         r.send_with_id(r.next_id - 1);
     }},
    {"an id that cannot be ordered", bad_session_field, bad_session_field,
     [](rig& r) {
         r.send_unsettled();
         r.send_with_id(any_below(2) == 0 ? r.next_id - 1 + (1u << 30) : r.next_id - (1u << 30));
     }},
    {"a handle that is not attached", "end(amqp:session:unattached-handle)",
     "end(amqp:session:unattached-handle)",
     [](rig& r) { r.send(3, 1, {}, {}, 1 + any_below(9000)); }},
    {"a transfer to a sender", "detach(h2 closed amqp:not-allowed)",
     "detach(h2 closed amqp:not-allowed)",
     [](rig& r) { r.send(2, 1 + any_below(2), {}, {}, 1 + any_below(9000)); }},
};

constexpr violation of_another_frame[] = {
    {"a flow without delivery-count", bad_link_field, tolerated,
     [](rig& r) { r.send_flow([](flow& f) { f.handle = handle{0}; }); }},
    {"a session's flow with a link's field", bad_session_field, tolerated,
     [](rig& r) {
         r.send_flow([field = any_below(4)](flow& f) {
             f.delivery_count = field == 0 ? std::optional{sequence_number{0}} : std::nullopt;
             f.link_credit = field == 1 ? std::optional{0u} : std::nullopt;
             f.available = field == 2 ? std::optional{0u} : std::nullopt;
             f.drain = field == 3;
         });
     }},
    {"a flow that miscounts", beyond_window, tolerated,
     [](rig& r) {
         r.send_flow([](flow& f) { f.next_outgoing_id += any_below(2) == 0 ? 1000u : ~0u; });
     }},
    {"a flow that acknowledges an unsent transfer", beyond_window, beyond_window,
     [](rig& r) { r.send_flow([](flow& f) { f.next_incoming_id = transfer_id{1}; }); }},
    {"a reversed range", bad_session_field, bad_session_field,
     [](rig& r) { r.say(disposition{.first = r.next_id, .last = r.next_id - 1}); }},
    {"a delivery that is taken back", tolerated, tolerated,
     [](rig& r) {
         r.send(0, 1 + any_below(2), [](transfer& t) { t.settled = false; });
         auto const is_reported =
             r.link->waiting_frames() == 0 && r.link->options().reports_sender_state;
         auto const state = encoded(delivery_state{released{}});
         r.say(disposition{.first = r.next_id - 1, .state = {state}});
         r.latest += " withdrawn";
         RC_ASSERT(r.withdrawals == (is_reported ? 1u : 0u));
     }},
};

void check_reactions(std::span<violation const> violations)
{
    shares met;
    for_all(met, [&] {
        auto const& chosen = violations[any_below(static_cast<unsigned>(violations.size()))];
        auto const strict = any_below(2) == 0;
        auto const expected = strict ? chosen.if_strict : chosen.if_tolerant;
        rig r{strict, chosen.mode};
        met.met("has frames that wait", r.peer.session->waiting_frames() > 0);
        transcript::step("the peer sends ", chosen.name);
        chosen.commit(r);
        if (expected == tolerated && !r.latest.empty())
            r.due[0].push_back(r.latest);
        transcript::step("read and settle everything");
        r.read_all();
        RC_ASSERT(r.endings() == std::string{expected});
        if (!expected.starts_with("end")) {
            transcript::step("the peer goes on with the other link");
            r.send_legal(1, 2);
            r.read_all();
            RC_ASSERT(r.endings().empty());
        }
        if (r.read != r.due)
            RC_FAIL("the user has read other messages than the legal ones");
        RC_ASSERT(r.peer.session->buffered_bytes() <= (expected == tolerated ? 0 : size_max));
    });
    met.expect_each(10);
}

TEST(Violations, ByATransferEndNoMoreThanTheyMust) { check_reactions(of_a_transfer); }

TEST(Violations, ByAFlowOrDispositionEndNoMoreThanTheyMust) { check_reactions(of_another_frame); }

}  // namespace
}  // namespace sluice::prop::violations_test

// Holding, resuming and repeating sends. [2.6.13]
#include "client/driver/sending/resender.hpp"

#include "client/driver/sender_core.hpp"
#include "client/state/split_payload.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/writer.hpp>

namespace sluice::client::detail {
namespace {

constexpr milliseconds permit_poll_period{20};

/// Whether the peer's terminus outlives a lost connection. [3.5.3]
bool keeps_link(attach const& theirs)
{
    auto in = theirs.target.encoded;
    target t;
    return !is_null(theirs.target) && !decode(in, t)
           && (t.timeout > 0 || t.expiry_policy == symbol{"never"});
}

send_recovery::peer_knows knowledge_in(std::optional<raw_value> const& state)
{
    if (!state)
        return send_recovery::peer_knows::nothing;
    auto const kind = engine::kind_of(*state);
    auto const is_outcome = kind == outcome_kind::accepted || kind == outcome_kind::rejected
                            || kind == outcome_kind::released || kind == outcome_kind::modified;
    return is_outcome ? send_recovery::peer_knows::outcome : send_recovery::peer_knows::delivery;
}

}  // namespace

[[gnu::noinline]] bool resender::waits_for_replies() const
{
    auto const from = link_.replies();
    return from && from->away();
}

/// A dynamic node ends with its link, so a request must name the current one.
[[gnu::noinline]] void resender::renew_reply_address(send_call& call) const
{
    auto const from = link_.replies();
    if (!from || !from->reattached() || !from->remote().source.dynamic)
        return;
    if (call.has_tail())
        join(call.payload, call.extras->tail);
    message m;
    if (decode(call.payload, m))
        return;
    m.properties.reply_to = from->address();
    call.payload = encoded(m);
}

failure_ptr resender::why_not_replayable(send const& s) const
{
    auto const because = [&](error code, std::string const& text) {
        return make_failure(code, link_.refers_to() + ": " + text);
    };
    auto const& call = s.call;
    switch (obstacle_to_replay({.is_transactional = call.is_transactional(),
                                .is_streamed = call.stream() != nullptr,
                                .has_begun = call.has_begun(),
                                .is_written = call.is_written(),
                                .with_session = link_.session()->away()})) {
    case replay_obstacle::none: break;
    case replay_obstacle::transaction_lost:
        return because(error::transaction_rolled_back, link_.transacted().why_lost());
    case replay_obstacle::transactional_outcome_lost:
        return because(error::outcome_unknown,
                       "the link was lost before the outcome of a message of a transaction came; "
                       "roll the transaction back if it matters");
    case replay_obstacle::streamed_outcome_lost:
        return because(error::outcome_unknown,
                       "the link was lost before the outcome of a streamed message came");
    case replay_obstacle::stream_interrupted:
        return because(link_.core().away() ? error::connection_lost : error::link_detached_by_peer,
                       std::string{link_.core().away() ? "the connection" : "the link"}
                           + " was lost in the middle of a streamed message, which cannot be "
                             "replayed; send it again");
    }
    return nullptr;
}

undecided_sends resender::undecided()
{
    undecided_sends found{.has_presettled =
                              link_.engine()
                              && link_.counted().sent().presettled != presettled_before_};
    sends_.for_each([&](send const& s) {
        if (!s.call.has_begun())
            return;
        if (found.count++ == 0)
            found.first = s.id;
        found.last = s.id;
    });
    return found;
}

in_flight resender::messages_in_flight()
{
    auto const sends = undecided();
    if (sends.count > 0 && recovery_.is_suspect(sends.first))
        return in_flight::suspects;
    return sends.count > 0 || sends.has_presettled ? in_flight::messages : in_flight::nothing;
}

bool resender::on_objection(objection const& what, failure_ptr const& why)
{
    auto const sends = undecided();
    if (!recovery_.on_objection(what, sends))
        return false;
    auto& refused = *sends_.find(sends.first);
    auto const blamed = std::make_shared<client::failure>(*why);
    blamed->text += " (in answer to this message, so a copy is likely to be refused too)";
    link_.finish(refused, refused.call.is_written() ? as_unknown(blamed) : blamed);
    return true;
}

void resender::on_lost()
{
    sends_.for_each([&](send& s) {
        auto const id = s.id;
        if (auto why = s.is_pending() ? why_not_replayable(s) : nullptr)
            link_.finish(s, std::move(why));
        if (!sends_.find(id) || !s.call.delivery)
            return;
        link_.unwatch(s.call);
        auto const whole = s.call.is_written();
        if (auto const tag = s.call.delivery->tag(); whole && s.is_pending())
            s.call.make_extras().tag = bytes{tag.begin(), tag.end()};
        std::exchange(s.call.delivery, nullptr)->context = nullptr;
        sends_.apply(s, whole ? send_event::lost_whole : send_event::lost_unsent);
    });
}

bytes resender::unsettled_map(std::size_t room, bool& incomplete)
{
    constexpr std::array null{std::byte{0x40}};
    bytes out;
    map_writer map{out};
    sends_.for_each([&](send const& s) {
        incomplete = incomplete || (s.was_whole() && out.size() + s.call.tag().size() + 8 > room);
        if (s.was_whole() && !incomplete)
            map.add(s.call.tag(), raw_value{null});
    });
    map.finish();
    return out;
}

void resender::on_attached()
{
    auto const& a = link_.engine()->remote_attach();
    presettled_before_ = link_.counted().sent().presettled;
    unsettled_reader const theirs{a.unsettled, a.incomplete_unsettled};
    recovery_.on_attached(
        {.sent_map = link_.tells_unsettled(),
         .maps_are_complete = theirs.complete() && !link_.engine()->options().incomplete_unsettled,
         .peer_map_is_incomplete = a.incomplete_unsettled,
         .peer_keeps_link = keeps_link(a),
         .settles_second = link_.engine()->rcv_settle_mode() == receiver_settle_mode::second});
    resend(theirs);
    if (!recovery_.is_flowing() || link_.abandoned())
        link_.core().schedule_flush(link_.shared_from_this());
}

void resender::on_dependency_changed()
{
    if (!link_.ended() && link_.engine() && !link_.is_interrupted())
        resend(unsettled_reader{{}, false});
    else if (!recovery_.is_flowing())
        link_.core().schedule_flush(link_.shared_from_this());
}

void resender::advance(bool has_waited)
{
    if (link_.phase() != detail::phase::open || link_.engine()->over() || link_.closes())
        return;
    // Without credit, the settlements of concluded sends would hold the link for ever.
    send_recovery::progress now{.settlements_wait =
                                    link_.engine()->unsettled() + link_.engine()->queued() > 0
                                    && !(has_waited && link_.engine()->credit() == 0)};
    sends_.for_each([&](send const& s) {
        if (!s.is_pending())
            return;
        now.oldest = std::min(now.oldest, s.id);
        now.engine_has_send = now.engine_has_send || s.call.delivery;
        now.awaits_outcome = now.awaits_outcome || s.call.is_written();
    });
    switch (recovery_.on_progress(now)) {
    case send_recovery::action::none: return;
    case send_recovery::action::resend: return resend(unsettled_reader{{}, false});
    case send_recovery::action::renew: link_.suspend_sends(); return link_.renew(true);
    case send_recovery::action::suspend: return link_.suspend();
    }
}

void resender::resend(unsettled_reader const& theirs)
{
    using step = send_recovery::resend_step;
    auto may_start = !waits_for_replies();
    if (!recovery_.needs_permit()) {
        link_.core().trials().give_back(this);
    } else if (!link_.core().trials().take(this, link_.core().now())) {
        may_start = false;
        link_.core().arm(permit_poll_, permit_poll_period);
    }
    sends_.for_each([&](send& s) {
        if (s.call.delivery || (s.call.control() && s.call.control()->is_held()))
            return;
        auto const known = s.was_whole() ? theirs.find(s.call.tag()) : std::nullopt;
        auto const next = recovery_.plan_resend(s.was_whole(), knowledge_in(known));
        if (next == step::hold)
            return;
        if (next == step::conclude)
            return conclude(s, known.value_or(raw_value{}));
        if (s.was_whole() && next != step::resume) {
            s.possible_duplicate = s.possible_duplicate || next == step::send_duplicate;
            if (s.call.generated_tag)
                s.call.extras->tag.clear();  // It is a new delivery.
            sends_.apply(s, send_event::forgotten);
        }
        if (auto const* const extras = s.call.extras.get(); may_start && extras)
            may_start = !link_.core().order().holds_sends(link_.options().target.address,
                                                          extras->follows_hold);
        if (!may_start && next != step::resume)
            return;
        if (std::exchange(s.call.only_with_credit, false) && link_.engine()->free_credit() == 0)
            return link_.finish(s, make_failure(error::no_credit, link_.refers_to()));
        may_start = may_start && recovery_.is_flowing();
        link_.hand_over(s);
    });
}

/// Takes the outcome in the peer's map and settles it.
void resender::conclude(send& s, raw_value state)
{
    engine::send_options told{
        .settled = true, .notify_sent = true, .resume = true, .tag = s.call.tag(), .state = state};
    if (!link_.engine()->send(engine::payload{{}, {}}, told)) {
        told.state = {};  // It does not fit, and the peer knows it.
        std::ignore = link_.engine()->send(engine::payload{{}, {}}, told);
    }
    link_.finish(s, nullptr, outcome::from(engine::kind_of(state), true, state));
}

void resender::stop() noexcept
{
    link_.core().trials().give_back(this);
    link_.core().disarm(permit_poll_);
}

}  // namespace sluice::client::detail

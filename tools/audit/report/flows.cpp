// Sessions and links as their frames describe them. Arrays are indexed by direction.
#include "tools/audit/report/flows.hpp"

#include "codec/each_symbol.hpp"
#include "tools/audit/report/facts.hpp"
#include "tools/audit/report/page.hpp"

#include <algorithm>
#include <format>
#include <functional>
#include <utility>

namespace sluice::tools {
namespace {

std::size_t side_of(traced_frame const& frame) noexcept
{
    return static_cast<std::size_t>(frame.direction);
}

std::string ended_by(traced_frame const& frame, std::string_view action)
{
    return std::format("the {} {}", sender_name(frame.direction), action);
}

/// Without begin or attach, the two halves of a session or link are paired by a guess: the one
/// with the same number, or else the only candidate.
template <class Pointer, class Predicate>
Pointer likely_partner(std::vector<Pointer> const& all, std::size_t side, std::uint32_t number,
                       Predicate eligible)
{
    Pointer found;
    std::size_t count = 0;
    for (auto const& candidate : all) {
        if (candidate->numbers[side] || !eligible(*candidate))
            continue;
        if (candidate->numbers[1 - side] == number)
            return candidate;
        found = candidate;
        ++count;
    }
    return count == 1 ? found : nullptr;
}

template <class SessionOrLink>
bool is_lone_half(SessionOrLink const& x) noexcept
{
    return x.guessed && !(x.numbers[0] && x.numbers[1]);
}

/// Whether each side has a half without a partner, which shows that the two number differently.
template <class Pointer, class Predicate>
bool has_lone_halves_of_both_sides(std::vector<Pointer> const& all, Predicate eligible)
{
    std::array<bool, 2> found{};
    for (auto const& x : all)
        if (is_lone_half(*x) && eligible(*x))
            found[x->numbers[0] ? 0 : 1] = true;
    return found[0] && found[1];
}

}  // namespace

/// Its timeline ends at the first detach, end or close. Outcomes can still arrive after that.
struct flow_tracker::link {
    link(audit::time_point now, audit::time_point stall_min) : stalls{now, stall_min} {}

    std::unique_ptr<link_timeline> timeline;              ///< null if ended or not followed
    link_description about;                               ///< set when the timeline ends
    std::array<std::optional<std::uint32_t>, 2> numbers;  ///< handles
    std::optional<std::size_t> name_hash;
    std::size_t sender = 0;
    stall_finder stalls;
    outcome_tally outcomes;
    std::int64_t unsettled = 0;
    std::uint64_t last_disposition = 0;
    int handles = 0;        ///< that are still attached
    bool followed = false;  ///< and its outcomes are not reported yet
    bool guessed = false;   ///< one of its attaches is missing
};

struct flow_tracker::session {
    struct delivery {
        link_ptr of;
        delivery_fate fate = delivery_fate::unsettled;
    };

    std::array<std::optional<std::uint32_t>, 2> numbers;  ///< channels
    std::array<send_allowance, 2> window;
    std::array<std::pair<bool, bool>, 2> window_state{};  ///< used up, and certainly open
    std::array<time_series, 2> window_series;
    std::array<std::map<std::uint32_t, link_ptr>, 2> handles;
    std::array<std::map<std::uint32_t, delivery>, 2> unsettled;
    std::array<std::optional<std::uint32_t>, 2> latest;  ///< the delivery of the last transfer
    std::array<bool, 2> caught_up{};                     ///< the receiver has answered that one
    std::array<outcome_tally, 2> unseen;                 ///< of deliveries that the recording lacks
    std::vector<link_ptr> links;                         ///< those with a timeline
    std::array<bool, 2> has_lone_half{};  ///< of a link, which could be the partner of another
    std::size_t guessed_links = 0;
    int channels = 0;             ///< that are still mapped
    bool whole = false;           ///< the recording has all of its frames
    bool guessed = false;         ///< one of its begins is missing
    bool handles_differ = false;  ///< between the halves of a link that was paired by a guess
    bool ended = false;
};

flow_tracker::flow_tracker(audit_page& page, connection_description connection,
                           std::function<std::string()> place)
    : page_{page},
      connection_{std::make_shared<connection_description const>(std::move(connection))},
      place_{std::move(place)}
{
}

flow_tracker::session_ptr flow_tracker::session_of(traced_frame const& frame)
{
    auto const side = side_of(frame);
    auto const channel = frame.header.channel;
    auto const* const b = std::get_if<begin>(&frame.content);
    if (auto const known = channels_[side].find(channel); known != channels_[side].end()) {
        if (b == nullptr)
            return known->second;
        end_session(known->second, "its channel was reused", {});
        if (--known->second->channels == 0)
            discard_session(*known->second);
        channels_[side].erase(known);
    }
    if (closed_ || channels_[side].size() >= sessions_max)
        return nullptr;
    auto s = likely_partner(sessions_, side, channel, [&](session const& candidate) {
        return b == nullptr || candidate.numbers[1 - side] == b->remote_channel;
    });
    if (!s) {
        s = sessions_.emplace_back(std::make_shared<session>());
        s->whole = b != nullptr && !b->remote_channel;
    }
    s->numbers[side] = channel;
    ++s->channels;
    channels_[side][channel] = s;
    if (b == nullptr) {
        s->whole = false;
        guessed_sessions_ += std::exchange(s->guessed, true) ? 0U : 1U;
        channels_differ_ =
            channels_differ_ || s->numbers[1 - side].value_or(channel) != channel
            || has_lone_halves_of_both_sides(sessions_, [](session const&) { return true; });
        has_lone_half_ =
            std::ranges::any_of(sessions_, [](auto const& any) { return is_lone_half(*any); });
        sample_all();
    }
    return s;
}

flow_tracker::link_ptr flow_tracker::add_link(session& s, std::size_t sender)
{
    auto l = std::make_shared<link>(now_, page_.stall_min() + clock_tick_);
    l->sender = sender;
    l->timeline = page_.begin_link({.connection = connection_,
                                    .direction = static_cast<audit::direction>(sender),
                                    .is_link = true},
                                   now_);
    if (l->timeline) {
        l->followed = true;
        s.links.push_back(l);
        s.window_series[sender].record(now_, s.window[sender].left());
    }
    return l;
}

/// @param sends the frame is a transfer. A flow on an unknown handle is most likely a receiver's.
flow_tracker::link_ptr flow_tracker::guess_link(session& s, std::size_t side, handle h, bool sends)
{
    auto l = likely_partner(s.links, side, h.value, [&](link const& candidate) {
        // The reply to an attach may still come, so being the only candidate is not enough.
        return (!sends || candidate.sender == side)
               && (!candidate.name_hash || candidate.numbers[1 - side] == h.value);
    });
    if (!l)
        l = add_link(s, sends ? side : 1 - side);
    l->numbers[side] = h.value;
    ++l->handles;
    s.guessed_links += std::exchange(l->guessed, true) ? 0U : 1U;
    auto const is_rival = [&](link const& any) { return any.sender == l->sender; };
    s.handles_differ = s.handles_differ || l->numbers[1 - side].value_or(h.value) != h.value
                       || has_lone_halves_of_both_sides(s.links, is_rival);
    if (l->timeline) {
        auto& about = l->timeline->about;
        about.estimated = true;
        if (about.name.empty())
            about.name = std::format("channel {} handle {}", *s.numbers[side], h.value);
    }
    s.has_lone_half[l->sender] = std::ranges::any_of(
        s.links, [&](auto const& any) { return is_rival(*any) && is_lone_half(*any); });
    for (auto const& any : s.links) sample(s, *any);
    return l;
}

/// @returns null if the link is not followed.
flow_tracker::link_ptr const* flow_tracker::link_of(session& s, std::size_t side, handle h,
                                                    bool sends)
{
    auto& handles = s.handles[side];
    auto at = handles.find(h.value);
    if (at != handles.end() && sends && at->second->sender != side && !at->second->name_hash) {
        auto const wrong = at->second;
        for (std::size_t any = 0; any != 2; ++any) {
            auto const half = s.handles[any].find(wrong->numbers[any].value_or(h.value));
            if (half != s.handles[any].end() && half->second == wrong)
                drop_handle(s, any, half->first, "its handle was used for sending", {});
        }
        at = handles.end();
    }
    if (at == handles.end()) {
        if (s.ended || handles.size() >= handles_max)
            return nullptr;
        at = handles.emplace(h.value, guess_link(s, side, h, sends)).first;
    }
    return at->second->followed ? &at->second : nullptr;
}

link_pairing flow_tracker::pairing_of(session const& s, link const& l) const noexcept
{
    // Where the two sides number differently, a guess is safe only if there is no alternative.
    if ((s.guessed && channels_differ_ && guessed_sessions_ > 1)
        || (l.guessed && s.handles_differ && s.guessed_links > 1))
        return link_pairing::doubtful;
    if ((s.guessed && has_lone_half_)
        || (l.guessed && s.has_lone_half[l.sender] && !is_lone_half(l)))
        return link_pairing::contested;
    return link_pairing::certain;
}

void flow_tracker::sample(session const& s, link& l, bool progress) const
{
    l.stalls.update(now_, {s.window[l.sender], outage_, pairing_of(s, l), l.unsettled}, progress);
    auto& timeline = *l.timeline;
    timeline.take_stalls(l.stalls);
    timeline.deliveries.record(now_, l.stalls.deliveries());
    timeline.credit.record(now_, l.stalls.credit());
    timeline.unsettled.record(now_, l.unsettled);
}

void flow_tracker::sample_all() const
{
    for (auto const& s : sessions_)
        for (auto const& l : s->links) sample(*s, *l);
}

void flow_tracker::window_changed(session& s, std::size_t sender, traced_frame const* frame)
{
    auto const& window = s.window[sender];
    if (!s.links.empty())
        s.window_series[sender].record(now_, window.left());
    std::pair const state{window.is_used_up(), window.is_open()};
    if (std::exchange(s.window_state[sender], state) == state)
        return;
    for (auto const& l : s.links) {
        if (l->sender != sender)
            continue;
        if (frame != nullptr)
            l->timeline->history.add(*frame);
        sample(s, *l);
    }
}

void flow_tracker::on_attach(session& s, traced_frame const& frame, attach const& f)
{
    auto const side = side_of(frame);
    auto const sender = f.role == role::sender ? side : 1 - side;
    drop_handle(s, side, f.handle.value, "its handle was reused", {});
    if (s.ended || s.handles[side].size() >= handles_max)
        return;
    auto const hash = std::hash<std::string_view>{}(f.name);
    auto l = likely_partner(s.links, side, f.handle.value, [&](link const& candidate) {
        return candidate.sender == sender && candidate.name_hash == hash;
    });
    if (!l) {
        l = add_link(s, sender);
        l->name_hash = hash;
    }
    l->numbers[side] = f.handle.value;
    ++l->handles;
    s.handles[side][f.handle.value] = l;
    if (!l->timeline)
        return;
    l->stalls.on_attach(now_, f, s.whole);
    auto& about = l->timeline->about;
    about.name = peer_excerpt(f.name);
    about.knows_direction = true;
    if (about.address.empty())  // the terminus at the server
        about.address = terminus_address(sender == 0 ? f.target : f.source);
    l->timeline->history.add(frame);
    sample(s, *l);
}

void flow_tracker::on_flow(session& s, traced_frame const& frame, flow const& f)
{
    auto const side = side_of(frame);
    s.window[side].sender_states(f.next_outgoing_id.value());
    s.window[1 - side].grant(f.next_incoming_id ? std::optional{f.next_incoming_id->value()}
                                                : std::nullopt,
                             f.incoming_window, s.caught_up[1 - side]);
    auto const* const found = f.handle ? link_of(s, side, *f.handle, false) : nullptr;
    if (found != nullptr && (*found)->timeline) {
        auto& l = **found;
        l.stalls.on_flow(now_, f, side == l.sender, s.caught_up[l.sender]);
        l.timeline->history.add(frame);
        sample(s, l);
    }
    window_changed(s, 1 - side, f.handle ? nullptr : &frame);
    window_changed(s, side, nullptr);
}

/// Calls `visit` for each unsettled delivery of a range. It returns whether that is now settled.
template <class Visit>
std::size_t flow_tracker::for_unsettled(session& s, std::size_t sender, std::uint32_t first,
                                        std::uint32_t last, Visit visit)
{
    std::size_t found = 0;
    if (last < first) {  // the ids wrap
        found = for_unsettled(s, sender, first, UINT32_MAX, visit);
        first = 0;
    }
    auto& all = s.unsettled[sender];
    for (auto at = all.lower_bound(first); at != all.end() && at->first <= last; ++found) {
        auto& l = *at->second.of;
        if (!visit(l, at->second.fate)) {
            ++at;
            continue;
        }
        ++page_.unsettled_budget();
        --l.unsettled;
        if (l.timeline)
            sample(s, l);
        else if (l.handles == 0 && l.unsettled == 0)
            report_outcomes(l);
        at = all.erase(at);
    }
    return found;
}

void flow_tracker::on_transfer(session& s, traced_frame const& frame, transfer const& f)
{
    auto const side = side_of(frame);
    s.window[side].use(1);
    s.caught_up[side] = false;
    s.latest[side].reset();
    auto const* const found = link_of(s, side, f.handle, true);
    if (found == nullptr || (*found)->sender != side)
        return window_changed(s, side, nullptr);
    auto& l = **found;
    auto fate = f.aborted                   ? delivery_fate::aborted
                : f.settled.value_or(false) ? delivery_fate::presettled
                                            : delivery_fate::unsettled;
    bool const begins = l.stalls.on_transfer(now_, f);
    auto const id = l.stalls.delivery_id();
    if (begins && fate == delivery_fate::unsettled) {
        if (page_.unsettled_budget() != 0
            && s.unsettled[side].emplace(*id, session::delivery{*found}).second) {
            --page_.unsettled_budget();
            ++l.unsettled;
        } else {
            fate = delivery_fate::unknown;
            if (l.timeline)
                l.timeline->about.estimated = true;
        }
    }
    if (begins)
        l.outcomes.add(fate);
    else if (id && fate != delivery_fate::unsettled)
        for_unsettled(s, side, *id, *id, [&](link& of, delivery_fate before) {
            if (before == delivery_fate::unsettled)
                of.outcomes.change(before, fate);
            return true;
        });
    if (!f.more)
        s.latest[side] = id;
    if (l.timeline) {
        l.timeline->about.knows_direction = true;
        l.timeline->history.add(frame);
        sample(s, l, true);
    }
    window_changed(s, side, nullptr);
}

void flow_tracker::on_disposition(session& s, traced_frame const& frame, disposition const& f)
{
    bool const receives = f.role == role::receiver;
    auto const sender = receives ? 1 - side_of(frame) : side_of(frame);
    auto const first = f.first.value();
    auto const last = f.last.value_or(f.first).value();
    if (static_cast<std::int32_t>(last - first) < 0)
        return;
    if (receives && s.latest[sender] && *s.latest[sender] - first <= last - first)
        s.caught_up[sender] = true;
    stated_outcome const outcome{receives ? f.state : raw_value{}};
    auto const found = for_unsettled(s, sender, first, last, [&](link& l, delivery_fate& fate) {
        auto const before = fate;
        if (outcome.fate != delivery_fate::unsettled)
            fate = outcome.fate;
        else if (f.settled && fate == delivery_fate::unsettled)
            fate = delivery_fate::settled;
        l.outcomes.change(before, fate);
        // Frame numbers count in each direction.
        auto const number = frame.number * 2 + side_of(frame);
        if (std::exchange(l.last_disposition, number) != number) {
            l.outcomes.note(outcome);
            if (l.timeline)
                l.timeline->history.add(frame);
        }
        return f.settled;
    });
    if (found == 0 && !s.whole && f.settled && outcome.fate > delivery_fate::accepted) {
        s.unseen[sender].add(outcome.fate, std::uint64_t{last - first} + 1);
        s.unseen[sender].note(outcome);
    }
}

void flow_tracker::drop_handle(session& s, std::size_t side, std::uint32_t number,
                               std::string const& how, std::string const& error)
{
    auto const entry = s.handles[side].extract(number);
    if (!entry)
        return;
    auto& l = *entry.mapped();
    end_link(s, entry.mapped(), how, error);
    if (--l.handles == 0 && l.unsettled == 0)
        report_outcomes(l);
}

void flow_tracker::end_link(session& s, link_ptr l, std::string const& how,
                            std::string const& error)
{
    if (!l->timeline)
        return;
    std::erase(s.links, l);
    if (still_open_)
        l->stalls.cut(now_, outage_, {in_flight_[l->sender], in_flight_[1 - l->sender]});
    else
        l->stalls.finish(now_, outage_);
    auto& timeline = *l->timeline;
    outage_has_link_ = outage_has_link_ || std::ranges::any_of(l->stalls.found, [&](auto const& x) {
                           return outage_.active() && x.cause == outage_.cause;
                       });
    timeline.take_stalls(l->stalls);
    timeline.to = now_;
    timeline.failed = !error.empty();
    timeline.ending = error.empty() ? how : how + ": " + error;
    page_.end_link(timeline, s.window_series[l->sender], l->outcomes);
    l->about = std::move(timeline.about);
    l->timeline.reset();
}

void flow_tracker::report_outcomes(link& l)
{
    if (std::exchange(l.followed, false))
        page_.add_outcomes(l.about, l.outcomes);
}

void flow_tracker::end_session(session_ptr s, std::string const& how, std::string const& error)
{
    while (!s->links.empty()) end_link(*s, s->links.front(), how, error);
    s->ended = true;
    std::erase(sessions_, s);
}

/// @pre it has ended
void flow_tracker::discard_session(session& s)
{
    for (std::size_t side = 0; side != 2; ++side) {
        for (auto const& [number, l] : s.handles[side]) report_outcomes(*l);
        for (auto const& [id, d] : s.unsettled[side]) report_outcomes(*d.of);
        page_.unsettled_budget() += s.unsettled[side].size();
        if (s.unseen[side].deliveries() != 0)
            page_.add_outcomes({.connection = connection_,
                                .direction = static_cast<audit::direction>(side),
                                .is_link = true,
                                .knows_direction = true,
                                .estimated = true},
                               s.unseen[side]);
    }
    guessed_sessions_ -= s.guessed ? 1U : 0U;
}

void flow_tracker::on_error(traced_frame const& frame, peer_error const& e)
{
    link_description about{.connection = connection_};
    auto const side = side_of(frame);
    auto const s = channels_[side].find(frame.header.channel);
    if (auto const* const f = std::get_if<detach>(&frame.content)) {
        about.is_link = about.estimated = true;
        about.name = std::format("channel {} handle {}", frame.header.channel, f->handle.value);
        if (s != channels_[side].end()) {
            auto const& handles = s->second->handles[side];
            if (auto const l = handles.find(f->handle.value);
                l != handles.end() && l->second->followed)
                about = l->second->timeline ? l->second->timeline->about : l->second->about;
        }
    }
    page_.add_fact(error_fact(std::move(about), e, place_()));
}

void flow_tracker::on_session_frame(session_ptr const& s, traced_frame const& frame)
{
    auto const side = side_of(frame);
    auto const& content = frame.content;
    if (auto const* const t = std::get_if<transfer>(&content))
        return on_transfer(*s, frame, *t);
    if (auto const* const d = std::get_if<disposition>(&content))
        return on_disposition(*s, frame, *d);
    if (auto const* const f = std::get_if<flow>(&content))
        return on_flow(*s, frame, *f);
    if (auto const* const a = std::get_if<attach>(&content))
        return on_attach(*s, frame, *a);
    if (auto const* const b = std::get_if<begin>(&content)) {
        s->window[side].start(b->next_outgoing_id.value());
        s->window[1 - side].grant(std::nullopt, b->incoming_window, false);
        window_changed(*s, 1 - side, &frame);
        window_changed(*s, side, nullptr);
    }
    if (auto const* const d = std::get_if<detach>(&content)) {
        auto const l = s->handles[side].find(d->handle.value);
        if (l != s->handles[side].end() && l->second->timeline)
            l->second->timeline->history.add(frame);
        drop_handle(*s, side, d->handle.value, ended_by(frame, "detached the link"),
                    peer_error_text(d->error));
    }
    if (auto const* const e = std::get_if<end>(&content)) {
        end_session(s, ended_by(frame, "ended the session"), peer_error_text(e->error));
        if (--s->channels == 0)
            discard_session(*s);
        channels_[side].erase(frame.header.channel);
    }
}

void flow_tracker::note_sasl_offer(traced_frame const& frame)
{
    constexpr std::size_t listed_max = 16;
    auto const* const offer = std::get_if<sasl_mechanisms>(&frame.content);
    if (offer == nullptr) {
        may_have_chosen_ |= frame.number != 0;
        return;
    }
    sasl_offer_.clear();
    std::size_t listed = 0;
    sluice::detail::for_each_symbol(offer->sasl_server_mechanisms, [&](symbol name) {
        if (listed == listed_max) {
            sasl_offer_ += " and others";
            return false;
        }
        sasl_offer_.append(listed++ == 0 ? "" : ", ").append(peer_excerpt(name.text));
        return true;
    });
}

void flow_tracker::on_frame(traced_frame const& frame)
{
    now_ = std::max(now_, frame.time);
    has_frames_ = true;
    auto const& content = frame.content;
    bool const frequent = std::holds_alternative<transfer>(content)
                          || std::holds_alternative<disposition>(content)
                          || std::holds_alternative<flow>(content);
    if (!frequent) {
        note_sasl_offer(frame);
        if (auto const e = error_of(frame)) {
            on_error(frame, *e);
            closed_ = closed_ || std::holds_alternative<sasl_outcome>(content);
        }
        if (auto const* const f = std::get_if<close>(&content)) {
            closed_ = true;
            while (!sessions_.empty())
                end_session(sessions_.front(), ended_by(frame, "closed the connection"),
                            peer_error_text(f->error));
        }
        if (!frame.in_session())
            return;
    }
    if (auto const s = session_of(frame))
        on_session_frame(s, frame);
}

void flow_tracker::on_gap(audit::direction d, audit::time_point now)
{
    may_have_chosen_ = true;
    auto const known_until = std::exchange(now_, std::max(now_, now));
    for (auto const& s : sessions_) {
        for (auto const& l : s->links) {
            l->stalls.on_gap(known_until, now_, outage_);
            l->timeline->take_stalls(l->stalls);
            l->timeline->about.estimated = true;
            l->timeline->history.add_gap(d, now_);
        }
        s->whole = false;
        s->latest = {};
        s->caught_up = {};
        for (std::size_t sender = 0; sender != 2; ++sender) {
            s->window[sender].forget();
            window_changed(*s, sender, nullptr);
            for_unsettled(*s, sender, 0, UINT32_MAX, [](link& l, delivery_fate fate) {
                if (fate == delivery_fate::unsettled)
                    l.outcomes.change(fate, delivery_fate::unknown);
                return true;
            });
        }
    }
    sample_all();
}

/// An outage that no link reports is shown for the connection.
void flow_tracker::end_outage()
{
    if (!outage_.active())
        return;
    for (auto const& s : sessions_) {
        for (auto const& l : s->links) {
            l->stalls.on_outage_end(now_, outage_);
            l->timeline->take_stalls(l->stalls);
            outage_has_link_ = true;
        }
    }
    link_stall stall{.cause = outage_.cause,
                     .from = outage_.since,
                     .to = now_,
                     .outage_direction = outage_.direction,
                     .to_the_end = still_open_};
    stall.brief = stall.length() < page_.stall_min();
    if (!std::exchange(outage_has_link_, false) && (!stall.brief || still_open_))
        page_.add_fact(stall_fact({.connection = connection_}, stall, 1));
}

void flow_tracker::on_outage(transport_outage const& outage, audit::time_point now)
{
    now_ = std::max(now_, now);
    outages_[static_cast<std::size_t>(outage.direction)] = outage;
    auto const& current = outages_[static_cast<std::size_t>(outage_.direction)];
    if (outage_.active() && current.cause == outage_.cause)
        return;
    bool const follows = outage_.active();
    end_outage();
    outage_ = outages_[outages_[0].active() ? 0 : 1];
    if (follows)
        outage_.since = now_;
}

void flow_tracker::on_transport_end(audit::direction d, bool reset, audit::time_point now)
{
    if (!transport_end_)
        transport_end_ = {d, reset, now};
}

void flow_tracker::set_in_flight(audit::direction d,
                                 std::optional<audit::time_point> since) noexcept
{
    in_flight_[static_cast<std::size_t>(d)] = since;
}

void flow_tracker::finish(std::string const& how, audit::time_point now, std::string const& place)
{
    now_ = std::max(now_, now);
    still_open_ = how != "closed" && how != "reset";
    while (!sessions_.empty())
        end_session(sessions_.front(), still_open_ ? how : "the TCP connection was " + how,
                    still_open_ ? "" : "no AMQP close was seen");
    for (auto& side : channels_)
        for (auto const& [channel, s] : std::exchange(side, {}))
            if (--s->channels == 0)
                discard_session(*s);
    end_outage();
    if (!has_frames_ || closed_ || (still_open_ && !transport_end_))
        return;
    peer_error e{
        .time = now_, .performative = "tcp", .action = "ended, and no AMQP close was seen"};
    if (transport_end_) {
        e.time = transport_end_->time;
        e.direction = transport_end_->direction;
        e.action = transport_end_->reset ? "reset the TCP connection, and no AMQP close was seen"
                                         : "closed the TCP connection, and no AMQP close was seen";
    }
    std::string action{e.action};
    if (!sasl_offer_.empty() && !may_have_chosen_)
        action += ". The client chose none of the offered SASL mechanisms: " + sasl_offer_;
    e.action = action;
    page_.add_fact(error_fact({.connection = connection_}, e, place));
}

}  // namespace sluice::tools

// What the peer of a listener asks for, in order, and the responses.
#include "client/server/admission.hpp"

#include "client/driver/link_core.hpp"

namespace sluice::client::detail {
namespace {

amqp_error inbox_overflow(std::uint32_t most, char const* what)
{
    return {.condition = condition::resource_limit_exceeded,
            .description = "inbox overflow: " + std::to_string(most) + " requests for " + what
                           + " (events_max) were withdrawn before this server's handler ran, and "
                             "another arrived; request fewer at a time",
            .info = {}};
}

/// Marks the request for `endpoint` as decided. @returns false if the peer has withdrawn it
bool decide_request(auto& requests, auto* endpoint, peer_asked const& asked)
{
    auto const it = requests.find(endpoint);
    if (it == requests.end() || it->second.asked.lock().get() != &asked)
        return false;  // The engine may have reused the address for a later request.
    it->second.decided = true;
    return true;
}

void withdraw_request(auto& requests, auto* endpoint) noexcept
{
    auto const removed = requests.extract(endpoint);
    if (auto const asked = removed ? removed.mapped().asked.lock() : nullptr)
        asked->withdraw();
}

}  // namespace

// ---- sessions

void admission::on_request(engine::session& s)
{
    if (sessions_.contains(&s))
        return;
    if (withdrawn_->load() >= withdrawn_max_) {
        std::ignore = s.end(inbox_overflow(withdrawn_max_, "sessions"));
        return;
    }
    auto& request = sessions_[&s];
    request.withdrawn = std::make_shared<std::atomic<std::uint32_t>>(0);
    auto const asked = decider_.ask(s, withdrawn_);
    request.asked = asked;
    request.decided = !asked;
    if (request.decided)
        ask_for_links(s);
}

void admission::accept(session_asked const& asked, session_core& made)
{
    if (!decide_request(sessions_, asked.what, asked))
        return made.on_ended(make_failure(sluice::error::session_ended_by_peer,
                                          "the peer ended the session before it was accepted"));
    made.adopt(*asked.what);
    ask_for_links(*asked.what);
}

void admission::refuse(session_asked const& asked, amqp_error why)
{
    if (decide_request(sessions_, asked.what, asked))
        std::ignore = asked.what->end(std::move(why));
}

void admission::on_gone(engine::session& s)
{
    s.for_each_link([&](engine::link& l) { on_gone(l); });
    withdraw_request(sessions_, &s);
}

// ---- links

/// Those that came before the session was accepted.
void admission::ask_for_links(engine::session& s)
{
    s.for_each_link([&](engine::link& l) {
        if (l.state() == engine::link_state::attach_received && !l.context)
            on_request(l);
    });
}

void admission::on_request(engine::link& l)
{
    auto& of = *static_cast<session_core*>(l.session().context);
    auto const& withdrawn = sessions_[&l.session()].withdrawn;
    auto const most = of.events_max();
    if (of.ended() || (withdrawn && withdrawn->load() >= most))
        return of.overflow(inbox_overflow(most, "links"));
    auto const [at, first] = links_.try_emplace(&l);
    if (!first)
        return;
    auto const asked = decider_.ask(l, withdrawn);
    at->second = {.asked = asked, .decided = !asked};
}

void admission::accept(link_asked const& asked, link_core& made)
{
    if (!decide_request(links_, asked.what, asked))
        return made.fail(make_failure(sluice::error::link_detached_by_peer,
                                      "the peer detached the link before it was accepted"));
    made.adopt(*asked.what);
}

void admission::refuse(link_asked const& asked, amqp_error why)
{
    if (decide_request(links_, asked.what, asked))
        std::ignore = asked.what->refuse(std::move(why));
}

void admission::on_gone(engine::link& l) noexcept { withdraw_request(links_, &l); }

// ---- both

void admission::refuse_forgotten()
{
    for (auto& [l, request] : links_)
        if (request.asked.expired() && !std::exchange(request.decided, true))
            std::ignore = l->refuse(nobody_answered());
    for (auto& [s, request] : sessions_)
        if (request.asked.expired() && !std::exchange(request.decided, true))
            std::ignore = s->end(nobody_answered());
}

void admission::clear() noexcept
{
    sessions_.clear();
    links_.clear();
}

}  // namespace sluice::client::detail

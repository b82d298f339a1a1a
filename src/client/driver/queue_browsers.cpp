// Attaches and detaches the browsers.
#include "client/driver/queue_browsers.hpp"

#include "client/driver/link_core.hpp"

#include <tuple>

namespace sluice::client::detail {

bool queue_browsers::attach(engine::session& on, std::string const& address, link_core& follower)
{
    engine::link_options o;
    o.name = follower.core().container().unique_name("browser");
    o.source =
        encode_source({.address = address, .capabilities = {"queue"}, .distribution_mode = "copy"});
    o.target = encode_target({});
    auto const made = on.attach_receiver(std::move(o));
    if (made)
        followers_.emplace(*made, follower.weak_from_this());
    return made.has_value();
}

bool queue_browsers::on_event(engine::event const& e)
{
    auto const found = followers_.find(e.link);
    if (found == followers_.end())
        return false;
    if (e.kind == engine::event_kind::link_attached)
        std::ignore = e.link->detach();
    if (e.kind != engine::event_kind::link_detached)
        return false;
    auto const follower = found->second.lock();
    followers_.erase(found);
    if (follower && e.link->error().condition == condition::illegal_state)
        follower->on_topic_found();
    e.session->forget(*e.link);
    return true;
}

}  // namespace sluice::client::detail

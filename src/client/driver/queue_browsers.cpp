// Attaches and detaches the browsers.
#include "client/driver/queue_browsers.hpp"

#include "client/driver/link_core.hpp"
#include "client/state/subscription_rules.hpp"

#include <sluice/client/source_filters.hpp>

#include <algorithm>
#include <tuple>

namespace sluice::client::detail {
namespace {

engine::link_options options_of_browser(browser_kind kind, terminus const& node,
                                        link_core const& follower)
{
    engine::link_options o;
    o.name = follower.core().container().unique_name("browser");
    o.target = encode_target({});
    switch (kind) {
    case browser_kind::queue:
        o.source = encode_source(
            {.address = node.address, .capabilities = {"queue"}, .distribution_mode = "copy"});
        break;
    case browser_kind::topic:
        // If the user may not consume or delete, the peer keeps the queue until the session ends.
        o.source = encode_source({.address = node.address,
                                  .capabilities = {"topic"},
                                  .filter = source_filters{.selector = "1 = 0"}.encoded()});
        break;
    case browser_kind::subscription:
        o.name = follower.name() + '|' + o.name;  // The peer ignores what follows the first bar.
        if (has_capability(node, "global"))
            o.desired_capabilities = {"shared", "global"};
        break;
    }
    return o;
}

}  // namespace

bool queue_browsers::attach(engine::session& on, browser_kind kind, terminus const& node,
                            link_core& follower)
{
    auto const made = on.attach_receiver(options_of_browser(kind, node, follower));
    if (made)
        browsers_.emplace(*made, browser{kind, follower.weak_from_this()});
    return made.has_value();
}

bool queue_browsers::any_for(link_core const& follower) const noexcept
{
    return std::ranges::any_of(browsers_, [&](auto const& each) {
        return each.second.follower.lock().get() == &follower;
    });
}

bool queue_browsers::on_event(engine::event const& e)
{
    auto const found = browsers_.find(e.link);
    if (found == browsers_.end())
        return false;
    auto const kind = found->second.kind;
    if (e.kind == engine::event_kind::link_attached)  // A closing detach is an unsubscribe.
        std::ignore = e.link->detach(kind != browser_kind::subscription);
    if (e.kind != engine::event_kind::link_detached)
        return false;
    auto const follower = found->second.follower.lock();
    auto const refusal = e.link->error();
    browsers_.erase(found);
    e.session->forget(*e.link);
    if (follower)
        follower->on_browser_end(kind, refusal);
    return true;
}

}  // namespace sluice::client::detail

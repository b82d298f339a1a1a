// Fan-out.
#include "node/topics/topic.hpp"

#include "node/node_core.hpp"
#include "node/peer.hpp"

#include <algorithm>

namespace sluice::node::detail {

amqp_error topic::reserve(std::vector<reservation>& into, message_ptr const& m,
                          publisher const& from, transaction const* txn)
{
    if (removed())
        return {condition::resource_deleted, description() + " was deleted"};
    into.reserve(into.size() + subscriptions_.size());
    std::optional<message_fields> fields;  // decoded once for all selectors
    for (auto* const s : subscriptions_) {
        auto const& filter = s->how().filter;
        if (filter.has_selector() && !fields)
            fields.emplace(m->sections());
        if (s->excludes(from) || (fields && !filter.selects(*fields)))
            continue;
        if (auto why = reservation::add(into, *s, m, txn); !why.empty()) {
            why.description += " (subscription '" + s->how().key.name + "')";
            return why;
        }
    }
    return {};
}

void topic::add(subscription& s)
{
    s.place_ = subscriptions_.size();
    subscriptions_.push_back(&s);
}

void topic::remove(subscription& s)
{
    if (s.place_ < subscriptions_.size() && subscriptions_[s.place_] == &s) {
        subscriptions_.back()->place_ = s.place_;
        subscriptions_[s.place_] = subscriptions_.back();
        subscriptions_.pop_back();
    }
    update_credit();
    check_unused();
}

free_room topic::room() const noexcept
{
    free_room least{.messages = options().length_max,
                    .bytes = core().memory().bytes_max(options())};
    for (auto const* const s : subscriptions_) {
        auto const free = s->room();
        least = {.messages = std::min(least.messages, free.messages),
                 .bytes = std::min(least.bytes, free.bytes)};
    }
    return least;
}

void topic::set_removed()
{
    destination::set_removed();
    for (auto* const s : std::exchange(subscriptions_, {})) core().addresses().erase(*s);
}

subscription::subscription(std::shared_ptr<topic> to, settings how, std::uint64_t id)
    : queue{to->core(), to->name(), to->options(),
            how.key.how == subscription_key::style::durable ? lifetime::declared : lifetime::close,
            type::subscription},
      topic_{std::move(to)},
      how_{std::move(how)},
      id_{id},
      settings_charge_{
          core().memory().charge_address(how_.filter.memory() + how_.source.size()
                                         + 2 * (how_.key.container.size() + how_.key.name.size()))}
{
}

subscription_info subscription::describe() const
{
    auto const counts = info();
    return {.id = id_,
            .topic = name(),
            .name = how_.key.name,
            .container_id = how_.key.container,
            .user = how_.key.user,
            .durable = durable(),
            .shared = how_.shared,
            .length = counts.length,
            .ready = counts.ready,
            .bytes = counts.bytes,
            .consumers = counts.consumers,
            .waiting = topic_->waiting().size()};
}

void subscription::set_subscriber(peer const& p) noexcept { subscriber_ = p.id(); }

/// For a durable subscription JMS defines "local" by the client id, which outlives a connection.
bool subscription::excludes(publisher const& from) const noexcept
{
    if (!how_.filter.no_local())
        return false;
    return durable() ? from.container_id == how_.key.container && from.user == how_.key.user
                     : from.id == subscriber_;
}

void subscription::set_removed()
{
    topic_->remove(*this);
    queue::set_removed();
}

}  // namespace sluice::node::detail

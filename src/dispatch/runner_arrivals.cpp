// Messages that come to a dispatcher: brought one by one, taken in by the batch.
#include "dispatch/redelivery_policy.hpp"
#include "dispatch/runner.hpp"

#include <algorithm>
#include <memory>

namespace sluice::dispatch::detail {
namespace {

constexpr std::size_t spare_max = 1'024;  // messages kept for the next ones

}  // namespace

std::uint64_t runner::order_of(client::delivery const& d) noexcept
{
    // Serial numbers, made longer by the way that they have come: next to the last one.
    auto const ahead =
        static_cast<std::int32_t>(d.id().value() - static_cast<std::uint32_t>(arrivals_));
    return arrivals_ += static_cast<std::uint64_t>(std::int64_t{ahead});
}

/// @returns null for an unknown consumer
std::shared_ptr<place> runner::place_of(consumer_id id) const
{
    if (auto const at = places_.find(id); at != places_.end())
        return at->second;
    auto const at = removed_.find(id);
    return at == removed_.end() ? nullptr : at->second.who;
}

void runner::take_unseen(consumer_id id)
{
    while (auto d = link_of(id).try_receive()) {
        client::detail::delivery_core::of(d).set_unseen(true);
        take_in(id, std::move(d));
    }
}

/// @returns false if it can go back to its source instead
bool runner::keep_if_from_log(place& p, client::delivery const& d)
{
    if (!is_from_log(d))
        return false;
    client::detail::delivery_core::of(d).set_unseen(true);
    std::lock_guard const guard{p.mutex};
    p.unread.push_back(d);
    has_unread_ = true;
    return true;
}

/// In their order of arrival. Those of an earlier receiver are dropped.
std::vector<client::delivery> runner::take_unread(place& p)
{
    using client::detail::delivery_core;
    std::unique_lock guard{p.mutex};
    auto all = std::exchange(p.unread, {});
    auto const* const link = &client::detail::receiver_core::of(p.receiver);
    guard.unlock();
    std::erase_if(all, [&](auto const& d) { return delivery_core::of(d).link.get() != link; });
    std::ranges::sort(all, {}, [](client::delivery const& d) { return delivery_core::of(d).key; });
    return all;
}

void runner::take_in_unread(consumer_id id)
{
    for (auto& d : take_unread(*places_.at(id))) {
        core_.expect(id);
        take_in(id, std::move(d));
    }
}

void runner::take_in(consumer_id to, client::delivery d)
{
    auto m = spare_.empty() ? std::make_unique<message>() : std::move(spare_.back());
    if (!spare_.empty())
        spare_.pop_back();
    // The dispatcher drops the deliveries of a lost transaction on purpose, and they keep their
    // order.
    auto& held = client::detail::delivery_core::of(d);
    held.on_drop = client::detail::delivery_core::backoff::never;
    held.awaits_commit.store(options_.mode == acknowledge::transacted, std::memory_order_relaxed);
    m->arrival = order_of(d);
    m->settled = d.settled();
    m->what = std::move(d);
    m->from = place_of(to);
    core_.arrived(std::move(m), to);
}

void runner::dispose(item& it)
{
    auto& m = static_cast<message&>(it);
    on_leaving(m);
    if (spare_.size() >= spare_max)
        return delete &m;
    std::destroy_at(&m);
    std::unique_ptr<message> blank{std::construct_at(&m)};
    try {
        spare_.push_back(std::move(blank));
    } catch (std::bad_alloc const&) {  // it is freed instead of reused
    }
}

void runner::dispatch(consumer_id to, client::delivery d)
{
    client::detail::delivery_core::of(d).set_unseen(true);
    try {
        come_.push({to, std::move(d)});
    } catch (std::bad_alloc const&) {
        auto const l = hold();
        return on_out_of_memory();
    }
    if (thread_is_.load(std::memory_order_seq_cst) == thread_state::works
        && callers_.load(std::memory_order_seq_cst) == 0)
        return;  // who begins to wait looks once more
    auto const l = hold();
    wake();
    changed_.notify_all();
}

void runner::bring(consumer_id to, client::delivery d)
{
    auto const l = hold();
    core_.expect(to);
    guarded([&] { take_in(core_.knows(to) ? to : 0, std::move(d)); });
    wake();
    changed_.notify_all();
}

runner::lock runner::hold()
{
    lock l{*this};
    take_in_all();
    return l;
}

bool runner::take_in_all()
{
    auto const had_unread = std::exchange(has_unread_, false) && !core_.closed();
    if (had_unread) [[unlikely]]
        guarded([&] {
            for (auto const& [id, p] : places_) take_in_unread(id);
        });
    auto const had_arrivals = come_.take_all([this](std::vector<come>& batch) {
        guarded([&] {
            for (auto& m : batch) take_in(m.to, std::move(m.what));
        });
    });
    return had_unread || had_arrivals;
}

}  // namespace sluice::dispatch::detail

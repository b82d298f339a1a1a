// Messages that come to a dispatcher: brought one by one, taken in by the batch.
#include "client/driver/delivery_core.hpp"
#include "dispatch/runner.hpp"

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

void runner::take_in(consumer_id to, client::delivery d)
{
    auto m = spare_.empty() ? std::make_unique<message>() : std::move(spare_.back());
    if (!spare_.empty())
        spare_.pop_back();
    // The dispatcher drops the deliveries of a lost transaction on purpose, and they keep their
    // order.
    client::detail::delivery_core::of(d).on_drop = client::detail::delivery_core::backoff::never;
    m->arrival = order_of(d);
    m->settled = d.settled();
    m->what = std::move(d);
    m->from = place_of(to);
    core_.arrived(std::move(m), to);
}

void runner::dispose(item& it)
{
    auto& m = static_cast<message&>(it);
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
    return come_.take_all([this](std::vector<come>& batch) {
        guarded([&] {
            for (auto& m : batch) take_in(m.to, std::move(m.what));
        });
    });
}

}  // namespace sluice::dispatch::detail

// Lifetimes, and the sharing of credit between producers.
#include "node/destination.hpp"

#include "node/node_core.hpp"
#include "node/producer_credit.hpp"

#include <algorithm>

namespace sluice::node::detail {
namespace {

constexpr std::size_t destination_overhead = 2'048;

}  // namespace

destination::destination(node_core& core, type kind, std::string name, queue_options options,
                         lifetime life)
    : core_{core},
      name_{std::move(name)},
      options_{std::move(options)},
      charge_{core.memory().charge_address(destination_overhead + 2 * name_.size()
                                           + options_.dead_letter.size())},
      kind_{kind},
      lifetime_{life}
{
}

std::string destination::description() const
{
    auto const* const what = kind_ == type::queue   ? "queue '"
                             : kind_ == type::topic ? "topic '"
                                                    : "a subscription to topic '";
    return what + name_ + "'";
}

void destination::declare() noexcept
{
    if (lifetime_ == lifetime::automatic)
        lifetime_ = lifetime::declared;
}

bool destination::unused() const noexcept
{
    if (holds_ > 0 || removed_)
        return false;
    switch (lifetime_) {
    case lifetime::declared: return false;
    case lifetime::close: return true;
    case lifetime::no_links: return writers_.empty() && !has_readers();
    case lifetime::no_messages: return !has_messages() && waiting_.empty();
    default: return writers_.empty() && !has_readers() && !has_messages() && waiting_.empty();
    }
}

void destination::release()
{
    --holds_;
    if (unused())
        core_.addresses().erase(*this);
}

void destination::check_unused()
{
    if (unused())
        core_.erase_later(*this);
}

void destination::add_writer(destination_writer& w)
{
    w.place_ = writers_.size();
    core_.memory().with_reserve([&] { writers_.push_back(&w); });
    if (!withholds())
        return;
    core_.memory().with_reserve([&] {
        if (waiting_.empty())  // The shares of the others only shrink.
            share(room(), std::span{writers_}.last(1));
        supply_favoured();
    });
}

void destination::remove_writer(destination_writer& w)
{
    if (w.place_ < writers_.size() && writers_[w.place_] == &w) {
        writers_.back()->place_ = w.place_;
        writers_[w.place_] = writers_.back();
        writers_.pop_back();
    }
    check_unused();
}

void destination::grant_credit()
{
    if (!waiting_.empty()) {
        take_back(false);
        return core_.advance_later(*this);
    }
    if (writers_.empty())
        return;
    if (auto const free = room(); free.messages > 0)
        return share(free, writers_);
    take_back(false);
    supply_favoured();
}

void destination::advance()
{
    auto const credit_is_owed = waiting_.advance();
    if (waiting_.empty())
        share(room(), writers_);
    if (credit_is_owed)  // Otherwise links without an address could take all the room.
        share({.messages = 1}, writers_);
    supply_favoured();
    check_unused();
}

void destination::review_credit()
{
    waiting_.release_outcomes(core_.now());
    if (withholds() && (!waiting_.empty() || room().messages == 0))
        take_back(true);
    update_credit();
}

/// A sender without credit waits with no time limit, or gets an error at once if it cannot wait.
void destination::take_back(bool overdue)
{
    if (withholds() && !removed_ && !core_.peers().stopping())
        for (auto* const w : writers_) w->take_back(overdue);
}

/// The favoured transaction needs credit to reach its commit, although there is no room.
void destination::supply_favoured()
{
    auto const& addresses = core_.addresses();
    auto const* const txn = addresses.favoured(*this);
    if (!txn || !withholds() || core_.peers().stopping()
        || !addresses.may_wait(*this, address_kind::unspecified, 1, txn))
        return;
    for (auto* const w : writers_)
        if (w->can_post_to(*txn) && w->promised() == 0)
            w->grant(1);
}

/// Each writer gets credit for an even share of the room, and for at least one message. Credit
/// reserves nothing, so an idle writer blocks nobody, and what does not fit on arrival waits.
void destination::share(free_room free, std::span<destination_writer* const> among)
{
    constexpr std::uint64_t bytes_in_flight = 1U << 20;  // keeps a small queue supplied
    if (removed_ || !withholds() || free.messages == 0 || core_.peers().stopping())
        return;
    auto const most = std::uint64_t{initial_credit(core_.options())};
    auto const budget = std::max(free.bytes, bytes_in_flight);
    for (auto* const w : among) {
        auto const fitting = std::min<std::uint64_t>(free.messages, budget / w->message_size());
        auto const wanted = std::min(most, std::max<std::uint64_t>(1, fitting / writers_.size()));
        auto const has = std::uint64_t{w->promised()};
        if (has < wanted && has * 2 <= wanted)  // in batches, to save flows
            w->grant(static_cast<std::uint32_t>(wanted - has));
    }
}

void destination::set_removed()
{
    removed_ = true;
    if (!waiting_.empty())
        waiting_.drop_all({condition::resource_deleted, description() + " was deleted"});
    for (auto* const w : writers_) w->on_removed();
}

}  // namespace sluice::node::detail

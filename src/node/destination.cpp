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
    case lifetime::no_messages: return !has_messages();
    default: return writers_.empty() && !has_readers() && !has_messages();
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
    core_.memory().with_reserve([&] { writers_.push_back(&w); });
    core_.memory().with_reserve([&] { update_credit(); });
}

void destination::remove_writer(destination_writer& w)
{
    std::erase(writers_, &w);
    core_.memory().with_reserve([&] { update_credit(); });  // its credit is free again
    check_unused();
}

/// Credit outstanding is room promised. Each writer gets an even share of what is left.
void destination::grant_credit()
{
    if (removed_ || writers_.empty())
        return;
    std::uint64_t promised = 0;
    for (auto const* const w : writers_) promised += w->promised();
    auto left = room();
    if (left <= promised)
        return;
    left -= promised;
    auto const most = std::uint64_t{initial_credit(core_.options())};
    auto const share = std::max<std::uint64_t>(1, (left + promised) / writers_.size());
    for (std::size_t i = 0; i < writers_.size() && left > 0; ++i) {
        auto& w = *writers_[next_writer_++ % writers_.size()];
        auto const has = std::uint64_t{w.promised()};
        auto const wanted = std::min(most, share);
        if (has * 2 > wanted || has >= wanted)
            continue;  // rarely and many rather than one by one
        auto const more = std::min(wanted - has, left);
        left -= more;
        w.grant(static_cast<std::uint32_t>(more));
    }
}

void destination::set_removed()
{
    removed_ = true;
    for (auto* const w : writers_) w->on_removed();
}

}  // namespace sluice::node::detail

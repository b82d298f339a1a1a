// The line of returned messages.
#include <sluice/dispatch/detail/redelivery_order.hpp>

#include <algorithm>
#include <utility>

namespace sluice::dispatch::detail {

void redelivery_order::note(returned message)
{
    constexpr std::size_t noted_max = 1'000'000;
    if (noted_.size() < noted_max)
        noted_.push_back(message);
}

void redelivery_order::take_notes(redelivery_order& from)
{
    for (auto const& message : std::exchange(from.noted_, {})) note(message);
}

void redelivery_order::begin(std::size_t held_max)
{
    std::ranges::stable_sort(noted_, {},
                             [](returned const& m) { return std::pair{m.arrival, m.insertion}; });
    for (; !noted_.empty(); noted_.pop_back()) line_.push_front({.expected = noted_.back()});
    held_max_ = held_max;
    empty_drains_ = 0;
}

void redelivery_order::add(item& arrived, std::uint64_t fingerprint)
{
    position const filled{.expected = {.fingerprint = fingerprint}, .message = &arrived};
    auto const at = std::ranges::find_if(line_, [&](position const& p) {
        return !p.message && p.expected.fingerprint == fingerprint;
    });
    if (at == line_.end())
        line_.push_back(filled);
    else
        *at = filled;
    ++held_;
}

/// The two places may be those of identical messages, so one ahead of a kept message has to stay.
void redelivery_order::drop_second_places()
{
    auto const fills_first_place = [this](position const& p) {
        return p.message && p.expected.fingerprint == line_.back().expected.fingerprint;
    };
    while (held_ > 0 && !line_.back().message && std::ranges::any_of(line_, fills_first_place))
        line_.pop_back();
}

item* redelivery_order::next()
{
    if (held_ == 0)
        return nullptr;
    auto at = std::ranges::find_if(line_, [](position const& p) { return p.expected.is_awaited; });
    if (!at->message) {
        if (held_ <= held_max_)
            return nullptr;
        give_up();
        at = line_.begin();
    }
    auto* const out = at->message;
    line_.erase(line_.begin(), at + 1);
    --held_;
    empty_drains_ = 0;
    return out;
}

/// What the peer has buffered during one drain arrives with the next.
void redelivery_order::on_source_empty()
{
    if (++empty_drains_ >= 2)
        give_up();
}

void redelivery_order::give_up()
{
    std::erase_if(line_, [](position const& p) { return !p.message; });
}

std::vector<item*> redelivery_order::take_all()
{
    std::vector<item*> out;
    out.reserve(held_);
    for (auto& p : line_)
        if (p.message)
            out.push_back(std::exchange(p.message, nullptr));
    held_ = 0;
    return out;
}

}  // namespace sluice::dispatch::detail

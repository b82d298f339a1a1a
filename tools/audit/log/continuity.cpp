// Jumps in delivery-ids and transfer counts.
#include "tools/audit/log/continuity.hpp"

#include <algorithm>

namespace sluice::tools::frame_log {
namespace {

std::uint32_t lead_over(std::uint32_t base, std::uint32_t number) noexcept
{
    return static_cast<std::int32_t>(number - base) > 0 ? number - base : 0;  // [RFC 1982]
}

}  // namespace

void continuity::add(traced_frame const& frame, bool sent, std::uint64_t position)
{
    key const k{sent, frame.header.channel};
    auto const& content = frame.content;
    if (std::holds_alternative<end>(content) || std::holds_alternative<begin>(content))
        counters_.erase(k);
    if (!frame.in_session() || std::holds_alternative<end>(content)
        || (counters_.size() >= channels_max && !counters_.contains(k)))
        return;
    auto const [entry, is_new] = counters_.try_emplace(k);
    auto& own = entry->second;
    if (is_new)
        own.last_position = position;
    if (auto const* const b = std::get_if<begin>(&content)) {
        own.initial_id = own.next_transfer = b->next_outgoing_id.value();
        own.peer_channel = b->remote_channel;
        if (b->remote_channel)
            if (auto const peer = counters_.find({!sent, *b->remote_channel});
                peer != counters_.end())
                peer->second.peer_channel = frame.header.channel;
    } else if (auto const* const t = std::get_if<transfer>(&content)) {
        on_transfer(k, *t, position);
    } else if (auto const* const f = std::get_if<flow>(&content)) {
        own.next_transfer = own.next_transfer.value_or(f->next_outgoing_id.value());
        claim_transfers(k, f->next_outgoing_id.value(), position);
        if (own.peer_channel && f->next_incoming_id)
            claim_transfers({!sent, *own.peer_channel}, f->next_incoming_id->value(), position);
    } else if (auto const* const d = std::get_if<disposition>(&content)) {
        auto const last = d->last.value_or(d->first).value();
        if (d->role == role::sender)
            claim_deliveries(k, last, position);
        else if (own.peer_channel)
            claim_deliveries({!sent, *own.peer_channel}, last, position);
    }
}

void continuity::on_transfer(key k, transfer const& f, std::uint64_t position)
{
    auto* c = &counters_[k];
    auto const id = f.delivery_id ? std::optional{f.delivery_id->value()} : std::nullopt;
    bool const continuation = !id || (c->multi_frame && c->next_delivery == *id + 1);
    if (!continuation) {
        // Implementations number deliveries from 0 or from the session's initial transfer-id.
        bool const follows = c->next_delivery ? id == c->next_delivery
                                              : !c->initial_id || id == 0U || id == c->initial_id;
        if (!follows) {
            went_back_ |= c->next_delivery && lead_over(*id, *c->next_delivery) != 0;
            doubts_.push_back({c->last_position, position, std::nullopt});
            forget();
            c = &counters_[k];
        } else if ((c->next_delivery || c->initial_id) && !c->multi_frame) {
            std::erase_if(doubts_, [&](doubt const& d) {
                return d.refutable_by == k && d.after == c->last_position;
            });
            c->transfers_claimed = c->deliveries_claimed = 0;
        }
        c->next_delivery = *id + 1;
        c->initial_id.reset();
        c->last_position = position;
    }
    if (c->next_transfer)
        ++*c->next_transfer;
    c->multi_frame |= f.more;
}

void continuity::claim_transfers(key k, std::uint32_t next, std::uint64_t position)
{
    auto const entry = counters_.find(k);
    if (entry == counters_.end() || !entry->second.next_transfer)
        return;
    auto& c = entry->second;
    if (auto const lead = lead_over(*c.next_transfer, next); lead > c.transfers_claimed) {
        c.transfers_claimed = lead;
        doubts_.push_back({c.last_position, position, k});
    }
}

std::uint32_t continuity::deliveries_beyond(counter const& c, std::uint32_t last) noexcept
{
    if (c.next_delivery)
        return lead_over(*c.next_delivery, last + 1);
    return c.initial_id ? 1 : 0;
}

void continuity::claim_deliveries(key k, std::uint32_t last, std::uint64_t position)
{
    auto const entry = counters_.find(k);
    if (entry == counters_.end())
        return;
    auto& c = entry->second;
    if (auto const lead = deliveries_beyond(c, last); lead > c.deliveries_claimed) {
        c.deliveries_claimed = lead;
        doubts_.push_back({c.last_position, position, k});
    }
}

continuity::verdict continuity::judge(std::uint64_t position)
{
    verdict out;
    for (; !doubts_.empty() && doubts_.front().before <= position; doubts_.pop_front())
        out.gap_before = true;
    out.doubtful = std::any_of(doubts_.begin(), doubts_.end(),
                               [&](doubt const& d) { return d.after < position; });
    return out;
}

bool continuity::is_early_reply(traced_frame const& frame) const
{
    if (auto const* const b = std::get_if<begin>(&frame.content))
        return b->remote_channel && !counters_.contains({true, *b->remote_channel});
    auto const* const d = std::get_if<disposition>(&frame.content);
    auto const theirs = counters_.find({false, frame.header.channel});
    if (d == nullptr || d->role != role::receiver || theirs == counters_.end()
        || !theirs->second.peer_channel)
        return false;
    auto const ours = counters_.find({true, *theirs->second.peer_channel});
    return ours != counters_.end()
           && deliveries_beyond(ours->second, d->last.value_or(d->first).value()) != 0;
}

}  // namespace sluice::tools::frame_log

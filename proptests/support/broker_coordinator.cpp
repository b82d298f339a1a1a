// Declares, discharges, and what real brokers make of them.
#include "broker_coordinator.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/fields.hpp>
#include <sluice/codec/message_view.hpp>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace sluice::prop {
namespace {

bytes control_refusal(symbol condition)
{
    return encoded(delivery_state{rejected{error_view{.condition = condition}}});
}

}  // namespace

bytes broker_coordinator::control(engine::incoming_delivery const& request)
{
    message_view m;
    auto body = decode(request.body(), m) ? bytes_view{} : m.value().encoded;
    if (peek_descriptor(body) == composite_traits<declare>::descriptor)
        return declare_transaction(request.link());
    discharge ending;
    if (decode(body, ending))
        throw std::runtime_error{"simulated broker: a control message is malformed"};
    std::string const id{sluice::detail::as_chars(ending.txn_id)};
    if (!transactions_.contains(id)) {
        ++history_.unknown_discharges;
        return control_refusal("amqp:transaction:unknown-id");
    }
    auto const work = transactions_.at(id);
    auto const asks_commit = !ending.fail.value_or(false);
    auto const commits = asks_commit && work.may_commit && !work.is_expired;
    end(id, commits);
    for (auto& [session, tied] : sessions_)
        if (tied.controller == &request.link())
            for (auto const& s : std::exchange(tied, {}).accepted) apply(s, commits);
    if (work.is_expired)
        return control_refusal("amqp:transaction:timeout");
    return asks_commit && !work.commit_answer.empty() ? work.commit_answer
                                                      : encoded(delivery_state{accepted{}});
}

bytes broker_coordinator::declare_transaction(engine::link const& controller)
{
    if (std::exchange(refuses_declare_, false))
        return control_refusal("amqp:resource-limit-exceeded");
    auto number = manners_.reuses_ids ? 0 : ++history_.last_id;
    while (transactions_.contains(std::to_string(number))) ++number;
    auto const id = std::to_string(number);
    transactions_.emplace(id, transaction{.controller = &controller});
    return encoded(delivery_state{declared{std::as_bytes(std::span{id})}});
}

void broker_coordinator::tie(engine::link const& on, transaction const& to)
{
    if (manners_.ties_sessions && !sessions_[&on.session()].controller)
        sessions_[&on.session()].controller = to.controller;
}

bool broker_coordinator::post(std::string const& id, engine::link const& on, broker_queue& to,
                              std::size_t number)
{
    auto const open = transactions_.find(id);
    if (open == transactions_.end())
        return false;
    tie(on, open->second);
    open->second.posted.emplace_back(&to, number);
    return true;
}

void broker_coordinator::settle(std::string const& id, engine::link const& on,
                                taken_message message, engine::outcome_kind how, bool is_settled)
{
    auto const open = transactions_.find(id);
    if (open == transactions_.end() || open->second.is_expired)
        return message.give_back();
    if (manners_.transacts_only_accepted && how != engine::outcome_kind::accepted)
        return locked_.push_back(message);
    tie(on, open->second);
    (manners_.ties_sessions ? sessions_[&on.session()].accepted : open->second.settled)
        .push_back({&on, message, how, is_settled});
}

void broker_coordinator::undo_unsettled(engine::link const& on)
{
    for (auto& [id, open] : transactions_)
        std::erase_if(open.settled, [&](settlement const& s) {
            auto const returns = s.on == &on && !s.is_settled;
            if (returns)
                s.message.give_back();
            return returns;
        });
}

void broker_coordinator::apply(settlement const& s, bool commits) const
{
    commits ? s.message.settle(s.how, manners_.redelivers_rejected) : s.message.give_back();
}

void broker_coordinator::end(std::string const& id, bool commits)
{
    auto const node = transactions_.extract(id);
    auto const& work = node.mapped();
    auto const locks = !commits && manners_.rolls_back_only_accepted && !work.is_expired
                       && !work.is_orphaned && work.commit_answer.empty();
    for (auto const& s : work.settled)
        locks&& s.how != engine::outcome_kind::accepted ? locked_.push_back(s.message)
                                                        : apply(s, commits);
    if (!commits)
        return;
    for (auto const& [to, number] : work.posted) to->store(number);
    history_.committed.insert(node.key());
}

void broker_coordinator::on_detach(engine::link const& link)
{
    for (auto at = transactions_.begin(); at != transactions_.end();) {
        auto& [id, open] = *at++;
        open.has_link &= open.controller != &link;
        if (!open.has_link && manners_.rolls_back_with_link)
            end(id, false);
    }
    for (auto& [session, tied] : sessions_)
        std::erase_if(tied.accepted, [&](settlement const& s) {
            if (s.on == &link)
                s.message.give_back();
            return s.on == &link;
        });
}

void broker_coordinator::on_disconnect()
{
    while (!transactions_.empty()) end(transactions_.begin()->first, false);
    for (auto const& message : std::exchange(locked_, {})) message.give_back();
}

void broker_coordinator::answer_commit(std::string const& id, bytes answer, bool commits)
{
    if (auto const open = transactions_.find(id); open != transactions_.end()) {
        open->second.commit_answer = std::move(answer);
        open->second.may_commit = commits;
    }
}

void broker_coordinator::expire()
{
    for (auto& [id, open] : transactions_) {
        open.is_expired = true;
        for (auto const& s : std::exchange(open.settled, {})) s.message.give_back();
    }
}

engine::link const* broker_coordinator::orphan_some()
{
    auto const first = std::ranges::find_if(
        transactions_, [](auto const& entry) { return entry.second.has_link; });
    if (first == transactions_.end())
        return nullptr;
    for (auto& [id, open] : transactions_)
        open.is_orphaned |= open.controller == first->second.controller;
    return first->second.controller;
}

std::size_t broker_coordinator::open_transactions() const
{
    return static_cast<std::size_t>(std::ranges::count_if(transactions_, [](auto const& entry) {
        auto const& open = entry.second;
        return !open.is_orphaned
               && (open.has_link || !open.posted.empty() || !open.settled.empty());
    }));
}

}  // namespace sluice::prop

// Who holds which key, and who waits for it.
#include "client/state/link_order.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

namespace sluice::client::detail {

template <class Visitor>
void link_order::for_each_key(member const& of, Visitor visit)
{
    for (auto const& key : of.holds) visit(key);
    if (of.added.kind != wait_reason::none)
        visit(of.added);
}

link_order::holding const* link_order::first(order_key const& key, order_stage stage,
                                             order_id from) const noexcept
{
    auto const at = held_.lower_bound({key.kind, key.text, stage, from});
    auto const matches =
        at != held_.end() && at->kind == key.kind && at->stage == stage && at->text == key.text;
    return matches ? &*at : nullptr;
}

link_order::holding const* link_order::held_on(order_key const& key, order_stage stage,
                                               std::uintptr_t connection) const noexcept
{
    auto const* const found = first(key, stage, {.connection = connection});
    return found && found->id.connection == connection ? found : nullptr;
}

bool link_order::is_held(order_key const& key) const noexcept
{
    auto const at = held_.lower_bound({key.kind, key.text, order_stage::open, {}});
    return at != held_.end() && at->kind == key.kind && at->text == key.text;
}

link_order::holding const* link_order::blocker(order_key const& key, order_id asker,
                                               tolerance waits) const noexcept
{
    using enum order_stage;
    for (auto const stage : {committing, stopping, detaching, silent}) {
        if (stage == committing && !waits.waits_for_commits)
            continue;
        if (stage == committing || stage == stopping || key.kind != wait_reason::source)
            if (auto const* const own = held_on(key, stage, asker.connection))
                return own;
        if (waits.connections < (stage == silent ? patience::all : patience::responsive))
            continue;
        auto const* other = first(key, stage, {});
        if (other && other->id.connection == asker.connection)
            other = first(key, stage, {.connection = asker.connection + 1});
        if (other)
            return other;
    }
    return nullptr;
}

/// The engine refuses a name that is in use on the asker's own session.
std::weak_ptr<order_member> link_order::displace(order_key const& name, order_id asker) noexcept
{
    for (auto const* held = first(name, order_stage::open, {}); held;) {
        auto id = held->id;
        auto& holder = *members_.find(id);
        if (holder.second.is_exclusive && id.session != asker.session) {
            move_to(holder, order_stage::stopping);
            return holder.second.owner;
        }
        ++id.link;
        held = first(name, order_stage::open, id);
    }
    return {};
}

order_verdict link_order::ask(order_request request)
{
    assert(!members_.contains(request.id));
    remove_waiter(request.id);
    order_verdict verdict;
    for (auto const& key : request.needs) {
        auto const would_steal = request.is_exclusive && key.kind == wait_reason::name;
        tolerance waits{.connections = request.is_patient || would_steal ? patience::responsive
                                                                         : patience::none,
                        .waits_for_commits = key.kind != wait_reason::source
                                             || (request.is_patient && !request.blocks_commit)};
        if (request.is_patient && would_steal)
            waits.connections = patience::all;
        if (would_steal)
            verdict.displaced = displace(key, request.id);
        auto const* const held = blocker(key, request.id, waits);
        if (!held)
            continue;
        auto const& holder = members_.at(held->id);
        verdict.waits_for = key.kind;
        verdict.holds_sends =
            (!holder.keeps_messages || std::ranges::count(request.needs, holder.added) == 0)
            && !(request.blocks_commit && held->stage == order_stage::committing);
        add_waiter(key, request.id, std::move(request.owner), waits);
        return verdict;
    }
    for (auto const& key : request.needs)
        if (request.is_exclusive && key.kind == wait_reason::name)
            verdict.may_steal = first(key, order_stage::silent, {}) != nullptr;
    member admitted{.owner = std::move(request.owner),
                    .holds = std::move(request.holds),
                    .is_exclusive = request.is_exclusive};
    auto const& added = members_.emplace(request.id, std::move(admitted)).first->second;
    for (auto const& key : added.holds) held_.insert({key.kind, key.text, added.stage, request.id});
    return verdict;
}

void link_order::add_key(order_id id, order_key key, bool keeps_messages)
{
    auto const at = members_.find(id);
    if (at == members_.end() || at->second.added.kind != wait_reason::none)
        return;
    auto& changed = at->second;
    changed.added = std::move(key);
    changed.keeps_messages = keeps_messages;
    held_.insert({changed.added.kind, changed.added.text, changed.stage, id});
}

/// It allocates nothing, so that dropping a handle cannot fail here.
void link_order::move_to(members::value_type& each, order_stage stage) noexcept
{
    auto const before = std::exchange(each.second.stage, stage);
    for_each_key(each.second, [&](order_key const& key) {
        auto node = held_.extract({key.kind, key.text, before, each.first});
        if (node.empty())  // Its insertion has failed.
            return;
        node.value().stage = stage;
        held_.insert(std::move(node));
    });
}

void link_order::announce_end(order_id scope) noexcept
{
    auto const is_inside = [&](order_id id) {
        return id.connection == scope.connection
               && (scope.session == 0 || id.session == scope.session)
               && (scope.link == 0 || id.link == scope.link);
    };
    for (auto at = members_.lower_bound(scope); at != members_.end() && is_inside(at->first); ++at)
        if (at->second.stage == order_stage::open)
            move_to(*at, order_stage::stopping);
}

link_order::woken link_order::set_stage(order_id id, order_stage stage)
{
    auto const at = members_.find(id);
    if (at == members_.end() || at->second.stage == stage)
        return {};
    auto const before = at->second.stage;
    move_to(*at, stage);
    return wake_after(id, at->second, before);
}

link_order::woken link_order::remove(order_id id)
{
    remove_waiter(id);
    auto const node = members_.extract(id);
    if (node.empty())
        return {};
    auto const& gone = node.mapped();
    for_each_key(gone,
                 [&](order_key const& key) { held_.erase({key.kind, key.text, gone.stage, id}); });
    return wake_after(id, gone, gone.stage);
}

link_order::woken link_order::wake_after(order_id id, member const& changed, order_stage before)
{
    // Those that hold sends have to ask again, because the commit may wait for one of them.
    auto const wakes_all = changed.stage == order_stage::committing;
    if ((before == order_stage::open && !wakes_all) || waiting_.empty())
        return {};
    std::vector<waiters::iterator> found;
    for_each_key(changed, [&](order_key const& key) {
        if (!wakes_all && held_on(key, before, id.connection))  // That one blocks the same waiters.
            return;
        for (auto at = waiting_.lower_bound({key, {}});
             at != waiting_.end() && at->first.first == key; ++at)
            if (wakes_all || !blocker(key, at->first.second, at->second.waits))
                found.push_back(at);
    });
    return take(std::move(found));
}

link_order::woken link_order::take(std::vector<waiters::iterator> found)
{
    std::ranges::sort(found, {}, [](waiters::iterator at) { return at->second.number; });
    woken out;
    out.reserve(found.size());
    for (auto const at : found) {
        out.push_back({at->first.second, std::move(at->second.owner)});
        remove_waiter(out.back().id);
    }
    return out;
}

void link_order::add_waiter(order_key const& key, order_id id, std::weak_ptr<order_member> owner,
                            tolerance waits)
{
    auto& place = waiting_by_id_.emplace(id, waiting_.end()).first->second;
    place = waiting_.emplace(std::pair{key, id}, waiting{std::move(owner), ++waits_, waits}).first;
}

void link_order::remove_waiter(order_id id) noexcept
{
    auto const node = waiting_by_id_.extract(id);
    if (!node.empty() && node.mapped() != waiting_.end())
        waiting_.erase(node.mapped());
}

}  // namespace sluice::client::detail

// The keys of a connection, the wait before its connect, and sends that are held back.
#include "client/driver/order/connection_order.hpp"

#include "client/driver/link_core.hpp"
#include "client/driver/order/receiver_place.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/state/subscription_rules.hpp"

namespace sluice::client::detail {
namespace {

constexpr milliseconds connect_wait_max{5'000};

std::string const& container_id_of(connection_core const& connection)
{
    auto const& own = connection.options().container_id;
    return own.empty() ? connection.container().id() : own;
}

/// Every connection holds the key for any, and a sole one holds both.
order_key key_of_site(std::string const& site, bool for_sole)
{
    return {wait_reason::connection, (for_sole ? "sole " : "any ") + site};
}

template <class T>
bool is_listed(std::vector<std::weak_ptr<T>> const& list, void const* item)
{
    return std::ranges::any_of(list, [&](auto const& each) { return each.lock().get() == item; });
}

}  // namespace

order_id connection_order::id(void const* session, void const* link) const noexcept
{
    return {.connection = reinterpret_cast<std::uintptr_t>(&owner_),
            .session = reinterpret_cast<std::uintptr_t>(session),
            .link = reinterpret_cast<std::uintptr_t>(link)};
}

void connection_order::connect(std::string const& site)
{
    site_ = site + '\0' + container_id_of(owner_);
    ask_to_connect(true);
}

void connection_order::wake()
{
    owner_.post([this](connection_core&) {
        if (patience_.armed())
            ask_to_connect(true);
    });
}

/// The peer refuses a second connection if either of the two asks to be the only one.
void connection_order::ask_to_connect(bool is_patient)
{
    auto const verdict = owner_.container().order().ask(
        {.id = id(),
         .owner = std::shared_ptr<order_member>{owner_.shared_from_this(), this},
         .needs = {key_of_site(site_, !asks_to_be_sole(owner_.options()))},
         .holds = {key_of_site(site_, false)},
         .is_patient = is_patient});
    if (verdict.waits_for == wait_reason::none) {
        owner_.disarm(patience_);
        dial_();
    } else if (!patience_.armed()) {
        owner_.arm(patience_, std::min(connect_wait_max, owner_.options().timeout / 2));
    }
}

void connection_order::on_opened(std::string peer)
{
    peer_ = std::move(peer);
    if (is_sole(owner_.options(), owner_.profile()))
        owner_.container().order().add_key(id(), key_of_site(site_, true), false);
}

void connection_order::on_ended()
{
    owner_.disarm(patience_);
    if (!site_.empty())
        owner_.container().order().remove(id());
}

std::vector<order_key> connection_order::keys_for_receiver() const
{
    if (!is_sole(owner_.options(), owner_.profile()))
        return {};
    return {key_of_site(site_, false), key_of_site(site_, true)};
}

order_key connection_order::source_key(std::string const& source) const
{
    return {wait_reason::source, source + '\0' + peer_};
}

order_key connection_order::name_key(std::string const& name) const
{
    return {wait_reason::name, name + '\0' + container_id_of(owner_) + '\0' + peer_};
}

[[gnu::noinline]] void connection_order::write_now()
{
    if (!owner_.is_guest())  // A guest writes at the end of its turn, and may not lose the
                             // connection.
        owner_.write_queued();
}

void connection_order::await_write(std::weak_ptr<receiver_place> receiver)
{
    unwritten_.push_back(std::move(receiver));
}

[[gnu::noinline]] void connection_order::review_unwritten()
{
    for (auto const& weak : std::exchange(unwritten_, {}))
        if (auto const receiver = weak.lock())
            receiver->on_write();
}

// ---- sends behind a receiver that waits

std::uint64_t connection_order::hold_sends(std::weak_ptr<receiver_place> waiting,
                                           receiver_options const& asked)
{
    holds_.emplace(++latest_hold_, send_hold{std::move(waiting), asked.source.address,
                                             may_have_routing_keys(asked)});
    return latest_hold_;
}

[[gnu::noinline]] bool connection_order::reaches_held_topic(std::string const& target,
                                                            std::uint64_t latest) const noexcept
{
    return std::any_of(holds_.begin(), holds_.upper_bound(latest), [&](auto const& held) {
        return may_reach(target, held.second.topic, held.second.has_routing_keys);
    });
}

std::uint64_t connection_order::hold(std::shared_ptr<recovering_sender> const& of,
                                     std::string const& target, io::clock_time deadline,
                                     transaction_posts const* in)
{
    for (auto& [number, held] : holds_) {
        if (!may_reach(target, held.topic, held.has_routing_keys))
            continue;
        if (!is_listed(held.senders, of.get()))
            held.senders.push_back(of);
        if (in && !is_listed(held.transactions, in))
            held.transactions.push_back(in->weak_from_this());
        if (auto const waiting = held.waiting.lock())
            waiting->on_send_held(deadline);
    }
    return latest_hold_;
}

void connection_order::on_committing(receiver_place const& ending)
{
    for (auto const& [number, held] : holds_)
        for (auto const& weak : held.transactions) {
            auto const in = weak.lock();
            auto const waiting = held.waiting.lock();
            if (in && waiting && in->waits() && ending.has_settled_in(*in))
                waiting->on_commit_held();
        }
}

/// The sends continue in a task of their own.
void connection_order::release_sends(std::uint64_t number)
{
    owner_.post([this, number](connection_core&) {
        auto const held = holds_.extract(number);
        for (auto const& weak : held.mapped().senders)
            if (auto const sender = weak.lock())
                sender->on_dependency_changed();
    });
}

}  // namespace sluice::client::detail

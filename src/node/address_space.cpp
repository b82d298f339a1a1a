// Creating, finding and deleting destinations, and routing messages to them.
#include "node/address_space.hpp"

#include "codec/text_encoding.hpp"
#include "codec/wording.hpp"
#include "net/random_hex.hpp"
#include "node/node_core.hpp"
#include "node/peer.hpp"
#include "node/transactions/transactions.hpp"

#include <algorithm>

namespace sluice::node::detail {
namespace {

constexpr std::string_view dynamic_word = "dynamic-";
constexpr std::size_t dynamic_random_end = dynamic_word.size() + 16;

std::string random_dynamic_prefix()
{
    return std::string{dynamic_word} + net::random_hex(16) + '-';
}

/// Also recognises the names that the node gave out before a restart.
bool is_dynamic_name(std::string_view name) noexcept
{
    return name.starts_with(dynamic_word)
           && name.find_first_not_of(hex_lower, dynamic_word.size()) == dynamic_random_end
           && name[dynamic_random_end] == '-';
}

/// JMS clients annotate a message with the type of its destination.
address_kind annotated_kind(message_view const& m) noexcept
{
    switch (as_integer(map_reader{m.message_annotations}.find("x-opt-jms-dest")).value_or(-1)) {
    case 0:
    case 2: return address_kind::queue;
    case 1:
    case 3: return address_kind::topic;
    default: return address_kind::unspecified;
    }
}

}  // namespace

address_space::address_space(node_core& core)
    : core_{core}, dynamic_prefix_{random_dynamic_prefix()}
{
}

// ---- finding

queue* address_space::find_queue(std::string_view name) const noexcept
{
    auto const it = queues_.find(name);
    return it == queues_.end() ? nullptr : it->second.get();
}

topic* address_space::find_topic(std::string_view name) const noexcept
{
    auto const it = topics_.find(name);
    return it == topics_.end() ? nullptr : it->second.get();
}

std::shared_ptr<subscription> address_space::find_subscription(subscription_key const& key) const
{
    auto const it = subscriptions_.find(key);
    return it == subscriptions_.end() ? nullptr : it->second;
}

destination* address_space::find(address_kind kind, std::string_view name) const noexcept
{
    auto* const q = kind == address_kind::topic ? nullptr : find_queue(name);
    if (kind == address_kind::queue
        || (q && (!q->has_namesake || q->claimed || q->declared() || q->has_messages())))
        return q;
    return find_topic(name);
}

std::vector<queue_info> address_space::list() const
{
    std::vector<queue_info> out;
    out.reserve(queues_.size());
    for (auto const& [name, q] : queues_) out.push_back(q->info());
    return out;
}

subscription* address_space::find_subscription(std::uint64_t id) const noexcept
{
    for (auto const& [key, s] : subscriptions_)
        if (s->id() == id)
            return s.get();
    return nullptr;
}

std::vector<subscription_info> address_space::list_subscriptions() const
{
    std::vector<subscription_info> out;
    out.reserve(subscriptions_.size());
    for (auto const& [key, s] : subscriptions_) out.push_back(s->describe());
    return out;
}

std::vector<queue_info> address_space::list_channels() const
{
    std::vector<queue_info> out;
    for (auto const& [name, c] : core_.channels().hub().all()) {
        queue_info one{.name = c->name, .ready = c->ready.size()};
        for (auto const* const values : {&c->ready, &c->held}) {
            one.length += values->size();
            for (auto const& v : *values) one.bytes += v.size;
        }
        one.length += c->delayed.size();
        for (auto const& [until, v] : c->delayed) one.bytes += v->size;
        out.push_back(std::move(one));
    }
    std::ranges::sort(out, {}, &queue_info::name);
    return out;
}

std::string address_space::largest_holder() const
{
    std::string text;
    std::uint64_t most = 0;
    auto const consider = [&](std::string const& name, std::uint64_t length, std::uint64_t size) {
        if (auto const held = size + length * stored_overhead; held > most) {
            most = held;
            text = name + ", with " + quantity(length, "message") + " of " + quantity(size, "byte");
        }
    };
    for (auto const& q : list()) consider("queue '" + q.name + "'", q.length, q.bytes);
    for (auto const& s : list_subscriptions())
        consider("subscription " + std::to_string(s.id) + " ('" + s.name + "') of topic '" + s.topic
                     + "'",
                 s.length, s.bytes);
    for (auto const& c : list_channels()) consider("channel '" + c.name + "'", c.length, c.bytes);
    return text;
}

bool address_space::is_created_by(std::string_view name, std::string const& user) const noexcept
{
    // Somebody may have declared a queue or topic of the same name, which is not the user's.
    destination const* const q = find_queue(name);
    destination const* const t = find_topic(name);
    return (q || t) && (!q || q->creator == user) && (!t || t->creator == user);
}

// ---- creating

/// The node's default dead-letter queue is exempt: it drops its own dead letters.
bool address_space::leads_back(std::string const& name, queue_options const& options) const noexcept
{
    if (options.dead_letter == core_.options().queue.dead_letter)
        return false;
    auto const* to = &options.dead_letter;
    for (std::size_t i = 0; i <= queues_.size() && !to->empty(); ++i) {
        if (*to == name)
            return true;
        auto const* const next = find_queue(*to);
        if (!next)
            return false;
        to = &next->options().dead_letter;
    }
    return false;
}

std::string address_space::invalid(address_kind kind, std::string const& name,
                                   queue_options const& options) const
{
    if (name.empty() || name.front() == '$' || name.size() > name_max)
        return "a name must have 1 to " + std::to_string(name_max)
               + " bytes and must not begin with '$'";
    if (options.dead_letter.starts_with('$') || options.dead_letter.size() > name_max)
        return "dead_letter is not a valid queue name";
    if (options.deliveries_max != 0 && options.dead_letter.empty())
        return "deliveries_max requires a dead_letter queue";
    if (options.dead_letter_expired && options.dead_letter.empty())
        return "dead_letter_expired requires a dead_letter queue";
    if (kind == address_kind::queue && leads_back(name, options))
        return "dead letters would come back to '" + name + "' by way of '" + options.dead_letter
               + "'";
    return {};
}

std::error_code address_space::declare(address_kind kind, std::string const& name,
                                       queue_options const& options)
{
    if (!invalid(kind, name, options).empty())
        return make_error_code(error::invalid_argument);
    if (auto* const existing = find(kind, name)) {
        auto const& o = existing->options();
        if (o.length_max != options.length_max
            || core_.memory().bytes_max(o) != core_.memory().bytes_max(options)
            || o.full != options.full || o.dead_letter != options.dead_letter
            || o.deliveries_max != options.deliveries_max
            || o.dead_letter_expired != options.dead_letter_expired)
            return make_error_code(error::precondition_failed);
        existing->declare();
        return {};
    }
    amqp_error why;
    return create(kind, name, options, lifetime::declared, why)
               ? std::error_code{}
               : make_error_code(error::resource_limit_exceeded);
}

std::shared_ptr<destination> address_space::open(address_kind kind, std::string_view name,
                                                 amqp_error& why)
{
    // A dynamic name is unique, and a reply-to address does not always carry its type.
    auto const dynamic = is_dynamic_name(name);
    if (auto* const existing = find(dynamic ? address_kind::unspecified : kind, name))
        return existing->shared_from_this();
    if (name.size() > name_max) {
        why = {condition::invalid_field, "the address has " + std::to_string(name.size())
                                             + " bytes; the limit is " + std::to_string(name_max)};
        return nullptr;
    }
    auto const& options = core_.options();
    if (name.empty() || name.front() == '$' || dynamic || !options.auto_create) {
        why = {condition::not_found,
               (kind == address_kind::topic ? "there is no topic '" : "there is no '")
                   + std::string{name} + "' here"
                   + (dynamic               ? "; the temporary address was deleted"
                      : options.auto_create ? ""
                                            : "; declare it first")};
        return nullptr;
    }
    if (name.find("::") != name.npos) {
        why = {condition::not_implemented,
               "'" + std::string{name}
                   + "' looks like Artemis's address::queue, which the node does not resolve; use "
                     "the queue's own name, or declare this name first"};
        return nullptr;
    }
    return create(kind, std::string{name}, options.queue, lifetime::automatic, why);
}

std::shared_ptr<queue> address_space::open_queue(std::string_view name, amqp_error& why)
{
    auto const found = open(address_kind::queue, name, why);
    if (!found || found->kind() == destination::type::queue)
        return std::static_pointer_cast<queue>(found);
    why = {condition::not_found, found->description() + " is not a queue"};
    return nullptr;
}

std::shared_ptr<queue> address_space::open_dead_letter_queue(std::string const& name,
                                                             amqp_error& why)
{
    auto const& options = core_.options();
    if (!options.auto_create && !find_queue(name) && !is_dynamic_name(name)
        && !declare(address_kind::queue, name, options.queue))
        core_.warn(warning::declaration,
                   [&] { return "created the missing dead-letter queue '" + name + "'"; });
    return open_queue(name, why);
}

std::shared_ptr<destination> address_space::create_dynamic(address_kind kind, lifetime life,
                                                           amqp_error& why)
{
    return create(kind, dynamic_prefix_ + std::to_string(core_.next_id()), core_.options().queue,
                  life, why);
}

bool address_space::has_room(std::string const& name, amqp_error& why) const
{
    auto const limit = core_.options().queues_max;
    auto const too_many = queues_.size() + topics_.size() + subscriptions_.size() >= limit;
    if (!too_many && core_.memory().has_room(metadata_use::addresses))
        return true;
    why = {condition::resource_limit_exceeded,
           "cannot create '" + name + "': the node has reached "
               + (too_many ? "queues_max (" + std::to_string(limit) + ")" : "metadata_max")};
    return false;
}

std::shared_ptr<destination> address_space::create(address_kind kind, std::string const& name,
                                                   queue_options const& options, lifetime life,
                                                   amqp_error& why)
{
    if (!has_room(name, why))
        return nullptr;
    std::shared_ptr<destination> made;
    if (kind == address_kind::topic)
        made = topics_.emplace(name, std::make_shared<topic>(core_, name, options, life))
                   .first->second;
    else
        made = queues_.emplace(name, std::make_shared<queue>(core_, name, options, life))
                   .first->second;
    if (auto* const q = find_queue(name))
        q->has_namesake = topics_.contains(name);
    made->check_unused();  // the link or message that it is for may still be refused
    return made;
}

std::shared_ptr<subscription> address_space::add_subscription(topic& to, subscription::settings how,
                                                              amqp_error& why)
{
    if (!has_room(how.key.name, why))
        return nullptr;
    auto made =
        std::make_shared<subscription>(std::static_pointer_cast<topic>(to.shared_from_this()),
                                       std::move(how), ++last_subscription_id_);
    subscriptions_.emplace(made->how().key, made);
    core_.memory().with_reserve([&] { to.add(*made); });
    made->check_unused();
    return made;
}

// ---- deleting

std::error_code address_space::remove(address_kind kind, std::string_view name)
{
    auto* const found = find(kind, name);
    if (!found)
        return make_error_code(error::not_found);
    erase(*found);
    return {};
}

void address_space::erase(destination& d)
{
    if (d.removed())
        return;
    auto const alive = d.shared_from_this();
    switch (d.kind()) {
    case destination::type::queue: queues_.erase(d.name()); break;
    case destination::type::subscription:
        subscriptions_.erase(static_cast<subscription&>(d).how().key);
        break;
    case destination::type::topic:
        topics_.erase(d.name());
        if (auto* const q = find_queue(d.name()))
            q->has_namesake = false;
    }
    core_.memory().with_reserve([&] { d.set_removed(); });
}

void address_space::clear() noexcept
{
    subscriptions_.clear();
    topics_.clear();
    queues_.clear();
}

// ---- routing

/// A sender that names no type may have created a queue just by attaching before the first
/// subscriber. Its messages go to the topic, and to that queue only if somebody wants the queue.
std::pair<topic*, queue*> address_space::route(destination& to, address_kind kind) const noexcept
{
    auto const either = kind == address_kind::unspecified && !to.removed();
    auto const is_topic = to.kind() == destination::type::topic;
    auto* const t = is_topic ? static_cast<topic*>(&to) : either ? find_topic(to.name()) : nullptr;
    auto* const q = !is_topic ? static_cast<queue*>(&to) : either ? find_queue(to.name()) : nullptr;
    return {t, q && (!t || q->claimed || q->declared()) ? q : nullptr};
}

amqp_error address_space::reserve(std::vector<reservation>& into, destination& to,
                                  address_kind kind, message_ptr const& m, publisher const& from,
                                  transaction const* txn) const
{
    auto const [t, q] = route(to, kind);
    if (q && kind == address_kind::queue)
        q->claimed = true;
    auto why = t ? t->reserve(into, m, from, txn) : amqp_error{};
    if (why.empty() && q)
        why = reservation::add(into, *q, m, txn);
    return why;
}

bool address_space::may_wait(destination& to, address_kind kind, std::size_t size,
                             transaction const* txn) const noexcept
{
    auto const could_hold = [&](queue const* one) { return one->could_hold(size, txn); };
    auto const [t, q] = route(to, kind);
    return ((t && t->withholds()) || (q && q->withholds())) && !to.removed()
           && (!q || could_hold(q)) && (!t || std::ranges::all_of(t->subscriptions(), could_hold));
}

transaction const* address_space::favoured(destination& to) const noexcept
{
    auto const [t, q] = route(to, address_kind::unspecified);
    auto const* oldest = q ? q->favoured() : nullptr;
    if (!t)
        return oldest;
    for (auto const* const s : t->subscriptions())
        if (auto const* const txn = s->favoured();
            txn && (!oldest || txn->number() < oldest->number()))
            oldest = txn;
    return oldest;
}

std::shared_ptr<destination> address_space::open_for(message const& m, peer const& from,
                                                     address_kind& kind, amqp_error& why)
{
    message_view view;
    if (m.format() != 0 || decode(m.octets(), view)) {
        why = {condition::not_implemented,
               "a link without an address supports only message-format 0"};
        return nullptr;
    }
    auto const address = as_text(view.properties.to).value_or("");
    why = address.empty() ? amqp_error{condition::precondition_failed,
                                       "the message has no `to` and the link has no address"}
                          : from.denied(net::access::write, address);
    kind = annotated_kind(view);
    return why.empty() ? open(kind, address, why) : nullptr;
}

void address_space::on_time(clock_time now)
{
    for (auto const& [name, q] : queues_) q->on_time(now);
    for (auto const& [key, s] : subscriptions_) s->expire(now);
    for (auto const& [name, t] : topics_) t->review_credit();
}

void address_space::count(node_stats& into) const noexcept
{
    into.queues = queues_.size();
    into.topics = topics_.size();
    into.subscriptions = subscriptions_.size();
}

}  // namespace sluice::node::detail

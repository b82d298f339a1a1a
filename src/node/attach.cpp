// Links as their peers want them: to a queue, to a new one, to anywhere, to the management.
#include "node/attach.hpp"

#include "node/channels/channel_link.hpp"
#include "node/checks.hpp"
#include "node/consumer.hpp"
#include "node/management.hpp"
#include "node/node_core.hpp"
#include "node/producer.hpp"
#include "node/topics/subscribing.hpp"
#include "node/transactions/coordinator.hpp"

#include <sluice/codec/transactions.hpp>
#include <sluice/codec/writer.hpp>

namespace sluice::node::detail {
namespace {

constexpr std::uint64_t coordinator_code = 0x30;
constexpr std::string_view outcome_names[] = {"amqp:accepted:list", "amqp:rejected:list",
                                              "amqp:released:list", "amqp:modified:list"};

/// An attach that is being answered.
struct request {
    peer& who;
    engine::link& link;
    source from{};
    target to{};
    engine::link_options answer{};
    std::shared_ptr<suspended> before{};
    bytes kept_source{};  // what `from` refers to if the attach has no source
    bool resumes = false;

    node_core& core() const { return who.core(); }
    attach const& asked() const { return link.remote_attach(); }
    void refuse(std::string_view condition, std::string text)
    {
        amqp_error why{std::string{condition}, std::move(text)};
        core().on_refused(warning::link, "refused a link", &who, why);
        answered(link.refuse(std::move(why)));
    }
    /// Refuses what the peer's user may not do. [2.6.3]
    bool is_allowed(net::access what, std::string_view address)
    {
        auto const no = who.denied(what, address);
        if (!no.empty())
            refuse(no.condition, no.description);
        return no.empty();
    }
    /// That it may do so somewhere.
    bool is_allowed(net::access what)
    {
        if (!who.may_any(what))
            refuse(condition::unauthorized_access,
                   "user '" + who.user() + "' may "
                       + (what == net::access::manage ? "manage" : "write to")
                       + " nothing on this node");
        return who.may_any(what);
    }
    /// The peer may have detached meanwhile: that is answered already.
    void answered(std::error_code failed)
    {
        if (failed == error::too_large)
            failed = link.refuse(
                {.condition = condition::frame_size_too_small,
                 .description = "the answer exceeds the client's max-frame-size [2.7.1]",
                 .info = {}});
        if (failed == error::handle_max_exceeded)
            std::ignore = link.session().end(
                {.condition = condition::not_allowed,
                 .description = "the number of links exceeds the client's own handle-max [2.7.2]",
                 .info = {}});
    }
};

expiry expiry_of(symbol policy) noexcept
{
    return policy == symbol{"link-detach"}        ? expiry::link_detach
           : policy == symbol{"connection-close"} ? expiry::connection_close
           : policy == symbol{"never"}            ? expiry::never
                                                  : expiry::session_end;
}

/// The address, if it is one; else why not.
std::optional<std::string> address_of(request& r, raw_value raw, char const* whose)
{
    if (is_null(raw))
        return std::string{};
    auto const text = as<std::string_view>(raw);
    if (!text) {
        r.refuse(condition::not_implemented,
                 std::string{"the address of the "} + whose + " is not a string [3.5.3]");
        return std::nullopt;
    }
    if (text->size() > name_max) {
        r.refuse(condition::invalid_field,
                 std::string{"the address of the "} + whose + " has " + std::to_string(text->size())
                     + " bytes; the limit is " + std::to_string(name_max));
        return std::nullopt;
    }
    return std::string{*text};
}

lifetime lifetime_of(raw_value node_properties) noexcept
{
    auto const policy = as_described(map_reader{node_properties}.find("lifetime-policy"));
    if (!policy)
        return lifetime::close;
    if (policy->is(0x2c, "amqp:delete-on-no-links:list"))
        return lifetime::no_links;
    if (policy->is(0x2d, "amqp:delete-on-no-messages:list"))
        return lifetime::no_messages;
    if (policy->is(0x2e, "amqp:delete-on-no-links-or-messages:list"))
        return lifetime::no_links_or_messages;
    return lifetime::close;
}

template <class Terminus>
address_kind kind_asked(Terminus const& t)
{
    symbols const modes{map_reader{t.dynamic_node_properties}.find("supported-dist-modes")};
    auto const& has = t.capabilities;
    if (has.contains("queue") || has.contains("temporary-queue"))
        return address_kind::queue;
    if (has.contains("topic") || has.contains("temporary-topic") || has.contains("shared")
        || (modes.contains("copy") && !modes.contains("move")))
        return address_kind::topic;
    return address_kind::unspecified;
}

/// The queue or topic that the link is for. Null: refused.
template <class Terminus>
std::shared_ptr<destination> find_destination(request& r, net::access what,
                                              std::string const& address, Terminus const& t)
{
    // A link that returns finds the dynamic node that was created for it.
    if (auto own = r.before ? r.before->end.dynamic : nullptr;
        own && !own->removed() && (address.empty() ? t.dynamic : address == own->name()))
        return own;
    // First of all: who may not have it does not learn whether it is there.
    if (!t.dynamic && !r.is_allowed(what, address))
        return nullptr;
    if (t.dynamic && !address.empty()) {
        r.refuse(condition::invalid_field, "a dynamic terminus must not have an address [3.5.3]");
        return nullptr;
    }
    amqp_error why;
    auto& addresses = r.core().addresses();
    auto const kind = kind_asked(t);
    auto found = t.dynamic
                     ? addresses.create_dynamic(kind, lifetime_of(t.dynamic_node_properties), why)
                     : addresses.open(kind, address, why);
    if (found && t.dynamic)
        found->creator = r.who.user();
    if (!found)
        r.refuse(why.condition, why.description);
    else if (kind == address_kind::queue && found->kind() == destination::type::queue)
        static_cast<queue&>(*found).claimed = true;
    return found;
}

/// @param more bytes that the terminus holds besides its own fields
template <class Terminus>
terminus make_terminus(request& r, Terminus const& t, std::shared_ptr<destination> const& at,
                       std::size_t more = 0)
{
    terminus out{.when = expiry_of(t.expiry_policy),
                 .timeout = t.timeout,
                 .charge = r.core().memory().charge_metadata(
                     more + 3 * (r.link.name().size() + r.who.container_id().size()))};
    if (at && (t.dynamic || (r.before && r.before->end.dynamic == at))) {
        out.dynamic = at;
        at->hold();
    }
    return out;
}

bytes dynamic_properties(raw_value asked)
{
    auto const on_close = encoded(delete_on_close{});
    bytes out;
    map_writer map{out};
    map.add(symbol{"lifetime-policy"}, lifetime_of(asked) == lifetime::close
                                           ? raw_value{on_close}
                                           : map_reader{asked}.find("lifetime-policy"));
    map.finish();
    return out;
}

/// The capabilities that were asked for and that `at` has.
symbols granted(symbols asked, destination const* at, std::vector<symbol>& keep)
{
    auto const grant = [&](std::initializer_list<symbol> names) {
        for (auto const name : names)
            if (asked.contains(name))
                keep.push_back(name);
    };
    if (at && at->kind() != destination::type::queue)
        grant({"topic", "temporary-topic", "shared", "global"});
    else
        grant({"queue", "temporary-queue"});
    return symbols{std::span<symbol const>{keep}};
}

/// The source as it is in force: an address of ours, its filters, the outcomes
/// that are understood here. [3.5.3]
bytes answer_source(request& r, std::string const& address, destination const* at = nullptr)
{
    auto s = r.from;
    bytes const name = encoded(std::string_view{address});
    bytes const properties = s.dynamic ? dynamic_properties(s.dynamic_node_properties) : bytes{};
    std::vector<symbol> outcomes;
    for (auto const known : outcome_names)
        if (s.outcomes.size() == 0 || s.outcomes.contains(known))
            outcomes.emplace_back(known);
    std::vector<symbol> capabilities;
    s.address = {name};
    auto const subscribes = at && at->kind() != destination::type::queue;
    if (!subscribes)
        s.durable = terminus_durability::none;  // nothing survives this process
    if (engine::kind_of(s.default_outcome) == engine::outcome_kind::unknown)
        s.default_outcome = {};  // an extension's
    s.dynamic_node_properties = {properties};
    s.distribution_mode = subscribes || s.distribution_mode == symbol{"copy"} ? "copy" : "move";
    s.outcomes = symbols{std::span<symbol const>{outcomes}};
    s.capabilities = granted(s.capabilities, at, capabilities);
    return encoded(s);
}

/// A target whose messages no queue keeps has the capability `topic`, even if the sender has not
/// asked for it. The sender thus learns that a message without a subscriber is dropped.
bytes answer_target(request& r, std::string const& address, destination* at = nullptr)
{
    auto t = r.to;
    bytes const name = address.empty() ? bytes{} : encoded(std::string_view{address});
    bytes const properties = t.dynamic ? dynamic_properties(t.dynamic_node_properties) : bytes{};
    std::vector<symbol> capabilities;
    t.address = {name};
    t.durable = terminus_durability::none;
    t.dynamic_node_properties = {properties};
    if (at && !t.capabilities.contains("topic")
        && !r.core().addresses().route(*at, kind_asked(t)).second)
        capabilities.emplace_back("topic");
    t.capabilities = granted(t.capabilities, at, capabilities);
    return encoded(t);
}

bytes copy(raw_value v) { return {v.encoded.begin(), v.encoded.end()}; }

/// Our attach, and from then on `made` sees to the link.
void accept(request& r, std::unique_ptr<node_link> made)
{
    auto const& a = r.asked();
    r.answer.snd_settle_mode = a.snd_settle_mode;
    r.answer.rcv_settle_mode = a.role == role::sender && r.core().options().settle_first
                                   ? receiver_settle_mode::first
                                   : a.rcv_settle_mode;
    auto& key_of = *made;
    r.who.add(r.link, std::move(made));
    r.core().remember(key_of);
    r.answered(r.link.attach(std::move(r.answer)));
}

/// Whether the outcome of that name can be used on a link of this source. [3.5.3]
bool knows(source const& s, symbol outcome)
{
    return s.outcomes.size() == 0 || s.outcomes.contains(outcome);
}

/// As much of the unsettled map as an attach may carry. [2.6.13]
void tell_unsettled(request& r)
{
    auto const room = r.who.engine().outgoing_frame_max() / 2;
    bytes out;
    map_writer map{out};
    auto const add = [&](bytes const& tag, raw_value state) {
        if (out.size() + tag.size() + state.encoded.size() > room) {
            r.answer.incomplete_unsettled = true;
            return;
        }
        map.add(bytes_view{tag}, state);
    };
    constexpr std::byte null[]{std::byte{0x40}};
    for (auto const& d : r.before->unsettled) add(d.tag, {null});
    for (auto const& tag : r.before->accepted) add(tag, {encoded_accepted});
    map.finish();
    r.answer.unsettled = std::move(out);
}

/// What a sender that is back does not list it has settled: nothing is left to be said of it.
/// [2.6.13]
void forget_settled(request& r)
{
    auto const& a = r.asked();
    if (a.incomplete_unsettled)
        return;
    std::set<bytes> listed;
    for (map_reader map{a.unsettled}; auto const e = map.next();)
        if (auto const tag = as<bytes_view>(e->key))
            listed.emplace(tag->begin(), tag->end());
    std::erase_if(r.before->accepted, [&](bytes const& tag) { return !listed.contains(tag); });
}

bool has_port(request& r)
{
    auto const room = r.core().channels().has_room(r.who, std::string{r.link.name()});
    if (!room)
        r.refuse(condition::resource_limit_exceeded,
                 "this connection has " + std::to_string(channel_service::ports_max)
                     + " channel ports, which is the limit");
    return room;
}

void attach_reader(request& r, std::shared_ptr<destination> const& found, source_filter filter)
{
    consumer::settings how;
    std::shared_ptr<subscription> subscribed;
    if (found->kind() == destination::type::topic) {
        amqp_error why;
        subscribed =
            subscribe(r.who, r.link, r.from, static_cast<topic&>(*found), std::move(filter), why);
        if (!subscribed)
            return r.refuse(why.condition, why.description);
    } else {
        how.browse = r.from.distribution_mode == symbol{"copy"};
        how.filter = std::move(filter);
    }
    r.answer.source = answer_source(r, found->name(), found.get());
    how.end = make_terminus(r, r.from, found, how.filter.memory() + 2 * r.answer.source.size());
    how.end.source = r.answer.source;
    how.end.default_outcome = copy(r.from.default_outcome);
    if (subscribed) {
        subscribed->set_subscriber(r.who);
        subscribed->hold();
        how.end.subscribed = subscribed;
        // The other consumers must not wait for ever for what a lost one had.
        if (subscribed->how().shared && how.end.when == expiry::never)
            how.end.when = expiry::link_detach;
        if (r.asked().desired_capabilities.contains("SHARED-SUBS"))
            r.answer.offered_capabilities.emplace_back("SHARED-SUBS");
    }
    auto const from = subscribed ? subscribed->shared() : std::static_pointer_cast<queue>(found);
    auto made = std::make_unique<consumer>(r.who, static_cast<engine::sender&>(r.link), from,
                                           std::move(how));
    if (r.resumes)
        tell_unsettled(r);
    if (r.resumes && r.before->from == from) {
        r.before->end.release_holds();
        made->resume(std::move(r.before), r.asked().unsettled, r.asked().incomplete_unsettled);
    }
    accept(r, std::move(made));
}

/// A receiver without a source asks for the one that the node has kept under its link name. JMS
/// unsubscribes this way. [2.6.3] @returns false if refused
bool restore_source(request& r)
{
    auto const subscribed = find_durable_subscription(r.who, r.link);
    if (subscribed && subscribed->has_readers()) {
        r.refuse(condition::resource_locked,
                 "subscription '" + subscribed->how().key.name + "' has active consumers");
        return false;
    }
    if (subscribed)
        r.kept_source = subscribed->how().source;
    else if (r.before && !r.before->from->removed())
        r.kept_source = r.before->end.source;
    if (bytes_view in{r.kept_source}; !in.empty() && !decode(in, r.from))
        return true;
    r.refuse(condition::not_found,
             "the attach has no source, and there is no subscription or detached link named '"
                 + r.link.name() + "' [2.6.3]");
    return false;
}

void attach_consumer(request& r)
{
    constexpr std::size_t small_filter_bytes = 8U << 10;
    if (is_null(r.asked().source) && !restore_source(r))
        return;
    source_filter filter;
    if (auto const why = filter.parse(r.from.filter); !why.empty())
        return r.refuse(why.condition, why.description);
    if (filter.memory() > small_filter_bytes
        && !r.core().memory().has_room(metadata_use::large_connection))
        return r.refuse(condition::resource_limit_exceeded,
                        "no room for the selector: the node has reached metadata_max");
    auto const address = address_of(r, r.from.address, "source");
    if (!address)
        return;
    if (!filter.empty() && address->starts_with('$'))
        return r.refuse(condition::not_implemented, "'" + *address + "' does not support filters");
    auto& sender = static_cast<engine::sender&>(r.link);
    r.answer.manual_drain = true;
    r.answer.target = copy(r.asked().target);
    if (*address == management_address) {
        if (!r.is_allowed(net::access::manage))
            return;
        r.answer.source = answer_source(r, *address);
        auto const reply_to = as<std::string_view>(r.to.address).value_or(std::string_view{});
        return accept(r, std::make_unique<reply_link>(r.who, sender, std::string{reply_to}));
    }
    if (*address == protocol::address) {
        if (!has_port(r))
            return;
        r.answer.source = answer_source(r, *address);
        return accept(r, std::make_unique<channel_replies>(r.who, sender));
    }
    if (auto const found = find_destination(r, net::access::read, *address, r.from))
        attach_reader(r, found, std::move(filter));
}

void attach_producer(request& r)
{
    auto const address = address_of(r, r.to.address, "target");
    if (!address)
        return;
    auto& receiver = static_cast<engine::receiver&>(r.link);
    r.answer.source = copy(r.asked().source);
    r.answer.max_message_size = r.core().options().message_size_max;
    r.answer.credit_window = initial_credit(r.core().options());
    if (*address == management_address) {
        if (!r.is_allowed(net::access::manage))
            return;
        r.answer.target = answer_target(r, *address);
        return accept(r, std::make_unique<management_link>(r.who, receiver,
                                                           knows(r.from, "amqp:rejected:list")));
    }
    if (*address == protocol::address) {
        if (!has_port(r))
            return;
        r.answer.target = answer_target(r, *address);
        return accept(r, std::make_unique<channel_requests>(r.who, receiver));
    }
    std::shared_ptr<destination> found;
    if (!r.to.dynamic && address->empty() && !r.is_allowed(net::access::write))
        return;
    if (r.to.dynamic || !address->empty()) {
        found = find_destination(r, net::access::write, *address, r.to);
        if (!found)
            return;
    }
    if ((found && found->withholds()) || r.core().peers().stopping())
        r.answer.credit_window = 0;
    r.answer.target = answer_target(r, found ? found->name() : std::string{}, found.get());
    if (r.resumes) {
        forget_settled(r);
        tell_unsettled(r);
    }
    auto made = std::make_unique<producer>(
        r.who, receiver, found,
        producer::settings{.can_reject = knows(r.from, "amqp:rejected:list"),
                           .can_release = knows(r.from, "amqp:released:list"),
                           .kind = kind_asked(r.to),
                           .end = make_terminus(r, r.to, found)});
    if (r.resumes)
        made->resume(std::move(r.before->accepted));
    accept(r, std::move(made));
}

/// Capabilities that were asked for and are there, or all there are. [4.5.1]
void attach_controller(request& r)
{
    constexpr std::string_view available[] = {"amqp:local-transactions", "amqp:multi-txns-per-ssn",
                                              "amqp:multi-ssns-per-txn"};
    coordinator asked;
    decode_fault fault;
    auto in = r.asked().target.encoded;
    if (decode(in, asked, &fault))
        return r.refuse(condition::invalid_field, "the attach's coordinator: " + fault.message());
    std::vector<symbol> given;
    for (auto const name : available)
        if (asked.capabilities.size() == 0 || asked.capabilities.contains(name))
            given.emplace_back(name);
    r.answer.source = copy(r.asked().source);
    r.answer.target = encoded(coordinator{.capabilities = symbols{std::span<symbol const>{given}}});
    r.answer.credit_window = initial_credit(r.core().options());
    accept(r, std::make_unique<coordinator_link>(r.who, static_cast<engine::receiver&>(r.link),
                                                 knows(r.from, "amqp:rejected:list")));
}

}  // namespace

void attach_link(peer& p, engine::link& l)
{
    auto const& a = l.remote_attach();
    request r{.who = p, .link = l};
    auto in_source = a.source.encoded;
    auto in_target = a.target.encoded;
    auto const sends = l.role() == role::sender;
    if (l.name().size() > name_max)
        return r.refuse(condition::invalid_field,
                        "the link name has " + std::to_string(l.name().size())
                            + " bytes; the limit is " + std::to_string(name_max));
    if (!sends && is_null(a.target))
        return r.refuse(condition::invalid_field, "the sender's attach has no target [2.6.3]");
    decode_fault fault;
    auto const controls = !sends && peek_descriptor(in_target) == coordinator_code;
    if ((!is_null(a.source) && decode(in_source, r.from, &fault))
        || (!controls && !is_null(a.target) && decode(in_target, r.to, &fault)))
        return r.refuse(condition::decode_error, "the attach's terminus: " + fault.message());
    if (auto const why = sends ? fault_of(r.from) : fault_of(r.to); !why.empty())
        return r.refuse(why.condition, why.description);
    if (p.links() >= p.core().options().links_max)
        return r.refuse(condition::resource_limit_exceeded,
                        "this connection has " + std::to_string(p.links())
                            + " links, which is the limit (links_max)");
    link_key const key{
        .user = p.user(), .container = p.container_id(), .name = l.name(), .ours = l.role()};
    p.core().steal(key);
    if (controls)
        return attach_controller(r);
    r.before = p.core().take_suspended(key);
    r.resumes = r.before && !is_null(a.unsettled);
    if (r.before && !r.resumes)  // the peer begins anew
        r.before->return_unsettled();
    sends ? attach_consumer(r) : attach_producer(r);
    if (r.before)
        r.before->expire();
}

}  // namespace sluice::node::detail

// The node as its users see it.
#include "node/node_core.hpp"

#include <sluice/client/detail/build_check.hpp>
#include <sluice/node/node.hpp>

#include <cstdio>
#include <thread>

namespace sluice::node {

namespace {

using detail::address_kind;

std::error_code stopped() noexcept { return make_error_code(error::operation_aborted); }

std::error_code declare_address(detail::node_core& c, address_kind kind, std::string const& name,
                                queue_options options)
{
    auto const& defaults = c.options().queue;
    if (c.options().inherit_dead_letter && options.dead_letter.empty()
        && !defaults.dead_letter.empty() && name != defaults.dead_letter) {
        options.dead_letter = defaults.dead_letter;
        options.dead_letter_expired = options.dead_letter_expired || defaults.dead_letter_expired;
        if (options.deliveries_max == 0)
            options.deliveries_max = defaults.deliveries_max;
    }
    return c.addresses().declare(kind, name, options);
}

amqp_error put_message(detail::node_core& c, std::string const& address, bytes body)
{
    if (body.size() > c.options().message_size_max)
        return {condition::message_size_exceeded, "the message exceeds message_size_max"};
    amqp_error why;
    auto const m = c.make_message(std::move(body), 0, 0, why);
    if (auto const to = m ? c.addresses().open(address_kind::unspecified, address, why) : nullptr) {
        why = to->waiting().offer({.message = m, .from = std::make_shared<detail::publisher>()});
        to->update_credit();
    }
    return why;
}

/// A queue that was created automatically is deleted when it is empty and unused.
bool is_empty_queue(detail::node_core& c, std::string const& missing)
{
    return c.options().auto_create && !c.addresses().find_topic(missing);
}

message as_delivered(detail::entry const& e, detail::clock_time now)
{
    auto whole = e.message->head(now, e.history.get());
    auto const tail = e.message->tail(whole);
    whole.insert(whole.end(), tail.begin(), tail.end());
    message out;
    if (e.message->format() != 0 || decode(whole, out))
        out.body = data_body{{std::move(whole)}};
    return out;
}

}  // namespace

node_options like_artemis()
{
    node_options o;
    o.queue.dead_letter = "DLQ";
    o.queue.deliveries_max = 10;
    o.requeue_on_detach = true;
    o.clear_dead_letter_expiry = true;
    o.transaction_timeout = std::chrono::minutes{5};
    o.channel_max = 65'535;
    o.handle_max = 65'535;
    o.links_max = 65'536;
    return o;
}

node::node(node_options options)
{
    if (auto const text = client::detail::build_mismatch(); !text.empty() && options.on_warning)
        options.on_warning(text);
    else if (!text.empty())
        std::fprintf(stderr, "sluice node: error: %s\n", text.c_str());
    core_ = std::make_unique<detail::node_core>(std::move(options));
}

node::~node() = default;

result<std::uint16_t> node::listen(std::string const& host, std::uint16_t port, std::string* fault)
{
    return core_->listen(host, port, {.tls = core_->options().tls.has_value()}, fault);
}

result<std::uint16_t> node::listen(std::string const& host, std::uint16_t port,
                                   node_transport under, std::string* fault)
{
    return core_->listen(host, port, under, fault);
}

std::string node::url() const { return core_->url(); }

std::error_code node::reload_tls(std::string* fault)
{
    auto const tls =
        core_->ask([](detail::node_core& c) { return c.tls_options(); }, core_->options().tls);
    return tls ? core_->set_tls(*tls, fault) : make_error_code(error::invalid_state);
}

std::error_code node::reload_tls(net::tls_server_options const& options, std::string* fault)
{
    return core_->options().tls ? core_->set_tls(options, fault)
                                : make_error_code(error::invalid_state);
}

std::error_code node::declare(std::string const& name, queue_options options)
{
    return core_->ask(
        [&](detail::node_core& c) {
            return declare_address(c, address_kind::queue, name, options);
        },
        stopped());
}

std::error_code node::declare(std::string const& name)
{
    return core_->ask(
        [&](detail::node_core& c) {
            return c.addresses().declare(address_kind::queue, name, c.options().queue);
        },
        stopped());
}

std::error_code node::remove(std::string const& name)
{
    return core_->ask(
        [&](detail::node_core& c) { return c.addresses().remove(address_kind::queue, name); },
        stopped());
}

result<std::uint64_t> node::purge(std::string const& name)
{
    using answer = result<std::uint64_t>;
    return core_->ask(
        [&](detail::node_core& c) -> answer {
            auto* const q = c.addresses().find_queue(name);
            if (!q)
                return unexpected{error::not_found};
            return q->purge();
        },
        answer{unexpected{stopped()}});
}

std::optional<queue_info> node::read(std::string const& name) const
{
    using answer = std::optional<queue_info>;
    return core_->ask(
        [&](detail::node_core& c) -> answer {
            auto* const q = c.addresses().find_queue(name);
            return q ? answer{q->info()} : std::nullopt;
        },
        answer{});
}

std::vector<queue_info> node::list() const
{
    return core_->ask([&](detail::node_core& c) { return c.addresses().list(); },
                      std::vector<queue_info>{});
}

std::error_code node::put(std::string const& address, message const& m, std::string* fault)
{
    auto body = encoded(m);
    return core_->ask(
        [&](detail::node_core& c) {
            auto const why = put_message(c, address, std::move(body));
            if (why.empty()) {
                c.count_received();
                return std::error_code{};
            }
            c.on_refused(detail::warning::refused, "refused a message", nullptr, why);
            if (fault)
                *fault = why.description;
            return make_error_code(why.condition == condition::not_found ? error::not_found
                                   : why.condition == condition::resource_limit_exceeded
                                       ? error::resource_limit_exceeded
                                       : error::invalid_argument);
        },
        stopped());
}

result<std::vector<message>> node::peek(std::string const& name, std::size_t count_max) const
{
    using answer = result<std::vector<message>>;
    return core_->ask(
        [&](detail::node_core& c) -> answer {
            std::vector<message> out;
            if (auto* const q = c.addresses().find_queue(name))
                q->peek(count_max,
                        [&](detail::entry const& e) { out.push_back(as_delivered(e, c.now())); });
            else if (!is_empty_queue(c, name))
                return unexpected{error::not_found};
            return out;
        },
        answer{unexpected{stopped()}});
}

/// It polls, so that deliveries pay nothing for it and no user code runs on the node's thread.
result<queue_info> node::wait_for(std::string const& name,
                                  std::function<bool(queue_info const&)> const& reached,
                                  client::any_duration timeout) const
{
    using answer = result<queue_info>;
    auto const look = [&](detail::node_core& c) -> answer {
        if (auto const* const q = c.addresses().find_queue(name))
            return q->info();
        if (is_empty_queue(c, name))
            return queue_info{.name = name};
        return unexpected{error::not_found};
    };
    auto const start = core_->now();
    while (true) {
        auto const late = core_->now() - start >= net::at_most_never(timeout);
        auto state = core_->ask(look, answer{unexpected{stopped()}});
        if (state ? reached(*state) : late || state.error() == stopped())
            return state;
        if (late)
            return unexpected{error::timed_out};
        std::this_thread::sleep_for(milliseconds{1});
    }
}

std::error_code node::declare_topic(std::string const& name, queue_options options)
{
    return core_->ask(
        [&](detail::node_core& c) {
            return declare_address(c, address_kind::topic, name, options);
        },
        stopped());
}

std::error_code node::declare_topic(std::string const& name)
{
    return declare_topic(name, core_->options().queue);
}

std::error_code node::remove_topic(std::string const& name)
{
    return core_->ask(
        [&](detail::node_core& c) { return c.addresses().remove(address_kind::topic, name); },
        stopped());
}

std::vector<subscription_info> node::list_subscriptions() const
{
    return core_->ask([](detail::node_core& c) { return c.addresses().list_subscriptions(); },
                      std::vector<subscription_info>{});
}

result<std::uint64_t> node::purge_subscription(std::uint64_t id)
{
    using answer = result<std::uint64_t>;
    return core_->ask(
        [&](detail::node_core& c) -> answer {
            auto* const s = c.addresses().find_subscription(id);
            if (!s)
                return unexpected{error::not_found};
            return s->purge();
        },
        answer{unexpected{stopped()}});
}

std::error_code node::remove_subscription(std::uint64_t id)
{
    return core_->ask(
        [&](detail::node_core& c) {
            auto* const s = c.addresses().find_subscription(id);
            if (!s)
                return make_error_code(error::not_found);
            c.addresses().erase(*s);
            return std::error_code{};
        },
        stopped());
}

std::error_code node::reload_users(std::string* fault)
{
    auto const& file = core_->users_file();
    if (file.empty()) {
        if (fault)
            *fault = "this node has no users file";
        return make_error_code(error::invalid_state);
    }
    auto read = net::sasl_users::read(file, fault);
    if (!read)
        return read.error();
    return set_users(std::make_shared<net::sasl_users const>(std::move(*read)));
}

std::error_code node::set_users(std::shared_ptr<net::sasl_users const> users)
{
    return core_->ask(
        [&](detail::node_core& c) {
            c.set_users(std::move(users));
            return std::error_code{};
        },
        stopped());
}

node_stats node::stats() const { return core_->stats(); }

void node::drop_connections()
{
    std::ignore = core_->ask(
        [](detail::node_core& c) {
            c.peers().drop_connections();
            return std::error_code{};
        },
        stopped());
}

void node::stop() { core_->stop(); }

void node::stop_now() { core_->stop(milliseconds{0}); }

}  // namespace sluice::node

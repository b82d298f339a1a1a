// Queues, topics and subscriptions by name.
#pragma once

#include "node/topics/topic.hpp"

#include <map>

namespace sluice::node::detail {

/// Bytes in an address, a link name or a container id.
inline constexpr std::size_t name_max = 1'024;

/// Functions with a parameter `why` set it when they return null.
class address_space {
public:
    explicit address_space(node_core& core);

    /// What is wrong with a declaration, or an empty string.
    std::string invalid(address_kind kind, std::string const& name,
                        queue_options const& options) const;
    std::error_code declare(address_kind kind, std::string const& name,
                            queue_options const& options);
    std::error_code remove(address_kind kind, std::string_view name);
    void erase(destination& d);

    queue* find_queue(std::string_view name) const noexcept;
    topic* find_topic(std::string_view name) const noexcept;
    std::shared_ptr<subscription> find_subscription(subscription_key const& key) const;
    std::vector<queue_info> list() const;
    subscription* find_subscription(std::uint64_t id) const noexcept;
    std::vector<subscription_info> list_subscriptions() const;
    /// Channels share stored_max with queues. Only the name and the sizes are set.
    std::vector<queue_info> list_channels() const;
    /// Names what holds the most of stored_max, and how much it holds.
    std::string largest_holder() const;

    /// Finds the destination, or creates it if node_options::auto_create allows that.
    std::shared_ptr<destination> open(address_kind kind, std::string_view name, amqp_error& why);
    std::shared_ptr<queue> open_queue(std::string_view name, amqp_error& why);
    /// Creates the queue even without auto_create, because a declaration has named it.
    std::shared_ptr<queue> open_dead_letter_queue(std::string const& name, amqp_error& why);
    std::shared_ptr<destination> create_dynamic(address_kind kind, lifetime life, amqp_error& why);
    std::shared_ptr<subscription> add_subscription(topic& to, subscription::settings how,
                                                   amqp_error& why);
    /// The destination that a message itself names (the anonymous terminus). Sets `kind`.
    std::shared_ptr<destination> open_for(message const& m, peer const& from, address_kind& kind,
                                          amqp_error& why);
    /// Whether `name` is a dynamic node that `user` has created.
    bool is_created_by(std::string_view name, std::string const& user) const noexcept;

    /// Where a message sent to `to` belongs. Either may be null.
    std::pair<topic*, queue*> route(destination& to, address_kind kind) const noexcept;
    /// Reserves room wherever a message sent to `to` belongs. @returns why not
    amqp_error reserve(std::vector<reservation>& into, destination& to, address_kind kind,
                       message_ptr const& m, publisher const& from, transaction const* txn) const;
    /// Whether a message that does not fit now should wait, and would fit once `to` holds nothing
    /// but the messages of its transaction.
    bool may_wait(destination& to, address_kind kind, std::size_t size,
                  transaction const* txn) const noexcept;
    /// The oldest transaction that a queue or subscription at this address favours, or null.
    transaction const* favoured(destination& to) const noexcept;

    void on_time(clock_time now);
    void count(node_stats& into) const noexcept;
    void clear() noexcept;

private:
    destination* find(address_kind kind, std::string_view name) const noexcept;
    std::shared_ptr<destination> create(address_kind kind, std::string const& name,
                                        queue_options const& options, lifetime life,
                                        amqp_error& why);
    bool has_room(std::string const& name, amqp_error& why) const;
    bool leads_back(std::string const& name, queue_options const& options) const noexcept;

    node_core& core_;
    std::string dynamic_prefix_;
    std::map<std::string, std::shared_ptr<queue>, std::less<>> queues_;
    std::map<std::string, std::shared_ptr<topic>, std::less<>> topics_;
    std::map<subscription_key, std::shared_ptr<subscription>> subscriptions_;
    std::uint64_t last_subscription_id_ = 0;
};

}  // namespace sluice::node::detail

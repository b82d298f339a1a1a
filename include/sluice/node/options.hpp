// Settings of a node and its queues: plain structs with defaults, and the limit's answer beside
// each.
#pragma once

#include <sluice/client/optional_options.hpp>
#include <sluice/codec/detail/formatter.hpp>
#include <sluice/engine/options.hpp>
#include <sluice/export.hpp>
#include <sluice/net/sasl_users.hpp>
#include <sluice/net/tls_options.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::node {

using std::chrono::milliseconds;

/// What a full queue does with one more message.
enum class when_full : std::uint8_t {
    reject,    ///< `rejected` with amqp:resource-limit-exceeded; a pre-settled one ends its link
    withhold,  ///< senders get no credit until there is room, and messages in flight wait
};

struct queue_options {
    std::uint64_t length_max = 10'000'000;  ///< messages, those at consumers included
    /// Their bytes. Unset: 1 GiB, at most 3/8 of the process's memory limit.
    std::optional<std::uint64_t> bytes_max{};
    when_full full = when_full::reject;
    std::string dead_letter{};  ///< where rejected messages go; empty: they are dropped
    /// Redelivery limit: after this many failed deliveries a message moves to `dead_letter`, which
    /// must be set. 0: no limit.
    std::uint32_t deliveries_max = 0;
    /// Expired messages move to `dead_letter`, which must be set, instead of being dropped.
    bool dead_letter_expired = false;
};

/// What lies under AMQP at one address.
struct node_transport {
    bool tls = false;        ///< and nothing without it; needs node_options::tls
    bool websocket = false;  ///< and nothing without it
};

struct node_options {
    std::string container_id = "sluice-node";  ///< [2.7.1]
    bool auto_create = true;  ///< a queue comes into being with the first link or message to it
    queue_options queue{};    ///< of queues that are created without options of their own
    std::size_t queues_max = 100'000;  ///< beyond: amqp:resource-limit-exceeded on the link

    /// Who may log in, and do what: a file as `sluice passwd` writes it, read when the node is made
    /// and by node::reload_users(); or users from elsewhere. Either: SASL is required;
    /// SCRAM-SHA-512 and -256, EXTERNAL for a verified certificate whose common name is a user's,
    /// and PLAIN are offered, the last where nobody can read along. What a user may not do is
    /// refused with amqp:unauthorized-access.
    std::string users_file{};
    std::shared_ptr<net::sasl_users const> users{};
    /// Offers PLAIN, for users and check_password, also to other machines without TLS.
    bool allow_plain_unencrypted = false;
    /// Passwords that wait to be checked, at most: one more gets the outcome sys-temp. 0: each
    /// does, so that nobody can log in with PLAIN.
    std::size_t password_checks_max = 64;

    /// The check of PLAIN. Set: ANONYMOUS and connections without SASL are refused. Called on a
    /// thread of its own, one call at a time.
    std::function<bool(std::string_view user, std::string_view password)> check_password{};

    /// For addresses that are listened on with TLS. `{}` sets it too.
    client::optional_options<net::tls_server_options> tls = std::nullopt;
    /// Whose web pages may connect over WebSocket besides the node's own: "https://example.org", or
    /// "*".
    std::vector<std::string> websocket_origins{};
    /// Told with a text of each TLS or WebSocket handshake that failed: which check, for whom. On
    /// the same thread as check_password; 64 at most wait for it, more are dropped.
    std::function<void(std::string const&)> on_handshake_failed{};

    engine::flow_policy policy = engine::flow_policy::strict;
    std::size_t connections_max = 10'000;    ///< beyond: the next waits in the backlog
    milliseconds handshake_timeout{10'000};  ///< to the peer's open; then the socket is closed
    milliseconds idle_timeout{60'000};       ///< silence; then amqp:resource-limit-exceeded [2.4.5]
    milliseconds close_timeout{10'000};      ///< to the peer's close; then the socket is closed
    std::uint32_t max_frame_size = 65536;    ///< beyond: amqp:connection:framing-error
    std::uint16_t channel_max = 255;         ///< sessions a connection, less one
    std::uint32_t handle_max = 1023;         ///< links a session, less one
    std::uint32_t links_max = 4'096;  ///< links a connection; more: amqp:resource-limit-exceeded
    std::uint64_t message_size_max = 128u << 20;  ///< beyond: amqp:link:message-size-exceeded
    /// Transfer frames per session. Unset: 1,024, growing with the senders' credit.
    std::optional<std::uint32_t> incoming_window{};
    /// Of a sender's link, kept topped up. Unset: it starts at 500, and grows to at most 65,536
    /// while the round trip limits the sender.
    std::optional<std::uint32_t> credit{};
    std::uint32_t unsettled_max = 100'000;  ///< deliveries at one consumer; more stay queued
    std::uint32_t connection_unsettled_max = 200'000;  ///< of all consumers of one connection
    /// Octets of half-received messages: of one connection (amqp:resource-limit-exceeded closes it)
    /// and of all. Unset: 1 GiB, at most 1/8 of the process's memory limit.
    std::size_t connection_buffered_max = 256u << 20;
    std::optional<std::size_t> buffered_max{};
    /// Octets of all queues and channels, each message counting 256 more; beyond: as a full queue.
    /// Unset: 4 GiB, at most half of the process's memory limit.
    std::optional<std::uint64_t> stored_max{};
    std::size_t suspended_max = 10'000;  ///< detached links that are remembered; the oldest goes
    /// On one link; ten times that on a connection (100 at least), a hundred times that in all.
    std::size_t transactions_max = 1'000;
    /// From the first work in a transaction; then it is rolled back: amqp:transaction:timeout.
    milliseconds transaction_timeout{60'000};
    milliseconds stop_timeout{5'000};  ///< for what is in flight when the node stops

    /// Bytes held by sessions, links, selectors and addresses: for one connection, and in total.
    /// Beyond either: amqp:resource-limit-exceeded.
    /// Unset: 64 MiB, or more if channel_max and links_max need it; and 2 GiB, at most 1/8 of the
    /// process's memory limit.
    std::optional<std::size_t> connection_metadata_max{};
    std::optional<std::uint64_t> metadata_max{};
    /// Rejects durable messages with amqp:precondition-failed, as [3.2.1] requires of a node
    /// without storage. By default they are kept in memory, because JMS sends them by default.
    bool reject_durable = false;
    /// Answers senders with rcv-settle-mode `first`, for clients that ask for `second` and then
    /// never settle.
    bool settle_first = false;
    /// Receives warnings as printable lines, on the thread of check_password. Unset: they go to
    /// standard error.
    std::function<void(std::string const&)> on_warning{};
    /// The node's threads block asynchronous signals, and a child process that a callback starts
    /// inherits that. If false, they have the signal mask of the thread that constructs the node.
    bool block_signals = true;

    /// If a receiver ends its link, session or connection without an error, its unsettled messages
    /// do not count as failed deliveries. A lost connection still counts.
    bool release_on_close = true;
    /// A receiver's unsettled messages return to the queue when its link ends, whatever its expiry
    /// policy. They are then redelivered instead of being resumed. [2.6.13]
    bool requeue_on_detach = false;
    /// Dead letters lose their absolute-expiry-time, because JMS clients discard expired messages.
    /// This changes the bare message. [3.2]
    bool clear_dead_letter_expiry = false;
    /// A queue or topic that is declared without a dead_letter takes the one in `queue`, along with
    /// deliveries_max and dead_letter_expired unless it sets them.
    bool inherit_dead_letter = true;
    /// Lets listen() accept clients of other machines without a login. They can then read and purge
    /// every queue. Not needed with users, check_password or a required client certificate.
    bool allow_anonymous = false;
};

/// Options for testing a program that will run on ActiveMQ Artemis. docs/reference/node.md lists
/// them, and the differences that remain.
SLUICE_EXPORT node_options like_artemis();

/// What a node has done, true at the moment of asking.
struct node_stats {
    std::uint64_t connections = 0;  ///< open now
    std::uint64_t connections_accepted = 0;
    std::uint64_t links = 0;  ///< attached now
    std::uint64_t queues = 0;
    std::uint64_t messages = 0;  ///< in queues and at consumers
    std::uint64_t bytes = 0;     ///< octets of them
    std::uint64_t received = 0;  ///< messages taken in
    std::uint64_t delivered = 0;
    std::uint64_t accepted = 0;  ///< by consumers
    std::uint64_t released = 0;
    std::uint64_t rejected = 0;  ///< by consumers
    std::uint64_t refused = 0;   ///< by this node
    std::uint64_t expired = 0;
    std::uint64_t channels = 0;          ///< there now
    std::uint64_t channel_requests = 0;  ///< that wait: sends, receives, selects
    std::uint64_t channel_values = 0;    ///< waiting, buffered and not acknowledged
    std::uint64_t channel_bytes = 0;     ///< octets of them; count in stored_max
    std::uint64_t topics = 0;
    std::uint64_t subscriptions = 0;
    std::uint64_t dead_lettered = 0;      ///< messages moved to a dead-letter queue
    std::uint64_t durable_in_memory = 0;  ///< durable messages accepted without being persisted
    std::uint64_t waiting = 0;            ///< messages that wait for room, with when_full::withhold
    std::uint64_t waiting_bytes = 0;      ///< what they count in buffered_max
    /// Messages that were purged, deleted with their queue, or rejected or expired without
    /// becoming dead letters.
    std::uint64_t dropped = 0;
    std::uint64_t unrouted = 0;  ///< messages to a topic that no subscription selected
    std::uint64_t logins_failed = 0;
    std::uint64_t connections_refused = 0;  ///< connections and sessions ended with an error
    std::uint64_t links_refused = 0;        ///< links refused or detached with an error
    std::uint64_t requests_refused = 0;     ///< management requests and transactions
};

struct queue_info {
    std::string name{};
    std::uint64_t length = 0;  ///< messages, those at consumers included
    std::uint64_t ready = 0;   ///< messages that no consumer has
    std::uint64_t bytes = 0;
    std::uint64_t consumers = 0;
    std::uint64_t producers = 0;
    std::uint64_t waiting = 0;  ///< messages that wait for room; not part of `length`
};

struct subscription_info {
    std::uint64_t id = 0;  ///< unique for the life of the node
    std::string topic{};
    std::string name{};
    std::string container_id{};  ///< empty for a global subscription, as is `user`
    std::string user{};
    bool durable = false;
    bool shared = false;
    std::uint64_t length = 0;  ///< messages, including those at consumers
    std::uint64_t ready = 0;   ///< messages that no consumer has
    std::uint64_t bytes = 0;
    std::uint64_t consumers = 0;
    std::uint64_t waiting = 0;  ///< messages that wait for room in its topic
};

}  // namespace sluice::node

namespace sluice::detail {
template <>
struct format_traits<node::when_full> : by_enumerator {};
}  // namespace sluice::detail

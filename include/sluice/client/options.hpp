// Settings of container, connection, session and links: plain structs with defaults. A call refuses
// options that cannot be sent or cannot work before anything goes out: error::invalid_argument,
// with the name of the field and what is wrong.
#pragma once

#include <sluice/audit/finding.hpp>
#include <sluice/client/any_duration.hpp>
#include <sluice/client/log.hpp>
#include <sluice/client/optional_options.hpp>
#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/messaging.hpp>
#include <sluice/engine/options.hpp>
#include <sluice/net/connect_result.hpp>
#include <sluice/net/http_options.hpp>
#include <sluice/net/tls_options.hpp>

#include <boost/asio/any_io_executor.hpp>

#include <chrono>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace sluice::client {

using std::chrono::milliseconds;

/// As a time-out: wait as long as it takes.
inline constexpr milliseconds no_timeout = (milliseconds::max)();
inline constexpr milliseconds default_timeout{30'000};

class observer;         // <sluice/client/observer.hpp>
struct redirection;     // <sluice/client/error.hpp>
struct failed_attempt;  // <sluice/client/reconnect.hpp>
struct reattach_info;
namespace detail {
class transaction_posts;
}  // namespace detail

/// Settings of a container: its name, its threads, and where your code runs.
struct container_options {
    std::string id{};  ///< container-id [2.7.1], UTF-8; empty: one is made up
    /// Connections are spread over them. Your code runs there only as reconnect_options::policy and
    /// allow_redirect, receiver_options::before_reattach, connection_options::connector and the
    /// callbacks of your own SSL_CTX.
    unsigned io_threads = 1;
    unsigned handler_threads_max =
        64;  ///< threads for your handlers: few, and more while those are blocked
    /// Handlers without an executor of their own run here instead of on the container's threads.
    /// Its context must outlive the container and all handles.
    std::optional<boost::asio::any_io_executor> handler_executor{};
    /// Called with what a handler on the container's threads throws. Default: an error in the log.
    std::function<void(std::exception_ptr)> on_exception{};
    /// Told what happens on every connection that has no observer of its own, those of listeners
    /// included.
    std::shared_ptr<client::observer> observer{};
    /// Receives the library's log, at most 10 lines per topic in 10 seconds. Default: standard
    /// error.
    log_function log{};
    log_level log_threshold = log_level::warning;  ///< lines below this level are dropped
    /// Direct mode, in which a handler that blocks also stalls reading and heartbeats. Connections,
    /// listeners and handlers run on this executor, with no I/O thread; any number of threads may
    /// run it. Its context must outlive the container and all handles. A blocking call on one of
    /// the context's threads throws error::invalid_state.
    std::optional<boost::asio::any_io_executor> io_executor{};
    /// The container's threads and its dispatchers block asynchronous signals, and a child process
    /// that a handler starts inherits that. If false, they have the signal mask of the thread that
    /// constructs the container. No effect on Windows.
    bool block_signals = true;
};

/// How a client logs in.
enum class sasl_choice : std::uint8_t {
    automatic,  ///< the strongest that is offered and that there are means for
    none,       ///< no SASL layer
    anonymous,  ///< ANONYMOUS; credentials of the URL are not sent
    plain,      ///< PLAIN and nothing else
};

/// Whether every octet of a connection, both ways, is held against the standard by
/// sluice::audit::checker, which shares no code with the engine.
enum class audit_mode : std::uint8_t {
    off,
    on,  ///< what it finds is told (on_finding) and counted (connection::audited)
    /// As `on`, and a violation by either side ends the connection: error::audit_violation, with
    /// the finding as its text, and amqp:internal-error for the peer. For tests.
    fatal,
};

/// How a lost connection comes back by itself. docs/guides/recovery.md says what comes back and
/// what is guaranteed.
///
/// Each delay, the first one too, is drawn at random between (1 - jitter) of it and the whole of
/// it, so that the clients of a server that has died do not come back all at once.
struct reconnect_options {
    /// Other places to try, in turn after the one given to connect(): host and port, with or
    /// without a scheme. Credentials and options are the connection's, and may not stand here.
    std::vector<std::string> urls{};
    milliseconds initial_delay{100};  ///< in the first round over the URLs
    double factor = 2;                ///< the delay grows by it with each further round; 1 at least
    double jitter = 0.5;              ///< 0 to 1: how much of a delay is random
    milliseconds max_delay{30'000};   ///< the delay grows up to this
    unsigned max_attempts = 0;        ///< of one recovery; 0: no limit
    milliseconds give_up_after = no_timeout;  ///< of one recovery, its last attempt included
    /// How long the peer is asked to remember links that are away: without that they cannot be
    /// resumed. Sent as the time-out of each terminus that has none of its own and whose
    /// expiry-policy is not "never". 0: not asked for.
    std::chrono::seconds keep_links{120};
    /// connect() retries as a recovery does, instead of trying each URL once.
    bool retry_first_connect = false;
    /// Also tries the hosts that the peer's open names in `failover-server-list`.
    bool use_failover_list = false;
    /// Redirects in a row that are followed without a backoff; further ones are failed attempts.
    unsigned redirects_max = 5;
    /// Whether to follow a redirect to a host that is not in the URLs; by default it is not. The
    /// scheme and credentials stay the same. Called on the I/O thread, so it must not block.
    std::function<bool(redirection const&)> allow_redirect{};
    /// The retry policy: returns the delay before the next attempt, or nothing to give up. Its
    /// argument has the default policy's decision as `next_delay`. Called on the I/O thread, so it
    /// must not block; an exception gives up.
    std::function<std::optional<milliseconds>(failed_attempt const&)> policy{};
    /// Called where handlers run, for each loss and each failed attempt.
    std::function<void(failed_attempt const&)> on_failure{};
};

/// Reaches a peer in another way than TCP, as net::connect_tcp() does by TCP. It is called on an
/// I/O thread, with its executor. It has to call `done` once, on that executor, and never from
/// within this call.
///
/// One that throws or returns null has failed, and must not call `done` then:
/// error::connect_failed, with what it threw. One that takes longer than
/// connection_options::timeout is cancelled: error::timed_out; what it brings later is dropped.
using connector = std::function<std::shared_ptr<net::tcp_connect>(
    boost::asio::any_io_executor on, std::string const& host, std::uint16_t port,
    std::function<void(net::connect_result)> done)>;

/// Settings of a connection: logging in, TLS, sizes and times, recovery.
struct connection_options {
    std::optional<std::string> user{};      ///< instead of the URL's
    std::optional<std::string> password{};  ///< instead of the URL's
    sasl_choice sasl = sasl_choice::automatic;
    /// With sasl_choice::automatic: the mechanisms that may be used, best first. Empty: EXTERNAL
    /// (if a certificate is shown), SCRAM-SHA-512, -256, -1, OAUTHBEARER, XOAUTH2, PLAIN, as far as
    /// there are means for them, and ANONYMOUS without any.
    std::vector<std::string> sasl_mechanisms{};
    /// Called for a token at each connect and reconnect, never on an I/O thread. The token is sent
    /// with OAUTHBEARER or XOAUTH2 or, if there is no password, as the password of PLAIN. An
    /// exception ends that attempt (error::sasl_temporary_error).
    std::function<std::string()> token{};
    /// Allows that a password or token is sent as it is to another machine over a connection that
    /// is not encrypted. SCRAM never sends the password, and needs no leave.
    bool allow_plain_unencrypted = false;
    /// For amqps:// and wss://. The files are read at each connect and reconnect.
    net::tls_client_options tls{};
    std::string hostname{};  ///< of the peer, as its open is told [2.7.1]; empty: the URL's host
    /// How to reach the peer instead of TCP, such as sluice::test's that stays in memory.
    client::connector connector{};
    /// Of each call on it that expects an answer, connect included. 0: the default.
    milliseconds timeout = default_timeout;
    std::uint32_t max_frame_size = 65536;      ///< octets that the peer may send; 512 at least
    std::uint32_t outgoing_frame_max = 65536;  ///< octets that are sent at most; 512 at least
    std::uint16_t channel_max = 255;           ///< highest channel; each session has one, from 0
    milliseconds idle_timeout{60'000};  ///< silence after which the peer is given up; 0: never
    std::size_t output_buffer_size =
        std::size_t{512} * 1024;  ///< octets encoded ahead of the socket; 1 to 1 GiB
    std::size_t input_buffer_size = std::size_t{512} * 1024;  ///< octets; 1 to 1 GiB
    /// TCP_NODELAY: frames are batched already.
    bool no_delay = true;
    /// Unset: off.
    std::optional<audit_mode> audit{};
    /// Called with each finding where handlers run, never by the I/O thread; 64 at most wait for
    /// it. Default: a warning in the log. No finding has credentials in it.
    std::function<void(sluice::audit::finding const&)> on_finding{};
    /// Told what happens on this connection, instead of container_options::observer.
    std::shared_ptr<client::observer> observer{};
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};
    /// Unset: a lost connection ends everything on it. Set, also to `{}`: it comes back, with what
    /// is on it. The first connect() tries each URL once.
    optional_options<reconnect_options> reconnect = std::nullopt;
    /// An HTTP CONNECT proxy for every URL of this connection. The environment is not consulted.
    net::proxy_options proxy{};
    /// Extra headers for the upgrade request of ws:// and wss://, such as Authorization.
    net::http_headers websocket_headers{};
    /// Replaces the container's id on this connection. ActiveMQ Classic accepts one connection for
    /// each id.
    std::string container_id{};
    /// While a message of more than 5 MiB is written, about this many bytes wait unsent in the
    /// socket, so that the frames of other links can pass it. 0: as many as the system allows.
    /// The default is two full frames, which is 10 ms at 100 Mbit/s. Up to 1 GiB.
    std::size_t unsent_max = std::size_t{128} * 1024;
    /// Applies `unsent_max` to every send, so that flows and outcomes stay prompt beside a busy
    /// sender on a slow line. It costs system calls on a fast line, and more messages are left
    /// unsent if the program exits without a close.
    bool always_limit_unsent = false;
};

/// Settings of a session: its window and its limits.
struct session_options {
    /// The ids to begin with. Unset: 0.
    std::optional<transfer_id> next_outgoing_id{};
    std::optional<delivery_number> next_delivery_id{};
    /// Transfer frames that may wait here. Unset: 2,048, which is narrowed on brokers that would
    /// otherwise delay other messages and answers.
    std::optional<std::uint32_t> incoming_window{};
    std::uint32_t handle_max = 1023;  ///< highest handle; each link has one, from 0
    /// Octets of deliveries that you have not taken yet. Beyond, the window shuts.
    std::size_t buffered_bytes_max = 8u << 20;
    /// Of a server: requests for links that the peer has taken back and whose handler has not run;
    /// one more ends the session, amqp:resource-limit-exceeded. docs/reference/bounds.md
    std::uint32_t events_max = 64;
    /// What to do about a peer whose flow is wrong.
    engine::flow_policy policy = engine::flow_policy::tolerant;
    milliseconds timeout{0};  ///< of calls on it that expect an answer; 0: the connection's
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};
};

/// A source or target. [3.5.3, 3.5.4]
struct terminus {
    std::string address{};  ///< empty: none (the anonymous target), or the peer's choice if dynamic
    bool dynamic = false;
    terminus_durability durable = terminus_durability::none;
    std::string expiry_policy = "session-end";
    std::uint32_t timeout = 0;  ///< seconds
    std::vector<std::string> capabilities{};
    encoded_map dynamic_node_properties{};
    // sources only
    std::string distribution_mode{};  ///< "move", "copy" or empty
    /// A receiver whose peer leaves one of its filters out of the attach,
    /// and so does not apply it [3.5.8], does not open: error::precondition_failed, naming it.
    encoded_map filter{};
    bytes default_outcome{};              ///< encoded, or empty
    std::vector<std::string> outcomes{};  ///< "amqp:accepted:list"...; a sender's default: all four
};

/// An address that says whether it names a queue or a topic. A broker that creates addresses on
/// demand makes a plain one a queue, so a new topic needs topic_address().
struct typed_address {
    enum class kind : std::uint8_t { queue, topic };
    typed_address(kind k, std::string n) : type{k}, name{std::move(n)} {}

    /// Adds the terminus capability that requests this kind of node.
    void apply_to(terminus& t) const
    {
        t.capabilities.emplace_back(type == kind::queue ? "queue" : "topic");
    }

    kind type;
    std::string name;
};

/// For open_sender() and open_receiver(): `connection.open_sender(queue_address("orders"))`.
inline typed_address queue_address(std::string name)
{
    return {typed_address::kind::queue, std::move(name)};
}
inline typed_address topic_address(std::string name)
{
    return {typed_address::kind::topic, std::move(name)};
}

/// Settings of a sender.
struct sender_options {
    std::string name{};  ///< empty: one that no other link of this container has
    sender_settle_mode snd_settle_mode = sender_settle_mode::mixed;
    receiver_settle_mode rcv_settle_mode = receiver_settle_mode::first;
    /// In bytes, as the attach states it. 0: no limit.
    std::uint64_t max_message_size = 0;
    milliseconds timeout{0};  ///< of calls on it that expect an answer; 0: the session's
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};
    /// Attaches at once after a reconnect, so that the steps of connection::on_reconnect() can use
    /// it. Other links wait for those steps.
    bool attach_first = false;
    terminus source{};
    terminus target{};       ///< its address is set by open_sender(address)
    bytes encoded_target{};  ///< instead of `target`: a coordinator, say
    /// Sends without an outcome; one more is error::queue_full.
    std::uint32_t outstanding_max = 1u << 20;
    /// Unset: messages are sent durable, so that the broker stores them on disk. Exempt are those
    /// whose header says `durable = false`, presettled ones, other message formats, and the
    /// messages of a requester or responder. True: every message is durable, and another message
    /// format is refused. False: each message goes out as it is.
    std::optional<bool> durable{};
    /// A send fails unless the peer accepts it. If false, the call returns the peer's outcome.
    bool require_accepted = true;
    /// Once sends without an outcome hold this many bytes, an asynchronous send fails with
    /// error::queue_full; sender::wait_for_room() waits instead. Blocking sends are never refused
    /// for it. 0: half of the process's memory limit.
    std::size_t outstanding_bytes_max = 0;
    /// Sends a body that is a string as a data section with the same bytes, which an AMQP 0-9-1
    /// consumer on RabbitMQ reads as it is. Streams and other message formats are refused.
    bool text_as_data = false;
};

/// Whether adaptive prefetch releases messages that the application will not reach soon, so that
/// other receivers get them. See docs/guides/tuning.md.
enum class surplus_release : std::uint8_t {
    automatic,  ///< only a consumer, and only on a broker where no kind of queue loses them
    never,
    in_order,  ///< only if the broker delivers them again in their order
    any_order,
};

/// Settings of a receiver.
struct receiver_options {
    std::string name{};  ///< empty: one that no other link of this container has
    sender_settle_mode snd_settle_mode = sender_settle_mode::mixed;
    receiver_settle_mode rcv_settle_mode = receiver_settle_mode::first;
    /// In bytes; a larger incoming message detaches the link. 0: 1 GiB, or a quarter of the
    /// process's memory limit if that is less; no limit for a streamed receiver.
    std::uint64_t max_message_size = 0;
    milliseconds timeout{0};  ///< of calls on it that expect an answer; 0: the session's
    std::vector<std::string> offered_capabilities{};
    std::vector<std::string> desired_capabilities{};
    encoded_map properties{};
    /// Attaches at once after a reconnect, so that the steps of connection::on_reconnect() can use
    /// it. Other links wait for those steps.
    bool attach_first = false;
    terminus source{};  ///< its address is set by open_receiver(address)
    terminus target{};
    bytes encoded_target{};  ///< instead of `target`: a coordinator, say
    /// Prefetch: the maximum of unsettled deliveries plus outstanding credit. 0 selects manual
    /// credit, which you grant with receiver::add_credit(). At most 2^31 - 1; more is lowered.
    /// Unset: 100. On RabbitMQ 4, which counts a prefetched message towards its delivery limit, it
    /// then starts at 1, and grows with each message that you take.
    std::optional<std::uint32_t> credit_window{};
    /// Deliveries that are made ready ahead of receive(), not 0. Others wait in the session.
    std::uint32_t inbox_max = 1024;
    std::size_t inbox_bytes_max = 1u << 20;  ///< octets of those; a single one may have more
    bool streamed = false;  ///< deliveries come at their first frame and are read in parts
    /// Octets of a streamed delivery that wait to be read. Beyond, its frames wait in the session.
    std::size_t stream_buffer_max = 1u << 20;
    /// An unsettled delivery that an exception destroys is handed out again after a pause,
    /// which starts at 10 ms and doubles with each of its failures up to this value. It returns to
    /// the peer as failed instead if the receiver is streamed, belongs to a listener, or reads
    /// from Service Bus. At 1,024 kept messages or `prefetch_bytes_max`, it requests no more.
    milliseconds failure_backoff_max{5'000};
    /// For a source that is a log: the message annotation that holds each message's ascending
    /// position. After a reconnect, messages that were already settled are not delivered again.
    /// Streams on RabbitMQ are recognised without it.
    std::string position_annotation{};
    /// May change the source before each attach but the first, for example to set an offset.
    /// Called on the I/O thread, so it must not block; an exception ends the link.
    std::function<void(terminus& source, reattach_info const&)> before_reattach{};
    /// Sizes the prefetch from the round trip and your rate, instead of `credit_window`. Deliveries
    /// that you hold do not count. Granting credit yourself turns it off. Not with `streamed`.
    bool adaptive_prefetch = false;
    std::uint32_t prefetch_max = 65'536;         ///< of adaptive prefetch, in messages; not 0
    std::size_t prefetch_bytes_max = 64u << 20;  ///< the same in bytes; one message may exceed it
    /// Adaptive prefetch requests no more than this many messages in all. 0: no limit.
    std::uint64_t prefetch_total = 0;
    surplus_release release_surplus = surplus_release::automatic;
    /// On Broker-J, a drain ends when it has used the session window up, which bounds the memory
    /// that it takes. Messages may be left then, so repeat the drain until it brings none.
    bool drain_within_window = false;
};

/// Settings of one send.
struct send_options {
    bool settled = false;  ///< pre-settled: completes when its octets are written, with no outcome
    std::uint32_t message_format = 0;
    /// The delivery-tag, at most 32 octets; empty: one is made. One of yours has to differ from
    /// those of the link's other unsettled deliveries, which is not checked. [2.6.12]
    bytes tag{};
    bytes state{};  ///< an encoded delivery state, such as a transactional-state
    /// From the moment there is credit until the outcome. 0: the link's.
    milliseconds timeout{0};
    /// Set by transaction::posting(), so that commit() waits for this send. Leave it alone.
    std::shared_ptr<detail::transaction_posts> posts{};
    /// A deadline for the whole call, including waits for credit and for a reconnect. It replaces
    /// the link's timeout. 0: none.
    milliseconds total_timeout{0};
};

}  // namespace sluice::client

namespace sluice::detail {
template <>
struct format_traits<client::sasl_choice> : by_enumerator {};
template <>
struct format_traits<client::audit_mode> : by_enumerator {};
template <>
struct format_traits<client::typed_address::kind> : by_enumerator {};
template <>
struct format_traits<client::surplus_release> : by_enumerator {};
}  // namespace sluice::detail

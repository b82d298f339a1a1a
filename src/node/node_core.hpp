// The node on its thread: queues by name, connections, links that are away, and the clock.
#pragma once

#include "io/deadline_queue.hpp"
#include "node/address_space.hpp"
#include "node/channels/channel_link.hpp"
#include "node/container_registry.hpp"
#include "node/node_link.hpp"
#include "node/peer_set.hpp"
#include "node/suspended.hpp"
#include "node/warning_log.hpp"

#include <sluice/node/node.hpp>

#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <future>
#include <map>
#include <mutex>

namespace sluice::node::detail {

class peer;
class transaction;

class node_core {
public:
    explicit node_core(node_options options);
    ~node_core();

    // ---- any thread

    result<std::uint16_t> listen(std::string const& host, std::uint16_t port, node_transport under,
                                 std::string* fault);
    std::error_code set_tls(net::tls_server_options const& options, std::string* fault);
    void stop() { stop(options_.stop_timeout); }
    void stop(milliseconds timeout);
    std::string url() const;
    node_stats stats();
    /// Runs `f(*this)` on the node's thread and waits. @returns `otherwise` once it has stopped
    template <class F, class T>
    T ask(F f, T otherwise);

    // ---- the node's thread

    node_options const& options() const noexcept { return options_; }
    bytes const& connection_properties() const noexcept { return properties_; }
    clock_time now() const noexcept { return io::read_clock(); }
    std::int64_t wall_clock() const noexcept;
    std::uint64_t next_id() noexcept { return ++last_id_; }

    memory_budget& memory() noexcept { return memory_; }
    /// The options of the latest successful set_tls().
    std::optional<net::tls_server_options> const& tls_options() const noexcept
    {
        return tls_options_;
    }
    void on_out_of_memory();
    /// Runs password checks and the user's callbacks.
    io::io_thread& callbacks() noexcept { return callbacks_; }
    /// Calls `to`, one of the options, on that thread.
    void report(std::function<void(std::string const&)> const& to, std::string_view text);
    /// Logs `text()` at a limited rate.
    template <class Text>
    void warn(warning subject, Text const& text) noexcept
    {
        try {
            if (warnings_.admit(subject, now()))
                report(options_.on_warning, text());
        } catch (std::bad_alloc const&) {  // The event is still counted in the statistics.
        }
    }
    /// Counts and logs a refusal. @param who may be null
    void on_refused(warning subject, std::string_view what, peer const* who,
                    amqp_error const& why) noexcept;
    void on_discarded(warning subject, destination const& from, std::uint64_t messages,
                      char const* why) noexcept;
    void on_unrouted(destination const& to) noexcept;
    /// Warns if `more` bytes would exceed stored_max.
    void warn_if_full(std::size_t more) noexcept;
    /// The last connection has gone after stop().
    void on_stopped();

    // queues
    address_space& addresses() noexcept { return addresses_; }
    void resume_later(queue& q);
    void advance_later(destination& d);
    /// Parses and checks a sender's message. @returns null if it is refused; `why` has the reason
    message_ptr make_message(bytes body, std::uint32_t format, std::uint64_t origin,
                             amqp_error& why) const;
    /// The other half of buffered_max remains for incomplete messages.
    bool can_wait(std::size_t size) const noexcept
    {
        return stats_.waiting == 0 || stats_.waiting_bytes + size <= memory_.buffered_max() / 2;
    }
    /// Early enough to leave room for the messages that are in flight.
    bool stops_waiting_senders() const noexcept
    {
        return stats_.waiting_bytes > memory_.buffered_max() / 8;
    }
    bool is_short_of_waiting_room() const noexcept
    {
        return stats_.waiting_bytes > memory_.buffered_max() / 4;
    }
    void begin_wait(std::size_t size) noexcept;
    void end_wait(std::size_t size) noexcept;
    /// If it is still unused after this turn.
    void erase_later(destination& d);
    /// What counts in stored_max.
    std::uint64_t stored_bytes() const noexcept
    {
        auto const values = channels_.hub().count().values;
        return memory_.message_bytes() + channels_.stored_bytes()
               + stored_overhead * (stats_.messages + values);
    }
    bool can_store(std::size_t more) const noexcept
    {
        return stored_bytes() + more <= memory_.stored_max() && !memory_.exhausted();
    }
    channel_service& channels() noexcept { return channels_; }
    void on_stored() noexcept { ++stats_.messages; }
    void on_dropped(std::uint64_t messages) noexcept { stats_.messages -= messages; }
    void on_durable_accepted() noexcept { ++stats_.durable_in_memory; }
    void on_dead_letter_refused(amqp_error const& why);
    void on_channel_value_kept(std::string_view channel, std::string_view queue);

    // transactions
    /// @returns its id; empty if there are too many, of this connection or of all
    bytes begin_transaction(peer& connection);
    /// Null if there is none of this connection, or it has timed out.
    transaction* find_transaction(bytes const& id, peer const& connection) noexcept;
    /// Rolled back unless it was committed.
    void end_transaction(bytes const& id);

    // connections and links
    peer_set& peers() noexcept { return *peers_; }
    void run_later(peer& p);
    void remove(peer& p);
    container_registry& containers() noexcept { return containers_; }
    void remember(node_link& l);
    void forget(node_link& l);
    /// Ends the link that has this name now, for another of its container wants it. [2.6.1]
    void steal(link_key const& key);
    suspended_links& detached_links() noexcept { return away_; }
    void suspend(std::shared_ptr<suspended> s);
    std::shared_ptr<suspended> take_suspended(link_key const& key) { return away_.take(key); }
    void on_session_ended(engine::session const& s) { away_.on_session_ended(&s, now()); }
    void on_connection_closed(peer const& p) { away_.on_connection_closed(&p, now()); }
    // users
    std::string const& users_file() const noexcept { return options_.users_file; }
    std::shared_ptr<net::sasl_users const> const& users() const noexcept { return users_; }
    void set_users(std::shared_ptr<net::sasl_users const> users);

    void count_link(int change) noexcept { stats_.links += static_cast<std::uint64_t>(change); }
    void count_received() noexcept { ++stats_.received; }
    void count_delivered() noexcept { ++stats_.delivered; }
    void count_accepted() noexcept { ++stats_.accepted; }
    void count_released() noexcept { ++stats_.released; }
    void count_rejected() noexcept { ++stats_.rejected; }
    void count_failed_handshake() noexcept { ++stats_.connections_refused; }
    void count_purged(std::uint64_t n) noexcept { stats_.dropped += n; }
    void count_dead_lettered() noexcept { ++stats_.dead_lettered; }
    void count_expired(std::uint64_t n) noexcept { stats_.expired += n; }

private:
    void report_suppressed(clock_time time);
    void run_due();
    void schedule();
    bool admits_anybody(node_transport under) const;
    void arm_timer();
    void on_timer();
    void expire_transactions(clock_time time);
    void publish() noexcept;

    node_options options_;
    memory_budget memory_;
    bytes properties_;
    std::shared_ptr<io::io_thread> io_;
    io::io_thread callbacks_;
    std::shared_ptr<net::sasl_users const> users_;
    std::mutex stop_mutex_;
    bool stopped_ = false;  // guarded by it
    mutable std::mutex stats_mutex_;
    node_stats published_;  // guarded by it
    std::string url_;       // guarded by it

    // the node's thread
    boost::asio::steady_timer timer_;
    std::optional<net::tls_server_options> tls_options_{options_.tls};
    io::work_limit reports_{io::acceptor::reports_max};
    channel_service channels_{*this};  // outlives the connections
    std::shared_ptr<peer_set> const peers_ = std::make_shared<peer_set>(*this, io_);
    container_registry containers_;
    address_space addresses_{*this};
    std::map<link_key, node_link*> links_;
    suspended_links away_;
    std::map<bytes, std::unique_ptr<transaction>> transactions_;
    std::vector<std::shared_ptr<peer>> due_peers_;
    std::vector<std::shared_ptr<queue>> due_queues_;
    std::vector<std::shared_ptr<destination>> due_lines_;
    std::vector<std::shared_ptr<destination>> unused_;
    bool scheduled_ = false;
    bool stats_final_ = false;
    std::promise<void> stop_done_;
    std::uint64_t last_id_ = 0;
    warning_log warnings_;
    node_stats stats_;
};

template <class F, class T>
T node_core::ask(F f, T otherwise)
{
    std::promise<T> answer;
    auto future = answer.get_future();
    {
        std::lock_guard const lock{stop_mutex_};  // so that what is posted runs
        if (stopped_)
            return otherwise;
        // The handler owns the promise: this call may return before set_value() does.
        boost::asio::post(io_->context(), [this, &f, answer = std::move(answer)]() mutable {
            try {
                answer.set_value(f(*this));
            } catch (std::bad_alloc const&) {
                answer.set_exception(std::current_exception());
            }
        });
    }
    return future.get();
}

}  // namespace sluice::node::detail

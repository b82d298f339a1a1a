// One primary server: scripts, replica confirmations and notifications.
#pragma once

#include "redis/layout.hpp"
#include "redis/pipeline.hpp"

#include <map>

namespace sluice::redis::detail {

/// The keys and arguments of a script. Views must stay valid until the script's reply arrives.
struct script_call {
    script const* code = nullptr;
    std::vector<std::string_view> keys{};
    std::vector<std::string_view> arguments{};
    std::deque<std::string> owned{};
    bool asking = false;  ///< follows an ASK redirection

    void add_copy(std::string argument)
    {
        arguments.emplace_back(owned.emplace_back(std::move(argument)));
    }
    void add_keys(channel_keys const& of);
};

/// Uses two connections for any number of channels: one for commands and one for notifications. If
/// either fails, the whole object has failed and the router replaces it.
class primary : public std::enable_shared_from_this<primary> {
public:
    using fault_handler = std::function<void(fault const&)>;
    /// Receives each message, and an empty one when the subscription is lost.
    using listener = std::function<void(std::string_view)>;

    primary(context_ptr shared, endpoint const& where);
    void start();
    void close(fault const& why);

    /// Replies come in order, so id() is known once this has succeeded.
    void ping(reply_handler done);
    void run(std::shared_ptr<script_call const> call, reply_handler done);
    /// Waits until the replicas have everything that this connection has written. Reports
    /// error::outcome_unknown after a timeout; after any other fault the write must be repeated.
    void confirm(fault_handler done);
    /// Set if the server did not allow the latest WAIT.
    fault const& wait_refusal() const noexcept { return wait_refusal_; }
    /// Whether confirm() is known to have nothing to wait for.
    bool is_unreplicated() const noexcept;

    void subscribe(std::string const& topic, listener on_message, reply_handler done);
    void unsubscribe(std::string const& topic);
    /// Calls `done` after all notifications that the server has published so far.
    void flush_notifications(reply_handler done) { subscriber_->send({"PING"}, std::move(done)); }

    endpoint const& where() const noexcept { return commands_->where(); }
    /// Differs between servers, and after a restart.
    std::string const& id() const noexcept { return id_; }
    bool failed_before(clock::time_point when) const noexcept { return failed_at_ < when; }

private:
    void evaluate(std::shared_ptr<script_call const> call, bool by_digest, reply_handler done);
    void on_server_info(reply const& r);
    void on_replication_info(std::string_view info);
    unsigned replicas_needed() const noexcept;
    void confirm_next();
    void wait_for_replicas();
    void on_waited(reply const& r, unsigned needed);
    void end_confirmation(fault const& why);

    context_ptr const context_;
    std::shared_ptr<pipeline> const commands_;
    std::shared_ptr<pipeline> const subscriber_;
    std::map<std::string, listener, std::less<>> listeners_;
    std::string id_;
    clock::time_point failed_at_ = clock::time_point::max();

    unsigned replicas_online_ = 0;
    clock::time_point counted_at_{};
    clock::time_point suspect_until_{};
    boost::asio::steady_timer suspicion_;
    std::vector<fault_handler> unconfirmed_;  // for the next WAIT
    std::vector<fault_handler> confirming_;
    milliseconds waited_{0};  // for confirming_
    fault wait_refusal_;
};

}  // namespace sluice::redis::detail

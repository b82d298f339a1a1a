// The client's side of the SASL exchange. [5.3]
#pragma once

#include "client/driver/connection/connection_handle.hpp"
#include "client/driver/connection/dialer.hpp"
#include "client/driver/container_core.hpp"
#include "client/state/login_choice.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/net/byte_stream.hpp>
#include <sluice/net/sasl.hpp>

#include <atomic>
#include <mutex>

namespace sluice::client::detail {

/// Holds a connection's credentials and logs in with them on each attempt.
class login {
public:
    login(connection_handle& owner, connection_options const& options,
          container_core const& container);

    /// Any thread. They are used from the next exchange on.
    void set_credentials(std::string user, std::string password);
    /// Any thread. Whether the peer has offered the mechanism of Azure's messaging services.
    bool has_seen_azure() const noexcept { return has_seen_azure_; }

    // ---- strand

    /// A new attempt has a stream. `engine` and `host` are used until stop().
    void reset(engine::connection& engine, dialer const& host,
               net::stream_security const& security);
    /// Discards the result of a token callback or a hash that is still being computed.
    void stop() noexcept { ++round_; }
    void on_mechanisms();
    void on_challenge();
    void on_success();
    std::string describe_refusal(std::error_code code) const;
    /// The mechanism of an exchange that has no outcome yet, or empty.
    std::string mechanism() const;
    /// A clause for an error text if the latest exchange carried a line break; otherwise empty.
    std::string line_break_remark() const { return line_break_.empty() ? "" : "; " + line_break_; }
    /// Whether the next exchange would use other credentials than the last one did.
    bool has_new_credentials() const;
    bool has_sent_token() const noexcept { return has_sent_token_; }

private:
    void fetch_token();
    void start(std::string const& secret);
    void warn(std::string const& text) const;
    void respond(result<bytes> response);
    /// Runs `work` on `executor`, and `then` on the strand if this exchange is still in progress.
    template <class Work, class Then>
    void offload(boost::asio::any_io_executor const& executor, Work work, Then then);

    connection_handle& owner_;
    connection_options const& options_;
    container_core const& container_;
    engine::connection* engine_ = nullptr;
    dialer const* host_ = nullptr;
    mutable std::mutex mutex_;
    login_credentials next_;  // guarded
    login_credentials used_;
    std::optional<login_credentials> accepted_;  // at the last successful login
    login_choice choice_;
    std::shared_ptr<net::sasl_client> exchange_;
    std::string line_break_;  // see name_line_break()
    std::uint64_t round_ = 0;
    net::stream_security transport_;
    bool has_sent_token_ = false;  // in this attempt
    std::atomic<bool> has_seen_azure_{false};
};

}  // namespace sluice::client::detail

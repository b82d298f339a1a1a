// The server's side of one connection's login. [5.3]
#pragma once

#include "io/clock_time.hpp"
#include "io/work_limit.hpp"

#include <sluice/engine/connection.hpp>
#include <sluice/net/byte_stream.hpp>
#include <sluice/net/sasl_server.hpp>

namespace sluice::io {

/// Strand only.
class sasl_acceptor {
public:
    using answer = net::sasl_server::answer;
    /// Hashes a password or calls the user's code, so it must not run on an I/O thread.
    using slow_check = std::function<answer()>;

    /// @param who `users` and `check_password`; `plain` allows PLAIN on an unprotected stream
    sasl_acceptor(net::sasl_server_options who, net::stream_security const& security);

    /// Makes `options` those of a server that waits `time_left` for the peer's open.
    void configure(engine::connection_options& options, clock_time time_left) const;
    std::vector<std::string> mechanisms() const { return net::sasl_offer(options_); }

    /// Handles sasl_init or sasl_response. Beyond `checks`, a slow login fails with sys-temp.
    /// @returns empty if it has responded, or else a check whose result goes to respond()
    slow_check on_event(engine::connection& engine, engine::event_kind kind, work_limit& checks);
    void respond(engine::connection& engine, answer const& result);
    /// Empty before the login has succeeded, and for an anonymous peer.
    std::string const& user() const noexcept { return user_; }

private:
    net::sasl_server_options options_;
    std::shared_ptr<net::sasl_server> exchange_;
    std::string user_;
};

}  // namespace sluice::io

// What `send`, `recv` and `bench` have in common: whom they talk to, and as whom.
#pragma once

#include <sluice/client/client.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace CLI {  // NOLINT(readability-identifier-naming): theirs
class App;
class Option;
}  // namespace CLI

namespace sluice::tools {

/// Adds --wait-for-broker.
void add_wait_flag(CLI::App& app, bool& waits);

/// As it stands on the command line.
struct peer_options {
    std::string url;
    std::string address;  ///< instead of the URL's path
    std::string user;
    std::string password;
    std::string sasl;
    std::vector<std::string> mechanisms;
    bool allow_plain_unencrypted = false;
    net::tls_client_options tls;
    bool tls_insecure = false;
    std::string container_id;
    std::string link_name;
    bool trace = false;
    std::vector<std::string> capabilities;  ///< of the source or target
    std::string vhost;
    bool reconnect = false;
    bool waits_for_broker = false;
    std::vector<std::string> failover;  ///< further hosts
    bool advertised_hosts = false;
    std::uint32_t frame_size = 65'536;  ///< the largest incoming frame, unless the URL sets it
    std::string option_prefix = "--";   ///< of the connection options, for error texts
    std::string variable_prefix = "SLUICE_";  ///< of the variables that hold passwords

    void add_to(CLI::App& app);
    /// For one of two peers: adds options such as --to-user, which reads SLUICE_TO_PASSWORD.
    void add_as_end_to(CLI::App& app, std::string const& end, std::string const& group);
    /// For a subcommand that has --reconnect.
    void add_failover_to(CLI::App& app, std::string const& group);
    CLI::Option* add_capability_to(CLI::App& app);
    /// What to send to or receive from: --address, else the path of the URL.
    /// @throws std::invalid_argument with what is wrong with the URL, or if there is neither
    std::string target() const;
    /// `target` as this broker needs it: RabbitMQ 4 has a leading '/' and percent-encoding.
    /// There a plain name is that of an existing queue.
    std::string address_for(client::remote_open const& broker, std::string const& target) const;
    /// As address_for(). On the embedded broker, "queues/NAME" in a URL also gets a leading '/',
    /// unless a queue has exactly that name.
    std::string address_on(client::connection const& on, std::string const& target) const;
    /// --vhost, else the URL's; empty if there is none.
    std::string virtual_host() const;
    /// @throws std::invalid_argument if --address overrides a path, which may be a virtual host
    void refuse_ignored_path() const;
    /// The path of the URL as typed, without its first '/'. Empty unless it is the address.
    std::string raw_path() const;
    /// The path of the URL. @throws std::invalid_argument with what is wrong with the URL
    std::string path() const;
    /// The URL to connect to. It has no path, except that of a WebSocket.
    /// @throws as refuse_ignored_path()
    std::string endpoint() const;
    /// @throws std::invalid_argument for a TLS or SASL option that would have no effect
    client::connection_options connection() const;
    /// Turns the trace on if asked to, which has to come before the first thread.
    /// @param reports_sends the command says itself when its sends wait for the broker, or fail
    std::unique_ptr<client::container> container(bool reports_sends = false) const;
    /// Connects to endpoint() with connection(). @param timeout 0: the default
    /// @throws std::exception that names the cause
    client::connection connect(client::container& in, client::milliseconds timeout = {}) const;
    /// With `waits_for_broker`, returns when the broker has accepted a trial connection. Call it
    /// after container().
    /// @param timeout in seconds from `began`
    /// @throws std::exception that names the cause
    void await_broker(std::optional<double> timeout, std::chrono::steady_clock::time_point began =
                                                         std::chrono::steady_clock::now()) const;

private:
    void add_connection_options(CLI::App& app, std::string const& group);
};

/// Artemis does not say in its attach that an address is a topic, but refuses to browse one as a
/// queue. False on other brokers.
bool is_unnamed_topic(client::connection const& on, std::string const& address);

}  // namespace sluice::tools

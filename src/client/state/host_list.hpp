// The hosts that a connection may use, and which of them is next.
#pragma once

#include "client/state/io_names.hpp"

#include <sluice/client/error.hpp>
#include <sluice/codec/value.hpp>
#include <sluice/net/url.hpp>

#include <functional>
#include <vector>

namespace sluice::client::detail {

/// The user's URLs, followed by those that the peer has advertised. Nothing that a peer says leads
/// from a host with TLS to one without.
class host_list {
public:
    static constexpr std::size_t advertised_max = 32;

    struct host {
        net::url url;
        std::string hostname{};  ///< for the open frame, if the peer has named one
    };

    /// @pre `listed` is not empty
    explicit host_list(std::vector<net::url> listed);

    host const& current() const noexcept { return detour_ ? *detour_ : hosts_[index_]; }
    std::size_t size() const noexcept { return hosts_.size(); }
    void advance() noexcept;
    /// Advances to a host with another name or port. @returns false if there is none
    bool leave();
    /// Makes `to` the current host if it is in the list or `allowed` agrees.
    bool redirect(redirection const& to, std::function<bool(redirection const&)> const& allowed);
    /// Replaces the advertised hosts, except the one in use, with an open's `failover-server-list`.
    void learn(value_map const& properties);

private:
    std::optional<host> at(std::string const& name, std::uint16_t port) const;
    std::optional<std::size_t> find(net::url const& url) const;

    /// The user's hosts, and then the advertised ones, which learn() replaces.
    std::vector<host> hosts_;
    /// How many of hosts_ the user has listed.
    std::size_t listed_;
    /// The place in hosts_ of the current host, or of the one from which a redirect led away.
    std::size_t index_ = 0;
    /// The current host after a redirect, until advance().
    std::optional<host> detour_;
};

/// Limits how often links that work lose their connection for one that is refused. Every other host
/// is tried at once. After that the stay on a host doubles with each round.
class move_pacing {
public:
    static constexpr clock_time stay_min{5'000};
    static constexpr clock_time stay_max{300'000};

    /// Counts a move if it is allowed.
    bool try_move(std::size_t hosts, clock_time now);

private:
    /// How many moves this search has made. A search ends after twice stay_max without a move.
    std::size_t moves_ = 0;
    /// When the latest move was made.
    clock_time moved_at_{0};
};

}  // namespace sluice::client::detail

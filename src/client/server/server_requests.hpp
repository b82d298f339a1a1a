// What a peer has asked for and nobody has answered yet.
#pragma once

#include "client/driver/connection_core.hpp"

#include <sluice/client/listener.hpp>

namespace sluice::client::detail {

class accepted_connection;

/// Requests that the peer has taken back before their handler ran, and that wait for it all the
/// same: what a peer can make grow that asks and takes back in a loop. Those that are not taken
/// back are bounded by handle-max and channel-max.
using withdrawn_count = std::shared_ptr<std::atomic<std::uint32_t>>;

/// Kept by the user's request objects. When the last of them goes without an answer, it is a no.
struct peer_asked {
    explicit peer_asked(accepted_connection& from);
    virtual ~peer_asked() = default;
    /// Strand: the peer has taken it back.
    void withdraw() noexcept;
    /// Before the handler runs. @returns false if there is nothing to ask any more
    bool hand_over() noexcept;
    /// @returns true for the first answer
    bool take() noexcept { return !answered.exchange(true); }
    /// Runs `f(server)` on the strand, or `otherwise` if the connection has ended.
    void on_strand(std::function<void(accepted_connection&)> f,
                   std::function<void()> otherwise = {}) const;

    accepted_connection& server;  // owned by `connection`
    std::shared_ptr<connection_core> connection;
    std::atomic<bool> answered{false};
    withdrawn_count withdrawn;

private:
    enum class place : std::uint8_t { waits, handed_over, withdrawn };
    std::atomic<place> place_{place::waits};
};

/// Whether the target is a transaction coordinator. [4.5.1]
bool is_to_coordinator(attach const& a);

inline amqp_error nobody_answered()
{
    return {.condition = condition::not_allowed,
            .description = "the server neither accepted nor refused the request",
            .info = {}};
}

struct connection_asked final : peer_asked {
    connection_asked(accepted_connection& from, sluice::open const& remote);
    ~connection_asked() override;

    std::string container_id;
    std::string hostname;
    std::string user;
    std::string peer;
    std::vector<std::string> desired_capabilities;
    bytes properties;
};

struct session_asked final : peer_asked {
    session_asked(accepted_connection& from, engine::session& s) : peer_asked{from}, what{&s} {}
    ~session_asked() override;

    engine::session* const what;  // strand; valid while the admission lists this request
};

struct link_asked final : peer_asked {
    link_asked(accepted_connection& from, engine::link& l);
    ~link_asked() override;

    std::shared_ptr<session_core> session;
    std::string name;
    std::string user;
    bool peer_sends = false;
    bool to_coordinator = false;
    terminus source;
    terminus target;
    std::string dynamic_address;  // generated if the peer asks for a dynamic node [3.5.3]
    bytes encoded_target;
    sender_settle_mode snd_settle_mode{};
    receiver_settle_mode rcv_settle_mode{};
    std::uint64_t max_message_size = 0;
    bytes properties;

    engine::link* const what;  // strand; valid while the admission lists this request
};

}  // namespace sluice::client::detail

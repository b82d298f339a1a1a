// The server's half of a connection: the peer's login, and its requests for sessions and links.
#pragma once

#include "client/server/buffer_watch.hpp"
#include "client/server/server_requests.hpp"

#include <sluice/net/sasl_server.hpp>

#include <map>

namespace sluice::client::detail {

/// Passes each request to the listener's handlers once, and applies their decisions.
class admission {
public:
    admission(connection_core& owner, std::shared_ptr<listener_core> listener);

    // ---- any thread

    /// The handle that the application has on the connection, or null.
    std::shared_ptr<connection_core> user_handle() const;
    listener_core const& listener() const noexcept { return *listener_; }
    buffer_watch& buffers() noexcept { return buffers_; }

    // ---- strand

    /// @param spent of the time allowed until the peer's open
    void start(std::unique_ptr<net::byte_stream> stream, clock_time spent);
    void on_request(engine::event const& e);
    void on_gone(engine::session& s);
    void on_gone(engine::link& l) noexcept;
    void on_closed();

    void accept_connection(std::shared_ptr<connection_core> const& user);
    void refuse_connection(amqp_error why);
    void accept_session(session_asked& asked, std::shared_ptr<session_core> made);
    void refuse_session(session_asked& asked, amqp_error why);
    void accept_link(link_asked& asked, std::shared_ptr<link_core> made);
    void refuse_link(link_asked& asked, amqp_error why);
    /// Refuses the requests that the application dropped without a decision.
    void refuse_forgotten();

    /// No send is in flight.
    bool at_rest();

private:
    template <class Asked>
    struct entry {
        std::weak_ptr<Asked> asked{};
        bool answered = false;
        withdrawn_count withdrawn{};  // of a session: its links
    };

    net::sasl_server_options sasl_options() const;
    void on_sasl_of_peer(bool first);
    void on_sasl_answer(net::sasl_server::answer const& said);
    void ask_for_connection();
    void ask_for_sessions();
    void ask_for_session(engine::session& s);
    void ask_for_links(engine::session& s);
    void ask_for_link(engine::link& l);

    connection_core& owner_;
    std::shared_ptr<listener_core> listener_;
    net::stream_security security_;
    std::shared_ptr<net::sasl_server> sasl_;  // during the exchange
    std::string user_;                        // its result
    std::weak_ptr<connection_core> user_pointer_;
    bool accepted_ = false;
    std::map<engine::session*, entry<session_asked>> sessions_;
    std::map<engine::link*, entry<link_asked>> links_;
    withdrawn_count withdrawn_ = std::make_shared<std::atomic<std::uint32_t>>(0);  // sessions
    buffer_watch buffers_;
};

}  // namespace sluice::client::detail

// Joins a connection to its listener: login, buffer limits, and the application's handlers.
#pragma once

#include "client/driver/connection/server_role.hpp"
#include "client/server/admission.hpp"
#include "client/server/listener_core.hpp"
#include "io/sasl_acceptor.hpp"

namespace sluice::client::detail {

/// Owned by its connection. Strand only, unless stated otherwise.
class accepted_connection final : public server_role, private admission::decider {
public:
    accepted_connection(connection_core& owner, std::shared_ptr<listener_core> listener);

    /// The handle that the application has on the connection, or null. Any thread.
    std::shared_ptr<connection_core> user_handle() const { return user_pointer_.lock(); }
    std::shared_ptr<connection_core> connection() const { return owner_.shared_from_this(); }

    /// @param time_left for the peer's open
    void start(std::unique_ptr<net::byte_stream> stream, clock_time time_left);
    void accept(std::shared_ptr<connection_core> const& user);
    void refuse(amqp_error why);
    admission& requests() noexcept { return requests_; }

private:
    bool on_event(engine::event const& e) override;
    void on_turn_end() override;
    bool on_guest_turn_end() override;
    void on_closed() override;
    std::uint32_t window_max() const noexcept override;
    std::atomic<std::size_t>& detached_bytes() noexcept override { return detached_bytes_; }
    std::shared_ptr<peer_asked> ask(engine::session& s, withdrawn_count withdrawn) override;
    std::shared_ptr<peer_asked> ask(engine::link& l, withdrawn_count withdrawn) override;

    void on_sasl(engine::event_kind kind);
    void on_open();
    std::size_t untaken_bytes() const;
    bool has_messages_to_take(std::size_t untaken);
    void hold_input(bool held);
    void close_for_buffers(std::size_t held, std::size_t limit, char const* where);

    connection_core& owner_;
    std::shared_ptr<listener_core> const listener_;
    std::unique_ptr<sasl_acceptor> login_;  // until the peer's open
    std::string user_;
    std::weak_ptr<connection_core> user_pointer_;
    bool accepted_ = false;
    admission requests_;
    buffer_watch buffers_;
    std::atomic<std::size_t> detached_bytes_{0};
    bool input_held_ = false;
    timer next_check_{[] {}};  // causes a turn, because taking a message does not
};

}  // namespace sluice::client::detail

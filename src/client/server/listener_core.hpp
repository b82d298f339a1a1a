// A listener on its I/O thread: the socket, its connections, and their common limits.
#pragma once

#include "client/driver/connection_core.hpp"
#include "io/acceptor.hpp"
#include "io/buffer_watch.hpp"
#include "io/work_limit.hpp"

#include <sluice/client/listener.hpp>

#include <unordered_set>

namespace sluice::client::detail {

class listener_core final : public io::acceptor {
public:
    listener_core(std::shared_ptr<container_core> container, listener_options options,
                  server_handlers handlers);
    ~listener_core();

    // ---- any thread

    /// @returns error::resolve_failed, error::listen_failed, error::tls_setup_failed,
    ///     error::invalid_argument if clients of other machines would get in unchecked
    std::error_code open(std::string const& host, std::uint16_t port, std::string& fault);
    using io::acceptor::io;
    container_core& container() const noexcept { return *container_; }
    std::uint16_t port() const noexcept { return socket_->port(); }
    std::string address() const { return socket_->address(); }
    std::size_t connections() const noexcept override
    {
        return count_.load(std::memory_order_relaxed);
    }
    void close();
    /// @returns error::tls_setup_failed
    std::error_code reload_tls(net::tls_server_options const& options, std::string* fault);
    void start_stop(amqp_error why, reply_ptr<> r);
    std::shared_ptr<completion_queue> const& completions() const noexcept { return completions_; }
    void abandon(std::shared_ptr<listener_core> self);

    listener_options const& options() const noexcept { return options_; }
    server_handlers const& handlers() const noexcept { return handlers_; }

    // ---- the I/O thread

    void on_ended(connection_core& c);
    buffer_account& buffers() noexcept { return buffers_; }
    work_limit& password_checks() noexcept { return password_checks_; }

private:
    std::shared_ptr<listener_core> self() { return {shared_from_this(), this}; }

    void on_connection(std::unique_ptr<net::byte_stream> stream, clock_time time_left) override;
    void on_handshake_failed(std::string const& text) override;
    void on_cannot_accept(std::string const& text) override;
    void on_out_of_memory() override;
    bool at_rest() override;
    void close_connections() override;
    void drop_connections() override;
    void on_stopped() override;

    std::shared_ptr<container_core> container_;
    std::shared_ptr<completion_queue> completions_;
    listener_options options_;
    server_handlers handlers_;
    std::shared_ptr<net::tcp_listener> socket_;
    std::atomic<std::size_t> count_{0};

    // the I/O thread
    std::unordered_set<std::shared_ptr<connection_core>> connections_;
    buffer_account buffers_;
    work_limit password_checks_{options_.password_checks_max};
    work_limit reports_{reports_max};
    std::vector<reply_ptr<>> stoppers_;
    amqp_error why_;
};

}  // namespace sluice::client::detail

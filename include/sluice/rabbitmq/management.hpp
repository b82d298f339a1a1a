// Declares and deletes queues, exchanges and bindings over AMQP 1.0.
#pragma once

#include <sluice/client/connection.hpp>
#include <sluice/client/detail/spawn.hpp>
#include <sluice/client/requester.hpp>
#include <sluice/export.hpp>
#include <sluice/rabbitmq/topology.hpp>

#include <variant>

namespace sluice::rabbitmq {

struct management_options {
    std::chrono::milliseconds timeout{0};  ///< of each request; 0: the connection's
    /// After a reconnect, declares again what this object declared and did not delete, before
    /// other links are attached. An auto-delete queue counts as deleted once its last receiver on
    /// the connection has ended.
    bool restore_topology = true;
    /// Declarations kept for that; one more fails with error::resource_limit_exceeded.
    std::size_t declarations_max = 10'000;
};

/// A client of the broker's management node, on a session of its own. A handle; copies refer to the
/// same one. Keep one for as long as the topology should be restored. Thread-safe.
///
/// Blocking calls throw boost::system::system_error. Asynchronous calls can be cancelled, and
/// complete with `(std::exception_ptr, result)` so that the error includes the broker's reason.
///
/// | error | cause |
/// |---|---|
/// | error::invalid_argument | a name or argument that Sluice or the broker refuses |
/// | error::not_found | the queue does not exist |
/// | error::precondition_failed | it exists with other settings; the peer is not RabbitMQ 4 |
/// | error::rejected | any other refusal, such as a reserved name |
/// | error::session_ended_by_peer | a missing permission; the next call begins a new session |
/// | error::timed_out, error::operation_aborted | the request may still take effect |
/// | error::queue_full | 1,000 requests are waiting for replies |
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT management {
public:
    management() noexcept = default;
    bool valid() const noexcept { return state_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    static management open(client::connection const& on, management_options const& options = {});
    template <class Token = client::default_token>
    static auto async_open(client::connection const& on, management_options const& options = {},
                           Token&& token = {})
    {
        return client::detail::spawn(on.get_executor(), open_task(on, options),
                                     std::forward<Token>(token));
    }
    template <client::detail::token_in_place_of<management_options> Token>
    static auto async_open(client::connection const& on, Token&& token)
    {
        return async_open(on, management_options{}, std::forward<Token>(token));
    }

    /// Creates the queue, unless it exists with the same settings.
    queue_info declare_queue(queue q) const { return run({verb::declare, std::move(q)}); }
    template <class Token = client::default_token>
    auto async_declare_queue(queue q, Token&& token = {}) const
    {
        return start(query_task, {verb::declare, std::move(q)}, std::forward<Token>(token));
    }

    queue_info get_queue(std::string name) const
    {
        return run({verb::get, queue{std::move(name)}});
    }
    template <class Token = client::default_token>
    auto async_get_queue(std::string name, Token&& token = {}) const
    {
        return start(query_task, {verb::get, queue{std::move(name)}}, std::forward<Token>(token));
    }

    /// Deletes the messages that are ready for delivery. @returns their number
    std::uint64_t purge_queue(std::string name) const
    {
        return run({verb::purge, queue{std::move(name)}}).message_count;
    }
    template <class Token = client::default_token>
    auto async_purge_queue(std::string name, Token&& token = {}) const
    {
        return start(count_task, {verb::purge, queue{std::move(name)}}, std::forward<Token>(token));
    }

    /// Deletes the queue and its bindings, if it exists. @returns the number of messages it had
    std::uint64_t delete_queue(std::string name) const
    {
        return run({verb::remove, queue{std::move(name)}}).message_count;
    }
    template <class Token = client::default_token>
    auto async_delete_queue(std::string name, Token&& token = {}) const
    {
        return start(count_task, {verb::remove, queue{std::move(name)}},
                     std::forward<Token>(token));
    }

    /// Creates the exchange, unless it exists with the same settings.
    void declare_exchange(exchange e) const { run({verb::declare, std::move(e)}); }
    template <class Token = client::default_token>
    auto async_declare_exchange(exchange e, Token&& token = {}) const
    {
        return start(change_task, {verb::declare, std::move(e)}, std::forward<Token>(token));
    }

    /// Deletes the exchange and its bindings, if it exists.
    void delete_exchange(std::string name) const { run({verb::remove, exchange{std::move(name)}}); }
    template <class Token = client::default_token>
    auto async_delete_exchange(std::string name, Token&& token = {}) const
    {
        return start(change_task, {verb::remove, exchange{std::move(name)}},
                     std::forward<Token>(token));
    }

    void bind(binding b) const { run({verb::declare, std::move(b)}); }
    template <class Token = client::default_token>
    auto async_bind(binding b, Token&& token = {}) const
    {
        return start(change_task, {verb::declare, std::move(b)}, std::forward<Token>(token));
    }

    /// Removes the binding with this key and these arguments, if it exists.
    void unbind(binding b) const { run({verb::remove, std::move(b)}); }
    template <class Token = client::default_token>
    auto async_unbind(binding b, Token&& token = {}) const
    {
        return start(change_task, {verb::remove, std::move(b)}, std::forward<Token>(token));
    }

    /// Replaces the connection's OAuth 2.0 token; token_renewal does this on a schedule. The broker
    /// checks the token after it has replied, and closes the connection if it is invalid.
    /// @param timeout 0: management_options::timeout
    void set_token(std::string text, client::any_duration timeout = {}) const
    {
        run({verb::set_token, std::move(text), timeout});
    }
    template <class Token = client::default_token>
    auto async_set_token(std::string text, client::any_duration timeout = {},
                         Token&& token = {}) const
    {
        return start(change_task, {verb::set_token, std::move(text), timeout},
                     std::forward<Token>(token));
    }
    template <client::detail::token Token>
    auto async_set_token(std::string text, Token&& token) const
    {
        return async_set_token(std::move(text), client::any_duration{}, std::forward<Token>(token));
    }

    client::executor get_executor() const;

private:
    struct state;
    class restoration;

    enum class verb : std::uint8_t { declare, restore, get, purge, remove, set_token };
    struct request {
        verb what;
        std::variant<std::string, queue, exchange, binding> subject{};
        std::chrono::milliseconds timeout{0};
    };

    template <class T = void>
    using task = client::detail::composed<T>;

    management(client::connection const& on, management_options const& options);
    explicit management(std::shared_ptr<state> s) noexcept : state_{std::move(s)} {}

    static task<management> open_task(client::connection on, management_options options);
    static task<queue_info> query_task(management self, request r);
    static task<std::uint64_t> count_task(management self, request r);
    static task<> change_task(management self, request r);

    queue_info run(request r) const;
    template <class T, class Token>
    auto start(task<T> (&call)(management, request), request r, Token&& token) const
    {
        return client::detail::spawn(get_executor(), call(*this, std::move(r)),
                                     std::forward<Token>(token));
    }

    std::shared_ptr<state> state_;
};

}  // namespace sluice::rabbitmq

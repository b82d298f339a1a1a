// What senders and receivers have in common.
#pragma once

#include <sluice/azure/credentials.hpp>
#include <sluice/client/detail/spawn.hpp>
#include <sluice/client/lean.hpp>
#include <sluice/export.hpp>

namespace sluice::azure {

using client::any_duration;
using client::milliseconds;

namespace detail {
class entity;
class service;
template <class T = void>
using task = client::detail::composed<T>;
}  // namespace detail

/// A handle on a link, its session and its token; copies refer to the same one. Thread-safe. The
/// token is renewed while a handle exists, and the link is detached when the last one is destroyed.
///
/// Each operation has a blocking form, which throws boost::system::system_error, and an
/// asynchronous one with the completion signature `void(std::exception_ptr, Result)`. Both report
/// the errors of the underlying link. If the service refuses a request, the error is
/// error::rejected (error::not_found for status 404), and its text has the service's condition.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
template <class Link>
class basic_link {
public:
    bool valid() const noexcept { return entity_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// The AMQP link, for its counters, notifications, credit and graceful shutdown.
    Link const& link() const noexcept { return link_; }
    client::executor get_executor() const { return link_.get_executor(); }

    void close() const { link_.close(); }
    template <class Token = client::default_token>
    auto async_close(Token&& token = {}) const
    {
        return spawn(close_task(link_), std::forward<Token>(token));
    }

    basic_link() noexcept = default;
    /// For the library; use the members of azure::connection.
    basic_link(std::shared_ptr<detail::entity> entity, Link link) noexcept
        : entity_{std::move(entity)}, link_{std::move(link)}
    {
    }

protected:
    std::shared_ptr<detail::entity> const& entity() const noexcept { return entity_; }
    template <class T, class Token>
    auto spawn(detail::task<T> work, Token&& token) const
    {
        return client::detail::spawn(get_executor(), std::move(work), std::forward<Token>(token));
    }

private:
    static detail::task<> close_task(Link link) { co_await link.async_close(); }

    std::shared_ptr<detail::entity> entity_;
    Link link_;
};

}  // namespace sluice::azure

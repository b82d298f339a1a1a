// A dispatcher with drawn options, with or without transactions.
#pragma once

#include "forms/world.hpp"

#include <sluice/dispatch/transacted_session.hpp>

#include <boost/asio/io_context.hpp>

#include <optional>

namespace sluice::prop::forms::dispatchers {

inline dispatch::dispatcher_options drawn_dispatcher(bool transacted)
{
    using dispatch::acknowledge;
    return {.mode = transacted              ? acknowledge::transacted
                    : chance("by_user", 60) ? acknowledge::by_user
                                            : acknowledge::automatic,
            .timeout = pick("timeout", {4'000ms, 2'000ms}),
            .drain_timeout = pick("drain_timeout", {10'000ms, 300ms}),
            .delivered_max = pick("delivered_max", {100'000U, 100'000U, 1U, 2U, 4U}),
            .failure_backoff_max = pick("failure_backoff_max", {1'000ms, 1'000ms, 0ms, 30ms}),
            .rollback_on_exception = !chance("no rollback_on_exception", 50)};
}

inline dispatch::consumer_options drawn_consumer(std::string const& name)
{
    using dispatch::redelivery;
    auto const prefetch = pick(name + " prefetch", {100U, 0U, 1U, 2U, 3U, 4U, 7U});
    auto const is_default = prefetch == 100 && chance(name + " has the default prefetch", 50);
    return {.prefetch = is_default ? std::nullopt : std::optional{prefetch},
            .modified_offered = !chance(name + " lacks modified", 20),
            .redeliver = chance(name + " by_peer", 50) ? redelivery::by_peer : redelivery::local};
}

/// Draws a handler_executor that never runs, as if each blocking call occupied its only thread.
/// Declare it before the container.
class blocked_loop {
public:
    client::container_options container(std::string const& name)
    {
        auto options = drawn_container(name);
        if (chance(name + " has a handler_executor", 35))
            options.handler_executor = context_.get_executor();
        return options;
    }

private:
    boost::asio::io_context context_;
};

inline bool keeps_links() { return chance("the broker keeps links", 50); }

inline client::connection connect_worker(client::container& in, world const& w, bool reconnects)
{
    auto options = drawn_connection("worker", reconnects);
    if (reconnects && !keeps_links())
        options.reconnect->keep_links = 0s;
    return in.connect(w.url(), options);
}

inline client::receiver_options without_credit()
{
    client::receiver_options options;
    options.credit_window = 0;
    return options;
}

/// Of the messages that no consumer has.
inline std::vector<unsigned> ids_in(world& w, std::string const& queue)
{
    auto const messages = w.broker().peek(queue).value();
    std::vector<unsigned> ids;
    for (auto const& m : messages) ids.push_back(id_of(m));
    return ids;
}

struct any_dispatcher {
    any_dispatcher(client::session const& on, dispatch::dispatcher_options const& options)
    {
        if (options.mode == dispatch::acknowledge::transacted)
            work = &work_.emplace(on, options);
        else
            plain = &plain_.emplace(on, options);
    }
    dispatch::dispatcher* operator->() { return work ? &work->incoming() : plain; }
    void roll_back() { work ? work->rollback() : plain->recover(); }
    void destroy()
    {
        work_.reset();
        plain_.reset();
        work = nullptr;
        plain = nullptr;
    }

    // A listener can run during the destructor, when the optional is already empty.
    dispatch::transacted_session* work = nullptr;
    dispatch::dispatcher* plain = nullptr;

private:
    std::optional<dispatch::transacted_session> work_;
    std::optional<dispatch::dispatcher> plain_;
};

}  // namespace sluice::prop::forms::dispatchers

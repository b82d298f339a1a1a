// A completion token for the dispatcher's own calls.
#pragma once

#include "client/driver/session_core.hpp"
#include "client/threads/library_reply.hpp"

namespace sluice::dispatch::detail {

/// Completes the call in `lane`, and not on the session's executor, where the application may be
/// waiting for the result. As there, the handler runs after the connection's turn.
template <class Handler>
struct in_lane {
    in_lane(client::session const& on, std::shared_ptr<client::detail::handler_lane> const& lane,
            Handler done)
        : connection{client::detail::session_core::of(on).connection()},
          queue{lane->queue},
          handler{std::move(done)}
    {
    }

    std::shared_ptr<client::detail::connection_core> connection;
    std::shared_ptr<client::detail::completion_queue> queue;
    Handler handler;
};

}  // namespace sluice::dispatch::detail

template <class Handler, class... Results>
class boost::asio::async_result<sluice::dispatch::detail::in_lane<Handler>,
                                void(sluice::client::error_code, Results...)> {
public:
    template <class Initiation, class Start>
    static void initiate(Initiation&&, sluice::dispatch::detail::in_lane<Handler> token,
                         Start start)
    {
        namespace client = sluice::client;
        auto r = client::detail::handler_reply<Handler, Results...>::make(
            std::move(token.handler), token.queue->get_executor());
        start(client::detail::continue_with<Results...>(
            [on = std::move(token.connection), queue = std::move(token.queue), r = std::move(r)](
                std::error_code code, client::failure_ptr why, Results... results) mutable {
                on->answer(*queue, std::move(r), code, std::move(why), std::move(results)...);
            }));
    }
};

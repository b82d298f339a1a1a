// Sends a responder's replies, and settles each request according to what became of its reply.
#pragma once

#include "client/api/responder_status.hpp"
#include "client/driver/sender_core.hpp"
#include "client/threads/gate.hpp"

#include <sluice/client/session.hpp>

#include <mutex>
#include <optional>

namespace sluice::client::detail {

/// Shared by the handler and the requests in progress; the reply link closes with the last of them.
/// Requests are settled on the I/O thread, so that this waits behind no handler. Thread-safe.
class reply_route : public std::enable_shared_from_this<reply_route> {
public:
    /// @param reopen the options for replacing `to`; none if it is the application's own link
    reply_route(sender to, std::shared_ptr<session_core> on, std::optional<sender_options> reopen,
                std::shared_ptr<responder_status> status);

    std::shared_ptr<responder_status> const& status() const noexcept { return status_; }
    /// @param m has its address in `to`
    void send(delivery request, message&& m);

private:
    struct pending {
        gate::pending_reply delays_close;
        delivery request;
        prepared_message reply;  ///< for another try; a large body is shared with the send
        std::string to;
        bool is_alone = false;  ///< on a link that carries no other reply
    };

    void send(pending p);
    sender usable_link();
    bool is_retired(sender const& link);
    void retire(sender const& link);
    sender open_link(sender_options options) const;
    void send_on(sender const& link, pending&& p);
    void on_sent(sender const& link, pending&& p, std::error_code code, failure_ptr const& why,
                 outcome const& o);
    void stop_responder(delivery const& request, failure_ptr const& why) const;

    std::shared_ptr<session_core> const session_;  // a handle: it outlasts a link that has ended
    std::optional<sender_options> const reopen_;
    std::shared_ptr<responder_status> const status_;
    std::mutex mutex_;
    sender to_;                    // guarded
    bool needs_new_link_ = false;  // guarded
};

}  // namespace sluice::client::detail

// What an application sees of a recovery, and where it can take part. See docs/guides/recovery.md.
#pragma once

#include <sluice/client/error.hpp>
#include <sluice/client/remote.hpp>
#include <sluice/export.hpp>

namespace sluice::client {

/// A lost connection, session or link, or a failed attempt to restore one.
struct failed_attempt {
    std::string url{};        ///< of the host that failed, without credentials
    bool is_link = false;     ///< one link failed, and its connection is open
    std::string address{};    ///< of that link
    failure_ptr why{};        ///< never null
    unsigned number = 0;      ///< failures so far in this recovery, from 1
    milliseconds elapsed{0};  ///< since the first of them
    /// The delay before the next attempt, or nothing if there will be none.
    std::optional<milliseconds> next_delay{};
    bool is_session = false;  ///< the peer ended one session, and its connection is open
};

/// A receiver's state before it attaches again. See receiver_options::before_reattach.
struct reattach_info {
    /// A message of a log, as identified by receiver_options::position_annotation.
    struct logged_message {
        std::int64_t position = 0;
        value_map annotations{};  ///< its message annotations
    };

    remote_attach previous{};  ///< the peer's last attach
    /// The earliest message that arrived and was not settled. Resume with it, if there is one.
    std::optional<logged_message> first_unsettled{};
    /// The latest message that arrived. If all are settled, resume after it.
    std::optional<logged_message> last_received{};
};

namespace detail {
class step_progress;
}

/// One run of a function given to connection::on_reconnect(). The step is complete when the last
/// copy of this is destroyed, so an asynchronous step keeps one in its completion handler.
/// Thread-safe.
class SLUICE_EXPORT reconnect_step {
public:
    explicit reconnect_step(std::shared_ptr<detail::step_progress> progress) noexcept
        : progress_{std::move(progress)}
    {
    }
    /// Makes this reconnect a failed attempt (error::precondition_failed). Throwing does the same.
    void fail(std::string reason) const;
    /// Starts the step's timeout again. A long step calls this whenever it has made progress.
    void extend() const;
    /// Lets receivers attach now, while senders keep waiting for the steps. A receiver that the
    /// peer refuses attaches again when all steps are complete.
    void attach_receivers() const;

private:
    std::shared_ptr<detail::step_progress> progress_;
};

/// Keeps a function registered with connection::on_reconnect() while a copy of it exists.
using step_registration = std::shared_ptr<void const>;

}  // namespace sluice::client

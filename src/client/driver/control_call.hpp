// What a sender needs to know of a message to a transaction coordinator.
#pragma once

#include <cstdint>
#include <system_error>

namespace sluice::client::detail {

/// The send owns it, and calls it on the strand while the send is pending. hold() and give_up() can
/// fail the send, and so destroy this object.
class control_call {
public:
    virtual ~control_call() = default;

    /// @param send its key in the sender
    /// @returns false if it can be written now; true if it is held, or has failed
    virtual bool hold(std::uint64_t send) = 0;
    virtual bool is_held() const noexcept = 0;
    /// It has timed out, or was cancelled. @returns whether the sender should withdraw it
    virtual bool give_up(std::error_code why, bool is_written) = 0;
    /// The link takes no more messages.
    virtual void on_refused() = 0;
};

}  // namespace sluice::client::detail

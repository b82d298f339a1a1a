// The log line for a delivery that an exception has destroyed.
#pragma once

#include "client/driver/delivery_core.hpp"

#include <optional>
#include <string>

namespace sluice::client::detail {

/// An exception's text cannot be read until it is caught. So while a receiver's handler runs, an
/// object of this class keeps the line until the exception has left the handler.
class failure_log {
public:
    /// For the handler of `link` on this thread.
    explicit failure_log(receiver_core& link) noexcept;
    failure_log(failure_log const&) = delete;
    failure_log& operator=(failure_log const&) = delete;
    ~failure_log();

    /// Counts a failed try of `d`, whose last handle is being destroyed on this thread.
    static void on_failure(delivery_core& d) noexcept;
    /// Calls the handler, and passes its exception on.
    template <class Call>
    void run(Call call)
    {
        try {
            call();
        } catch (...) {
            on_exception();
            throw;
        }
        if (pending_) [[unlikely]]  // The handler has caught the exception itself.
            write(false);
    }

private:
    struct failed_try {
        std::string label{};
        std::uint32_t tries = 0;
        std::uint32_t failures = 0;
    };

    void on_exception() noexcept;
    void write(bool has_thrown) noexcept;

    receiver_core& link_;
    failure_log* outer_;
    std::optional<failed_try> pending_;
};

}  // namespace sluice::client::detail

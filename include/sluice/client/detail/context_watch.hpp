// Notices the shutdown of a user's execution context while calls are pending on it.
#pragma once

#include <sluice/export.hpp>

#include <boost/asio/execution_context.hpp>

#include <functional>
#include <memory>

namespace sluice::client::detail {

class context_watch;

/// A completion handler that must be destroyed, not posted, if its context shuts down first.
class SLUICE_EXPORT watched_handler {
public:
    watched_handler() = default;
    watched_handler(watched_handler const&) = delete;
    watched_handler& operator=(watched_handler const&) = delete;

protected:
    /// Keeps the context from finishing its shutdown while the handler is being posted.
    class SLUICE_EXPORT claim {
    public:
        explicit claim(watched_handler& of) noexcept;
        claim(claim const&) = delete;
        claim& operator=(claim const&) = delete;
        ~claim();

    private:
        std::shared_ptr<context_watch> watch_;
    };

    using taken_handler = std::unique_ptr<void, void (*)(void*)>;

    virtual ~watched_handler() = default;
    void watch(boost::asio::execution_context& context);
    /// Moves the handler into the result and drops its executor. Never called after a claim.
    virtual taken_handler take_handler() = 0;
    /// A function that cancels the call if it uses a buffer of the handler's; otherwise empty.
    virtual std::function<void()> buffer_canceller() const = 0;

private:
    friend class context_watch;
    std::shared_ptr<context_watch> watch_;
    watched_handler* next_ = nullptr;
    watched_handler** link_ = nullptr;  // the pointer to this in the list, or null
};

/// Calls `hook`, if it still exists, when `context` shuts down and before its handlers are dropped.
void on_shutdown(boost::asio::execution_context& context,
                 std::weak_ptr<std::function<void()>> hook);

/// For a new context that its executors keep alive.
void never_watch(boost::asio::execution_context& context);

}  // namespace sluice::client::detail

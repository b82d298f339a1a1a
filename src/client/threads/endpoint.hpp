// What connection, session and link have in common: how they end, and that their users learn why.
#pragma once

#include "client/state/lifecycle.hpp"

#include <sluice/client/error.hpp>
#include <sluice/error.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

namespace sluice::client::detail {

/// "what: condition: description"
failure_ptr make_failure(std::error_code code, std::string what, amqp_error error = {});
inline failure_ptr make_failure(sluice::error code, std::string what)
{
    return make_failure(make_error_code(code), std::move(what));
}

/// Whether `why` is an end that the application did not ask for.
inline bool is_unasked(failure_ptr const& why) noexcept
{
    return why && why->code && why->code != error::closed_locally
           && why->code != error::operation_aborted;
}

/// "threw: ...", for the exception that is being handled.
std::string what_was_thrown();
/// Tells the default of container_options::on_exception whether the exception that this thread
/// passes to it next has had its log line. @returns the previous value
bool set_exception_is_logged(bool is) noexcept;

/// Set on the strand, read anywhere.
class endpoint {
public:
    detail::phase phase() const noexcept { return phase_.load(std::memory_order_acquire); }
    bool ended() const noexcept { return phase() == detail::phase::ended; }
    bool closing() const noexcept { return phase() == detail::phase::closing; }
    /// It waits to be restored.
    bool away() const noexcept
    {
        auto const now = phase();
        return now == detail::phase::postponed || now == detail::phase::recovering;
    }

    /// Why it ended; null before.
    failure_ptr failure() const
    {
        std::lock_guard const lock{mutex_};
        return failure_;
    }
    /// Null until the end is final; failure() may be set earlier.
    failure_ptr end_reason() const { return ended() ? failure() : nullptr; }

protected:
    ~endpoint() = default;
    void advance(life_event e) noexcept
    {
        phase_.store(after(phase(), e), std::memory_order_release);
    }
    /// Before anybody is woken by it.
    void set_failure(failure_ptr why)
    {
        std::lock_guard const lock{mutex_};
        failure_ = std::move(why);
    }
    void set_ended(failure_ptr why)
    {
        set_failure(std::move(why));
        advance(life_event::ended);
    }
    std::string text(std::string const& guarded) const
    {
        std::lock_guard const lock{mutex_};
        return guarded;
    }
    void copy_text(std::string const& guarded, std::string& into) const
    {
        std::lock_guard const lock{mutex_};
        into = guarded;
    }
    void set_text(std::string& guarded, std::string value)
    {
        std::lock_guard const lock{mutex_};
        guarded = std::move(value);
    }
    template <class T>
    std::shared_ptr<T> shared(std::shared_ptr<T> const& guarded) const
    {
        std::lock_guard const lock{mutex_};
        return guarded;
    }
    template <class T>
    void set_shared(std::shared_ptr<T>& guarded, std::shared_ptr<T> value)
    {
        std::lock_guard const lock{mutex_};
        guarded = std::move(value);
    }

private:
    mutable std::mutex mutex_;
    failure_ptr failure_;
    std::atomic<detail::phase> phase_{detail::phase::opening};
};

/// A pointer for users to the same object: when its last copy goes, the object is told.
template <class Core>
std::shared_ptr<Core> make_user_pointer(std::shared_ptr<Core> core)
{
    auto* const raw = core.get();
    // A weak pointer keeps the deleter alive, so the deleter must give `core` up.
    return std::shared_ptr<Core>{raw, [core = std::move(core)](Core* told) mutable {
                                     told->abandon(std::exchange(core, nullptr));
                                 }};
}

}  // namespace sluice::client::detail

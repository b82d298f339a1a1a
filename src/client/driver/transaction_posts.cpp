// Tracks one transaction for all threads: its sends that have no outcome yet, the failures that
// prevent its commit, and the stage of its discharge.
#include "client/driver/transaction_posts.hpp"

#include "client/threads/endpoint.hpp"

#include <utility>

namespace sluice::client::detail {

void transaction_posts::begin() noexcept
{
    std::lock_guard const lock{mutex_};
    ++count_;
}

void transaction_posts::doom(failure_ptr const& why) noexcept
{
    std::lock_guard const lock{mutex_};
    if (!failed_)
        failed_ = why;
}

void transaction_posts::doom_for_send(failure_ptr const& why) noexcept
{
    std::lock_guard const lock{mutex_};
    if (!state().has_begun_commit() && !failed_)
        failed_ = why;
}

failure_ptr transaction_posts::note_failure(failure_ptr const& why)
{
    std::unique_lock lock{mutex_};
    if (state().is_sealed() && !state().has_begun_commit() && !failed_)
        failed_ = why;
    auto const place = unseen_.insert(unseen_.end(), why);
    lock.unlock();
    return {why.get(), [self = shared_from_this(), place](client::failure const*) {
                std::lock_guard const erasing{self->mutex_};
                self->unseen_.erase(place);
            }};
}

void transaction_posts::on_commit() noexcept
{
    std::lock_guard const lock{mutex_};
    auto next = state();
    next.seal();
    state_ = next;
    count_unseen_failure();
}

/// @pre locked
void transaction_posts::count_unseen_failure() noexcept
{
    if (!failed_ && !unseen_.empty())
        failed_ = unseen_.front();
}

failure_ptr transaction_posts::end(std::error_code code, failure_ptr const& why)
{
    failure_ptr unseen;
    if (code)
        unseen = note_failure(why ? why : make_failure(code, code.message()));
    std::function<void()> then;
    {
        std::lock_guard const lock{mutex_};
        if (--count_ == 0)
            then.swap(then_);
    }
    if (then)
        then();
    return unseen;
}

void transaction_posts::when_discharge_requested(std::function<void()> then)
{
    if (std::lock_guard const lock{mutex_}; !state().is_requested())
        return when_requested_.push_back(std::move(then));
    then();
}

bool transaction_posts::request_discharge(bool commits) noexcept
{
    std::unique_lock lock{mutex_};
    auto next = state();
    if (!next.request(commits))
        return false;
    state_ = next;
    count_unseen_failure();
    auto const all = std::exchange(when_requested_, {});
    lock.unlock();
    for (auto const& then : all) then();
    return true;
}

void transaction_posts::when_over(std::function<void()> then)
{
    if (std::lock_guard const lock{mutex_}; !state().is_over())
        return when_over_.push_back(std::move(then));
    then();
}

void transaction_posts::on_concluded(bool committed)
{
    change(&discharge_state::on_concluded, committed);
    tell_over();
}

void transaction_posts::on_overdue()
{
    change(&discharge_state::on_overdue);
    tell_over();
}

void transaction_posts::tell_over()
{
    std::unique_lock lock{mutex_};
    auto const all = std::exchange(when_over_, {});
    lock.unlock();
    for (auto const& then : all) then();
    tell_closed();
}

void transaction_posts::hold(bool commits)
{
    change(&discharge_state::hold, commits);
    if (!commits)
        tell_closed();
}

void transaction_posts::release()
{
    change(&discharge_state::release);
    tell_closed();
}

void transaction_posts::when_closed(std::function<void()> then)
{
    if (std::lock_guard const lock{mutex_}; !state().is_over() && !state().closed())
        return when_closed_.swap(then);
    then();
}

void transaction_posts::tell_closed()
{
    std::unique_lock lock{mutex_};
    auto const then = std::exchange(when_closed_, nullptr);
    lock.unlock();
    if (then)
        then();
}

bool transaction_posts::when_none(std::function<void()> then)
{
    std::lock_guard const lock{mutex_};
    if (count_ == 0)
        return false;
    then_ = std::move(then);
    return true;
}

bool transaction_posts::waits() const noexcept
{
    std::lock_guard const lock{mutex_};
    return static_cast<bool>(then_);
}

std::size_t transaction_posts::count() const noexcept
{
    std::lock_guard const lock{mutex_};
    return count_;
}

failure_ptr transaction_posts::failed() const
{
    std::lock_guard const lock{mutex_};
    return failed_;
}

}  // namespace sluice::client::detail

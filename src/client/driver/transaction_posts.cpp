// A commit that is held back until the sends before it have their outcomes: what overtook them
// would leave them out.
#include "client/driver/transaction_posts.hpp"

#include "client/threads/endpoint.hpp"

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

void transaction_posts::end(std::error_code code, failure_ptr const& why, outcome const& o)
{
    std::function<void()> then;
    {
        std::lock_guard const lock{mutex_};
        if (then_ && !failed_) {
            if (code)
                failed_ = why ? why : make_failure(code, code.message());
            else if (o.rejected() || o.released() || o.modified())
                failed_ = make_failure(make_error_code(sluice::error::rejected),
                                       "the peer " + o.to_string(), o.error());
        }
        if (--count_ == 0)
            then.swap(then_);
    }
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

std::error_code transaction_posts::closed() const noexcept
{
    using sluice::error;
    switch (fate_) {
    case fate::open: return {};
    case fate::committed: return make_error_code(error::invalid_state);
    case fate::rolled_back: break;
    }
    return make_error_code(error::transaction_rolled_back);
}

failure_ptr transaction_posts::failed() const
{
    std::lock_guard const lock{mutex_};
    return failed_;
}

}  // namespace sluice::client::detail

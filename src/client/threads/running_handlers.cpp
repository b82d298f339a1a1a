// A list with at most one entry for each handler thread.
#include "client/threads/running_handlers.hpp"

#include <algorithm>
#include <chrono>
#include <mutex>

namespace sluice::client::detail {

running_handlers::scope::scope(running_handlers& all, owners const& of) noexcept
    : all_{all}, owners_{of}
{
    std::lock_guard const lock{all_.mutex_};
    next_ = all_.first_;
    all_.first_ = this;
}

running_handlers::scope::~scope()
{
    std::lock_guard const lock{all_.mutex_};
    auto** link = &all_.first_;
    while (*link != this) link = &(*link)->next_;
    *link = next_;
    if (all_.waiting_ > 0)
        all_.finished_.notify_all();
}

void running_handlers::wait_for(void const* owner)
{
    auto const none_runs = [&] {
        for (auto const* s = first_; s != nullptr; s = s->next_)
            if (s->thread_ != std::this_thread::get_id()
                && std::ranges::find(s->owners_, owner) != s->owners_.end())
                return false;
        return true;
    };
    std::unique_lock lock{mutex_};
    ++waiting_;
    finished_.wait_for(lock, std::chrono::seconds{1}, none_runs);
    --waiting_;
}

}  // namespace sluice::client::detail

// The tree of gates, and the marks of handlers that wait in a Sluice call.
#include "client/threads/gate.hpp"

#include <sluice/client/detail/reply.hpp>

#include <algorithm>
#include <new>

namespace sluice::client::detail {
namespace {

constinit thread_local gate::entry* outermost_entry = nullptr;

}  // namespace

gate::entry::entry(gate& of, code kind) noexcept
    : of_{of}, outermost_{outermost_entry ? *outermost_entry : *this}, kind_{kind}
{
    outermost_entry = &outermost_;
    std::lock_guard const lock{of_.mutex_};
    of_.entries_.push_back(*this);
}

gate::entry::~entry()
{
    if (&outermost_ == this)
        outermost_entry = nullptr;
    std::lock_guard const lock{of_.mutex_};
    of_.entries_.erase(of_.entries_.iterator_to(*this));
}

std::shared_ptr<void const> gate::entry::mark() noexcept
try {
    if (!mark_)
        mark_ = std::make_shared<char const>();
    marks_.fetch_add(1, std::memory_order_release);
    return mark_;
} catch (std::bad_alloc const&) {  // A close then waits as for a handler that is working.
    return nullptr;
}

bool gate::entry::is_waiting() const noexcept
{
    return marks_.load(std::memory_order_acquire) > 0 && mark_.use_count() > 1;
}

std::shared_ptr<void const> mark_waiting() noexcept
{
    return outermost_entry ? outermost_entry->mark() : nullptr;
}

gate::gate(std::shared_ptr<gate> parent) : parent_{std::move(parent)}
{
    if (!parent_)
        return;
    std::lock_guard const lock{parent_->mutex_};
    closed_ = closes_children_ = parent_->closes_children_;
    parent_->children_.push_back(*this);
}

gate::~gate()
{
    if (!parent_)
        return;
    std::lock_guard const lock{parent_->mutex_};
    parent_->children_.erase(parent_->children_.iterator_to(*this));
}

void gate::close() noexcept
{
    std::lock_guard const lock{mutex_};
    close_alone();
    closes_children_ = true;
    if (coroutines_on_ && coroutines_on_->running_in_this_thread())
        ++coroutines_closing_;
    for (auto& child : children_) child.close();
}

std::shared_ptr<void> gate::expect_report(std::shared_ptr<gate> const& of)
{
    ++of->queued_;
    return {of.get(), [of](void*) { --of->queued_; }};
}

std::shared_ptr<void> gate::hold(std::shared_ptr<gate> const& of, strand const& on)
{
    std::unique_lock lock{of->mutex_};
    if (of->coroutines_++ == 0)
        of->coroutines_on_ = on;
    lock.unlock();
    return {of.get(), [of](void*) {
                std::optional<strand> last;  // destroyed outside of the lock
                std::lock_guard const leaving{of->mutex_};
                if (--of->coroutines_ == 0)
                    last.swap(of->coroutines_on_);
            }};
}

bool gate::runs_a_coroutine_here() const noexcept
{
    std::lock_guard const lock{mutex_};
    return coroutines_on_ && coroutines_on_->running_in_this_thread();
}

gate::activity gate::inspect(code up_to, std::thread::id except) const noexcept
{
    activity sum;
    add_to(sum, up_to, except);
    return sum;
}

void gate::add_to(activity& sum, code up_to, std::thread::id except) const noexcept
{
    std::lock_guard const lock{mutex_};
    sum.queued += queued_;
    sum.working += coroutines_ - std::min(coroutines_, coroutines_closing_);
    for (auto const& e : entries_) {
        if (e.kind_ > up_to || e.thread_ == except)
            continue;
        ++(e.outermost_.is_waiting() ? sum.waiting : sum.working);
        sum.calls += e.outermost_.marks_.load(std::memory_order_relaxed);
    }
    for (auto const& child : children_) child.add_to(sum, up_to, except);
}

}  // namespace sluice::client::detail

// The tree of gates, and the marks of handlers that wait in a Sluice call.
#include "client/threads/gate.hpp"

#include "client/threads/command_batch.hpp"
#include "net/memory_shortage.hpp"

#include <sluice/client/detail/reply.hpp>

#include <algorithm>
#include <new>

namespace sluice::client::detail {
namespace {

constinit thread_local gate::entry* outermost_entry = nullptr;

}  // namespace

gate::coroutine*& gate::current_coroutine() noexcept
{
    static constinit thread_local coroutine* current = nullptr;
    return current;
}

/// A strand that sets current_coroutine() while it runs a function.
class gate::coroutine_executor {
public:
    coroutine_executor(strand on, std::shared_ptr<coroutine> whose) noexcept
        : on_{std::move(on)}, whose_{std::move(whose)}
    {
    }
    bool operator==(coroutine_executor const&) const noexcept = default;

    template <class Property>
        requires boost::asio::can_query<strand const&, Property>::value
    decltype(auto) query(Property const& p) const noexcept
    {
        return net::detail::retry_allocation(
            [&]() -> decltype(auto) { return boost::asio::query(on_, p); });
    }
    template <class Property>
        requires boost::asio::can_require<strand const&, Property>::value
    coroutine_executor require(Property const& p) const
    {
        return {boost::asio::require(on_, p), whose_};
    }
    template <class Property>
        requires boost::asio::can_prefer<strand const&, Property>::value
    coroutine_executor prefer(Property const& p) const
    {
        return {boost::asio::prefer(on_, p), whose_};
    }

    template <class Function>
    void execute(Function f) const
    {
        on_.execute([whose = whose_, f = std::move(f)]() mutable {
            command_batch const together;
            ++whose->resumptions;
            ++whose->executing;  // before the check, so that a close either stops it or sees it
            restorer const scope{std::exchange(current_coroutine(), whose.get())};
            if (!whose->is_abandoned || whose->of == nullptr)
                f();
        });
    }

private:
    struct restorer {
        coroutine* before;
        ~restorer() { --std::exchange(current_coroutine(), before)->executing; }
    };

    strand on_;
    std::shared_ptr<coroutine> whose_;
};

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
    if (runs_a_coroutine_here())
        current_coroutine()->is_closing = true;
    for (auto& child : children_) child.close();
}

std::stop_token const& gate::stop_token()
{
    std::lock_guard const lock{mutex_};
    if (!stop_source_.stop_possible()) {
        stop_source_ = {};
        stop_token_ = stop_source_.get_token();
    }
    return stop_token_;
}

void gate::add_to(interruption& all)
{
    std::lock_guard const lock{mutex_};
    if (stop_source_.stop_possible() && !entries_.empty()) {
        interrupted_ = true;
        all.sources.push_back(stop_source_);
    }
    for (auto& each : coroutines_) {
        if (each.is_closing || each.is_abandoned)
            continue;
        interrupted_ = true;
        all.coroutines.push_back(each.shared_from_this());
    }
    for (auto& child : children_) child.add_to(all);
}

bool gate::interrupt() noexcept
try {
    interruption all;
    add_to(all);
    for (auto const& source : all.sources) source.request_stop();
    for (auto const& each : all.coroutines)
        net::detail::post_with_retries(each->on, [each] {
            if (each->of != nullptr)
                each->cancellation.emit(boost::asio::cancellation_type::terminal);
        });
    return !all.sources.empty() || !all.coroutines.empty();
} catch (std::bad_alloc const&) {  // They count as handlers that ignore it.
    return false;
}

void gate::abandon_coroutines() noexcept
{
    std::lock_guard const lock{mutex_};
    for (auto& each : coroutines_) each.is_abandoned = !each.is_closing;
    for (auto& child : children_) child.abandon_coroutines();
}

std::shared_ptr<void> gate::expect_report(std::shared_ptr<gate> const& of)
{
    ++of->queued_;
    return {of.get(), [of](void*) { --of->queued_; }};
}

gate::pending_reply gate::begin_reply(std::shared_ptr<gate> const& of) noexcept
{
    ++of->replies_;
    return {of.get(), end_reply{of}};
}

gate::held_coroutine gate::hold(std::shared_ptr<gate> const& of, strand const& on)
{
    auto const held = std::make_shared<coroutine>(on);
    held->of = of.get();
    boost::asio::any_io_executor marking{coroutine_executor{on, held}};
    std::unique_lock lock{of->mutex_};
    of->coroutines_.push_back(*held);
    of->coroutines_thread_ = std::this_thread::get_id();
    lock.unlock();
    auto const leave = [of, held](void*) {
        held->cancellation.slot().clear();  // An operation can have left the executor there.
        std::lock_guard const leaving{of->mutex_};
        held->of = nullptr;
        of->coroutines_.erase(of->coroutines_.iterator_to(*held));
    };
    return {std::move(marking), {of.get(), leave}, held->cancellation.slot()};
}

bool gate::runs_a_coroutine_here() const noexcept
{
    return current_coroutine() && current_coroutine()->of == this;
}

std::pair<std::uint64_t, long> gate::coroutine_stamp() noexcept
{
    auto const* const running = current_coroutine();
    if (!running)  // The application has resumed it on another executor.
        return {};
    // Pending work on its executor is an owner.
    return {running->resumptions, running->weak_from_this().use_count()};
}

bool gate::is_in_coroutine() noexcept
{
    return current_coroutine() && current_coroutine()->of != nullptr;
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
    sum.replies += replies_;
    for (auto const& each : coroutines_) {
        if (each.is_abandoned && each.executing == 0)
            continue;
        ++sum.working;
        sum.closing += each.is_closing ? 1 : 0;
        sum.here += coroutines_thread_ == except ? 1 : 0;
    }
    for (auto const& e : entries_) {
        sum.excepted += e.kind_ <= up_to && e.thread_ == except ? 1 : 0;
        if (e.kind_ > up_to || e.thread_ == except)
            continue;
        ++(e.outermost_.is_waiting() ? sum.waiting : sum.working);
        sum.calls += e.outermost_.marks_.load(std::memory_order_relaxed);
    }
    for (auto const& child : children_) child.add_to(sum, up_to, except);
}

}  // namespace sluice::client::detail

// The links to a broker's management node.
#include "client/composed/management_links.hpp"

#include "client/driver/connection_core.hpp"
#include "codec/never_destroyed.hpp"

#include <boost/asio/io_context.hpp>

#include <cassert>

namespace sluice::client::detail {
namespace {

/// A completion handler that is called on whichever thread has the result, and gets the error as an
/// exception with its cause.
template <class F>
struct called_at_once : F {
    using executor_type = boost::asio::system_executor;
    executor_type get_executor() const noexcept { return {}; }
};
template <class F>
called_at_once(F) -> called_at_once<F>;

void wake(reply_ptr<> r, std::error_code code)
{
    if (!r)
        return;
    r->set(code, nullptr);
    r.release()->deliver();
}

}  // namespace

template <class F>
inline constexpr bool is_promise<called_at_once<F>> = true;
template <class F>
inline constexpr bool throws_errors<called_at_once<F>> = true;

/// Wakes the waiting calls when it is destroyed, so also if a step's handler is never called.
class management_session::opening {
public:
    explicit opening(std::shared_ptr<management_session> of) noexcept : of_{std::move(of)} {}
    opening(opening const&) = delete;
    opening& operator=(opening const&) = delete;
    ~opening()
    {
        std::unique_lock lock{of_->mutex_};
        of_->done_ = true;
        auto woken = std::move(of_->waiting_);
        lock.unlock();
        of_.reset();  // A woken call may drop the last handle, and that has to end the session.
        for (auto& r : woken) wake(std::move(r), {});
    }

    template <class T>
    void keep(std::exception_ptr const& failure, T management_session::* member, T made)
    {
        std::lock_guard const lock{of_->mutex_};
        of_->failure_ = failure;
        (*of_).*member = std::move(made);
    }

private:
    std::shared_ptr<management_session> of_;
};

class management_session::withdrawal final : public canceller {
public:
    withdrawal(std::weak_ptr<management_session> of, std::size_t index) noexcept
        : of_{std::move(of)}, index_{index}
    {
    }

    void cancel() noexcept override
    {
        reply_ptr<> r;
        if (auto const live = of_.lock())
            if (std::lock_guard const lock{live->mutex_}; !live->done_)
                r = std::move(live->waiting_[index_]);
        wake(std::move(r), make_error_code(sluice::error::operation_aborted));
    }

private:
    std::weak_ptr<management_session> of_;
    std::size_t index_;
};

void management_session::start(connection const& on, std::string address, requester_options options)
{
    on.async_begin(called_at_once{
        [progress = std::make_shared<opening>(shared_from_this()), address = std::move(address),
         options = std::move(options)](std::exception_ptr const& failure, session const& begun) {
            progress->keep(failure, &management_session::session_, begun);
            if (failure)
                return;
            requester::async_open(
                begun, address, options,
                called_at_once{[progress](std::exception_ptr const& refused, requester made) {
                    progress->keep(refused, &management_session::requester_, std::move(made));
                }});
        }});
}

composed<requester> management_session::opened()
{
    std::unique_lock lock{mutex_};
    if (!done_) {
        lock.unlock();
        // No coroutine runs on this executor, so the reply is not one for a completion queue.
        // Asio's system executor would start threads, and is destroyed at exit.
        static never_destroyed<boost::asio::io_context> const never_run;
        executor const unused{(*never_run).get_executor()};
        auto const add = [this](reply_ptr<> r) { wait(std::move(r)); };
        co_await initiate<>(unused, default_token{}, add);
        lock.lock();
    }
    if (failure_)
        std::rethrow_exception(failure_);
    if (!requester_)
        net::throw_error(make_error_code(sluice::error::operation_aborted), {});
    co_return requester_;
}

void management_session::wait(reply_ptr<> r)
{
    assert(!r->batched());
    if (std::lock_guard const lock{mutex_}; !done_) {
        if (r->cancellable())
            r->connect(std::make_shared<withdrawal>(weak_from_this(), waiting_.size()));
        waiting_.push_back(std::move(r));
        return;
    }
    wake(std::move(r), {});
}

bool management_session::failed() const
{
    std::lock_guard const lock{mutex_};
    return done_ && (!requester_ || session_.error());
}

failure_ptr management_session::error() const
{
    std::lock_guard const lock{mutex_};
    return session_ ? session_.error() : nullptr;
}

management_links::management_links(connection on, std::string address, requester_options options)
    : on_{std::move(on)}, address_{std::move(address)}, options_{std::move(options)}
{
}

std::shared_ptr<management_session> management_links::current()
{
    std::shared_ptr<management_session> replaced;  // destroyed without the lock
    std::unique_lock lock{mutex_};
    if (current_ && !current_->failed())
        return current_;
    auto made = std::make_shared<management_session>();
    replaced = std::exchange(current_, made);
    lock.unlock();
    made->start(on_, address_, options_);
    return made;
}

void management_links::discard(std::shared_ptr<management_session> const& failed)
{
    std::lock_guard const lock{mutex_};
    if (current_ == failed)
        current_.reset();
}

void watch_receivers(connection const& on, std::weak_ptr<source_watcher> watcher)
{
    connection_core::watchers_of(on).add(std::move(watcher));
}

}  // namespace sluice::client::detail

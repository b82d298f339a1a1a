// The window of a send pipeline, and the calls that wait on it.
#include "client/driver/sender_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/driver/user_values.hpp"
#include "client/state/pipeline_limits.hpp"
#include "client/state/spent_payloads.hpp"
#include "client/threads/library_reply.hpp"

#include <sluice/client/send_pipeline.hpp>

#include <algorithm>
#include <chrono>
#include <list>
#include <mutex>
#include <vector>

namespace sluice::client {
namespace detail {

constexpr std::size_t adaptive_bytes_max = 64u << 20;

/// Thread-safe. Calls are completed outside the lock.
class pipeline_window : public std::enable_shared_from_this<pipeline_window> {
public:
    /// A pending push or flush.
    struct waiter {
        reply_ptr<> push{};
        reply_ptr<flush_result> flush{};
        std::uint64_t id = 0;
    };

    pipeline_window(std::shared_ptr<session_core> session, pipeline_options options,
                    pipeline_limits limits)
        : session_{std::move(session)}, options_{std::move(options)}, limits_{limits}
    {
    }
    ~pipeline_window()
    {
        if (results_.failures.empty())
            return;
        auto const& first = results_.failures.front().why;
        if (options_.send.posts)
            options_.send.posts->doom_for_send(first);
        session_->connection()->container().log()->write(
            log_level::warning, "unflushed pipelines",
            std::to_string(results_.failures.size())
                + " pipelined sends failed and no flush reported them; the first: " + first->text);
    }

    send_options const& send() const noexcept { return options_.send; }

    /// @returns the message's index, or nothing if too many failures wait for a flush
    std::optional<std::uint64_t> add(std::size_t size, bool& full)
    {
        bytes freed;
        std::lock_guard const lock{mutex_};
        freed = spent_.on_push();
        if (results_.failures.size() >= options_.failures_max)
            return std::nullopt;
        ++held_.messages;
        held_.bytes += size;
        full = limits_.is_full(held_);
        limits_.on_queued(next_index_, held_, pipeline_limits::clock::now);
        return next_index_++;
    }
    /// @param unseen tells a transaction when a flush has reported the failure
    void remove(std::uint64_t index, std::size_t size, bytes& payload, failure_ptr why,
                failure_ptr unseen)
    {
        std::vector<bytes> freed;
        std::unique_lock lock{mutex_};
        spent_.keep(payload);
        --held_.messages;
        held_.bytes -= size;
        limits_.on_outcome(index, pipeline_limits::clock::now);
        if (why) {
            results_.failures.push_back({index, std::move(why)});
            unseen_.push_back(std::move(unseen));
        } else {
            ++results_.succeeded;
        }
        wake(lock);
        if (held_.messages == 0)
            freed = spent_.on_window_empty();
    }
    void wait(waiter w)
    {
        auto& call = w.push ? static_cast<reply_base&>(*w.push) : *w.flush;
        std::unique_lock lock{mutex_};
        w.id = ++last_waiter_;
        if (call.cancellable())
            call.connect(std::make_shared<cancel_wait>(weak_from_this(), w.id, !w.push));
        waiters_.push_back(std::move(w));
        wake(lock);
    }
    void complete(waiter w, std::error_code code = {}, flush_result results = {},
                  failure_ptr unseen = nullptr) const
    {
        auto& on = *session_->connection();
        on.answer(*session_->completions(), std::move(w.push), code, nullptr);
        on.answer(*session_->completions(), std::move(w.flush), code, std::move(unseen),
                  std::move(results));
    }

private:
    class cancel_wait final : public canceller {
    public:
        cancel_wait(std::weak_ptr<pipeline_window> of, std::uint64_t id, bool retractable)
            : of_{std::move(of)}, id_{id}, retractable_{retractable}
        {
        }
        void cancel() noexcept override
        {
            if (auto const live = of_.lock())
                live->cancel(id_);
        }
        void cancel_without_effect() noexcept override
        {
            if (retractable_)
                cancel();
        }

    private:
        std::weak_ptr<pipeline_window> of_;
        std::uint64_t id_;
        bool retractable_;
    };

    void cancel(std::uint64_t id)
    {
        std::unique_lock lock{mutex_};
        auto const found = std::ranges::find(waiters_, id, &waiter::id);
        if (found == waiters_.end())
            return;
        auto w = std::move(*found);
        waiters_.erase(found);
        lock.unlock();
        complete(std::move(w), make_error_code(error::operation_aborted));
    }
    /// @returns one pointer that holds them all
    failure_ptr take_unseen()
    {
        if (unseen_.empty())
            return nullptr;
        auto const all = std::make_shared<std::vector<failure_ptr>>(std::exchange(unseen_, {}));
        return {all, all->front().get()};
    }
    void wake(std::unique_lock<std::mutex>& lock)
    {
        while (limits_.is_half_free(held_)) {
            auto const due = std::ranges::find_if(
                waiters_, [&](waiter const& w) { return w.push || held_.messages == 0; });
            if (due == waiters_.end())
                return;
            auto w = std::move(*due);
            waiters_.erase(due);
            auto results = w.flush ? std::exchange(results_, {}) : flush_result{};
            auto unseen = w.flush ? take_unseen() : nullptr;
            auto freed = w.flush ? spent_.on_flush() : std::vector<bytes>{};
            if (w.push)
                spent_.on_wait_over();
            lock.unlock();
            freed.clear();
            std::ranges::sort(results.failures, {}, &failed_send::index);
            complete(std::move(w), {}, std::move(results), std::move(unseen));
            lock.lock();
        }
    }

    std::shared_ptr<session_core> const session_;
    pipeline_options const options_;
    std::mutex mutex_;  // guards the members below
    pipeline_limits limits_;
    pipeline_limits::amount held_;
    std::uint64_t next_index_ = 0;
    std::uint64_t last_waiter_ = 0;
    flush_result results_;
    std::vector<failure_ptr> unseen_;  // one for each of results_.failures
    std::list<waiter> waiters_;
    spent_payloads spent_{options_.bytes_max.value_or(adaptive_bytes_max)};
};

namespace {

/// Reports the outcome of one send to its window.
struct pipelined_send {
    std::shared_ptr<pipeline_window> window;
    std::uint64_t index = 0;
    std::size_t size = 0;
    bytes* spent = nullptr;

    /// library_reply calls this first.
    void use_spent(bytes& payload) noexcept { spent = &payload; }
    void operator()(std::error_code code, failure_ptr cause, outcome const& o) const
    {
        failure_ptr why;
        if (code)
            why = cause ? std::make_shared<failure const>(*cause)
                        : make_failure(code, code.message());
        else if (o.code())
            why = make_failure(o.code(), o.to_string(), o.error());
        window->remove(index, size, *spent, std::move(why), std::move(cause));
    }
};

constexpr milliseconds push_time_slice{2};
constinit thread_local std::chrono::steady_clock::time_point push_time_slice_end{};

pipeline_limits limits_of(pipeline_options const& o, sender_options const& link)
{
    auto const with_unset = [&](std::size_t messages, std::size_t bytes) {
        return pipeline_limits::amount{
            .messages =
                std::min<std::size_t>(o.messages_max.value_or(messages), link.outstanding_max),
            .bytes = std::min(o.bytes_max.value_or(bytes), link.outstanding_bytes_max)};
    };
    return {with_unset(4'096, 4u << 20), with_unset(131'072, adaptive_bytes_max)};
}

}  // namespace
}  // namespace detail

void flush_result::or_throw() const
{
    if (failures.empty())
        return;
    auto const& first = failures.front();
    net::throw_error(first.why->code, std::to_string(failures.size()) + " of "
                                          + std::to_string(succeeded + failures.size())
                                          + " sends failed; the first is message "
                                          + std::to_string(first.index) + ": " + first.why->text);
}

/// Sends in flight keep the window, but not the sender's handle.
struct send_pipeline::shared {
    sender to;
    std::shared_ptr<detail::pipeline_window> window;
};

send_pipeline::send_pipeline(sender to, pipeline_options options)
{
    if (options.messages_max == 0U || options.bytes_max == 0U || options.failures_max == 0)
        detail::require_none(
            "pipeline_options: messages_max, bytes_max and failures_max must be at least 1");
    if (!options.send.tag.empty())
        detail::require_none(
            "pipeline_options::send.tag is set, but each delivery needs its own tag");
    detail::require_none(detail::fault_in(options.send));
    auto const limits = detail::limits_of(options, to.core_->options());
    auto window =
        std::make_shared<detail::pipeline_window>(to.core_->session(), std::move(options), limits);
    shared_ = std::make_shared<shared const>(shared{std::move(to), std::move(window)});
}

executor const& send_pipeline::get_executor() const noexcept { return shared_->to.get_executor(); }

bool send_pipeline::queue(detail::prepared_message& m, failure_ptr& refusal) const
{
    auto const& link = *shared_->to.core_;
    if (m.refusal || link.ended()) {
        refusal = m.refusal ? m.refusal : link.failure();
        return false;
    }
    auto const size = m.octets.size() + m.tail.shared.size() + m.tail.moved.size();
    auto full = false;
    auto const index = shared_->window->add(size, full);
    if (!index) {
        refusal =
            detail::make_failure(make_error_code(error::queue_full),
                                 "too many pipelined sends failed (failures_max); call flush()");
        return false;
    }
    detail::pipelined_send done{.window = shared_->window, .index = *index, .size = size};
    link.core().lone().suspend();  // A pipeline is meant to batch its writes.
    shared_->to.start_send(std::move(m), shared_->window->send(), false,
                           detail::continue_with<outcome>(std::move(done)));
    return !full;
}

bool send_pipeline::queue(detail::prepared_message m) const
{
    failure_ptr refusal;
    auto const has_room = queue(m, refusal);
    if (refusal)
        net::throw_error(refusal->code, refusal->text);
    return has_room;
}

void send_pipeline::begin_time_slice() noexcept
{
    detail::push_time_slice_end = std::chrono::steady_clock::now() + detail::push_time_slice;
}

bool send_pipeline::is_time_slice_over() noexcept
{
    return std::chrono::steady_clock::now() >= detail::push_time_slice_end;
}

void send_pipeline::start_wait(detail::reply_ptr<> r) const
{
    shared_->window->wait({.push = std::move(r)});
}

void send_pipeline::start_push(detail::prepared_message m, detail::reply_ptr<> r) const
{
    failure_ptr refusal;
    auto const& posts = shared_->window->send().posts;
    if (queue(m, refusal))
        shared_->window->complete({.push = std::move(r)});
    else if (refusal)
        detail::refuse(*shared_->to.core_->completions(), std::move(r),
                       posts ? posts->note_failure(refusal) : refusal);
    else
        start_wait(std::move(r));
}

void send_pipeline::start_flush(detail::reply_ptr<flush_result> r) const
{
    shared_->window->wait({.flush = std::move(r)});
}

flush_result send_pipeline::flush() const
{
    return detail::wait_for<flush_result>([&](auto r) { start_flush(std::move(r)); });
}

}  // namespace sluice::client

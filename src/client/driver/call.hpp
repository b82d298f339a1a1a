// An application's call on its way to the strand, and the list that owns it while it waits there.
#pragma once

#include "client/state/io_names.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/detail/reply.hpp>

#include <algorithm>
#include <list>

namespace sluice::client::detail {

/// What a cancellation reaches, on the strand.
class cancel_target {
public:
    /// @param only_without_effect Asio's total cancellation
    virtual void on_cancel(std::uint64_t key, bool only_without_effect) = 0;

protected:
    ~cancel_target() = default;
};

/// Connects a caller's cancellation slot to wherever the call is. A signal that comes after this is
/// destroyed finds nothing.
class cancellation {
public:
    cancellation() noexcept = default;
    /// On the caller's thread. It stays empty if `reply` is null or cannot be cancelled.
    cancellation(reply_base* reply, connection_core& connection);
    cancellation(cancellation&&) noexcept = default;
    cancellation& operator=(cancellation&& other) noexcept;
    ~cancellation()
    {
        if (token_)
            unbind();
    }

    // ---- strand

    /// @returns false if the call was cancelled on its way
    bool bind(cancel_target& target, std::uint64_t key = 0) noexcept;
    void unbind() noexcept;

private:
    class token;
    std::shared_ptr<token> token_;
    bool bound_ = false;
};

template <class... Results>
struct call {
    reply_ptr<Results...> reply{};
    cancellation cancel{};
};

/// Whether giving a call up leaves no trace, as total cancellation requires.
enum class retraction : bool { impossible, possible };

/// Owns calls that wait for the same thing, in order, with their deadlines. Strand only.
/// @tparam Call call<...>, or a struct derived from it
template <class Call = call<>>
class call_list {
    struct waiter;
    using waiters = std::list<waiter, recycling_allocator<waiter>>;

public:
    /// Valid until its call leaves the list.
    using position = waiter*;
    /// Receives a call whose deadline has passed (error::timed_out) or that was cancelled
    /// (error::operation_aborted), and completes it.
    using give_up = std::function<void(Call, std::error_code)>;

    call_list(deadline_queue& deadlines, retraction kind, give_up f)
        : deadlines_{deadlines}, give_up_{std::move(f)}, kind_{kind}
    {
    }
    ~call_list() { assert(waiting_.empty()); }

    bool empty() const noexcept { return waiting_.empty(); }
    std::size_t size() const noexcept { return waiting_.size(); }
    Call& front() noexcept { return waiting_.front().held; }
    position last() noexcept { return &waiting_.back(); }
    Call& at(position p) noexcept { return p->held; }
    Call pop(position p) noexcept { return take(*p); }

    /// @returns false if it was cancelled on its way, and has been given up
    bool add(Call c, milliseconds timeout, clock_time now)
    {
        auto& added = waiting_.emplace_back(*this, std::move(c));
        added.place = std::prev(waiting_.end());
        deadlines_.arm(added, timeout, now);
        if (added.held.cancel.bind(added))
            return true;
        added.on_cancel(0, false);
        return false;
    }
    std::optional<Call> pop()
    {
        return waiting_.empty() ? std::nullopt : std::optional{take(waiting_.front())};
    }
    template <class F>
    bool contains(F f) const
    {
        return std::ranges::any_of(waiting_, f, &waiter::held);
    }
    /// The first call for which `f(Call const&)` is true.
    template <class F>
    std::optional<Call> pop_first(F f)
    {
        for (auto& w : waiting_)
            if (f(w.held))
                return take(w);
        return std::nullopt;
    }

private:
    struct waiter final : timed, cancel_target {
        waiter(call_list& of, Call c) : list{of}, held{std::move(c)} {}
        void on_time() override { list.expel(*this, error::timed_out); }
        void on_cancel(std::uint64_t, bool only_without_effect) override
        {
            if (!only_without_effect || list.kind_ == retraction::possible)
                list.expel(*this, error::operation_aborted);
        }

        call_list& list;
        Call held;
        typename waiters::iterator place;
    };

    Call take(waiter& w) noexcept
    {
        deadlines_.disarm(w);
        w.held.cancel.unbind();
        auto out = std::move(w.held);
        waiting_.erase(w.place);
        return out;
    }
    void expel(waiter& w, error why) { give_up_(take(w), make_error_code(why)); }

    deadline_queue& deadlines_;
    give_up give_up_;
    waiters waiting_;
    retraction kind_;
};

/// The code of `why`, or `otherwise` if that is null.
inline std::error_code code_of(failure_ptr const& why, error otherwise) noexcept
{
    return why ? why->code : make_error_code(otherwise);
}

/// Why a detach, end or close may be unwritten at its deadline.
inline constexpr auto what_holds_an_end =
    "earlier frames (an unfinished body_stream, a closed session window, or a silent peer)";

}  // namespace sluice::client::detail

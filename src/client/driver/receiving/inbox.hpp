// The deliveries that are ready for the application, and who may take them.
#pragma once

#include "client/driver/delivery_core.hpp"
#include "client/threads/handover_list.hpp"
#include "client/threads/short_mutex.hpp"

#include <sluice/client/detail/handler.hpp>

#include <deque>
#include <mutex>

namespace sluice::client::detail {

struct handler_lane;

/// A delivery that the engine has reported, and that is not in the inbox yet.
struct arrival {
    engine::incoming_delivery* delivery;
    clock_time at;
    std::uint8_t own_credit;  ///< what it has used of the application's: 1, or 0 if it was lent
};
using arrivals = std::deque<arrival>;

/// Filled on the strand and emptied on any thread. Calls that wait come first, then the handler.
/// Handlers are returned to the caller and never destroyed under the lock.
class inbox {
public:
    using handler = std::shared_ptr<unique_handler<void(client::delivery)>>;

    struct level {
        std::size_t count = 0;
        std::size_t bytes = 0;
    };
    struct taken {
        delivery_ref delivery{};
        bool needs_refill = false;  ///< the strand has more, and there is room now
        bool changes_lane = false;  ///< dispatching has to go on in lane()
        bool has_next = false;      ///< for a handler: more are left
        delivery_number next{};     ///< the oldest of those
    };
    enum class refusal : std::uint8_t {
        none,
        has_handler,
        closed,
        backlog,  ///< it is empty, and the strand has more
        in_line,  ///< the call must go through the mailbox: it is a batch that needs the backlog,
                  ///< or follows one
    };

    explicit inbox(std::size_t count_max) noexcept : half_full_{count_max / 2} {}

    // ---- any thread

    taken take(refusal& why);
    /// For a call that would wait for one delivery, and takes up to `count_max`. After
    /// refusal::in_line, no other call overtakes it until it calls leave_line().
    taken take_first(refusal& why, std::size_t count_max);
    void leave_line();
    /// For the rest of a batch.
    taken take_more();
    /// Exchanges `next` with the current handler. @returns true if the caller must start
    /// dispatching
    /// @param lane where `next` runs; null for the session's executor
    bool swap_handler(handler& next, std::shared_ptr<handler_lane> lane);
    std::shared_ptr<handler_lane> lane() const;
    /// Updates `current` to the handler in force, which `replaced` receives the previous one from.
    /// @param may_take false to check only whether dispatching goes on
    /// @param here the caller's lane
    /// @returns nothing once dispatching has stopped
    std::optional<taken> take_for_handler(handler& current, handler& replaced, bool may_take,
                                          handler_lane const* here);
    /// The id of the next delivery; any id if there is none.
    delivery_number oldest();
    /// Ends dispatching without another delivery. @returns the handler
    handler stop_dispatch();
    /// Removes all deliveries, and moves the handler to `dropped`.
    handover_list<delivery_ref> clear(handler& dropped);
    level filled() const;
    /// Whether it has fewer than `wanted` for a call, and the strand has more.
    bool lacks(std::size_t wanted) const;

    // ---- strand

    /// @param has_backlog more have arrived
    /// @param more_waits the strand wants to know when there is room
    /// @param notify_after unless 0, it also wants to know when so many are taken, or all
    /// @returns how many it holds now
    std::size_t add(handover_list<delivery_ref>& deliveries, level added, bool has_backlog,
                    bool more_waits, std::size_t notify_after);
    /// Queues a delivery that the application has had before.
    void put_back(delivery_ref d);
    /// The link is lost.
    void forget_backlog();
    void set_calls_wait(bool waiting);
    taken take_for_call();
    /// @returns the number of deliveries if the caller must start dispatching, else 0
    std::size_t claim_dispatch();
    bool has_handler() const;
    /// No more deliveries come. @returns the handler if it has nothing left to do
    handler close();
    /// From now on its bytes also count in `total`.
    void count_in(std::atomic<std::size_t>& total);

    /// Removes the deliveries for which `f(delivery_core&)` is true.
    template <class F>
    handover_list<delivery_ref> extract_if(F f)
    {
        handover_list<delivery_ref> removed;
        std::lock_guard const lock{mutex_};
        for (auto all = std::move(deliveries_); !all.empty();) {
            auto d = all.pop();
            auto const goes = f(*d);
            if (goes)
                subtract(*d);
            (goes ? removed : deliveries_).push(std::move(d));
        }
        more_waits_ = false;
        return removed;
    }

private:
    bool needs_backlog(std::size_t wanted) const noexcept;
    refusal why_not() const noexcept;
    taken pop() noexcept;
    void subtract(delivery_core const& d) noexcept;

    std::size_t const half_full_;
    mutable short_mutex mutex_;  // guards the members below
    handover_list<delivery_ref> deliveries_;
    level level_;
    std::size_t refill_at_ = 0;
    std::size_t in_line_ = 0;
    handler handler_;
    std::shared_ptr<handler_lane> lane_;
    std::atomic<std::size_t>* total_ = nullptr;
    bool has_backlog_ = false;
    bool more_waits_ = false;
    bool calls_wait_ = false;
    bool dispatching_ = false;
    bool closed_ = false;
};

}  // namespace sluice::client::detail

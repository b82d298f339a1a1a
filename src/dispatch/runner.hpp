// The thread of a dispatcher, the calls that wait for it, and its links.
#pragma once

#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/give_back.hpp"
#include "dispatch/arrival_queue.hpp"
#include "dispatch/failure_backoff.hpp"

#include <sluice/client/session.hpp>
#include <sluice/dispatch/detail/core.hpp>
#include <sluice/dispatch/dispatcher.hpp>
#include <sluice/dispatch/options.hpp>

#include <atomic>
#include <condition_variable>
#include <map>
#include <mutex>
#include <new>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

namespace sluice::dispatch::detail {

class runner;

/// Of one consumer. What follows the mutex changes when it is registered again.
struct place {
    consumer_options options{};
    unique_listener on_message{};

    std::mutex mutex;
    client::receiver receiver{};
    std::weak_ptr<runner> owner{};
    consumer_id id = 0;
    bool registered = false;
    /// What it would have returned to a log. It gets these first when it is registered again.
    std::vector<client::delivery> unread{};

    // ---- guarded by the register of links, like changes of the receiver
    std::vector<client::receiver> leaving{};  // that it had, and that are not quiet yet

    // ---- guarded by its owner's mutex
    std::shared_ptr<client::detail::gate> handlers{};  // of its receiver
};

struct message final : item {
    client::delivery what{};
    std::shared_ptr<place> from{};
    std::shared_ptr<place> called{};  // a former `from`, whose listener may be running
    std::uint32_t failures = 0;       // in this dispatcher, also of its earlier deliveries
    time_point::duration took{};      // by its listener's latest call; see runner::has_failed_
    bool is_seen = false;
    bool is_returned = false;  // to the peer, by the dispatcher or by a rollback
    bool is_rejection_noted = false;
};

class runner final : public std::enable_shared_from_this<runner>, private links {
public:
    using clock = std::chrono::steady_clock;

    runner(client::session session, dispatcher_options options, client::transaction first);

    void change(lifecycle_event e);
    /// Stops, and waits for a running listener.
    void stop_and_wait(milliseconds timeout);
    lifecycle state();
    std::shared_ptr<place> add(std::shared_ptr<place> p, client::receiver from);
    void remove(std::shared_ptr<place> const& p);
    std::vector<std::shared_ptr<place>> clear();
    void dispatch(consumer_id to, client::delivery d);
    /// As dispatch(), for one that has cost its link no credit.
    void bring(consumer_id to, client::delivery d);
    void acknowledge();
    /// Asks and waits.
    void run(request_kind kind, milliseconds timeout);
    /// The end of its owner.
    void shut() noexcept;
    client::delivery receive(place const& p, consumer_id id, milliseconds timeout, bool wait);

    std::size_t held();
    std::size_t waiting(consumer_id id);
    std::uint32_t credit(consumer_id id);
    bool closed();
    /// @param must_be_open throws instead of returning one that takes no sends
    client::transaction transaction(bool must_be_open);
    client::session const& session() const noexcept { return session_; }
    dispatcher_options const& options() const noexcept { return options_; }

private:
    /// Consumers that were let go under it end behind it: what their listeners hold may call us.
    class holding : public std::unique_lock<std::mutex> {
    public:
        explicit holding(runner& r) : std::unique_lock<std::mutex>{r.mutex_}, runner_{&r} {}
        holding(holding&&) = default;
        ~holding()
        {
            if (!owns_lock())
                return;
            auto const gone = std::exchange(runner_->gone_, {});
            unlock();
        }

    private:
        runner* runner_;
    };
    using lock = holding;

    // links
    void set_credit(consumer_id of, std::uint32_t credit) override;
    void add_credit(consumer_id of, std::uint32_t more) override;
    void drain(consumer_id of, std::uint64_t round) override;
    void ask_for_echo(consumer_id of) override;
    bool returns_by_detach(consumer_id of) const override;
    bool open_stand_in(consumer_id of) override;
    void reattach(consumer_id of) override;
    void hand_back(consumer_id of) override;
    void forget(consumer_id of) override;
    bool prepare_commit() override;
    bool await_sends() override;
    bool retire(item& it) override;
    void doom() override;
    void discharge(current_transaction::ending how) override;
    void declare() override;
    void tell(item& it, answer a) override;
    bool answered(item const& it) const override;
    bool answered_in_transaction(item const& it) const override;
    bool outlasts_detach(item const& it) const override;
    void on_next(item& it) override;
    validity validity_of(item const& it) const override;
    std::uint64_t fingerprint(item const& it) const override;
    void reassign(item& it) override;
    time_point now() const override { return clock::now(); }
    void end_session() override;
    void dispose(item& it) override;
    bool keeps(item const& it) const override;

    // failures
    bool returns_at_rollback(message const& m) const;
    clock::duration work_at_risk() const;
    void count_failure(message& m, std::string_view cause);
    void before_request(request_kind kind);
    /// @param thrown the end of the sentence "the listener threw", if it did
    void after_listener(message& m, std::optional<std::string> const& thrown);
    void note_rejection(message& m);
    void on_leaving(message& m) noexcept;
    void review_stalls();
    void end_stall(consumer_id id);

    /// Runs a step of the core, with the mutex held. A step that runs out of memory is left half
    /// done, so the dispatcher and its session end, and the peer redelivers what is unsettled.
    /// @returns false in that case
    template <class Step>
    bool guarded(Step step)
    {
        try {
            step();
            return true;
        } catch (std::bad_alloc const&) {
            on_out_of_memory();
            return false;
        }
    }
    void on_out_of_memory() noexcept;
    /// A completion handler that calls `step(runner&, results...)` with the mutex held.
    template <class Step>
    auto event(Step step);
    auto on_declared();
    void close_in_outage();
    bool peer_keeps_links() const;

    /// Of all that is guarded, with everything that has come by now taken in: who looks sees no
    /// difference to messages that are taken in as they come.
    lock hold();
    bool take_in_all();
    void start_thread();
    void thread_main();
    void deliver_until_closed(lock& l);
    void call_listener(message& m, lock& l);
    void wake() noexcept;
    bool wait(lock& l, std::condition_variable& on, clock::time_point until);
    void wait_for_listener(lock& l, clock::time_point until);
    void look_around();
    void observe_connection();
    void review_sends();
    /// Where there is no dispatcher any more.
    static void give_back(client::delivery const& d);
    void on_ready(consumer_id id);
    void on_news(consumer_id id, client::detail::link_news what);
    void on_attached(client::detail::receiver_core const* link);
    bool keep_if_from_log(place& p, client::delivery const& d);
    static std::vector<client::delivery> take_unread(place& p);
    void take_in_unread(consumer_id id);
    client::receiver const& link_of(consumer_id id) const;
    std::shared_ptr<place> place_of(consumer_id id) const;
    std::vector<consumer_id> removed_from(client::receiver const& link) const;
    void listen(consumer_id id);
    void watch(consumer_id id);
    void collect(consumer_id id);
    void take_unseen(consumer_id id);
    void check_removable(consumer_id id) const;
    void take_leave(consumer_id id);
    static void dismiss(place& p, bool now);
    void dismiss_all();
    void take_in(consumer_id to, client::delivery d);
    void check_open() const;
    [[noreturn]] void fail(std::error_code why) const;
    bool on_own_thread() const noexcept { return std::this_thread::get_id() == thread_id_; }
    std::uint64_t order_of(client::delivery const& d) noexcept;

    struct come {
        consumer_id to = 0;
        client::delivery what{};
    };

    client::session const session_;
    dispatcher_options const options_;
    /// Its messages and events come here, so that no call of it waits for the session's executor.
    std::shared_ptr<client::detail::handler_lane> const lane_;

    // Messages come one by one and are taken in by the batch: whoever brings them does not wait for
    // a thread that works, and wakes one that sleeps once.
    arrival_queue<come> come_;  // taken from only with mutex_
    enum class thread_state : std::uint8_t { none, sleeps, works };
    std::atomic<thread_state> thread_is_{thread_state::none};
    std::atomic<std::size_t> callers_{0};

    std::mutex mutex_;  // of all that follows
    std::vector<std::unique_ptr<message>> spare_;
    std::condition_variable work_;
    std::condition_variable changed_;
    message* last_received_ = nullptr;  // a rollback from outside the listeners is its failure
    core core_;
    failure_backoff backoff_;
    client::detail::failure_memory returned_{8'192};
    std::set<consumer_id> failing_;  // registered, and without progress since a failure
    bool has_failed_ = false;        // Before a listener's first failure, no call is timed.
    clock::duration discarded_{};    // work_at_risk() before the running listener's requests
    bool listener_rolled_back_ = false;
    bool has_unread_ = false;  // a place has got some since the last take_in_all()
    bool close_requested_ = false;
    std::uint64_t listener_turns_ = 0;  // odd while one is running
    std::unordered_map<consumer_id, std::shared_ptr<place>> places_;
    std::vector<std::shared_ptr<place>> gone_;  // see `holding`
    consumer_id ids_ = 0;
    std::uint64_t arrivals_ = std::uint64_t{1} << 32;
    client::transaction transaction_;  // the latest that was declared
    struct removed_consumer {
        std::shared_ptr<place> who{};
        client::receiver link{};  // `who` may have another by now
        bool is_in_register = true;
    };
    std::map<consumer_id, removed_consumer> removed_;
    std::map<consumer_id, client::receiver> stand_ins_;
    clock::time_point next_tick_{};
    std::optional<clock::time_point> awaits_sends_since_;  // see await_sends()
    std::string text_;  // what a discharge or the session's end said
    std::thread thread_;
    std::thread::id thread_id_{};
};

}  // namespace sluice::dispatch::detail

// Knows whether an object may start handlers, and which of them are still running.
#pragma once

#include "client/threads/short_mutex.hpp"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/strand.hpp>
#include <boost/intrusive/list.hpp>

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::client::detail {

/// Each receiver, session, connection, listener and container has one, and they form a tree.
/// Running a handler locks only its own gate; closing and inspecting walk the tree. Thread-safe.
class gate : public boost::intrusive::list_base_hook<> {
public:
    enum class code : std::uint8_t { handler, completion };

    /// Application code that runs on this thread. Check is_closed() after constructing it.
    class entry : public boost::intrusive::list_base_hook<> {
    public:
        explicit entry(gate& of, code kind = code::handler) noexcept;
        entry(entry const&) = delete;
        entry& operator=(entry const&) = delete;
        ~entry();

        /// See mark_waiting().
        std::shared_ptr<void const> mark() noexcept;

    private:
        friend gate;
        bool is_waiting() const noexcept;

        gate& of_;
        entry& outermost_;  // of this thread; it holds the marks
        code const kind_;
        std::thread::id const thread_ = std::this_thread::get_id();
        std::shared_ptr<void const> mark_;  // constant once `marks_` is above 0
        std::atomic<std::uint64_t> marks_{0};
    };

    /// The application code of a gate and its descendants at one moment.
    struct activity {
        unsigned working = 0;
        unsigned waiting = 0;  ///< in a Sluice call
        unsigned closing = 0;  ///< coroutines among the working that have started a close
        unsigned here = 0;     ///< coroutines among the working that started on the excepted thread
        unsigned excepted = 0;    ///< entries of the excepted thread
        unsigned queued = 0;      ///< reports that have not started
        unsigned replies = 0;     ///< of a responder, without an outcome
        std::uint64_t calls = 0;  ///< changes when one that waits begins another call
    };

    /// A child of a closed gate starts closed.
    explicit gate(std::shared_ptr<gate> parent = nullptr);
    gate(gate const&) = delete;
    gate& operator=(gate const&) = delete;
    ~gate();

    bool is_closed() const noexcept { return closed_.load(std::memory_order_acquire); }
    /// Closes it and its descendants.
    void close() noexcept;
    /// Leaves the descendants open: a link can still have its last messages to deliver.
    void close_alone() noexcept { closed_.store(true, std::memory_order_release); }

    /// Its handlers have had their time. In it and its descendants, this cancels the coroutines and
    /// triggers stop_token(). @returns whether a running handler can notice that
    bool interrupt() noexcept;
    bool is_interrupted() const noexcept { return interrupted_.load(std::memory_order_acquire); }
    /// It lives as long as the gate.
    std::stop_token const& stop_token();
    /// The suspended coroutines of it and its descendants no longer count, and are destroyed
    /// instead of being resumed. Neither this nor interrupt() affects one that has started a close.
    void abandon_coroutines() noexcept;

    /// Counts a report as queued while the result exists.
    static std::shared_ptr<void> expect_report(std::shared_ptr<gate> const& of);
    struct end_reply {
        std::shared_ptr<gate> owner;
        void operator()(gate* of) const noexcept { --of->replies_; }
    };
    using pending_reply = std::unique_ptr<gate, end_reply>;
    /// Counts a handler's reply while the result exists.
    static pending_reply begin_reply(std::shared_ptr<gate> const& of) noexcept;
    using strand = boost::asio::strand<boost::asio::any_io_executor>;
    struct held_coroutine {
        /// Spawn the coroutine on this. It runs on the strand, and tells the coroutine from other
        /// code there.
        boost::asio::any_io_executor executor;
        std::shared_ptr<void> running;  ///< the coroutine counts as working while this exists
        boost::asio::cancellation_slot cancellation;  ///< valid as long as `running`
    };
    static held_coroutine hold(std::shared_ptr<gate> const& of, strand const& on);
    /// Whether the caller is one of this gate's coroutines.
    bool runs_a_coroutine_here() const noexcept;
    /// It stays equal while the calling coroutine neither suspends nor starts work on its executor.
    static std::pair<std::uint64_t, long> coroutine_stamp() noexcept;
    /// Whether the caller is a coroutine of any gate.
    static bool is_in_coroutine() noexcept;
    /// @param up_to code::completion counts completion handlers too
    /// @param except a thread whose entries do not count
    activity inspect(code up_to, std::thread::id except) const noexcept;

private:
    struct coroutine : boost::intrusive::list_base_hook<>, std::enable_shared_from_this<coroutine> {
        explicit coroutine(strand where) noexcept : on{std::move(where)} {}

        strand const on;
        std::atomic<gate const*> of{nullptr};  ///< null once it has returned
        std::atomic<bool> is_abandoned{false};
        std::atomic<unsigned> executing{0};  ///< functions on its executor
        bool is_closing = false;             ///< guarded by that gate's mutex
        std::uint64_t resumptions = 0;       ///< these two belong to its strand
        boost::asio::cancellation_signal cancellation;
    };
    struct interruption {
        std::vector<std::shared_ptr<coroutine>> coroutines{};
        std::vector<std::stop_source> sources{};
    };
    class coroutine_executor;

    static coroutine*& current_coroutine() noexcept;
    void add_to(interruption& all);
    void add_to(activity& sum, code up_to, std::thread::id except) const noexcept;

    std::shared_ptr<gate> const parent_;
    std::atomic<bool> closed_{false};
    std::atomic<bool> interrupted_{false};
    std::atomic<unsigned> queued_{0};
    std::atomic<unsigned> replies_{0};
    mutable short_mutex mutex_;  // guards the members below; a parent's is locked first
    boost::intrusive::list<entry> entries_;
    boost::intrusive::list<gate> children_;
    bool closes_children_ = false;
    std::stop_source stop_source_{std::nostopstate};  // until the first stop_token()
    std::stop_token stop_token_;
    boost::intrusive::list<coroutine> coroutines_;
    std::thread::id coroutines_thread_;  // on which the latest one started
};

}  // namespace sluice::client::detail

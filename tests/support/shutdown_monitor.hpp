// Checks the shutdown contract against what an application can observe.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace sluice::test {

/// A test reports its handlers, closes and calls, and the monitor finds breaches of these rules:
///
///  1. No message handler of an object starts once its close has been called.
///  2. A close returns or completes after the object's running handlers have returned.
///  3. Every call completes exactly once.
///
/// Objects form a tree, and a close covers everything below its object. Thread-safe.
class shutdown_monitor {
public:
    using object = std::size_t;
    static constexpr object container = 0;
    /// A close waits at least this long for a handler that is blocked in a call of the library.
    static constexpr std::chrono::milliseconds blocked_grace{400};

    /// @param is_session the handlers below it run one at a time
    object add(object parent, std::string name, bool is_session = false)
    {
        std::lock_guard const lock{mutex_};
        auto added = objects_[parent];
        added.name = std::move(name);
        added.parent = parent;
        if (is_session)
            added.session = objects_.size();
        objects_.push_back(std::move(added));
        return objects_.size() - 1;
    }

    /// Lives while a handler for a message or a request runs.
    class handler_scope;

    /// A call that closes `o` has returned without waiting: an asynchronous close, or the last
    /// handle's destructor. A handler that the library had admitted may still enter its body,
    /// unless the caller is a handler of the same session.
    void close_started(object o)
    {
        std::lock_guard const lock{mutex_};
        limit_starts(o);
    }

    /// The calling handler, if any, is about to do something that may wait for a close. A close
    /// need not wait for it any more once `after` has passed.
    void excuse_handler(std::chrono::milliseconds after = {})
    {
        auto const from = clock::now() + after;
        std::lock_guard const lock{mutex_};
        if (auto* const own = own_handler())
            own->excused_from = std::min(own->excused_from, from);
    }

    /// The container's destructor is about to be called.
    void container_will_end()
    {
        excuse_handler();
        std::lock_guard const lock{mutex_};
        container_ends_ = true;
    }

    /// A blocking close of `o` has returned, or an asynchronous one has completed.
    void close_finished(object o)
    {
        auto const now = clock::now();
        std::lock_guard const lock{mutex_};
        auto const* const own = own_handler();
        for (auto const& h : running_)
            if (is_within(h.of, o) && &h != own && now < h.excused_from)
                add_fault("a handler of " + objects_[h.of].name + " still runs after the close of "
                          + objects_[o].name);
        for (object i = 0; i < objects_.size(); ++i)
            if (is_within(i, o))
                objects_[i].closed_with = o;
    }

    /// Call it before an asynchronous call. @returns its number
    std::size_t call_starts(std::string name)
    {
        std::lock_guard const lock{mutex_};
        calls_.push_back({.name = std::move(name)});
        return calls_.size() - 1;
    }
    /// The initiating function has returned. A callback must be called if that happened before the
    /// container's destructor began.
    void call_started(std::size_t call)
    {
        std::lock_guard const lock{mutex_};
        calls_[call].must_complete = !container_ends_;
    }
    void call_completed(std::size_t call)
    {
        std::lock_guard const lock{mutex_};
        if (std::exchange(calls_[call].completed, true))
            add_fault(calls_[call].name + " completes twice");
    }
    void expect_calls_completed()
    {
        std::lock_guard const lock{mutex_};
        for (auto const& c : calls_)
            if (c.must_complete && !c.completed)
                add_fault(c.name + " has not completed");
    }

    void report(std::string const& fault)
    {
        std::lock_guard const lock{mutex_};
        add_fault(fault);
    }
    /// One line for each; empty if the contract holds.
    std::string faults() const
    {
        std::lock_guard const lock{mutex_};
        return faults_;
    }

private:
    using clock = std::chrono::steady_clock;

    struct object_state {
        std::string name;
        object parent = container;
        std::optional<object> session{};
        std::optional<int> starts_left{};  // unset while it is open
        std::optional<object> closed_with{};
    };
    struct running_handler {
        object of = container;
        std::thread::id thread = std::this_thread::get_id();
        clock::time_point excused_from = clock::time_point::max();
    };
    struct call_state {
        std::string name;
        bool must_complete = false;
        bool completed = false;
    };

    std::list<running_handler>::iterator enter(object o)
    {
        std::lock_guard const lock{mutex_};
        auto& state = objects_[o];
        if (state.closed_with)
            add_fault("a handler of " + state.name + " starts after the close of "
                      + objects_[*state.closed_with].name + " has finished");
        else if (state.starts_left && --*state.starts_left < 0)
            add_fault("a handler of " + state.name + " starts after a close was called");
        return running_.insert(running_.end(), {.of = o});
    }
    void leave(std::list<running_handler>::iterator handler)
    {
        std::lock_guard const lock{mutex_};
        running_.erase(handler);
    }

    void limit_starts(object o)
    {
        for (object i = 0; i < objects_.size(); ++i) {
            if (!is_within(i, o))
                continue;
            auto& state = objects_[i];
            // While one handler of a session runs, no other can have been admitted.
            auto const session_is_busy = std::ranges::any_of(running_, [&](auto const& h) {
                return state.session && objects_[h.of].session == state.session;
            });
            state.starts_left = std::min(state.starts_left.value_or(1), session_is_busy ? 0 : 1);
        }
    }
    bool is_within(object o, object ancestor) const
    {
        while (o != ancestor && o != container) o = objects_[o].parent;
        return o == ancestor;
    }
    running_handler* own_handler()
    {
        for (auto& h : running_)
            if (h.thread == std::this_thread::get_id())
                return &h;
        return nullptr;
    }
    void add_fault(std::string const& fault)
    {
        if (faults_.find(fault + '\n') == std::string::npos)
            faults_ += fault + '\n';
    }

    mutable std::mutex mutex_;
    std::vector<object_state> objects_{{.name = "the container"}};
    std::list<running_handler> running_;
    std::vector<call_state> calls_;
    bool container_ends_ = false;
    std::string faults_;
};

class shutdown_monitor::handler_scope {
public:
    handler_scope(shutdown_monitor& monitor, object of)
        : monitor_{monitor}, entry_{monitor.enter(of)}
    {
    }
    ~handler_scope() { monitor_.leave(entry_); }
    handler_scope(handler_scope const&) = delete;
    handler_scope& operator=(handler_scope const&) = delete;

private:
    shutdown_monitor& monitor_;
    std::list<running_handler>::iterator entry_;
};

}  // namespace sluice::test

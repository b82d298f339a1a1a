// What any thread hands to a connection's strand: a queue with many producers and one consumer.
#pragma once

#include "client/threads/handover_list.hpp"
#include "client/threads/short_mutex.hpp"

#include <atomic>
#include <cstdint>
#include <mutex>

namespace sluice::client::detail {

template <class Command>
class mailbox {
public:
    /// Any thread. Destructors push too, so running out of memory here ends the process, as it does
    /// in the wake-up that follows. @returns false, with `parts` untouched, if it is closed
    template <class... Parts>
    [[gnu::always_inline]] bool push(Parts&&... parts) noexcept
    {
        std::lock_guard const lock{mutex_};
        if (is_closed())
            return false;
        if (commands_.empty())
            state_.store(state::filled, std::memory_order_seq_cst);
        commands_.emplace(std::forward<Parts>(parts)...);
        return true;
    }

    /// Strand.
    handover_list<Command> take_all() noexcept
    {
        return has_commands() ? take(state::empty) : handover_list<Command>{};
    }
    /// Strand. Returns what was taken and not run. @pre it has not been closed since
    void put_back(handover_list<Command>& rest) noexcept
    {
        if (rest.empty())
            return;
        std::lock_guard const lock{mutex_};
        rest.splice(commands_);
        commands_.splice(rest);
        state_.store(state::filled, std::memory_order_seq_cst);
    }
    /// Strand. Refuses all further commands. @returns what was left
    handover_list<Command> close() noexcept { return take(state::closed); }

    bool has_commands() const noexcept
    {
        return state_.load(std::memory_order_seq_cst) == state::filled;
    }
    bool is_closed() const noexcept
    {
        return state_.load(std::memory_order_acquire) == state::closed;
    }

private:
    enum class state : std::uint8_t { empty, filled, closed };

    handover_list<Command> take(state then) noexcept
    {
        std::lock_guard const lock{mutex_};
        state_.store(then, std::memory_order_seq_cst);
        return std::move(commands_);
    }

    short_mutex mutex_;
    handover_list<Command> commands_;
    std::atomic<state> state_{state::empty};  // changed under the lock
};

}  // namespace sluice::client::detail

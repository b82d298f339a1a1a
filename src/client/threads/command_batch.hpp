// Lets the commands of consecutive handlers share one wake-up, or one write.
#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <new>
#include <utility>

namespace sluice::client::detail {

/// While it exists, this thread runs handlers one after the other. The commands that they queue
/// for one connection can wait for its end, because a wake-up costs more than a handler.
/// The batches of one thread may overlap in any order, and the end of each releases what waits.
class command_batch {
public:
    /// A connection. It has to look for commands by itself soon, in case a handler is slow.
    class target {
    public:
        virtual std::shared_ptr<target> keep_for_batch() noexcept = 0;
        /// @param is_idle the thread has nothing else to do, and holds no lock
        virtual void on_batch_end(bool is_idle) noexcept = 0;

    protected:
        ~target() = default;
    };

    command_batch() noexcept { ++of_thread().batches; }
    command_batch(command_batch const&) = delete;
    command_batch& operator=(command_batch const&) = delete;
    ~command_batch()
    {
        auto& state = of_thread();
        --state.batches;
        if (auto* const kept = std::exchange(state.owed, nullptr)) {
            auto const owed = std::move(*kept);
            std::destroy_at(kept);
            owed->on_batch_end(is_idle_ && state.batches == 0 && state.commands <= light_max);
        }
    }

    /// See target::on_batch_end().
    void set_idle() noexcept { is_idle_ = true; }

    /// Whether this thread's handlers have queued many commands since the last call. Under such a
    /// load the I/O is better left to the I/O thread, whose cache holds the engine's state.
    static bool take_heavy_load() noexcept
    {
        return std::exchange(of_thread().load, 0) > light_max;
    }

    /// This thread has queued a command for `to`. @returns false if it has to wake `to` now
    /// @param looks_soon `to` will find the command by itself
    static bool defer(target& to, bool looks_soon) noexcept
    {
        constexpr unsigned commands_max = 64;  // so that the I/O thread can work meanwhile
        auto& state = of_thread();
        ++state.load;
        if (state.batches == 0 || !looks_soon)
            return false;
        if (!state.owed) [[unlikely]] {
            state.owed = ::new (&state.storage) std::shared_ptr<target>{to.keep_for_batch()};
            state.commands = 0;
        }
        return state.owed->get() == &to && ++state.commands % commands_max != 0;
    }

private:
    static constexpr unsigned light_max = 256;  // commands

    /// It has no destructor, so that it can be used while the thread ends.
    struct thread_state {
        alignas(
            std::shared_ptr<target>) std::array<std::byte, sizeof(std::shared_ptr<target>)> storage;
        std::shared_ptr<target>* owed;  // null, or in `storage`
        int batches;
        unsigned commands;
        unsigned load;
    };

    static thread_state& of_thread() noexcept
    {
        static constinit thread_local thread_state state{};
        return state;
    }

    bool is_idle_ = false;
};

}  // namespace sluice::client::detail

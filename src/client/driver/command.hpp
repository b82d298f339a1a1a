// What a connection's mailbox carries.
#pragma once

#include "client/driver/delivery_core.hpp"
#include "client/driver/send_call.hpp"

#include <variant>

namespace sluice::client::detail {

/// Work for the strand. Its owner calls one of the two functions.
class task {
public:
    virtual ~task() = default;
    virtual void run(connection_core& on) = 0;
    /// On any thread, once the connection has ended. It must not touch the strand's state.
    virtual void refuse() noexcept = 0;
    /// See command_loop::post_follow_up().
    virtual bool is_follow_up() const noexcept { return false; }

    static void* operator new(std::size_t size) { return recycle_allocate(size); }
    static void operator delete(void* p, std::size_t size) noexcept { recycle_free(p, size); }
};

/// Passes `State` to whichever function is called.
template <class State, class Run, class Refuse>
class function_task final : public task {
public:
    function_task(State state, Run f, Refuse otherwise)
        : run_{std::move(f)}, refuse_{std::move(otherwise)}, state_{std::move(state)}
    {
    }
    void run(connection_core& on) override { run_(on, std::move(state_)); }
    void refuse() noexcept override { refuse_(std::move(state_)); }

private:
    Run run_;
    Refuse refuse_;
    State state_;
};

struct send_command {
    send_command(sender_core& to, send_call&& c) noexcept : link{&to}, call{std::move(c)} {}

    sender_core* link;  // The task that drops its last handle comes later in the same mailbox.
    send_call call;
};

/// A task, a send, or a delivery with its outcome. The last two need no allocation.
using command = std::variant<std::unique_ptr<task>, send_command, delivery_ref>;

inline void prefetch_target(command const& c) noexcept
{
    if (auto const* const d = std::get_if<delivery_ref>(&c))
        prefetch_target(*d);
}

}  // namespace sluice::client::detail

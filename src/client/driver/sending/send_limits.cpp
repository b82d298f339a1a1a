// The default limit, the refusal, and the calls that wait for room.
#include "client/driver/sending/send_limits.hpp"

#include "io/memory_limit.hpp"

namespace sluice::client::detail {
namespace {

/// About what a send without an outcome takes beside its payload, here and in the engine.
constexpr std::size_t send_record_bytes = 1'024;

}  // namespace

send_limits::send_limits(link_core& link, sender_options& options)
    : link_{link},
      options_{options},
      waiters_{
          link_.core().deadlines(), retraction::possible, [this](call<> c, std::error_code why) {
              link_.complete(std::move(c),
                             make_failure(why, link_.refers_to() + ": still waiting for outcomes"
                                                   + link_.core().why_late(why)));
          }}
{
    if (options.outstanding_bytes_max != 0)
        return;
    options.outstanding_bytes_max = process_memory_limit() / 2;
    record_bytes_ = send_record_bytes;
    unchecked_max_ = std::min(unchecked_max_, options.outstanding_bytes_max / (2 * record_bytes_));
}

/// Also warns if the sends take more memory than wait_for_room() allows. Refusing them for that
/// would break programs that fit.
bool send_limits::exceeds_outstanding_max() noexcept
{
    if (unchecked_max_ == options_.outstanding_max || outstanding() > options_.outstanding_max)
        return true;
    auto const used = outstanding_memory();
    // The margin is for threads that have all found room at the same time.
    if (used - used / 16 > options_.outstanding_bytes_max && !warned_of_memory_.exchange(true)) {
        try {
            link_.warn(
                "outstanding sends",
                ": " + std::to_string(outstanding()) + " sends without an outcome take about "
                    + std::to_string(used >> 20U)
                    + " MiB, more than half of the process's memory limit; call wait_for_room() "
                      "before async_send()");
        } catch (std::bad_alloc const&) {  // The send itlink may still fit.
        }
    }
    return false;
}

failure_ptr send_limits::why_full(excess what) const
{
    auto const exceeded =
        what == excess::messages
            ? std::to_string(options_.outstanding_max) + " sends (outstanding_max)"
            : std::to_string(options_.outstanding_bytes_max) + " bytes (outstanding_bytes_max)";
    return make_failure(error::queue_full,
                        link_.refers_to() + ": " + exceeded
                            + " have no outcome yet; call wait_for_room() first");
}

bool send_limits::has_room() const noexcept
{
    return outstanding() < options_.outstanding_max
           && outstanding_memory() < options_.outstanding_bytes_max;
}

void send_limits::start_wait_for_room(milliseconds timeout, reply_ptr<> r)
{
    if (has_room() && !link_.ended())
        return link_.complete(std::move(r), {}, nullptr);
    auto const link = link_.shared_from_this();
    link_.core().submit(
        link_.core().make_call(std::move(r)),
        [this, link, timeout](connection_core& on, call<> c) {
            waiters_.add(std::move(c), timeout, on.now());
            serve_waiters();
        },
        [link](call<> c) { link->complete(std::move(c), link->why_disconnected()); });
}

void send_limits::serve_waiters()
{
    while (!waiters_.empty() && (link_.ended() || has_room()))
        link_.complete(*waiters_.pop(), link_.failure());
}

}  // namespace sluice::client::detail

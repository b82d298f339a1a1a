// Backpressure first, then the close.
#include "client/server/buffer_watch.hpp"

#include "client/driver/session_core.hpp"
#include "client/server/listener_core.hpp"

namespace sluice::client::detail {
namespace {

/// Bytes received between two checks, which visit every session.
constexpr std::uint64_t check_every = std::uint64_t{256} * 1024;
constexpr milliseconds paused_check_every{10};
/// How long the application may take nothing from a paused connection.
constexpr milliseconds paused_patience{2'000};

}  // namespace

void buffer_watch::check()
{
    if (owner_.ended())
        return;
    auto const received = owner_.engine().counters().bytes_received;
    auto const grew = received - checked_at_ >= check_every;
    // What the application has taken since must stop counting against other connections.
    if (!grew && held_ == 0)
        return;
    if (grew)
        checked_at_ = received;
    auto held = detached_bytes_.load();
    for (auto const& s : owner_.sessions()) held += s->untaken_bytes();
    auto const has_shrunk = held < held_;
    auto const total = listener_.on_buffered(std::exchange(held_, held), held);
    auto const& limits = listener_.options();
    if (total > limits.buffered_max / 2)
        owner_.engine().free_spare();
    if (grew && total > limits.buffered_max && held >= check_every)
        close(total, limits.buffered_max, "all connections");
    else if (held <= limits.connection_buffered_max)
        resume();
    else if (grew || paused_)
        pause(has_shrunk);
}

void buffer_watch::pause(bool has_shrunk)
{
    if (!std::exchange(paused_, true) || has_shrunk)
        shrunk_at_ = owner_.now();
    if (owner_.closing() || owner_.now() - shrunk_at_ >= paused_patience)
        return close(held_, listener_.options().connection_buffered_max, "this connection");
    owner_.transport()->hold_input(true, owner_.now());
    if (!next_check_.armed())
        owner_.arm(next_check_, paused_check_every);
}

void buffer_watch::resume()
{
    if (!std::exchange(paused_, false))
        return;
    owner_.disarm(next_check_);
    owner_.transport()->hold_input(false, owner_.now());
}

void buffer_watch::close(std::size_t held, std::size_t limit, char const* where)
{
    resume();  // for the peer's close
    owner_.close_for(
        {.condition = condition::resource_limit_exceeded,
         .description = "bytes of incomplete or unread messages: " + std::to_string(held)
                        + ", more than " + std::to_string(limit) + " on " + where,
         .info = {}});
}

void buffer_watch::on_closed()
{
    resume();
    listener_.on_buffered(std::exchange(held_, 0), 0);
}

}  // namespace sluice::client::detail

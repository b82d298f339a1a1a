// What the node does with the acceptor's events.
#include "node/peer_set.hpp"

#include "node/node_core.hpp"
#include "node/peer.hpp"

#include <algorithm>

namespace sluice::node::detail {

peer_set::peer_set(node_core& core, std::shared_ptr<io::io_thread> thread)
    : acceptor{std::move(thread),
               {.connections_max = core.options().connections_max,
                .handshake_timeout = core.options().handshake_timeout,
                .websocket_origins = core.options().websocket_origins}},
      core_{core},
      buffers_{.connection_max = core.options().connection_buffered_max,
               .total_max = core.memory().buffered_max()},
      password_checks_{core.options().password_checks_max}
{
}

void peer_set::on_connection(std::unique_ptr<net::byte_stream> stream, io::clock_time time_left)
{
    auto const made = std::make_shared<peer>(core_, io());
    peers_.emplace(made.get(), made);
    ++accepted_;
    apply_connection_limit();
    try {
        made->begin(std::move(stream), time_left);
    } catch (std::bad_alloc const&) {
        on_out_of_memory();
        core_.remove(*made);
    }
}

std::shared_ptr<peer> peer_set::find(peer& p) const
{
    auto const it = peers_.find(&p);
    return it == peers_.end() ? nullptr : it->second;
}

void peer_set::remove(peer& p)
{
    peers_.erase(&p);
    apply_connection_limit();
}

void peer_set::on_handshake_failed(std::string const& text)
{
    core_.count_failed_handshake();
    if (!core_.options().on_handshake_failed)
        core_.warn(warning::connection, [&] { return text; });
    core_.report(core_.options().on_handshake_failed, text);
}

void peer_set::on_cannot_accept(std::string const& text)
{
    core_.warn(warning::cannot_accept, [&] { return text; });
}

void peer_set::on_out_of_memory() { core_.on_out_of_memory(); }

bool peer_set::at_rest()
{
    return std::ranges::all_of(peers_, [](auto const& entry) { return entry.second->at_rest(); });
}

void peer_set::close_connections()
{
    for (auto const& [raw, p] : peers_)
        p->close(condition::connection_forced, "the node is stopping");
}

void peer_set::drop_connections()
{
    auto const left = peers_;
    for (auto const& [raw, p] : left) p->lose(make_error_code(error::operation_aborted));
}

void peer_set::on_stopped() { core_.on_stopped(); }

}  // namespace sluice::node::detail

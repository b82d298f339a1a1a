// Requests that are withdrawn, or that nobody answers.
#include "client/server/server_requests.hpp"

#include "client/driver/session_core.hpp"
#include "client/server/accepted_connection.hpp"
#include "net/random_hex.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/reader.hpp>

namespace sluice::client::detail {

peer_asked::peer_asked(accepted_connection& from) : server{from}, connection{from.connection()} {}

void peer_asked::on_strand(std::function<void(accepted_connection&)> f,
                           std::function<void()> otherwise) const
{
    connection->submit(
        std::move(f), [to = &server](connection_core&, auto const& run) { run(*to); },
        [otherwise = std::move(otherwise)](auto const&) {
            if (otherwise)
                otherwise();
        });
}

void peer_asked::withdraw() noexcept
{
    auto expected = place::waits;
    if (withdrawn && place_.compare_exchange_strong(expected, place::withdrawn))
        withdrawn->fetch_add(1);
}

bool peer_asked::hand_over() noexcept
{
    auto expected = place::waits;
    if (place_.compare_exchange_strong(expected, place::handed_over))
        return true;
    withdrawn->fetch_sub(1);
    answered.store(true);
    return false;
}

connection_asked::connection_asked(accepted_connection& from, sluice::open const& remote)
    : peer_asked{from},
      container_id{remote.container_id},
      hostname{remote.hostname.value_or(std::string_view{})},
      desired_capabilities{texts(remote.desired_capabilities)},
      properties{copy(remote.properties)}
{
}

bool is_to_coordinator(attach const& a)
{
    constexpr std::uint64_t coordinator_code = 0x30;
    return peek_descriptor(a.target.encoded) == coordinator_code;
}

link_asked::link_asked(accepted_connection& from, engine::link& l) : peer_asked{from}, what{&l}
{
    auto const& a = l.remote_attach();
    session = static_cast<session_core*>(l.session().context)->shared_from_this();
    name = l.name();
    peer_sends = l.role() == role::receiver;
    to_coordinator = is_to_coordinator(a);
    source = source_of(a);
    if (to_coordinator)
        encoded_target = copy(a.target);
    else
        target = target_of(a);
    if ((peer_sends ? target : source).dynamic)
        dynamic_address = "dynamic-" + net::random_hex(32);
    snd_settle_mode = a.snd_settle_mode;
    rcv_settle_mode = a.rcv_settle_mode;
    max_message_size = a.max_message_size.value_or(0);
    properties = copy(a.properties);
}

connection_asked::~connection_asked()
{
    if (!answered)
        on_strand([](accepted_connection& on) { on.refuse(nobody_answered()); });
}
session_asked::~session_asked()
{
    if (!answered)
        on_strand([](accepted_connection& on) { on.requests().refuse_forgotten(); });
}
link_asked::~link_asked()
{
    if (!answered)
        on_strand([](accepted_connection& on) { on.requests().refuse_forgotten(); });
}

}  // namespace sluice::client::detail

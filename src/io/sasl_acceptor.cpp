// Runs the mechanism that the peer has chosen.
#include "io/sasl_acceptor.hpp"

#include <algorithm>
#include <limits>
#include <tuple>

namespace sluice::io {

sasl_acceptor::sasl_acceptor(net::sasl_server_options who, net::stream_security const& security)
    : options_{std::move(who)}
{
    options_.certificate_user = security.peer_common_name;
    options_.plain = options_.plain || security.encrypted || security.loopback;
}

void sasl_acceptor::configure(engine::connection_options& options, clock_time time_left) const
{
    options.listener = true;
    options.writes_between = true;
    options.sasl = options_.open() ? engine::sasl_mode::accepted : engine::sasl_mode::required;
    options.handshake_timeout_ms = static_cast<std::uint32_t>(
        std::clamp<std::int64_t>(time_left.count(), 1, std::numeric_limits<std::int32_t>::max()));
}

sasl_acceptor::slow_check sasl_acceptor::on_event(engine::connection& engine,
                                                  engine::event_kind kind, work_limit& checks)
{
    if (kind == engine::event_kind::sasl_init)
        exchange_ = net::make_sasl_server(engine.sasl_mechanism(), options_);
    if (!exchange_ || !exchange_->is_slow()) {
        respond(engine, exchange_ ? exchange_->respond(engine.sasl_bytes()) : answer{});
        return {};
    }
    auto ticket = checks.take();
    if (!ticket) {
        exchange_.reset();
        std::ignore = engine.sasl_outcome(sasl_code::sys_temp);
        return {};
    }
    return [exchange = exchange_, response = engine.sasl_bytes(),
            ticket = std::move(ticket)]() mutable {
        auto const held = std::move(ticket);  // The peer may log in again right after the result.
        return exchange->respond(response);
    };
}

void sasl_acceptor::respond(engine::connection& engine, answer const& result)
{
    using step = net::sasl_server::step;
    if (result.what == step::challenge) {
        std::ignore = engine.sasl_challenge(result.octets);
        return;
    }
    auto const accepted = result.what == step::accepted;
    if (accepted)
        user_ = exchange_->user();
    exchange_.reset();
    std::ignore = engine.sasl_outcome(accepted ? sasl_code::ok : sasl_code::auth, result.octets);
}

}  // namespace sluice::io

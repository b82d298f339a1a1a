#include "tools/probe/broker_connection.hpp"

#include "tools/probe/stop_signals.hpp"

#include <sluice/net/sasl_scram.hpp>
#include <sluice/net/transport.hpp>

#include <fmt/format.h>

#include <thread>

namespace sluice::tools::probe {

broker_connection::broker_connection(broker_target const& target, std::string const& default_id,
                                     std::uint32_t frame_size, audited_wire::handler on_event)
    : target_{target}, on_event_{std::move(on_event)}
{
    connect();
    engine::connection_options options{
        .container_id = target.container_id.empty() ? default_id : target.container_id,
        .hostname = target.hostname,
        .sasl = target.sasl ? engine::sasl_mode::required : engine::sasl_mode::none,
        .max_frame_size = frame_size,
        .outgoing_frame_max = frame_size,
        .idle_timeout_ms = 0};
    wire_.emplace(io_, std::move(stream_), std::move(options),
                  [this](engine::event const& e) { this->on_event(e); });
    if (engine().open())
        throw cannot_probe{"the container id and host name do not fit an open frame of 512 bytes"};
    run_until([this] { return opened_ || !failure_.empty(); }, patience);
    if (!opened_ || !failure_.empty())
        throw broker_unreachable{
            fmt::format("cannot open a connection to {}: {}", target.url.to_string(),
                        failure_.empty() ? "the broker did not answer" : failure_)};
}

void broker_connection::connect()
{
    std::optional<net::connect_result> result;
    auto const attempt =
        net::connect_transport(io_.get_executor(), target_.url, {.timeout = patience}, target_.tls,
                               [&](net::connect_result r) { result = std::move(r); });
    while (!result && !stop_signals::overdue()) io_.run_one_for(milliseconds{10});
    if (!result)
        throw cannot_probe{"interrupted"};
    if (result->code)
        throw broker_unreachable{result->text};
    stream_ = std::move(result->stream);
}

void broker_connection::start_sasl()
{
    auto const security = wire_->stream().security();
    auto const who = target_.credentials.value_or(net::credentials{});
    net::sasl_means const means{.credentials = target_.credentials.has_value(),
                                .scram_possible = net::scram_is_prepared(who.user)
                                                  && net::scram_is_prepared(who.password),
                                .certificate = security.encrypted && !target_.tls.cert_file.empty(),
                                .may_send_secrets = security.encrypted || security.loopback
                                                    || target_.allow_plain_unencrypted};
    auto const preference = net::sasl_prefer(means, target_.mechanisms);
    auto const chosen = net::sasl_choose(preference, engine().sasl_mechanisms(), &failure_);
    if (chosen.empty())
        return;
    using made_client = result<std::unique_ptr<net::sasl_client>>;
    auto const hash = net::scram_hash_of(chosen);
    auto made = hash                   ? net::sasl_scram(*hash, who)
                : chosen == "PLAIN"    ? net::sasl_plain(who)
                : chosen == "EXTERNAL" ? made_client{net::sasl_external()}
                                       : made_client{net::sasl_anonymous()};
    if (!made) {
        failure_ = fmt::format("SASL {} cannot send this user name or password", chosen);
        return;
    }
    sasl_ = std::move(*made);
    auto const first = sasl_->initial_response();
    engine().sasl_init(sasl_->mechanism(), first ? std::optional<bytes_view>{*first} : std::nullopt,
                       target_.hostname);
}

void broker_connection::on_event(engine::event const& e)
{
    using enum engine::event_kind;
    if (opened_)
        return on_event_(e);
    if (!failure_.empty())
        return;
    if (e.kind == sasl_mechanisms) {
        start_sasl();
    } else if (e.kind == sasl_challenge) {
        if (auto const response = sasl_->respond(engine().sasl_bytes()))
            engine().sasl_response(*response);
        else
            failure_ = "the login failed: " + sasl_->fault();
    } else if (e.kind == sasl_outcome && e.code) {
        failure_ = "the broker refused the login; check the user name and password";
    } else if (e.kind == sasl_outcome && sasl_->finish(engine().sasl_bytes())) {
        failure_ = "the login failed: " + sasl_->fault();
    } else if (e.kind == connection_closed) {
        failure_ = engine().error().empty() ? e.code.message() : engine().error().to_string();
    }
    opened_ = e.kind == connection_opened;
}

void broker_connection::exchange()
{
    auto const transfers = wire_->seen().peer_transfers;
    wire_->read();
    if (delays_left_ > 0 && wire_->seen().peer_transfers != transfers) {
        --delays_left_;
        std::this_thread::sleep_for(milliseconds{3});
        wire_->read();
    }
    if (failure_.empty())
        wire_->write();
}

bool broker_connection::run_until(std::function<bool()> const& done, milliseconds silence)
{
    auto const started = probe_clock::now();
    auto progress = started;
    while (true) {
        auto const now = probe_clock::now();  // before the read, in case this process is paused
        auto const frames = wire_->seen().frames;
        exchange();
        if (done())
            return true;
        if (wire_->finished() || stop_signals::overdue() || now - started > 10 * patience + silence)
            return false;
        if (wire_->seen().frames != frames) {
            progress = probe_clock::now();
            continue;
        }
        if (now - progress >= silence)
            return false;
        wire_->arm();
        io_.run_one_for(milliseconds{10});
    }
}

}  // namespace sluice::tools::probe

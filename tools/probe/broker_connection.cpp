#include "tools/probe/broker_connection.hpp"

#include "client/state/peer_profile.hpp"
#include "tools/probe/stop_signals.hpp"

#include <sluice/net/transport.hpp>

#include <cstdio>
#include <format>
#include <mutex>
#include <print>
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
        .idle_timeout_ms = 0,
        .applies_workarounds = false};  // They would hide the faults that the probe looks for.
    wire_.emplace(io_, std::move(stream_), std::move(options),
                  [this](engine::event const& e) { this->on_event(e); });
    if (engine().open())
        throw cannot_probe{"the container id and host name do not fit an open frame of 512 bytes"};
    run_until([this] { return opened_ || !failure_.empty(); }, patience);
    if (!opened_ || !failure_.empty())
        throw broker_unreachable{
            std::format("cannot open a connection to {}: {}", target.url.to_string(),
                        failure_.empty() ? "the broker did not answer" : failure_)};
}

void broker_connection::connect()
{
    std::optional<net::connect_result> result;
    auto const attempt =
        net::connect_transport(io_.get_executor(), target_.url, {.timeout = patience}, target_.tls,
                               {}, [&](net::connect_result r) { result = std::move(r); });
    while (!result && !stop_signals::overdue()) io_.run_one_for(milliseconds{10});
    if (!result)
        throw cannot_probe{"interrupted"};
    if (result->code)
        throw broker_unreachable{result->text};
    stream_ = std::move(result->stream);
}

void broker_connection::start_sasl()
{
    client::connection_options options;
    options.sasl_mechanisms = target_.mechanisms;
    options.allow_plain_unencrypted = target_.allow_plain_unencrypted;
    options.tls = target_.tls;
    auto const& who = target_.credentials;
    auto const choice = client::detail::choose_login(options, who, wire_->stream().security(),
                                                     engine().sasl_mechanisms());
    failure_ = choice.fault;
    if (choice.code)
        return;
    static std::once_flag warned;  // every test has its own connection
    if (!choice.unused.empty())
        std::call_once(warned, [&] { std::print(stderr, "sluice: warning: {}\n", choice.unused); });
    auto made = client::detail::make_sasl_client(
        choice.mechanism, {.user = who.user.value_or(""), .password = who.password.value_or("")},
        target_.url);
    if (!made) {
        failure_ = std::format("SASL {} cannot send this user name or password", choice.mechanism);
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
        if (auto const remedy = client::detail::remedy_for(engine().error()); !remedy.empty())
            failure_.append("; ").append(remedy);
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

#include "codec/each_symbol.hpp"
#include "codec/wording.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/frame.hpp>
#include <sluice/engine/condition.hpp>
#include <sluice/engine/detail/fault_of.hpp>
#include <sluice/engine/detail/sasl_exchange.hpp>

#include <algorithm>

namespace sluice::engine::detail {
namespace {

template <class Frame>
void append_sasl_frame(bytes& out, Frame const& frame)
{
    auto const before = out.size();
    out.resize(before + frame_header_size);
    append(out, frame);
    write_frame_header(out.data() + before, static_cast<std::uint32_t>(out.size() - before),
                       frame_type::sasl, 0);
}

sasl_exchange::result out_of_turn(std::uint64_t descriptor)
{
    return {.failure = error::frame_out_of_state,
            .text = frame_name(descriptor) + " out of turn [5.3.2]",
            .condition = condition::illegal_state};
}

}  // namespace

void sasl_exchange::start(bool listener, bytes& out)
{
    step_ = listener ? step::wait_init : step::wait_mechanisms;
    if (!listener)
        return;
    std::vector<symbol> const offered(offer_.begin(), offer_.end());
    append_sasl_frame(
        out, sasl_mechanisms{.sasl_server_mechanisms = {std::span<symbol const>{offered}}});
}

template <class Frame>
sasl_exchange::result sasl_exchange::decode_and_take(bytes_view body, bytes& out)
{
    Frame frame;
    auto text = fault_of(body, frame);  // "exactly one AMQP type" [5.3.1]
    if (text.empty())
        return take(frame, out);
    return {.failure = error::invalid_value,
            .text = std::move(text),
            .condition = condition::decode_error};
}

sasl_exchange::result sasl_exchange::on_frame(bytes_view body, bytes& out)
{
    auto const descriptor = peek_descriptor(body);
    if (descriptor == 0x40 && step_ == step::wait_mechanisms)
        return decode_and_take<sasl_mechanisms>(body, out);
    if (descriptor == 0x41 && step_ == step::wait_init)
        return decode_and_take<sasl_init>(body, out);
    if (descriptor == 0x42 && step_ == step::wait_challenge)
        return decode_and_take<sasl_challenge>(body, out);
    if (descriptor == 0x43
        && (step_ == step::wait_response || step_ == step::wait_initial_response))
        return decode_and_take<sasl_response>(body, out);
    if (descriptor == 0x44 && (step_ == step::wait_challenge || step_ == step::choose))
        return decode_and_take<sasl_outcome>(body, out);
    return out_of_turn(descriptor);
}

sasl_exchange::result sasl_exchange::report(event_kind kind, bytes_view data, step next)
{
    data_.assign(data.begin(), data.end());
    step_ = next;
    return {.event = kind};
}

sasl_exchange::result sasl_exchange::take(sasl_mechanisms const& frame, bytes& /*out*/)
{
    sluice::detail::for_each_symbol(frame.sasl_server_mechanisms, [this](symbol each) {
        mechanisms_.emplace_back(each.text);
        return true;
    });
    return report(event_kind::sasl_mechanisms, {}, step::choose);
}

/// An empty challenge requests PLAIN's missing initial response [RFC 4422, 5]. The owner cannot
/// distinguish a missing response from an empty one, so it sees both frames as one init.
sasl_exchange::result sasl_exchange::take(sasl_init const& frame, bytes& out)
{
    mechanism_ = std::string{frame.mechanism.text};
    if (!frame.initial_response && mechanism_ == "PLAIN"
        && std::ranges::count(offer_, mechanism_) != 0) {
        append_sasl_frame(out, sasl_challenge{});
        step_ = step::wait_initial_response;
        return {};
    }
    return report(event_kind::sasl_init, frame.initial_response.value_or(bytes_view{}),
                  step::decide);
}

sasl_exchange::result sasl_exchange::take(sasl_challenge const& frame, bytes& /*out*/)
{
    return report(event_kind::sasl_challenge, frame.challenge, step::respond);
}

sasl_exchange::result sasl_exchange::take(sasl_response const& frame, bytes& /*out*/)
{
    auto const initial = step_ == step::wait_initial_response;
    return report(initial ? event_kind::sasl_init : event_kind::sasl_response, frame.response,
                  step::decide);
}

sasl_exchange::result sasl_exchange::take(sasl_outcome const& frame, bytes& /*out*/)
{
    // Before a mechanism is chosen, the peer may refuse but cannot accept.
    if (step_ == step::choose && frame.code == sasl_code::ok)
        return out_of_turn(0x44);
    auto const ok = frame.code == sasl_code::ok;
    auto outcome = report(event_kind::sasl_outcome, frame.additional_data.value_or(bytes_view{}),
                          ok ? step::done : step_);
    if (ok)
        return outcome;
    constexpr char const* names[] = {"ok", "auth", "sys", "sys-perm", "sys-temp"};
    outcome.failure = frame.code == sasl_code::auth       ? error::sasl_auth_failed
                      : frame.code == sasl_code::sys_temp ? error::sasl_temporary_error
                                                          : error::sasl_system_error;
    outcome.text = std::string{"SASL outcome "} + names[static_cast<std::size_t>(frame.code)]
                   + " for mechanism " + mechanism_ + " [5.3.3.6]";
    outcome.condition = condition::unauthorized_access;
    return outcome;
}

bool sasl_exchange::init(std::string_view mechanism, std::optional<bytes_view> initial_response,
                         std::string_view hostname, bytes& out)
{
    if (step_ != step::choose)
        return false;
    sasl_init frame{
        .mechanism = mechanism, .initial_response = initial_response, .hostname = std::nullopt};
    if (!hostname.empty())
        frame.hostname = hostname;
    mechanism_ = std::string{mechanism};
    append_sasl_frame(out, frame);
    step_ = step::wait_challenge;
    return true;
}

bool sasl_exchange::respond(bytes_view response, bytes& out)
{
    if (step_ != step::respond)
        return false;
    append_sasl_frame(out, sasl_response{.response = response});
    step_ = step::wait_challenge;
    return true;
}

bool sasl_exchange::challenge(bytes_view challenge, bytes& out)
{
    if (step_ != step::decide)
        return false;
    append_sasl_frame(out, sasl_challenge{.challenge = challenge});
    step_ = step::wait_response;
    return true;
}

bool sasl_exchange::conclude(sasl_code code, bytes_view additional, bytes& out)
{
    if (step_ != step::decide)
        return false;
    sasl_outcome frame{.code = code, .additional_data = std::nullopt};
    if (!additional.empty())
        frame.additional_data = additional;
    append_sasl_frame(out, frame);
    step_ = step::done;
    return true;
}

}  // namespace sluice::engine::detail

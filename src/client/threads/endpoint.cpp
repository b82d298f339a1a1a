// The text of a failure: what failed, and the condition if there is one.
#include "client/threads/endpoint.hpp"

#include "client/threads/diagnostics.hpp"
#include "client/state/peer_profile.hpp"

#include <sluice/client/detail/reply.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/codec/reader.hpp>

namespace sluice::client {

std::optional<redirection> redirection_of(amqp_error const& error)
{
    if (error.condition != condition::connection_redirect
        && error.condition != condition::link_redirect)
        return std::nullopt;
    map_reader const info{raw_value{error.info}};
    auto const text = [&](char const* key) {
        return std::string{as_text(info.find(key)).value_or(std::string_view{})};
    };
    redirection out{.hostname = text("hostname"),
                    .network_host = text("network-host"),
                    .port = 0,
                    .address = text("address")};
    auto const port = as_integer(info.find("port")).value_or(0);
    if (port > 0 && port <= 65535)
        out.port = static_cast<std::uint16_t>(port);
    if (out.network_host.empty())
        out.network_host = out.hostname;
    if (out.network_host.empty())
        return std::nullopt;
    return out;
}

namespace detail {
namespace {

std::string to_text(redirection const& to)
{
    auto out = "; the peer redirects to " + to.network_host;
    if (to.port != 0)
        out += ":" + std::to_string(to.port);
    if (!to.hostname.empty() && to.hostname != to.network_host)
        out += " with the hostname '" + to.hostname + "'";
    if (!to.address.empty())
        out += " for '" + to.address + "'";
    return out;
}

}  // namespace

std::string what_was_thrown()
{
    try {
        throw;
    } catch (std::exception const& e) {
        return std::string{"threw: "} + e.what();
    } catch (...) {
        return "threw something that is not a std::exception";
    }
}

bool set_exception_is_logged(bool is) noexcept
{
    constinit static thread_local bool is_logged = false;
    return std::exchange(is_logged, is);
}

failure_ptr make_failure(std::error_code code, std::string what, amqp_error error)
{
    constexpr std::size_t text_max = 8'192;
    // `what` may quote a failure that has said it.
    if (auto const said = ": " + error.to_string();
        !error.empty() && what.find(said) == what.npos) {
        what += said;
        if (auto const to = redirection_of(error))
            what += to_text(*to);
        if (auto const remedy = remedy_for(error); !remedy.empty())
            what.append("; ").append(remedy);
        if (code == sluice::error::frame_too_large)
            what += "; raise connection_options::max_frame_size, which a long selector needs too";
    }
    if (error.empty() && code != sluice::error::link_refused && what.ends_with(" by the peer"))
        what += " without an error";
    return std::make_shared<client::failure const>(client::failure{
        .code = code, .error = std::move(error), .text = printable(what, text_max)});
}

}  // namespace detail
std::exception_ptr detail::exception_of(std::error_code code, failure_ptr const& why) noexcept
try {
    if (!why || why->error.empty())
        net::throw_error(code, why ? why->text : std::string{});
    try {
        net::throw_error(code, why->text);
    } catch (boost::system::system_error const& e) {
        throw condition_error{e, why};
    }
} catch (...) {
    return std::current_exception();
}

}  // namespace sluice::client

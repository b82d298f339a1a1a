// Why something ended: a code, the peer's condition, and a sentence for people.
#pragma once

#include <sluice/codec/detail/formatter.hpp>
#include <sluice/engine/condition.hpp>
#include <sluice/export.hpp>
#include <sluice/net/error.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace sluice::client {

using error_code = net::error_code;

/// Why a connection, session or link ended or a call failed. Immutable once made.
struct failure {
    std::error_code code;  ///< none after a clean end by ourselves
    amqp_error error;      ///< the peer's condition, or ours; empty if there is none
    std::string text;  ///< what failed, such as "session ended: amqp:session:window-violation: ..."
};

/// Shared, since one cause ends many calls. Null: nothing has failed.
using failure_ptr = std::shared_ptr<failure const>;

/// Where the peer says that what was asked for is to be had: the info of amqp:connection:redirect
/// and amqp:link:redirect. Nothing is connected there by itself, for it is the peer's word alone.
struct redirection {
    std::string hostname{};      ///< for connection_options::hostname
    std::string network_host{};  ///< to connect to
    std::uint16_t port = 0;      ///< 0: not said
    std::string address{};       ///< of the node; empty: the same
};

/// @returns nothing if it is another condition, or does not say where to
SLUICE_EXPORT std::optional<redirection> redirection_of(amqp_error const& error);

}  // namespace sluice::client

namespace sluice::detail {
template <>
struct format_traits<client::failure> {
    static std::string text(client::failure const& f)
    {
        if (!f.text.empty())
            return f.text;
        if (!f.error.empty())
            return f.error.to_string();
        return f.code ? f.code.message() : "no error";
    }
};
}  // namespace sluice::detail

// A decoded frame and its description for diagrams. All peer text of a diagram or plot passes
// through here. SASL data, message content, delivery tags and property maps are never described.
#pragma once

#include <sluice/audit/observer.hpp>
#include <sluice/codec/codec.hpp>

#include <string>
#include <string_view>
#include <variant>

namespace sluice::tools {

/// Refers to the bytes of the observed frame.
struct traced_frame : audit::observed_frame {
    explicit traced_frame(audit::observed_frame const& frame);

    /// Whether it is a well-formed performative from begin to end.
    bool in_session() const noexcept
    {
        auto const descriptor = peek_descriptor(performative);
        return descriptor >= 0x11 && descriptor <= 0x17;
    }
    /// The main fields, such as "handle=0 link-credit=10".
    std::string fields() const;

    std::string_view name = "unreadable frame";  ///< static storage
    bytes_view performative{};                   ///< the body without its payload
    std::variant<std::monostate, open, begin, attach, flow, transfer, disposition, detach, end,
                 close, sasl_mechanisms, sasl_init, sasl_challenge, sasl_response, sasl_outcome>
        content;
};

/// A peer's text: escaped, shortened, and without the user information and query of URLs.
std::string peer_excerpt(std::string_view text, std::size_t length_max = 64);

/// The condition and description; empty if there is no error.
std::string peer_error_text(std::optional<error_view> const& error,
                            std::size_t description_max = 128);

/// The description, unless it may quote a credential.
std::optional<std::string> peer_error_description(error_view const& error, std::size_t length_max);

inline constexpr std::string_view coordinator_address = "(coordinator)";

/// The address of an encoded source or target; empty if it has none.
std::string terminus_address(raw_value terminus);

}  // namespace sluice::tools

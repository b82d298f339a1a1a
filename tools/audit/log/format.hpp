// How each program prints a frame, and which of them printed a line.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace sluice::tools::frame_log {

/// What a line reports. The performatives are in the order of their descriptors.
enum class line_kind : std::uint8_t {
    open,
    begin,
    attach,
    flow,
    transfer,
    disposition,
    detach,
    end,
    close,
    sasl_mechanisms,
    sasl_init,
    sasl_challenge,
    sasl_response,
    sasl_outcome,
    sasl_header,
    amqp_header,
    heartbeat,
    disconnect,
    unreadable,
};

constexpr bool is_sasl_frame(line_kind kind) noexcept
{
    return kind >= line_kind::sasl_mechanisms && kind <= line_kind::sasl_outcome;
}

enum class binary_style : std::uint8_t { escaped, hex, decimal_list };

/// Whether a zero can be told from an absent field.
enum class zeros : std::uint8_t { exact, omitted, printed_for_absent };

struct keyword {
    std::string_view text{};
    line_kind kind = line_kind::unreadable;
};

struct log_format {
    std::string_view name{};
    /// What precedes the frame on a line, after any logger's prefix. A space stands for any number
    /// of blanks, %i for the connection, %c for the channel if any, %a for -> or <-, %d for SEND,
    /// SENT or RECV, and %w for labels such as "AMQP:FRAME:".
    std::array<std::string_view, 3> patterns{};
    std::array<keyword, 5> keywords{};  ///< what can stand in place of a performative

    std::string_view name_prefix{};  ///< before the name of a performative
    char opener = 0;                 ///< of a field list
    char closer = 0;
    char separator = ',';
    char assignment = '=';
    char quote = 0;  ///< around strings. Double quotes imply backslash escapes.
    binary_style binary = binary_style::escaped;
    zeros zero = zeros::exact;
    bool bare_performative = false;  ///< its fields have no brackets, and an error no field names
    bool positional = false;         ///< termini and delivery states are lists without any names
    bool short_conditions = false;   ///< "not-found" stands for "amqp:not-found"

    bool numbers_connections = false;  ///< with " #2" at the end of a line, except for the first
    bool server_only = false;
    bool logs_disconnects = false;
    bool logs_payloads = false;       ///< as text, after their size
    bool logs_after_writing = false;  ///< so a reply can precede its request in the log
    bool logs_after_closing = false;  ///< frames that it no longer writes
    std::string_view caveat{};        ///< for the report
};

std::span<log_format const> log_formats() noexcept;

/// The parts of a line that reports a frame.
struct frame_line {
    log_format const* format = nullptr;
    line_kind kind = line_kind::unreadable;
    std::string_view prefix{};      ///< the logger's
    std::string_view connection{};  ///< printable ASCII; empty if the line names none
    std::optional<std::uint16_t> channel{};
    bool sent = false;
    std::string_view fields{};  ///< from the end of the performative's name to the end of the line
};

inline constexpr std::size_t prefix_bytes_max = 1024;

/// @returns nullopt for any other line, and for a frame that the line only quotes.
std::optional<frame_line> match_line(std::string_view line) noexcept;

/// Removes Sluice's " #2" from the end of `text`. @returns the digits; empty if there are none.
std::string_view take_connection_number(std::string_view& text) noexcept;

/// Whether the line reports a change that may have switched Broker-J's frame logger off or on.
bool switches_logging(std::string_view line) noexcept;

/// Whether it is a transfer whose payload may go on in the next line.
bool has_unfinished_payload(frame_line const& line) noexcept;

/// Where a frame of any format starts in `text`, or npos.
std::size_t find_frame(std::string_view text) noexcept;

/// Looks for a piece of a frame in a line that match_line() refused.
/// @returns as much of the connection's name as the piece has, which may be nothing
std::optional<std::string_view> match_fragment(log_format const& format,
                                               std::string_view line) noexcept;

}  // namespace sluice::tools::frame_log

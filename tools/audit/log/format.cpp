// The descriptions of the formats, and the matching of their patterns.
#include "tools/audit/log/format.hpp"

#include "tools/audit/log/scan.hpp"

#include <algorithm>

namespace sluice::tools::frame_log {
namespace {

constexpr std::array known_formats{
    // SEND[/127.0.0.1:40112|0] : Detach{handle=0,closed=true}
    log_format{
        .name = "Broker-J",
        .patterns = {"%d[%i|%c] : "},
        .keywords = {{{"<<HEARTBEAT>>", line_kind::heartbeat}, {"null", line_kind::heartbeat}}},
        .opener = '{',
        .closer = '}',
        .short_conditions = true,
        .server_only = true,
        .logs_disconnects = true},
    // [0x55d0]: AMQP:FRAME:0 -> @detach(22) [handle=0x0, closed=true]
    // [0x55d0]:0 -> @detach(22) [handle=0, closed=true]
    log_format{.name = "Proton-C",
               .patterns = {"[%i]: %w%c %a "},
               .keywords = {{{"SASL", line_kind::sasl_header},
                             {"AMQP", line_kind::amqp_header},
                             {"(EMPTY FRAME)", line_kind::heartbeat},
                             {"EOS", line_kind::disconnect}}},
               .name_prefix = "@",
               .opener = '[',
               .closer = ']',
               .quote = '"',
               .logs_disconnects = true,
               .logs_payloads = true},
    // [21165736:0] -> Detach{handle=0, closed=true, error=null}
    // [21165736:0] SENT: Detach{handle=0, closed=true, error=null}
    log_format{.name = "Proton-J",
               .patterns = {"[%i:%c] %a ", "[%i:%c] %d: "},
               .keywords = {{{"SASL", line_kind::sasl_header},
                             {"AMQP", line_kind::amqp_header},
                             {"Empty Frame", line_kind::heartbeat},
                             {"null", line_kind::heartbeat}}},
               .opener = '{',
               .closer = '}',
               .quote = '\'',
               .logs_payloads = true},
    // SEND (ch=0) detach(handle:0,closed:True)
    log_format{.name = "AMQP.Net Lite",
               .patterns = {"%d (ch=%c) ", "%d "},
               .keywords = {{{"AMQP 3", line_kind::sasl_header},
                             {"AMQP 0", line_kind::amqp_header},
                             {"empty", line_kind::heartbeat}}},
               .opener = '(',
               .closer = ')',
               .assignment = ':',
               .binary = binary_style::hex,
               .zero = zeros::printed_for_absent,  // by 2.4.8, for example
               .logs_after_writing = true,
               .caveat = "AMQP.Net Lite logs a frame after writing it, so its log can look correct "
                         "when the wire is not"},
    // [connection-1]:0 -> detach#16 {"closed":true}
    log_format{.name = "rhea",
               .patterns = {"[%i]:%c %a ", "[%i]:undefined %a ", "[%i] %a "},
               .keywords = {{{"{ protocol_id: 3", line_kind::sasl_header},
                             {"{ protocol_id: 0", line_kind::amqp_header},
                             {"empty", line_kind::heartbeat}}},
               .opener = '{',
               .closer = '}',
               .assignment = ':',
               .quote = '"',
               .binary = binary_style::decimal_list,
               .zero = zeros::omitted,
               .positional = true,
               .logs_after_closing = true,
               .caveat = "rhea prints all outcomes without fields alike, so a released delivery "
                         "counts as accepted"},
    // -> [0] detach handle=0 closed=true
    // -> [0] detach handle=0 closed=true #2
    log_format{.name = "Sluice",
               .patterns = {"%a [%c] ", "%a [sasl] ", "%a header "},
               .keywords = {{{"SASL", line_kind::sasl_header},
                             {"AMQP", line_kind::amqp_header},
                             {"heartbeat", line_kind::heartbeat},
                             {"undecodable", line_kind::unreadable},
                             {"unknown frame", line_kind::unreadable}}},
               .opener = '{',
               .closer = '}',
               .separator = ' ',
               .quote = '"',
               .binary = binary_style::hex,
               .bare_performative = true,
               .numbers_connections = true},
};

constexpr std::array<std::string_view, 14> performative_names{
    "open",        "begin",          "attach",        "flow",        "transfer",
    "disposition", "detach",         "end",           "close",       "sasl-mechanisms",
    "sasl-init",   "sasl-challenge", "sasl-response", "sasl-outcome"};

bool take_connection(std::string_view& text, char end, frame_line& out) noexcept
{
    constexpr std::size_t name_bytes_max = 128;
    auto candidate = text.substr(0, name_bytes_max);
    auto const name =
        take_while(candidate, [&](char c) { return c != end && c > ' ' && c <= '~'; });
    text.remove_prefix(name.size());
    out.connection = name.substr(name.rfind('/') + 1);  // Java prints an address as host/IP:port
    return !out.connection.empty();
}

bool take_placeholder(char placeholder, char next, std::string_view& text, frame_line& out) noexcept
{
    switch (placeholder) {
    case 'i': return take_connection(text, next, out);
    case 'a': out.sent = take(text, "->"); return out.sent || take(text, "<-");
    case 'd':
        out.sent = take(text, "SEND") || take(text, "SENT");
        return out.sent || take(text, "RECV");
    case 'w':
        for (auto rest = text; !take_while(rest, is_upper).empty() && take(rest, ":"); text = rest)
            take_while(rest, is_blank);
        return true;
    default:
        if (auto const number = to_number(take_while(text, is_digit)); number && *number <= 65'535)
            out.channel = static_cast<std::uint16_t>(*number);
        return true;
    }
}

bool take_pattern(std::string_view pattern, std::string_view& text, frame_line& out) noexcept
{
    for (std::size_t i = 0; i != pattern.size(); ++i) {
        if (pattern[i] == ' ') {
            take_while(text, is_blank);
        } else if (pattern[i] == '%') {
            ++i;
            if (!take_placeholder(pattern[i], pattern[i + 1], text, out))
                return false;
        } else if (!take(text, pattern.substr(i, 1))) {
            return false;
        }
    }
    return !pattern.empty();
}

/// Removes a word from `text`. @returns the performative or SASL frame that it names.
std::optional<line_kind> take_performative(log_format const& format,
                                           std::string_view& text) noexcept
{
    if (!take(text, format.name_prefix))
        return std::nullopt;
    auto const name = take_while(text, is_name_part);
    for (std::size_t i = 0; i != performative_names.size(); ++i)
        if (spells(name, performative_names[i]))
            return static_cast<line_kind>(i);
    return std::nullopt;
}

bool read_kind(std::string_view text, frame_line& out) noexcept
{
    auto const& format = *out.format;
    if (format.numbers_connections)
        out.connection = take_connection_number(text);
    for (auto const& word : format.keywords) {
        if (auto rest = text; !word.text.empty() && take(rest, word.text)
                              && (rest.empty() || !is_name_part(rest.front()))) {
            out.kind = word.kind;
            return word.kind != line_kind::heartbeat || out.channel.has_value();
        }
    }
    auto const kind = take_performative(format, text);
    if (!kind)
        return false;
    out.kind = *kind;
    out.fields = text;
    return out.channel || is_sasl_frame(out.kind);
}

/// How a pattern must start if it is to match at `c`. Empty if none can.
std::string_view pattern_start(char c) noexcept
{
    if (c == '[')
        return "[";
    if (c == 'S' || c == 'R')
        return "%d";
    return c == '-' || c == '<' ? "%a" : "";
}

// The first match counts, because a message body later in the line may look like a frame.
std::optional<frame_line> first_frame(std::string_view line, std::size_t prefix_max) noexcept
{
    for (std::size_t at = 0; at != line.size() && at <= prefix_max; ++at) {
        auto const start = pattern_start(line[at]);
        if (start.empty())
            continue;
        for (auto const& format : known_formats) {
            for (auto const pattern : format.patterns) {
                if (!pattern.starts_with(start))
                    continue;
                frame_line out{.format = &format, .prefix = line.substr(0, at)};
                if (auto text = line.substr(at);
                    take_pattern(pattern, text, out) && read_kind(text, out))
                    return out;
            }
        }
    }
    return std::nullopt;
}

/// Broker-J's frame logger writes "RECV[/127.0.0.1:40112] : Underlying connection closed". Its
/// operational log is no substitute, because that goes on while frames are not logged.
std::optional<frame_line> match_broker_j_disconnect(std::string_view line) noexcept
{
    auto const end = line.find("] : Underlying connection closed");
    auto const start = end == npos ? npos : line.rfind("RECV[", end);
    if (start == npos)
        return std::nullopt;
    auto address = line.substr(start, end - start);
    address.remove_prefix(address.find('/') + 1);
    return frame_line{.format = &known_formats.front(),
                      .kind = line_kind::disconnect,
                      .prefix = line.substr(0, start),
                      .connection = address};
}

/// Whether what follows `prefix` is inside a string, as a message body is when a program prints it.
/// The text of a log record in JSON does not count as one.
bool opens_quotation(std::string_view prefix) noexcept
{
    constexpr std::string_view before_value = "\":\"";
    if (auto const record = prefix.find('{');
        record != npos && prefix.substr(record).starts_with("{\""))
        if (auto const value = prefix.rfind(before_value); value != npos)
            prefix.remove_prefix(value + before_value.size());
    char quote = 0;
    for (std::size_t at = 0; at < prefix.size(); ++at) {
        auto const c = prefix[at];
        if (quote == 0) {
            bool const apostrophe = c == '\'' && at != 0 && is_name_part(prefix[at - 1]);
            if ((c == '"' || c == '\'' || c == '`') && !apostrophe)
                quote = c;
        } else if (c == '\\') {
            ++at;
        } else if (c == quote) {
            quote = 0;
        }
    }
    return quote != 0;
}

/// Whether a performative starts at `at`, after the end of a pattern or at the start of the line.
bool starts_performative(log_format const& format, std::string_view line, std::size_t at) noexcept
{
    if (at != 0 && !is_blank(line[at - 1]))
        return false;
    auto text = line.substr(at);
    if (!take_performative(format, text))
        return false;
    auto const before = trimmed(line.substr(0, at));
    if (format.bare_performative)
        return before.ends_with(']') && text.find(format.assignment) != npos;
    return (before.empty() || std::string_view{":>-)"}.find(before.back()) != npos) && !text.empty()
           && std::string_view{"{(#"}.find(text.front()) != npos;
}

}  // namespace

std::span<log_format const> log_formats() noexcept { return known_formats; }

std::optional<frame_line> match_line(std::string_view line) noexcept
{
    auto out = first_frame(line, prefix_bytes_max);
    if (!out)
        out = match_broker_j_disconnect(line);
    if (out && opens_quotation(out->prefix))
        out.reset();
    return out;
}

std::string_view take_connection_number(std::string_view& text) noexcept
{
    constexpr std::size_t digits_max = 20;
    auto const line = text.substr(0, text.find_last_not_of(" \t") + 1);
    auto const mark = line.find_last_not_of("0123456789");
    if (mark == npos || line[mark] != '#' || (mark != 0 && !is_blank(line[mark - 1])))
        return {};
    auto const digits = line.substr(mark + 1, digits_max);
    if (!digits.empty())
        text = line.substr(0, mark == 0 ? 0 : mark - 1);
    return digits;
}

bool switches_logging(std::string_view line) noexcept
{
    // "BrokerLogInclusionRule (frame-log) : Update : SUCCESS : {level=INFO,loggerName=org.*}"
    line.remove_prefix(std::min(line.find("LogInclusionRule"), line.size()));
    auto const has = [&](std::string_view text) { return line.find(text) != npos; };
    if (!has(" : SUCCESS"))
        return false;
    auto logger = line.substr(std::min(line.find("loggerName="), line.size()));
    // Any other rule can be ignored when it is switched off: if that stops the frames, they resume
    // only with a further change.
    if (!take(logger, "loggerName="))
        return has("frame") || has("level=DEBUG") || has("level=TRACE") || has("level=ALL");
    logger = logger.substr(0, logger.find_first_of("*,}"));
    return logger == "ROOT"
           || std::string_view{"org.apache.qpid.server.protocol.frame."}.starts_with(logger);
}

bool has_unfinished_payload(frame_line const& line) noexcept
{
    if (line.kind != line_kind::transfer || !line.format->logs_payloads)
        return false;
    std::array const before_size{line.format->closer, ' ', '('};
    auto const at = line.fields.find({before_size.data(), before_size.size()});
    if (at == npos)
        return true;
    auto text = trimmed(line.fields.substr(at + before_size.size()));
    auto const size = to_number(take_while(text, is_digit));
    if (!size || !take(text, ") "))
        return true;
    if (text.ends_with("(truncated)"))
        return false;
    take(text, "\"");
    auto const escapes = static_cast<std::size_t>(std::count(text.begin(), text.end(), '\\'));
    return text.size() - std::min(text.size(), 3 * escapes) < *size;  // \x00 is one byte
}

std::size_t find_frame(std::string_view text) noexcept
{
    auto const found = first_frame(text, text.size());
    return found ? found->prefix.size() : npos;
}

std::optional<std::string_view> match_fragment(log_format const& format,
                                               std::string_view line) noexcept
{
    line = trimmed(line);
    for (std::size_t at = 0; at != line.size() && at <= prefix_bytes_max; ++at) {
        if (starts_performative(format, line, at))
            return std::string_view{};
        auto const start = pattern_start(line[at]);
        for (auto const pattern : format.patterns) {
            if (start.empty() || !pattern.starts_with(start))
                continue;
            frame_line head;
            auto text = line.substr(at);
            bool const whole = take_pattern(pattern, text, head);
            bool const ends_in_direction = text.size() < std::string_view{"RECV"}.size();
            bool const ends_in_label =
                !head.connection.empty() && std::all_of(text.begin(), text.end(), is_upper);
            if (text.empty() || ends_in_label || (head.channel && (whole || ends_in_direction)))
                return head.connection;
        }
    }
    return std::nullopt;
}

}  // namespace sluice::tools::frame_log

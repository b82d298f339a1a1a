// Reads connection strings. Errors never quote a value: with one ';' missing, any may hold the key.
#include "azure/values.hpp"
#include "codec/ascii_case.hpp"

#include <sluice/net/url.hpp>

#include <algorithm>
#include <map>

namespace sluice::azure {
namespace {

using namespace std::string_view_literals;
using string_parts = std::map<std::string_view, std::string_view>;

constexpr std::array part_names{
    "Endpoint"sv,   "SharedAccessKeyName"sv,    "SharedAccessKey"sv, "SharedAccessSignature"sv,
    "EntityPath"sv, "UseDevelopmentEmulator"sv, "TransportType"sv};

[[noreturn]] void bad_string(std::string const& what)
{
    detail::fail(error::invalid_argument, "invalid connection string: " + what);
}

/// Removes whitespace, a byte order mark and no-break spaces from both ends.
std::string_view trimmed(std::string_view text)
{
    for (auto before = text.npos; before != text.size();) {
        before = text.size();
        for (auto const blank : {" "sv, "\t"sv, "\r"sv, "\n"sv, "\xEF\xBB\xBF"sv, "\xC2\xA0"sv}) {
            if (text.starts_with(blank))
                text.remove_prefix(blank.size());
            if (text.ends_with(blank))
                text.remove_suffix(blank.size());
        }
    }
    return text;
}

std::string_view unquoted(std::string_view text)
{
    text = trimmed(text);
    for (auto const& [left, right] :
         {std::pair{"\""sv, "\""sv}, {"'"sv, "'"sv}, {"\xE2\x80\x9C"sv, "\xE2\x80\x9D"sv}})
        if (text.size() >= left.size() + right.size() && text.starts_with(left)
            && text.ends_with(right))
            return trimmed(text.substr(left.size(), text.size() - left.size() - right.size()));
    return text;
}

std::string_view known_name(std::string_view written, std::string part)
{
    auto const name = lower_case(written);
    for (auto const known : part_names)
        if (name == lower_case(known))
            return known;
    if (name == "hostname" || name == "defaultendpointsprotocol" || name == "accountname")
        bad_string("'" + std::string{written}
                   + "' belongs to IoT Hub or Storage; use a string for Service Bus or Event Hubs");
    // Other text before an '=' may be a key, so only a misspelt name is quoted.
    if (name.size() < 30 && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz") == name.npos
        && std::ranges::any_of(part_names, [&](std::string_view known) {
               return name.starts_with(lower_case(known.substr(0, 5)));
           }))
        part += " ('" + std::string{written} + "')";
    part += " has an unknown name; use one of";
    for (auto const known : part_names) part.append(" ").append(known);
    bad_string(part);
}

void check_part(std::string const& name, std::string_view value)
{
    if (value.empty())
        bad_string(name + " is empty; give it a value or remove it");
    bool const signature = name == "SharedAccessSignature";
    if (std::ranges::any_of(value, [&](char c) {
            return c < ' ' || c > '~' || (c == ' ' && !signature)
                   || "\"'<>"sv.find(c) != "\""sv.npos;
        }))
        bad_string(name
                   + " contains a space, line break, quote, angle bracket or non-ASCII character; "
                     "copy the string again");
    if (name == "SharedAccessKey")  // base64 ends in '='
        value = value.substr(0, value.find_last_not_of('=') + 1);
    if (!signature && value.find('=') != value.npos)
        bad_string(name + " contains '='; check for a missing ';'");
}

string_parts split_parts(std::string_view text)
{
    string_parts out;
    for (int number = 1; !text.empty(); ++number) {
        auto const end = std::min(text.find(';'), text.size());
        auto const part = trimmed(text.substr(0, end));
        text.remove_prefix(std::min(end + 1, text.size()));
        if (part.empty())
            continue;
        auto const equals = part.find('=');
        auto const place = "part " + std::to_string(number);
        if (equals == part.npos)
            bad_string(place + " has no '='; write Name=Value");
        auto const name = known_name(trimmed(part.substr(0, equals)), place);
        auto const value = unquoted(part.substr(equals + 1));
        check_part(std::string{name}, value);
        if (!out.emplace(name, value).second)
            bad_string(std::string{name} + " occurs twice; remove one");
    }
    return out;
}

std::string endpoint_host(std::string_view text)
{
    constexpr char advice[] = "; write Endpoint=sb://NAMESPACE.servicebus.windows.net/";
    if (text.empty())
        bad_string(std::string{"Endpoint is missing"} + advice);
    auto host = lower_case(text);
    if (auto const end = host.find("://"); end != host.npos) {
        if (!host.starts_with("sb://") && !host.starts_with("amqps://"))
            bad_string(std::string{"Endpoint has a scheme other than sb://"} + advice);
        host.erase(0, end + 3);
    }
    host.erase(host.find_last_not_of('/') + 1);
    if (host.find('/') != host.npos)
        bad_string("Endpoint has a path; name the entity in EntityPath or when you open it");
    if (host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_:[]") != host.npos
        || !net::parse_url("amqp://" + host))
        bad_string(std::string{"Endpoint has no valid host and port"} + advice);
    return host;
}

/// Whether the part is `yes`. It may also be `no` or absent.
bool part_is(string_parts& parts, std::string const& name, std::string const& yes,
             std::string const& no)
{
    auto const found = parts.find(name);
    if (found == parts.end() || lower_case(found->second) == lower_case(no))
        return false;
    if (lower_case(found->second) != lower_case(yes))
        bad_string(name + " has an unknown value; write " + yes + " or " + no);
    return true;
}

}  // namespace

connection_string connection_string::parse(std::string_view text)
{
    text = unquoted(text);
    if (text.find_first_of("=;") == text.npos)
        return {.endpoint = endpoint_host(text)};
    auto parts = split_parts(text);
    connection_string out{.endpoint = endpoint_host(parts["Endpoint"]),
                          .key_name = std::string{parts["SharedAccessKeyName"]},
                          .key = std::string{parts["SharedAccessKey"]},
                          .signature = std::string{parts["SharedAccessSignature"]},
                          .entity_path = std::string{parts["EntityPath"]},
                          .emulator = part_is(parts, "UseDevelopmentEmulator", "true", "false"),
                          .websocket = part_is(parts, "TransportType", "AmqpWebSockets", "Amqp")};
    if (!out.signature.empty() && !out.key.empty())
        bad_string("it has both SharedAccessKey and SharedAccessSignature; remove one");
    if (!out.signature.empty())
        parse_signature(out.signature);
    else if (out.key.empty() != out.key_name.empty())
        bad_string(std::string{out.key.empty() ? "SharedAccessKey" : "SharedAccessKeyName"}
                   + " is missing; copy the whole string, and quote it in a shell");
    return out;
}

std::string connection_string::url() const
{
    if (websocket)
        return (emulator ? "ws://" : "wss://") + endpoint + "/$servicebus/websocket";
    return (emulator ? "amqp://" : "amqps://") + endpoint;
}

}  // namespace sluice::azure

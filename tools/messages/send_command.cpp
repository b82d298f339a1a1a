// `sluice send`: messages from the command line, standard input or a file.
#include "tools/command.hpp"
#include "tools/common/nearest_word.hpp"
#include "tools/common/option_text.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/json/text.hpp"
#include "tools/messages/sending.hpp"

#include <memory>
#include <print>
#include <stdexcept>
#include <tuple>

namespace sluice::tools {
namespace {

struct send_arguments : send_settings {
    std::string input;
    std::string dash;
    std::optional<std::string> body;
    std::string size_text;
    std::string file;
    std::string subject;
    std::string to;
    std::string reply_to;
    std::string correlation_id;
    std::string content_type;
    std::string group;
    std::vector<std::string> properties;
    std::vector<std::string> annotations;
    std::optional<std::uint32_t> ttl;
    std::optional<std::uint8_t> priority;
};

void choose_body(send_arguments& s)
{
    auto const choices = (s.dash.empty() ? 0 : 1) + (s.body ? 1 : 0) + (s.size_text.empty() ? 0 : 1)
                         + (s.file.empty() ? 0 : 1);
    if (choices > 1)
        throw std::invalid_argument{
            "send: one body only: --body, --size, --file or - (the lines of standard input)"};
    if (s.dash != "-" && !s.input.empty())
        s.lines_file = s.dash;
    else if (!s.dash.empty() && s.dash != "-")
        throw std::invalid_argument{"send: unexpected argument after the URL; use --body TEXT, "
                                    "--file FILE, or - for the lines of standard input"};
    s.dump = s.input == "json";
    if ((!s.input.empty() || s.raw_lines) && s.dash.empty())
        throw std::invalid_argument{
            "send: --input and --raw-lines apply to lines; write - < FILE, or --input FORMAT FILE"};
    if (s.dump && s.sections.text_as_data)
        throw std::invalid_argument{
            "send: --as-data does not apply to --input json, which keeps the type of each body"};
    if (s.file == "-" && s.count.value_or(1) > 1)
        throw std::invalid_argument{"send: standard input can be sent only once; omit --count"};
    // Standard input is never read unasked, and never left lying unnoticed: one that is not a
    // terminal may be what was to be sent, or what a script was started with.
    if (choices == 0 && !s.count)
        throw std::invalid_argument{"send: nothing to send; give --body TEXT, --size BYTES or "
                                    "--file FILE, or a - at the end "
                                    "for the lines of standard input (--file - sends all of it as "
                                    "one message; --body '' is "
                                    "an empty one)"};
    s.sections.text_as_data |= s.raw_lines && !s.dump;
    if (s.body && !s.sections.text_as_data && !is_utf8(*s.body))
        throw std::invalid_argument{"send: --body is not UTF-8; give --as-data to send its bytes"};
    s.text = s.file.empty() ? s.body.value_or("") : s.file;
    s.origin = !s.dash.empty()        ? body_origin::lines
               : !s.size_text.empty() ? body_origin::size
               : !s.file.empty()      ? body_origin::file
                                      : body_origin::text;
    if (s.size_text.empty())
        return;
    constexpr auto size_max = std::uint64_t{1} << 30;
    s.size = parse_size(s.size_text);
    if (s.size > size_max)
        throw std::invalid_argument{"send: --size is limited to 1GiB; use --file for more"};
}

void fill_sections(send_arguments const& s, outgoing_sections& to)
{
    auto const set = [](char const* option, auto& field, std::string const& text) {
        check_string(option, text);
        if (!text.empty())
            field = text;
    };
    set("--subject", to.properties.subject, s.subject);
    set("--to", to.properties.to, s.to);
    set("--reply-to", to.properties.reply_to, s.reply_to);
    set("--group-id", to.properties.group_id, s.group);
    set("--correlation-id", to.properties.correlation_id, s.correlation_id);
    check_string("--message-id", to.message_id);
    check_symbol("--content-type", s.content_type);
    if (!s.content_type.empty())
        to.properties.content_type = symbol_string{s.content_type};
    to.head.ttl = s.ttl;
    to.head.priority = s.priority;
    for (auto const& p : s.properties) to.application_properties.push_back(parse_property(p));
    for (auto const& a : s.annotations) {
        auto annotation = parse_property(a);
        check_symbol("the name of an --annotation", annotation.first);
        if (!annotation.first.starts_with("x-"))
            throw std::invalid_argument{"--annotation: the name must begin with x-, because the "
                                        "standard reserves all others"};
        to.annotations.push_back(std::move(annotation));
    }
}

/// A name may contain a colon, so a misspelt type cannot be refused.
void warn_of_misspelt_types(outgoing_sections const& sections)
{
    for (auto const& [name, content] : sections.application_properties)
        if (auto const colon = name.rfind(':');
            colon != name.npos
            && !nearest_word(name.substr(colon + 1), {"int", "integer", "long", "bool", "boolean",
                                                      "str", "string", "float", "double"})
                    .empty())
            std::print(stderr,
                       "sluice send: warning: '{}' is used as a property name, not as NAME:TYPE; "
                       "--help lists the types\n",
                       safe_text(name));
}

void add_body_options(CLI::App& app, send_arguments& s)
{
    auto const group = "Body";
    app.add_option("LINES", s.dash,
                   "- sends each line of standard input as a message; with --input, also a file");
    app.add_option("-b,--body,-m,--message", s.body, "send this text")->group(group);
    app.add_option("-s,--size", s.size_text, "send this many zero bytes: 100, 64k, 20MiB")
        ->group(group);
    auto* const file =
        app.add_option("-f,--file", s.file, "send a file as one message; - is standard input")
            ->group(group);
    app.add_flag("--no-spool", s.unspooled,
                 "with --file: send each part as it is read, as its own data section; some clients "
                 "keep only the last. A broker gets larger sections after the first 1000")
        ->needs(file)
        ->group(group);
    auto* const input =
        app.add_option("--input", s.input,
                       "with LINES: a line is a body (text, the default) or a whole "
                       "message from 'recv --format json'")
            ->check(CLI::IsMember({"text", "json"}))
            ->group(group);
    app.add_flag("--no-validate", s.unchecked,
                 "with --input json: also send messages that violate the standard")
        ->needs(input)
        ->group(group);
    app.add_flag("--as-data", s.sections.text_as_data,
                 "send --body and lines as data sections, not as strings; AMQP 0-9-1 consumers on "
                 "RabbitMQ need this")
        ->group(group);
    app.add_flag("--raw-lines", s.raw_lines,
                 "with -: send the bytes between line feeds unchanged, as data sections")
        ->group(group);
}

void add_message_options(CLI::App& app, send_arguments& s)
{
    auto const group = "Message";
    auto const add = [&](char const* name, auto& into, char const* what) {
        return app.add_option(name, into, what)->group(group);
    };
    add("-P,-H,--property", s.properties,
        "application property NAME=VALUE or NAME:TYPE=VALUE; repeatable. Without a type, true is a "
        "boolean, 5 a long, 2.5 a double, and 007 or red a string. Types: string, boolean, byte, "
        "short, int, long, ubyte, ushort, uint, ulong, float, double, char, symbol, timestamp, "
        "uuid, binary, decimal32/64/128, null")
        ->allow_extra_args(false);
    add("--annotation", s.annotations,
        "message annotation x-NAME[:TYPE]=VALUE, typed like --property; repeatable")
        ->allow_extra_args(false);
    app.add_flag_function(
           "--durable", [&s](std::int64_t count) { s.sections.head.durable = count > 0; },
           "ask the broker to keep the message across a restart. This is the default, except with "
           "--settled; --durable=false turns it off")
        ->group(group);
    add("--ttl", s.ttl,
        "time to live, with a unit: 500ms, 30s, 1h. 0 expires at once (default: no limit)");
    add("--priority", s.priority, "0 (lowest) to 255; brokers assume 4");
    add("--subject", s.subject, "subject (JMSType in JMS)");
    add("--message-id", s.sections.message_id, "message id; {} becomes the message's number");
    add("--correlation-id", s.correlation_id, "id of the request that this message replies to");
    add("--to", s.to, "destination address recorded in the message");
    add("--reply-to", s.reply_to, "address for replies");
    add("--content-type", s.content_type, "media type of the body, such as application/json");
    add("--group-id", s.group, "message group (JMSXGroupID in JMS)");
}

}  // namespace

void add_send(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<send_arguments>();
    auto& app = *program.add_subcommand(
        "send", "Send text, a file, lines of standard input or a JSON dump\n"
                "After Ctrl-C the command waits two seconds for outstanding outcomes, then prints "
                "a summary.\n"
                "Exit status: 0 every message was accepted or sent presettled; 1 a message was not "
                "sent, was not accepted, or has an unknown outcome; 2 could not run.");
    s->peer.add_to(app);
    s->peer.add_capability_to(app);
    app.get_option("URL")->required();
    app.add_option(
        "-c,-n,--count", s->count,
        "number of messages (default: 1, or all lines); they are empty if no body is given");
    app.add_option("--rate", s->rate, "messages per second (default: unlimited)")
        ->check(above_zero());
    app.add_option("--window", s->window,
                   "maximum number of messages in flight (default: 1000, and more for a distant "
                   "broker); sending also pauses at 64 MiB")
        ->check(CLI::Range(1, 1'000'000));
    app.add_option("-t,--timeout", s->timeout,
                   "give up if connecting, or sending one message, takes longer: 5, 5s, 500ms")
        ->check(above_zero());
    app.add_flag("--reconnect", s->peer.reconnect,
                 "after a lost connection, reconnect and resend unconfirmed messages, which the "
                 "broker may then have twice");
    add_wait_flag(app, s->peer.waits_for_broker);
    s->peer.add_failover_to(app, "Connection");
    app.add_flag("--settled", s->settled, "send presettled (at-most-once, no confirmation)");
    app.add_flag("--json", s->json, "print the summary as JSON on standard output");
    add_body_options(app, *s);
    add_message_options(app, *s);
    app.callback([s, &chosen] {
        chosen = [s] {
            std::ignore = s->peer.target();  // what is wrong with the URL is told first
            fill_sections(*s, s->sections);
            warn_of_misspelt_types(s->sections);
            choose_body(*s);
            return run_send(*s);
        };
    });
}

}  // namespace sluice::tools

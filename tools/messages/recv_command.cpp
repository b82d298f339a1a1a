// `sluice recv`: messages to standard output or files.
#include "tools/command.hpp"
#include "tools/common/option_text.hpp"
#include "tools/messages/receiving.hpp"

#include <format>
#include <map>
#include <memory>
#include <stdexcept>

namespace sluice::tools {
namespace {

struct recv_arguments : recv_settings {
    std::string format_name;
    std::string size_limit;
    std::string answer_name = "accept";
};

std::vector<std::string> const format_names{"text", "json", "raw", "none"};

void choose_output(recv_arguments& s)
{
    using format = output_format;
    static std::map<std::string_view, format> const formats{{"text", format::text},
                                                            {"json", format::json},
                                                            {"raw", format::raw},
                                                            {"none", format::none}};
    if (s.files.pattern == "-") {
        s.files.pattern.clear();
        if (s.format_name.empty() && !s.json)
            s.format_name = "raw";
        if (s.format_name == "raw" && !s.drain && !s.timeout)
            s.count = s.count.value_or(1);
    }
    if (s.files.pattern.empty()) {
        s.format = formats.at(!s.format_name.empty() ? s.format_name : s.json ? "json" : "text");
        if (s.json && (s.format == format::text || s.format == format::raw))
            throw std::invalid_argument{
                std::format("recv: --json and the format {} would mix on standard output; use "
                            "--output-file, or omit one of them",
                            s.format_name)};
        return;
    }
    s.format =
        s.format_name.empty() || s.format_name == "raw" ? format::file : formats.at(s.format_name);
    if (s.format == format::none)
        throw std::invalid_argument{"recv: --format none writes nothing; omit --output-file"};
    if (s.files.numbered() || s.format != format::file)
        return;
    if (s.count.value_or(1) != 1)
        throw std::invalid_argument{
            std::format("recv: cannot write {} bodies to one file; put {{}} in the name to number "
                        "the files, as in {}.{{}}",
                        *s.count, s.files.pattern)};
    if (!s.count && s.drain)
        throw std::invalid_argument{
            "recv: a raw file takes one message, so --drain would leave the others; use --format "
            "json, put {} in the name to number the files, or give --count 1"};
    s.count = 1;
}

void add_output_options(CLI::App& app, recv_arguments& s)
{
    auto const group = "Output";
        app.add_option("--format", s.format_name,
                       "text: one body per line, binary in hexadecimal (default); json: one "
                       "message per line, for 'send --input json'; raw: the bytes of the bodies; "
                       "none: only count")
            ->check(CLI::IsMember(format_names))
            ->group(group);
        app.add_option("--output-file", s.files.pattern,
                       "write one raw body to this file, or all lines with --format text or json. "
                       "With {} in the name, each message gets a file with the next free number; - "
                       "is standard output")
            ->group(group);
    app.add_flag("--overwrite", s.files.overwrite, "replace existing files")->group(group);
    app.add_flag("--json", s.json,
                 "print the summary as a last line of JSON, and make json the default format")
        ->group(group);
}

}  // namespace

void add_recv(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<recv_arguments>();
    auto& app = *program.add_subcommand(
        "recv", "Receive messages and write them to standard output or files\n"
                "A message is accepted only when it is on the disk, or has been read from the "
                "pipe. The others stay in the queue, also after Ctrl-C.\n"
                "Exit status: 0 success; 1 fewer messages than --count, --drain left messages, a "
                "message could not be read or written, or an outage ended the run; 2 could not run.");
    s->peer.add_to(app);
    s->peer.add_capability_to(app);
    app.get_option("URL")->required();
    app.add_option("-c,-n,--count", s->count, "stop after this many messages")->check(above_zero());
    app.add_option("-t,--timeout", s->timeout,
                   "stop after this long without a message: 5, 5s, 500ms; with --drain, fail "
                   "then, but not before 5s")
        ->check(above_zero());
    app.add_flag("--drain", s->drain, "stop when the queue is empty");
    app.add_flag("--reconnect", s->peer.reconnect,
                 "after a lost connection, reconnect without a time limit; a RabbitMQ stream "
                 "resumes where it stopped");
    add_wait_flag(app, s->peer.waits_for_broker);
    s->peer.add_failover_to(app, "Connection");
    app.add_flag("--browse", s->selection.browse,
                 "leave the messages in the queue; fails if the broker cannot browse");
    app.add_option("--prefetch", s->credit, "maximum number of messages requested ahead")
        ->check(CLI::Range(1, 1'000'000))
        ->default_str("adaptive");
    app.add_option("--ack", s->answer_name,
                   "how to settle messages. release, modify (a failed attempt) and none return "
                   "them to the queue when the command ends, but modify deletes from an Artemis "
                   "last-value queue")
        ->check(CLI::IsMember({"accept", "release", "reject", "modify", "none"}))
        ->capture_default_str();
    app.add_option("--message-size-max", s->size_limit,
                   "largest message, such as 10MiB (default: 1GiB or a quarter of the memory "
                   "limit; raw bodies are streamed and unlimited)");
    s->selection.add_to(app);
    add_output_options(app, *s);
    app.callback([s, &chosen] {
        chosen = [s] {
            static std::map<std::string_view, answer> const answers{{"accept", answer::accept},
                                                                    {"release", answer::release},
                                                                    {"reject", answer::reject},
                                                                    {"modify", answer::modify},
                                                                    {"none", answer::none}};
            s->ack = answers.at(s->answer_name);
            choose_output(*s);
            if (!s->size_limit.empty())
                s->max_message_size = parse_size(s->size_limit);
            s->selection.check();
            return run_recv(*s);
        };
    });
}

}  // namespace sluice::tools

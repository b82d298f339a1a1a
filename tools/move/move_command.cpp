// `sluice move`: messages from one address to another.
#include "tools/command.hpp"
#include "tools/move/moving.hpp"

#include <memory>
#include <string>
#include <vector>

namespace sluice::tools {
namespace {

struct move_arguments : move_settings {
    std::vector<std::string> capabilities;
    std::optional<double> timeout;
    std::string ids;
    bool follow = false;
    bool reconnect = false;
    bool waits_for_broker = false;
    bool trace = false;
};

int start_move(move_arguments& s)
{
    s.selection.check();
    s.limits.until_empty = !s.follow && !s.timeout;
    if (s.timeout)
        s.limits.timeout =
            std::chrono::ceil<std::chrono::milliseconds>(std::chrono::duration<double>{*s.timeout});
    s.edits.ids = s.ids == "renew"   ? duplicate_ids::renew
                  : s.ids == "drop"  ? duplicate_ids::drop
                  : s.ids == "check" ? duplicate_ids::check
                                     : duplicate_ids::remove;
    for (auto* const peer : {&s.source, &s.target}) {
        if (peer->capabilities.empty())
            peer->capabilities = s.capabilities;
        peer->reconnect = s.reconnect;
        peer->waits_for_broker = s.waits_for_broker;
        peer->trace = s.trace;
    }
    return run_move(s);
}

}  // namespace

void add_move(CLI::App& program, action& chosen)
{
    auto s = std::make_shared<move_arguments>();
    auto& app = *program.add_subcommand(
        "move", "Move or copy messages to another address or broker\n"
                "A message leaves the source only after the target has accepted it. The command "
                "ends when the source is empty, or at the first message that the target refuses.\n"
                "Exit status: 0 the target has every requested message; 1 it failed, was "
                "interrupted, or cannot confirm that; 2 could not start.");
    app.add_option("SOURCE", s->source.url, "URL with the address to take messages from")
        ->required();
    app.add_option("TARGET", s->target.url, "URL with the address to send them to")->required();
    app.add_option("-c,-n,--count", s->limits.count, "stop after this many messages")
        ->check(above_zero());
    app.add_flag("--copy", s->selection.browse,
                 "leave the messages in the source; fails if the broker cannot browse");
    auto* const follow =
        app.add_flag("--follow", s->follow, "wait for new messages when the source is empty");
    auto* const timeout =
        app.add_option("-t,--timeout", s->timeout,
                       "like --follow, but stop after this long without a moved message")
            ->check(above_zero());
    app.add_flag("--drain")
        ->description("stop when the source is empty (the default)")
        ->excludes(follow)
        ->excludes(timeout);
    app.add_flag("--reconnect", s->reconnect,
                 "after a lost connection, reconnect to either broker without a time limit");
    add_wait_flag(app, s->waits_for_broker);
    app.add_option("--window", s->limits.window,
                   "maximum number of messages in flight; receiving also pauses at 32 MiB. Without "
                   "this option, the window doubles from one if the queue may count returns")
        ->each([s](std::string const&) { s->limits.doubles = false; })
        ->check(CLI::Range(1, 1'000'000))
        ->capture_default_str();
    app.add_option("--capability", s->capabilities,
                   "kind of both addresses, such as queue or topic; repeatable. A target "
                   "that can drop messages needs topic")
        ->allow_extra_args(false);
    app.add_flag("--reset-delivery-count", s->edits.reset_delivery_count,
                 "send each message with a delivery count of 0, as for retrying dead letters");
    app.add_option("--duplicate-ids", s->ids,
                   "keep the property _AMQ_DUPL_ID, which is otherwise removed. Artemis drops a "
                   "message whose id it has seen: check stops there, renew gives messages new ids, "
                   "and drop lets it happen")
        ->check(CLI::IsMember({"check", "renew", "drop"}));
    app.add_flag("--json", s->json, "print the summary as JSON on standard output");
    app.add_flag("--trace", s->trace, "print every frame to standard error");
    s->selection.add_to(app);
    s->source.add_as_end_to(app, "from", "Source");
    s->target.add_as_end_to(app, "to", "Target");
    app.callback([s, &chosen] { chosen = [s] { return start_move(*s); }; });
}

}  // namespace sluice::tools

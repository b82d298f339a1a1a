// `sluice channel`: send, recv, close, destroy, stat, requeue.
#include "tools/channel/channeling.hpp"
#include "tools/command.hpp"

#include <chrono>
#include <cmath>
#include <memory>

namespace sluice::tools {
namespace {

struct channel_arguments : channel_settings {
    std::optional<std::uint32_t> capacity;
    std::optional<double> seconds;
    bool at_most_once = false;
    bool renews = true;
};

using run_command = int (*)(channel_settings const&);

CLI::Option* add_channel_time(CLI::App& one, char const* name, channels::milliseconds& into,
                              char const* what, std::optional<std::chrono::days> longest = {})
{
    auto const set = [&into, name, longest](double seconds) {
        if (longest && std::chrono::duration<double>{seconds} > *longest)
            throw CLI::ValidationError{name,
                                       "at most " + std::to_string(longest->count()) + " days"};
        into = std::chrono::ceil<channels::milliseconds>(
            std::chrono::microseconds{std::llround(seconds * 1e6)});
    };
    return one.add_option_function<double>(name, set, what);
}

CLI::App& add_one(CLI::App& channel, action& chosen, std::shared_ptr<channel_arguments> const& s,
                  char const* name, char const* what, run_command run)
{
    auto& one = *channel.add_subcommand(name, what);
    one.add_option("NAME", s->name, "channel name")->required();
    s->peer.add_to(one);
    one.get_option("URL")->required()->description(
        "a Sluice node (amqp://host, amqps://, ws://, wss://) or Redis (redis://host, rediss://)");
    one.add_option("--codec", s->codec,
                   "codec name of a new channel (default: text); values are not converted")
        ->check(CLI::IsMember({"text", "json", "bytes"}));
    one.add_option("--capacity", s->capacity,
                   "create the channel with this capacity if it does not exist (0: rendezvous)");
    one.add_flag("--at-most-once", s->at_most_once,
                 "with --capacity: create a channel without acknowledgements");
    add_channel_time(one, "--visibility-timeout", s->options.visibility_timeout,
                     "seconds until an unacknowledged value is requeued (default: 30; 0: never)",
                     std::chrono::days{49})  // The protocol has 32 bits of milliseconds.
        ->needs("--capacity");
    one.add_option("--tries-max", s->options.tries_max,
                   "failed deliveries that make a dead letter (default: 10; 0: no limit)")
        ->needs("--capacity");
    one.add_option("--dead-letter", s->options.dead_letter,
                   "dead-letter queue (default: NAME.dead)")
        ->needs("--capacity");
    one.callback([&chosen, s, run] {
        chosen = [s, run] {
            s->options.create = s->capacity.has_value();
            s->options.capacity = s->capacity.value_or(0);
            s->options.renews = s->renews && !s->at_most_once;
            if (s->at_most_once)
                s->options.delivery = channels::guarantee::at_most_once;
            if (s->seconds)
                s->timeout = channels::milliseconds{
                    static_cast<std::int64_t>(std::fmax(0, std::fmin(*s->seconds, 1e10)) * 1000)};
            return run(*s);
        };
    });
    return one;
}

void add_waiting(CLI::App& one, channel_arguments& s)
{
    one.add_flag("--now", s.now, "do not wait; exit with status 1 if the channel is not ready");
    one.add_option("-t,--timeout", s.seconds, "seconds to wait for each value (default: no limit)");
}

}  // namespace

void add_channel(CLI::App& program, action& chosen)
{
    auto& channel = *program.add_subcommand(
        "channel", "Use a channel on a node or on Redis\nExit status: 0 on success, 1 if a value "
                   "could not be sent or received, 2 on an error.");
    channel.require_subcommand(1);
    auto const s = std::make_shared<channel_arguments>();
    auto& send = add_one(channel, chosen, s, "send", "Send each line of standard input, or --body",
                         run_channel_send);
    send.add_option("-b,--body", s->body, "send this value instead of standard input");
    send.add_flag("--raw-lines", s->raw_lines,
                  "keep byte order marks and carriage returns, and do not convert UTF-16");
    add_waiting(send, *s);
    auto& recv = add_one(channel, chosen, s, "recv",
                         "Print values until the channel is closed and drained", run_channel_recv);
    recv.add_option("-c,-n,--count", s->count, "stop after this many values");
    recv.add_flag("--renews", s->renews,
                  "keep a value beyond the visibility timeout while its reader is slow "
                  "(default; --renews=false lets it go to another receiver)");
    add_waiting(recv, *s);
    auto& close =
        add_one(channel, chosen, s, "close",
                "Close the channel; buffered values can still be received", run_channel_close);
    add_channel_time(close, "--keep-closed", s->options.keep_closed,
                     "seconds to keep the closed channel even if it is empty and unused");
    add_one(channel, chosen, s, "destroy", "Delete the channel and its values",
            run_channel_destroy);
    add_one(channel, chosen, s, "stat",
            "Show the channel's size, clients, options and dead letters", run_channel_stat);
    auto& requeue = add_one(channel, chosen, s, "requeue", "Return dead letters to the channel",
                            run_channel_requeue);
    requeue.add_option("-c,-n,--count", s->count, "return at most this many, oldest first");
    add_waiting(requeue, *s);
}

}  // namespace sluice::tools

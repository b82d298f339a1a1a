// `sluice channel`: values as lines.
#include "tools/channel/channeling.hpp"

#include "tools/channel/store.hpp"
#include "tools/channel/value_printing.hpp"
#include "tools/channel/value_sending.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/safe_text.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/codec/printable.hpp>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <format>
#include <memory>
#include <print>
#include <stdexcept>
#include <system_error>
#include <thread>

namespace sluice::tools {
namespace {

/// Values as they are; what they are is the other side's business.
template <char const* Name>
struct as_text : channels::codec<std::string> {
    static constexpr std::string_view name = Name;
};
constexpr char text_name[] = "text";
constexpr char json_name[] = "json";
constexpr char bytes_name[] = "bytes";
constexpr char any_name[] = "";

/// What is wrong is told in the words of the command line.
template <class Codec>
sluice::channel<std::string, Codec> opened(channels::store const& on, channel_settings const& s)
{
    try {
        return sluice::channel<std::string, Codec>::open(on, s.name, s.options);
    } catch (boost::system::system_error const& e) {
        if (e.code() != make_error_code(channels::errc::not_found))
            throw;
        throw std::runtime_error{
            std::format("there is no channel '{}'; create it with --capacity N", s.name)};
    }
}

/// A channel of any codec, opened.
template <class F>
int with_channel(channel_settings const& s, F f)
{
    auto const container = s.peer.container();
    auto const connection = connect_store(*container, s.peer);
    auto const run = [&]<char const * Name>() {
        auto const c = opened<as_text<Name>>(connection, s);
        if (auto const codec = c.core()->in_force().codec; !s.codec.empty() && codec != s.codec)
            throw std::runtime_error{
                std::format("the channel's codec is '{}', not '{}'", printable(codec), s.codec)};
        auto const status = f(c);
        c.stop();
        return status;
    };
    auto const status = !s.options.create       ? run.template operator()<any_name>()
                        : s.codec == json_name  ? run.template operator()<json_name>()
                        : s.codec == bytes_name ? run.template operator()<bytes_name>()
                                                : run.template operator()<text_name>();
    connection.close();
    return status;
}

channels::detail::raw_answer inspect_channel(channels::detail::channel_core& c,
                                             std::uint32_t requeue = 0)
{
    return client::detail::wait_for<channels::detail::raw_answer>(
        [&](channels::detail::raw_reply r) { c.inspect(requeue, std::move(r)); });
}

void print_channel_details(channels::detail::channel_core& c)
{
    auto const o = c.in_force();
    auto const queue = channel_protocol::dead_letter_queue(c.name(), o);
    std::print("codec             {}\n"
               "delivery          {}\n"
               "visibility        {} s\n"
               "tries max         {}\n"
               "dead-letter queue {}{}\n",
               safe_text(o.codec),
               o.delivery == channels::guarantee::at_most_once ? "at most once" : "at least once",
               o.visibility_timeout_ms / 1e3, o.tries_max,
               safe_text(queue.empty() ? "none" : queue),
               o.dead_letter.empty() ? " (default)" : "");
    auto const details = inspect_channel(c).details;
    std::print("dead letters      {}\nkeep closed       {} s\n", details.dead_letters,
               (details.kept_ms + 999) / 1'000);
}

/// The server moves each dead letter atomically. `wanted` bounds the work, because a returned value
/// may become a dead letter again. @returns why some had to stay, or null
char const* requeue_dead_letters(channels::detail::channel_core& c, channel_settings const& s,
                                 std::uint64_t wanted, std::uint64_t& returned)
{
    constexpr std::uint64_t batch = 256;
    interrupt const stop;
    auto progress = std::chrono::steady_clock::now();
    for (auto has_warned = false; returned < wanted;) {
        if (stop.requested())
            return "interrupted";
        auto const step =
            inspect_channel(c, static_cast<std::uint32_t>(std::min(wanted - returned, batch)));
        auto const now = std::chrono::steady_clock::now();
        returned += step.details.dead_letters;
        if (step.details.dead_letters != 0) {
            progress = now;
            continue;
        }
        if (step.state.size < std::max(c.in_force().capacity, 1U))
            return inspect_channel(c).details.dead_letters == 0
                       ? nullptr
                       : "they have another codec than the channel, or a server limit was reached";
        if (s.now)
            return "the channel is full";
        if (s.timeout && now - progress >= *s.timeout)
            throw std::runtime_error{std::format(
                "timed out, because the channel is full; requeued {} of {} dead letters", returned,
                wanted)};
        if (now - progress > std::chrono::seconds{1} && !std::exchange(has_warned, true))
            std::print(stderr, "channel '{}' is full: waiting for room\n", safe_text(s.name));
        std::this_thread::sleep_for(std::chrono::milliseconds{20});
    }
    return nullptr;
}

}  // namespace

int run_channel_send(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) { return send_values(*c.core(), s); });
}

int run_channel_recv(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) {
        interrupt const stop;
        return print_values(*c.core(), s, stop.token());
    });
}

int run_channel_requeue(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) {
        auto const all = inspect_channel(*c.core()).details.dead_letters;
        std::uint64_t returned = 0;
        auto const* const obstacle =
            requeue_dead_letters(*c.core(), s, std::min(all, s.count.value_or(all)), returned);
        std::print("requeued {} of {} dead letters\n", returned, all);
        if (obstacle)
            std::print(stderr, "the others stay in the dead-letter queue: {}\n", obstacle);
        return obstacle ? 1 : 0;
    });
}

int run_channel_close(channel_settings const& s)
{
    return with_channel(s, [](auto const& c) {
        c.close();
        return 0;
    });
}

int run_channel_destroy(channel_settings const& s)
{
    return with_channel(s, [](auto const& c) {
        c.destroy();
        return 0;
    });
}

int run_channel_stat(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) {
        auto const is = c.state();
        std::print("size              {}\n"
                   "capacity          {}\n"
                   "buffered          {}\n"
                   "unacknowledged    {}\n"
                   "waiting senders   {}\n"
                   "waiting receivers {}\n"
                   "handles           {}\n"
                   "closed            {}\n",
                   is.size, c.capacity(), is.buffered, is.unacknowledged, is.waiting_senders,
                   is.waiting_receivers, is.handles - 1, is.closed ? "yes" : "no");
        print_channel_details(*c.core());
        return 0;
    });
}

}  // namespace sluice::tools

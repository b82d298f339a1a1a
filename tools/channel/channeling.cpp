// `sluice channel`: values as lines.
#include "tools/channel/channeling.hpp"

#include "tools/channel/store.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/line_reader.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/messages/output_stream.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/channel/channel.hpp>
#include <sluice/codec/printable.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <memory>
#include <stdexcept>
#include <stop_token>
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
            fmt::format("there is no channel '{}'; create it with --capacity N", s.name)};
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
                fmt::format("the channel's codec is '{}', not '{}'", printable(codec), s.codec)};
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

/// Like async_send(), but the result has the text of a failure as well as its code.
template <class Channel>
auto start_send(Channel const& c, std::string const& value, channels::milliseconds timeout)
{
    namespace inner = channels::detail;
    return inner::call(
        c.get_executor(), boost::asio::use_future,
        [&](inner::raw_reply r) {
            c.core()->send(inner::octets_of(value), false, timeout, std::move(r));
        },
        [](client::error_code& code, inner::raw_answer& raw) {
            return std::pair{std::exchange(code, {}), raw.text};
        });
}

/// @param place names the value in reports, because its content may be confidential
/// @param stop ends the wait for a slot
template <class Channel>
bool send_one(Channel const& c, channel_settings const& s, std::string const& value,
              std::string_view place, interrupt const& stop)
{
    if (s.now) {
        if (c.try_send(value))
            return true;
        fmt::print(stderr, "channel '{}' is full: not sent: {}\n", safe_text(s.name), place);
        return false;
    }
    using namespace std::chrono_literals;
    auto sent = start_send(c, value, s.timeout.value_or(channels::no_timeout));
    if (sent.wait_for(300ms) != std::future_status::ready) {
        fmt::print(stderr, "channel '{}' is not responding or is full: waiting to send: {}\n",
                   safe_text(s.name), place);
        while (sent.wait_for(50ms) != std::future_status::ready)
            if (stop.requested()) {
                c.stop();  // asks the node: the value is withdrawn, or was taken after all
                break;
            }
    }
    auto const [code, text] = sent.get();
    if (!code)
        return true;
    if (stop.requested() && code == channels::errc::channel_stopped) {
        fmt::print(stderr, "interrupted: not sent: {}\n", place);
        return false;
    }
    auto const unknown = code == error::outcome_unknown || text.find("may have taken") != text.npos;
    throw std::runtime_error{fmt::format("{}: {}: {}: {}", text, code.message(),
                                         unknown ? "possibly sent" : "not sent", place)};
}

enum class printed : std::uint8_t { one, nothing, lost };

/// Waits until the line is on the disk or has left the pipe. After Ctrl-C, a reader has a second.
void await_arrival(output_stream& out, std::stop_token const& stop)
{
    using namespace std::chrono_literals;
    using clock = std::chrono::steady_clock;
    auto const began = clock::now();
    for (auto uninterrupted = began; out.arrived() != out.position();) {
        auto const now = clock::now();
        if (!stop.stop_requested())
            uninterrupted = now;
        else if (now - uninterrupted > 1s)
            throw std::system_error{std::make_error_code(std::errc::interrupted),
                                    "the last line has not been read"};
        std::this_thread::yield();
        out.await_reader(
            std::min(std::chrono::floor<std::chrono::milliseconds>(now - began), 20ms));
    }
}

bool print_line(output_stream& out, std::string_view line, std::stop_token const& stop)
{
    auto const before = out.position();
    try {
        out.append(line);
        out.append("\n");
        out.flush();
        await_arrival(out, stop);
        return true;
    } catch (std::system_error const& e) {
        out.truncate(before);
        fmt::print(stderr, "sluice channel recv: {}\n", e.what());
        return false;
    }
}

/// The next value, which is not acknowledged yet; with --now nothing if there is none.
template <class Codec>
std::optional<channels::received<std::string>> take(
    channels::basic_channel<std::string, Codec> const& c, channel_settings const& s,
    std::stop_token const& stop)
{
    if (!s.now)
        return c.async_recv_ack(s.timeout.value_or(channels::no_timeout),
                                client::until_stopped{stop});
    using channels::detail::raw_answer;
    return channels::detail::wait(
        [&](channels::detail::raw_reply r) {
            c.core()->receive(1, true, true, c.options_used().timeout, std::move(r));
        },
        [](client::error_code& code,
           raw_answer& raw) -> std::optional<channels::received<std::string>> {
            channels::detail::lease held;
            if (auto v = channels::detail::hold_value<std::string, Codec>(code, raw, held))
                return channels::received<std::string>{std::move(*v), std::move(held)};
            return std::nullopt;
        });
}

/// A late acknowledgement, as after a failover, causes a redelivery and is no reason to stop.
void acknowledge(channels::received<std::string>& value, std::uint64_t number)
{
    try {
        value.ack();
    } catch (boost::system::system_error const& e) {
        if (e.code() != channels::errc::expired && e.code() != error::outcome_unknown
            && e.code() != error::timed_out)
            throw;
        fmt::print(stderr, "sluice channel recv: may be delivered again: value {}\n", number);
    }
}

/// Acknowledged after it has arrived, and given back if it could not be written or was not read.
template <class Channel>
printed print_one(Channel const& c, channel_settings const& s, output_stream& out,
                  std::uint64_t number, std::stop_token const& stop)
{
    auto value = take(c, s, stop);
    if (!value)
        return printed::nothing;
    if (print_line(out, **value, stop)) {
        acknowledge(*value, number);
        return printed::one;
    }
    value->release();
    return printed::lost;
}

/// At most once: there is nobody to give it back to.
template <class Channel>
printed print_unacknowledged(Channel const& c, channel_settings const& s, output_stream& out,
                             std::stop_token const& stop)
{
    auto const value =
        s.now ? c.try_recv().value
              : c.async_recv(s.timeout.value_or(channels::no_timeout), client::until_stopped{stop});
    if (!value)
        return printed::nothing;
    if (print_line(out, *value, stop))
        return printed::one;
    fmt::print(stderr,
               "sluice channel recv: a value is lost, because the channel is at-most-once\n");
    return printed::lost;
}

template <class Channel>
int print_values(Channel const& c, channel_settings const& s, std::stop_token const& stop)
try {
    auto const acknowledges = c.core()->in_force().delivery != channels::guarantee::at_most_once;
    output_stream out{{}, false};
    for (std::uint64_t i = 0; (!s.count || i < *s.count) && !stop.stop_requested(); ++i) {
        auto const came = acknowledges ? print_one(c, s, out, i + 1, stop)
                                       : print_unacknowledged(c, s, out, stop);
        if (came == printed::lost)
            return 1;
        if (came == printed::nothing)
            return s.now && i == 0 ? 1 : 0;
    }
    return 0;
} catch (boost::system::system_error const& e) {
    if (!stop.stop_requested() || e.code() != error::operation_aborted)
        throw;
    return 0;
}

/// Consumes a byte of it.
bool has_unread_input(interrupt const& stop)
{
    char next = 0;
    return platform::wait_for_input(platform::standard_input, stop.descriptor(), {})
           && platform::read_file(platform::standard_input, &next, 1) > 0;
}

template <class Channel>
int send_input_lines(Channel const& c, channel_settings const& s, interrupt const& stop)
{
    using result = line_reader::result;
    line_reader lines{platform::standard_input,
                      stop,
                      {.raw = s.raw_lines || c.core()->in_force().codec == bytes_name,
                       .remedy = ", or give --raw-lines"}};
    std::string line;
    std::uint64_t number = 0;
    std::uint64_t sent = 0;
    auto status = 0;
    for (auto what = lines.next(line); what != result::end; what = lines.next(line)) {
        if (stop.requested()) {
            auto const has_rest =
                what == result::line || lines.has_buffered() || has_unread_input(stop);
            if (sent != 0 || has_rest)
                fmt::print(stderr, "interrupted: {} sent{}\n", sent,
                           has_rest ? "; the rest of the input was not sent" : "");
            return has_rest ? 1 : status;
        }
        if (what != result::line)
            continue;
        if (send_one(c, s, line, fmt::format("line {}", ++number), stop))
            ++sent;
        else
            status = 1;
    }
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
    fmt::print("codec             {}\n"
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
    fmt::print("dead letters      {}\nkeep closed       {} s\n", details.dead_letters,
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
            throw std::runtime_error{fmt::format(
                "timed out, because the channel is full; requeued {} of {} dead letters", returned,
                wanted)};
        if (now - progress > std::chrono::seconds{1} && !std::exchange(has_warned, true))
            fmt::print(stderr, "channel '{}' is full: waiting for room\n", safe_text(s.name));
        std::this_thread::sleep_for(std::chrono::milliseconds{20});
    }
    return nullptr;
}

}  // namespace

int run_channel_send(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) {
        interrupt const stop;
        if (s.body)
            return send_one(c, s, *s.body, "--body", stop) ? 0 : 1;
        return send_input_lines(c, s, stop);
    });
}

int run_channel_recv(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) {
        // With -Og, g++ 12 reports a stop_source on the stack as uninitialised.
        auto const source = std::make_shared<std::stop_source>();
        interrupt stop;
        stop.on_request([source] { source->request_stop(); });
        return print_values(c, s, source->get_token());
    });
}

int run_channel_requeue(channel_settings const& s)
{
    return with_channel(s, [&](auto const& c) {
        auto const all = inspect_channel(*c.core()).details.dead_letters;
        std::uint64_t returned = 0;
        auto const* const obstacle =
            requeue_dead_letters(*c.core(), s, std::min(all, s.count.value_or(all)), returned);
        fmt::print("requeued {} of {} dead letters\n", returned, all);
        if (obstacle)
            fmt::print(stderr, "the others stay in the dead-letter queue: {}\n", obstacle);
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
        fmt::print("size              {}\n"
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

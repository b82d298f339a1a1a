// Keeps many sends in flight, and withdraws them all when one fails or is given up.
#include "tools/channel/value_sending.hpp"

#include "tools/channel/line_account.hpp"
#include "tools/channel/pending_calls.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/line_reader.hpp"
#include "tools/common/safe_text.hpp"
#include "tools/platform/platform.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <format>
#include <print>
#include <stdexcept>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;

std::size_t values_in_flight_max(channel_settings const& s, std::uint32_t capacity)
{
    // A timeout below a round trip would withdraw queued values, although the channel has room.
    if (!s.now && s.timeout && *s.timeout < 1s)
        return 1;
    // Sends that do not wait keep their order only if none of them queues in the client.
    return std::clamp<std::size_t>(capacity, 1, s.now ? 60 : 1024);
}

line_account::result line_result(call_result const& r)
{
    using result = line_account::result;
    if (!r.code)
        return r.what == channels::detail::came::done ? result::sent : result::full;
    return r.code == error::outcome_unknown || r.what == channels::detail::came::in_doubt
               ? result::unknown
               : result::not_sent;
}

class value_sender {
public:
    value_sender(channels::detail::channel_core& to, channel_settings const& s)
        : to_{to}, s_{s}, account_{values_in_flight_max(s, to.in_force().capacity)}
    {
    }

    int send_body()
    {
        start(*s_.body);
        finish();
        return account_.all_sent() ? 0 : 1;
    }

    int send_lines()
    {
        line_reader lines{platform::standard_input,
                          stop_,
                          {.raw = s_.raw_lines || to_.in_force().codec == "bytes",
                           .remedy = ", or give --raw-lines"}};
        auto has_rest = false;
        try {
            has_rest = start_lines(lines);
        } catch (std::exception const&) {
            finish();  // The lines before a bad one are sent.
            throw;
        }
        finish();
        if (!stop_.requested())
            return account_.all_sent() ? 0 : 1;
        has_rest = has_rest || has_withdrawn_rest_ || lines.has_buffered() || take_unread_byte();
        if (account_.sent() != 0 || has_rest)
            std::print(stderr, "interrupted: {} sent{}\n", account_.sent(),
                       has_rest ? "; the rest of the input was not sent" : "");
        return account_.all_sent() && !has_rest ? 0 : 1;
    }

private:
    using clock = std::chrono::steady_clock;

    bool goes_on() const { return !stop_.requested() && account_.first_failed() == 0; }
    bool has_input() const
    {
        return platform::wait_for_input(platform::standard_input, stop_.descriptor(), {});
    }
    bool take_unread_byte() const
    {
        char next = 0;
        return has_input() && platform::read_file(platform::standard_input, &next, 1) > 0;
    }

    /// @returns whether it has read a line that it could not start
    bool start_lines(line_reader& lines)
    {
        for (std::string line; goes_on();) {
            if (calls_.size() != 0 && !lines.has_buffered() && !has_input()) {
                await(calls_.size() - 1, 1ms);
                continue;
            }
            auto const what = lines.next(line);
            if (what == line_reader::result::end)
                break;
            if (what != line_reader::result::line) {
                if (calls_.size() != 0)
                    await(0, 0ms);
                continue;
            }
            take_results();
            while (goes_on() && !account_.may_start(line.size())) await(calls_.size() / 2, 50ms);
            if (!goes_on())
                return true;
            start(line);
        }
        return false;
    }

    void start(std::string const& value)
    {
        auto content = channels::detail::octets_of(value);
        account_.on_started(value.size());
        to_.send(std::move(content), s_.now, s_.now ? to_.options().timeout : channels::no_timeout,
                 calls_.add());
    }

    /// The time of a value runs from when it is the oldest in flight. An earlier timeout would
    /// expire while it only waits for its turn.
    void await(std::size_t index, std::chrono::milliseconds patience)
    {
        if (!waits_since_)
            waits_since_ = clock::now();
        auto const timeout =
            s_.now ? channels::no_timeout : s_.timeout.value_or(channels::no_timeout);
        auto const waited =
            std::chrono::floor<channels::milliseconds>(clock::now() - *waits_since_);
        if (stop_.requested() || waited >= timeout)
            withdraw();
        else
            patience = std::min(patience, timeout - waited);
        if (!s_.now && waited >= 300ms && !std::exchange(has_told_of_wait_, true))
            std::print(stderr, "channel '{}' is not responding or is full: waiting to send: {}\n",
                       safe_text(s_.name), place(account_.finished() + 1));
        calls_.wait_for(index, patience);
        take_results();
    }

    void withdraw()
    {
        if (std::exchange(withdrawn_until_, account_.finished() + calls_.size())
            != account_.finished() + calls_.size())
            calls_.cancel_all();
    }

    void take_results()
    {
        while (auto r = calls_.take()) {
            auto const what = line_result(*r);
            auto const has_failed = account_.first_failed() != 0;
            account_.on_result(what);
            waits_since_.reset();
            has_told_of_wait_ = false;
            has_withdrawn_rest_ = has_withdrawn_rest_ || (has_failed && r->code);
            if (what == line_account::result::full)
                std::print(stderr, "channel '{}' is full: not sent: {}\n", safe_text(s_.name),
                           place(account_.finished()));
            if (r->code && !has_failed) {
                failure_ = *std::move(r);
                withdraw();
            }
        }
    }

    /// Waits for all results. @throws std::runtime_error for a failure other than an interruption
    void finish()
    {
        while (calls_.size() != 0) await(calls_.size() - 1, 50ms);
        if (account_.first_failed() == 0)
            return;
        auto const is_unknown = line_result(failure_) == line_account::result::unknown;
        auto lines = std::format("{}: {}", is_unknown ? "possibly sent" : "not sent",
                                 place(account_.first_failed()));
        if (!account_.sent_later().empty())
            lines += "; later lines that were sent: " + account_.sent_later().text();
        if (!account_.possibly_sent_later().empty())
            lines +=
                "; later lines that were possibly sent: " + account_.possibly_sent_later().text();
        auto const is_withdrawn = failure_.code == error::operation_aborted;
        if (is_withdrawn && stop_.requested())
            return std::print(stderr, "interrupted: {}\n", lines);
        auto const code = is_withdrawn ? make_error_code(error::timed_out) : failure_.code;
        throw std::runtime_error{std::format("{}: {}: {}", failure_.text, code.message(), lines)};
    }

    /// Names a value in reports, because its content may be confidential.
    std::string place(std::uint64_t number) const
    {
        return s_.body ? "--body" : std::format("line {}", number);
    }

    channels::detail::channel_core& to_;
    channel_settings const& s_;
    interrupt stop_;
    line_account account_;
    pending_calls calls_;
    call_result failure_;                           // the first
    std::optional<clock::time_point> waits_since_;  // for the oldest value
    std::uint64_t withdrawn_until_ = 0;             // a line number
    bool has_told_of_wait_ = false;
    bool has_withdrawn_rest_ = false;
};

}  // namespace

int send_values(channels::detail::channel_core& to, channel_settings const& s)
{
    value_sender sender{to, s};
    return s.body ? sender.send_body() : sender.send_lines();
}

}  // namespace sluice::tools

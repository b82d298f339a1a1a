// Sends in flight.
#include "tools/common/send_window.hpp"

#include "tools/common/broker_advice.hpp"
#include "tools/common/send_result.hpp"

namespace sluice::tools {

void send_totals::count(client::outcome const& o, bool is_presettled)
{
    possible_duplicates += o.possible_duplicate() ? 1u : 0u;
    auto const result = result_of({}, o);
    if (result == send_result::stored || (is_presettled && result == send_result::unknown)) {
        ++(result == send_result::stored ? accepted : settled);
        return;
    }
    ++(o.rejected() ? rejected : o.released() ? released : o.modified() ? modified : unknown);
    if (problem.empty())
        problem = result == send_result::refused
                      ? "the first that was not accepted was " + o.to_string()
                      : fault_in(o) + "; if it never states an outcome, give --settled";
}

void send_totals::count(client::error_code const& why, std::string const& text)
{
    ++(result_of(why) == send_result::unknown ? unknown : not_sent);
    if (problem.empty())
        problem = text;
}

void send_window::send(client::sender const& to, bytes message, client::send_options options,
                       input_lines lines)
{
    auto const size = message.size();
    std::uint64_t index = 0;
    {
        std::lock_guard const lock{mutex_};
        index = totals_.sent++;
        bytes_ += size;
        limits_.on_queued(index, {in_flight(), bytes_}, now_);
    }
    auto count = [this, to, size, lines, index, is_presettled = options.settled](
                     client::error_code ec, client::outcome const& o) {
        std::lock_guard const lock{mutex_};
        bytes_ -= size;
        limits_.on_outcome(index, now_);
        auto const good = totals_.accepted + totals_.settled;
        if (ec == make_error_code(error::message_size_exceeded)) {
            totals_.count(ec, oversize_text(to, size));
            broken_ = true;
        } else if (ec) {
            auto const why = to.error();
            totals_.timed_out |= !why
                                 && (ec == make_error_code(error::timed_out)
                                     || ec == make_error_code(error::outcome_unknown));
            totals_.count(ec, why && !why->text.empty() ? why->text : ec.message());
            broken_ = true;
        } else {
            totals_.count(o, is_presettled);
        }
        if (lines.first != 0 && good == totals_.accepted + totals_.settled)
            failed_lines_.add(lines.first, lines.last);
        if (waiting_ && (in_flight() <= wanted_ || broken_))
            changed_.notify_all();
    };
    to.async_send(client::encoded_message{std::move(message)}, std::move(options),
                  std::move(count));
}

void send_window::add(client::outcome const& o, bool is_presettled)
{
    std::lock_guard const lock{mutex_};
    ++totals_.sent;
    totals_.count(o, is_presettled);
}

void send_window::add(client::error_code const& why, std::string const& text, input_lines lines)
{
    std::lock_guard const lock{mutex_};
    if (lines.first != 0)
        failed_lines_.add(lines.first, lines.last);
    ++totals_.sent;
    totals_.count(why, text);
}

bool send_window::wait_for_room(std::chrono::milliseconds patience)
{
    std::unique_lock lock{mutex_};
    if (has_room())
        return true;
    // Woken when there is room for a batch, since waking for each message costs more than sending
    // it.
    wanted_ = in_flight() - 1 - in_flight() / 4;
    waiting_ = true;
    changed_.wait_for(lock, patience, [&] { return in_flight() <= wanted_ || broken_ || woken_; });
    waiting_ = false;
    return has_room();
}

bool send_window::wait_for_all(std::chrono::milliseconds patience)
{
    std::unique_lock lock{mutex_};
    wanted_ = 0;
    waiting_ = true;
    changed_.wait_for(lock, patience, [&] { return in_flight() == 0; });
    waiting_ = false;
    return in_flight() == 0;
}

void send_window::wait_until(std::chrono::steady_clock::time_point then)
{
    std::unique_lock lock{mutex_};
    changed_.wait_until(lock, then, [&] { return woken_ || broken_; });
}

void send_window::wake()
{
    {
        std::lock_guard const lock{mutex_};
        woken_ = true;
    }
    changed_.notify_all();
}

bool send_window::broken() const
{
    std::lock_guard const lock{mutex_};
    return broken_;
}

number_ranges send_window::failed_lines() const
{
    std::lock_guard const lock{mutex_};
    return failed_lines_;
}

send_totals send_window::totals() const
{
    std::lock_guard const lock{mutex_};
    return totals_;
}

}  // namespace sluice::tools

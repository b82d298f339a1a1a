// Credit, forwarding, and detecting that the source is empty.
#include "tools/move/move_pipeline.hpp"

#include "tools/common/broker_advice.hpp"
#include "tools/messages/source_selection.hpp"

#include <boost/asio/bind_executor.hpp>

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

namespace sluice::tools {
namespace {

constexpr std::chrono::milliseconds silence_before_drain{50};

std::string failure_text(client::failure_ptr const& why, client::error_code const& otherwise)
{
    return why && !why->text.empty() ? why->text : otherwise.message();
}

}  // namespace

move_pipeline::move_pipeline(boost::asio::io_context& context, client::connection source,
                             client::receiver from, client::sender to, move_limits limits)
    : context_{context},
      source_{std::move(source)},
      from_{std::move(from)},
      to_{std::move(to)},
      limits_{limits},
      source_changes_{source_.state_changes()}
{
}

move_totals move_pipeline::totals() const noexcept
{
    auto out = totals_;
    out.unknown += in_flight_;
    return out;
}

std::uint64_t move_pipeline::wanted() const noexcept
{
    return limits_.count.value_or(std::numeric_limits<std::uint64_t>::max()) - totals_.moved
           - in_flight_;
}

void move_pipeline::advance()
{
    if (!stopped_ && totals_.moved == limits_.count)
        stop();
    if (stopped_)
        return;
    if (drain_ == drain_state::ended && arrived_)
        drain_ = drain_state::none;
    if (drain_ == drain_state::none)
        grant();
    if (!receiving_ && wanted() != 0 && in_flight_ < limits_.window && bytes_ < bytes_max)
        receive();
}

/// With a count, credit is exact, because a surplus message would count as a delivery attempt.
void move_pipeline::grant()
{
    if (!limits_.count)
        return;
    auto const target = std::min<std::uint64_t>(wanted(), limits_.window - in_flight_);
    if (target <= credit_ || target - credit_ < credit_ / 4)
        return;
    from_.add_credit(static_cast<std::uint32_t>(target - credit_));
    credit_ = target;
}

void move_pipeline::receive()
{
    receiving_ = true;
    auto const room = std::min<std::uint64_t>(wanted(), limits_.window - in_flight_);
    auto on_batch = [this, after_drain = drain_ == drain_state::ended](
                        client::error_code code, std::vector<client::delivery> batch) {
        receiving_ = false;
        if (stopped_)
            return;
        if (code == make_error_code(error::timed_out))
            return on_silence(after_drain);
        if (code)
            return fail("source: " + failure_text(from_.error(), code));
        arrived_ = true;
        empty_since_.reset();
        credit_ -= std::min<std::uint64_t>(credit_, batch.size());
        for (auto& d : batch)
            if (!d.stale() || d.settled())
                forward(std::move(d));
    };
    from_.async_receive_batch(static_cast<std::size_t>(room), silence_before_drain,
                              boost::asio::bind_executor(context_.get_executor(), on_batch));
}

void move_pipeline::on_silence(bool after_drain)
{
    if (auto const why = to_.error())
        return fail("target: " + why->text);
    while (auto const change = source_changes_.try_next())
        source_away_ = change->state != client::connection_state::open;
    if (source_away_)
        return;
    auto const reconnects = source_.counters().reconnects;
    if (std::exchange(reconnects_, reconnects) != reconnects) {
        // The old connection took credit with it, and its messages return to the queue.
        if (limits_.count)
            from_.set_credit(0);
        credit_ = 0;
        arrived_ = true;
        empty_since_.reset();
    } else if (after_drain && drain_ == drain_state::ended) {
        drain_ = drain_state::none;
        if (drain_shows_empty())
            stop();
    } else if (limits_.until_empty && drain_ == drain_state::none && in_flight_ == 0) {
        start_drain();
    }
}

void move_pipeline::start_drain()
{
    drain_ = drain_state::running;
    arrived_ = false;
    from_.async_drain(
        boost::asio::bind_executor(context_.get_executor(), [this](client::error_code code) {
            drain_ = drain_state::ended;
            drain_error_ = code;
            credit_ = 0;
        }));
}

/// Only a drain that brings nothing counts.
bool move_pipeline::drain_shows_empty()
{
    if (arrived_)
        return false;
    if (drain_error_) {
        fail("source: the broker did not confirm that the queue is empty; use --timeout");
        return false;
    }
    empty_since_ = empty_since_.value_or(clock::now());
    return !drains_prematurely(source_.remote())
           || clock::now() - *empty_since_ > std::chrono::seconds{1};
}

void move_pipeline::forward(client::delivery d)
{
    auto const content = d.body();
    auto const format = d.message_format();
    client::encoded_message copy{bytes(content.begin(), content.end())};
    ++in_flight_;
    bytes_ += content.size();
    to_.async_send(
        std::move(copy), {.message_format = format, .timeout = client::no_timeout},
        boost::asio::bind_executor(
            context_.get_executor(),
            [this, d = std::move(d)](client::error_code code, client::outcome const& o) mutable {
                on_outcome(std::move(d), code, o);
            }));
}

void move_pipeline::on_outcome(client::delivery d, client::error_code code,
                               client::outcome const& outcome)
{
    --in_flight_;
    bytes_ -= d.body().size();
    if (!code && outcome.accepted()) {
        ++(d.settled() || !d.try_accept() ? totals_.moved : totals_.in_both);
        return;
    }
    auto const is_unknown = code ? code == make_error_code(error::outcome_unknown)
                                 : outcome.kind() != client::outcome_kind::rejected
                                       && outcome.kind() != client::outcome_kind::released
                                       && outcome.kind() != client::outcome_kind::modified;
    ++(is_unknown ? totals_.unknown : totals_.returned);
    if (problem_.empty())
        was_released_ = !code && outcome.kind() == client::outcome_kind::released;
    if (!code)
        fail("target: a message was " + outcome.to_string());
    else if (code == make_error_code(error::message_size_exceeded))
        fail("target: " + oversize_text(to_, d.body().size()));
    else
        fail("target: " + failure_text(to_.error(), code));
    refused_.push_back(std::move(d));
}

void move_pipeline::fail(std::string what)
{
    if (problem_.empty())
        problem_ = std::move(what);
    stop();
}

void move_pipeline::stop()
{
    if (!std::exchange(stopped_, true))
        from_.set_credit(0);
}

void move_pipeline::release_source()
{
    stop();
    for (auto const& d : refused_) std::ignore = d.try_release();
    refused_.clear();
}

}  // namespace sluice::tools

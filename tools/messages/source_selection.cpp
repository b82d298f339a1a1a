// Selectors, stream offsets and browsing.
#include "tools/messages/source_selection.hpp"

#include "tools/common/interrupt.hpp"
#include "tools/common/option_text.hpp"
#include "tools/common/rabbitmq_text.hpp"
#include "tools/json/scalar_text.hpp"

#include <sluice/client/source_filters.hpp>
#include <sluice/rabbitmq/address.hpp>

#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>

#include <algorithm>
#include <future>
#include <stdexcept>
#include <tuple>

namespace sluice::tools {
namespace {

/// The offset that follows a stream's last message, found by reading its last chunk.
std::int64_t end_of_stream(client::connection const& on, std::string const& address)
{
    constexpr std::uint32_t chunk_messages_max = 65'535;
    client::receiver_options manual;
    manual.credit_window = 0;
    auto const from = on.open_receiver(
        address, rabbitmq::read_stream({.offset = rabbitmq::stream_position::last}, manual));
    std::int64_t end = 0;
    scan_source(on, from, chunk_messages_max, [&](client::delivery const& d) {
        end = std::max(end, rabbitmq::offset_of(d.message()).value_or(-1) + 1);
    });
    from.close();
    return end;
}

}  // namespace

void source_selection::add_to(CLI::App& app)
{
    app.add_option(
        "--selector", selector,
        "JMS selector, such as \"colour = 'red'\"; fails if the broker does not apply it");
    auto const group = "RabbitMQ streams";
    app.add_option_function<std::string>(
           "--offset", [this](std::string const& text) { offset_text_ = text; },
           "where to start: first, last, next (default), an offset, -N for the last N messages, "
           "an age such as 10m, or a time such as 2026-01-31T12:00:00+01:00")
        ->group(group);
    app.add_option_function<std::string>(
           "--sql", [this](std::string const& text) { sql = text; },
           "receive only matching messages, such as \"region = 'eu' AND price > 10\"")
        ->group(group);
}

void source_selection::check()
{
    check_string("--selector", selector);
    if (offset_text_ && offset_text_->starts_with('-'))
        tail = std::max<std::int64_t>(number<std::int64_t>(offset_text_->substr(1)).value_or(0), 0);
    if (tail != 0)
        offset = rabbitmq::stream_position::last;
    else if (offset_text_)
        offset = parse_stream_offset(*offset_text_, std::chrono::system_clock::now());
    if (sql && sql->empty())
        throw std::invalid_argument{"--sql: the value is empty; is a shell variable unset?"};
    check_string("--sql", sql.value_or(""));
}

void source_selection::narrow(std::string const& condition)
{
    // ActiveMQ Classic allows this only at the very start.
    constexpr std::string_view prefix = "convert_string_expressions:";
    if (!selector.empty())
        selector.insert(selector.starts_with(prefix) ? prefix.size() : 0, "(").append(") AND ");
    selector += condition;
}

std::uint32_t source_selection::frame_size(std::uint32_t usual) const
{
    constexpr std::size_t other_fields_bytes = 8192;
    auto const needed = selector.size() + sql.value_or("").size() + other_fields_bytes;
    return std::max(usual, static_cast<std::uint32_t>(needed));
}

client::receiver_options source_selection::apply(client::receiver_options o,
                                                 client::connection const& on,
                                                 std::string const& address) const
{
    o.drain_within_window = true;
    if (browse)
        o.source.distribution_mode = "copy";
    auto const reads_stream = offset || sql;
    if (!selector.empty() && client::detail::profile_of(on.remote()).ignores_filters)
        throw std::invalid_argument{
            "RabbitMQ does not apply the filter of --selector, and would deliver every message"};
    if (!rabbitmq::is_supported(on.remote())) {
        if (reads_stream)
            throw std::invalid_argument{"--offset and --sql need a stream on RabbitMQ 4; on other "
                                        "brokers, filter with --selector"};
        o.source.filter = client::source_filters{.selector = selector}.encoded();
        return o;
    }
    if (!selector.empty())
        throw std::invalid_argument{
            "RabbitMQ does not apply the filter of --selector; for a stream, use --sql"};
    if (!reads_stream && !browse)
        return o;
    // RabbitMQ 4 can browse only streams, and starts at their end unless it is given an offset.
    auto start = offset.value_or(browse ? rabbitmq::stream_position::first
                                        : rabbitmq::stream_position::next);
    if (tail != 0)
        start = std::max<std::int64_t>(end_of_stream(on, address) - tail, 0);
    return rabbitmq::read_stream({.offset = start, .sql = sql.value_or("")}, std::move(o));
}

std::uint64_t scan_source(client::connection const& on, client::receiver const& from,
                          std::uint32_t credit,
                          std::function<void(client::delivery const&)> const& visit,
                          std::function<bool()> const& goes_on)
{
    auto const transfers = [&] { return on.counters().sessions.transfers_received; };
    auto before = transfers();
    from.add_credit(credit);
    auto drained = from.async_drain(boost::asio::use_future);
    std::uint64_t count = 0;
    while (!goes_on || goes_on()) {
        try {
            if (drained.valid()
                && drained.wait_for(std::chrono::seconds{0}) == std::future_status::ready)
                drained.get();
        } catch (boost::system::system_error const& e) {
            if (e.code() != make_error_code(error::timed_out) || transfers() == before)
                throw;
            before = transfers();
            drained = from.async_drain(boost::asio::use_future);
        }
        try {
            auto const d = from.receive(glance);
            ++count;
            if (visit)
                visit(d);
            std::ignore = d.try_accept();
        } catch (boost::system::system_error const& e) {
            if (e.code() != make_error_code(error::timed_out))
                throw;
            if (!drained.valid())
                break;
        }
    }
    return count;
}

}  // namespace sluice::tools

// Event Hubs receivers: the position is a selector in the source, set anew for each attach.
#include "azure/service.hpp"
#include "azure/values.hpp"

#include <sluice/client/source_filters.hpp>

namespace sluice::azure {
namespace detail {
namespace {

bytes filter_for_position(event_position const& position)
{
    std::string annotation = "x-opt-offset";
    std::string operand;
    if (auto const* const offset = std::get_if<std::string>(&position.at)) {
        operand = *offset;
        if (operand.empty() || operand.find_first_of("' \t\r\n") != operand.npos)
            fail(error::invalid_argument,
                 "the offset is empty or has a space or a quote; pass event::offset unchanged");
    } else if (auto const* const number = std::get_if<std::int64_t>(&position.at)) {
        annotation = "x-opt-sequence-number";
        operand = std::to_string(*number);
    } else {
        annotation = "x-opt-enqueued-time";
        operand = std::to_string(timestamp::from(std::get<time_point>(position.at)).milliseconds);
    }
    // Microsoft's SDKs describe the filter by its name, not by its number.
    symbol const name{"apache.org:selector-filter:string"};
    auto const selector =
        "amqp.annotation." + annotation + (position.inclusive ? " >= '" : " > '") + operand + "'";
    return client::source_filters{.others = {{name, described_value{name, selector}}}}.encoded();
}

std::string offset_in(value_map const& annotations)
{
    auto const& offset = entry(annotations, "x-opt-offset");
    return offset.integer() ? std::to_string(*offset.integer())
                            : std::string{offset.text().value_or("")};
}

void resume_partition(client::terminus& source, client::reattach_info const& info)
{
    auto const& from = info.first_unsettled ? info.first_unsettled : info.last_received;
    if (!from)
        return;
    event_position position{from->position, info.first_unsettled.has_value()};
    if (auto offset = offset_in(from->annotations); !offset.empty())
        position.at = std::move(offset);
    source.filter = filter_for_position(position);
}

event event_of(client::delivery const& delivery)
{
    if (!delivery.settled())
        delivery.try_accept();
    event out{.message = delivery.message()};
    auto const& annotations = out.message.message_annotations;
    out.offset = offset_in(annotations);
    out.sequence_number = entry(annotations, "x-opt-sequence-number").integer().value_or(0);
    out.enqueued_time = time_entry(annotations, "x-opt-enqueued-time");
    return out;
}

}  // namespace

client::receiver_options link_options_for(partition_options const& options)
{
    client::receiver_options out;
    out.credit_window = options.prefetch;
    out.source.filter = filter_for_position(options.start);
    if (options.owner_level)
        out.properties =
            encoded(value{value_map{{symbol{"com.microsoft:epoch"}, *options.owner_level}}});
    // A geo-replicated namespace then gives offsets that are valid in all of its regions.
    out.desired_capabilities = {"com.microsoft:georeplication"};
    out.position_annotation = "x-opt-sequence-number";
    out.before_reattach = resume_partition;
    return out;
}

}  // namespace detail

detail::task<event> partition_receiver::receive_task(partition_receiver self, milliseconds timeout)
{
    auto const delivery = co_await self.link().async_receive(timeout);
    co_return detail::event_of(delivery);
}

event partition_receiver::receive(any_duration timeout) const
{
    return detail::event_of(link().receive(timeout));
}

}  // namespace sluice::azure

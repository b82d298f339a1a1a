// Sending and scheduling.
#include "azure/service.hpp"
#include "azure/values.hpp"
#include "codec/ascii_case.hpp"

namespace sluice::azure {
namespace detail {
namespace {

value_map schedule_arguments(std::vector<message>& messages, time_point when)
{
    value_list entries;
    for (auto& m : messages) {
        m.message_annotations["x-opt-scheduled-enqueue-time"] = timestamp::from(when);
        value_map one;
        one["message"] = checked_encoding(m);
        if (!m.properties.message_id.get_if<std::string>())
            fail(error::invalid_argument,
                 "a scheduled message has a message-id that is not a string; use a string or none");
        one["message-id"] = m.properties.message_id;
        if (m.properties.group_id)
            one["session-id"] = *m.properties.group_id;
        if (auto const* const key = m.message_annotations.find(partition_key))
            one["partition-key"] = *key;
        entries.emplace_back(std::move(one));
    }
    return {{"messages", std::move(entries)}};
}

}  // namespace
}  // namespace detail

batch sender::make_batch() const
{
    // The premium tier takes messages of up to 100 MB, but batches of only 1 MiB.
    auto const remote = link().remote();
    auto const stated =
        detail::entry(remote.properties, "com.microsoft:max-message-batch-size").integer();
    std::uint64_t limit = remote.max_message_size != 0 ? 1024 * 1024 : 256 * 1024;
    if (stated > 0)
        limit = static_cast<std::uint64_t>(*stated);
    if (remote.max_message_size != 0)
        limit = std::min(limit, remote.max_message_size);
    // The attach does not tell a queue or topic from a whole event hub, which has no such limit.
    constexpr std::size_t service_bus_count_max = 4'500;
    auto const size_max = static_cast<std::size_t>(limit);
    bool const to_partition =
        lower_case(link().address()).find("/partitions/") != std::string::npos;
    return to_partition ? batch{size_max} : batch{size_max, service_bus_count_max};
}

detail::task<> sender::send_task(sender self, message m)
{
    detail::identify(m);
    co_await self.link().async_send(m);
}

detail::task<> sender::send_batch_task(sender self, bytes encoded)
{
    client::encoded_message messages{std::move(encoded)};
    client::send_options options;
    options.message_format = batch::message_format;
    if (!messages.octets.empty())
        co_await self.link().async_send(std::move(messages), options);
}

detail::task<std::vector<std::int64_t>> sender::schedule_task(sender self,
                                                              std::vector<message> messages,
                                                              time_point when)
{
    std::vector<std::int64_t> numbers;
    if (messages.empty())
        co_return numbers;
    auto arguments = detail::schedule_arguments(messages, when);
    auto const reply = co_await self.entity()->call("schedule-message", std::move(arguments));
    for (auto const& item : detail::reply_items(reply, "sequence-numbers"))
        if (auto const number = item.integer())
            numbers.push_back(*number);
    if (numbers.size() != messages.size())
        detail::fail_malformed_reply("sequence-numbers");
    co_return numbers;
}

detail::task<> sender::cancel_scheduled_task(sender self,
                                             std::vector<std::int64_t> sequence_numbers)
{
    value_map arguments;
    arguments["sequence-numbers"] = detail::array_of(sequence_numbers);
    if (!sequence_numbers.empty())
        co_await self.entity()->call("cancel-scheduled-message", std::move(arguments));
}

void sender::send(message m) const { detail::run_here(send_task(*this, std::move(m))); }
void sender::send(batch const& messages) const
{
    detail::run_here(send_batch_task(*this, messages.encoded()));
}
std::vector<std::int64_t> sender::schedule(std::vector<message> messages, time_point when) const
{
    return detail::run_here(schedule_task(*this, std::move(messages), when));
}
void sender::cancel_scheduled(std::vector<std::int64_t> sequence_numbers) const
{
    detail::run_here(cancel_scheduled_task(*this, std::move(sequence_numbers)));
}

}  // namespace sluice::azure

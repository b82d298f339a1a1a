// Sending to a queue, a topic or an event hub.
#pragma once

#include <sluice/azure/batch.hpp>
#include <sluice/azure/link.hpp>

namespace sluice::azure {

/// Made by connection::open_sender(). See basic_link for errors and thread safety.
class SLUICE_EXPORT sender : public basic_link<client::sender> {
public:
    using basic_link::basic_link;

    /// Sends `m`, with a random message-id if it has none, and waits until the service accepts it.
    /// Any other outcome is an error.
    void send(message m) const;
    template <class Token = client::default_token>
    auto async_send(message m, Token&& token = {}) const
    {
        return spawn(send_task(*this, std::move(m)), std::forward<Token>(token));
    }
    /// The same for a batch. An empty batch sends nothing.
    void send(batch const& messages) const;
    template <class Token = client::default_token>
    auto async_send(batch const& messages, Token&& token = {}) const
    {
        return spawn(send_batch_task(*this, messages.encoded()), std::forward<Token>(token));
    }
    /// An empty batch with the service's size limit. Except for a partition of an event hub, it
    /// also has the limit of Service Bus on the number of messages, 4,500.
    batch make_batch() const;

    /// Service Bus: stores `messages` and enqueues them at `when`.
    /// @returns a sequence number for each, for cancel_scheduled()
    std::vector<std::int64_t> schedule(std::vector<message> messages, time_point when) const;
    template <class Token = client::default_token>
    auto async_schedule(std::vector<message> messages, time_point when, Token&& token = {}) const
    {
        return spawn(schedule_task(*this, std::move(messages), when), std::forward<Token>(token));
    }
    void cancel_scheduled(std::vector<std::int64_t> sequence_numbers) const;
    template <class Token = client::default_token>
    auto async_cancel_scheduled(std::vector<std::int64_t> sequence_numbers,
                                Token&& token = {}) const
    {
        return spawn(cancel_scheduled_task(*this, std::move(sequence_numbers)),
                     std::forward<Token>(token));
    }

private:
    static detail::task<> send_task(sender self, message m);
    static detail::task<> send_batch_task(sender self, bytes encoded);
    static detail::task<std::vector<std::int64_t>> schedule_task(sender self,
                                                                 std::vector<message> messages,
                                                                 time_point when);
    static detail::task<> cancel_scheduled_task(sender self,
                                                std::vector<std::int64_t> sequence_numbers);
};

}  // namespace sluice::azure

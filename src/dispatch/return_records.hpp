// Recognises a failed or rejected message when the peer delivers it again.
#pragma once

#include <sluice/dispatch/detail/core.hpp>

#include <map>
#include <optional>
#include <utility>

namespace sluice::dispatch::detail {

struct return_record {
    std::uint32_t delivery_count = 0;  ///< of the delivery that has failed or was rejected
    std::uint32_t attempts = 0;        ///< see client::delivery::attempts()
    std::uint64_t failures = 0;        ///< in this dispatcher
    bool is_rejected = false;
};

/// Pure state machine. Promises, tested in tests/dispatch/failure_backoff_test.cpp:
///  1. A record stays for at least `lifetime`, or until `generation_max` newer ones have come. It
///     holds at most twice that number.
///  2. Only a delivery with a higher count than the rejected one counts as rejected, so a dead
///     letter that is sent to the queue again gets a new try.
class return_records {
public:
    static constexpr std::size_t generation_max = 4'096;
    /// The consumer, and the fingerprint of the message.
    using key = std::pair<consumer_id, std::uint64_t>;

    explicit return_records(time_point::duration lifetime) noexcept : lifetime_{lifetime} {}

    bool empty() const noexcept { return newer_.empty() && older_.empty(); }

    void remember(key const& message, return_record const& record, time_point now)
    {
        age(now);
        older_.erase(message);
        newer_[message] = record;
    }

    /// Removes the record, unless that is of a rejection which this delivery repeats.
    std::optional<return_record> recall(key const& message, std::uint32_t delivery_count,
                                        time_point now)
    {
        age(now);
        auto found = newer_.contains(message) ? newer_.extract(message) : older_.extract(message);
        if (!found)
            return std::nullopt;
        auto const record = found.mapped();
        if (record.is_rejected ? delivery_count <= record.delivery_count
                               : delivery_count < record.delivery_count)
            return std::nullopt;
        if (record.is_rejected)
            newer_.insert(std::move(found));
        return record;
    }

private:
    void age(time_point now) noexcept
    {
        if (newer_.size() < generation_max && now < aged_at_ + lifetime_)
            return;
        older_ = std::move(newer_);
        newer_.clear();
        aged_at_ = now;
    }

    time_point::duration lifetime_;
    time_point aged_at_{};
    std::map<key, return_record> newer_;
    std::map<key, return_record> older_;
};

}  // namespace sluice::dispatch::detail

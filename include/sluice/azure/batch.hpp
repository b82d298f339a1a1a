// Several messages in one transfer.
#pragma once

#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

#include <limits>

namespace sluice::azure {

/// The message annotation that selects a partition.
inline constexpr char partition_key[] = "x-opt-partition-key";

/// A message whose body is one data section, which is the form that Microsoft's SDKs expect.
inline message data_message(std::string_view body)
{
    return message{bytes_view{std::as_bytes(std::span{body})}};
}

/// Messages that the service stores together. Get one from sender::make_batch(). Not thread-safe.
class SLUICE_EXPORT batch {
public:
    static constexpr std::uint32_t message_format = 0x8001'3700;

    /// @param size_max in bytes
    /// @param count_max the most messages that it takes
    explicit batch(std::size_t size_max,
                   std::size_t count_max = (std::numeric_limits<std::size_t>::max)()) noexcept
        : size_max_{size_max}, count_max_{count_max}
    {
    }

    /// Adds `m`, with a random message-id if it has none.
    /// @returns false if the batch is full; it is then unchanged
    /// @throws boost::system::system_error with error::message_size_exceeded if `m` does not fit an
    ///     empty batch, or error::invalid_argument if the standard forbids `m` or its partition key
    ///     differs from that of the first message
    [[nodiscard]] bool try_add(message m);

    std::size_t count() const noexcept { return count_; }
    bool empty() const noexcept { return count_ == 0; }
    std::size_t size_max() const noexcept { return size_max_; }
    std::size_t count_max() const noexcept { return count_max_; }
    /// What is sent, at most size_max() bytes.
    bytes const& encoded() const noexcept { return encoded_; }

private:
    std::size_t size_max_;
    std::size_t count_max_;
    std::size_t count_ = 0;
    value partition_key_;
    bytes encoded_;
};

}  // namespace sluice::azure

// Limits the failed messages that a receiver keeps, and lets other messages pass them.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace sluice::client::detail {

/// A kept message counts against the prefetch until a review takes it out. As in a consumer, one
/// new message probes an outage, and a success restores the whole prefetch. Pure state machine.
///
/// Promises:
///  1. Below the limit, no review leaves a prefetch above 1 full of kept messages.
///  2. While no delivery finishes, a review makes room for only one new message.
///  3. At the limit it makes no room, nor in a prefetch of 1, which asks for order. It reports that
///     stall once, and again only after a kept message has gone.
class kept_messages {
public:
    using key = std::uint64_t;

    static constexpr std::size_t count_max = 1'024;
    /// From a failure to the next review.
    static constexpr std::chrono::milliseconds review_delay{50};

    struct link_facts {
        std::uint32_t prefetch = 0;  ///< 0 unless it is fixed
        std::uint64_t finished = 0;  ///< deliveries that are no longer unsettled, in all
    };
    struct actions {
        std::vector<key> exclude{};  ///< from the prefetch
        bool reports_stall = false;
    };

    explicit kept_messages(std::size_t bytes_max) noexcept : bytes_max_{bytes_max} {}

    /// @pre it is not kept yet
    void on_kept(key id, std::size_t bytes);
    /// It is settled or stale. @pre it is kept
    void on_gone(key id) noexcept;
    actions review(link_facts link);

    std::size_t count() const noexcept { return inside_.size() + outside_.size(); }
    std::size_t bytes() const noexcept { return bytes_; }
    /// How many no longer count against the prefetch.
    std::size_t excluded() const noexcept { return outside_.size(); }
    /// While it is true, the client requests no further message on account of the kept ones.
    bool is_at_limit() const noexcept
    {
        return count() >= count_max || (count() > 0 && bytes_ >= bytes_max_);
    }

private:
    std::size_t bytes_max_;
    /// The size of each message that counts against the prefetch, and of each that does not.
    std::map<key, std::size_t> inside_;
    std::map<key, std::size_t> outside_;
    std::size_t bytes_ = 0;
    /// link_facts::finished when room was made for one message; absent after room for more.
    std::optional<std::uint64_t> finished_at_probe_;
    bool has_reported_ = false;
};

}  // namespace sluice::client::detail

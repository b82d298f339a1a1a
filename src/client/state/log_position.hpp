// A receiver's place in a stream or partition.
#pragma once

#include <sluice/client/reconnect.hpp>

#include <map>

namespace sluice::client::detail {

/// Knows where to resume, and which of the replayed messages were settled before. It holds one
/// entry for each unsettled message, so the receiver's credit bounds it.
class log_position {
public:
    enum class arrival : std::uint8_t {
        deliver,
        duplicate,
        restarted,  ///< deliver it; the log was replaced, so messages may be missing
        skipped,    ///< deliver it; the anchor is gone, so messages may be missing
    };

    explicit log_position(std::string annotation) : annotation_{std::move(annotation)} {}

    /// @param position set if the message has one; pass it to on_settled() later
    arrival on_message(bytes_view encoded, std::optional<std::int64_t>& position);
    void on_settled(std::int64_t position) noexcept { unsettled_.erase(position); }
    /// The link attaches again. @param repositioned its source asks for resume_at()
    void on_reattach(bool repositioned) noexcept;
    /// The link attaches again at anchor(). Its first message shows whether the log is the same.
    void on_reattach_at_anchor() noexcept;

    /// The first position that is not settled; nothing before the first message.
    std::optional<std::int64_t> resume_at() const noexcept;
    /// The position of a message that has arrived, and that is not after resume_at().
    std::optional<std::int64_t> anchor() const noexcept;
    void describe(reattach_info& out) const;

private:
    struct known_message {
        bytes annotations;
        std::size_t digest = 0;
    };

    std::string annotation_;
    std::map<std::int64_t, known_message> unsettled_;
    std::optional<std::int64_t> last_;
    known_message last_message_;
    std::optional<std::int64_t> requested_;       // until the first message after a reattach
    std::optional<std::size_t> expected_digest_;  // of that message, if it is the anchor
    bool replaying_ = false;
};

}  // namespace sluice::client::detail

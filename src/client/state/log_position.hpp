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

    /// The key of the message annotation that holds a message's position.
    std::string annotation_;
    /// The delivered messages by position, from on_message() until on_settled(). Those that a
    /// reattach shows to have left the log are dropped.
    std::map<std::int64_t, known_message> unsettled_;
    /// The position of the latest message that was not a replay; absent before the first.
    std::optional<std::int64_t> last_;
    /// The annotations and the digest of that message.
    known_message last_message_;
    /// The position that the latest reattach asked for, until its first message arrives.
    std::optional<std::int64_t> requested_;
    /// The digest that this first message must have, if the reattach asked for the anchor.
    std::optional<std::size_t> expected_digest_;
    /// Set by a reattach, until a message beyond last_ arrives or the log proves to be new.
    bool replaying_ = false;
};

}  // namespace sluice::client::detail

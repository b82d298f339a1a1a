// Asks the peer whether a receiver's source is empty.
#pragma once

#include "client/driver/call.hpp"
#include "client/state/empty_check.hpp"

#include <optional>

namespace sluice::client::detail {

class receiver_core;

/// Runs the drains that an empty_check asks for, while a receive_unless_empty() waits. Each call
/// restarts the check, so no answer to an earlier question can complete it. Strand only.
class empty_watch {
public:
    explicit empty_watch(receiver_core& link) : link_{link} {}

    /// A call has found no message, and waits.
    void on_call();
    /// The drain that it started is over.
    /// @param is_quiet nothing arrived meanwhile, and nothing kept the peer from sending
    void on_answer(bool answered, bool is_quiet);
    void on_lost();
    void on_link_gone() noexcept;

private:
    /// Messages that come within this time cost no drain, which would interrupt the prefetch.
    static constexpr milliseconds silence{10};
    /// Between two drains, and between two looks at a link that cannot be drained.
    static constexpr milliseconds pause{50};

    struct echo_request {
        std::uint64_t flows = 0;  ///< that the session had received
        empty_check::time_point sent_at{};
    };

    void review();
    void review_echo();
    std::uint64_t flows_received() const noexcept;
    empty_check::rules rules() const;
    empty_check::time_point now() const;

    receiver_core& link_;
    /// Absent until the first review, and again after a result or a loss.
    std::optional<empty_check> check_;
    /// Set by a loss of the link, until the source has been found empty.
    bool was_lost_ = false;
    /// Set while it waits for an echo, which replaces the drain for a peer that fails on one.
    std::optional<echo_request> echo_;
    timer review_{[this] { review(); }};
};

}  // namespace sluice::client::detail

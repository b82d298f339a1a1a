// The messages of one script: their content, and the oracle for what comes back.
#pragma once

#include "tools/probe/checks.hpp"

#include <sluice/engine/body_source.hpp>

#include <array>
#include <deque>
#include <string>

namespace sluice::tools::probe {

/// As a body source it yields all its bytes, and then waits until `finished` is set.
struct sent_message final : engine::body_source {
    enum class stage : std::uint8_t { sending, queued, arrived, abandoned, refused };

    engine::pull_result pull(std::span<std::byte> into) noexcept override;

    std::size_t index = 0;
    std::size_t link = 0;
    std::uint32_t body_size = 0;
    bytes encoded;
    std::size_t pulled = 0;
    stage is = stage::sending;
    bool finished = false;
    bool resolved = false;  ///< it has an outcome, or needs none
    bool presettled = false;
    bool released = false;
    bool written = false;  ///< its last frame has been encoded
};

/// A new value for ledger's `token`.
std::string random_token();
/// Whether a message has the id that some run of the probe would give it.
bool is_probe_message(bytes_view encoded);

class ledger {
public:
    /// @param token identifies this process's messages
    /// @param run distinguishes the scripts of this process
    ledger(std::string token, std::uint64_t run) : token_{std::move(token)}, run_{run} {}

    /// Unique to this script, so that no link takes over one of an earlier connection.
    std::string link_prefix() const { return token_ + "-" + std::to_string(run_); }
    sent_message& add(std::size_t link, std::uint32_t body_size);

    struct arrival {
        sent_message* message = nullptr;  ///< null unless this script sent it
        bool foreign = false;             ///< this process did not send it
        own_check const* broken = nullptr;
        std::string text{};
    };
    arrival check(bytes_view encoded);

    bool all_resolved() const;
    /// Messages that have yet to come back.
    std::uint32_t outstanding() const;
    /// Messages that the broker may hold.
    /// @param settlements_arrived whether it has provably read the probe's dispositions
    std::uint32_t left_behind(bool settlements_arrived) const;
    bool only_presettled_queued() const;
    bool empty() const noexcept { return messages_.empty(); }

private:
    std::string token_;
    std::uint64_t run_;
    std::deque<sent_message> messages_;
    std::array<std::size_t, 2> next_in_order_{};  // by link
};

}  // namespace sluice::tools::probe

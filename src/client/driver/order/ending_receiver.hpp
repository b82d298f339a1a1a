// What a receiver's stop and its place in the order need beyond its link_core.
#pragma once

#include <memory>
#include <span>

namespace sluice::client::detail {

class transaction_posts;

/// Strand only.
class ending_receiver {
public:
    /// Begins a stop.
    virtual void withdraw_credit() = 0;
    /// Its detach, or the end of its session, is the next frame.
    virtual void on_stopped() = 0;
    /// Whether the application has given every delivery its outcome.
    virtual bool all_have_outcomes() = 0;
    /// See end_facts::awaits_commit.
    virtual bool has_accept_behind_commit() = 0;
    /// The transactions in which it has settled, until they are over.
    virtual std::span<std::shared_ptr<transaction_posts> const> transactions() = 0;

protected:
    ~ending_receiver() = default;
};

}  // namespace sluice::client::detail

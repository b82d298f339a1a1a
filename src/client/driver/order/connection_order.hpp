// Keeps a connection's connect, attaches and sends in order with the ends of receivers.
#pragma once

#include "client/state/link_order.hpp"
#include "io/deadline_queue.hpp"

#include <sluice/client/options.hpp>

#include <functional>

namespace sluice::client::detail {

class connection_core;
class recovering_sender;
class receiver_place;
class transaction_posts;

/// A connection's part in its container's link_order. Strand only, unless stated otherwise.
class connection_order final : public order_member {
public:
    connection_order(connection_core& owner, std::function<void()> dial)
        : owner_{owner}, dial_{std::move(dial)}
    {
    }

    /// Any thread.
    order_id id(void const* session = nullptr, void const* link = nullptr) const noexcept;
    /// Dials for the first time, once no closing connection would make the peer refuse it.
    /// @param site see dialer::site()
    void connect(std::string const& site);
    /// @param peer tells this broker and virtual host from all others
    void on_opened(std::string peer);
    void on_ended();

    order_key source_key(std::string const& source) const;
    order_key name_key(std::string const& name) const;
    /// What a receiver holds for its connection, whose close may follow the receiver's end.
    std::vector<order_key> keys_for_receiver() const;

    /// A leading frame goes ahead of later attaches and sends. It is a receiver's first credit, the
    /// withdrawal of its credit, its detach, or the abort of a transaction's send.
    void on_leading_frame_queued() noexcept { has_leading_frame_ = true; }
    /// Others wait until its queued attach or detach is written; see receiver_place::on_write().
    void await_write(std::weak_ptr<receiver_place> receiver);
    /// Call after a write, which may have left frames queued.
    void on_write()
    {
        has_leading_frame_ = false;
        if (!unwritten_.empty()) [[unlikely]]
            review_unwritten();
    }
    /// Call before an attach or a send, which the engine could write first. This can write, and so
    /// lose the connection.
    void write_leading_frames()
    {
        if (has_leading_frame_) [[unlikely]]
            write_now();
    }

    /// Later sends stay behind the attach of `waiting`; see order_verdict::holds_sends.
    /// @returns the number of the hold, which needs one release
    std::uint64_t hold_sends(std::weak_ptr<receiver_place> waiting, receiver_options const& asked);
    void release_sends(std::uint64_t number);
    /// @param latest ignores the holds that began after this one
    bool holds_sends(std::string const& target, std::uint64_t latest = UINT64_MAX) const noexcept
    {
        return !holds_.empty() && reaches_held_topic(target, latest);
    }
    /// Tells the receivers that a send waits for them. @returns the latest hold
    std::uint64_t hold(std::shared_ptr<recovering_sender> const& of, std::string const& target,
                       io::clock_time deadline, transaction_posts const* in);
    /// `ending` waits for a commit that waits for its sends, so the opens that hold those must not
    /// wait for commits.
    void on_committing(receiver_place const& ending);

private:
    struct send_hold {
        std::weak_ptr<receiver_place> waiting;
        std::string topic;
        bool has_routing_keys;
        std::vector<std::weak_ptr<recovering_sender>> senders{};
        std::vector<std::weak_ptr<transaction_posts const>> transactions{};
    };

    void wake() override;
    void ask_to_connect(bool is_patient);
    void write_now();
    void review_unwritten();
    bool reaches_held_topic(std::string const& target, std::uint64_t latest) const noexcept;

    connection_core& owner_;
    std::function<void()> dial_;
    std::string site_;  // of the first URL, with the container id
    std::string peer_;
    std::map<std::uint64_t, send_hold> holds_;
    std::uint64_t latest_hold_ = 0;
    bool has_leading_frame_ = false;
    std::vector<std::weak_ptr<receiver_place>> unwritten_;
    io::timer patience_{[this] { ask_to_connect(false); }};
};

}  // namespace sluice::client::detail

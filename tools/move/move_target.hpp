// Sends copies of deliveries, and finds out whether the target has stored them.
#pragma once

#include "tools/move/commit_plan.hpp"
#include "tools/move/message_edits.hpp"
#include "tools/move/move_plan.hpp"

#include <sluice/client/connection.hpp>
#include <sluice/client/session.hpp>

#include <boost/asio/io_context.hpp>

#include <deque>
#include <functional>
#include <string>
#include <vector>

namespace sluice::tools {

/// What to do about ids by which a broker drops messages that it has seen before.
enum class duplicate_ids : std::uint8_t { remove, check, renew, drop };

struct move_edits {
    duplicate_ids ids = duplicate_ids::remove;
    bool reset_delivery_count = false;
    bool make_durable = false;
};

/// Artemis accepts a duplicate and drops it, but fails a transaction that contains one. With
/// duplicate_ids::check, a message with such an id is therefore sent in a transaction, as are those
/// behind it, to keep the order.
///
/// Not thread-safe: everything happens on the thread that runs `context`, which must not run once
/// this object is destroyed.
class move_target {
public:
    struct item {
        client::delivery delivery;
        move_plan::ticket ticket;
    };
    /// Called once for each item, with the cause unless it was stored.
    using completion = std::function<void(item const&, send_result, std::string const&)>;

    /// Opens the sender. @throws boost::system::system_error
    move_target(boost::asio::io_context& context, client::connection const& on,
                std::string const& address, std::vector<std::string> capabilities,
                move_edits edits);

    void on_done(completion done) { done_ = std::move(done); }
    void send(item message);
    /// Begins a transaction if messages wait for one.
    void flush();
    void on_source_lost();
    client::failure_ptr error() const { return sender_.error(); }
    client::sender const& link() const noexcept { return sender_; }

private:
    struct entry : item {
        client::encoded_message content;
        std::uint64_t losses = 0;  // of the source, when it arrived
        bool is_checked = false;   // for being a redelivery
    };

    client::encoded_message copy_of(item const& message, message_view const& view);
    std::string fault_of(client::error_code code, client::outcome const& o, std::size_t size) const;
    std::string latest_refusal() const;
    void send_plain(item message, client::encoded_message content);
    void choose_batch();
    void post_batch(client::transaction const& in);
    void commit(client::transaction const& in);
    void end_batch(commit_plan::ending how);

    boost::asio::io_context::executor_type executor_;
    client::session session_;
    client::sender sender_;
    client::notifications<client::state_change> changes_;
    std::optional<client::notifications<client::detach_notice>> detaches_;
    move_edits edits_;
    bool drops_duplicates_;
    last_hop_filter last_hop_;
    std::string release_cause_;
    std::string id_prefix_;
    completion done_;

    std::deque<entry> waiting_;  // for a commit; the window limits them
    std::size_t batch_ = 0;      // the first of them are in the running transaction
    std::size_t unanswered_ = 0;
    std::string fault_;  // of the running transaction
    commit_plan commits_;
    redelivery_watch committed_{0};
    std::uint64_t losses_ = 0;
};

}  // namespace sluice::tools

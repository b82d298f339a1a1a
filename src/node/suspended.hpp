// Links that are detached, not closed: what they had not settled, until they come back or expire.
#pragma once

#include "node/node_link.hpp"
#include "node/queues/queue.hpp"

#include <deque>
#include <list>
#include <map>
#include <set>

namespace sluice::node::detail {

/// When the time-out of a terminus begins to run. [3.5.6]
enum class expiry : std::uint8_t { link_detach, session_end, connection_close, never };

/// The node's end of a link. It outlives a detach until it expires. [3.5.3, 3.5.4]
struct terminus {
    expiry when = expiry::session_end;
    std::uint32_t timeout = 0;               ///< seconds
    bytes source{};                          ///< encoded, for a receiver that returns without one
    bytes default_outcome{};                 ///< encoded, or empty
    std::shared_ptr<destination> dynamic{};  ///< held: the node that was created for it
    std::shared_ptr<destination> subscribed{};  ///< held
    memory_charge charge{};

    bool survives(ending how) const noexcept
    {
        return how != ending::closed && (when != expiry::link_detach || timeout != 0);
    }
    /// Applies `state`; if that is no outcome, the default outcome or else a failed delivery.
    void settle(queue& from, entry e, raw_value state, std::uint64_t link) const;
    void release_holds();
};

/// A message whose fate the peer may know.
struct remembered {
    bytes tag{};
    entry what{};
    std::optional<delivery_number> id{};  ///< in the session that the link has left
    bool sent_whole = false;
};

/// One link that is away.
struct suspended {
    suspended(node_link const& l, ending how);

    link_key key;
    terminus end;
    std::shared_ptr<queue> from;       // of one that we send on
    std::deque<remembered> unsettled;  // in the order they were sent
    /// For a receiving link: the tags that the peer has not settled.
    std::set<bytes> accepted;
    void const* session = nullptr;  // of which it was part, while that lives
    void const* connection = nullptr;
    clock_time ends_at = clock_time::max();
    bool releases = false;  // `unsettled` was only prefetched, so its delivery has not failed

    /// What was at the consumer goes back to its queue.
    void return_unsettled();
    /// The same, and the terminus ends.
    void expire();
};

class suspended_links {
public:
    explicit suspended_links(std::size_t most) : most_{most} {}

    void add(std::shared_ptr<suspended> s, clock_time now);
    /// The link of this name, if it is away.
    std::shared_ptr<suspended> take(link_key const& key);
    void on_session_ended(void const* session, clock_time now);
    void on_connection_closed(void const* connection, clock_time now);
    void expire(clock_time now);
    /// Removes the messages of `q` from all links, after calling `drop`. @returns how many
    std::uint64_t purge(queue const& q, std::function<void(entry const&)> const& drop);
    clock_time next() const noexcept { return next_; }

private:
    using by_age = std::list<std::shared_ptr<suspended>>;
    using by_name = std::map<link_key, by_age::iterator>;

    void start(suspended& s, clock_time now);
    by_name::iterator erase(by_name::iterator at) noexcept;
    /// Sets `owner`, which is the link's session or connection, to null.
    void detach(suspended& s, void const*& owner) noexcept;
    /// Null if that session or connection has no link left.
    suspended* first_of(void const* owner) const noexcept;

    std::size_t most_;
    by_age age_;  // the oldest first
    by_name links_;
    std::map<void const*, std::set<suspended*>> by_owner_;  // by session and by connection
    clock_time next_ = clock_time::max();
};

}  // namespace sluice::node::detail

// The table of a container's receivers and connections that wait for others that are ending.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::client::detail {

/// A receiver, a session if `link` is 0, or a connection if `session` is 0 too.
struct order_id {
    std::uintptr_t connection = 0;
    std::uintptr_t session = 0;
    std::uintptr_t link = 0;

    auto operator<=>(order_id const&) const = default;
};

enum class order_stage : std::uint8_t {
    open,
    stopping,    ///< its end has been requested, and its detach is not queued yet
    detaching,   ///< frames that its connection writes from now on follow its detach
    silent,      ///< the peer does not answer its end
    committing,  ///< it will stop after a commit, which waits for its sends
};

enum class wait_reason : std::uint8_t {
    none,
    source,      ///< a queue or subscription, which may be exclusive and has an order
    name,        ///< a second attach would steal the link [2.6.1]
    connection,  ///< the peer allows a container one connection
};

/// Something that two receivers or two connections must not use at once. The text names the peer.
struct order_key {
    wait_reason kind = wait_reason::none;
    std::string text{};

    auto operator<=>(order_key const&) const = default;
};

/// The owner of a request. link_order only keeps it, and container_order calls it.
class order_member {
public:
    /// Any thread: what it has waited for is over, so it has to ask again.
    virtual void wake() = 0;
    /// Any thread: see order_verdict::displaced.
    virtual void displace() {}

protected:
    ~order_member() = default;
};

/// A receiver that is about to attach, or a connection that is about to connect.
struct order_request {
    order_id id{};
    std::weak_ptr<order_member> owner{};
    std::vector<order_key> needs{};
    std::vector<order_key> holds{};  ///< once it is admitted
    bool is_exclusive = false;       ///< the peer deletes its subscription if its link is stolen
    bool is_patient = true;          ///< see open_patience
    bool blocks_commit = false;      ///< a commit waits for a send that waits for this request
};

struct order_verdict {
    wait_reason waits_for = wait_reason::none;
    /// A later send must not pass it, because its source may not keep the message for it.
    bool holds_sends = false;
    std::weak_ptr<order_member> displaced{};  ///< an open receiver that has to end
    bool may_steal = false;  ///< it is exclusive, and is admitted beside a silent namesake
};

/// A state machine without I/O, a clock or a lock. Promises:
///  1. Nothing is admitted while something that holds a key it needs is ending. Exempt are a source
///     whose receiver is detaching on the same connection, and other connections if they are
///     silent or the request is impatient. For an exclusive request's name, both must be true.
///     A source that is `committing` is exempt if the request is impatient or blocks a commit.
///  2. An exclusive receiver is not admitted beside an open one of its name on another session.
///  3. Nothing else waits, and a change that ends a wait returns the waiter.
///  4. No commit waits, through a send and a request, for a receiver that is `committing`.
/// Each call takes logarithmic time for each member that it changes or could wake.
class link_order {
public:
    struct waiter {
        order_id id;
        std::weak_ptr<order_member> owner;
    };
    /// In the order in which they began to wait. They no longer wait, and have to ask again.
    using woken = std::vector<waiter>;

    /// Admits it, or lets it wait. @pre it is not admitted
    order_verdict ask(order_request request);
    /// Adds the one key that only the peer's answer tells, such as a receiver's source.
    /// @param keeps_messages the source is known to collect messages while it has no receiver
    void add_key(order_id id, order_key key, bool keeps_messages);
    /// Everything in `scope` that is open becomes `stopping`.
    void announce_end(order_id scope) noexcept;
    [[nodiscard]] woken set_stage(order_id id, order_stage stage);
    /// It has ended, or waits no longer.
    [[nodiscard]] woken remove(order_id id);

    bool is_held(order_key const& key) const noexcept;
    bool empty() const noexcept { return members_.empty() && waiting_.empty(); }

private:
    struct member {
        std::weak_ptr<order_member> owner;
        std::vector<order_key> holds;
        order_key added{};
        order_stage stage = order_stage::open;
        bool is_exclusive = false;
        bool keeps_messages = false;
    };
    /// `text` refers to the member's key.
    struct holding {
        wait_reason kind;
        std::string_view text;
        order_stage stage;
        order_id id;

        auto operator<=>(holding const&) const = default;
    };
    /// For which links of other connections a request waits.
    enum class patience : std::uint8_t { none, responsive, all };
    struct tolerance {
        patience connections = patience::none;
        bool waits_for_commits = true;
    };
    struct waiting {
        std::weak_ptr<order_member> owner;
        std::uint64_t number;
        tolerance waits;
    };
    using members = std::map<order_id, member>;
    using waiters = std::map<std::pair<order_key, order_id>, waiting>;

    template <class Visitor>
    static void for_each_key(member const& of, Visitor visit);
    holding const* first(order_key const& key, order_stage stage, order_id from) const noexcept;
    holding const* held_on(order_key const& key, order_stage stage,
                           std::uintptr_t connection) const noexcept;
    holding const* blocker(order_key const& key, order_id asker, tolerance waits) const noexcept;
    std::weak_ptr<order_member> displace(order_key const& name, order_id asker) noexcept;
    void move_to(members::value_type& each, order_stage stage) noexcept;
    void add_waiter(order_key const& key, order_id id, std::weak_ptr<order_member> owner,
                    tolerance waits);
    void remove_waiter(order_id id) noexcept;
    woken wake_after(order_id id, member const& changed, order_stage before);
    woken take(std::vector<waiters::iterator> found);

    members members_;
    std::set<holding> held_;
    waiters waiting_;
    std::map<order_id, waiters::iterator> waiting_by_id_;
    std::uint64_t waits_ = 0;
};

}  // namespace sluice::client::detail

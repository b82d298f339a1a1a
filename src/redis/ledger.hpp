// The handles, pending calls and unsettled values of one connection. No I/O.
#pragma once

#include "redis/layout.hpp"
#include "redis/settings.hpp"

#include <sluice/codec/channel_protocol.hpp>

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <variant>

namespace sluice::redis::detail {

namespace protocol = channel_protocol;
class primary;
struct channel_handle;
using handle_ptr = std::shared_ptr<channel_handle>;

struct call_case {
    /// Whether Redis may have stored the value of a send without this client knowing.
    enum class exposure : std::uint8_t { none, offered, in_doubt };

    handle_ptr handle;
    std::uint32_t index = 0;  ///< in the caller's order
    std::uint32_t batch = 0;  ///< 0: a send
    std::string sequence{};
    std::string value{};
    exposure exposed = exposure::none;
    bool is_overtaken = false;  ///< a later send of its handle was stored while its reply was lost
};

/// A send, receive or select.
struct pending_call {
    protocol::request_id id = 0;
    std::uint64_t arrival = 0;
    std::vector<call_case> cases{};
    /// Set for a call that does not wait: until when it may wait for a rendezvous partner to act.
    std::optional<clock::time_point> try_until{};
    /// The call ends with this reply as soon as it is certain not to have completed.
    std::optional<protocol::done> ending{};
    unsigned attempts = 0;
    unsigned lost_replies = 0;
    bool in_flight = false;

    bool is_plain() const noexcept { return cases.size() == 1 && !try_until && !ending; }
    bool has(call_case::exposure state) const noexcept;
};
using call_ptr = std::shared_ptr<pending_call>;

/// A request about a channel or handle as a whole. It runs after the calls that came before it.
struct control_request {
    enum class kind : std::uint8_t { close, destroy, stop, stat };
    protocol::request_id id = 0;
    kind what = kind::stat;
    std::uint64_t arrival = 0;
    bool ready = false;         ///< the earlier calls have been attempted
    std::uint64_t keep_ms = 0;  ///< of a close
    bool detailed = false;      ///< of a stat, like `requeue`
    std::uint32_t requeue = 0;
};

struct held_value {
    protocol::token token = 0;
    clock::time_point safe_until{};  ///< until then, an ack need not check who holds the value
    bool renewing = false;           ///< a renewal is among the settlements
};

struct settlement {
    protocol::settle request;
    std::string entry;
    bool repeated = false;
};

/// How a handle reaches its channel.
struct handle_route {
    std::shared_ptr<primary> server{};
    std::optional<endpoint> asked{};  ///< the target of an ASK redirection
    std::uint64_t epoch = 0;
    std::string session{};
    bool attached = false;
    /// Set while the server refuses the subscription: when to try it again.
    std::optional<clock::time_point> unsubscribed_until{};
    bool backing_off = false;
    unsigned failures = 0;
    clock::time_point failing_since{};

    /// It gets no notifications.
    bool polls() const noexcept { return asked || unsubscribed_until; }
};

/// Redis disconnects a client whose reply exceeds its limits, so a handle asks for fewer values for
/// a while when replies are lost.
struct reply_limit {
    std::size_t values_max = SIZE_MAX;  ///< of one script
    clock::time_point until{};
    unsigned losses = 0;         ///< in a row
    unsigned single_losses = 0;  ///< those of them that had room for one value only
    bool has_large_values = false;
};

/// At most one script is in flight for a handle. That keeps its sends in order, and limits what
/// Redis must remember for deduplication to the sends of one script.
struct channel_handle {
    protocol::open request;  ///< with the options in force once it is open
    protocol::channel_id number = 0;
    std::string id;
    channel_keys keys;
    std::string incarnation;  ///< empty until it is open
    fault gone;
    handle_route route;
    reply_limit replies;

    std::map<std::uint64_t, call_ptr> calls;  ///< by arrival
    /// The arrivals of those that send on this handle, and of those that are not plain. With them,
    /// a script costs no time for the many receives that may wait behind the ones that it lists.
    std::set<std::uint64_t> sending_calls;
    std::set<std::uint64_t> special_calls;
    std::deque<control_request> controls;
    std::unordered_map<std::string, held_value> held;  ///< by stream entry id
    std::vector<settlement> settlements;

    bool busy = false;
    bool dirty = false;  ///< Redis has to be asked or told something
    bool queued = false;
    std::size_t send_quota = 64;  ///< sends that are worth transmitting in the next script
    std::string picked_up;        ///< the sequence number in the latest pickup notification
    clock::time_point due = clock::time_point::max();
    clock::time_point swept{};
    std::deque<clock::time_point> retries;  ///< when its delayed values are due, in order
};

struct failed_request {
    protocol::request_id id = 0;  ///< 0: the whole connection
    fault why;
};
using request_result = std::variant<protocol::reply, failed_request>;

/// Requests go in; results, and the handles that need attention, come out.
class ledger {
public:
    void add(protocol::request const& request, bool is_cluster);

    std::map<protocol::channel_id, handle_ptr> const& handles() const noexcept { return handles_; }
    void enqueue(handle_ptr const& h);
    void touch(handle_ptr const& h);
    handle_ptr next_queued();
    std::vector<request_result>& results() noexcept { return results_; }

    template <class Reply>
    void answer(Reply&& r)
    {
        results_.emplace_back(std::in_place_type<protocol::reply>, std::forward<Reply>(r));
    }
    void fail(protocol::request_id id, fault why);
    /// Forgets a call whose result has been reported.
    void remove(call_ptr call);
    /// Reports a stored send, unless the replicas did not confirm it.
    void finish_send(call_ptr const& call, std::uint32_t index, fault const& unconfirmed);
    protocol::token hold(handle_ptr const& h, std::string_view entry, clock::time_point now);
    void end_call(call_ptr const& call, protocol::done how);
    void end_calls(handle_ptr const& h, protocol::status why);
    /// Ends the calls that have an `ending` and cannot have completed.
    void conclude();

    /// Resolves the exposed sends of a handle. `stored` lists sequence numbers between spaces.
    void resolve(handle_ptr const& h, std::string_view stored, fault const& unconfirmed);
    /// Fails the exposed sends of a handle of which Redis has no record.
    void fail_exposed(handle_ptr const& h, fault const& why, call_case::exposure state);
    /// Fails everything that is pending on a handle.
    void fail_all(handle_ptr const& h, fault const& why);
    /// The channel no longer exists, or cannot be used.
    void retire(handle_ptr const& h, fault const& why);
    void erase(handle_ptr const& h);
    /// Whether an earlier handle on the same channel is still being stopped.
    bool awaits_predecessor(channel_handle const& h) const;

private:
    void add(protocol::open const& r);
    void add_select(protocol::select const& r, bool is_cluster);
    void add(protocol::settle const& r);
    void add_renewal(protocol::settle const& r);
    void add_control(protocol::channel_id channel, control_request request);
    void fail_call(call_ptr const& call, fault why);
    void fail_controls(handle_ptr const& h, fault const& why);

    std::map<protocol::channel_id, handle_ptr> handles_;
    std::unordered_map<protocol::request_id, call_ptr> calls_;
    std::unordered_map<protocol::token, std::pair<protocol::channel_id, std::string>> tokens_;
    std::vector<call_ptr> ending_;
    std::multimap<std::string, protocol::channel_id> leaving_;  // by channel name
    std::deque<handle_ptr> queue_;
    std::vector<request_result> results_;
    std::uint64_t last_number_ = 0;  // of handles and arrivals
    protocol::token last_token_ = 0;
};

}  // namespace sluice::redis::detail

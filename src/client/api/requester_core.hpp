// The requests that wait for a reply. They live on the connection's strand, like other calls.
#pragma once

#include "client/api/request_ids.hpp"
#include "client/driver/session_core.hpp"

#include <sluice/client/requester.hpp>

#include <atomic>
#include <mutex>
#include <set>
#include <unordered_map>

namespace sluice::client::detail {

class requester_core : public std::enable_shared_from_this<requester_core> {
public:
    requester_core(session on, receiver from, sender to, requester_options const& options);

    // ---- any thread

    static void open(session const& on, std::string address, requester_options options,
                     reply_ptr<requester> r);
    void start(message&& m, milliseconds timeout, reply_ptr<message> r);
    void start_close(reply_ptr<> r);
    /// The last handle is gone.
    void abandon(std::shared_ptr<requester_core> self);
    std::string reply_address() const;
    requester_counters counters() const noexcept;
    executor get_executor() const { return session_->completions()->get_executor(); }

private:
    struct request_call : call<message> {
        request_key key{};                         ///< of its message-id
        std::optional<request_key> correlation{};  ///< of its own correlation-id
        std::optional<std::uint64_t> send{};       ///< its key in the sender, until it has a result
        /// The reply address when the peer took it.
        std::shared_ptr<std::string const> awaited_at{};
        std::uint64_t late_before = 0;  ///< this and the next two: the counters when it began
        std::uint64_t unrelated_before = 0;
        std::uint64_t reconnects_before = 0;
    };
    using request_list = call_list<request_call>;
    using request_index = std::unordered_map<
        request_key, request_list::position, request_key::hash, std::equal_to<>,
        recycling_allocator<std::pair<request_key const, request_list::position>>>;
    class request_send;
    /// The fields that the requester sets. Reusing them saves five allocations for each request.
    struct spare_fields {
        std::string message_id;
        std::string correlation_id;
        std::string reply_to;
        value_map annotations;
    };

    connection_core& core() const noexcept { return *session_->connection(); }
    void answer(reply_ptr<message> r, failure_ptr const& why) const;
    prepared_message encode_request(message& m, request_call& c);
    prepared_message encode_request(message& m, request_call& c, spare_fields& spare);

    // strand
    bool add(request_call&& c, std::uint64_t send, milliseconds timeout);
    failure_ptr why_refused(request_key const& key) const;
    void on_sent(request_key const& key, std::uint64_t send, std::error_code code,
                 failure_ptr const& why, outcome const& o);
    std::shared_ptr<std::string const> const& current_reply_address();
    reply_ptr<delivery> make_listener();
    void listen();
    void on_received(std::error_code code, failure_ptr const& why, delivery d);
    void take(delivery const& d);
    reply_ptr<message> take_call(request_key const& id);
    reply_ptr<message> take_only_call();
    request_call remove(request_index::iterator entry);
    void forget(request_call const& c);
    std::string explain_timeout(request_call const& c) const;
    void give_up(request_call c, std::error_code why);
    void fail(request_call c, failure_ptr const& why) const;
    void end(failure_ptr why);

    std::shared_ptr<session_core> const session_;
    receiver from_;  // These two keep the links open until the last handle is gone.
    sender to_;
    std::string const reply_to_;  // empty: the reply link has a dynamic source
    std::size_t const waiting_max_;
    milliseconds const timeout_;
    bool const matches_uncorrelated_;
    // Their prefix is the reply link's name, for selectors, and a part that no earlier process had.
    request_ids ids_;
    std::atomic<bool> sent_jms_prefix_ = false;  // A reply with that prefix may then be a late one.
    std::mutex spare_mutex_;
    spare_fields spare_;  // guarded

    // strand
    request_list calls_{core().deadlines(), retraction::impossible,
                        std::bind_front(&requester_core::give_up, this)};
    request_index by_key_;
    std::set<std::pair<request_key, request_key>> correlations_;  // correlation-id, key
    std::shared_ptr<std::string const> reply_address_;            // as last seen
    failure_ptr ended_;
    std::string last_unrelated_;  // why that reply matched no request

    // read anywhere
    std::atomic<std::uint64_t> requests_{0};
    std::atomic<std::uint64_t> replies_{0};
    std::atomic<std::uint64_t> late_{0};
    std::atomic<std::uint64_t> unrelated_{0};
    std::atomic<std::uint64_t> waiting_{0};
};

}  // namespace sluice::client::detail

// The requests that wait for a reply. They live on the connection's strand, like other calls.
#pragma once

#include "client/driver/session_core.hpp"

#include <sluice/client/requester.hpp>

#include <atomic>
#include <set>
#include <unordered_map>

namespace sluice::client::detail {

class requester_core : public std::enable_shared_from_this<requester_core> {
public:
    requester_core(session on, receiver from, sender to, requester_options const& options);

    // ---- any thread

    static void open(session const& on, std::string address, requester_options options,
                     reply_ptr<requester> r);
    void start(message m, milliseconds timeout, reply_ptr<message> r);
    void start_close(reply_ptr<> r);
    /// The last handle is gone.
    void abandon(std::shared_ptr<requester_core> self);
    std::string reply_address() const;
    requester_counters counters() const noexcept;
    executor get_executor() const { return session_->completions()->get_executor(); }

private:
    struct request_call : call<message> {
        std::string key{};                          ///< its message-id, encoded
        std::string correlation{};                  ///< its own correlation-id, encoded
        std::shared_ptr<step_canceller> sending{};  ///< also tells it from others with this key
        std::optional<std::string> awaited_at{};    ///< the reply address when the peer took it
        std::uint64_t late_before = 0;  ///< this and the next two: the counters when it began
        std::uint64_t unrelated_before = 0;
        std::uint64_t reconnects_before = 0;
    };
    using request_list = call_list<request_call>;

    connection_core& core() const noexcept { return *session_->connection(); }
    void answer(reply_ptr<message> r, failure_ptr const& why, message m = {}) const;

    // strand
    void add(request_call c, bytes payload, milliseconds timeout);
    failure_ptr why_refused(std::string const& key) const;
    void on_sent(std::string const& key, step_canceller const* sending, std::error_code code,
                 failure_ptr why, outcome const& o);
    void listen();
    void on_received(std::error_code code, failure_ptr const& why, delivery d);
    void take(delivery const& d);
    std::optional<request_call> take_call(std::string const& id);
    std::optional<request_call> take_only_call();
    request_call remove(std::string const& key);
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
    // The reply link's name, for selectors, and a part that no earlier process has had.
    std::string const id_prefix_;
    std::atomic<std::uint64_t> next_id_{0};
    std::atomic<bool> sent_jms_prefix_ = false;  // A reply with that prefix may then be a late one.

    // strand
    request_list calls_{core().deadlines(), retraction::impossible,
                        std::bind_front(&requester_core::give_up, this)};
    std::unordered_map<std::string, request_list::position> by_key_;
    std::set<std::pair<std::string, std::string>> correlations_;  // correlation-id, key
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

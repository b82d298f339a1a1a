// What a dispatcher decides: which message is delivered next, and what becomes of all others.
#pragma once

#include <sluice/client/detail/credit_renewal.hpp>
#include <sluice/client/detail/prefetch_size.hpp>
#include <sluice/dispatch/detail/current_transaction.hpp>
#include <sluice/dispatch/detail/link_stop.hpp>
#include <sluice/dispatch/detail/redelivery_order.hpp>
#include <sluice/dispatch/states.hpp>
#include <sluice/export.hpp>

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <system_error>
#include <vector>

namespace sluice::dispatch::detail {

using consumer_id = std::uint64_t;

struct seat;

/// A message that the dispatcher is answerable for. Its owner adds what it needs.
struct SLUICE_EXPORT item {
    item() = default;
    item(item const&) = delete;
    item& operator=(item const&) = delete;
    virtual ~item() = default;

    std::uint64_t arrival = 0;  ///< its place in the order over the session
    bool settled = false;       ///< by its sender: no answer is possible

    // ---- the core's
    enum class stage : std::uint8_t { waiting, in_hand, delivered };
    stage at = stage::waiting;
    bool modified_offered = false;  // and a return may count as a failure
    bool browsed = false;
    bool failed = false;    // its listener threw
    bool over = false;      // answered while in hand
    bool awaited = false;   // by barriers: a listener is to see it
    bool repeated = false;  // its user has seen it, and it was queued again here
    bool retired = false;   // its outcome is part of the transaction
    bool lined_up = false;  // held back by its seat's redelivery_order
    /// The peer has forgotten its link. Only the message's next delivery gets a place in the order.
    bool superseded = false;
    consumer_id to = 0;
    std::uint64_t number = 0;
    std::uint64_t insertion = 0;  ///< orders equal arrivals
    item* before = nullptr;
    item* after = nullptr;
};

enum class answer : std::uint8_t {
    accept,
    release,
    fail,   ///< modified(delivery-failed)
    clear,  ///< settled without an outcome
    leave,  ///< left unsettled, for the detach that follows
};

enum class validity : std::uint8_t {
    valid,
    away,   ///< its link is lost, and the peer may resume it
    stale,  ///< the peer has taken it back
};

/// What the core does to the world. Each call returns at once and calls nothing of the core.
class SLUICE_EXPORT links {
public:
    virtual void set_credit(consumer_id of, std::uint32_t credit) = 0;
    virtual void add_credit(consumer_id of, std::uint32_t more) = 0;
    virtual void drain(consumer_id of, std::uint64_t round) = 0;  ///< then core::drained()
    virtual void ask_for_echo(consumer_id of) = 0;  ///< with credit 0; then core::echoed()
    /// Whether a release can lose the link's messages, and a detach returns them safely.
    virtual bool returns_by_detach(consumer_id of) const = 0;
    /// Then core::stand_in_opened(). @returns false if the link may not detach
    virtual bool open_stand_in(consumer_id of) = 0;
    virtual void reattach(consumer_id of) = 0;
    /// The link of a removed consumer is quiet, and others may use it.
    virtual void hand_back(consumer_id of) = 0;
    /// No further call names this removed consumer.
    virtual void forget(consumer_id of) = 0;

    /// @returns false if a failed send rules the commit out
    virtual bool prepare_commit() = 0;
    /// @returns whether a send of the transaction has no outcome yet; then core::sends_ended()
    virtual bool await_sends() { return false; }
    /// Accepts it in the transaction. @returns false if that is impossible
    virtual bool retire(item& it) = 0;
    /// Makes the commit that follows roll back.
    virtual void doom() = 0;
    /// Then core::discharged() and, unless it closes, core::declared(), in either order.
    virtual void discharge(current_transaction::ending how) = 0;
    virtual void declare() = 0;  ///< then core::declared()

    virtual void tell(item& it, answer a) = 0;  ///< unless its user has answered it
    virtual bool answered(item const& it) const = 0;
    virtual bool answered_in_transaction(item const&) const { return false; }
    /// Whether it has an outcome that a detach of its link leaves in effect.
    virtual bool outlasts_detach(item const& it) const { return answered(it); }
    /// It is next for its consumer.
    virtual void on_next(item&) {}
    virtual validity validity_of(item const& it) const = 0;
    /// The same for each delivery of one message.
    virtual std::uint64_t fingerprint(item const& it) const = 0;
    /// It has passed to the consumer `it.to`.
    virtual void reassign(item&) {}
    virtual time_point now() const = 0;
    virtual void end_session() = 0;
    /// Whether the message stays for local redelivery instead of returning to the peer.
    virtual bool keeps(item const&) const { return false; }
    virtual void dispose(item& it) { delete &it; }  ///< nothing refers to it any more

protected:
    ~links() = default;
};

enum class request_kind : std::uint8_t { rollback, commit, close, barrier };

/// A call that waits. Lives until leave().
struct request {
    explicit request(request_kind k) noexcept : kind{k} {}
    request_kind const kind;
    enum class phase : std::uint8_t { made, queued, running, done };
    phase at = phase::made;
    std::error_code result{};

    // ---- the core's
    bool holds = false;
    std::uint64_t number = 0;
    std::size_t left = 0;  // of a barrier: messages before it
};

struct settings {
    /// A ramp grows with each new message that the user gets.
    client::detail::prefetch_size prefetch = client::detail::default_prefetch;
    std::uint32_t held = 0;  ///< messages that are here already and come without using credit
    bool listens = true;     ///< else: takes messages by itself, with peek() and take()
    bool browser = false;
    bool modified_offered = true;
    bool waits = false;              ///< no credit before ready(): its link is not handed back yet
    bool local = false;              ///< redelivery::local
    bool sends_after_drain = false;  ///< its peer may have messages buffered when it answers
    client::detail::credit_renewal renewal{};
};

/// Messages that wait for one consumer, and the credit of its link.
struct seat {
    consumer_id id = 0;
    settings how{};
    std::deque<item*> waiting{};
    client::detail::owned_prefetch credit{};
    bool listed = false;           // in ready_
    bool paused = false;           // its listener is not called
    bool removed = false;          // it stays until its link is quiet and its messages are returned
    bool detaches = false;         // removed, and its messages wait for a detach
    bool handed_back = false;
    bool has_retired = false;  // a rollback of the transaction returns messages to the peer
    consumer_id successor = 0;  // waits to take its link over, which makes the detach needless
    std::uint64_t last_arrival = 0;
    link_stop stop{};
    redelivery_order order{};
};

/// Pure state machine: no thread, no clock, no link. The same calls in the same order do the same.
/// One object: unsafe to use concurrently.
///
/// Invariants, tested in proptests/dispatch/dispatcher.cpp and
/// tests/dispatch/interleavings_test.cpp:
///  1. Each message that arrived is answered once, is still held, or was settled by its sender.
///  2. Messages of one consumer are delivered in their order of arrival.
///  3. What a rollback releases, it releases in the order of arrival over all consumers.
///  4. Nothing is delivered while a rollback, commit or close is queued or running.
///  5. Credit at the peer and messages that wait never exceed a consumer's prefetch.
///  6. A commit applies all of its sends and accepts or none, and its result says which.
///  7. After a rollback or a failed commit, the same messages come again first, in order.
///  8. With `reconnects`, delivery resumes after any outage, and no stale message is delivered.
///
/// Messages that are redelivered locally come on top of 5, and one that failed is exempt from 2.
/// Where 7 needs it, arrivals are reordered, and 5 is exceeded by one message.
class SLUICE_EXPORT core {
public:
    struct options {
        bool automatic = true;  ///< accepts when a listener returns, or with take()
        bool transacted = false;
        std::size_t delivered_max = 100'000;
        bool reconnects = false;
        bool rollback_on_exception = false;
        std::chrono::milliseconds drain_timeout{10'000};
    };
    core(links& world, options how) : world_{world}, how_{how} {}
    core(core const&) = delete;
    core& operator=(core const&) = delete;
    ~core();

    // ---- commands

    /// Events close and lost are not given here: see request and session_lost().
    void change(lifecycle_event e);
    /// @pre not closed, `id` is new
    void add(consumer_id id, settings how);
    /// What waits for it is returned, in its place if a rollback is under way. What was delivered
    /// to it stays. @returns false if it is not known
    bool remove(consumer_id id);
    /// `id` takes over the link of a removed consumer, with its delivered messages, their places
    /// in the order, and the messages that await its detach.
    void adopt(consumer_id id, consumer_id removed);
    /// Removes all. @returns their ids, in order
    std::vector<consumer_id> clear();
    /// A message has arrived. For a consumer that is not known it is released.
    void arrived(std::unique_ptr<item> owned, consumer_id to);
    /// The next to arrive for this consumer has not cost its link any credit.
    void expect(consumer_id to);
    /// Accepts all that was delivered and not answered.
    void acknowledge();
    /// Declares a transaction if there is none. @returns whether one is worth waiting for
    bool awaits_transaction();
    /// The application asks for the transaction. @returns false if it may not send in it
    bool use_transaction(bool by_listener) noexcept;

    /// Queues a request; a barrier may be done at once. Past the end it is done, with the reason.
    void ask(request& r);
    /// Its time is over. Queued: withdrawn. Under way: it goes on without its caller if the
    /// connection reconnects and it is no close; otherwise the session ends. @pre not left
    void late(request& r);
    /// The call returns, and delivery may go on. @pre done
    void leave(request& r);

    // ---- a close during an outage

    /// Whether a running rollback or close cannot continue without the connection.
    bool awaits_reconnect() const noexcept;
    /// Fails the commits and rollbacks that hold a close up. @pre awaits_reconnect()
    /// @returns whether there were any
    bool fail_requests_for_close();
    /// Completes the close without the peer.
    /// @pre awaits_reconnect(), and no listener runs unless it is the caller
    void close_disconnected();

    // ---- the thread of control

    /// Begins the next request if none is under way and no message is in hand.
    bool serve();
    /// The same for `r`, made by the listener that has the message in hand, or without a thread.
    void serve_now(request& r);
    /// The next message for a listener, now in hand; null if nothing may be delivered.
    item* next();
    /// The listener has returned, or thrown.
    void returned(bool threw);
    /// The listener was not called after all: the message in hand is released.
    void withhold();
    /// While a consumer is paused, next() passes it over. An unknown id is ignored.
    void set_paused(consumer_id id, bool paused);

    // ---- consumers that take by themselves

    /// Drops the next messages if they are stale, or were settled before their local redelivery.
    void skip_obsolete(consumer_id id);
    /// What take() would hand out.
    item* peek(consumer_id id) const;
    /// @pre peek(id). The item may be gone afterwards.
    void take(consumer_id id);

    // ---- what happened

    void drained(consumer_id id, std::uint64_t round, bool completed);
    void echoed(consumer_id id);
    void stand_in_opened(consumer_id id, bool opened);
    void link_restored(consumer_id id);
    void delivery_resumed(consumer_id id);
    void connection_lost();
    void connection_restored();
    void transaction_lost();
    /// Time has passed.
    void tick();
    void ready(consumer_id id);
    void sends_ended();
    void discharged(std::error_code why);
    void declared(std::error_code why);
    void session_lost(std::error_code why);
    /// Ends from any state, also after an exception in the middle of a step. Allocates nothing.
    void abandon(std::error_code why);

    /// Forgets what its user has answered by himself.
    void sweep();

    // ---- getters

    lifecycle state() const noexcept { return lifecycle_; }
    service at() const noexcept { return service_; }
    bool connected() const noexcept { return connected_; }
    current_transaction const& transaction() const noexcept { return transaction_; }
    bool closed() const noexcept { return lifecycle_ == lifecycle::closed; }
    std::error_code reason() const noexcept { return reason_; }  ///< of closed()
    bool deliverable() const noexcept
    {
        return lifecycle_ == lifecycle::running && service_ == service::idle && holds_ == 0
               && transaction_.is_open();
    }
    bool in_hand() const noexcept { return hand_ != nullptr; }
    std::size_t held() const noexcept { return held_; }
    std::size_t delivered() const noexcept { return delivered_; }
    /// The start of the chain of all held messages, in any order.
    item const* any_held() const noexcept { return first_; }
    bool knows(consumer_id id) const;
    /// Whether the prefetch of this consumer, if it were removed, could not return before
    /// acknowledge() or a rollback. Its detach would also return the delivered messages.
    bool must_acknowledge_first(consumer_id id) const;
    bool is_stopping(consumer_id id) const;
    std::size_t waiting(consumer_id id) const;
    std::uint32_t credit(consumer_id id) const;

private:
    void advance(service_event e);
    void begin(request& r);
    void begin_rollback(request_kind kind);
    void begin_commit();
    void begin_draining();
    bool is_work(item const& it) const;
    bool can_commit();
    bool retire_all();
    void note_if_retired(item& it);
    void after_commit();
    void quiet();
    void after_rollback();
    void release_all();
    void release(item& it, seat* s);
    void restart(seat& s);
    void review_transaction();
    void complete(std::error_code why);
    std::error_code result_at_end(request const& r) const;
    void on_failure(item* it);
    void return_failed(item& it);
    seat* seat_of(consumer_id id);
    void carry_out(seat& s, link_stop::action what);
    void stop_link(seat& s);
    void review(seat& s);
    void review_removed(seat& s);
    void review_all();
    bool needs_stand_in(seat const& s) const;
    bool has_delivered(seat const& s) const;
    bool returns_by_detach(seat const& s) const;
    bool awaits_detach(seat const& s) const;
    bool may_detach(seat const& s) const;
    void retire_for_detach(seat& s);
    void review_order(seat& s);
    void give_back_waiting(seat& s);
    void line_up(item& it, seat& s);
    void advance_line(seat& s);
    void note_return(item const& it, seat* s, bool is_awaited);
    void done(request& r, std::error_code why);
    void end(std::error_code why);
    void forget_all();
    void drop(seat& s);
    bool goes_back() const noexcept;  // what is held will be released in its order
    void grant(seat& s, client::detail::renewal_step step = client::detail::renewal_step::half);
    item& pop_for_delivery(seat& s);
    void hand_over(item& it);  // delivered: who answers it?
    void finish(item& it);     // forgets it
    void awaited_no_more(item& it);
    void give_back(item& it, seat const* s);
    void await(item& it, seat const& s) noexcept;
    void requeue(item& it, seat& s);
    bool stays_after_rollback(item const& it, seat const& s) const;
    bool skip_obsolete(seat& s);
    void insert(item& it) noexcept;
    item* oldest() noexcept;
    void unlink(item& it) noexcept;
    void list(seat& s);

    links& world_;
    options const how_;
    lifecycle lifecycle_ = lifecycle::created;
    service service_ = service::idle;
    std::error_code reason_{};
    bool closed_by_request_ = false;
    bool connected_ = true;
    current_transaction transaction_;  // always open if there are no transactions
    std::error_code declare_error_{};
    time_point declare_again_at_{};

    std::map<consumer_id, seat> seats_;
    std::deque<consumer_id> ready_;  // who has messages for a listener, in turn
    item* first_ = nullptr;          // all that is held; oldest() sorts it by arrival
    item* last_ = nullptr;
    bool is_sorted_ = true;
    std::size_t held_ = 0;
    std::size_t delivered_ = 0;
    std::size_t sweep_at_ = 64;
    item* hand_ = nullptr;
    std::uint64_t arrival_shift_ = 0;  // delivery-ids start over after a reconnect
    std::uint64_t insertions_ = 0;

    std::uint64_t numbers_ = 0;
    std::size_t awaited_ = 0;
    std::vector<request*> barriers_;
    std::deque<request*> queue_;
    request* running_ = nullptr;  // null also while no caller waits for what is under way
    request_kind serving_ = request_kind::rollback;
    bool needs_discharge_ = false;
    bool awaits_sends_ = false;  ///< a commit has begun, and nothing of it is written
    std::size_t holds_ = 0;
};

}  // namespace sluice::dispatch::detail

// A received message, shared by the application's handles and the receiver.
#pragma once

#include "client/state/credit_ledger.hpp"
#include "client/state/io_names.hpp"
#include "client/state/source_profile.hpp"
#include "client/threads/prefetch.hpp"

#include <sluice/client/delivery.hpp>
#include <sluice/engine/delivery.hpp>

#include <boost/intrusive_ptr.hpp>

#include <mutex>

namespace sluice::client::detail {

/// Its owners are the ledger, the inbox, commands, calls, loans of its body, and all handles
/// together.
using delivery_ref = boost::intrusive_ptr<delivery_core>;

inline constexpr std::array encoded_released{std::byte{0x00}, std::byte{0x53}, std::byte{0x26},
                                             std::byte{0x45}};

inline constexpr char modified_is_refused[] =
    "this broker ends the session for the outcome modified; call release() or reject()";

/// What remains readable of a streamed delivery that the engine no longer has.
struct stream_remainder {
    std::error_code error{};  ///< instead of bytes
    bytes unread{};
    std::mutex mutex{};  ///< after the connection's end, readers serve themselves
    std::size_t position = 0;
};

class delivery_core {
public:
    /// When the release of a delivery that was dropped without an outcome is delayed.
    enum class backoff : std::uint8_t { if_repeated, always, never };

    /// On the strand. It takes the body, unless the link is streamed and more frames are to come.
    delivery_core(std::shared_ptr<receiver_core> const& of, engine::incoming_delivery& d);
    delivery_core(delivery_core const&) = delete;
    delivery_core& operator=(delivery_core const&) = delete;
    ~delivery_core();

    static void* operator new(std::size_t size) { return recycle_allocate(size); }
    static void operator delete(void* p, std::size_t size) noexcept { recycle_free(p, size); }

    /// The first handle, which takes `d` over. An empty `d` gives an invalid handle.
    static client::delivery make_handle(delivery_ref d) noexcept
    {
        return client::delivery{d.detach(), client::delivery::adopt{}};
    }
    static delivery_core& of(client::delivery const& d) noexcept { return *d.core_.core; }
    void add_handle() noexcept { handles_.fetch_add(1, std::memory_order_relaxed); }
    /// The last handle releases a delivery that has no outcome.
    static void drop_handle(delivery_core* d) noexcept;
    /// Claims a retry that waits in the inbox, as if it had been dropped. The caller queues it.
    bool try_postpone() noexcept;
    /// Makes it ready for a new first handle. On the strand. @pre drop_handle() has queued it
    void undo_drop() noexcept;
    bool has_handles() const noexcept { return handles_.load(std::memory_order_acquire) > 0; }
    /// Keeps `body` as it is, without delaying the release of a delivery that is dropped.
    /// @pre the caller has a handle
    std::shared_ptr<void const> lend_body();
    /// Whether the strand may take `body` away. lend_body() comes before the end of its handle.
    bool is_body_unused() const noexcept
    {
        return !has_handles() && !is_lent_.load(std::memory_order_relaxed);
    }

    /// What delivery::body() shows.
    bytes_view visible_body() const noexcept { return is_streamed ? bytes_view{} : body; }
    /// See delivery::attempts(). @pre the caller has a handle, or the last one has just failed
    std::uint32_t attempts() const noexcept;
    /// For a count that includes the tries of earlier deliveries. @pre as attempts()
    void raise_attempts_to(std::uint64_t count) noexcept;
    /// How the log names the message. @pre as attempts()
    std::string label() const;
    /// Any thread. Reads a streamed delivery that had arrived whole, and frees it at its end.
    /// @pre is_streamed && !is_in_parts
    /// @returns asio::error::eof, error::already_settled, error::invalid_state during another read
    std::error_code read_whole(std::span<std::byte> into, std::size_t& size);

    /// While it is set, the link's end returns the delivery like one that is still in the inbox.
    void set_unseen(bool is) noexcept { unseen.store(is, std::memory_order_relaxed); }

    /// Reserves the right to give the outcome.
    /// @returns error::already_settled, error::stale_delivery
    std::error_code claim() noexcept;
    /// Gives the outcome and queues it. @returns as claim()
    std::error_code answer(outcome_kind kind, bytes encoded_state,
                           std::shared_ptr<transaction_posts> in = nullptr);
    /// For `accepted` and `released`, which need no encoded state.
    std::error_code answer(outcome_kind kind);
    /// Returns it to its source. @pre `how` is not `keep` @returns as claim()
    std::error_code give_back(way_back how);
    /// Sets the outcome without claiming or queueing it.
    void set_way_back(way_back how);
    /// Whether the peer would end the session for this state.
    bool is_refused(raw_value state) const;
    raw_value encoded_outcome() const noexcept;
    /// Also that inside a transaction's state. On the strand.
    outcome_kind given_outcome() const noexcept
    {
        return stated == outcome_kind::none ? outcome : stated.load();
    }
    /// Takes an encoded state as its outcome. @pre the caller has claimed it
    /// @param in the transaction that the state names, if the caller knows it
    void set_outcome_state(bytes encoded_state, std::shared_ptr<transaction_posts> in = nullptr);
    bool is_transactional() const noexcept
    {
        return !outcome_state.empty()
               && engine::kind_of({outcome_state}) == outcome_kind::transactional;
    }

    std::shared_ptr<receiver_core> const link;
    bytes body;  ///< the encoded message, in the engine's own buffer; empty if it is in parts
    engine::delivery_tag tag;
    delivery_number const id;
    std::uint32_t const message_format;
    clock_time arrived{};  ///< in the session's buffer; set before it enters the inbox
    /// When the application took it again; set before it has a handle.
    std::optional<clock_time> retried_at;

    bool const is_streamed;
    bool const is_in_parts;  ///< its body stays with the engine, and streamed_reads serves it

    std::atomic<bool> settled;  ///< by the sender, in advance or by an abort
    std::atomic<bool> answered{false};
    std::atomic<bool> stale{false};  ///< these two mirror the ledger
    std::atomic<bool> away{false};
    std::atomic<bool> unseen{false};           ///< in the prefetch of a dispatcher
    std::atomic<bool> has_transaction{false};  ///< then any thread may read `transaction`
    /// A transacted session has it, and accepts it when it commits.
    std::atomic<bool> awaits_commit{false};

    /// The tries that have failed in this process, and that the header's count does not include.
    std::atomic<std::uint32_t> local_failures{0};

    /// The kind of an outcome that was given as an encoded state, also inside a transaction's. Any
    /// thread may read it, unlike `outcome`.
    std::atomic<outcome_kind> stated{outcome_kind::none};

    /// The sender has taken back this one delivery, and the link goes on.
    std::atomic<bool> withdrawn{false};
    /// The outcome with which the sender has settled it, if that has made it stale.
    std::atomic<outcome_kind> taken_back_as{outcome_kind::none};

    // Written by the thread that has claimed it, before it is queued.
    outcome_kind outcome = outcome_kind::none;
    bool dropped = false;           ///< its last handle was destroyed while it was unsettled
    bool failed = false;            ///< an exception did that
    bool is_postponed = false;      ///< it counts as failed, but its retry has not begun
    way_back way = way_back::keep;  ///< if the client returns it
    backoff on_drop = backoff::if_repeated;  ///< set before the application has a handle
    bytes outcome_state;
    std::shared_ptr<transaction_posts> transaction;

    // strand
    engine::incoming_delivery* incoming;   ///< null unless the engine has it
    std::uint64_t key = 0;                 ///< in the ledger
    std::optional<std::int64_t> position;  ///< in a log
    std::optional<std::size_t> retry_slot;  ///< if its receiver keeps it after a failure
    std::unique_ptr<stream_remainder> remainder;
    bool counted = false;   ///< its outcome
    exemption exempt = exemption::none;
    bool awaited = false;   ///< by a settle() call
    std::uint8_t own_credit = 1;  ///< as in `arrival`

private:
    void return_body();
    std::error_code queue_outcome() noexcept;
    friend void intrusive_ptr_add_ref(delivery_core* d) noexcept
    {
        d->owners_.fetch_add(1, std::memory_order_relaxed);
    }
    friend void intrusive_ptr_release(delivery_core* d) noexcept
    {
        if (d->owners_.fetch_sub(1, std::memory_order_acq_rel) == 1)
            std::default_delete<delivery_core>{}(d);
    }

    std::atomic<bool> is_lent_{false};
    std::atomic<bool> is_reading_{false};  // its setter may change `body` and read_position_
    std::size_t read_position_ = 0;
    std::atomic<std::uint32_t> owners_{0};
    std::atomic<std::uint32_t> handles_{1};  // counts the first one in advance
};

inline void prefetch_target(delivery_ref const& d) noexcept
{
    prefetch<sizeof(delivery_core)>(d.get());
}

}  // namespace sluice::client::detail

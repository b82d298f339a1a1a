// Programs whose calls overlap: a few tasks, each with its options and a list of steps.
#pragma once

#include <cstdint>
#include <vector>

namespace sluice::test::overlap {

/// A task has at most one receiver, sender and transaction. Opening another drops the old handle.
enum class operation : std::uint8_t {
    open_receiver,
    open_sender,
    send,
    post,
    wait_for_room,
    receive,
    read,  ///< of a streamed delivery; it is no step, but follows by itself
    drain,
    settle,
    settle_in_transaction,
    begin,
    commit,
    rollback,
    stop_receiver,
    close_receiver,
    close_sender,
    end_session,
    close_connection,
    // These have no result.
    set_handler,
    remove_handler,
    add_credit,
    set_prefetch,
    drop_receiver,
    drop_sender,
    drop_transaction,
    pause,
    publish,
    stall,
    // These need a simulated peer.
    withhold_credit,
    abort_delivery,
    close_control_link,
    expire_transactions,
    detach_sender,
    detach_receiver,
    end_session_by_peer,
    close_by_peer,
    cut,
    fail_over,  ///< to another broker, whose queues are as they were at the start
};

/// Which form of its operation a step takes.
enum class form : std::uint8_t {
    plain,
    // Sends
    tried,
    presettled,
    streamed,        ///< its second half follows after the step's ticks
    stream_aborted,  ///< after its first half
    stream_dropped,  ///< the same
    pipelined,       ///< three messages and a flush
    detached,
    oversized,
    // Receives
    batch,
    polled,
    // Settlements; the plain one accepts
    released,
    rejected,
    failed,
    undeliverable,
    dropped,
    thrown,
    confirmed,  ///< async_settle()
    all,        ///< accept_all()
    // Others
    twice,      ///< a settlement, commit or rollback
    accepting,  ///< a handler; the plain one leaves its deliveries to the task
    keeping,    ///< a close or stop; later steps still use the handle
    finishing,  ///< a stop; the task accepts what it holds after the step's ticks
    with_error,
    // These need a simulated peer.
    unless_empty,   ///< a receive
    unsubscribing,  ///< the close of a receiver
};

/// A call without a timeout of its own is cancelled instead. It times out on a hasty session.
enum class giving_up : std::uint8_t { never, cancels, times_out, cancels_if_harmless };

/// What a simulated peer says to a send or commit. It can also reject an open or a begin, and
/// Artemis can keep a subscription.
enum class reply : std::uint8_t { accepts, rejects, releases, modifies };

struct step {
    operation what = operation::pause;
    form how = form::plain;
    bool awaits = true;  ///< otherwise the task goes on as far as it has the handles
    giving_up gives_up = giving_up::never;
    reply peer = reply::accepts;
    /// The ticks of a pause or until it gives up, where a round trip takes a few; or a count.
    unsigned amount = 0;
};

enum class source_kind : std::uint8_t { plain_name, named_link, queue, plain, shared, durable };
enum class route : std::uint8_t { to_source, to_output, anonymous };
enum class placement : std::uint8_t { shared, own, split, own_control };

struct task {
    static constexpr std::uint32_t small_limit = 2;

    unsigned connection = 0;
    placement place = placement::shared;
    source_kind source = source_kind::plain_name;
    route sends = route::to_output;
    unsigned prefetch = 1;
    bool adapts = false;  ///< up to `prefetch`
    bool reads_streams = false;
    bool settles_early = false;  ///< before it has read a streamed delivery
    bool receives_presettled = false;
    bool has_small_inbox = false;
    bool settles_second = false;
    bool limits_sends = false;
    bool requires_accepted = false;
    bool sends_durable = false;       ///< also its presettled messages
    bool has_hasty_sender = false;    ///< its timeout is half a stall
    bool sends_transient = false;     ///< unless it `sends_durable`
    bool presettles_all = false;      ///< by its sender's settle mode; every send has that form
    bool labels_sends = false;        ///< with tags, and every other one with a message format
    bool limits_inbox_bytes = false;  ///< a small inbox has that limit instead
    std::vector<step> steps{};

    bool subscribes() const { return source >= source_kind::plain; }
    bool has_link_name() const
    {
        return source == source_kind::named_link || source > source_kind::plain;
    }
};

struct program {
    bool is_hasty = false;           ///< the timeout of its sessions is about as long as a stall
    bool has_long_messages = false;  ///< two of three take several frames
    bool has_small_windows = false;
    bool reconnects = false;
    bool has_two_container_ids = false;  ///< connection 1 has its own
    bool has_larger_frames = false;      ///< in which a sender's attach lists its outcomes
    bool has_heartbeats = false;
    bool is_observed = false;
    bool has_rare_options = false;  ///< which only the frames that open something show
    bool has_huge_frames = false;   ///< larger than every buffer; so are its long messages
    std::vector<task> tasks{};
};

constexpr bool has_result(operation what) { return what <= operation::close_connection; }
constexpr bool is_send(operation what)
{
    return what == operation::send || what == operation::post;
}
constexpr bool is_stream(form how) { return how >= form::streamed && how <= form::stream_dropped; }

}  // namespace sluice::test::overlap

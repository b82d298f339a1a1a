// What the client knows about a peer's behaviour, computed from its open.
#pragma once

#include <sluice/client/detail/credit_renewal.hpp>
#include <sluice/client/error.hpp>
#include <sluice/client/remote.hpp>
#include <sluice/engine/options.hpp>
#include <sluice/export.hpp>

#include <string>
#include <string_view>

namespace sluice::client {
struct receiver_options;
}

namespace sluice::client::detail {

/// The default describes a peer that follows the standard. Members are named for a behaviour. The
/// table in peer_switches.hpp describes each, and says which products have it.
struct peer_profile {
    // ---- connections and sessions

    bool has_management_node = false;
    bool overruns_frame_size = false;
    bool drops_frames_at_end = false;
    bool fails_on_end_with_detach = false;
    bool refuses_open_while_stopped = false;
    bool refuses_second_connection = false;
    bool names_virtual_hosts = false;
    bool prefixes_virtual_hosts = false;
    bool lacks_virtual_hosts = false;

    // ---- sources

    bool offers_shared_subscriptions = false;
    bool lacks_subscriptions = false;
    bool infers_topics = false;
    bool expires_subscription_queues = false;
    bool unsubscribes_stolen_links = false;
    bool confirms_any_unsubscribe = false;
    bool has_qualified_queues = false;
    bool keeps_dynamic_nodes = false;
    bool ignores_filters = false;
    bool needs_symbolic_direct_binding = false;
    bool consumes_when_browsing = false;
    bool needs_temporary_queue_capability = false;
    bool annotates_stream_offsets = false;
    bool sets_first_acquirer = false;
    bool reads_only_first_page = false;
    bool rewinds_browsers = false;
    bool hides_withheld_messages = false;
    bool stores_transient_messages = false;

    // ---- targets

    bool creates_topics_by_default = false;
    bool adds_topic_to_queue = false;
    bool needs_topic_prefix = false;
    bool declares_transient_queues = false;
    bool drops_duplicates_silently = false;
    bool routes_by_annotation = false;
    bool accepts_unroutable = false;
    bool rejects_only_if_listed = false;
    bool needs_header_on_large_message = false;
    bool has_queue_aliases = false;
    bool forwards_in_cluster = false;
    bool stores_whole_messages = false;
    bool passes_raw_amqp = false;

    // ---- flow control

    bool sends_transfers_after_detach = false;
    bool mishandles_aborted = false;
    bool discards_aborted = false;
    bool refuses_empty_transfer = false;
    bool confirms_in_order_of_completion = false;
    bool completes_drains = false;
    bool fails_on_drain = false;
    bool answers_drain_early = false;
    bool answers_drain_after_end = false;
    bool overruns_credit = false;
    bool ignores_delivery_count = false;
    bool miscounts_small_renewals = false;
    bool syncs_at_flow = false;
    bool limits_unsettled_bytes = false;
    bool needs_session_flow_to_resume = false;
    bool fails_on_mixed_settlement = false;
    bool queues_ahead_of_answers = false;
    bool ends_drain_at_closed_window = false;
    bool limits_delivery_frames = false;

    // ---- outcomes

    bool requeues_released = false;
    bool keeps_order_of_released = false;
    bool may_skip_released = false;
    bool may_delete_released = false;
    bool mishandles_modified = false;
    bool omits_modified_from_outcomes = false;
    bool resends_without_credit = false;
    bool fails_on_early_outcome = false;
    bool redelivers_rejected = false;
    bool counts_returned_messages = false;
    bool limits_deliveries_by_default = false;
    bool hides_quorum_count = false;
    bool times_out_unsettled = false;
    bool redelivers_expired = false;
    bool counts_release_like_detach = false;

    // ---- the end of a receiver

    bool locks_messages_after_detach = false;
    bool fails_prefetch_without_detach = false;
    bool fails_crossing_messages = false;
    bool fails_prefetch_on_loss = false;
    bool keeps_locks_of_ended_links = false;

    // ---- transactions

    bool drops_transactional_outcomes_on_detach = false;
    bool undoes_unsettled_accepts = false;
    bool withholds_rolled_back = false;
    bool transacts_only_accepted = false;
    bool rolls_back_only_accepted = false;
    bool counts_rollback_unlike_release = false;
    bool keeps_transactions_after_end = false;
    bool commits_despite_partial_send = false;
    bool mixes_transactions = false;
    bool ties_session_to_coordinator = false;

    // ---- link recovery

    bool refuses_unsettled_maps = false;
    bool resumes_no_deliveries = false;
    bool ends_session_to_refuse = false;
    bool attach_can_stall_session = false;
    bool silence_needs_new_connection = false;
    bool never_completes_links = false;

    /// Whether it reads `address` as ADDRESS::QUEUE, which names one queue of an address.
    bool is_qualified_queue(std::string_view address) const noexcept
    {
        return has_qualified_queues && address.find("::") != address.npos;
    }
    /// Why a receiver that asked to browse would consume instead; empty if it would not.
    std::string why_browsing_consumes(terminus const& asked, terminus const& granted) const;
    /// Whether it answered a durable or shared subscription with a plain queue.
    bool ignores_subscription(terminus const& asked, terminus const& granted) const;
};

/// Exported for the `sluice` command. In a build with SLUICE_SWITCH_TRIALS, the environment
/// variable SLUICE_WITHOUT_SWITCH names one switch that stays off.
SLUICE_EXPORT peer_profile profile_of(remote_open const& peer) noexcept;
/// The same for a connection that the application has made to Azure, whose open names no product.
peer_profile profile_of_azure(remote_open const& peer) noexcept;

inline credit_renewal renewal_for(peer_profile const& peer) noexcept
{
    return {.miscounts_in_flight = peer.ignores_delivery_count || peer.overruns_credit,
            .miscounts_small_steps = peer.miscounts_small_renewals,
            .is_costly = peer.syncs_at_flow};
}

/// Narrows the window as this peer allows and needs, unless the application has set it.
/// For a session whose `incoming_window` is unset.
void set_session_switches(engine::session_options& o, peer_profile const& peer);
void set_receiver_switches(engine::link_options& o, receiver_options const& asked,
                           peer_profile const& peer);
/// Sets the options that a sender needs for this peer. `can_reattach`: it survives a detach.
void set_sender_switches(engine::link_options& o, peer_profile const& peer, bool can_reattach);

/// A receiver from a RabbitMQ 3 exchange has a private queue.
bool is_exchange(terminus const& t) noexcept;

/// Whether an attach was refused only because this host of a cluster cannot serve the node now.
bool is_unavailable_on_host(amqp_error const& why) noexcept;

/// The end of the advice for an address of the wrong kind. The command names its option instead.
inline constexpr std::string_view topic_calls = "topic_address() or subscribe()";
inline constexpr char remedy_for_queue[] =
    "the address is a queue, which is what a plain address creates; for a topic, delete the "
    "address and open all its links with topic_address() or subscribe()";

/// What to do about a broker's error that does not say so itself; empty if nothing is known.
std::string remedy_for(amqp_error const& why);

}  // namespace sluice::client::detail

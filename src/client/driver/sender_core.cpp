// Sends: queued, handed to the engine, and completed.
#include "client/driver/sender_core.hpp"

#include "client/driver/stream_core.hpp"
#include "client/driver/transaction_posts.hpp"
#include "client/state/send_verdict.hpp"
#include "client/state/split_payload.hpp"
#include "client/state/subscription_rules.hpp"
#include "client/threads/subscription.hpp"
#include "codec/flatten.hpp"

#include <sluice/codec/codec.hpp>

namespace sluice::client::detail {
namespace {

constexpr milliseconds unseen_period{1'000};

/// The payload goes back with the reply: see reply_base::spent and completion_queue::defer().
void return_payload(send_call& call) noexcept { call.reply->spent.swap(call.payload); }

/// A moved body takes the place of the payload, and a shared one is free before the call completes.
[[gnu::noinline]] void release_tail(send_call& call) noexcept
{
    if (!call.extras->tail.moved.empty())
        call.payload.swap(call.extras->tail.moved);
    call.extras->tail = {};
}

[[gnu::noinline]] void add_missing_header(send_call& call)
{
    if (call.extras && call.extras->message_format != 0)
        return;
    if (call.stream())
        return call.stream()->add_missing_header();
    if (call.wire().size() < large_message_min || !lacks_leading_section(call.wire().head))
        return;
    if (call.has_tail())
        insert_header(call.payload, {.adds = leading_header::kind::empty});
    else
        call.header.adds = leading_header::kind::empty;
}

}  // namespace

sender_core::sender_core(std::shared_ptr<session_core> session, std::shared_ptr<session_core> user,
                         std::shared_ptr<connection_core> connection_user, sender_options options)
    : link_core{std::move(session), std::move(user), std::move(connection_user), options,
                role::sender},
      options_{std::move(options)}
{
}

sender_core::~sender_core() = default;

// ---- any thread

std::string sender_core::refers_to() const
{
    bytes_view target{options_.encoded_target};
    if (coordinator decoded; !target.empty() && !decode(target, decoded))
        return "link to the transaction coordinator";
    return link_label(options_);
}

void sender_core::start_open(std::shared_ptr<sender_core> user, reply_ptr<client::sender> r)
{
    start_attach(
        core().make_opening_call(client::sender{std::move(user)}, completions(), std::move(r)));
}

[[gnu::always_inline]] inline void sender_core::start(send_call&& call, send_caller caller)
{
    auto const* const reply = call.reply.get();
    if (call.extras || core().observed() || (reply && reply->cancellable()))
        connect_extras(call);
    call.count_bytes();
    auto const excess = limits_.add(call.held_bytes);
    auto const blocks = caller == send_caller::blocked;
    // A blocked caller cannot add more, and a stream has its own bounded buffer.
    if (excess == send_limits::excess::messages
        || (excess == send_limits::excess::bytes && reply && !blocks)) [[unlikely]]
        return refuse_as_full(call, excess);
    if (blocks)
        core().expect_reply();
    else
        core().take_input_from_callers();
    if (!(blocks || core().lone().allowed()) || !try_send_here(call, blocks))
        core().push_send(*this, std::move(call), caller == send_caller::batched);
}

[[gnu::always_inline]] inline void sender_core::start(send_call&& call)
{
    auto const caller = caller_of(call.reply.get());
    start(std::move(call), caller);
}

void sender_core::start_send_for(send_caller caller, send_call&& call)
{
    start(std::move(call), caller);
}

void sender_core::start_plain_send(send_call&& call) { start(std::move(call)); }

void sender_core::start_send(prepared_message&& m, leading_header header,
                             send_options const& options, bool only_with_credit,
                             reply_ptr<outcome>&& r)
{
    send_call call{.reply = std::move(r),
                   .payload = std::move(m.octets),
                   .settled = options.settled,
                   .only_with_credit = only_with_credit,
                   .header = header};
    if (needs_extras(options))
        add_extras(call, options);
    if (!m.tail.shared.empty())
        call.add_tail(std::move(m.tail));
    start(std::move(call));
}

void sender_core::start_command(encoded_message m, reply_ptr<outcome> r,
                                std::unique_ptr<control_call> control, milliseconds timeout,
                                send_caller caller)
{
    send_call call{.reply = std::move(r), .payload = std::move(m.octets)};
    call.make_extras().control = std::move(control);
    call.extras->timeout = timeout;
    start(std::move(call), caller);
}

body_stream sender_core::start_stream(send_options const& options, std::size_t buffer_max)
{
    auto made = std::make_shared<stream_core>(
        std::static_pointer_cast<sender_core>(shared_from_this()), buffer_max,
        durability_of(options_, options.settled, options.message_format));
    send_call call{.settled = options.settled};
    add_extras(call, options);
    auto& extras = call.make_extras();
    extras.stream = made;
    extras.timed_from_finish = extras.timeout.count() == 0;
    start(std::move(call));
    return body_stream{make_user_pointer(std::move(made))};
}

/// Connects a send to its cancellation slot, its observer and its transaction.
void sender_core::connect_extras(send_call& call)
{
    if (call.reply && call.reply->cancellable())
        call.make_extras().cancel = cancellation{call.reply.get(), core()};
    if (core().observed())
        call.make_extras().started = std::chrono::steady_clock::now();
    if (auto* const posts = call.posts())
        posts->begin();
}

/// A caller writes its own message if the engine would write it first, and if no others are likely
/// to share the write: it is about to block, or sends have been coming one at a time.
bool sender_core::try_send_here(send_call& call, bool blocks) noexcept
{
    if (!blocks && (!call.reply || call.control() || call.posts() || outstanding() > 1))
        return false;
    return core().try_here([&] {
        auto const at_once =
            phase() == detail::phase::open && !is_paused() && engine()->queued() == 0
            && engine()->credit() > 0 && engine()->session().remote_incoming_window() > 0
            && (blocks || core().lone().take());
        if (at_once)
            queue(std::move(call));
        return at_once;
    });
}

void sender_core::refuse_as_full(send_call& call, send_limits::excess what)
{
    auto const why = limits_.why_full(what);
    report(call, why->code, why, {});
}

[[gnu::noinline]] void sender_core::refuse(send_call call) noexcept
{
    auto const why = why_disconnected();
    report(call, why->code, why, {});
}

[[gnu::always_inline]] inline void sender_core::count_outcome(send_call const& call,
                                                              tally::what kind,
                                                              std::uint64_t size) noexcept
{
    tally_.add(kind);
    tally_.add(tally::sent_octets, size);
    limits_.on_outcome(call.held_bytes);
}

[[gnu::noinline]] void sender_core::report(send_call& call, std::error_code code, failure_ptr why,
                                           outcome o)
{
    if (code) {
        tally_.add_anywhere(tally::sent_failed);
        limits_.on_failure(call.held_bytes);
    } else {
        count_outcome(call, tally::sent_as(o.kind()),
                      call.stream() ? call.stream()->pulled() : call.counted_bytes);
    }
    if (auto* const observer = core().observed())
        observer->tell(observed_send{facts(),
                                     {.code = code, .outcome = o},
                                     std::chrono::steady_clock::now() - call.extras->started});
    if (results_.wanted())
        results_.publish({.code = code, .outcome = o});
    if (options_.require_accepted && !code && o.code()) {
        code = o.code();
        why = refusal_of(refers_to(), o);
    }
    if ((code || o.code()) && call.reply && call.reply->is_detached() && !results_.wanted())
        note_unseen_failure(why ? why->text : code ? code.message() : o.to_string());
    auto unseen = call.posts() ? transacted_.on_result(call, code, why) : nullptr;
    if (auto* const stream = call.stream())
        stream->on_done(code, std::move(why), std::move(o), std::move(unseen));
    else
        complete(std::move(call.reply), code, unseen ? std::move(unseen) : std::move(why),
                 std::move(o));
}

/// A dropped future cannot be told from one that is read, so a close logs every send that it fails.
void sender_core::note_closed_send(send const& s, failure_ptr const& why)
{
    if (!s.is_pending() || !s.call.reply || !may_come_back() || is_unasked(why))
        return;
    if (!s.call.reply->is_detached() || results_.wanted())  // report() notes the others
        note_unseen_failure(why->text);
}

/// Failures come in bursts, so the line waits for a second or for the end of the link.
void sender_core::note_unseen_failure(std::string_view cause)
{
    if (!unseen_.add(cause))
        return;
    if (unseen_.is_closed())
        return report_unseen();
    core().post([this, kept = shared_from_this()](connection_core& on) {
        if (!ended())
            on.arm(unseen_due_, unseen_period);
    });
}

sender_counters sender_core::counters() const noexcept
{
    return {tally_.sent(), outstanding(), ended() ? 0 : credit(), blocked_.read(read_clock())};
}

std::shared_ptr<notice_channel<send_result>> sender_core::results()
{
    constexpr std::size_t kept = 32;
    return subscribe(results_, visible_end(), completions(), kept);
}

// ---- attaching

attach_place sender_core::prepare_attach()
{
    if (refuses_attach(has_found_queue() ? remedy_for_queue
                                         : why_no_topic(options_.target, broker())))
        return attach_place::none;
    return resender_.recovery().endangers_session(core().profile()) ? attach_place::private_session
                                                                    : attach_place::shared_session;
}

engine::link_options sender_core::to_engine()
{
    auto const frame_max = std::min<std::size_t>(core().engine().outgoing_frame_max(),
                                                 core().options().max_frame_size);
    auto o = engine_options(options_, outcomes_.source_for_attach(options_.source, frame_max), node_for(broker(), options_.target));
    auto const& peer = core().profile();
    auto const keeps_target = options_.target.dynamic && peer.discards_aborted;
    set_sender_switches(o, peer, may_come_back() && !keeps_target);
    if (tells_unsettled())
        o.unsettled = resender_.unsettled_map(unsettled_room(), o.incomplete_unsettled);
    return o;
}

result<engine::link*> sender_core::attach(engine::session& on)
{
    ask_for_queue(options_.target);
    if (asks_for_topic(options_.target))
        return awaits_browser;
    auto made = on.attach_sender(to_engine());
    if (!made)
        return unexpected{made.error()};
    if (auto const from = replies())
        from->set_dependent(shared_recovery());
    return *made;
}

attach_answer sender_core::read_answer(engine::link const& l) const
{
    return {.address = target_of(l.remote_attach()).address};
}

void sender_core::on_step(link_step step)
{
    if (step != link_step::attached)
        return;
    outcomes_.on_attached();
    refusal_ = nullptr;
    resender_.on_attached();
    if (resender_.recovery().state() == send_mode::resuming)
        timeouts_.start_tick();
}

// ---- from the mailbox to the engine

failure_ptr sender_core::why_refused(send_call const& call) const
{
    if (ended() || (!engine() && !away())) [[unlikely]] {
        auto why = failure();
        return why ? why : make_failure(error::link_not_attached, refers_to());
    }
    if (closes())
        return closed_locally();
    if (call.only_with_credit && (is_interrupted() || engine()->free_credit() == 0))
        return make_failure(error::no_credit, refers_to());
    if (call.only_with_credit && engine()->session().remote_incoming_window() == 0)
        return make_failure(error::no_credit,
                            refers_to() + ": the peer has closed its session window");
    return call.is_transactional() ? transacted_.why_refused(call) : nullptr;
}

/// Sends stay behind a subscriber that was opened before them. A coordinator has no subscribers.
inline bool sender_core::has_subscriber_ahead() const
{
    return core().order().holds_sends(options_.target.address) && may_come_back();
}

inline bool sender_core::is_paused() const { return is_interrupted() || has_subscriber_ahead(); }

void sender_core::queue(send_call&& call)
{
    send* added = nullptr;
    try {
        core().order().write_leading_frames();
        added = &sends_.add(std::move(call));
    } catch (std::bad_alloc const&) {
        // NOLINTNEXTLINE(bugprone-use-after-move): a failure leaves it
        return report(call, make_error_code(error::out_of_resources), nullptr, {});
    }
    auto const plain = !added->call.extras && !added->call.only_with_credit
                       && phase() == detail::phase::open && engine() && !closes() && !is_paused();
    if (plain) [[likely]]
        hand_over(*added);
    else
        admit(*added);
}

void sender_core::drop_unadmitted(send& s)
{
    limits_.on_failure(s.call.held_bytes);
    sends_.apply(s, send_event::completed);
    core().schedule_flush(shared_from_this());
}

void sender_core::admit(send& s)
{
    if (s.call.extras && s.call.extras->admission && !s.call.extras->admission->admit(s.id))
        return drop_unadmitted(s);
    if (auto why = why_refused(s.call)) {
        if (s.call.control())
            s.call.control()->on_refused();
        return finish(s, std::move(why));
    }
    if (auto* const extras = s.call.extras.get()) {
        if (!extras->cancel.bind(*this, s.id)) {
            auto const why = make_error_code(error::operation_aborted);
            if (!extras->control || extras->control->give_up(why, false))
                return fail(s, why, "send cancelled");
        }
        if (s.call.is_transactional() && outcomes_.replaces_detach())
            s.call.settled = false;
        transacted_.enlist(s.call);
        if (extras->stream)
            extras->stream->on_queued(s.id);
        timeouts_.limit(s, extras->deadline);
        if (auto const id = s.id;
            extras->control && !away() && !reason_is_late() && extras->control->hold(id))
            return pending(id) ? timeouts_.start(s) : void();
    }
    if (has_subscriber_ahead()) {  // The resender checks the credit again.
        auto& extras = s.call.make_extras();
        extras.follows_hold = core().order().hold(shared_recovery(), options_.target.address,
                                                  extras.deadline, s.call.posts());
        if (extras.posts && extras.posts->waits())
            session()->transactions().review_receivers(*extras.posts);
    } else if (!is_interrupted()) {
        s.call.only_with_credit = false;
        hand_over(s);
    }
}

void sender_core::hand_over(send& s)
{
    auto& call = s.call;
    auto& link = *engine();
    if (!replies_.expired() && !s.was_whole()) [[unlikely]]
        resender_.renew_reply_address(call);
    auto const has_credit = link.free_credit() > 0 && sends_.without_credit() == 0;
    std::array<std::byte, 4> made_tag{};
    auto tag = call.tag();
    if (tag.empty() && core().recovers()) {
        auto const n = next_tag_++;
        for (unsigned i = 0; i < 4; ++i) made_tag[i] = static_cast<std::byte>(n >> 8 * (3 - i));
        tag = made_tag;
        call.generated_tag = true;
    }
    call.hides_outcome =
        call.settled && outcomes_.replaces_detach()
        && outcomes_.hides(link.snd_settle_mode(), call.stream() != nullptr, call.wire().head);
    engine::send_options const o{
        .settled = call.settled && !call.hides_outcome,
        .notify_sent = call.settled || link.snd_settle_mode() == sender_settle_mode::settled,
        .resume = s.was_whole(),
        .message_format = call.extras ? call.extras->message_format : 0,
        .tag = tag,
        .state = call.state(),
        .context = to_context(s.id)};
    auto const made = [&]() -> result<engine::outgoing_delivery*> {
        try {
            if (core().profile().needs_header_on_large_message) [[unlikely]]
                add_missing_header(call);
            if (call.stream() || call.counted_bytes > long_send_bytes) [[unlikely]]
                watch_length(s.id);
            return call.stream() ? link.send(*call.stream(), o)
                                 : link.send(call.wire(), o);
        } catch (std::bad_alloc const&) {
            return unexpected{error::out_of_resources};
        }
    }();
    if (!made) [[unlikely]]
        return fail_to_hand_over(s, made.error());
    call.delivery = *made;
    if (call.stream() || call.counted_bytes >= traffic_watch::large_frame_bytes) [[unlikely]]
        call.weight = core().traffic().on_send(call.stream() ? SIZE_MAX : call.counted_bytes);
    send_ledger<send_call>::on_handed_over(s);
    if (has_credit || call.control())
        timeouts_.start(s);
    if (!has_credit) {
        sends_.wait_for_credit(s);
        blocked_.start(core().now());
    }
}

[[gnu::noinline]] void sender_core::watch_length(key id)
{
    core().watched_sends().add([this, weak = weak_from_this(), id] {
        auto const alive = weak.lock();
        return alive ? length_of_send(id) : send_length::ordinary;
    });
}

send_length sender_core::length_of_send(key id)
{
    auto const* const s = sends_.find(id);
    if (!s || !s->is_pending() || !s->call.delivery || !engine())
        return send_length::ordinary;
    auto* const stream = s->call.stream();
    return length_of(
        {.is_streamed = stream != nullptr,
         .is_finished = stream && stream->is_finished(),
         .is_presettled =
             s->call.settled || engine()->snd_settle_mode() == sender_settle_mode::settled,
         .size = s->call.wire().size(),
         .sent = s->call.delivery->sent_bytes()});
}

void sender_core::fail_to_hand_over(send& s, std::error_code why)
{
    auto const was_closed = why == error::link_not_attached && closes();  // while `s` was held
    finish(s, was_closed ? closed_locally() : make_failure(why, refers_to()));
}

void sender_core::on_body_ready(key id)
{
    if (auto const* const s = sends_.find(id); s && s->call.delivery)
        engine()->body_ready(*s->call.delivery);
}

// ---- credit and cancellation

void sender_core::on_body_finished(key id)
{
    auto* const s = sends_.find(id);
    if (s && std::exchange(s->call.extras->timed_from_finish, false) && s->call.delivery
        && !s->waits_for_credit)
        timeouts_.start(*s);
}

void sender_core::on_credit()
{
    auto const unbegun = engine()->unbegun();
    sends_.grant_credit(unbegun - std::min<std::size_t>(unbegun, engine()->credit()), [&](send& s) {
        prefetch(s.call.payload);
        timeouts_.start(s);
    });
    if (sends_.without_credit() == 0)
        blocked_.stop(core().now());
}

/// Sends that lose their credit before they begin wait for credit again, without a timeout.
void sender_core::on_credit_taken_back() noexcept
{
    if (ended() || is_paused())
        return;
    auto credit = engine()->credit();
    sends_.for_each([&](send& s) {
        if (!s.is_pending() || !s.call.delivery || s.call.has_begun() || s.waits_for_credit)
            return;
        if (credit > 0) {
            --credit;
            return;
        }
        sends_.wait_for_credit(s);
        blocked_.start(core().now());
        if (!s.call.control())
            send_timeouts::suspend(s);
    });
}

void sender_core::on_cancel(key id, bool only_without_effect)
{
    auto const* const s = sends_.find(id);
    if (s
        && !(only_without_effect
             && (s->was_whole() || s->possible_duplicate || s->call.is_written())))
        cancel(id, make_error_code(error::operation_aborted));
}

void sender_core::retract_unwritten()
{
    sends_.for_each([this](send const& s) { on_cancel(s.id, true); });
}

void sender_core::cancel(key id, std::error_code why)
{
    auto* const s = sends_.find(id);
    if (!s || !s->is_pending())
        return;
    auto& call = s->call;
    auto const timed_out = why == error::timed_out;
    if (auto* const control = call.control()) {
        if (timed_out)
            send_timeouts::lift(*s);
        if (!control->give_up(why, call.is_written()))
            return;
    }
    std::string text = timed_out ? "send timed out" : "send cancelled";
    auto const live = call.delivery && !reason_is_late();
    auto const written = call.is_written();
    if (live && timed_out && s->waits_for_credit)
        text += " while waiting for credit";
    else if (live && timed_out && !written && !s->was_whole())
        text += " before it was fully written (a closed session window, a body_stream ahead of it, "
                "or a slow peer)";
    else if (timed_out && away())
        text += " during an outage, and later sends may still arrive; to wait for the reconnect, "
                "set send_options::timeout to no_timeout, without a total_timeout";
    if (!s->waits_for_credit)
        text += core().why_late(why);
    if (live)
        std::ignore = engine()->cancel(*call.delivery);
    if (live && call.delivery->sent_bytes() >= call.wire().size()) {
        if (call.has_tail())
            release_tail(call);
        call.payload = bytes{};  // The send stays until the peer settles, if it ever does.
        call.header = {};
    }
    fail(*s, written ? make_error_code(error::outcome_unknown) : why, text);
}

// ---- results

void sender_core::finish(send& s, failure_ptr why, outcome o)
{
    if (!s.is_pending())
        return;
    if (why && (s.was_whole() || s.possible_duplicate))  // whatever became of this attempt
        why = as_unknown(why);
    o.set_possible_duplicate(s.possible_duplicate);
    auto const code = why ? why->code : std::error_code{};
    report(s.call, code, std::move(why), std::move(o));
    sends_.apply(s, send_event::completed);
    if (!resender_.is_flowing() || (abandoned() && outstanding() == 0) || limits_.has_waiters()
        || (!may_come_back() && session()->closing()))
        core().schedule_flush(shared_from_this());
}

void sender_core::fail(send& s, std::error_code code, std::string const& what)
{
    finish(s, make_failure(code, refers_to() + ": " + what));
}

void sender_core::release(send& s)
{
    unwatch(s.call);
    auto const waited = s.waits_for_credit;
    sends_.apply(s, send_event::released);
    if (waited && sends_.without_credit() == 0)
        blocked_.stop(core().now());
    if (!resender_.is_flowing())
        core().schedule_flush(shared_from_this());
}

/// The short way for most sends: accepted or presettled at the first attempt, with default options
/// and nobody else to tell. It does what on_outcome() would.
[[gnu::always_inline]] inline bool sender_core::try_complete_plainly(engine::event const& e,
                                                                     send& s)
{
    constexpr key look_ahead = 4;
    if (auto const* const soon = sends_.peek(s.id + look_ahead))
        prefetch<reply_base::handed_size>(soon->call.reply.get());
    auto const kind = e.outgoing->outcome();
    auto const accepted = kind == outcome_kind::accepted;
    auto const is_presettled = kind == outcome_kind::none && e.kind == engine::event_kind::sent;
    if (!e.final || (!accepted && !is_presettled) || s.state != send_state::queued
        || s.waits_for_credit || s.possible_duplicate || s.call.extras || !s.call.reply
        || results_.wanted() || abandoned() || !resender_.is_flowing())
        return false;
    count_outcome(s.call, accepted ? tally::sent_accepted : tally::sent_presettled,
                  s.call.counted_bytes);
    return_payload(s.call);
    auto* const reply = s.call.reply.release();
    unwatch(s.call);
    sends_.remove(s);
    reply->set({}, nullptr, outcome{kind});
    core().answer(*completions(), owned_reply{reply});
    return true;
}

SLUICE_FLATTEN void sender_core::on_event(engine::event const& e)
{
    using kind = engine::event_kind;
    if (e.kind == kind::credit)
        return on_credit();
    auto* const s = e.outgoing && e.outgoing->context
                        ? sends_.find(from_context(e.outgoing->context, sends_.end_key()))
                        : nullptr;
    if (s && (e.kind == kind::outcome || e.kind == kind::sent))
        return try_complete_plainly(e, *s) ? void() : on_outcome(e, *s);
    if (s && e.kind == kind::aborted)
        on_aborted(e, *s);
    else if (!s && !resender_.is_flowing())  // The settlement of a concluded send is written.
        core().schedule_flush(shared_from_this());
}

void sender_core::on_aborted(engine::event const& e, send& s)
{
    if (s.is_pending() && e.outgoing->sent_bytes() > 0)
        tally_.add(tally::sent_aborted);
    if (e.code == error::closed_locally)
        note_closed_send(s, closed_locally());
    auto why =
        *(e.code == error::closed_locally ? closed_locally() : make_failure(e.code, refers_to()));
    why.code =
        core().aborting() ? make_error_code(error::operation_aborted) : std::error_code{e.code};
    finish(s, std::make_shared<client::failure const>(std::move(why)));
    if (e.final)
        release(s);
    if (engine()->needs_detach())
        resender_.on_aborted();
    if (!resender_.is_flowing()
        || sends_.without_credit() > 0)  // Its credit passes to another send.
        core().schedule_flush(shared_from_this());
}

void sender_core::on_outcome(engine::event const& e, send& s)
{
    auto const kind = e.outgoing->outcome();
    if (s.call.hides_outcome)
        finish(s, nullptr, outcome{outcome_kind::none});
    if (s.call.posts() && e.kind == engine::event_kind::outcome)
        s.call.posts()->accepts().on_outcome(s.call.extras->follows_accepts);
    // An unknown state may not be an outcome; its settlement will tell.
    auto const provisional = kind == outcome_kind::received || kind == outcome_kind::unknown;
    if (!e.final && (e.kind == engine::event_kind::sent || provisional))
        return;
    // The discharge decides a transactional outcome, so this side settles it. [4.4.1]
    auto const settles_here = !e.final && kind == outcome_kind::transactional;
    if (e.final && s.call.has_tail())
        release_tail(s.call);
    if (e.final && s.call.reply)
        return_payload(s.call);
    auto given = kind == outcome_kind::accepted
                     ? outcome{kind, e.final}
                     : outcome::from(kind, e.final || settles_here, e.outgoing->remote_state());
    apply_effects(s.call, given);
    auto why = e.kind == engine::event_kind::outcome ? why_unknown(s.call, given) : nullptr;
    finish(s, std::move(why), std::move(given));
    if (settles_here) {
        e.outgoing->context = nullptr;
        std::ignore = engine()->settle(*e.outgoing);
    }
    if (e.final || settles_here)
        release(s);
}

/// @returns null if the send's result is `given`
failure_ptr sender_core::why_unknown(send_call const& call, outcome const& given) const
{
    auto const is_ending = closes() || !engine()->attached()
                           || engine()->session().state() != engine::session_state::mapped;
    if (call.control()
        || verdict_on({.kind = given.kind(),
                       .requires_accepted = options_.require_accepted,
                       .is_link_ending = is_ending})
               == send_verdict::stands)
        return nullptr;
    return make_failure(error::outcome_unknown,
                        refers_to() + ": the peer settled the message without accepting it"
                            + (is_ending ? ", as the link was closing; wait for outcomes before "
                                           "you close"
                                         : "; if that is its habit, turn off "
                                           "sender_options::require_accepted"));
}

void sender_core::apply_effects(send_call const& call, outcome const& given)
{
    auto const effects = outcomes_.on_outcome(given, call.hides_outcome, call.stream() != nullptr);
    if (effects.dooms_transaction)
        transacted_.doom(call, given);
    if (!effects.refuses_link || ended())
        return;
    refusal_ = make_failure(make_error_code(error::link_detached_by_peer),
                            refers_to() + ": the peer refused a presettled message", given.error());
    resender_.on_aborted();
    core().schedule_flush(shared_from_this());
}

void sender_core::publish() noexcept
{
    limits_.serve_waiters();
    if (auto const id = std::exchange(pulled_stream_, std::nullopt)) [[unlikely]]
        if (auto const* const call = pending(*id))
            call->stream()->serve_writers();
    if (!engine())
        return;
    credit_.store(engine()->free_credit(), std::memory_order_relaxed);
    // The engine has no event for this.
    if (engine()->unbegun() > engine()->credit() + sends_.without_credit()) [[unlikely]]
        on_credit_taken_back();
    if (warns_of_stalls_)
        stall_.review(*engine());
}

// ---- control messages

void sender_core::queue_command(encoded_message m)
{
    send_call call{.payload = std::move(m.octets)};
    connect_extras(call);
    limits_.add(0);
    queue(std::move(call));
}

send_call const* sender_core::pending(key id) noexcept
{
    auto const* const s = sends_.find(id);
    return s && s->is_pending() ? &s->call : nullptr;
}

void sender_core::write_held(key id)
{
    if (!is_paused())
        hand_over(*sends_.find(id));
}

bool sender_core::take_back(key id)
{
    auto* const delivery = pending(id)->delivery;
    return delivery && !engine()->over() && !engine()->cancel(*delivery);
}

// ---- the end

void sender_core::on_events_done()
{
    limits_.serve_waiters();  // publish() does it too, but only while there is a transport
    if (refusal_ && !core().recovers())
        end_for(end_cause::attach_given_up, refusal_);
    if (engine() && !ended()) {
        on_credit();
        if (!resender_.is_flowing())
            resender_.advance();
    }
    if (abandoned() && outstanding() == 0)
        close_abandoned();
    if (!may_come_back() && session()->closing())  // See transaction_hooks::delays_end().
        session()->resume_close();
}

void sender_core::on_end(end_cause cause, end_facts facts, failure_ptr const& why, amqp_error error)
{
    auto const plan = plan_end(cause, facts, core().profile());
    switch (plan.pending) {
    case end_plan::work::continues:
    case end_plan::work::stopped:
    case end_plan::work::closing: break;
    case end_plan::work::suspended: suspend_sends(); break;
    case end_plan::work::failed: fail_sends(why); break;
    case end_plan::work::freed: free_sends(); break;
    case end_plan::work::unsubscribed: close_reports(why); break;
    }
    if (plan.detach == end_plan::frame::when_idle && outstanding() == 0)
        close_abandoned();
    detach_as_planned(plan, why, std::move(error));
}

void sender_core::suspend_sends()
{
    resender_.on_lost();
    stall_.stop();
    blocked_.stop(core().now());
}

void sender_core::fail_sends(failure_ptr const& why)
{
    auto const cause = why ? why : make_failure(error::link_not_attached, refers_to());
    auto const unknown = as_unknown(cause);
    sends_.for_each([&](send& s) {
        note_closed_send(s, cause);
        finish(s, s.call.is_written() ? unknown : cause);
    });
    timeouts_.stop();
    limits_.serve_waiters();
    close_reports(why);
}

void sender_core::close_reports(failure_ptr const& why)
{
    results_.close(why);
    unseen_.close();
    report_unseen();
}

void sender_core::free_sends()
{
    resender_.stop();
    core().disarm(unseen_due_);
    sends_.for_each([&](send& s) {
        unwatch(s.call);
        sends_.apply(s, send_event::released);
    });
    timeouts_.stop();
    stall_.stop();
    blocked_.stop(core().now());
}

}  // namespace sluice::client::detail

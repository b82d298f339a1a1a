// Declaring and discharging. [4.3]
#include "client/driver/transaction_core.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/message_writer.hpp>

#include <algorithm>

namespace sluice::client::detail {
namespace {

/// A coordinator refuses only with `rejected` or a detach [4.3]. Other outcomes come from an
/// intermediary, which may have forwarded the message.
control_answer answer_of(failure_ptr const& why, outcome const& o) noexcept
{
    if (why)
        return why->code == error::outcome_unknown ? control_answer::unknown
                                                   : control_answer::unsent;
    if (o.accepted())
        return control_answer::done;
    return o.rejected() ? control_answer::refused : control_answer::unknown;
}

failure_ptr failure_of_answer(control_message to, outcome const& o)
{
    auto const* const lead = to != control_message::declare ? "the answer was: "
                             : o.rejected() ? "the coordinator did not declare a transaction, it "
                                            : "the peer is no transaction coordinator, or cannot "
                                              "reach one; its answer to the declare was: ";
    return make_failure(make_error_code(o.rejected() ? error::rejected : error::invalid_value),
                        lead + o.to_string(), o.error());
}

failure_ptr failure_for(transaction_report report, failure_ptr const& cause)
{
    auto const because = [&](error code, std::string text) {
        if (cause->code != error::rejected)  // The peer's error is the whole reason for that.
            text += " (" + cause->text + ")";
        return make_failure(make_error_code(code), std::move(text), cause->error);
    };
    switch (report) {
    case transaction_report::none:
    case transaction_report::success: break;
    case transaction_report::failure: return cause;
    case transaction_report::rolled_back:
        return because(error::transaction_rolled_back, "the transaction was rolled back");
    case transaction_report::in_doubt:
        return because(error::transaction_in_doubt,
                       "the commit was sent and not confirmed: the peer may have committed");
    }
    return nullptr;
}

}  // namespace

encoded_message encode_control(control_message what, bytes_view id)
{
    bytes const body =
        what == control_message::declare
            ? encoded(declare{})
            : encoded(sluice::discharge{.txn_id = id, .fail = what == control_message::rollback});
    encoded_message out;
    message_writer{out.octets}.value(raw_value{body});
    return out;
}

transaction_core::transaction_core(transaction_controller::waiting_begin call, control_link link,
                                   transaction_ledger::key key,
                                   std::shared_ptr<transaction_posts> posts)
    : link_{std::move(link.sender)},
      discharges_{std::move(link.discharges)},
      key_{key},
      posts_{std::move(posts)},
      user_{std::move(call.session)},
      beginning_{std::move(call.reply)},
      cancelling_{std::move(call.cancelling)}
{
}

transaction_core::~transaction_core() { link_.core_->core().transactions().remove(id_, *posts_); }

failure_ptr transaction_core::failure() const
{
    std::lock_guard const lock{mutex_};
    return failure_;
}

failure_ptr transaction_core::why_lost() const
{
    if (auto why = link_.error(); why || !posts_->state().is_lost())
        return why;
    return make_failure(error::transaction_rolled_back,
                        "the peer has ended it, or its session is ending");
}

// ---- events

void transaction_core::start_discharge(bool fail, reply_ptr<> r)
{
    if (!posts_->request_discharge(!fail)) {
        auto why = fail ? nullptr : failure();
        // A failed commit repeats its error. A rollback's timeout or cancellation is not this
        // call's.
        if (!fail
            && (!why || why->code == error::timed_out || why->code == error::operation_aborted))
            why = make_failure(error::invalid_state,
                               "the transaction was committed or rolled back before");
        return link_.core_->complete({std::move(r)}, why);
    }
    {
        auto cancelling = step_canceller::of(r.get());
        std::lock_guard const lock{mutex_};
        cancelling_ = std::move(cancelling);
        discharging_ = std::move(r);
    }
    auto const action = controller().decide(
        key_, [&](transaction_ledger& ledger) { return ledger.discharge(key_, !fail); });
    carry_out(action, why_lost());
}

void transaction_core::abandon(std::shared_ptr<transaction_core> self)
{
    self->start_discharge(true, nullptr);
    release_session(is_unowned_);
}

void transaction_core::on_answer(control_message to, failure_ptr why, outcome const& o)
{
    auto const declares = to == control_message::declare;
    delivery_state state;
    if (declares && !why && !decode(raw_value{o.state()}, state))
        if (auto const* const made = std::get_if<declared>(&state)) {
            id_.assign(made->txn_id.begin(), made->txn_id.end());
            return carry_out(controller().on_declared(key_, id_), nullptr);
        }
    auto const answer = answer_of(why, o);
    if (posts_->state().is_overdue()) {
        posts_->on_concluded(to == control_message::commit && answer == control_answer::done);
        link_.core_->core().post(
            [](connection_core& on) { connection_transactions{on}.on_late_answer(); });
    }
    if (!why && (declares || answer != control_answer::done))
        why = failure_of_answer(to, o);
    carry_out(controller().decide(
                  key_, [&](transaction_ledger& ledger) { return ledger.on_answer(key_, answer); }),
              why);
}

bool transaction_core::give_up(std::error_code why, bool is_written)
{
    transaction_ledger::giving_up const how{.is_timeout = why == error::timed_out,
                                            .is_written =
                                                is_written || posts_->state().is_irrevocable()};
    auto const action = controller().decide(
        key_, [&](transaction_ledger& ledger) { return ledger.give_up(key_, how); });
    if (action.withdraws)
        return true;
    std::string text = how.is_timeout ? "the call timed out" : "the call was cancelled";
    if (is_open())
        text += " before the peer answered; if it declares the transaction, that is rolled back";
    else if (action.reports == transaction_report::failure)
        text += " before the peer confirmed the rollback, which still takes place";
    text += link_.core_->core().why_late(why);
    carry_out(action, make_failure(is_open() ? make_error_code(error::outcome_unknown) : why, text),
              false);
    if (how.is_timeout)
        release_session(has_timed_out_);
    return false;
}

// ---- decisions

void transaction_core::carry_out(transaction_action const& action, failure_ptr const& cause,
                                 bool is_answered)
{
    auto const why = failure_for(action.reports, cause);
    if (action.reports != transaction_report::none) {
        std::lock_guard const lock{mutex_};
        failure_ = why;
        cancelling_ = nullptr;
    }
    if (action.sends != control_message::none)
        send(action.sends);
    if (action.concludes)
        is_answered ? posts_->on_concluded(*action.concludes) : posts_->on_overdue();
    if (action.reports != transaction_report::none)
        report(why);
}

/// The rollback of one that the application has given up is queued like any other. One that is to
/// be declared again stays open.
void transaction_core::send(control_message what)
{
    auto done = [self = shared_from_this(), what](std::error_code code, failure_ptr const& why,
                                                  outcome const& o) {
        self->on_answer(what, code && !why ? make_failure(code, code.message()) : why, o);
    };
    std::unique_lock lock{mutex_};
    auto cancelling = cancelling_;
    auto const is_given_up = what == control_message::rollback && !beginning_;
    auto const timeout = beginning_ ? next_begin_timeout() : milliseconds{0};
    // In a turn, an answer has led here, and the caller is another thread or waits already.
    auto const caller = io::turn_loop::in_any_turn() ? send_caller::other
                        : beginning_                 ? caller_of(beginning_.get())
                                                     : caller_of(discharging_.get());
    lock.unlock();
    if (is_given_up && is_open())
        posts_->request_discharge(false);
    discharges_->send(encode_control(what, id_),
                      continue_with<outcome>(std::move(done), std::move(cancelling)), *this,
                      is_open() ? control_message::none : what, timeout, caller);
}

/// The requests of one begin share the link's timeout. Call with the lock held.
milliseconds transaction_core::next_begin_timeout()
{
    if (!first_declare_) {
        first_declare_ = read_clock();
        return milliseconds{0};
    }
    auto const used = std::chrono::floor<milliseconds>(read_clock() - *first_declare_);
    return std::max(link_.core_->timeout() - used, milliseconds{1});
}

void transaction_core::report(failure_ptr const& why)
{
    std::unique_lock lock{mutex_};
    auto beginning = std::move(beginning_);
    auto discharging = std::move(discharging_);
    if (beginning && !why)
        is_unowned_ = false;
    lock.unlock();
    if (!beginning)
        return link_.core_->complete({std::move(discharging)}, why);
    if (!why)
        link_.core_->core().transactions().add(id_, posts_);
    link_.core_->complete(std::move(beginning), why ? why->code : std::error_code{}, why,
                          why ? transaction{} : transaction{make_user_pointer(shared_from_this())});
}

/// A message that the peer never answers must not keep the session open for ever.
void transaction_core::release_session(bool& condition)
{
    std::shared_ptr<session_core> released;  // outside the lock
    std::lock_guard const lock{mutex_};
    condition = true;
    if (is_unowned_ && has_timed_out_)
        released.swap(user_);
}

}  // namespace sluice::client::detail

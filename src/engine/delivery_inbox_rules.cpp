// Rules that a sender hardly ever breaks: what is looked at closely, and what is said then.
#include <sluice/engine/connection.hpp>
#include <sluice/engine/delivery_inbox.hpp>

namespace sluice::engine {

/// Counts a frame that is about to wait. @returns false if its link has ended instead.
bool delivery_inbox::count_overrun(receiver& link, std::size_t size)
{
    // The capacity falls when a reservation ends, but the peer may use the window that it had.
    if (waiting_.size() < session_.window_.capacity() || session_.window_.covers_last_frame()) {
        overrun_bytes_ = 0;
        return true;
    }
    overrun_bytes_ += std::max(size, sizeof(waiting_frame));
    auto const message_max = link.options_.max_message_size;
    auto const limit = message_max != 0 ? message_max : overrun_bytes_max;
    if (overrun_bytes_ <= limit)
        return true;
    session_.fail_link(link, error::message_size_exceeded, condition::message_size_exceeded,
                       "delivery " + std::to_string(link.half_id_.value()) + " has more than "
                           + std::to_string(limit)
                           + " bytes beyond the session window [2.5.6]; raise max_message_size");
    return false;
}

/// Advances the sequence of delivery-ids. @returns false if the session has ended instead.
bool delivery_inbox::take_delivery_id(transfer const& t)
{
    auto const id = *t.delivery_id;
    auto const expected = next_delivery_id_;
    auto const mismatch =
        knows_delivery_id_ && id != expected && !(may_skip_ids_ && precedes(expected, id));
    auto const idle = session_.incoming_.size() == 0 && waiting_.empty();
    auto const refused = mismatch && session_.options_.policy == flow_policy::strict;
    if (refused || (!idle && is_ambiguous(t))) {
        session_.fail(error::invalid_delivery_id, condition::invalid_field,
                      "delivery-id " + std::to_string(id.value()) + " is out of sequence; expected "
                          + std::to_string(expected.value()) + " [2.7.5]");
        return false;
    }
    knows_delivery_id_ = true;
    // The expected id is taken unchecked, so it has to stay beyond every id that is in use.
    if (idle || !precedes(id, expected))
        next_delivery_id_ = id + 1;
    else if (!t.settled.value_or(false))
        session_.incoming_.compact();  // it may still hold a removed entry with this id
    if (mismatch) {
        ++session_.counters_.flow_mismatches;
        session_.emit({.kind = event_kind::flow_mismatch,
                       .code = make_error_code(error::invalid_delivery_id),
                       .session = &session_,
                       .expected = expected.value(),
                       .actual = id.value()});
    }
    return !session_.reported_;
}

/// Whether a disposition could confuse this delivery with an earlier one: they have the same id,
/// or ids too far apart to be ordered. [RFC 1982]
bool delivery_inbox::is_ambiguous(transfer const& t) noexcept
{
    auto const id = *t.delivery_id;
    auto const unsettled = !t.settled.value_or(false);
    auto const too_far = [id](delivery_number other) {
        constexpr std::int32_t gap_max = 1 << 30;
        auto const gap = distance(other, id);
        return gap >= gap_max || gap <= -gap_max;
    };
    for (std::size_t i = 0; i != waiting_.size(); ++i)
        if (auto const& f = waiting_[i]; f.first && (too_far(f.id) || (unsettled && f.id == id)))
            return true;
    auto& index = session_.incoming_;
    return too_far(next_delivery_id_)
           || (index.size() != 0 && (too_far(index.oldest()) || (unsettled && index.find(id))));
}

void delivery_inbox::refuse_beyond_window(transfer const& t)
{
    auto const& window = session_.window_;
    session_.fail(error::window_violation, condition::window_violation,
                  "transfer " + std::to_string(window.counted().value()) + " on handle "
                      + std::to_string(t.handle.value) + " is beyond the window, which ends before "
                      + std::to_string(window.edge().value()) + " [2.5.6]");
}

/// What a continuation may leave out has to be what the first frame said. [2.7.5]
bool delivery_inbox::check_repeated(receiver& link, transfer const& t)
{
    auto tag = link.partial_ ? link.partial_->tag() : bytes_view{};
    auto format = link.partial_ ? link.partial_->message_format() : 0;
    if (link.half_waits_)  // its first frame may be here still: then that is the newest of them
        for (auto i = waiting_.size(); i != 0;) {
            auto const& f = waiting_[--i];
            if (f.link == &link && f.first) {
                tag = f.tag.view();
                format = f.message_format;
                break;
            }
        }
    auto const same_tag = !t.delivery_tag || same_bytes(*t.delivery_tag, tag);
    if (same_tag && t.message_format.value_or(format) == format)
        return true;
    session_.fail_link(link, error::invalid_value, condition::invalid_field,
                       std::string{"a continuation transfer has a different "}
                           + (same_tag ? "message-format" : "delivery-tag")
                           + " than the first one of its delivery [2.7.5]");
    return false;
}

/// What waits behind a frame that breaks a rule never goes in.
void delivery_inbox::refuse_admitted(receiver& link, error code, std::string_view condition,
                                     std::string text)
{
    drop(link);
    if (!link.reported_)  // else it is ending for another cause: see admit_last()
        session_.fail_link(link, code, condition, std::move(text));
}

void delivery_inbox::refuse_too_large(receiver& link, incoming_delivery const& d)
{
    refuse_admitted(link, error::message_size_exceeded, condition::message_size_exceeded,
                    "delivery " + std::to_string(d.id_.value()) + " has "
                        + std::to_string(d.received_) + " bytes or more; max-message-size is "
                        + std::to_string(link.options_.max_message_size) + " [2.7.3]");
}

/// A sender that said how it settles keeps to it. Only a strict session minds. [2.7.5, 2.8.2]
bool delivery_inbox::check_settled(receiver& link, incoming_delivery const& d, transfer const& t)
{
    auto const mode = link.snd_settle_mode_;
    if (d.dropped_)
        return true;
    auto const says_settled = t.settled.value_or(false);  // a disposition may at any time
    auto const wrong =
        mode == sender_settle_mode::settled ? !t.more && !d.remotely_settled_ : says_settled;
    if (!wrong)
        return true;
    refuse_admitted(link, error::invalid_state, condition::not_allowed,
                    "delivery " + std::to_string(d.id_.value())
                        + (says_settled ? " is settled and snd-settle-mode is unsettled"
                                        : " is not settled and snd-settle-mode is settled")
                        + " [2.7.5]");
    return false;
}

}  // namespace sluice::engine

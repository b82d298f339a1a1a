// Plain sends, and transactions for messages that the broker may drop as duplicates.
#include "tools/move/move_target.hpp"

#include "tools/common/broker_advice.hpp"
#include "tools/common/plain_text.hpp"

#include <boost/asio/bind_executor.hpp>

#include <algorithm>
#include <format>
#include <random>
#include <stdexcept>
#include <utility>

namespace sluice::tools {
namespace {

/// Empty for a message that cannot be decoded, which is moved as it is.
message_view sections_of(client::delivery const& d)
try {
    return d.message_format() == 0 ? d.view() : message_view{};
} catch (boost::system::system_error const&) {
    return {};
}

/// The message as it came. Its `octets`, which the edits change, have all that precedes the body.
client::encoded_message cut_before_body(client::delivery const& d, message_view const& view)
{
    auto out = d.for_next_hop(client::last_hop::keep);
    auto const* const body = view.encoded_body.data();
    auto const cut = body ? static_cast<std::size_t>(body - d.body().data()) : d.body().size();
    auto const front = out.shared.first(cut - std::min(cut, out.octets.size()));
    out.octets.insert(out.octets.end(), front.begin(), front.end());
    out.shared = out.shared.subspan(front.size());
    return out;
}

std::string commit_fault(client::failure_ptr const& why, client::error_code code)
{
    if (!why || why->error.description.find("Duplicate message") == std::string::npos)
        return why ? why->text : code.message();
    return std::format("the broker has seen a message's {} before and would drop it; use "
                       "--duplicate-ids renew to deliver it again, or --duplicate-ids drop if the "
                       "target already has it",
                       duplicate_id_property);
}

}  // namespace

move_target::move_target(boost::asio::io_context& context, client::connection const& on,
                         std::string const& address, std::vector<std::string> capabilities,
                         move_edits edits)
    : executor_{context.get_executor()},
      session_{on.begin()},
      changes_{on.state_changes()},
      edits_{edits},
      drops_duplicates_{profile_of(on.remote()).drops_duplicates_silently},
      last_hop_{on.remote(),
                {.duplicate_id = edits.ids != duplicate_ids::remove,
                 .delivery_counts = !edits.reset_delivery_count}},
      release_cause_{cause_of_release(on.remote(), address)}
{
    client::sender_options options;
    options.snd_settle_mode = sender_settle_mode::unsettled;
    options.durable = edits.make_durable;  // Otherwise each message keeps its header.
    options.require_accepted = false;
    options.target.capabilities = std::move(capabilities);
    sender_ = session_.open_sender(address, options);
    detaches_ = sender_.detached();
    std::random_device random;
    id_prefix_ = std::format("{:08x}{:08x}{:08x}-", random(), random(), random());
}

client::encoded_message move_target::copy_of(item const& message, message_view const& view)
{
    auto copy = cut_before_body(message.delivery, view);
    auto& content = copy.octets;
    last_hop_.apply(content, message.delivery.body(), view);
    auto const renews = edits_.ids == duplicate_ids::renew;
    if ((renews || edits_.reset_delivery_count) && message.delivery.message_format() != 0)
        throw std::invalid_argument{"it does not have the standard message format"};
    if (edits_.reset_delivery_count)
        reset_delivery_count(content);
    if (message.ticket.has_expired)  // The target may accept such a message and drop it.
        remove_expiry(content);
    if (renews)
        replace_property(content, duplicate_id_property,
                         id_prefix_ + std::to_string(message.ticket.number));
    return copy;
}

/// A broker can refuse a message by ending the link or the connection, which is then restored.
std::string move_target::latest_refusal() const
{
    std::string text;
    auto const keep = [&](client::failure_ptr const& why) {
        if (why && !why->error.empty())
            text = why->text;
    };
    while (auto const change = changes_.try_next()) keep(change->why);
    while (auto const notice = detaches_->try_next()) keep(notice->why);
    return text;
}

std::string move_target::fault_of(client::error_code code, client::outcome const& o,
                                  std::size_t size) const
{
    if (code == make_error_code(error::message_size_exceeded))
        return oversize_text(sender_, size);
    if (code == make_error_code(error::outcome_unknown) && !sender_.error())
        if (auto const why = latest_refusal(); !why.empty())
            return "a message got no outcome: " + why;
    if (code)
        return sender_.error() ? sender_.error()->text : code.message();
    return fault_in(o) + (o.released() && !release_cause_.empty() ? ": " + release_cause_ : "");
}

void move_target::send(item message)
{
    auto const view = sections_of(message.delivery);
    message.ticket.has_expired = has_expired(view.properties.absolute_expiry_time);
    client::encoded_message content;
    try {
        content = copy_of(message, view);
    } catch (std::invalid_argument const& e) {
        return done_(message, send_result::refused,
                     "a message cannot be changed as requested: " + plain_text(e));
    }
    if (!waiting_.empty()
        || (drops_duplicates_ && edits_.ids == duplicate_ids::check
            && may_have_property(content.octets, duplicate_id_property)))
        return waiting_.push_back({std::move(message), std::move(content), losses_});
    send_plain(std::move(message), std::move(content));
}

void move_target::send_plain(item message, client::encoded_message content)
{
    auto const format = message.delivery.message_format();
    auto on_outcome = [this, message = std::move(message)](client::error_code code,
                                                           client::outcome const& o) {
        done_(message, result_of(code, o), fault_of(code, o, message.ticket.size));
    };
    sender_.async_send(std::move(content),
                       {.message_format = format, .timeout = client::no_timeout},
                       boost::asio::bind_executor(executor_, std::move(on_outcome)));
}

void move_target::on_source_lost()
{
    ++losses_;
    committed_.on_lost();
}

/// A redelivery of a message that this run has committed would fail as a duplicate, so it is not
/// sent. A batch has the messages of one link only, so that it never contains both.
void move_target::choose_batch()
{
    std::size_t size = 0;
    while (batch_ < std::min(waiting_.size(), commits_.batch_max()) && size < commit_plan::bytes_max
           && waiting_[batch_].losses == waiting_.front().losses) {
        auto& next = waiting_[batch_];
        if (!std::exchange(next.is_checked, true) && next.losses != 0
            && committed_.on_delivery(next.ticket.fingerprint)
                   == redelivery_watch::verdict::repeated) {
            committed_.on_done(next.ticket.fingerprint, next.losses != losses_);
            done_(next, send_result::stored, {});
            waiting_.erase(waiting_.begin() + static_cast<std::ptrdiff_t>(batch_));
        } else {
            size += next.content.octets.size() + next.content.shared.size();
            ++batch_;
        }
    }
}

void move_target::flush()
{
    if (batch_ != 0)
        return;
    choose_batch();
    if (batch_ == 0)
        return;
    fault_.clear();
    auto on_begun = [this](client::error_code code, client::transaction const& begun) {
        if (!code)
            return post_batch(begun);
        if (code == make_error_code(error::timed_out) && !sender_.error()) {
            batch_ = 0;  // Like a plain send, it waits for the target without a time limit.
            return;
        }
        fault_ = "cannot begin the transaction that detects duplicate ids: " + code.message();
        end_batch(commit_plan::ending::rolled_back);
    };
    session_.async_begin_transaction(boost::asio::bind_executor(executor_, on_begun));
}

void move_target::post_batch(client::transaction const& in)
{
    client::send_options options;
    try {
        options = in.posting({.timeout = client::no_timeout});
    } catch (boost::system::system_error const& e) {
        fault_ = plain_text(e);
        return end_batch(commit_plan::ending::rolled_back);
    }
    unanswered_ = batch_;
    for (std::size_t i = 0; i < batch_; ++i) {
        auto const& message = waiting_[i];
        auto on_outcome = [this, in, size = message.ticket.size](client::error_code code,
                                                                 client::outcome const& o) {
            if (fault_.empty())
                fault_ = fault_of(code, o, size);
            if (--unanswered_ == 0)
                commit(in);
        };
        options.message_format = message.delivery.message_format();
        sender_.async_send(message.content, options,
                           boost::asio::bind_executor(executor_, std::move(on_outcome)));
    }
}

void move_target::commit(client::transaction const& in)
{
    using ending = commit_plan::ending;
    if (!fault_.empty())
        return in.async_rollback(boost::asio::bind_executor(
            executor_, [this](client::error_code) { end_batch(ending::rolled_back); }));
    in.async_commit(boost::asio::bind_executor(executor_, [this, in](client::error_code code) {
        if (!code)
            return end_batch(ending::committed);
        fault_ = commit_fault(in.error(), code);
        end_batch(code == make_error_code(error::transaction_rolled_back) ? ending::rolled_back
                                                                          : ending::in_doubt);
    }));
}

void move_target::end_batch(commit_plan::ending how)
{
    auto const size = std::exchange(batch_, 0);
    auto const goes_on = commits_.on_end(size, how);
    for (std::size_t i = 0; how == commit_plan::ending::committed && i < size; ++i) {
        auto const& message = waiting_.front();
        if (may_have_property(message.content.octets, duplicate_id_property))
            committed_.on_done(message.ticket.fingerprint, message.losses != losses_);
        done_(message, send_result::stored, {});
        waiting_.pop_front();
    }
    if (auto const why = sender_.error())
        fault_ = why->text;
    else if (goes_on)
        return;
    for (std::size_t i = 0; !waiting_.empty(); waiting_.pop_front())
        done_(waiting_.front(), commits_.result_of(i++), fault_);
}

}  // namespace sluice::tools

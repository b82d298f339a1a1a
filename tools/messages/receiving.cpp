// `sluice recv`: one loop that takes, writes and then answers, so that nothing is answered that has
// not arrived in the output.
#include "tools/messages/receiving.hpp"

#include "codec/lenient_decoding.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/growing_window.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"
#include "tools/common/terminal.hpp"
#include "tools/json/text.hpp"
#include "tools/messages/output_stream.hpp"
#include "tools/messages/received_file.hpp"
#include "tools/messages/recv_source.hpp"
#include "tools/messages/unconfirmed_output.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <algorithm>
#include <condition_variable>
#include <cstdlib>
#include <filesystem>
#include <format>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <thread>
#include <utility>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

/// A pause that ends a batch. The broker may be waiting for the batch's settlements.
constexpr auto batch_pause = 2ms;
constexpr std::uint64_t window_max = 65'536;
/// The shortest --timeout of a drain, whose confirmation can take that long.
constexpr auto drain_timeout_min = drain_end::withheld_for_max + 2s;

/// The summary may go to a reader that has stalled, and nothing else is left to do by then.
void exit_if_stalled(std::stop_token const& printed, int status)
{
    std::mutex mutex;
    std::unique_lock lock{mutex};
    if (!std::condition_variable_any{}.wait_for(lock, printed, 1s,
                                                [&] { return printed.stop_requested(); }))
        std::_Exit(status);
}

std::optional<std::int64_t> stream_offset(bytes_view encoded_message)
{
    message_view m;
    if (decode_leniently(encoded_message, m))
        return std::nullopt;
    return as_integer(map_reader{m.message_annotations}.find("x-stream-offset"));
}

struct recv_totals {
    std::uint64_t received = 0;
    std::uint64_t malformed = 0;
};

class recv_run {
public:
    explicit recv_run(recv_settings const& s) : s_{s} {}

    int execute()
    {
        auto const address = s_.peer.target();
        check_files();
        container_ = s_.peer.container();
        auto peer = s_.peer;
        peer.frame_size = s_.selection.frame_size(peer.frame_size);
        peer.await_broker(s_.timeout);
        connection_ = peer.connect(*container_);
        broker_ = connection_.remote();
        renewal_ = client::detail::renewal_for(profile_of(broker_));
        address_ = s_.peer.address_on(connection_, address);
        subscribe_to_exchange();
        receiver_ = connection_.open_receiver(address_, link());
        source_.emplace(s_,
                        recv_source::link{connection_, address_, [this] { return stop_->requested(); },
                                          [this](std::string const& text) { note(text); }},
                        receiver_);
        if (source_->is_named_topic())
            window_.open_fully();
        if (s_.ack != answer::accept && s_.ack != answer::reject)
            note(delivery_limit_warning(connection_, address_));
        if (s_.ack == answer::modify && !s_.selection.browse)
            note(modify_warning(broker_));
        auto const lines_file = streamed() || files_.numbered() ? std::string{} : files_.pattern;
        output_.emplace(lines_file, files_.overwrite);
        if (!lines_file.empty())
            out_.note("writing to the file " + lines_file);
        stop_.emplace();
        output_->limit_waits(stop_->token(), s_.timeout, [this] { return can_end_unread(); });
        began_ = last_ = clock::now();
        if (streamed())
            copier_.emplace(receiver_, *stop_);
        receive_all();
        copier_.reset();
        complete_output();
        explain_returned_messages();
        explain_empty_stream();
        warn_of_skipped_messages();
        finish();
        summary();
        warn_of_unconfirmed_settlements();
        auto const is_complete = !s_.count || totals_.received == *s_.count;
        auto const status = problem_.empty() && totals_.malformed == 0 && is_complete ? 0 : 1;
        if (stop_->requested())
            exit_watch_ = std::jthread{exit_if_stalled, status};
        return status;
    }

private:
    bool streamed() const
    {
        return s_.format == output_format::raw || s_.format == output_format::file;
    }

    /// Whether the output may become the only copy of a message.
    bool removes() const
    {
        return (s_.ack == answer::accept || s_.ack == answer::reject) && !s_.selection.browse;
    }

    /// Whether giving up on the reader loses nothing. A queue may end with its consumer, and only
    /// RabbitMQ 4 and the embedded broker tell. Elsewhere, the pipe must have all that was wanted.
    bool can_end_unread() const
    {
        if (has_presettled_ || client::detail::is_exchange({.address = address_}) || source_->is_any_topic())
            return false;
        if (!rabbitmq::is_supported(broker_))
            return has_written_all_ || is_sluice_node(broker_);
        auto const queue = find_rabbitmq_queue(connection_, address_);
        return queue && !queue->exclusive && !queue->auto_delete && queue->type != "stream";
    }

    /// Refuses before the command waits for the broker, or takes a message.
    void check_files()
    {
        std::error_code ignored;
        if (auto const name = files_.next();
            !std::filesystem::is_directory(directory_of(name), ignored))
            throw std::invalid_argument{"cannot write " + name + ": there is no such directory"};
    }

    client::receiver_options link() const
    {
        client::receiver_options o;
        o.name = s_.peer.link_name;
        o.credit_window = 0;  // by hand, so that no more comes than is wanted
        o.inbox_max = std::max(credit_, o.inbox_max);
        o.adaptive_prefetch = adaptive_;
        o.prefetch_total = adaptive_ ? s_.count.value_or(0) : 0;
        o.streamed = streamed();
        o.max_message_size = s_.max_message_size;
        o.source.capabilities = s_.peer.capabilities;
        if (s_.ack == answer::accept && !s_.selection.browse)
            o.rcv_settle_mode = service_bus_source::settle_mode(connection_, address_);
        return s_.selection.apply(std::move(o), connection_, address_);
    }

    void note(std::string const& text)
    {
        if (!text.empty())
            out_.note("sluice recv: " + text);
    }

    /// RabbitMQ delivers only from queues, so an exchange is read through a temporary one.
    void subscribe_to_exchange()
    {
        if (!rabbitmq::is_supported(broker_) || !address_.starts_with("/exchanges/"))
            return;
        auto const exchange = parse_rabbitmq_node(address_).value_or(rabbitmq_node{});
        topology_ = rabbitmq::management::open(connection_);
        auto const queue = topology_.declare_queue({.durable = false, .exclusive = true}).name;
        topology_.bind({.source = exchange.name, .to_queue = queue, .key = exchange.key});
        address_ = rabbitmq::queue_address(queue);
        note("bound a temporary queue to the exchange, so only new messages arrive");
    }

    /// A stream that is read from its end looks like an empty queue.
    void explain_empty_stream()
    {
        if (totals_.received != 0 || over() || s_.selection.offset || s_.selection.browse)
            return;
        if (source_->is_stream())
            note("this is a stream, so only new messages arrive; use --offset first to read the "
                 "stored ones");
    }

    /// A broker may pass over a message that exceeds the link's size limit, and say nothing. The
    /// brokers that report what is left in a queue need no warning.
    void warn_of_skipped_messages()
    {
        if (s_.drain && !over() && s_.max_message_size != 0 && !source_->is_inspectable(settlements_.held()))
            note(std::format("warning: messages larger than {} may still be in the queue",
                             counted(s_.max_message_size, "byte")));
    }

    // ---- messages that the broker keeps back

    bool is_really_empty()
    {
        auto const found = source_->check_empty(settlements_.held());
        if (!found.problem.empty())
            fail(found.problem);
        return found.is_empty;
    }

    /// Without --drain, a broker's limit on unsettled messages looks like an empty queue.
    /// @returns whether the queue may have messages that this limit keeps back
    bool is_at_unsettled_limit(bool is_ending)
    {
        if (settlements_.held() == 0 || over() || checked_at_ == totals_.received
            || (!is_ending && clock::now() - last_ < 1s))
            return false;
        if (!is_really_empty())
            return true;
        checked_at_ = totals_.received;
        return false;
    }

    /// Where a later run can continue a stream.
    std::string resume_hint() const
    {
        return last_offset_ ? std::format("; continue with --offset {}, or use --reconnect",
                                          *last_offset_ + 1)
                            : "";
    }

    bool wants_more() const { return !s_.count || totals_.received < *s_.count; }
    bool over() const { return stop_->requested() || !problem_.empty() || !wants_more(); }

    void receive_all()
    {
        progress live{out_, "received", "", s_.count};
        auto const watched = !platform::is_terminal(platform::standard_output)
                             || s_.format == output_format::none || streamed();
        auto& d = in_hand_;
        try {
            while (!over()) {
                while (!grant()) confirm_down_to(unconfirmed_.size() - 1);
                if (stop_->requested())
                    break;
                d = next();
                if (!d) {
                    if (watched)
                        live.show(totals_.received);
                    if (is_at_end())
                        break;
                    continue;
                }
                last_ = clock::now();
                take(d);
                d = {};
                if (settlements_.full() && wants_more())
                    fail("stopped because the unsettled messages fill a quarter of the memory "
                         "limit; use --browse or --count");
                if (watched && totals_.received % 256 == 0)
                    live.show(totals_.received);
            }
        } catch (std::system_error const& e) {
            fail_output(e);
        } catch (std::exception const& e) {
            fail(plain_text(e));
        }
    }

    /// Call it when no message has come. Unsettled messages can keep the broker from delivering
    /// more, so they are settled before the queue counts as empty.
    bool is_at_end()
    {
        auto const seems_empty = std::exchange(found_empty_, false);
        auto const is_ending = seems_empty || is_late();
        if (!unconfirmed_.empty()) {
            if (is_ending)
                confirm_down_to(0);
            else if (clock::now() - last_ >= batch_pause)
                confirm(0ms);
            return false;
        }
        if (seems_empty)
            return is_really_empty();
        if (auto const why = is_ending ? source_->problem_at_timeout() : ""; !why.empty())
            fail(why);
        return !is_at_unsettled_limit(is_ending) && is_ending;
    }

    // ---- credit

    /// How many messages may be requested and not yet taken.
    std::uint64_t credit_max() const
    {
        if (!removes())
            return credit_;
        return std::min<std::uint64_t>(window_.room(unconfirmed_.size()),
                                       s_.credit.value_or(UINT32_MAX));
    }

    /// @returns false if no message can come until the output has confirmed some
    bool grant()
    {
        if (adaptive_ || stop_->requested())
            return true;
        auto const target = credit_max();
        if (auto const more = prefetch_.renew(
                {.target = target, .remaining = s_.count.value_or(UINT64_MAX) - totals_.received},
                renewal_.exact_step()))
            receiver_.add_credit(more);
        return target != 0 || prefetch_.requested() != 0;
    }

    /// @pre --timeout is given
    std::chrono::duration<double> time_left() const
    {
        std::chrono::duration<double> const least = s_.drain ? drain_timeout_min : 0s;
        return std::max(std::chrono::duration<double>{*s_.timeout}, least)
               - (clock::now() - std::max({last_, settled_at_, heard_at_}));
    }
    bool is_late() const { return s_.timeout && time_left() < 0s; }

    // ---- one message

    std::uint64_t frames_received() const
    {
        return connection_.counters().sessions.transfers_received;
    }

    client::delivery next()
    {
        if (auto d = receiver_.try_receive())
            return d;
        source_->watch_outages();
        output_->flush();
        if (!unconfirmed_.empty() && (!output_->needs_sync() || !removes()))
            confirm(0ms);
        auto const is_in_batch = !unconfirmed_.empty() && clock::now() - last_ < batch_pause;
        auto const asks = s_.drain && !is_in_batch;
        if (asks && !unconfirmed_.empty())
            confirm(0ms);
        auto const frames = s_.timeout ? frames_received() : 0;
        try {
            return asks ? receive_unless_empty()
                        : receiver_.receive(is_in_batch ? batch_pause : glance);
        } catch (boost::system::system_error const& e) {
            if (e.code() != make_error_code(error::timed_out))
                fail(plain_text(e));
            else if (asks && !s_.timeout)
                fail("the broker did not confirm that the queue is empty; use --timeout instead of "
                     "--drain");
            else if (s_.timeout && frames_received() != frames)  // of a large message
                heard_at_ = clock::now();
            return {};
        }
    }

    /// Waits through an outage, until --timeout is over or a signal comes.
    client::delivery receive_unless_empty()
    {
        auto const timeout =
            s_.timeout ? std::chrono::ceil<client::milliseconds>(
                             std::clamp<std::chrono::duration<double>>(time_left(), 1ms, 24h))
                       : client::no_timeout;
        client::delivery d;
        try {
            d = receiver_.async_receive_unless_empty(timeout, client::until_stopped{stop_->token()});
        } catch (boost::system::system_error const& e) {
            // The inspector finds out whether the broker really hides messages.
            if (e.code() != make_error_code(error::precondition_failed) || receiver_.error())
                throw;
        }
        found_empty_ = !d;
        return d;
    }

    void take(client::delivery& d)
    {
        source_->on_taken(d.body());
        ++totals_.received;
        prefetch_.on_arrival();
        has_presettled_ = has_presettled_ || d.settled();
        auto const has_file = s_.format == output_format::file || files_.numbered();
        try {
            has_file ? write_file(d) : write(d, to_output_);
        } catch (unwanted_body const& e) {
            return unreadable(std::move(d), e.what());
        } catch (boost::system::system_error const& e) {
            if (!streamed())
                return unreadable(std::move(d),
                                  e.code().message() + "; --format raw shows its body");
            --totals_.received;
            if (stop_->requested() || e.code() != make_error_code(error::delivery_aborted))
                throw;
            return out_.note(
                has_file ? "the sender aborted a message; its partial file is removed"
                         : "the sender aborted a message; the output may contain its first part");
        }
        output_->end_record();
        auto const size = d.body().size() + delivery_overhead_bytes;
        unconfirmed_.add(std::move(d), output_->position(), size, last_);
        constexpr std::size_t synced_batch = 4096;
        auto const batch =
            output_->needs_sync() ? synced_batch : std::max<std::size_t>(credit_ / 4, 1);
        if (!unconfirmed_.is_due(batch, last_))
            return;
        output_->flush();
        for (confirm(0ms); unconfirmed_.is_full();) confirm(1ms);
    }

    void unreadable(client::delivery d, std::string const& why)
    {
        ++totals_.malformed;
        out_.note(std::format("message {} is not readable and is {}: {}", totals_.received,
                              settlements_.unreadable(std::move(d), why), why));
    }

    void write(client::delivery const& d, text_sink const& out)
    {
        if (!streamed()) {
            keep_locks(d, d.body());
            return write_line(d, s_.format, out);
        }
        std::optional<progress> live;
        std::uint64_t size = 0;
        auto const write_part = [&](std::string_view part) {
            out(part);
            size += part.size();
            if (size == part.size())  // Most bodies have one part.
                return;
            output_->flush();
            confirm(0ms);
            if (!live)
                live.emplace(out_, "received", "bytes", std::nullopt);
            live->show(size);
        };
        copier_->copy(d, write_part, [&](bytes_view start) { keep_locks(d, start); });
        octets_ += size;
    }

    /// Service Bus would deliver a message again while it waits for the reader of the output.
    void keep_locks(client::delivery const& d, bytes_view start)
    {
        if (totals_.received == 1 && service_bus_source::is_locked(d, start))
            settlements_.use_service_bus(connection_, receiver_);
    }

    void write_file(client::delivery const& d)
    {
        received_file file{files_};
        std::uint64_t size = 0;
        std::string pending;  // A line comes in many small parts.
        write(d, [&](std::string_view part) {
            size += part.size();
            if (!streamed() && pending.size() + part.size() < output_stream::buffered_max) {
                pending += part;
                return;
            }
            file.write(std::exchange(pending, {}));
            file.write(part);
        });
        file.write(pending);
        auto const replaces = files_.overwrite && is_existing_file(file.name());
        file.keep();
        out_.note(std::format("wrote {} to the file {}{}", counted(size, "byte"), file.name(),
                              replaces ? ", replacing its previous content" : ""));
    }

    // ---- settling what has arrived in the output

    /// @pre the output has been flushed, or has failed
    void settle_arrived()
    {
        auto const now = clock::now();
        auto const position = removes() || has_failed_ ? output_->arrived() : output_->position();
        auto const before = unconfirmed_.size();
        client::delivery last;
        unconfirmed_.on_arrived(position, now, [&](client::delivery d) {
            last = d;
            settlements_.written(std::move(d));
        });
        if (!last)
            return;
        settlements_.await_confirmations(stop_->token());
        settled_at_ = clock::now();
        last_offset_ = stream_offset(last.body());
        window_.forget_old(now);
        window_.on_confirmed(before - unconfirmed_.size());
    }

    /// @param pause how long to wait for the reader of a pipe, if it is behind
    void confirm(std::chrono::milliseconds pause)
    {
        settle_arrived();
        if (!unconfirmed_.empty())
            output_->await_reader(pause);
    }

    /// Waits until at most `left` messages are unconfirmed, or the output gives up on its reader.
    void confirm_down_to(std::size_t left)
    {
        output_->flush();
        auto const began = clock::now();
        settle_arrived();
        for (auto pause = 1ms; unconfirmed_.size() > left;
             pause = std::min(2 * pause, glance / 4)) {
            output_->await_reader(pause);
            settle_arrived();
            if (clock::now() - std::max(began, settled_at_) > 5s
                && !std::exchange(told_of_reader_, true))
                note("waiting for the reader of the output; unread messages are not accepted");
        }
    }

    /// Leaves exactly the settled messages in a file.
    void complete_output()
    {
        try {
            if (!has_failed_) {
                output_->flush();
                has_written_all_ = true;
                confirm_down_to(0);
            }
        } catch (std::exception const& e) {
            fail_output(e);
        }
        try {
            settle_arrived();
        } catch (std::system_error const& e) {
            fail_output(e);
        }
        if (has_failed_ || in_hand_)
            output_->truncate(unconfirmed_.confirmed_end());
    }

    void fail_output(std::exception const& e)
    {
        has_failed_ = true;
        fail(plain_text(e));
    }

    /// The broker may drop a message that returns too often, as it does if a script repeats a run.
    void explain_returned_messages()
    {
        if (unconfirmed_.empty() && !(has_failed_ && in_hand_))
            return;
        if (problem_.empty() && output_->has_given_up())
            problem_ = "after the signal, the reader took nothing of the output for a second";
        if (problem_.empty() || !has_failed_ || !removes() || source_->is_named_topic() || topology_)
            return;
        problem_ += "; the messages that are not accepted return to the broker";
        if (!stop_->requested() && !delivery_limit_warning(connection_, address_).empty())
            problem_ += ", and each return counts towards this quorum queue's delivery limit "
                        "(default: 20), after which a message is dropped or dead-lettered";
    }

    // ---- the end

    void fail(std::string const& what)
    {
        if (stop_->requested() || !problem_.empty())
            return;
        auto const why = receiver_.error() ? receiver_.error() : connection_.error();
        problem_ = why && !why->text.empty() ? why->text : what;
        problem_ += resume_hint();
    }

    /// What was not taken, and what nobody answered, is released: it is for others.
    void finish()
    {
        took_ = last_ - began_;
        stop_->on_request({});
        if (s_.drain && settlements_.held() != 0 && wants_more() && !source_->is_inspectable(settlements_.held())
            && !s_.selection.browse)
            out_.note("sluice recv: the queue may have more messages, because brokers limit how "
                      "many a receiver holds unsettled");
        if (adaptive_ || receiver_.credit() != 0)
            receiver_.set_credit(0);  // or the broker redelivers to this link what it gets back
        settlements_.finish();
        if (problem_.empty())
            problem_ = settlements_.refusal();
        receiver_ = {};  // First, so that the others go back as at the end of a link.
        unconfirmed_ = {};
        in_hand_ = {};
        try {
            confirmed_ = close_within_patience(connection_, *stop_)
                         && has_ended_in_order(connection_) && source_->watch_outages().losses == 0;
        } catch (boost::system::system_error const& e) {
            if (problem_.empty())
                problem_ = plain_text(e);
        }
    }

    /// Only the reply to a close shows that the broker has read the settlements before it.
    void warn_of_unconfirmed_settlements()
    {
        if (!confirmed_ && settlements_.succeeded() != 0 && removes())
            note("warning: a connection did not close cleanly, so the broker may have missed "
                 "settlements, and those messages may be delivered again");
    }

    void summary()
    {
        auto const& t = totals_;
        auto const rate = took_.count() > 0 ? static_cast<double>(t.received) / took_.count() : 0;
        static constexpr char const* done[] = {"accepted", "released", "rejected", "modified",
                                               "left unsettled"};
        auto const what = done[static_cast<std::size_t>(s_.ack)];
        if (s_.json) {
            json_object o;
            o.add("received", t.received).add("answer", s_.ack == answer::none ? "none" : what);
            o.add("answered", s_.ack == answer::none ? 0 : settlements_.succeeded());
            o.add("malformed", t.malformed).add("unanswered", settlements_.failed());
            o.add("source_confirmed", confirmed_);
            if (streamed())
                o.add("octets", octets_);
            o.add("seconds", took_.count()).add("messages_per_second", rate);
            o.add("interrupted", stop_->requested());
            if (!problem_.empty())
                o.add("problem", problem_);
            return out_.result(json_object{}.add_json("summary", o.text()).text());
        }
        auto text = std::format("received {}: {} {}", grouped(t.received),
                                grouped(settlements_.succeeded()),
                                s_.selection.browse && s_.ack == answer::accept ? "browsed" : what);
        if (t.malformed != 0)
            text += std::format(", {} not readable", grouped(t.malformed));
        if (settlements_.failed() != 0)
            text += std::format(", {} could not be settled and may be redelivered",
                                grouped(settlements_.failed()));
        text += std::format("; {}", duration_text(took_));
        if (t.received > 1)
            text += std::format(", {}/s", grouped(static_cast<std::uint64_t>(rate)));
        if (stop_->requested())
            text += "; interrupted";
        out_.note(text);
        if (!problem_.empty())
            out_.note("sluice recv: " + problem_);
    }

    recv_settings const& s_;
    std::uint32_t const credit_ = s_.credit.value_or(500);  // of manual credit
    /// A drain can bring messages on credit that was lowered, which could exceed a count.
    bool const adaptive_ = !removes() && !s_.credit && !streamed()
                           && (!s_.count || (*s_.count > credit_ && !s_.drain));
    client::detail::credit_renewal renewal_;
    growing_window window_{window_max};  // limits the credit of a run that removes messages
    std::jthread exit_watch_;  // outlives out_, whose destructor waits for the reader
    terminal out_{stdout, stderr, terminal::when_full::wait};
    std::optional<output_stream> output_;
    text_sink const to_output_ = [this](std::string_view part) { output_->append(part); };
    bool has_failed_ = false;  // the output
    /// A note in the same pipe would wait unread too, and look like the output of another writer.
    bool told_of_reader_ = platform::errors_share_output_pipe();
    bool has_presettled_ = false;
    bool has_written_all_ = false;
    std::unique_ptr<client::container> container_;
    client::connection connection_;
    client::remote_open broker_;
    std::string address_;
    rabbitmq::management topology_;  // restores the temporary queue after a reconnect
    client::receiver receiver_;
    client::delivery in_hand_;  // outlives an exception: a full disk is not a failed delivery
    std::optional<std::int64_t> last_offset_;  // in a stream, of the last message that was written
    std::optional<interrupt> stop_;
    std::optional<body_copier> copier_;
    std::optional<recv_source> source_;
    std::uint64_t checked_at_ = 0;  // messages received when the queue was last found empty
    unconfirmed_output<client::delivery> unconfirmed_;
    clock::time_point settled_at_;
    clock::time_point heard_at_;  // of a message that has not arrived in full
    settlements settlements_{s_.ack};
    file_names files_ = s_.files;
    client::detail::owned_prefetch prefetch_;
    recv_totals totals_;
    bool found_empty_ = false;  // by the latest call of next()
    bool confirmed_ = false;  // the broker has read every settlement
    std::uint64_t octets_ = 0;
    clock::time_point began_;
    clock::time_point last_;
    std::chrono::duration<double> took_{0};
    std::string problem_;
};

}  // namespace

int run_recv(recv_settings const& s) { return recv_run{s}.execute(); }

}  // namespace sluice::tools

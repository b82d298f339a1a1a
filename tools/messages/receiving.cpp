// `sluice recv`: one loop that takes, writes and then answers, so that nothing is answered that was
// not written.
#include "tools/messages/receiving.hpp"

#include "io/memory_limit.hpp"
#include "tools/common/broker_advice.hpp"
#include "tools/common/closing.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/rabbitmq_text.hpp"
#include "tools/common/terminal.hpp"
#include "tools/json/text.hpp"
#include "tools/messages/queue_drain.hpp"
#include "tools/messages/received_file.hpp"
#include "tools/messages/source_inspector.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <fmt/format.h>

#include <memory>
#include <stdexcept>
#include <utility>
#include <vector>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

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
        std::ignore = files_.next();  // refuses before a message is taken
        container_ = s_.peer.container();
        auto peer = s_.peer;
        peer.frame_size = s_.selection.frame_size(peer.frame_size);
        peer.await_broker(s_.timeout);
        connection_ = peer.connect(*container_);
        broker_ = connection_.remote();
        address_ = s_.peer.address_on(connection_, address);
        note(transient_queue_warning(broker_, address_));
        subscribe_to_exchange();
        receiver_ = connection_.open_receiver(address_, link());
        if (s_.ack != answer::accept && s_.ack != answer::reject)
            note(delivery_limit_warning(connection_, address_));
        if (s_.ack == answer::modify && !s_.selection.browse)
            note(modify_warning(broker_));
        auto const lines_file = streamed() || files_.numbered() ? std::string{} : files_.pattern;
        output_.emplace(s_.format, lines_file, files_.overwrite);
        if (!lines_file.empty())
            out_.note("writing to the file " + lines_file);
        stop_.emplace();
        began_ = last_ = clock::now();
        if (s_.drain)
            drain_.emplace(connection_, s_.peer.reconnect);
        receive_all();
        explain_empty_stream();
        warn_of_skipped_messages();
        warn_of_withheld_messages();
        if (s_.drain && !over())
            note(s_.selection.paging_warning(broker_));
        finish();
        summary();
        warn_of_unconfirmed_settlements();
        return problem_.empty() && totals_.malformed == 0
                       && (!s_.count || totals_.received == *s_.count)
                   ? 0
                   : 1;
    }

private:
    bool streamed() const
    {
        return s_.format == message_output::format::raw
               || s_.format == message_output::format::file;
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
        if (auto const queue = find_rabbitmq_queue(connection_, address_);
            queue && queue->type == "stream")
            note("this is a stream, so only new messages arrive; use --offset first to read the "
                 "stored ones");
    }

    /// A broker may pass over a message that exceeds the link's size limit, and say nothing.
    void warn_of_skipped_messages()
    {
        constexpr std::uint64_t default_limit = std::uint64_t{1} << 30;
        auto const is_explicit = s_.max_message_size != 0;
        std::uint64_t const limit =
            is_explicit ? s_.max_message_size : io::process_memory_limit() / 4;
        if (!s_.drain || over() || (!is_explicit && (streamed() || limit >= default_limit)))
            return;
        auto const queue = find_node_queue(connection_, address_);
        if (queue && queue->status == 200
                ? number_in(queue->body, "ready") != 0 && number_in(queue->body, "bytes") > limit
                : is_explicit)
            note(fmt::format("warning: messages larger than {} may still be in the queue; raise "
                             "--message-size-max, or use --format raw",
                             counted(limit, "byte")));
    }

    /// A drain does not bring the messages that wait for another consumer.
    void warn_of_withheld_messages()
    {
        auto const& capabilities = s_.peer.capabilities;
        auto const can_peek = drains_prematurely(broker_);
        if (!drain_ || !drain_->check().is_empty() || over() || s_.selection.browse
            || settlements_.held() != 0 || is_topic(address_, capabilities)
            || (!can_peek && !rabbitmq::is_supported(broker_)))
            return;
        auto open_browser = [&](source_inspector::view, std::string const&) {
            auto browsing = s_.selection;
            browsing.browse = true;
            client::receiver_options o;
            o.credit_window = 0;
            o.source.capabilities = capabilities;
            return connection_.begin().open_receiver(
                address_, browsing.apply(std::move(o), connection_, address_));
        };
        source_inspector inspector{{.connection = connection_,
                                    .address = address_,
                                    .can_peek = can_peek,
                                    .open_browser = open_browser,
                                    .is_interrupted = [this] { return stop_->requested(); }}};
        if (auto const report = inspector.report(false);
            report.ready > 0u && report.other_consumers != 0u)
            note("warning: the queue still has messages; another consumer may own them or their "
                 "group, or they have just arrived");
    }

    /// Where a later run can continue a stream.
    std::string resume_hint() const
    try {
        auto const offset =
            last_written_ ? rabbitmq::offset_of(last_written_.message()) : std::nullopt;
        return offset ? fmt::format("; continue with --offset {}, or use --reconnect", *offset + 1)
                      : "";
    } catch (boost::system::system_error const&) {
        return {};
    }

    bool wants_more() const { return !s_.count || totals_.received < *s_.count; }
    bool over() const { return stop_->requested() || !problem_.empty() || !wants_more(); }

    void receive_all()
    {
        progress live{out_, "received", "", s_.count};
        auto const watched = !platform::is_terminal(platform::standard_output)
                             || s_.format == message_output::format::none || streamed();
        auto& d = in_hand_;
        try {
            if (adaptive_ && drains()) {  // Its first credit shows whether there is a backlog.
                granted_ = 1;
                drain_->begin(receiver_);
            }
            while (!over()) {
                grant();
                auto const was_draining = is_draining();
                d = next();
                if (!d) {
                    if (watched)
                        live.show(totals_.received);
                    restore_credit(was_draining);
                    if (is_empty() || is_late())
                        break;
                    continue;
                }
                last_ = clock::now();
                if (drain_)
                    drain_->check().on_traffic(last_);
                take(d);
                d = {};
                if (streamed())
                    restart_silence();
                if (settlements_.full() && wants_more())
                    fail("stopped because the unsettled messages fill a quarter of the memory "
                         "limit; use --browse or --count");
                if (watched && totals_.received % 256 == 0)
                    live.show(totals_.received);
            }
            flush();
        } catch (std::exception const& e) {
            fail(plain_text(e));
        }
    }

    // ---- credit

    bool drains() const { return drain_ && drain_->can_drain(); }
    bool is_draining() { return drain_ && drain_->check().is_draining(); }

    /// Time that the output took does not count as silence.
    void restart_silence()
    {
        if (drain_)
            drain_->check().restart_silence(clock::now());
    }

    /// With --drain in rounds, each ended by a drain; else topped up when half of it is used.
    void grant()
    {
        if (adaptive_)
            return;
        granted_ = std::max(granted_, totals_.received);
        auto const under_way = granted_ - totals_.received;
        auto want = credit_ - std::min<std::uint64_t>(under_way, credit_);
        if (s_.count)
            want = std::min(want, *s_.count - granted_);
        if (drains() ? is_draining() : want == 0 || under_way > credit_ / 2)
            return;
        receiver_.add_credit(static_cast<std::uint32_t>(want));
        granted_ += want;
        if (drains())
            drain_->begin(receiver_);
    }

    /// From now on, grant() counts the credit.
    void restart_manual_credit()
    {
        adaptive_ = false;
        receiver_.set_credit(0);
        granted_ = totals_.received;
    }

    /// Messages that were in flight when the connection was lost have used up their credit.
    void restore_credit(bool was_draining)
    {
        if (is_draining())
            return;
        if (was_draining && drain_->was_answered())
            granted_ = totals_.received;
        if (adaptive_ && drains() && (!was_draining || totals_.received == 0)) {
            drain_->check().forget();  // Only manual rounds show that the queue is empty.
            restart_manual_credit();
        }
        if (adaptive_ && !s_.count)
            return;
        auto const reconnects = connection_.counters().reconnects;
        if (std::exchange(reconnects_, reconnects) == reconnects)
            return;
        restart_manual_credit();
    }

    bool is_empty()
    {
        if (!drain_)
            return false;
        if (!drains())
            drain_->begin(receiver_);
        if (drain_->check().is_unanswered())
            fail("the broker did not confirm that the queue is empty; use --timeout instead of "
                 "--drain");
        return drain_->check().is_empty();
    }

    bool is_late() const
    {
        return s_.timeout && clock::now() - last_ > std::chrono::duration<double>{*s_.timeout};
    }

    // ---- one message

    client::delivery next()
    {
        if (auto d = receiver_.try_receive())
            return d;
        flush();
        try {
            return is_draining() ? drain_->receive(receiver_, totals_.received != granted_)
                                 : receiver_.receive(patience());
        } catch (boost::system::system_error const& e) {
            if (e.code() != make_error_code(error::timed_out))
                fail(plain_text(e));
            return {};
        }
    }

    /// With --drain, a pause of a few round trips suggests that the queue is empty.
    std::chrono::milliseconds patience() const
    {
        if (!adaptive_ || !drains())
            return glance;
        return std::chrono::ceil<std::chrono::milliseconds>(3 * receiver_.counters().round_trip)
               + 10ms;
    }

    void take(client::delivery d)
    {
        ++totals_.received;
        if (streamed())
            return stream(std::move(d));
        try {
            output_->add(d);
        } catch (boost::system::system_error const& e) {
            return unreadable(std::move(d), e.code().message() + "; -o raw shows its body");
        }
        if (files_.numbered()) {
            received_file to{files_};
            auto const line = output_->take();
            to.write(std::as_bytes(std::span{line}));
            keep(to, line.size());
            return settlements_.written(std::move(d));
        }
        waiting_bytes_ += d.body().size();
        waiting_.push_back(std::move(d));
        if (output_->full() || waiting_bytes_ >= message_output::buffered_max
            || waiting_.size() >= std::max<std::size_t>(credit_ / 4, 1))
            flush();
    }

    void unreadable(client::delivery d, std::string const& why)
    {
        ++totals_.malformed;
        out_.note(fmt::format("message {} is not readable and is {}: {}", totals_.received,
                              settlements_.unreadable(std::move(d), why), why));
    }

    void stream(client::delivery d)
    {
        // Only closing the link ends a read that waits for the sender.
        stop_->on_request([r = receiver_] { r.async_close([](client::error_code) {}); });
        save(std::move(d));
        stop_->on_request({});
    }

    void save(client::delivery d)
    {
        received_file to{files_};
        progress live{out_, "received", "bytes", std::nullopt};
        try {
            keep(to, copy_body(d, to, [&](std::uint64_t n) { live.show(n); }));
        } catch (boost::system::system_error const& e) {
            --totals_.received;
            if (!drains())
                --granted_;  // its credit is spent, and another message is wanted
            if (!stop_->requested() && e.code() == make_error_code(error::delivery_aborted))
                return out_.note(
                    to.name().empty()
                        ? "the sender aborted a message; the output may contain its first part"
                        : "the sender aborted a message; its partial file is removed");
            throw;
        } catch (unwanted_body const& e) {
            return unreadable(std::move(d), e.what());
        }
        settlements_.written(std::move(d));
    }

    void keep(received_file& file, std::uint64_t size)
    {
        auto const replaces = files_.overwrite && is_existing_file(file.name());
        file.keep();
        octets_ += size;
        if (!file.name().empty())
            out_.note(fmt::format("wrote {} to the file {}{}", counted(size, "byte"), file.name(),
                                  replaces ? ", replacing its previous content" : ""));
    }

    void flush()
    {
        output_->flush();
        if (!waiting_.empty()) {
            last_written_ = waiting_.back();
            restart_silence();
        }
        for (auto& d : waiting_) settlements_.written(std::move(d));
        waiting_.clear();
        waiting_bytes_ = 0;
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
        if (s_.drain && settlements_.held() != 0 && wants_more())
            out_.note("sluice recv: the queue may have more messages, because brokers limit how "
                      "many a receiver holds unsettled");
        if (adaptive_ || receiver_.credit() != 0)
            receiver_.set_credit(0);  // or the broker redelivers to this link what it gets back
        settlements_.finish();
        if (problem_.empty())
            problem_ = settlements_.refusal();
        receiver_ = {};  // First, so that the others go back as at the end of a link.
        waiting_.clear();
        in_hand_ = last_written_ = {};
        auto const earlier_end = connection_.error();
        try {
            confirmed_ = close_within_patience(connection_, *stop_)
                         && (!earlier_end || is_orderly_end(earlier_end))
                         && connection_.counters().reconnects == 0;
        } catch (boost::system::system_error const& e) {
            if (problem_.empty())
                problem_ = plain_text(e);
        }
    }

    /// Only the reply to a close shows that the broker has read the settlements before it.
    void warn_of_unconfirmed_settlements()
    {
        if (!confirmed_ && settlements_.succeeded() != 0 && !s_.selection.browse
            && (s_.ack == answer::accept || s_.ack == answer::reject))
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
            if (streamed())
                o.add("octets", octets_);
            o.add("seconds", took_.count()).add("messages_per_second", rate);
            o.add("interrupted", stop_->requested());
            if (!problem_.empty())
                o.add("problem", problem_);
            return out_.result(json_object{}.add_json("summary", o.text()).text());
        }
        auto text = fmt::format("received {}: {} {}", grouped(t.received),
                                grouped(settlements_.succeeded()),
                                s_.selection.browse && s_.ack == answer::accept ? "browsed" : what);
        if (t.malformed != 0)
            text += fmt::format(", {} not readable", grouped(t.malformed));
        if (settlements_.failed() != 0)
            text += fmt::format(", {} could not be settled and may be redelivered",
                                grouped(settlements_.failed()));
        text += fmt::format("; {}", duration_text(took_));
        if (t.received > 1)
            text += fmt::format(", {}/s", grouped(static_cast<std::uint64_t>(rate)));
        if (stop_->requested())
            text += "; interrupted";
        out_.note(text);
        if (!problem_.empty())
            out_.note("sluice recv: " + problem_);
    }

    recv_settings const& s_;
    std::uint32_t const credit_ = s_.credit.value_or(500);  // of manual credit
    /// Messages in flight at the switch to a drain could exceed a count.
    bool adaptive_ = !s_.credit && !streamed() && (!s_.count || (*s_.count > credit_ && !s_.drain));
    terminal out_{stdout, stderr, terminal::when_full::wait};
    std::optional<message_output> output_;
    std::optional<queue_drain> drain_;
    std::unique_ptr<client::container> container_;
    client::connection connection_;
    client::remote_open broker_;
    std::string address_;
    rabbitmq::management topology_;  // restores the temporary queue after a reconnect
    client::receiver receiver_;
    client::delivery in_hand_;  // outlives an exception: a full disk is not a failed delivery
    client::delivery last_written_;
    std::uint64_t reconnects_ = 0;
    std::optional<interrupt> stop_;
    std::vector<client::delivery> waiting_;  // to be written, then answered
    std::size_t waiting_bytes_ = 0;
    settlements settlements_{s_.ack};
    file_names files_ = s_.files;
    std::uint64_t granted_ = 0;
    recv_totals totals_;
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

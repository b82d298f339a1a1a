// A pair: a sender that keeps a window of sends under way and a receiver of the same queue.
#include "tools/bench/pairs.hpp"

#include "client/driver/receiving/give_back.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/plain_text.hpp"
#include "tools/common/progress.hpp"
#include "tools/common/queue_lookup.hpp"
#include "tools/common/send_result.hpp"
#include "tools/common/send_window.hpp"
#include "tools/platform/platform.hpp"

#include <sluice/codec/message_writer.hpp>
#include <sluice/codec/printable.hpp>
#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <format>
#include <memory>
#include <mutex>
#include <random>
#include <stdexcept>
#include <thread>
#include <vector>

namespace sluice::tools {
namespace {

using namespace std::chrono_literals;
using clock = std::chrono::steady_clock;

std::int64_t nanoseconds() { return clock::now().time_since_epoch().count(); }

/// At a given rate, a message should not wait for credit, because its latency is measured.
bool is_adaptive(bench_settings const& s) { return !s.credit && s.rate <= 0; }
std::uint32_t fixed_credit(bench_settings const& s) { return s.credit.value_or(500); }

std::string foreign_message_text(client::receiver const& from)
{
    return std::format("the queue '{}' has messages that this run did not send; they stay there. "
                       "Use an empty queue, or omit the address",
                       printable(from.address()));
}

/// Bounded twice: sends without an outcome, and messages that wait in the queue.
class pair {
public:
    pair(bench_settings const& s, client::sender to, client::receiver from, std::string mark)
        : s_{s}, to_{std::move(to)}, from_{std::move(from)}, mark_{std::move(mark)}, body_(s.size)
    {
        if (marks_body())
            std::memcpy(body_.data() + mark_offset, mark_.data(), mark_.size());
    }

    /// Call before start(). @throws std::runtime_error if the queue has delivered a message
    void require_empty_queue()
    {
        if (auto d = from_.try_receive()) {
            std::lock_guard const lock{mutex_};
            foreign_.push_back(std::move(d));
            throw std::runtime_error{foreign_message_text(from_)};
        }
    }

    /// Returns the messages of others to the queue. Close the connection next.
    void release_foreign()
    {
        from_.set_credit(0);
        std::lock_guard const lock{mutex_};
        for (auto const& d : foreign_)
            client::detail::give_back(d, client::detail::return_cause::link_end);
    }

    bool failed() const
    {
        std::lock_guard const lock{mutex_};
        return !problem_.empty() || !foreign_.empty();
    }

    void start(double rate)
    {
        rate_ = rate;
        began_ = clock::now();
        if (!is_adaptive(s_))
            from_.set_credit_window(fixed_credit(s_));
        from_.on_message([this](client::delivery d) { on_message(std::move(d)); });
        pump();
    }

    /// Sends what may be sent now. Any thread.
    void pump()
    {
        std::unique_lock lock{mutex_};
        if (std::exchange(pumping_, true)) {
            again_ = true;
            return;
        }
        do {
            again_ = false;
            while (may_send()) {
                ++sent_;
                lock.unlock();
                send();
                lock.lock();
            }
        } while (again_);
        pumping_ = false;
    }

    void stop_sending()
    {
        std::lock_guard const lock{mutex_};
        running_ = false;
    }
    /// Latencies are counted from now on, until then.
    void measure(bool on) { measuring_ = on; }

    bool all_done() const
    {
        std::lock_guard const lock{mutex_};
        return !problem_.empty() || (received_ == sent_ && outcomes_ == sent_);
    }
    std::uint64_t received() const
    {
        std::lock_guard const lock{mutex_};
        return received_;
    }
    void add_to(bench_result& r) const
    {
        std::lock_guard const lock{mutex_};
        r.sent += sent_;
        r.received += received_;
        r.accepted += accepted_;
        r.latency.add(latency_);
        if (!foreign_.empty())
            r.problem = foreign_message_text(from_);
        else if (r.problem.empty())
            r.problem = problem_;
    }

private:
    /// The run's mark follows the time in the body. If that is too short, a property carries it.
    static constexpr std::size_t mark_offset = sizeof(std::int64_t);
    bool marks_body() const noexcept { return s_.size >= mark_offset + mark_.size(); }

    /// The body, if this run sent the message.
    std::optional<bytes_view> own_body(client::delivery const& d) const
    try {
        auto const m = d.view();
        auto const content = m.data();
        auto const is_own =
            content.size() == s_.size
            && (marks_body()
                    ? std::memcmp(content.data() + mark_offset, mark_.data(), mark_.size()) == 0
                    : m.properties.reply_to_group_id == mark_);
        return is_own ? std::optional{content} : std::nullopt;
    } catch (boost::system::system_error const&) {
        return std::nullopt;
    }

    /// @pre locked
    bool may_send() const
    {
        auto const due =
            rate_ <= 0
            || static_cast<double>(sent_)
                   < std::chrono::duration<double>{clock::now() - began_}.count() * rate_;
        std::uint64_t const fitting = send_window::bytes_max / s_.pairs / (s_.size + 1) + 1;
        auto const backlog_max =
            std::min(std::uint64_t{4} * std::max(s_.window, fixed_credit(s_)), fitting);
        return running_ && problem_.empty() && due && sent_ - outcomes_ < s_.window
               && sent_ - std::min(received_, sent_) < backlog_max;
    }

    /// One thread at a time.
    void send()
    {
        auto const now = nanoseconds();
        if (body_.size() >= sizeof now)
            std::memcpy(body_.data(), &now, sizeof now);
        client::encoded_message m;
        m.octets.reserve(body_.size() + 16);
        {
            message_writer writer{m.octets};
            if (s_.durable)
                writer.header({.durable = true});
            if (!marks_body())
                writer.properties({.reply_to_group_id = mark_});
            writer.data(bytes_view{body_});
        }
        to_.async_send(std::move(m), {.settled = s_.settled},
                       [this](client::error_code ec, client::outcome const& o) {
                           {
                               std::lock_guard const lock{mutex_};
                               ++outcomes_;
                               accepted_ += !ec && o.accepted() ? 1 : 0;
                               if (problem_.empty() && (ec || !s_.settled))
                                   problem_ = ec ? ec.message() : fault_in(o);
                           }
                           pump();
                       });
    }

    void on_message(client::delivery d)
    {
        auto const own = own_body(d);
        if (!own) {
            std::lock_guard const lock{mutex_};
            running_ = false;
            if (foreign_.empty())  // Adaptive prefetch would request more for each that is held.
                from_.set_credit_window(fixed_credit(s_));
            foreign_.push_back(std::move(d));
            return;
        }
        auto const content = *own;
        std::int64_t then = 0;
        if (content.size() >= sizeof then)
            std::memcpy(&then, content.data(), sizeof then);
        auto const now = nanoseconds();
        if (!d.settled())
            d.accept();
        {
            std::lock_guard const lock{mutex_};
            ++received_;
            if (measuring_ && then != 0 && now >= then)
                latency_.add(static_cast<std::uint64_t>(now - then));
        }
        pump();
    }

    bench_settings const& s_;
    client::sender to_;
    client::receiver from_;
    std::string mark_;
    bytes body_;
    double rate_ = 0;
    clock::time_point began_;
    std::atomic<bool> measuring_{false};

    mutable std::mutex mutex_;  // of what follows
    bool running_ = true;
    bool pumping_ = false;
    bool again_ = false;
    std::uint64_t sent_ = 0;
    std::uint64_t outcomes_ = 0;
    std::uint64_t accepted_ = 0;
    std::uint64_t received_ = 0;
    histogram latency_;
    std::string problem_;
    std::vector<client::delivery> foreign_;  // held; each occupies one credit
};

class pairs_run {
public:
    pairs_run(bench_settings const& s, line_output& out) : s_{s}, out_{out} {}

    bench_result execute()
    {
        container_ = s_.peer.container();
        try {
            open();
            auto r = measure();
            close();
            return r;
        } catch (...) {
            close();
            throw;
        }
    }

private:
    bench_result measure()
    {
        interrupt stop;
        bench_result r;
        for (auto& p : pairs_) p->start(s_.rate / s_.pairs);
        watch(stop, std::min(1.0, s_.seconds / 4), nullptr);  // everything is warm after that
        auto const before = received();
        auto const processor_before = platform::cpu_time().count();
        auto const began = clock::now();
        for (auto& p : pairs_) p->measure(true);
        progress live{out_, "received", "", std::nullopt};
        watch(stop, s_.seconds, &live);
        for (auto& p : pairs_) p->measure(false);
        r.seconds = std::chrono::duration<double>{clock::now() - began}.count();
        r.processor_seconds = platform::cpu_time().count() - processor_before;
        r.measured = received() - before;
        for (auto& p : pairs_) p->stop_sending();
        settle(r);
        for (auto& p : pairs_) p->add_to(r);
        return r;
    }

    void open()
    {
        for (unsigned i = 0; i != s_.connections; ++i)
            connections_.push_back(s_.peer.connect(*container_));
        std::random_device random;
        auto const mark = std::format("{:08x}", random());
        auto const is_named = !s_.peer.address.empty();
        auto const prefix =
            is_named ? s_.peer.address_on(connections_.front(), s_.peer.address) : "bench." + mark;
        for (unsigned i = 0; i != s_.pairs; ++i) {
            auto const& on = connections_[i % s_.connections];
            auto address = s_.pairs == 1 ? prefix : std::format("{}.{}", prefix, i);
            if (!is_named)
                address = create_queue(address);
            client::receiver_options options;
            options.credit_window = 1;                    // until the queue is known to be empty
            options.adaptive_prefetch = is_adaptive(s_);  // which also starts with one message
            options.source.capabilities = s_.peer.capabilities;
            client::sender_options sending;
            sending.target.capabilities = s_.peer.capabilities;
            sending.durable = false;  // send() writes the header
            sending.require_accepted = false;
            // A session each, so that handlers of different links run at the same time.
            auto from = begin_session(on).open_receiver(address, options);
            pairs_.push_back(std::make_unique<pair>(
                s_, begin_session(on).open_sender(address, sending), from, mark));
        }
        if (is_named)
            std::this_thread::sleep_for(250ms);
        for (auto const& p : pairs_) p->require_empty_queue();
    }

    client::session begin_session(client::connection const& on) const
    try {
        return on.begin();
    } catch (boost::system::system_error const& e) {
        if (e.code() != make_error_code(error::channel_max_exceeded))
            throw;
        auto const fitting = std::max<std::size_t>(pairs_.size() / s_.connections, 1);
        throw std::invalid_argument{
            std::format("bench: one connection has sessions for only {} pairs; give --connections {}",
                        fitting, (s_.pairs + fitting - 1) / fitting)};
    }

    /// @returns the address. Other brokers create the queue when a link attaches.
    std::string create_queue(std::string const& name)
    {
        created_.push_back(name);
        if (!rabbitmq::is_supported(connections_.front().remote()))
            return name;
        if (!topology_)
            topology_ =
                rabbitmq::management::open(connections_.front(), {.restore_topology = false});
        topology_.declare_queue({.name = name, .durable = s_.durable});
        return rabbitmq::queue_address(name);
    }

    void close()
    {
        for (auto const& p : pairs_) p->release_foreign();
        try {
            for (auto const& name : created_) {
                if (topology_)
                    topology_.delete_queue(name);
                else if (!s_.embedded && is_sluice_node(connections_.front().remote()))
                    ask_node(connections_.front(), "delete", name, 5s);
            }
            // A clean close returns held messages without counting a failed attempt.
            if (std::ranges::any_of(pairs_, [](auto const& p) { return p->all_done(); }))
                for (auto const& c : connections_) c.close();
        } catch (std::exception const& e) {
            out_.note("sluice bench: warning: could not clean up: " + plain_text(e));
        }
        container_.reset();
    }

    std::uint64_t received() const
    {
        std::uint64_t sum = 0;
        for (auto const& p : pairs_) sum += p->received();
        return sum;
    }

    /// With a rate, senders are reminded of the time every millisecond.
    void watch(interrupt const& stop, double seconds, progress* live)
    {
        auto const end =
            clock::now()
            + std::chrono::duration_cast<clock::duration>(std::chrono::duration<double>{seconds});
        auto const failed = [](auto const& p) { return p->failed(); };
        while (!stop.requested() && clock::now() < end && std::ranges::none_of(pairs_, failed)) {
            std::this_thread::sleep_for(s_.rate > 0 ? 1ms : 50ms);
            if (s_.rate > 0)
                for (auto& p : pairs_) p->pump();
            if (live)
                live->show(received());
        }
    }

    /// What is under way arrives, or something is wrong.
    void settle(bench_result& r)
    {
        auto const end = clock::now() + 10s;
        for (auto const& p : pairs_)
            while (!p->all_done() && clock::now() < end) std::this_thread::sleep_for(1ms);
        for (auto const& p : pairs_)
            if (!p->all_done())
                r.problem =
                    "ten seconds after the last message was sent, some had not arrived or had "
                    "no outcome; were other receivers on the queue?";
    }

    bench_settings const& s_;
    line_output& out_;
    std::vector<std::unique_ptr<pair>> pairs_;  // outlive the container's threads
    std::unique_ptr<client::container> container_;
    std::vector<client::connection> connections_;
    rabbitmq::management topology_;
    std::vector<std::string> created_;  // names of queues
};

}  // namespace

bench_result bench_pairs(bench_settings const& s, line_output& out)
{
    return pairs_run{s, out}.execute();
}

}  // namespace sluice::tools

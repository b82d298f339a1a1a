// Runs one program against the simulated broker, and applies every check.
#pragma once

#include "overlap_credit.hpp"
#include "overlap_emptying.hpp"
#include "overlap_endings.hpp"
#include "overlap_races.hpp"
#include "overlap_reconnects.hpp"
#include "overlap_sends.hpp"
#include "overlap_tap.hpp"
#include "overlap_transactions.hpp"
#include "simulation_base.hpp"
#include "support/broker.hpp"
#include "support/history_hashes.hpp"
#include "support/overlap/runner.hpp"
#include "support/overlap/shrink.hpp"

#include <optional>

namespace sluice::prop::client_simulation_test::overlapping {

namespace overlap = test::overlap;

/// Which of two failover_twins a run is. Chance has no part in their pace, and they get no checks
/// of their own.
enum class twin : std::uint8_t { none, fresh, restored };

/// The seed chooses the broker, its pace, the line and the threading mode.
class overlap_simulation final : public simulation_base, private overlap::peer {
public:
    overlap_simulation(unsigned seed, overlap::program program, overlap::excuse_counts& counts,
                       twin role = twin::none)
        : simulation_base{seed}, program_{std::move(program)}, counts_{counts}, role_{role}
    {
        log_threshold_ = client::log_level::off;
        run(below(2) == 0 ? threading::direct : threading::io_thread);
    }
    std::string faults() const
    {
        auto all = faults_;
        std::istringstream violations{network_->violations()};
        for (std::string line; std::getline(violations, line);)
            if (!is_intended(line))
                all += "protocol: " + line + '\n';
        return all;
    }
    std::string history() const { return overlap::history{runner_->log()}.text(); }
    overlap::record const& log() const { return runner_->log(); }
    std::string const& product() const { return manners_.product; }
    std::string const& first_product() const { return first_manners_.product; }

private:
    static constexpr std::size_t message_size_max = 4'000;

    /// The checks do not know RabbitMQ 3, but a comparison need not.
    engine::known_peer kind_for(unsigned number) const
    {
        using enum engine::known_peer;
        return std::array{sluice, broker_j, artemis, unknown, activemq_classic, rabbitmq3}.at(
            number % (role_ == twin::none ? 5 : 6));
    }
    /// The broker plays a router when it answers a commit with an outcome that is not listed.
    bool is_intended(std::string const& violation) const
    {
        auto const has = [&](char const* text) { return violation.find(text) != violation.npos; };
        return has("server->client")
               && (has("outcome-not-listed")
                   || ((manners_.settles_at_detach || role_ == twin::restored)
                       && has("receiver-settled-first"))
                   || ((manners_.overruns_window || role_ == twin::restored)
                       && has("session-window")));
    }
    /// Stalls that follow each other must not add up to the broker's idle timeout.
    unsigned stall_count() const
    {
        unsigned count = 0;
        for (auto const& t : program_.tasks)
            count += static_cast<unsigned>(
                std::ranges::count(t.steps, overlap::operation::stall, &overlap::step::what));
        return count;
    }
    std::uint32_t frame_size() const
    {
        if (program_.has_huge_frames)
            return 4'096;
        return program_.has_larger_frames ? 1'024 : 512;
    }
    /// The length of a tag or id must not change a twin's number of frames.
    std::size_t long_body() const
    {
        if (program_.has_huge_frames)
            return 1'700;
        return role_ == twin::none ? 700 : 600;
    }
    broker_manners draw_manners(engine::known_peer kind)
    {
        auto m = stock_broker(kind);
        m.frame_size = frame_size();
        // While it writes a long backlog, such a broker reads no heartbeat.
        auto const hears_heartbeats = !m.queues_ahead || !program_.has_long_messages;
        m.idle_timeout_ms =
            program_.has_heartbeats && hears_heartbeats ? 300 * std::max(stall_count(), 1U) : 0;
        m.credit = 0;
        m.session_window = program_.has_small_windows ? 3 : 100;
        m.max_message_size = message_size_max;
        m.time_per_message =
            std::array<decltype(m.time_per_message), 3>{std::nullopt, 0us, 3'000us}.at(below(3));
        if (role_ == twin::none)
            return m;
        m.time_per_message = 0us;
        m.credit = 1 + below(6);
        m.max_message_size *= below(2);
        return m;
    }
    /// Half of the failovers are to the same product.
    broker_manners draw_first_manners()
    {
        if (role_ == twin::none)
            return manners_;
        auto m = draw_manners(below(2) == 0 ? kind_ : kind_for(below(6)));
        m.frame_size = 512U << below(2);
        m.session_window = below(2) == 0 ? 3 : 100;
        m.idle_timeout_ms = 300 * below(2);
        return role_ == twin::restored ? m : manners_;
    }
    overlap::peer_settings settings() const
    {
        return {.traits = {.kind = kind_,
                           .is_simulated = true,
                           .tick = 5ms,
                           .slow = 700ms,
                           .timeout = 4s},
                .url = "amqp://simulated:1",
                .connection = {.sasl = client::sasl_choice::none,
                               .max_frame_size = frame_size(),
                               .idle_timeout = program_.has_heartbeats ? 3s : 60s,
                               .output_buffer_size = 1'024,  // leaves more sends half written
                               .input_buffer_size = 2'048,
                               .audit = client::audit_mode::off},
                .prefix = "test",
                .exchange = role_ == twin::none ? "" : "/exchange/",
                .long_body = long_body(),
                .huge_body = message_size_max,
                .forbidden = simulated_broker::forbidden_address};
    }

    void play(client::container& container) override
    {
        auto const speed = [this] {
            return std::array<std::uint64_t, 3>{200'000, 500'000, 100'000'000}.at(below(3));
        };
        network_->set_line(
            {.bytes_per_second_to_server = speed(),
             .bytes_per_second_to_client = speed(),
             .delay = 4ms + 5ms * below(2),
             .socket_buffer_bytes = std::array<std::size_t, 2>{600, 100'000}.at(below(2))});
        if (role_ != twin::none)
            network_->set_line({.bytes_per_second_to_server = 100'000'000,
                                .bytes_per_second_to_client = 100'000'000,
                                .delay = 4ms,
                                .socket_buffer_bytes = 100'000});
        network_->start([this](auto stream) { broker_.accept(std::move(stream)); });
        runner_.emplace(static_cast<peer&>(*this), settings(), counts_);
        runner_->run(container, program_);
        step_until([&] { return network_->all_closed(); }, "no socket is left");
        broker_.disconnect();
        if (role_ != twin::none) {
            faults_ += broker_fault_;
            return;
        }
        check_wire(runner_->checks());
        faults_ = broker_fault_ + runner_->log().faults + runner_->log().wire.faults + faults_;
        expect(broker_.history().unknown_discharges == 0, "only open transactions are discharged");
    }
    static void check_wire(overlap::trial& t)
    {
        if (!t.r.cleared)
            return;
        check_sends(t);
        for (auto const& link : t.r.links)
            if (link.receives) {
                overlap::arrivals const arrived{t.r, link};
                overlap::receive_checks{t, arrived}.run();
                overlap::credit_checks{t, arrived}.run();
                overlap::emptying_checks{t, arrived}.run();
            }
        check_transactions(t);
        check_endings(t);
        check_reconnects(t);
    }
    void step() override
    {
        try {
            broker_.step(time_->elapsed());
        } catch (std::exception const& e) {
            broker_fault_ = std::string{"protocol: "} + e.what() + '\n';
            broker_.disconnect();
        }
        repeat_chances();
        simulation_base::step();
    }
    void repeat_chances()
    {
        if (role_ != twin::none)
            random_ = same_chances_;
    }

    // ---- the peer

    void tick() override { step(); }
    void stall(unsigned connection, overlap::milliseconds duration) override
    {
        broker_.stall(cables_.at(connection), time_->elapsed() + duration);
    }
    std::size_t open_transactions() const override { return broker_.open_transactions(); }
    std::optional<overlap::milliseconds> time_since_empty(
        overlap::link_use const& link) const override
    {
        auto const at = broker_.found_empty(name_on_wire(&link));
        return at ? std::optional<overlap::milliseconds>{time_->elapsed() - *at} : std::nullopt;
    }
    bool has_subscription(overlap::link_use const& link) const override
    {
        return broker_.has_subscription(name_on_wire(&link));
    }
    void prepare(unsigned connection, client::connection_options& options) override
    {
        options.connector = [this, connection](auto const& on, auto const& host, std::uint16_t port,
                                               auto done) {
            return network_->connector()(
                on, host, port, [this, connection, done](net::connect_result made) {
                    cables_.at(connection) = network_->connections() - 1;
                    if (connection + 1 < cables_.size())
                        made.stream = std::make_unique<overlap::tapped_stream>(
                            std::move(made.stream), runner_->shared(), connection);
                    done(std::move(made));
                });
        };
    }

    static bytes outcome_for(overlap::call const& c)
    {
        auto const is_commit = c.what == overlap::operation::commit;
        if (c.peer == overlap::reply::rejects)
            return encoded(delivery_state{
                rejected{error_view{.condition = is_commit ? symbol{"amqp:transaction:rollback"}
                                                           : symbol{"test:from-the-peer"}}}});
        if (c.peer == overlap::reply::releases)
            return encoded(delivery_state{released{}});
        return encoded(delivery_state{modified{.delivery_failed = c.message % 2 == 0,
                                               .undeliverable_here = c.message % 3 == 0}});
    }
    std::string name_on_wire(overlap::link_use const* link) const
    {
        auto const all =
            link ? wire_links_of(runner_->log(), *link) : std::vector<overlap::wire_link const*>{};
        return all.empty() ? "" : all.back()->name;
    }
    void arrange(overlap::call const& c, unsigned connection,
                 overlap::milliseconds duration) override
    {
        using enum overlap::operation;
        repeat_chances();
        auto const on = cables_.at(connection);
        auto const link = name_on_wire(c.link);
        amqp_error const forced{.condition = condition::connection_forced};
        switch (c.what) {
        case send:
        case post: return broker_.refuse_message(c.message, outcome_for(c));
        case begin: return broker_.transactions_of(on).refuse_declare();
        case commit:
            return broker_.transactions_of(on).answer_commit(c.transaction->id, outcome_for(c),
                                                             c.peer == overlap::reply::modifies
                                                                 && below(2) == 0);
        case close_receiver:
            return kind_ == engine::known_peer::artemis ? broker_.keep_subscription(link) : void();
        case withhold_credit: return broker_.withhold_credit(on, link, time_->elapsed() + duration);
        case abort_delivery: return broker_.abort_next_delivery(on, link);
        case close_control_link:
            return manners_.ties_sessions ? void() : broker_.close_control_link(on);
        case expire_transactions: return broker_.transactions_of(on).expire();
        case detach_sender:
        case detach_receiver:
            return broker_.detach(on, link, {.condition = condition::detach_forced});
        case end_session_by_peer:  // Classic ends neither a control link nor its session unasked.
            if (manners_.ties_sessions && broker_.transactions_of(on).open_transactions() > 0)
                return;
            return broker_.end_session_of(on, link, forced);
        case close_by_peer: return broker_.close_connection(on, forced);
        case cut: return network_->cut(on);
        case fail_over: return role_ == twin::restored ? change_brokers(on) : void();
        default: return;
        }
    }
    void change_brokers(std::size_t connection)
    {
        broker_.fail_over(connection, manners_);
        for (std::size_t number = 0; number < overlap::record::first_jobs; ++number)
            broker_.requeue(runner_->log().jobs, number);
    }

    overlap::program program_;
    overlap::excuse_counts& counts_;
    twin role_;
    std::mt19937 const same_chances_{seed_};
    engine::known_peer kind_ = kind_for(seed_);
    broker_manners manners_ = draw_manners(kind_);  // after a failover
    broker_manners first_manners_ = draw_first_manners();
    simulated_broker broker_{seed_, first_manners_};
    std::array<std::size_t, 3> cables_{};  // the latest of each connection
    std::string broker_fault_;
    std::optional<overlap::runner> runner_;
};

/// @returns a report on the smallest program that breaks the same promise; empty if none is broken
inline std::string smallest_failure(overlap::program const& program, unsigned seed,
                                    overlap::excuse_counts& counts, history_hashes& hashes,
                                    std::function<void(overlap::record const&)> const& count = {})
{
    auto const promise_of = [](std::string const& faults) {
        return faults.substr(0, faults.find(':'));
    };
    auto const broken = [&] {
        overlap_simulation const first{seed, program, counts};
        if (hashes.is_wanted())
            hashes.add(seed, std::hash<std::string>{}(first.history()));
        if (count)
            count(first.log());
        return promise_of(first.faults());
    }();
    if (broken.empty())
        return {};
    auto ignored = counts;
    auto const smallest = overlap::shrink(program, [&](overlap::program const& simpler) {
        return promise_of(overlap_simulation{seed, simpler, ignored}.faults()) == broken;
    });
    overlap_simulation const run{seed, smallest, ignored};
    return run.faults() + "The peer is " + run.product() + ".\n" + text_of(smallest)
           + "It ran like this:\n" + run.history();
}

/// Runs both twins of a program.
class failover_comparison {
public:
    failover_comparison(overlap::program const& program, unsigned seed)
        : twins_{program},
          restored_{seed, twins_.restored, ignored_, twin::restored},
          fresh_{seed, twins_.fresh, ignored_, twin::fresh}
    {
    }

    bool is_comparable() const { return got_ && expected_; }
    bool holds() const
    {
        return restored_.faults().empty() && (!is_comparable() || got_ == expected_);
    }
    std::string report() const
    {
        return restored_.faults() + "The failover is from " + restored_.first_product() + " to "
               + restored_.product() + ".\n" + text_of(twins_.restored) + "New links do this:\n"
               + expected_.value_or("") + "The restored links do this:\n" + got_.value_or("")
               + "It ran like this:\n" + restored_.history();
    }

private:
    overlap::excuse_counts ignored_;
    overlap::failover_twins twins_;
    overlap_simulation restored_;
    overlap_simulation fresh_;
    std::optional<std::string> got_ = conduct_after_failover(restored_.log());
    std::optional<std::string> expected_ = conduct_after_failover(fresh_.log());
};

}  // namespace sluice::prop::client_simulation_test::overlapping

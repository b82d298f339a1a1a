#include "tools/probe/client_probe.hpp"

#include "tools/probe/demanding_broker.hpp"
#include "tools/probe/stop_signals.hpp"

#include <sluice/net/tcp_listener.hpp>

#include <format>
#include <list>
#include <stdexcept>

namespace sluice::tools::probe {
namespace {

class client_judge {
public:
    client_judge(client_probe const& test, report& results) : test_{test}, results_{results}
    {
        std::string fault;
        auto opened =
            net::tcp_listener::open(io_.get_executor(), test.listen.host, test.listen.port, &fault);
        if (!opened)
            throw std::runtime_error{fault};
        listener_ = std::move(*opened);
        listener_->start([this](std::unique_ptr<net::byte_stream> stream) {
            accepted_.push_back(std::move(stream));
            listener_->pause();
        });
    }
    ~client_judge()
    {
        listener_->close();
        clients_.clear();
    }
    client_judge(client_judge const&) = delete;
    client_judge& operator=(client_judge const&) = delete;

    std::string address() const { return listener_->address(); }
    std::uint64_t ended() const noexcept { return ended_; }

    void turn()
    {
        for (auto& stream : std::exchange(accepted_, {})) {
            auto const seed = test_.seed + started_++;
            clients_.push_back({seed, std::make_unique<demanding_broker>(
                                          io_, std::move(stream), store_, seed, test_.zero_ids)});
        }
        if (clients_.size() < client_probe::open_connections_max)
            listener_->resume();
        auto busy = false;
        for (auto c = clients_.begin(); c != clients_.end();) {
            auto const exchanged = c->broker->turn();
            busy = busy || exchanged;
            if (exchanged)
                show_failures(*c);
            c = c->broker->wire().finished() ? conclude(c) : std::next(c);
        }
        if (busy)
            io_.poll();
        else
            io_.run_one_for(milliseconds{10});
    }
    void conclude_all()
    {
        listener_->close();
        for (auto c = clients_.begin(); c != clients_.end();) {
            c->broker->turn();
            c = !c->broker->wire().finished() && c->broker->offer_credit() ? std::next(c)
                                                                           : conclude(c);
        }
        serve_for(0.5);
        for (auto& c : clients_) c.broker->close();
        serve_for(2);
        for (auto& c : clients_) c.broker->judge_silence();
        while (!clients_.empty()) conclude(clients_.begin());
    }

private:
    struct client {
        std::uint64_t seed = 0;
        std::unique_ptr<demanding_broker> broker;
        probe_clock::time_point started = probe_clock::now();

        std::string id() const { return std::format("seed {}", seed); }
    };

    void serve_for(double seconds)
    {
        auto const is_open = [](client& c) { return !c.broker->wire().finished(); };
        for (auto const from = probe_clock::now();
             seconds_since(from) < seconds && std::ranges::any_of(clients_, is_open);) {
            io_.run_one_for(milliseconds{10});
            for (auto& c : clients_) c.broker->turn();
        }
    }

    /// @returns the connection's outcome so far
    outcome show_failures(client const& c)
    {
        auto judged = c.broker->judged();
        drop_ignored(judged, test_.ignored);
        results_.expected().mark(c.id(), judged);
        for (auto& f : judged.faults) {
            f.seed = c.seed;
            f.settings = c.broker->settings();
            if (c.broker->has_high_ids())
                f.hint = "This connection's ids started just below 2^31 or 2^32. A fault there can "
                         "hide others, so also run with --zero-ids.";
            if (!f.expected && !results_.has_failure(f.check))
                results_.add_failure(f);
        }
        return judged;
    }

    std::list<client>::iterator conclude(std::list<client>::iterator c)
    {
        auto& wire = c->broker->wire();
        auto result = show_failures(*c);
        auto const& engine = wire.engine();
        if (result.otherwise == verdict::pass && c->broker->messages() == 0) {
            result.otherwise = verdict::inconclusive;
            result.note = "no message was transferred";
            if (!engine.error().empty())
                result.note += "; " + peer_error_text(engine.error().view());
        }
        auto const product = wire.peer_product();
        results_.add(
            {.id = c->id(),
             .title = std::format("{}, {} messages", product.empty() ? "a client" : product,
                                  c->broker->messages()),
             .outcome = std::move(result),
             .seconds = seconds_since(c->started),
             .settings = c->broker->settings()});
        ++ended_;
        return clients_.erase(c);
    }

    client_probe const& test_;
    report& results_;
    boost::asio::io_context io_{1};
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
        io_.get_executor()};
    std::shared_ptr<net::tcp_listener> listener_;
    std::vector<std::unique_ptr<net::byte_stream>> accepted_;
    queue_store store_;
    std::list<client> clients_;
    std::uint64_t started_ = 0;
    std::uint64_t ended_ = 0;
};

}  // namespace

void test_clients(client_probe const& test, report& results, line_output& out)
{
    client_judge judge{test, results};
    results.set_peer("clients of " + judge.address());
    out.note(std::format("listening on {}", judge.address()));
    auto const started = probe_clock::now();
    auto const is_over = [&] {
        std::chrono::duration<double> const elapsed = probe_clock::now() - started;
        return stop_signals::requested() || (test.seconds > 0 && elapsed.count() >= test.seconds)
               || (test.connections > 0 && judge.ended() >= test.connections);
    };
    while (!is_over()) judge.turn();
    judge.conclude_all();
}

}  // namespace sluice::tools::probe

// The streams of the simulated network.
#include "network.hpp"

#include <boost/container_hash/hash.hpp>

namespace sluice::prop {

class simulated_network::stream final : public net::byte_stream {
public:
    stream(simulated_network& network, cable& on, std::size_t side, boost::asio::any_io_executor ex)
        : network_{network}, on_{on}, side_{side}, executor_{std::move(ex)}
    {
        on_.ends[side_] = this;
    }
    ~stream() override { close(); }

    std::size_t read_some(boost::asio::mutable_buffer into, net::error_code& ec) override
    {
        namespace error = boost::asio::error;
        if (on_.reset || !readable()) {
            ec = on_.reset ? error::connection_reset : error::would_block;
            return 0;
        }
        auto& octets = in().packets.front().octets;
        ec = octets.empty() ? error::eof : net::error_code{};
        auto const most = network_.now_ < in().slow_until ? 40 : octets.size();
        auto const n = boost::asio::buffer_copy(into, boost::asio::buffer(octets), most);
        octets.erase(octets.begin(), octets.begin() + static_cast<std::ptrdiff_t>(n));
        if (n > 0 && octets.empty())
            in().packets.pop_front();
        return n;
    }
    std::size_t write_some(boost::asio::const_buffer from, net::error_code& ec) override
    {
        if (on_.reset || !writable()) {
            ec = on_.reset ? boost::asio::error::broken_pipe : boost::asio::error::would_block;
            return 0;
        }
        ec = {};
        bytes_view const part{static_cast<std::byte const*>(from.data()),
                              std::min<std::size_t>(from.size(), 1 + network_.random_() % 1'500)};
        network_.record(on_, side_, part);
        send(part);
        return part.size();
    }
    void async_wait(net::readiness which, std::shared_ptr<net::stream_waiter> waiter) override
    {
        waiters_[static_cast<std::size_t>(which)] = std::move(waiter);
    }
    void shutdown_write() noexcept override { send({}); }
    void close() noexcept override
    {
        if (!std::exchange(on_.ends[side_], nullptr))
            return;
        shutdown_write();
        wake(net::readiness::read, boost::asio::error::operation_aborted);
        wake(net::readiness::write, boost::asio::error::operation_aborted);
    }
    boost::asio::any_io_executor get_executor() override { return executor_; }
    std::string peer() const override { return "simulated"; }

    void wake_those_due()
    {
        if (on_.reset || readable())
            wake(net::readiness::read, {});
        if (on_.reset || writable())
            wake(net::readiness::write, {});
    }

private:
    way& in() const { return on_.ways[1 - side_]; }
    way& out() const { return on_.ways[side_]; }
    bool readable() const
    {
        return !in().silent && !in().packets.empty() && in().packets.front().due <= network_.now_;
    }
    bool writable() const { return out().packets.size() < 8; }
    void send(bytes_view part)
    {
        out().packets.push_back({network_.now_ + network_.latency_, {part.begin(), part.end()}});
    }
    void wake(net::readiness which, net::error_code ec)
    {
        if (auto waiter = std::move(waiters_[static_cast<std::size_t>(which)]))
            boost::asio::post(executor_, [waiter, which, ec] { waiter->on_ready(which, ec); });
    }

    simulated_network& network_;
    cable& on_;
    std::size_t const side_;
    boost::asio::any_io_executor executor_;
    std::array<std::shared_ptr<net::stream_waiter>, 2> waiters_;
};

client::connector simulated_network::connector()
{
    struct connected_at_once final : net::tcp_connect {
        void cancel() override {}
    };
    return [this](boost::asio::any_io_executor const& on, std::string const&, std::uint16_t,
                  std::function<void(net::connect_result)> done) {
        boost::asio::post(on, [this, on, done = std::move(done)] {
            auto& made = cables_.emplace_back();
            if (taken_)
                taken_(std::make_unique<stream>(*this, made, 1, on));
            done({{}, {}, std::make_unique<stream>(*this, made, 0, on)});
        });
        return std::make_shared<connected_at_once>();
    };
}

void simulated_network::advance_to(milliseconds now)
{
    now_ = now;
    for (auto const& c : cables_)
        for (auto* const end : c.ends)
            if (end)
                end->wake_those_due();
}

void simulated_network::inflict(network_fault what)
{
    auto& on = cables_.back();
    auto& one = on.ways[random_() % 2];
    switch (what) {
    case network_fault::reset: on.reset = true; break;
    case network_fault::silence: one.silent = true; break;
    case network_fault::slow_reader: one.slow_until = now_ + milliseconds{300}; break;
    }
}

void simulated_network::record(cable& on, std::size_t from, bytes_view octets)
{
    boost::hash_combine(digest_, now_.count());
    boost::hash_range(digest_, octets.begin(), octets.end());
    // Without the time: an end that may not write cannot keep an idle time-out.
    on.auditor.feed(from == 0 ? audit::direction::from_client : audit::direction::from_server,
                    octets, {});
    for (audit::finding f; on.auditor.poll_finding(f);)
        if (f.severity == audit::severity::violation)
            violations_ += f.text() + '\n';
}

}  // namespace sluice::prop

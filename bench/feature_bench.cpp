// One use of one feature against a node in another process. It prints its own CPU time for each
// message, value or connection. bench/driver/features.py pairs each use with its baseline.
//
//   feature_bench --work NAME --url URL [--MEMBER VALUE]...      (the members of feature_work)
#include "support/feature_work.hpp"
#include "support/peer_main.hpp"
#ifdef SLUICE_HAVE_PROTON_CPP
#include "support/feature_proton_cpp.hpp"
#endif

#include <sluice/channel/channel.hpp>
#include <sluice/client/client.hpp>
#include <sluice/client/send_pipeline.hpp>
#include <sluice/dispatch/dispatcher.hpp>

#include <atomic>
#include <future>

namespace sluice::bench {
namespace {

constexpr unsigned consumers = 100;

class countdown {
public:
    explicit countdown(std::uint64_t count) : left_{count} {}
    void operator()()
    {
        if (left_.fetch_sub(1) == 1)
            over_.set_value();
    }
    void wait() { over_.get_future().wait(); }

private:
    std::atomic<std::uint64_t> left_;
    std::promise<void> over_;
};

/// Connected before the clock starts.
class rig {
public:
    explicit rig(feature_work const& w) : work_{w}, connection_{container_.connect(w.url)} {}

    client::connection const& connection() const noexcept { return connection_; }

    /// Sends what `next` returns, `count` times.
    template <class Next>
    void send(std::string const& queue, std::uint64_t count, Next next) const
    {
        auto const sender = connection_.open_sender(queue, {.durable = false});
        client::send_pipeline const pipeline{sender};
        for (std::uint64_t n = 0; n != count; ++n) pipeline.push(next());
        pipeline.flush().or_throw();
        sender.close();
    }

    void fill(std::string const& queue, std::uint64_t count) const
    {
        auto const m = work_.content == "binary" ? message{bytes(work_.size, std::byte{0xa5})}
                                                 : message{feature_text(work_)};
        send(queue, count, [&]() -> message const& { return m; });
    }

    /// Calls `take` with each delivery.
    template <class Take>
    void receive(Take take, bool streamed = false) const
    {
        client::receiver_options options;
        options.credit_window = feature_prefetch;
        options.streamed = streamed;
        auto const receiver = connection_.open_receiver(work_.queue, options);
        for (std::uint64_t n = 0; n != work_.count; ++n) take(receiver.receive());
        receiver.close();
    }

private:
    feature_work const& work_;
    client::container container_;
    client::connection connection_;
};

double fill(feature_work const& w)
{
    rig const r{w};
    return cpu_seconds_of([&] { r.fill(w.queue, w.count); });
}

double maps(feature_work const& w)
{
    rig const r{w};
    auto const keys = feature_keys(w);
    auto const in_body = w.content == "map";
    auto const build = [&] {
        value_map map;
        for (std::int64_t n = 0; auto const& key : keys) map[key] = n++;
        message m;
        if (in_body)
            m.body = value{std::move(map)};
        else
            m.application_properties = std::move(map);
        return m;
    };
    return cpu_seconds_of([&] {
        r.send(w.queue, w.count, build);
        r.receive([&](client::delivery const& d) {
            auto const m = d.message();
            auto const* const map = !in_body         ? &m.application_properties
                                    : m.body_value() ? m.body_value()->get_if<value_map>()
                                                     : nullptr;
            require(map != nullptr, "a body is no map");
            for (std::int64_t n = 0; auto const& key : keys)
                require(map->at(key).integer() == n++, "a wrong value");
            d.accept();
        });
    });
}

double texts(feature_work const& w)
{
    rig const r{w};
    return cpu_seconds_of([&] {
        r.fill(w.queue, w.count);
        r.receive([&](client::delivery const& d) {
            auto const m = d.message();
            auto const* const body = m.body_value();
            require(body && body->text().value_or("").size() == w.size, "a wrong text");
            d.accept();
        });
    });
}

// ---- ways to take a small message

void accept(client::delivery const& d)
{
    require(!d.body().empty(), "an empty message");
    d.accept();
}

void settle(client::delivery const& d)
{
    require(!d.body().empty(), "an empty message");
    d.settle();
}

void read_until_code(client::delivery const& d)
{
    std::array<std::byte, 4096> part;
    std::size_t size = 0;
    client::error_code code;
    while (!code) size += d.read_some(part, code);
    require(code == boost::asio::error::eof && size != 0, "a read has failed");
    d.accept();
}

void read_until_exception(client::delivery const& d)
{
    std::array<std::byte, 4096> part;
    std::size_t size = 0;
    try {
        while (true) size += d.read_some(part);
    } catch (boost::system::system_error const& e) {
        require(e.code() == boost::asio::error::eof && size != 0, "a read has failed");
    }
    d.accept();
}

template <auto Take, bool Streamed = false>
double receiving(feature_work const& w)
{
    rig const r{w};
    r.fill(w.queue, w.count);
    return cpu_seconds_of([&] { r.receive(Take, Streamed); });
}

// ---- many consumers, each with a queue of its own

std::vector<client::receiver> open_consumers(rig const& r, client::session const& session,
                                             feature_work const& w)
{
    require(w.count % consumers == 0, "--count must be a multiple of 100");
    std::vector<client::receiver> receivers;
    client::receiver_options options;
    options.credit_window = 0;
    for (unsigned i = 0; i != consumers; ++i) {
        auto const queue = w.queue + "-" + std::to_string(i);
        r.fill(queue, w.count / consumers);
        receivers.push_back(session.open_receiver(queue, options));
    }
    return receivers;
}

double handlers(feature_work const& w)
{
    countdown seen{w.count};
    rig const r{w};
    auto const session = r.connection().begin();
    auto const receivers = open_consumers(r, session, w);
    auto const seconds = cpu_seconds_of([&] {
        for (auto const& receiver : receivers) {
            receiver.on_message([&seen](client::delivery const& d) {
                d.accept();
                seen();
            });
            receiver.set_credit_window(feature_prefetch);
        }
        seen.wait();
    });
    session.end();
    return seconds;
}

double dispatched(feature_work const& w)
{
    countdown seen{w.count};
    rig const r{w};
    auto const session = r.connection().begin();
    auto const receivers = open_consumers(r, session, w);
    dispatch::dispatcher d{session};
    auto const seconds = cpu_seconds_of([&] {
        for (auto const& receiver : receivers)
            d.register_consumer(receiver, {.prefetch = feature_prefetch},
                                [&seen](client::delivery const&) { seen(); });
        d.start();
        seen.wait();
    });
    d.close();
    session.end();
    return seconds;
}

// ---- the rest

/// The first connect of a process also sets OpenSSL up, and is not counted.
double connects(feature_work const& w)
{
    client::container container;
    client::connection_options options;
    options.tls.ca_file = w.ca_file;
    container.connect(w.url, options).close();
    return cpu_seconds_of([&] {
        for (std::uint64_t n = 0; n != w.count; ++n) container.connect(w.url, options).close();
    });
}

/// Sends run ahead, and receives take batches of 64 that are acknowledged in the background.
double channel_batches(feature_work const& w)
{
    countdown sent{w.count};
    rig const r{w};
    auto const text = feature_text(w);
    auto const values = channel<std::string>::open(
        r.connection(), w.queue,
        {.capacity = static_cast<std::uint32_t>(w.count), .async_ack = true});
    return cpu_seconds_of([&] {
        std::atomic<bool> has_failed = false;
        for (std::uint64_t n = 0; n != w.count; ++n)
            values.async_send(text, [&](client::error_code code) {
                if (code)
                    has_failed = true;
                sent();
            });
        sent.wait();
        require(!has_failed, "a send has failed");
        for (std::uint64_t n = 0; n != w.count;) n += values.recv_batch(64).size();
    });
}

void run(std::vector<std::string> const& words)
{
    std::map<std::string, double (*)(feature_work const&)> const works{
        {"fill", fill},
        {"maps", maps},
#ifdef SLUICE_HAVE_PROTON_CPP
        {"proton-maps", [](feature_work const& w) { return proton_cpp_maps{w}.run(); }},
#endif
        {"texts", texts},
        {"accept", receiving<accept>},
        {"settle", receiving<settle>},
        {"streamed", receiving<read_until_code, true>},
        {"streamed-throwing", receiving<read_until_exception, true>},
        {"handlers", handlers},
        {"dispatcher", dispatched},
        {"connects", connects},
        {"channel", channel_batches},
    };
    feature_work w;
    std::string name;
    parse_peer_options(words, {{"--work", &name},
                               {"--url", &w.url},
                               {"--queue", &w.queue},
                               {"--count", &w.count},
                               {"--size", &w.size},
                               {"--content", &w.content},
                               {"--ca_file", &w.ca_file}});
    if (!works.contains(name))
        throw std::runtime_error{"this build has no --work '" + name + "'"};
    require(w.count != 0, "--count must be positive");
    print_figures({{"cpu_ns", works.at(name)(w) * 1e9 / static_cast<double>(w.count)}});
}

}  // namespace
}  // namespace sluice::bench

int main(int argc, char** argv)
{
    try {
        sluice::bench::run({argv + 1, argv + argc});
        return 0;
    } catch (std::exception const& e) {
        std::fprintf(stderr, "%s: %s\n", argv[0], e.what());
        return 1;
    }
}

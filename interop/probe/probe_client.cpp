// Generated sequences of client calls for `sluice probe --listen`, one connection for each seed.
// With `both`, it runs the scoreboard's workload instead (../clients/README.md).
#include <sluice/client/client.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <exception>
#include <latch>
#include <print>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>

namespace {

namespace client = sluice::client;

class sequence {
public:
    sequence(client::container& container, std::string const& url, std::uint64_t seed,
             client::milliseconds timeout)
        : random_{seed}, timeout_{timeout}
    {
        auto const frame = pick({512, 1024, 65'536});
        connection_ = container.connect(url, {.timeout = timeout,
                                              .max_frame_size = frame,
                                              .outgoing_frame_max = frame,
                                              .audit = client::audit_mode::off});
        auto const first = pick({0, 0x7fff'fffd, 0xffff'fffd});
        session_ =
            connection_.begin({.next_outgoing_id = sluice::transfer_id{first},
                               .next_delivery_id = sluice::delivery_number{first},
                               .incoming_window = pick({1, 2, 8, 2048}),
                               .policy = pick({0, 1}) == 0 ? sluice::engine::flow_policy::tolerant
                                                           : sluice::engine::flow_policy::strict});
        client::receiver_options temporary;
        temporary.source.dynamic = true;
        temporary.credit_window = 0;
        queue_owner_ = session_.open_receiver("", temporary);
        sender_ = session_.open_sender(queue_owner_.address());
        other_sender_ = session_.open_sender(queue_owner_.address());
        open_receiver();
    }

    /// @throws std::exception if a call fails or a message is missing
    void run()
    {
        send(sender_, false);
        for (auto steps = 4 + random_() % 14; steps > 0; --steps) step();
        receiver_.set_credit_window(10);
        for (; received_ < sent_; ++received_) receiver_.receive(timeout_).accept();
        connection_.close();
    }

private:
    std::uint32_t pick(std::initializer_list<std::uint32_t> from)
    {
        return from.begin()[random_() % from.size()];
    }

    void step()
    {
        switch (random_() % 12) {
        case 0: return send(sender_, false);
        case 1: return send(other_sender_, false);
        case 2: return send(sender_, true);
        case 3:
            for (int i = 0; i < 6; ++i) send(sender_, false);
            return;
        case 4:
        case 5: return stream(false);
        case 6: return stream(true);
        case 7: return receiver_.set_credit(pick({0, 1, 3, 10}));
        case 8: return receiver_.request_flow(true);
        case 9: return drain();
        case 10: return reopen_receiver();
        default: return take();
        }
    }

    void send(client::sender const& on, bool settled)
    {
        on.async_send(std::string(pick({1, 450, 3000}), 'x'), {.settled = settled},
                      [](boost::system::error_code, client::outcome const&) {});
        ++sent_;
    }

    /// The pause lets the body run dry, so that the last frame or the abort comes by itself.
    void stream(bool abort)
    {
        auto const body = sender_.stream();
        sluice::bytes const part(pick({100, 4000}));
        for (auto parts = pick({1, 8}); parts > 0; --parts) {
            body.write_data(part);
            session_.request_flow();
        }
        std::this_thread::sleep_for(client::milliseconds{pick({0, 2})});
        if (abort)
            return body.abort();
        body.async_finish([](boost::system::error_code, client::outcome const&) {});
        ++sent_;
    }

    void take()
    {
        for (; auto const d = receiver_.try_receive(); ++received_) d.accept();
    }

    void drain()
    {
        receiver_.set_credit(pick({1, 3}));
        receiver_.drain();
        take();
    }

    void open_receiver()
    {
        client::receiver_options options;
        options.credit_window = pick({0, 1, 10});
        if (pick({0, 0, 1}) == 1)
            options.rcv_settle_mode = sluice::receiver_settle_mode::second;
        receiver_ = session_.open_receiver(queue_owner_.address(), options);
    }

    /// The new credit makes transfers cross the detach.
    void reopen_receiver()
    {
        receiver_.set_credit(10);
        std::this_thread::yield();
        receiver_.close();
        open_receiver();
    }

    std::mt19937_64 random_;
    client::milliseconds timeout_;
    client::connection connection_;
    client::session session_;
    client::receiver queue_owner_;
    client::sender sender_;
    client::sender other_sender_;
    client::receiver receiver_;
    std::uint64_t sent_ = 0;
    std::uint64_t received_ = 0;
};

int run_sequences(std::string const& url, std::uint64_t count, client::milliseconds timeout)
{
    client::container container{client::container_options{.log_threshold = client::log_level::off}};
    int status = 0;
    for (std::uint64_t seed = 1; seed <= count; ++seed) {
        try {
            sequence{container, url, seed, timeout}.run();
        } catch (std::exception const& e) {
            std::print(stderr, "probe_client: seed {}: {}\n", seed, e.what());
            status = 1;
        }
    }
    return status;
}

int send_and_receive(std::string const& url, std::string const& address, int count,
                     std::string const& body)
{
    std::atomic<int> accepted = 0;
    std::latch outcomes{count};
    client::container container;
    auto const connection = container.connect(url);
    auto const session = connection.begin();
    auto const sender = session.open_sender(address);
    client::receiver_options options;
    options.credit_window = 10;
    auto const receiver = session.open_receiver(address, options);
    for (int i = 0; i < count; ++i) {
        sender.async_send(body, {},
                          [&](boost::system::error_code failed, client::outcome const& o) {
                              accepted += !failed && o.accepted() ? 1 : 0;
                              outcomes.count_down();
                          });
    }
    for (int i = 0; i < count; ++i) receiver.receive(client::milliseconds{60'000}).accept();
    outcomes.wait();
    connection.close();
    std::print("sent={0} accepted={1} received={0}\n", count, accepted.load());
    return accepted == count ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv)
{
    try {
        if (argc == 6 && argv[2] == std::string{"both"})
            return send_and_receive(argv[1], argv[3], std::stoi(argv[4]),
                                    std::string(std::stoul(argv[5]), 'x'));
        if (argc != 4)
            throw std::invalid_argument{"wrong number of arguments"};
        return run_sequences(argv[1], std::stoull(argv[2]),
                             client::milliseconds{std::stoll(argv[3])});
    } catch (std::exception const& e) {
        std::print(stderr,
                   "probe_client: {}\nusage: probe_client URL SEQUENCES TIMEOUT_MS\n"
                   "       probe_client URL both ADDRESS COUNT SIZE\n",
                   e.what());
        return 2;
    }
}

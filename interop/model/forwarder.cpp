// A service that forwards between two quorum queues outlives refused messages, deleted queues, cut
// connections and memory alarms, and loses nothing. FORWARD_SECONDS sets how long it runs.
#include "broker.hpp"
#include "support/chaos_proxy.hpp"

#include <atomic>
#include <chrono>
#include <exception>
#include <functional>
#include <iostream>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <utility>

namespace sluice::test::broker_model::forwarding {
namespace {

using rabbitmq::queue_address;

/// The service under test. It has one connection for its whole life. Its only recovery code opens a
/// link again whose queue was deleted; the library does the rest.
class forwarder {
public:
    explicit forwarder(std::string const& url)
        : connection_{container_.connect(url, {.reconnect = client::reconnect_options{
                                                   .initial_delay = 20ms, .max_delay = 1s}})}
    {
    }
    forwarder(forwarder const&) = delete;
    forwarder& operator=(forwarder const&) = delete;
    ~forwarder() { stopping_ = true; }

    client::connection const& connection() const { return connection_; }
    /// What ended the service; empty if nothing did.
    std::string stop()
    {
        stopping_ = true;
        thread_.join();
        return failure_;
    }

private:
    void run()
    {
        try {
            while (!stopping_)
                if (auto const d = next())
                    forward(d);
        } catch (std::exception const& e) {
            failure_ = e.what();
        }
    }
    static bool is_missing_queue(client::failure_ptr const& why)
    {
        return why
               && (why->error.condition == condition::resource_deleted
                   || why->error.condition == condition::not_found);
    }
    /// Waits for the queue to exist.
    template <class Open>
    auto reopen(Open open)
    {
        for (auto const end = std::chrono::steady_clock::now() + 60s;;
             std::this_thread::sleep_for(200ms)) {
            try {
                return open();
            } catch (boost::system::system_error const& e) {
                if (std::error_code{e.code()} != error::link_refused
                    || std::chrono::steady_clock::now() > end)
                    throw;
            }
        }
    }
    client::delivery next()
    {
        if (!from_ || is_missing_queue(from_.error()))
            from_ = reopen([&] { return connection_.open_receiver(queue_address("in")); });
        try {
            return from_.receive(200ms);
        } catch (boost::system::system_error const& e) {
            if (std::error_code{e.code()} != error::timed_out && !is_missing_queue(from_.error()))
                throw;
            return {};
        }
    }
    void forward(client::delivery const& d)
    {
        if (!to_ || is_missing_queue(to_.error()))
            to_ = reopen([&] { return connection_.open_sender(queue_address("out")); });
        try {
            to_.send(d.message(), {.timeout = client::no_timeout}).accepted() ? d.try_accept()
                                                                              : d.try_release();
        } catch (boost::system::system_error const& e) {
            if (is_missing_queue(to_.error()))
                d.try_release();
            else if (std::string{e.what()}.find("amqp:unauthorized-access") != std::string::npos)
                d.try_reject();
            else
                throw;
        }
    }

    client::container container_{quiet()};
    client::connection connection_;
    client::receiver from_;
    client::sender to_;
    std::string failure_;
    std::atomic<bool> stopping_{false};
    std::jthread thread_{[this] { run(); }};
};

struct RabbitMq4Forwarder : testing::Test {
    static bool control(std::string const& words)
    {
        return real_rabbitmq::succeeds(real_rabbitmq::script("ctl", "-- -q " + words));
    }
    void declare(std::string const& name) const
    {
        rabbitmq::queue queue{.name = name, .type = rabbitmq::queue_type::quorum};
        if (name == "in")
            queue.arguments = {{"x-dead-letter-exchange", ""},
                               {"x-dead-letter-routing-key", "refused"}};
        peer.admin().declare_queue(std::move(queue));
    }
    /// The forwarder logs in as another user, so the broker refuses its copy of such a message.
    static bool is_foreign(unsigned number) { return number % 37 == 36; }

    client::receiver collect(std::string const& name)
    {
        auto from = connection.open_receiver(queue_address(name));
        from.on_message([this, refused = name == "refused"](client::delivery const& d) {
            auto const number = static_cast<unsigned>(std::stoul(d.message().body_text().value()));
            EXPECT_EQ(is_foreign(number), refused) << number;
            d.try_accept();
            std::lock_guard const lock{mutex};
            duplicates += 1 - missing.erase(number);
        });
        return from;
    }
    /// Sends about 50 messages a second.
    void produce(std::chrono::milliseconds duration)
    {
        for (auto const end = std::chrono::steady_clock::now() + duration;
             std::chrono::steady_clock::now() < end; std::this_thread::sleep_for(20ms)) {
            message m{std::to_string(produced)};
            if (is_foreign(produced))
                m.properties.user_id = encoded_user;
            {
                std::lock_guard const lock{mutex};
                missing.insert(produced++);
            }
            to.send(m).or_throw();
        }
    }
    bool all_arrive()
    {
        return eventually([&] {
            std::lock_guard const lock{mutex};
            return missing.empty();
        });
    }

    bytes const encoded_user{std::byte{'g'}, std::byte{'u'}, std::byte{'e'}, std::byte{'s'},
                             std::byte{'t'}};
    broker peer;
    std::mutex mutex;  // of the next two
    std::set<unsigned> missing;
    std::size_t duplicates = 0;
    unsigned produced = 0;
    client::container container{quiet()};
    client::connection connection = container.connect(url_at(broker_port()));
    client::sender to;
};

TEST_F(RabbitMq4Forwarder, LosesNothingAndNeedsNoRestart)
{
    ASSERT_TRUE(control("add_user service secret"));
    ASSERT_TRUE(control("set_permissions service '.*' '.*' '.*'"));
    for (auto const* const name : {"in", "out", "refused"}) declare(name);
    to = connection.open_sender(queue_address("in"));
    auto forwarded = collect("out");
    auto const refused = collect("refused");
    chaos_proxy proxy{broker_port()};
    forwarder service{"amqp://service:secret@" + real_rabbitmq::host_at(proxy.port())};

    unsigned rounds = 0;
    auto const end = std::chrono::steady_clock::now()
                     + std::chrono::seconds{std::stoi(variable("FORWARD_SECONDS", "0"))};
    do {
        for (auto const half_open : {false, true, false}) {
            produce(3s);
            half_open ? proxy.reset_clients(1s) : proxy.reset_all();
        }

        // The alarm finds a backlog, which the forwarder fetches after it has reconnected.
        proxy.set_shut(true);
        proxy.reset_all();
        produce(2s);
        ASSERT_TRUE(control("set_vm_memory_high_watermark 0"));
        proxy.set_shut(false);
        std::this_thread::sleep_for(5s);
        ASSERT_TRUE(control("set_vm_memory_high_watermark 0.6"));
        produce(3s);

        // Deleting a queue deletes its messages, so each is empty by then.
        if (!all_arrive())
            break;
        peer.admin().delete_queue("out");
        produce(2s);
        declare("out");
        forwarded = collect("out");
        produce(2s);
        if (!all_arrive())
            break;
        peer.admin().delete_queue("in");
        std::this_thread::sleep_for(1s);
        declare("in");
        to = connection.open_sender(queue_address("in"));
        ++rounds;
    } while (std::chrono::steady_clock::now() < end);

    produce(1s);
    EXPECT_TRUE(all_arrive());
    EXPECT_EQ(service.stop(), "");
    EXPECT_GE(service.connection().reconnects(), rounds);
    std::lock_guard const lock{mutex};
    std::cout << rounds << " rounds, " << service.connection().reconnects() << " reconnects, "
              << produced << " messages, " << missing.size() << " lost, " << duplicates
              << " duplicates\n";
}

}  // namespace
}  // namespace sluice::test::broker_model::forwarding

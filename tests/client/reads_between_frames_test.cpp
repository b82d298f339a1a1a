// While a long body is written to a line that never fills, the client keeps reading.
#include "net/plain_stream.hpp"
#include "support/client_rig.hpp"

#include <sluice/net/tcp.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <string>
#include <utility>

namespace sluice::test::reads_between_frames_test {
namespace {

struct line_record {
    bool waits_take_input = false;
    std::atomic<bool> discards{false};  ///< it takes every write whole, as a very fast line does
    std::atomic<std::size_t> written{0};
    std::atomic<std::size_t> unread_run_max{0};  ///< bytes written with a limit and without a read
};

class fast_line final : public net::plain_stream {
public:
    fast_line(std::unique_ptr<net::byte_stream> to, line_record& record)
        : to_{std::move(to)}, record_{record}
    {
    }
    boost::asio::any_io_executor get_executor() override { return to_->get_executor(); }
    std::size_t read_some(boost::asio::mutable_buffer into, net::error_code& ec) override
    {
        run_ = 0;
        return to_->read_some(into, ec);
    }
    std::size_t write_some(boost::asio::const_buffer from, net::error_code& ec) override
    {
        return record_.discards ? gather_write({&from, 1}, ec) : to_->write_some(from, ec);
    }
    std::size_t gather_write(std::span<boost::asio::const_buffer const> from,
                             net::error_code&) override
    {
        auto const size = boost::asio::buffer_size(from);
        run_ += is_limited_ ? size : 0;
        record_.unread_run_max = std::max<std::size_t>(record_.unread_run_max, run_);
        record_.written += size;
        return size;
    }
    void async_wait(net::readiness which, std::shared_ptr<net::stream_waiter> waiter) override
    {
        to_->async_wait(which, std::move(waiter));
    }
    void async_wait_for_input(std::shared_ptr<net::stream_waiter> waiter) override
    {
        async_wait(net::readiness::read, std::move(waiter));
    }
    bool waits_take_input() const noexcept override { return record_.waits_take_input; }
    bool limit_unsent(std::size_t most) noexcept override
    {
        is_limited_ = most != 0;
        return true;
    }
    void shutdown_write() noexcept override { to_->shutdown_write(); }
    void close() noexcept override { to_->close(); }
    std::string peer() const override { return to_->peer(); }

private:
    std::unique_ptr<net::byte_stream> to_;
    line_record& record_;
    std::size_t run_ = 0;
    bool is_limited_ = false;
};

/// Sends 20 MiB beside a second link. @returns line_record::unread_run_max
std::size_t longest_run_without_a_read(bool waits_take_input)
{
    constexpr std::size_t size = std::size_t{20} << 20;
    line_record record{.waits_take_input = waits_take_input};
    client::container server;
    auto const accept = [](client::link_request const& request) {
        auto wide = request.receiver_defaults();
        wide.max_message_size = 2 * size;
        request.accept_receiver(wide).on_message([](client::delivery const& d) { d.try_accept(); });
    };
    auto const listener = server.listen("127.0.0.1", 0, {}, {.on_link = accept});
    client::connection_options options;
    options.connector = [&record](auto&& on, auto&& host, auto port, auto&& done) {
        return net::connect_tcp(on, host, port, {}, [&record, done](net::connect_result r) {
            if (r.stream)
                r.stream = std::make_unique<fast_line>(std::move(r.stream), record);
            done(std::move(r));
        });
    };
    client::container container{{.log_threshold = client::log_level::off}};
    auto const connection = container.connect("amqp://" + listener.address(), options);
    auto const beside = connection.open_sender("q");
    auto const out = connection.open_sender("q");
    out.send("there is credit").or_throw();
    record.discards = true;
    out.send(std::string(size, 'x'), {.settled = true});
    EXPECT_GT(record.written, size / 2);
    record.discards = false;
    return record.unread_run_max;
}

TEST(LongBody, IsWrittenOneFrameAtATimeWithAReadAfterEach)
{
    auto const run = longest_run_without_a_read(false);
    EXPECT_GT(run, 0U);
    EXPECT_LT(run, 2 * client::connection_options{}.outgoing_frame_max);
}

TEST(LongBody, CausesNoReadBesideAWaitThatTakesBytes)
{
    EXPECT_GT(longest_run_without_a_read(true), std::size_t{10} << 20);
}

}  // namespace
}  // namespace sluice::test::reads_between_frames_test

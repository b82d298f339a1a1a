// TLS records that share a write: partial writes, the end with records pending, and idle memory.
#include "support/heap.hpp"
#include "support/seed.hpp"
#include "support/tls_rig.hpp"

#include <array>
#include <random>

namespace sluice::net::tls_records_test {
namespace {

using namespace test;
namespace asio = boost::asio;

class counting_stream final : public byte_stream {
public:
    counting_stream(std::unique_ptr<byte_stream> inner, int& writes)
        : inner_{std::move(inner)}, writes_{writes}
    {
    }
    asio::any_io_executor get_executor() override { return inner_->get_executor(); }
    std::size_t read_some(asio::mutable_buffer into, error_code& ec) override
    {
        return inner_->read_some(into, ec);
    }
    std::size_t write_some(asio::const_buffer from, error_code& ec) override
    {
        ++writes_;
        return inner_->write_some(from, ec);
    }
    void async_wait(readiness which, std::shared_ptr<stream_waiter> waiter) override
    {
        inner_->async_wait(which, std::move(waiter));
    }
    void shutdown_write() noexcept override { inner_->shutdown_write(); }
    void close() noexcept override { inner_->close(); }
    std::string peer() const override { return inner_->peer(); }

private:
    std::unique_ptr<byte_stream> inner_;
    int& writes_;
};

TEST(TlsRecords, FourFullOnesShareAWrite)
{
    int writes = 0;
    tls_rig r;
    r.client_handshake = start_tls_client(
        std::make_unique<counting_stream>(r.client_end(), writes), *make_tls_client(r.client),
        r.host, [&](connect_result result) { r.at_client = std::move(result); });
    r.start_server();
    r.run();
    ASSERT_TRUE(r.at_client.stream && r.at_server.stream);
    writes = 0;
    auto const text = pattern(std::size_t{256} * 1024);
    EXPECT_FALSE(write_all(r, *r.at_client.stream, text, [] {}));
    EXPECT_EQ(writes, 4);
    EXPECT_TRUE(patient_reader(r, *r.at_server.stream).all() == text);
}

TEST(TlsRecords, SurvivePartialWritesOfAnySize)
{
    constexpr std::array<std::size_t, 8> sizes{1,      700,    16'384, 16'385,
                                               40'000, 65'536, 65'624, 140'000};
    std::mt19937 random{test_seed()};
    auto const draw = [&](std::size_t from) { return sizes[from + random() % (8 - from)]; };
    shaken<tls_rig> r;
    std::string sent;
    std::string got;
    for (int i = 0; i < 60; ++i) {
        r.to_server->room = draw(1);
        r.to_server->piece = draw(1);
        auto const text = pattern(draw(0));
        sent += text;
        ASSERT_FALSE(write_all(r, r.c(), text, [&] { got += r.server_reader.all(); }));
    }
    // No further call is needed for bytes that were reported as written.
    EXPECT_TRUE(got + r.server_reader.all() == sent);
}

TEST(TlsRecords, ShortOnesThatOverfillABatchArriveInOrder)
{
    tls_rig r;
    bare_tls client{TLS_client_method(), r, false};
    SSL_CTX_set_tlsext_max_fragment_length(client.context(), TLSEXT_max_fragment_length_512);
    r.start_server();
    ASSERT_EQ(client.shake(), 1);
    r.run();
    ASSERT_TRUE(r.at_server.stream) << r.at_server.text;
    r.to_client->room = 50'000;
    auto const text = pattern(200'000);
    std::string got;
    auto const read = [&] {
        for (auto part = client.read(); !part.empty(); part = client.read()) {
            ASSERT_LE(part.size(), 512u);
            got += part;
        }
    };
    EXPECT_FALSE(write_all(r, *r.at_server.stream, text, read));
    read();
    EXPECT_TRUE(got == text);
}

TEST(TlsRecords, AWriteThatIsRetriedWithMoreBytesArrivesWhole)
{
    for (auto const size : {3'000U, 50'000U}) {
        shaken<tls_rig> r;
        r.to_server->room = 700;
        auto const text = pattern(size);
        error_code ec;
        ASSERT_EQ(r.c().write_some(asio::buffer(text, 2'000), ec), 0u);
        ASSERT_EQ(ec, asio::error::would_block);
        std::string got;
        ASSERT_FALSE(write_all(r, r.c(), text, [&] { got += r.server_reader.all(); }));
        EXPECT_TRUE(got + r.server_reader.all() == text);
    }
}

/// The client has gathered records of which the pipe has taken a part.
struct blocked_rig : shaken<tls_rig> {
    blocked_rig()
    {
        to_server->room = 20'000;
        error_code ec;
        EXPECT_EQ(c().write_some(asio::buffer(text), ec), 0u);
        EXPECT_EQ(ec, asio::error::would_block);
    }
    std::string const text = pattern(50'000);
};

TEST(TlsRecords, AnOrderlyEndFollowsThoseThatArePending)
{
    blocked_rig r;
    r.c().shutdown_write();
    EXPECT_TRUE(r.server_reader.all() == r.text);
    EXPECT_EQ(r.server_reader.end, asio::error::eof) << r.server_reader.end.message();
}

TEST(TlsRecords, PendingOnesAreNotReportedAsWrittenAfterACloseOrAFailure)
{
    for (auto const closes : {true, false}) {
        blocked_rig r;
        closes ? r.c().close() : r.to_server->end(r.io);
        for (int attempt = 0; attempt < 2; ++attempt) {
            error_code ec;
            EXPECT_EQ(r.c().write_some(asio::buffer(r.text), ec), 0u);
            EXPECT_EQ(ec, closes ? asio::error::operation_aborted : asio::error::broken_pipe);
        }
        EXPECT_TRUE(r.server_reader.all() == r.text.substr(0, 16'384));
        EXPECT_NE(r.server_reader.end, asio::error::eof) << "the peer sees a truncation";
    }
}

TEST(TlsRecords, LeaveNoMemoryWithAnIdleConnection)
{
    constexpr std::size_t connections = 20;
    auto const text = pattern(100'000);
    std::vector<std::unique_ptr<shaken<tls_rig>>> all;
    auto const write_and_rest = [&](shaken<tls_rig>& r, std::string_view what) {
        r.to_server->room = 30'000;
        ASSERT_FALSE(write_all(r, r.c(), what, [&] { std::ignore = r.server_reader.all(); }));
        std::ignore = r.server_reader.all();
        std::string{}.swap(r.to_server->all);
        std::string{}.swap(r.to_server->octets);
    };
    while (all.size() < connections)
        write_and_rest(*all.emplace_back(std::make_unique<shaken<tls_rig>>()), "x");
    auto const before = heap_in_use();
    for (auto const& r : all) write_and_rest(*r, text);
    EXPECT_LT(heap_in_use(), before + connections * 4'096);
}

}  // namespace
}  // namespace sluice::net::tls_records_test

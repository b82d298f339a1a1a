// How long a connection retries a host whose certificate, protocol or mechanisms do not suit it.
#include "client/driver/connection/dialer.hpp"

#include <gtest/gtest.h>

namespace sluice::test::unsuitable_host_test {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// A dialer in virtual time, which waits a second between attempts.
struct recovery {
    explicit recovery(std::size_t hosts = 1)
        : dialer{options, std::vector(hosts, *net::parse_url("amqps://127.0.0.1"))}
    {
        options.reconnect = {.initial_delay = 1s, .jitter = 0, .max_delay = 1s};
    }
    /// Fails each attempt with `code`. @returns false if it gives up within `time`
    bool outlasts(error code, milliseconds time)
    {
        auto const why = std::make_shared<client::failure const>(
            client::failure{make_error_code(code), {}, "text"});
        for (auto const end = now + time; now < end; now += dialer.retry())
            if (!dialer.decide(why, {}, now).next_delay)
                return false;
        return true;
    }
    void connect_and_lose()
    {
        dialer.on_established({}, now);
        now += 1h;
        EXPECT_TRUE(outlasts(error::connection_lost, 1ms));
    }

    client::connection_options options;
    client::detail::dialer dialer;
    milliseconds now{0};
};

TEST(UnsuitableHost, IsRetriedForTwoMinutesInEachOutage)
{
    for (auto const code :
         {error::tls_verify_failed, error::invalid_protocol_header, error::sasl_required,
          error::sasl_no_common_mechanism, error::sasl_unencrypted})
        for (std::size_t const hosts : {1U, 3U}) {
            recovery r{hosts};
            r.connect_and_lose();
            EXPECT_TRUE(r.outlasts(code, 119s));
            r.connect_and_lose();
            EXPECT_TRUE(r.outlasts(error::connect_failed, 10min));
            EXPECT_TRUE(r.outlasts(code, 119s));
            EXPECT_FALSE(r.outlasts(code, 5s));
        }
}

TEST(UnsuitableHost, GainsNoTimeFromOtherFailuresInBetween)
{
    recovery r;
    r.connect_and_lose();
    EXPECT_TRUE(r.outlasts(error::tls_verify_failed, 1min));
    EXPECT_TRUE(r.outlasts(error::connect_failed, 1min));
    EXPECT_FALSE(r.outlasts(error::tls_verify_failed, 1ms));
}

TEST(UnsuitableHost, IsGivenUpSoonerIfTheOptionsSaySo)
{
    recovery r;
    r.options.reconnect->give_up_after = 10s;
    r.connect_and_lose();
    EXPECT_TRUE(r.outlasts(error::tls_verify_failed, 8s));
    EXPECT_FALSE(r.outlasts(error::tls_verify_failed, 3s));
}

TEST(UnsuitableHost, EndsTheFirstConnectAtOnce)
{
    recovery r;
    r.options.reconnect->retry_first_connect = true;
    EXPECT_FALSE(r.outlasts(error::tls_verify_failed, 1ms));
}

TEST(UnsuitableHost, DoesNotIncludeAFailedProofOrARefusedPassword)
{
    for (auto const code : {error::sasl_server_not_proven, error::sasl_auth_failed}) {
        recovery r;
        r.connect_and_lose();
        EXPECT_FALSE(r.outlasts(code, 1ms));
    }
}

}  // namespace
}  // namespace sluice::test::unsuitable_host_test

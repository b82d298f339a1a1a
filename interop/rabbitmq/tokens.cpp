// OAuth 2.0 tokens that expire while the connection is open.
#include "single_node.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <fstream>

namespace sluice::test::real_rabbitmq::tokens {
namespace {

std::string base64url(std::string const& data)
{
    std::vector<unsigned char> out(data.size() * 2 + 4);
    auto const size =
        EVP_EncodeBlock(out.data(), reinterpret_cast<unsigned char const*>(data.data()),
                        static_cast<int>(data.size()));
    std::string text{out.begin(), out.begin() + size};
    std::erase(text, '=');
    std::ranges::replace(text, '+', '-');
    std::ranges::replace(text, '/', '_');
    return text;
}

/// A JWT signed with the test broker's key. Its expiry is rounded up to a second.
std::string jwt(std::chrono::seconds lifetime)
{
    std::string key;
    std::ifstream{variable("BROKER_DIR") + "/key"} >> key;
    auto const expiry = std::chrono::ceil<std::chrono::seconds>(
        std::chrono::system_clock::now().time_since_epoch() + lifetime);
    auto const text =
        base64url(R"({"alg":"HS256","kid":"k"})") + '.'
        + base64url(R"({"sub":"interop","aud":"rabbitmq","exp":)" + std::to_string(expiry.count())
                    + R"(,"scope":["rabbitmq.write:*/*","rabbitmq.read:*/*"]})");
    std::array<unsigned char, 32> signature{};
    HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
         reinterpret_cast<unsigned char const*>(text.data()), text.size(), signature.data(),
         nullptr);
    return text + '.' + base64url({signature.begin(), signature.end()});
}

/// Sends a message and receives it. Copies of earlier ones, caused by a reconnect, are skipped.
void round_trip(client::sender const& to, client::receiver const& from, std::string const& text)
{
    to.send(text).or_throw();
    for (std::string got; got != text;) {
        auto const d = from.receive(60s);
        d.try_accept();
        got = d.message().body_text().value_or("");
    }
}

TEST_F(RabbitMqNode, FiveSecondTokensKeepAConnectionOpenAcrossAReconnect)
{
    std::chrono::seconds const half{std::stoi(variable("TOKEN_SECONDS", "16")) / 2};
    auto const address = declare(queue_type::classic);
    auto options = recovering();
    options.token = [] { return jwt(5s); };
    fragile = container.connect("amqp://" + host_at(proxy.port()), options);
    rabbitmq::token_renewal const renewal{fragile,
                                          [] { return rabbitmq::access_token{jwt(5s), 5s}; }};
    auto const to = fragile.open_sender(address);
    auto const from = fragile.open_receiver(address);
    int sent = 0;
    auto const work = [&] {
        for (auto const end = clock::now() + half; clock::now() < end;
             std::this_thread::sleep_for(200ms))
            round_trip(to, from, std::to_string(++sent));
    };
    work();
    cut([] { std::this_thread::sleep_for(7s); });  // Every token so far expires.
    work();
    EXPECT_EQ(fragile.reconnects(), 1u);
    EXPECT_GE(renewal.renewals(), 4u);
    std::cout << renewal.renewals() << " renewals, " << sent << " messages\n";
}

TEST_F(RabbitMqNode, AnExpiredPasswordIsFollowedByAnAttemptWithTheNewOne)
{
    auto const address = declare(queue_type::classic);
    auto options = recovering();
    options.user = "interop";
    options.password = jwt(5s);
    fragile = container.connect("amqp://" + host_at(broker_port()), options);
    fragile.set_credentials("interop", jwt(600s));
    ASSERT_TRUE(eventually([&] { return fragile.reconnects() == 1; }));
    round_trip(fragile.open_sender(address), fragile.open_receiver(address), "x");
}

TEST_F(RabbitMqNode, AnExpiredTokenIsRetriedUntilItIsReplaced)
{
    auto options = recovering();
    options.token = [old = jwt(5s), calls = 0]() mutable { return ++calls < 3 ? old : jwt(600s); };
    fragile = container.connect("amqp://" + host_at(broker_port()), options);
    ASSERT_TRUE(eventually([&] { return fragile.reconnects() > 0 || fragile.error(); }));
    auto const address = declare(queue_type::classic);
    round_trip(fragile.open_sender(address), fragile.open_receiver(address), "x");
}

TEST_F(RabbitMqNode, AnInvalidTokenClosesTheConnectionAndIsNotShown)
{
    auto const open =
        container.connect("amqp://" + host_at(broker_port()), {.token = [] { return jwt(600s); }});
    auto const forged = jwt(600s) + "AAAA";
    // The close may overtake the reply.
    auto text = failure_of([&] { rabbitmq::management::open(open).set_token(forged); });
    ASSERT_TRUE(eventually([&] { return open.error() != nullptr; }));
    text += open.error()->text;
    EXPECT_THAT(text, HasSubstr("unauthorized-access"));
    EXPECT_THAT(text, testing::Not(HasSubstr(forged.substr(40, 20))));
}

}  // namespace
}  // namespace sluice::test::real_rabbitmq::tokens

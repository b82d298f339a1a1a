// Reconnects and logins over TLS: a failure of one host or one moment does not end a recovery.
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/recorded_log.hpp"
#include "support/recovery_rig.hpp"
#include "support/relay.hpp"

#include <gmock/gmock.h>
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <future>

namespace sluice::test::tls_failover_test {
namespace {

using testing::Contains;
using testing::HasSubstr;
using testing::Not;

client::listener listen_with(client::container& server, authority const& ca)
{
    client::listener_options o;
    auto const own = ca.issue();
    o.tls = {.cert_file = own.certificate, .key_file = own.key};
    return server.listen("127.0.0.1", 0, o);
}

std::string at(std::uint16_t port) { return "127.0.0.1:" + std::to_string(port); }

client::connection_options trusting(authority const& ca)
{
    auto o = recovering();
    o.tls.ca_file = ca.pem();
    return o;
}

TEST(TlsFailover, AnUntrustedHostIsSkipped)
{
    authority const ca;
    client::container impostor{"impostor"};
    client::container standby{"standby"};
    auto const first = listen_with(impostor, authority{"Other CA"});
    auto const second = listen_with(standby, ca);
    auto options = trusting(ca);
    options.reconnect->urls = {at(second.port())};
    client::container container;
    EXPECT_EQ(container.connect("amqps://" + at(first.port()), options).remote().container_id,
              "standby");
}

TEST(TlsFailover, AnAlertLeadsToTheNextHost)
{
    authority const ca;
    scripted_peer broken;
    client::container standby;
    auto const second = listen_with(standby, ca);
    auto options = trusting(ca);
    options.reconnect->urls = {at(second.port())};
    client::container container;
    auto call =
        in_background([&] { return container.connect("amqps://" + at(broken.port()), options); });
    broken.accept();
    broken.send_octets(octets({"\x15\x03\x03\x00\x02\x02\x50", 7}));  // internal_error
    EXPECT_FALSE(get(call).code);
}

TEST(TlsFailover, AnHttpErrorLeadsToTheNextHost)
{
    for (std::string const status : {"404 Not Found", "307 Temporary Redirect"}) {
        scripted_peer gateway;
        client::container standby;
        client::listener_options websocket;
        websocket.websocket = true;
        auto const second = standby.listen("127.0.0.1", 0, websocket);
        auto options = recovering();
        options.reconnect->urls = {at(second.port())};
        client::container container;
        auto call =
            in_background([&] { return container.connect("ws://" + at(gateway.port()), options); });
        gateway.accept();
        gateway.send_octets(octets("HTTP/1.1 " + status + "\r\nContent-Length: 0\r\n\r\n"));
        EXPECT_FALSE(get(call).code) << status;
    }
}

/// A host that requires client certificates, and records their names.
class mutual_host {
public:
    explicit mutual_host(authority const& ca)
    {
        auto const own = ca.issue();
        client::listener_options o;
        o.tls = {.cert_file = own.certificate, .key_file = own.key, .client_ca_file = ca.pem()};
        o.users = std::make_shared<net::sasl_users const>(
            *net::sasl_users::parse("before\nafter\n", "users"));
        listener = server_.listen("127.0.0.1", 0, o, {.on_connection = [this](auto const& asked) {
                                      std::lock_guard const lock{mutex_};
                                      user_ = asked.user();
                                      accepted_ = asked.accept();
                                  }});
    }
    std::string url() const { return "amqps://" + at(listener.port()); }
    std::string user()
    {
        std::lock_guard const lock{mutex_};
        return user_;
    }
    /// Closes the connection, and waits until the client has opened the next one.
    void interrupt(
        client::connection const& connection, std::function<void()> const& meanwhile = [] {})
    {
        auto const changes = connection.state_changes();
        std::unique_lock lock{mutex_};
        auto const old = accepted_;
        lock.unlock();
        old.close();
        EXPECT_EQ(changes.next(milliseconds{10'000}).value().state,
                  client::connection_state::recovering);
        meanwhile();
        EXPECT_EQ(changes.next(milliseconds{10'000}).value().state, client::connection_state::open);
    }

    client::listener listener;

private:
    std::mutex mutex_;
    std::string user_;
    client::connection accepted_;
    client::container server_;
};

TEST(TlsFailover, UsesTheLastGoodFilesUntilARenewalIsComplete)
{
    authority const ca;
    auto const before = ca.issue({.common_name = "before"});
    auto const after = ca.issue({.common_name = "after"});
    mutual_host host{ca};
    auto const file = testing::TempDir() + "sluice-renewed-" + std::to_string(host.listener.port());
    std::ofstream{file} << before.certificate << before.key;
    auto options = trusting(ca);
    options.tls.cert_file = file;
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    auto const connection = container.connect(host.url(), options);
    std::ofstream{file} << after.certificate << before.key;
    host.interrupt(connection);
    EXPECT_EQ(host.user(), "before");
    EXPECT_NE(log.wait_for("as they were last loaded"), "");
    std::ofstream{file} << after.certificate << after.key;
    host.interrupt(connection);
    EXPECT_EQ(host.user(), "after");
    std::filesystem::remove(file);
}

#ifndef _WIN32
TEST(TlsFailover, ReadsAKeyFromAPipeOnceAndStillLoadsARenewedCaFile)
{
    authority const ca;
    authority const next{"Next CA"};
    auto const own = ca.issue({.common_name = "before"});
    mutual_host host{ca};
    std::array<int, 2> ends{};
    ASSERT_EQ(::pipe(ends.data()), 0);
    ASSERT_EQ(::write(ends[1], own.key.data(), own.key.size()), std::ssize(own.key));
    ::close(ends[1]);
    auto const file = testing::TempDir() + "sluice-ca-" + std::to_string(host.listener.port());
    std::ofstream{file} << ca.pem();
    auto options = recovering();
    options.tls = {.ca_file = file,
                   .cert_file = own.certificate,
                   .key_file = "/dev/fd/" + std::to_string(ends[0])};
    client::container container;
    auto const connection = container.connect(host.url(), options);
    ::close(ends[0]);
    auto const renewed = next.issue();
    ASSERT_FALSE(host.listener.reload_tls(
        {.cert_file = renewed.certificate, .key_file = renewed.key, .client_ca_file = ca.pem()}));
    std::ofstream{file} << next.pem();
    host.interrupt(connection);
    std::filesystem::remove(file);
}

TEST(TlsFailover, ReadsANamedPipeAgainOnlyIfItHasAWriter)
{
    authority const ca;
    authority const next{"Next CA"};
    auto const own = ca.issue({.common_name = "before"});
    mutual_host host{ca};
    auto const pipe = testing::TempDir() + "sluice-pipe-" + std::to_string(host.listener.port());
    ASSERT_EQ(::mkfifo(pipe.c_str(), 0600), 0);
    auto const serve = [&](authority const& trusted) {
        return std::async(std::launch::async, [&] { std::ofstream{pipe} << trusted.pem(); });
    };
    auto options = recovering();
    options.tls = {.ca_file = pipe, .cert_file = own.certificate, .key_file = own.key};
    client::container container{client::container_options{.log = [](auto, auto) {}}};
    auto const first = serve(ca);
    auto const connection = container.connect(host.url(), options);
    host.interrupt(connection);

    auto const renewed = next.issue();
    EXPECT_FALSE(host.listener.reload_tls(
        {.cert_file = renewed.certificate, .key_file = renewed.key, .client_ca_file = ca.pem()}));
    auto const second = serve(next);
    host.interrupt(connection);
    std::fstream const frees_the_writer{pipe};
    second.wait();
    std::filesystem::remove(pipe);
}
#endif

TEST(TlsFailover, OutlastsAnUntrustedCertificateOnceItHasWorked)
{
    authority const ca;
    auto const own = ca.issue({.common_name = "before"});
    mutual_host host{ca};
    auto const show = [&](identity const& shown) {
        EXPECT_FALSE(host.listener.reload_tls(
            {.cert_file = shown.certificate, .key_file = shown.key, .client_ca_file = ca.pem()}));
    };
    auto options = trusting(ca);
    options.tls.cert_file = own.certificate + own.key;
    recorded_log log;
    client::container container{client::container_options{.log = log.sink()}};
    auto const connection = container.connect(host.url(), options);
    show(authority{"Default of a proxy"}.issue());
    EXPECT_EQ(get(in_background([&] { return container.connect(host.url(), options); })).code,
              error::tls_verify_failed);
    host.interrupt(connection, [&] {
        EXPECT_NE(log.wait_for("Default of a proxy").find("retrying in"), std::string::npos);
        show(ca.issue());
    });
}

/// A context that has the certificate and key of `who`.
std::shared_ptr<SSL_CTX> context_of(identity const& who)
{
    std::shared_ptr<SSL_CTX> out{SSL_CTX_new(TLS_method()), SSL_CTX_free};
    auto const pem = who.certificate + who.key;
    std::unique_ptr<BIO, decltype(&BIO_free)> const in{
        BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free};
    certificates_detail::certificate_ptr const certificate{
        PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)};
    certificates_detail::key_ptr const key{
        PEM_read_bio_PrivateKey(in.get(), nullptr, nullptr, nullptr)};
    EXPECT_EQ(SSL_CTX_use_cert_and_key(out.get(), certificate.get(), key.get(), nullptr, 1), 1);
    return out;
}

TEST(TlsLogin, UsesTheCertificateOfAContext)
{
    authority const ca;
    mutual_host host{ca};
    client::connection_options options;
    options.tls = {.verify = false, .context = context_of(ca.issue({.common_name = "after"}))};
    client::container{}.connect(host.url(), options);
    EXPECT_EQ(host.user(), "after");
}

TEST(TlsLogin, WarnsOnceOfAPasswordThatIsNotSent)
{
    authority const ca;
    auto const own = ca.issue({.common_name = "before"});
    mutual_host host{ca};
    auto options = trusting(ca);
    options.tls.cert_file = own.certificate + own.key;
    options.password = "hunter2";
    recorded_log log;
    {
        client::container container{client::container_options{.log = log.sink()}};
        host.interrupt(container.connect(host.url(), options));
    }
    EXPECT_THAT(log.lines(), Contains(HasSubstr("password is not sent")).Times(1));
    EXPECT_THAT(log.lines(), Not(Contains(HasSubstr("hunter2"))));
}

/// Refuses a name with an underscore in SNI, as Java does.
int refuse_underscore(SSL* ssl, int* alert, void*)
{
    auto const* const name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
    *alert = SSL_AD_ILLEGAL_PARAMETER;
    return name && std::strchr(name, '_') ? SSL_TLSEXT_ERR_ALERT_FATAL : SSL_TLSEXT_ERR_OK;
}

/// Accepts only a client that sends a name, as a proxy does that routes by it.
int require_name(SSL* ssl, int*, void*)
{
    return SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) ? SSL_TLSEXT_ERR_OK
                                                              : SSL_TLSEXT_ERR_ALERT_FATAL;
}

TEST(TlsServerName, ThatIsNoHostNameIsSentIfItMayBeAndIsAlwaysVerified)
{
    authority const ca;
    for (auto* const rule : {refuse_underscore, require_name}) {
        auto const context = context_of(ca.issue({.names = "DNS:my_broker"}));
        SSL_CTX_callback_ctrl(context.get(), SSL_CTRL_SET_TLSEXT_SERVERNAME_CB,
                              reinterpret_cast<void (*)()>(rule));
        client::listener_options o;
        o.tls.emplace().context = context;
        client::container server;
        auto const listener = server.listen("127.0.0.1", 0, o);
        client::container container;
        auto const connect = [&](std::string const& name) {
            auto options = trusting(ca);
            options.tls.server_name = name;
            return get(in_background(
                [&] { return container.connect("amqps://" + at(listener.port()), options); }));
        };
        EXPECT_EQ(connect("my_broker").what, "");
        EXPECT_THAT(connect("other_broker").what, HasSubstr("is not for 'other_broker'"));
    }
}

struct handshakes {
    std::atomic<int> named{0};
    std::atomic<int> nameless{0};
};

/// Refuses the second handshake with a name, as a proxy does while that back end restarts.
int refuse_second(SSL* ssl, int*, void* seen)
{
    auto& counted = *static_cast<handshakes*>(seen);
    auto const has_name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) != nullptr;
    auto const number = ++(has_name ? counted.named : counted.nameless);
    return has_name && number == 2 ? SSL_TLSEXT_ERR_ALERT_FATAL : SSL_TLSEXT_ERR_OK;
}

TEST(TlsServerName, ThatAHostHasAcceptedIsNeverLeftOut)
{
    authority const ca;
    handshakes seen;
    auto const context = context_of(ca.issue({.names = "DNS:my_broker"}));
    SSL_CTX_callback_ctrl(context.get(), SSL_CTRL_SET_TLSEXT_SERVERNAME_CB,
                          reinterpret_cast<void (*)()>(refuse_second));
    SSL_CTX_set_tlsext_servername_arg(context.get(), &seen);
    client::listener_options o;
    o.tls.emplace().context = context;
    client::container server;
    auto const listener = server.listen("127.0.0.1", 0, o);
    relay line{{.port = listener.port()}};
    auto options = trusting(ca);
    options.tls.server_name = "my_broker";
    options.reconnect.emplace();
    client::container container;
    auto const connection = container.connect("amqps://" + at(line.port()), options);
    line.reset_all();
    ASSERT_TRUE(eventually([&] { return connection.reconnects() == 1; }));
    EXPECT_EQ(seen.named, 3);
    EXPECT_EQ(seen.nameless, 0);
}

}  // namespace
}  // namespace sluice::test::tls_failover_test

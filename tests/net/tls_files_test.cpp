// Certificate files as the openssl command writes them, revocation, and the system's settings.
#include "net/tls_detail.hpp"
#include "support/tls_rig.hpp"

#include <gmock/gmock.h>
#include <openssl/conf.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>

// NOLINTBEGIN(concurrency-mt-unsafe): these tests have one thread
namespace sluice::net::tls_files_test {
namespace {

using namespace test;
using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

std::string replaced(std::string text, std::string const& from, std::string const& to)
{
    for (auto at = text.find(from); at != text.npos; at = text.find(from, at + to.size()))
        text.replace(at, from.size(), to);
    return text;
}

std::string setup_error(tls_server_options const& options)
{
    std::string fault;
    EXPECT_FALSE(make_tls_server(options, &fault));
    return fault;
}

/// "ok", or the error of the side that rejected the other.
std::string handshake(tls_client_options const& client, tls_server_options const& server)
{
    tls_rig rig;
    rig.client = client;
    rig.server = server;
    rig.shake();
    if (rig.at_client.stream && rig.at_server.stream) {
        EXPECT_EQ(rig.at_server.stream->security().peer_subject.empty(), client.cert_file.empty());
        return "ok";
    }
    rig.at_client.stream.reset();
    rig.run();
    return rig.at_client.code ? rig.at_client.text : rig.at_server.text;
}

/// Works in a scratch directory with the chain root.pem, middle.pem, leaf.pem and their keys.
class tls_files : public testing::Test {
protected:
    void SetUp() override
    {
        ASSERT_NE(::mkdtemp(directory_.data()), nullptr);
        std::filesystem::current_path(directory_);
        if (std::system("command -v openssl >/dev/null") != 0)
            GTEST_SKIP() << "needs the openssl command";
        issue("root", "");
        issue("middle", "root");
        issue("leaf", "middle");
        write("chain.pem", read("leaf.pem") + read("middle.pem"));
    }
    void TearDown() override
    {
        std::filesystem::current_path(previous_);
        std::filesystem::remove_all(directory_);
    }

    static std::string read(std::string const& name)
    {
        std::ostringstream out;
        out << std::ifstream{name}.rdbuf();
        return out.str();
    }
    static std::string write(std::string const& name, std::string const& content)
    {
        std::ofstream{name} << content;
        return name;
    }
    static void openssl(std::string const& arguments)
    {
        ASSERT_EQ(std::system(("openssl " + arguments + " >log 2>&1").c_str()), 0) << read("log");
    }
    static void issue(std::string const& name, std::string const& ca)
    {
        openssl("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext "
                "subjectAltName=DNS:localhost -subj /CN="
                + name + " -keyout " + name + ".key -out " + name + ".pem"
                + (ca.empty() ? "" : " -CA " + ca + ".pem -CAkey " + ca + ".key"));
    }
    static std::string crl(std::string const& ca, std::string const& revoked,
                           std::string const& dates = "-crldays 1")
    {
        write("index", "");
        write("ca.cnf", "[ca]\ndefault_ca=ca\ndatabase=index\ndefault_md=sha256\n");
        auto const command = "ca -config ca.cnf -cert " + ca + ".pem -keyfile " + ca + ".key ";
        if (!revoked.empty())
            openssl(command + "-revoke " + revoked + ".pem");
        openssl(command + "-gencrl -out crl.pem " + dates);
        return read("crl.pem");
    }
    /// Mutual TLS with the same files on both sides.
    static std::string mutual(std::string const& ca, std::string const& certificate = "chain.pem",
                              std::string const& key = "leaf.key", std::string const& password = "")
    {
        return handshake(
            {.ca_file = ca, .cert_file = certificate, .key_file = key, .key_password = password},
            {.cert_file = certificate,
             .key_file = key,
             .key_password = password,
             .client_ca_file = ca});
    }
    static std::string with_client_ca(std::string const& ca)
    {
        return handshake({.ca_file = "root.pem", .cert_file = "chain.pem", .key_file = "leaf.key"},
                         {.cert_file = "chain.pem", .key_file = "leaf.key", .client_ca_file = ca});
    }

private:
    std::filesystem::path previous_ = std::filesystem::current_path();
    std::string directory_ = testing::TempDir() + "sluice-tls-XXXXXX";
};
using TlsFiles = tls_files;

TEST_F(TlsFiles, TrustsARehashedDirectoryAndAppliesItsRevocationLists)
{
    std::filesystem::create_directory("cas");
    write("cas/root.pem", read("root.pem"));
    write("cas/middle.pem", read("middle.pem"));
    EXPECT_THAT(
        setup_error({.cert_file = "chain.pem", .key_file = "leaf.key", .client_ca_file = "cas"}),
        HasSubstr("run `openssl rehash`"));
    openssl("rehash cas");
    std::filesystem::create_symlink("removed.pem", "cas/0123abcd.0");
    EXPECT_EQ(mutual("cas"), "ok");
    write("cas/middle.crl", crl("middle", "leaf"));
    openssl("rehash cas");
    EXPECT_THAT(mutual("cas/"), HasSubstr("revoked"));
}

TEST_F(TlsFiles, ReadsDerAndPkcs7)
{
    openssl("x509 -in middle.pem -outform der -out middle.der");
    openssl("x509 -in leaf.pem -outform der -out leaf.der");
    openssl("ec -in leaf.key -outform der -out key.der");
    openssl("pkcs8 -topk8 -in leaf.key -outform der -passout pass:hush -out locked.der");
    EXPECT_EQ(mutual("middle.der", "leaf.der", "key.der"), "ok");
    EXPECT_EQ(mutual(read("middle.der"), read("leaf.der"), read("key.der")), "ok");
    EXPECT_EQ(mutual("middle.der", "leaf.der", "locked.der", "hush"), "ok");
    EXPECT_THAT(setup_error({.cert_file = "leaf.der", .key_file = "locked.der"}),
                HasSubstr("no password"));
    openssl("crl2pkcs7 -nocrl -certfile root.pem -out root.p7b");
    openssl("crl2pkcs7 -nocrl -certfile middle.pem -certfile leaf.pem -outform der -out chain.p7b");
    EXPECT_EQ(mutual("root.p7b", "chain.p7b"), "ok");
}

TEST_F(TlsFiles, ReadsPkcs12WithItsChain)
{
    openssl("pkcs12 -export -in chain.pem -inkey leaf.key -passout pass:hush -out id.p12");
    openssl("pkcs12 -export -nokeys -in root.pem -passout pass:hush -out locked.p12");
    openssl("pkcs12 -export -nokeys -in root.pem -passout pass: -out open.p12");
    EXPECT_EQ(mutual("locked.p12", "id.p12", "", "hush"), "ok");
    EXPECT_EQ(mutual("open.p12", "chain.pem", "id.p12", "hush"), "ok");
    EXPECT_THAT(
        setup_error({.cert_file = "id.p12", .key_password = "s3cret"}),
        AllOf(HasSubstr("PKCS#12"), HasSubstr("password is wrong"), Not(HasSubstr("s3cret"))));
}

TEST_F(TlsFiles, UnsupportedKeystoresComeWithAConversionCommand)
{
    openssl("pkcs12 -export -legacy -in leaf.pem -inkey leaf.key -passout pass:hush -out old.p12");
    EXPECT_THAT(setup_error({.cert_file = "old.p12", .key_password = "hush"}),
                HasSubstr("openssl pkcs12 -legacy"));
    EXPECT_THAT(setup_error({.cert_file = write("a.jks", "\xfe\xed\xfe\xed")}),
                HasSubstr("keytool"));
}

TEST_F(TlsFiles, ReadsPemHoweverItWasPasted)
{
    auto const all = read("chain.pem") + read("leaf.key");
    for (auto const& text :
         {"\n" + all, "Bag Attributes\n    localKeyID: 01\n" + all, "\xef\xbb\xbf" + all,
          replaced(all, "\n", "\r\n"), replaced(all, "\n", "\n\n    "), replaced(all, "\n", " "),
          replaced(all, "\n", ""), '"' + replaced(all, "\n", "\\n") + '"'}) {
        EXPECT_EQ(mutual("root.pem", text, ""), "ok") << text;
        EXPECT_EQ(mutual("root.pem", write("all.pem", text), ""), "ok") << text;
    }
    std::string utf16 = "\xff\xfe";
    for (auto const c : all) utf16 += {c, '\0'};
    EXPECT_EQ(mutual("root.pem", write("all.pem", utf16), ""), "ok");
    openssl("ec -in leaf.key -aes128 -passout pass:hush -out traditional.key");
    EXPECT_EQ(mutual("root.pem", "chain.pem", "traditional.key", "hush"), "ok");
}

TEST_F(TlsFiles, ACommentedOutCaIsNotTrusted)
{
    auto const root = read("root.pem");
    for (auto const& text : {root, replaced(root, "\n", "\n# ")})
        EXPECT_THAT(mutual(authority{}.pem() + "# " + text), HasSubstr("not trusted"));
}

TEST_F(TlsFiles, ATruncatedChainIsRefusedWhereverItIsCut)
{
    auto const leaf = read("leaf.pem");
    auto const middle = read("middle.pem");
    for (std::size_t size = 1; size + 1 < middle.size(); size += size < 30 ? 1 : 17)
        EXPECT_THAT(
            setup_error({.cert_file = leaf + middle.substr(0, size), .key_file = "leaf.key"}),
            HasSubstr("a broken certificate"))
            << size;
    for (auto const& rest : {middle.substr(0, 200) + "\n" + read("root.pem"), middle.substr(1)})
        EXPECT_THAT(setup_error({.cert_file = leaf + rest, .key_file = "leaf.key"}),
                    HasSubstr("a broken certificate"));
}

TEST_F(TlsFiles, NoErrorRepeatsAKey)
{
    auto const key = read("leaf.key");
    auto const body = key.substr(28, key.find("-----END") - 28);
    for (auto const& text :
         {"\n" + key.substr(0, 150), key.substr(1), body, replaced(body, "\n", ""), "KEY=" + key}) {
        auto const hidden = Not(HasSubstr(body.substr(70, 12)));
        EXPECT_THAT(setup_error({.cert_file = text}), hidden);
        EXPECT_THAT(setup_error({.cert_file = "leaf.pem", .key_file = text}), hidden);
        EXPECT_THAT(
            setup_error({.cert_file = "leaf.pem", .key_file = "leaf.key", .client_ca_file = text}),
            hidden);
    }
}

TEST_F(TlsFiles, RevokedCertificatesAreRefusedByClientAndServer)
{
    auto const root = read("root.pem");
    auto const middle = read("middle.pem");
    auto const leaf_revoked = crl("middle", "leaf");
    auto const middle_revoked = crl("root", "middle");
    for (auto const& ca : {root + leaf_revoked, middle + leaf_revoked, root + middle_revoked,
                           root + middle + middle_revoked}) {
        EXPECT_THAT(mutual(ca), HasSubstr("was revoked"));
        EXPECT_THAT(with_client_ca(ca), HasSubstr("was revoked"));
    }
    EXPECT_THAT(with_client_ca(middle + middle_revoked), HasSubstr("cannot be verified"));
    EXPECT_THAT(
        with_client_ca(
            root
            + crl("middle", "", "-crl_lastupdate 200101000000Z -crl_nextupdate 200102000000Z")),
        HasSubstr("has expired"));
    EXPECT_THAT(
        setup_error({.cert_file = read("chain.pem") + leaf_revoked, .key_file = "leaf.key"}),
        HasSubstr("move it to the CA file"));
}

TEST_F(TlsFiles, RevocationListsLeaveOtherCertificatesValid)
{
    issue("other", "middle");
    auto const list = crl("middle", "other");
    EXPECT_EQ(mutual(read("root.pem") + list), "ok");
    EXPECT_EQ(mutual(read("middle.pem") + list), "ok");
    EXPECT_EQ(mutual(read("root.pem") + read("middle.pem") + crl("root", "")), "ok");
}

TEST_F(TlsFiles, ACaFileIsDecodedOnceForEachContent)
{
    auto const client = [](std::string const& ca) {
        return make_tls_client({.ca_file = ca}, nullptr).value();
    };
    auto const store = [](auto const& context) { return SSL_CTX_get_cert_store(context->raw()); };
    auto const first = client("root.pem");
    EXPECT_EQ(store(client("root.pem")), store(first));
    EXPECT_NE(store(client("middle.pem")), store(first));
    EXPECT_EQ(store(client(read("root.pem"))), store(first));
    for (std::size_t n = 1; n <= 16; ++n) client(read("root.pem") + std::string(n, '\n'));
    EXPECT_NE(store(client("root.pem")), store(first)) << "only 16 are kept";
}

TEST_F(TlsFiles, ARewrittenCaFileCountsEvenWithTheSameSizeAndTime)
{
    auto const time = std::filesystem::last_write_time("root.pem");
    auto const with_ca = [&](std::string content) {
        content.resize(8192, '\n');
        std::filesystem::last_write_time(write("ca.pem", content), time);
        return handshake({.ca_file = "ca.pem"}, {.cert_file = "chain.pem", .key_file = "leaf.key"});
    };
    EXPECT_EQ(with_ca(read("root.pem")), "ok");
    EXPECT_THAT(with_ca(authority{}.pem()), HasSubstr("not trusted"));
    EXPECT_THAT(with_ca(read("root.pem") + crl("root", "middle")), HasSubstr("was revoked"));
    EXPECT_EQ(with_ca(read("root.pem")), "ok");
    std::filesystem::remove("ca.pem");
    EXPECT_FALSE(make_tls_client({.ca_file = "ca.pem"}, nullptr));
}

TEST_F(TlsFiles, AnEncryptedCaFileNeedsItsPasswordEachTime)
{
    openssl("pkcs12 -export -nokeys -in root.pem -passout pass:hush -out ca.p12");
    EXPECT_TRUE(make_tls_client({.ca_file = "ca.p12", .key_password = "hush"}, nullptr));
    EXPECT_FALSE(make_tls_client({.ca_file = "ca.p12", .key_password = "loud"}, nullptr));
}

TEST_F(TlsFiles, ChangesToTheSystemBundleApplyWithoutARestart)
{
    auto const* const value = std::getenv("SSL_CERT_FILE");
    auto const before = value ? std::optional<std::string>{value} : std::nullopt;
    ::setenv("SSL_CERT_FILE", "bundle.pem", 1);
    auto const with_bundle = [](std::string const& content) {
        write("bundle.pem", content);
        return handshake({}, {.cert_file = "chain.pem", .key_file = "leaf.key"});
    };
    auto const other = authority{}.pem();
    EXPECT_THAT(with_bundle(other), HasSubstr("not trusted"));
    EXPECT_EQ(with_bundle(other + read("root.pem")), "ok");
    EXPECT_THAT(with_bundle(other), HasSubstr("not trusted"));
    EXPECT_THAT(with_bundle(read("root.pem") + crl("root", "middle")), HasSubstr("was revoked"));
    if (before)
        ::setenv("SSL_CERT_FILE", before->c_str(), 1);
    else
        ::unsetenv("SSL_CERT_FILE");
}

TEST_F(TlsFiles, TheSystemConfigurationIsNeverWeakened)
{
    auto const connects_to_old_server = [](std::string const& setting) {
        tls_rig rig;
        bare_tls server{TLS_server_method(), rig, true};
        server.use(rig.ca.issue());
        SSL_CTX_set_max_proto_version(server.context(), TLS1_2_VERSION);
        SSL_CTX_set_cipher_list(server.context(), "ECDHE-ECDSA-AES128-SHA");
        write("system.cnf",
              "openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\n" + setting + "\n");
        EXPECT_EQ(CONF_modules_load_file("system.cnf", nullptr, 0), 1);
        rig.start_client();
        CONF_modules_finish();
        server.shake();
        return rig.at_client.stream != nullptr;
    };
    EXPECT_TRUE(connects_to_old_server("MinProtocol=TLSv1.2"));
    EXPECT_FALSE(connects_to_old_server("MinProtocol=TLSv1.3"));
    EXPECT_FALSE(connects_to_old_server("CipherString=ECDHE+AESGCM"));
    EXPECT_FALSE(connects_to_old_server("CipherString=kRSA"));
}

}  // namespace
}  // namespace sluice::net::tls_files_test
// NOLINTEND(concurrency-mt-unsafe)

// The auditor on frame logs. The fuzzer's corpus has one conversation in each format: the server
// rejects a message and detaches its producer, and a consumer holds three unsettled messages.
#include "support/heap.hpp"
#include "support/recorded_lines.hpp"
#include "tools/audit/log/log_audit.hpp"
#include "tools/audit/report/page.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <format>
#include <fstream>
#include <sstream>

namespace sluice::tools::frame_log_test {
namespace {

using frame_log::log_audit;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using lines = std::vector<std::string>;

lines read_lines(std::string const& file)
{
    std::ifstream in{file};
    EXPECT_TRUE(in) << file;
    lines out;
    for (std::string line; std::getline(in, line);) out.push_back(line);
    return out;
}

lines sample(std::string const& name)
{
    return read_lines("fuzz/corpus/frame_log/" + name + ".log");
}
lines race(std::string const& name)
{
    return read_lines("tests/tools/frame_logs/race-" + name + ".log");
}

std::string joined(lines const& all, std::string const& before = "",
                   std::string const& after = "\n")
{
    std::string out;
    for (auto const& line : all) out.append(before).append(line).append(after);
    return out;
}

std::string replaced(std::string text, std::string const& from, std::string const& to)
{
    EXPECT_THAT(text, HasSubstr(from));
    for (auto at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size()))
        text.replace(at, from.size(), to);
    return text;
}

lines without(lines all, std::size_t first, std::size_t count, lines const& mark = {})
{
    auto const start = all.begin() + static_cast<std::ptrdiff_t>(first);
    all.insert(all.erase(start, start + static_cast<std::ptrdiff_t>(count)), mark.begin(),
               mark.end());
    return all;
}

struct audited {
    explicit audited(std::string const& log, frame_log::log_options const& options = {},
                     bool json = false)
    {
        test::recorded_lines out;
        audit_report report{out, {.json = json, .diagrams = !json, .page = &page}};
        report.begin_log("run.log");
        log_audit audit{options, report};
        audit.feed(log);
        audit.feed({});
        report.summary(audit.finish());
        findings = report.findings();
        status = report.status();
        std::istringstream words{out.results() + out.notes()};
        for (std::string word; words >> word;) text.append(word).append(" ");
    }

    audit_page page;
    std::string text;  ///< without its line breaks
    std::uint64_t findings = 0;
    audit_status status{};
};

constexpr char const* consumer_stall = "The client held 3 unsettled messages";
constexpr char const* detach_error = "The server detached the link: amqp:link:detach-forced (queue "
                                     "'invoices' was deleted, sorry)";

class FrameLogFormat : public ::testing::TestWithParam<char const*> {
protected:
    lines log = sample(GetParam());
};

INSTANTIATE_TEST_SUITE_P(Each, FrameLogFormat,
                         ::testing::Values("broker-j", "proton-c", "proton-c-old", "proton-j",
                                           "qpid-jms", "net-lite", "rhea", "sluice"));

TEST_P(FrameLogFormat, GivesErrorsOutcomesAndStallsButNoSecrets)
{
    audited const result{joined(log)};
    EXPECT_THAT(result.text,
                AllOf(HasSubstr("consumer of 'orders'"), HasSubstr(consumer_stall),
                      HasSubstr("producer to 'invoices'"), HasSubstr(detach_error),
                      HasSubstr("1 rejected (amqp:resource-limit-exceeded)"),
                      HasSubstr("skipped rules"), Not(HasSubstr("damaged")), Not(HasSubstr("anew")),
                      Not(HasSubstr("assumed")), Not(HasSubstr("secret"))));
    EXPECT_THAT(result.page.html(), AllOf(HasSubstr("Some Broker"), Not(HasSubstr("secret"))));
    EXPECT_EQ(result.status, audit_status::clean) << result.text;
}

TEST_P(FrameLogFormat, ReadsTheSameHoweverItWasPasted)
{
    auto const plain = audited{joined(log)}.text;
    EXPECT_EQ(audited{joined(log, "> > ", " \r\n")}.text, plain);
    EXPECT_EQ(audited{joined(log, "\x1b[36mapp-1  |\x1b[0m [main] SEND ", "\x1b[m\r")}.text, plain);
    EXPECT_EQ(audited{replaced(joined(log), " ", "\xc2\xa0")}.text, plain);
    std::string wide = "\xff\xfe";
    for (char const c : joined(log)) wide.append({c, '\0'});
    EXPECT_EQ(audited{wide}.text, plain);
    EXPECT_THAT(audited{joined(log, "", "\nINFO open -> close\n\t... 12 more\n\n")}.text,
                AllOf(HasSubstr(consumer_stall), Not(HasSubstr("anew"))));
}

TEST_P(FrameLogFormat, AccusesNobodyAfterALateStartOrAMarkedOmission)
{
    for (std::size_t first = 0; first != log.size(); ++first) {
        audited const late{joined(without(log, 0, first))};
        ASSERT_EQ(late.findings, 0U) << first << ": " << late.text;
        for (std::size_t const count : {1U, 3U}) {
            audited const cut{joined(
                without(log, first, std::min<std::size_t>(count, log.size() - first), {"..."}))};
            ASSERT_EQ(cut.findings, 0U) << first << "+" << count << ": " << cut.text;
        }
    }
}

/// Like `fold`, or `fold -s`.
lines folded(lines const& log, std::size_t width, bool at_blanks)
{
    lines out;
    for (auto line : log) {
        while (line.size() > width) {
            auto const blank = at_blanks ? line.rfind(' ', width - 1) : std::string::npos;
            auto const size = blank == std::string::npos ? width : blank + 1;
            out.push_back(line.substr(0, size));
            line.erase(0, size);
        }
        out.push_back(line);
    }
    return out;
}

TEST_P(FrameLogFormat, AccusesNobodyIfItsLinesAreWrappedOrCut)
{
    for (std::size_t width = 40; width <= 240; width += 20) {
        auto cut = log;
        for (auto& line : cut) line = line.substr(0, width);
        for (auto const& damaged : {cut, folded(log, width, false), folded(log, width, true)}) {
            audited const result{joined(damaged)};
            ASSERT_EQ(result.findings, 0U) << width << ": " << result.text;
        }
    }
}

TEST_P(FrameLogFormat, IgnoresAFrameThatALineOnlyQuotes)
{
    std::string const frame = "[1:0] <- Close{error=Error{condition=x, description=secret}}";
    for (auto const& line : {"rhea:message Typed { value: \"" + frame + "\" }",
                             "INFO it's here: body='seen " + frame + "'"})
        EXPECT_THAT(audited{joined(log) + line}.text,
                    AllOf(HasSubstr("1 connection"), Not(HasSubstr("secret"))));
}

TEST(FrameLog, ReadsAFrameInALogRecordInJson)
{
    EXPECT_THAT(audited{joined(sample("proton-j"), R"({"level":"TRACE","log":")", "\"}\n")}.text,
                HasSubstr(detach_error));
}

TEST(FrameLog, NoticesALineThatIsBrokenBeforeItsFields)
{
    auto const log = sample("broker-j");
    auto const& line = log[8];
    ASSERT_THAT(line, HasSubstr(" : Attach{"));
    auto const head = std::min(line.find("SEND["), line.find("RECV["));
    for (auto size = head + 1; size <= line.find('{'); ++size) {
        auto const start = line.substr(0, size);
        EXPECT_EQ(audited{joined(without(log, 8, 1, {start, line.substr(size)}))}.findings, 0U)
            << start;
    }
    for (auto const size : {std::size_t{10}, head - 8, head + 4, head + 12, line.find('{') - 2})
        EXPECT_THAT(audited{joined(without(log, 8, 1, {line.substr(0, size)}))}.text,
                    HasSubstr("line 9: the frame is cut short"))
            << size;
}

TEST(FrameLog, DoesNotTakeTheStartOfAMechanismForItsName)
{
    EXPECT_EQ(audited{"[1:0] <- SaslMechanisms{saslServerMechanisms=[PLAIN]}\n"
                      "[1:0] -> SaslInit{mechanism=PLA\n"}
                  .findings,
              0U);
}

TEST(FrameLog, ShowsNothingOfAFrameThatWasJoinedToACutLine)
{
    for (std::string const line :
         {R"([0x55d0]:0 <- @close(24) [error=@error(29) [condition=:"x", description="bad)"
          R"([0x55d0]:0 -> @transfer(20) [handle=0] (6) secret)",
          "SEND[/127.0.0.1:1|0] : Close{error=Error{condition=x,description=bad"
          "RECV[/127.0.0.1:2|0] : SaslInit{mechanism=PLAIN,initialResponse=secret}"})
        EXPECT_THAT(audited{line}.text, AllOf(HasSubstr("cut short"), Not(HasSubstr("secret"))));
}

TEST(FrameLog, DoesNotTakeAWrappedPayloadForAFrame)
{
    std::string const body = "[1:0] <- Close{error=Error{condition=x, description=secret}}";
    auto const transfer = [](std::string const& payload) {
        return joined(sample("proton-c")) + "[0x55d0]:0 <- @transfer(20) [handle=0] " + payload;
    };
    for (auto const* const start : {"(70) \\x00Sw\n", "\n(70) \\x00Sw", "(70) a\nb\n"})
        EXPECT_THAT(audited{transfer(start + body)}.text, Not(HasSubstr("secret"))) << start;
    EXPECT_THAT(audited{transfer("(3) \\x00Sw\n" + body)}.text, HasSubstr("2 connections"));
}

TEST(FrameLog, NoticesALineOfProtonThatIsCutInItsLabels)
{
    EXPECT_THAT(audited{joined(without(sample("proton-c"), 9, 1, {"[0x55d0]: AMQP:FR"}))}.text,
                HasSubstr("line 10: the frame is cut short"));
}

TEST(FrameLog, ReadsNoFieldsInsideAString)
{
    auto const expect_same = [](char const* name, char const* from, char const* to) {
        auto const log = joined(sample(name));
        EXPECT_EQ(audited{replaced(log, from, to)}.text, audited{log}.text) << to;
    };
    expect_same("proton-c", R"(name="out")", R"(name="a, handle=7, role=true] \x22x\x27 }")");
    expect_same("proton-c-old", R"(b"]")", R"(b"a,settled=true")");
    expect_same("proton-c-old", R"(b"]")", R"(b""")");
    expect_same("proton-j", "name='out'", "name='a, handle=7, role=RECEIVER} x'");
    expect_same("rhea", R"("name":"out")", R"("name":"a\",\"handle\":7}")");
    expect_same("sluice", R"(name="out")", R"(name="a handle=7 role=receiver")");
    EXPECT_EQ(
        audited{replaced(joined(sample("broker-j")), "name=out", "name=a,handle=7,role=sender} x")}
            .findings,
        0U);
}

TEST(FrameLog, RecognisesTheUsualMarksOfAnOmission)
{
    for (auto const* const mark : {"--- snip ---", "[truncated]", "... (many more)", "> --",
                                   "2026-01-31T10:00:00Z ...", "(12 lines omitted)"})
        EXPECT_TRUE(frame_log::marks_omission(mark)) << mark;
    for (auto const* const other : {"\t... 12 more", "connecting ...", "--------"})
        EXPECT_FALSE(frame_log::marks_omission(other)) << other;
}

TEST(FrameLog, IgnoresWhatRheaLogsAfterBothSidesHaveClosed)
{
    EXPECT_EQ(audited{joined(sample("rhea"))
                      + "[connection-1]:0 <- close#18 {}\n[connection-1]:0 -> close#18 {}\n"
                        R"([connection-1]:0 -> disposition#15 {"role":true,"settled":true})"}
                  .findings,
              0U);
}

TEST(FrameLog, EndsAStallAtTheTimeOfADisconnection)
{
    auto log = sample("broker-j");
    for (auto& line : log)
        line = "10:00:00.001 " + line.substr(std::min(line.find("SEND["), line.find("RECV[")));
    std::string const loss = "RECV[/127.0.0.1:40112] : Underlying connection closed";
    EXPECT_THAT(audited{joined(log) + "10:00:20.001 " + loss
                        + "\n10:00:50.001 RECV[/127.0.0.1:7|0] : Open{containerId=other}"}
                    .text,
                AllOf(HasSubstr(std::format("at 20.000 s (line {})", log.size() + 1)),
                      HasSubstr("for 20.0 s"), HasSubstr(consumer_stall)));
}

TEST(FrameLog, DoesNotTakeATickOfItsClockForAStall)
{
    auto const with_pause_until = [](std::string const& time) {
        return audited{joined(sample("proton-j"), "10:00:00 ") + time + " [21165736:0] -> Close{}"}
            .text;
    };
    EXPECT_THAT(with_pause_until("10:00:01"),
                AllOf(HasSubstr("whole seconds"), Not(HasSubstr(consumer_stall))));
    EXPECT_THAT(with_pause_until("10:00:02"), HasSubstr(consumer_stall));
    EXPECT_THAT(with_pause_until("10:00:01.2"), HasSubstr(consumer_stall));
}

TEST(FrameLog, FindsTheStaleFlowInTheBrokersLog)
{
    audited const result{joined(race("broker-j"))};
    EXPECT_EQ(result.findings, 1U);
    EXPECT_THAT(result.text,
                AllOf(HasSubstr("client->server frame"), HasSubstr("(line 111) next-outgoing-id"),
                      HasSubstr("expected 78"), HasSubstr("actual 77"),
                      HasSubstr("The server ended the session: amqp:session:window-violation"),
                      HasSubstr("1 violation, 0 suspicious; 1 connection")));
    audited const json{joined(race("broker-j")), {}, true};
    EXPECT_THAT(json.text, HasSubstr(R"("line":111,"file":"run.log")"));
    EXPECT_THAT(result.text + result.page.html() + json.text, Not(HasSubstr("example-password")));
}

TEST(FrameLog, DoesNotBlameTheBrokerWhenTheClientsLogLooksExact)
{
    audited const result{joined(race("net-lite"))};
    EXPECT_EQ(result.findings, 0U);
    EXPECT_THAT(result.text,
                AllOf(HasSubstr("The server ended the session: amqp:session:window-violation"),
                      HasSubstr("a client's log need not have the order of the wire; the broker's "
                                "log, a capture or the proxy would decide"),
                      Not(HasSubstr("anew"))));
}

TEST(FrameLog, CountsAnewAfterTransfersWereLeftOutWithoutAMark)
{
    auto const log = race("broker-j");
    for (std::size_t first = 21; first != 100; ++first) {
        audited const result{joined(without(log, first, 7))};
        ASSERT_LE(result.findings, 1U) << first << ": " << result.text;
        if (result.findings == 1) {
            ASSERT_THAT(result.text, HasSubstr("actual 77")) << first;
        }
        ASSERT_THAT(result.text, HasSubstr("Lines seem to be missing")) << first;
    }
}

TEST(FrameLog, ReportsAFlowThatIsAheadOnlyIfTheNextDeliveryShowsThatNothingIsMissing)
{
    auto log = sample("proton-c");
    log[20] = replaced(log[20], "next-incoming-id=0x0", "next-incoming-id=0x2");
    EXPECT_THAT(audited{joined(log)}.text, HasSubstr("(line 21) next-incoming-id-ahead"));
    log.resize(21);
    audited const cut{joined(log)};
    EXPECT_EQ(cut.findings, 0U);
    EXPECT_THAT(cut.text, HasSubstr("line 21: a delivery-id or transfer count jumps"));
}

TEST(FrameLog, FollowsSeveralConnectionsByTheirNames)
{
    lines log;
    for (auto const& line : sample("proton-j")) {
        log.push_back(line);
        log.push_back(replaced(line, "[21165736:", "[7:"));
    }
    auto const again = sample("proton-j");  // a name is used again
    log.insert(log.end(), again.begin(), again.end());
    audited const result{joined(log)};
    EXPECT_EQ(result.status, audit_status::could_not_run) << "its first use had no close";
    EXPECT_THAT(result.text, AllOf(HasSubstr("PARTLY CHECKED: 0 violations"),
                                   HasSubstr("3 connections"), Not(HasSubstr("anew"))));
}

TEST(FrameLog, ShowsOnlyErrorsIfConnectionsCannotBeToldApart)
{
    lines log;
    for (auto const& line : sample("sluice")) log.insert(log.end(), 2, line);
    audited const result{joined(log)};
    EXPECT_EQ(result.status, audit_status::could_not_run);
    EXPECT_THAT(result.text, AllOf(HasSubstr("a second connection begins at line 2"),
                                   HasSubstr(detach_error), Not(HasSubstr("unsettled"))));
    auto const closed = joined(sample("sluice")) + "-> [0] close\n<- [0] close\n";
    EXPECT_THAT(audited{closed + closed}.text,
                HasSubstr("clean: 0 violations, 0 suspicious; 2 connections"));
}

TEST(FrameLog, RecognisesTheLogOfAServer)
{
    auto const log = replaced(
        replaced(replaced(joined(sample("proton-j")), "] ->", "] =>"), "] <-", "] ->"), "=>", "<-");
    EXPECT_THAT(audited{log}.text, AllOf(HasSubstr("peer -> Proton-J"), HasSubstr(detach_error),
                                         Not(HasSubstr("a client's log"))));
    auto const late = log.substr(log.find("[21165736:0] -> Detach"));
    EXPECT_THAT(audited{late}.text, HasSubstr("the client was assumed"));
    EXPECT_THAT((audited{late, {frame_log::log_side::server}}.text),
                AllOf(HasSubstr(detach_error), Not(HasSubstr("assumed"))));
}

TEST(FrameLog, TakesTimesFromThePrefixOrFromDebugsSuffix)
{
    for (auto const* const name : {"broker-j", "net-lite", "rhea"})
        EXPECT_THAT(audited{joined(sample(name))}.text, HasSubstr("for 5.0 s, until the end"));
    EXPECT_THAT(audited{joined(sample("sluice"))}.text, HasSubstr("the log has no times"));
    auto const elapsed = [](char const* first, char const* second) {
        frame_log::log_clock clock;
        clock.read(first, "");
        clock.read(second, "");
        return clock.now();
    };
    using namespace std::chrono_literals;
    EXPECT_EQ(elapsed("[23:59:59.5]", "[00:00:01.5]"), 2s);
    EXPECT_EQ(elapsed("[12:59:59.000]", "[01:00:00.000]"), 1s);
    EXPECT_EQ(elapsed("2026-02-28 10:00:00", "2026-03-02 10:00:00,25"), 48h + 250ms);
    EXPECT_EQ(elapsed("17:10:00:00.000", "18:10:00:03.000"), 3s);
}

TEST(FrameLog, EndsAConnectionWhereTheLogShowsItsLoss)
{
    auto const log = joined(sample("broker-j"));
    EXPECT_THAT(audited{log}.text, HasSubstr("open when the log ended"));
    for (auto const& closed : {log + "RECV[/127.0.0.1:40112] : Underlying connection closed\n",
                               joined(sample("proton-c")) + "[0x55d0]:   IO:FRAME:  <- EOS\n"})
        EXPECT_THAT(audited{closed}.text, Not(HasSubstr("open when the log ended")));
}

TEST(FrameLog, ShowsARefusedLoginAndHidesTheDescriptionOfAnAuthorizationError)
{
    auto log = sample("broker-j");
    EXPECT_THAT(audited{replaced(replaced(joined(log), "detach-forced", "unauthorized-access"),
                                 "sorry", "secret")}
                    .text,
                AllOf(HasSubstr("amqp:unauthorized-access"), Not(HasSubstr("secret"))));
    log.resize(3);
    EXPECT_THAT(audited{replaced(joined(log), "code=ok", "code=auth")}.text,
                HasSubstr("The server refused the login"));
}

TEST(FrameLog, TreatsALineThatIsCutShortAsMissing)
{
    auto const log = sample("broker-j");
    for (std::size_t const index : {8U, 16U, 17U}) {
        for (auto size = log[index].find('{'); size < log[index].size(); size += 3) {
            audited const result{joined(without(log, index, 1, {log[index].substr(0, size)}))};
            ASSERT_EQ(result.findings, 0U) << log[index].substr(0, size);
        }
    }
    EXPECT_THAT(audited{joined(without(log, 16, 1, {log[16].substr(0, 140)}))}.text,
                HasSubstr("line 17: the frame is cut short or damaged"));
    EXPECT_THAT(audited{replaced(joined(log), "deleted, sorry", "deleted\n\tat a.B(B.java)")}.text,
                HasSubstr("amqp:link:detach-forced (queue 'invoices' was deleted)"));
}

TEST(FrameLog, EndsADescriptionWithItsFrame)
{
    auto const log = joined(sample("broker-j"));
    EXPECT_THAT(
        audited{replaced(log, "sorry}}", "sorry}}\\nSaslInit{initialResponse=secret}")}.text,
        AllOf(HasSubstr(detach_error), Not(HasSubstr("secret"))));
    EXPECT_THAT(audited{replaced(log, "sorry", "} sorry")}.text, HasSubstr("deleted, } sorry)"));
}

TEST(FrameLog, ReadsTextThatIsNotUtf8AsLatin1)
{
    auto const log = replaced(joined(sample("broker-j")), "orders", "Auftr\xe4ge");
    EXPECT_THAT(audited{replaced(log, "detach-forced", "x:\xe4")}.text,
                AllOf(HasSubstr("consumer of 'Auftr\xc3\xa4ge'"), HasSubstr(consumer_stall),
                      HasSubstr("The server detached the link: x:?")));
}

TEST(FrameLog, KeepsItsTextAsText)
{
    audited const result{replaced(joined(sample("proton-c")), "sorry", "<script>\\x1b[2J\\x07")};
    EXPECT_THAT(result.text,
                AllOf(HasSubstr("<script>"), Not(HasSubstr("\x1b")), Not(HasSubstr("\x07"))));
    EXPECT_THAT(result.page.html(), AllOf(HasSubstr("&lt;script"), Not(HasSubstr("<script"))));
}

TEST(FrameLog, ReadsTheStartOfALineOfAnyLength)
{
    auto log = sample("proton-c");
    auto const expected = audited{joined(log)}.text;
    log[21].append(16 * frame_log::line_splitter::line_bytes_max, 'x');
    EXPECT_EQ(audited{joined(log)}.text, expected);
}

/// Discards the report's lines.
struct silent_output final : line_output {
    void result(std::string) override {}
    void note(std::string) override {}
    void live(std::string) override {}
};

TEST(FrameLog, NeedsNoMoreMemoryForALongerLog)
{
    silent_output out;
    audit_report report{out, {}};
    log_audit audit{{}, report};
    std::string const filler(4096, 'x');
    auto run = [&, id = 0](int count) mutable {
        for (int const end = id + count; id != end; ++id)
            audit.feed(std::format("[1:0] <- Transfer{{handle=0, deliveryId={0}, deliveryTag={0}, "
                                   "settled=true}}\n[{1}:0] -> Close{{}}\n[{1}:0] <- Close{{}}\n",
                                   id, id + 2));
        for (int i = 0; i != count; ++i) audit.feed(filler);
        audit.feed("\n");
        return test::heap_in_use();
    };
    auto const before = run(300);
    EXPECT_LT(run(3000), before + 100'000);
}

TEST(FrameLog, SaysThatItDroppedConnectionsAtItsLimit)
{
    std::string log;
    for (std::size_t i = 0; i <= log_audit::connections_max; ++i)
        log += std::format("[{}:0] -> AMQP\n", i);
    audited const result{log + "[1:0] -> Empty Frame\n"};
    EXPECT_THAT(result.text, HasSubstr("more than 8,192 connections were open at line 8193"));
    EXPECT_EQ(result.status, audit_status::could_not_run);
}

}  // namespace
}  // namespace sluice::tools::frame_log_test

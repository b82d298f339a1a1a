#include "tools/probe/report.hpp"

#include "tools/audit/report/html.hpp"
#include "tools/audit/report/junit.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/json/text.hpp"

#include <format>

namespace sluice::tools::probe {
namespace {

std::string checks_of(outcome const& o)
{
    std::string out;
    for (auto const& f : o.faults) out += std::format("{}{}", out.empty() ? "" : ", ", f.check);
    return out;
}

std::string checks_json(outcome const& o)
{
    std::string out;
    for (auto const& f : o.faults) out += std::format("{}\"{}\"", out.empty() ? "" : ", ", f.check);
    return std::format("[{}]", out);
}

markup verdict_tag(verdict v)
{
    constexpr std::array<std::string_view, verdict_names.size()> classes{
        "good", "idle", "idle", "window", "idle", "failed", "suspicious", "violation"};
    return markup{}.add("<span class='tag {}'>{}</span>", classes[static_cast<std::size_t>(v)],
                        name(v));
}

std::string fixed_text(std::string_view entry)
{
    return std::format("the expected failure {} is fixed; remove it from the list", entry);
}

markup result_row(test_result const& r)
{
    markup row;
    row.add(
        "<tr><td style='white-space:nowrap'>{}<td style='white-space:nowrap'>{}<td>{}<td>{}<td>",
        r.id, r.section, r.title, verdict_tag(r.outcome.worst()));
    for (auto const& f : r.outcome.faults) {
        if (f.expected)
            row.add("{}: {}<br>", f.check, f.text);
        else
            row.add("<a href='#{}'>{}</a>: {}<br>", f.check, f.check, f.text);
    }
    return row.add("{}\n", r.outcome.faults.empty() ? r.outcome.note : "");
}

}  // namespace

void report::add(test_result result)
{
    auto const& o = result.outcome;
    ++counts_[static_cast<std::size_t>(o.worst())];
    expected_.record(result.id, o);
    auto const listed = result.listed_if_passed || o.worst() != verdict::pass;
    auto remark = o.faults.empty() ? o.note : checks_of(o);
    if (!result.settings.empty() && o.worst() != verdict::pass)
        remark += std::format("{} ({})", o.faults.empty() || o.note.empty() ? "" : "; " + o.note,
                              result.settings);
    if (json_)
        out_.result(json_object{}
                        .add("type", "result")
                        .add("id", result.id)
                        .add("section", result.section)
                        .add("title", result.title)
                        .add("result", name(o.worst()))
                        .add_json("checks", checks_json(o))
                        .add("note", o.note)
                        .add("seconds", result.seconds)
                        .add("settings", result.settings)
                        .add_json("faults", faults_json(o))
                        .text());
    else if (listed)
        write_lines(
            out_, &line_output::result,
            fit_columns(std::format("{:<13} {:<4} {}{}{}", name(o.worst()), result.id,
                                    result.section.empty() ? "" : "[" + result.section + "] ",
                                    result.title, remark.empty() ? "" : ": " + remark),
                        19));
    if (!listed || rows_.size() == rows_max)
        return;
    rows_.push_back(std::move(result));
}

bool report::has_failure(std::string_view check) const
{
    return std::ranges::count(failures_, check, &fault::check) > 0;
}

std::string report::replay_command(fault const& f) const
{
    return f.script.empty() ? std::format("{} --seed {}", replay_, f.seed)
                            : std::format("{} --replay '{}'", replay_, f.script);
}

std::string report::faults_json(outcome const& o) const
{
    std::string out;
    for (auto const& f : o.faults) {
        out += out.empty() ? "" : ",";
        out += json_object{}
                   .add("check", f.check)
                   .add("result", name(f.verdict))
                   .add("text", f.text)
                   .add("rule", f.rule)
                   .add("script", f.script)
                   .add("replay", replay_command(f))
                   .add("expected", f.expected)
                   .text();
    }
    return std::format("[{}]", out);
}

std::string report::failure_text(fault const& f) const
{
    auto const section = f.section.empty() ? "" : std::format(" [{}]", f.section);
    return std::format(
        "{}\n{}\n{}\n{}\n   {}\n{}",
        fit_columns(std::format("{}{} {}: {}", f.check, section, name(f.verdict), f.text)),
        fit_columns(std::format("Rule: {}.", f.rule)),
        f.settings.empty() ? "" : fit_columns("Settings: " + f.settings) + "\n",
        diagram_text(f.diagram), replay_command(f),
        f.hint.empty() ? "" : "\n" + fit_columns(std::string{f.hint}) + "\n");
}

void report::add_failure(fault example)
{
    if (json_)
        out_.result(json_object{}
                        .add("type", "failure")
                        .add("check", example.check)
                        .add("section", example.section)
                        .add("result", name(example.verdict))
                        .add("text", example.text)
                        .add("rule", example.rule)
                        .add("settings", example.settings)
                        .add("script", example.script)
                        .add("replay", replay_command(example))
                        .add("diagram", diagram_text(example.diagram))
                        .add("hint", example.hint)
                        .text());
    else
        write_lines(out_, &line_output::result, "\n" + failure_text(example));
    failures_.push_back(std::move(example));
}

std::string report::counts() const
{
    std::string out;
    for (std::size_t i = 0; i < counts_.size(); ++i)
        if (counts_[i] > 0)
            out += std::format("{}{} {}", out.empty() ? "" : ", ", counts_[i], verdict_names[i]);
    return out.empty() ? "no results" : out;
}

/// An incomplete run may have missed the test that fails.
std::vector<std::string> report::fixed() const
{
    return error_.empty() ? expected_.fixed() : std::vector<std::string>{};
}

int report::status() const
{
    return !error_.empty() ? 2 : failures_.empty() && fixed().empty() ? 0 : 1;
}

void report::print_summary()
{
    for (auto const& entry : fixed())
        out_.result(json_ ? json_object{}.add("type", "fixed").add("entry", entry).text()
                          : fixed_text(entry));
    if (json_)
        return out_.result(json_object{}
                               .add("type", "summary")
                               .add("peer", peer_)
                               .add("pass", count(verdict::pass))
                               .add("must_broken", count(verdict::must_broken))
                               .add("should_broken", count(verdict::should_broken))
                               .add("unsupported", count(verdict::unsupported))
                               .add("inconclusive", count(verdict::inconclusive))
                               .add("failed", count(verdict::failed))
                               .add("expected", count(verdict::expected))
                               .add("skipped", count(verdict::skipped))
                               .add("fixed", std::uint64_t{fixed().size()})
                               .add("error", error_)
                               .text());
    write_lines(out_, &line_output::result,
                "\n" + fit_columns(std::format("{}: {}", peer_, counts())));
}

std::string report::junit() const
{
    junit_suite suite{"probe"};
    for (auto const& r : rows_) {
        auto const& o = r.outcome;
        junit_case test{.name = r.settings.empty() ? r.id + " " + r.title : r.id,
                        .seconds = r.seconds};
        if (o.worst() >= verdict::failed) {
            test.result = junit_result::failure;
            test.type = name(o.worst());
            test.message = checks_of(o);
            for (auto const& f : o.faults)
                if (test.details += failure_text(f); !test.details.ends_with('\n'))
                    test.details += '\n';
        } else if (o.worst() != verdict::pass) {
            test.result = junit_result::skipped;
            test.message =
                std::format("{}: {}", name(o.worst()), o.faults.empty() ? o.note : checks_of(o));
        }
        suite.add(test);
    }
    for (auto const& entry : fixed())
        suite.add({.name = "expected " + entry,
                   .result = junit_result::failure,
                   .type = "fixed",
                   .message = fixed_text(entry)});
    if (!error_.empty())
        suite.add({.name = "run", .result = junit_result::error, .message = error_});
    return suite.xml(peer_);
}

std::string report::html() const
{
    markup body;
    body.add("<header><h1>Sluice probe report</h1>");
    for (std::size_t i = counts_.size(); i-- > 0;)
        if (counts_[i] > 0)
            body.add("<span><b>{}</b> {}</span>", counts_[i], verdict_tag(static_cast<verdict>(i)));
    body.add("</header><p class=note>{}</p>", peer_);
    if (!error_.empty())
        body.add("<div class=card><span class='tag failed'>Incomplete</span> {}</div>", error_);
    for (auto const& entry : fixed()) body.add("<div class=card>{}</div>", fixed_text(entry));
    if (!failures_.empty())
        body.add("<h2>Failures</h2>");
    for (auto const& f : failures_)
        body.add("<section class=card id='{}'><h3>{} {} <small>{}</small></h3><p>{}</p>"
                 "<p>Rule: {}.</p><p class=note>{}<br>{}</p><p><code>{}</code></p>{}</section>\n",
                 f.check, verdict_tag(f.verdict), f.check,
                 f.section.empty() ? "" : "section " + f.section, f.text, f.rule, f.settings,
                 f.hint, replay_command(f), diagram_markup(f.diagram));
    body.add("<h2>Results</h2><div class='card wide'><table "
             "class=grid><tr><th>Test<th>Section<th>Title<th>Result<th>Details\n");
    for (auto const& r : rows_) body.add("{}", result_row(r));
    body.add("</table></div><p class=note>Generated sequences are listed only if they did not "
             "pass.</p>");
    return html_document(body, "Sluice probe report");
}

}  // namespace sluice::tools::probe

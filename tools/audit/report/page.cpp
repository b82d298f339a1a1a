// The sections of the page.
#include "tools/audit/report/page.hpp"

#include "tools/audit/report/plot.hpp"
#include "tools/audit/report/stall_text.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace sluice::tools {
namespace {

markup link_title(link_description const& about)
{
    auto const [words, name] = link_words(about);
    std::string start{words};
    start.front() = static_cast<char>(start.front() - 'a' + 'A');
    return name.empty() ? markup{}.add("{}", start) : markup{}.add("{} <q>{}</q>", start, name);
}

markup stall_tag(link_stall const& stall)
{
    auto const label = label_of(stall.cause);
    return markup{}.add("<span class='tag {}'>{}</span>", label.css_class, label.name);
}

markup stall_table(link_timeline const& link)
{
    auto stalls = link.stalls;
    std::sort(stalls.begin(), stalls.end(),
              [](auto const& a, auto const& b) { return a.from < b.from; });
    markup out;
    out.add("<details><summary>{}", counted(link.stall_count, "stall"));
    if (link.stall_count > stalls.size())
        out.add(", of which {} are shown", stalls.size());
    out.add("</summary><div class=wide><table class=grid><tr><th>Start "
            "(s)<th>Duration<th>Cause<th>Explanation");
    for (auto const& s : stalls)
        out.add("<tr><td>{:.3f}<td>{}<td>{}<td>{}\n", in_seconds(s.from), duration_text(s.length()),
                stall_tag(s), explain_stall(s, link.about.direction));
    return out.add("</table></div></details><details><summary>Frames around the stall at {:.3f} "
                   "s</summary>{}</details>",
                   in_seconds(link.stalls.front().from), diagram_markup(link.before_main_stall));
}

markup link_heading(link_timeline const& link)
{
    auto const& about = link.about;
    markup out;
    out.add("<section class=card id='link-{}'><h3>{}</h3><p class=note>Link <q>{}</q> &middot; {} "
            "&middot; {}</p>",
            about.plot, link_title(about), about.name, about.connection->label, link.ending);
    if (about.estimated)
        out.add(
            "<p class=note>These values are estimates: frames are missing from the recording, or "
            "a tracking limit was reached.</p>");
    return out;
}

markup link_detail(link_timeline const& link, time_series const& window)
{
    auto out = plot_markup(link, window);
    if (link.stalls.empty())
        out.add("<details><summary>Last frames</summary>{}</details>",
                diagram_markup(link.history.diagram()));
    else
        out.add("{}", stall_table(link));
    return out.add("</section>\n");
}

bool list_has_room(markup const& list) noexcept
{
    return list.html().size() < audit_page::list_bytes_max;
}

}  // namespace

std::unique_ptr<link_timeline> audit_page::begin_link(link_description about, audit::time_point now)
{
    if (open_links_ == open_links_max) {
        links_untracked_ = true;
        return nullptr;
    }
    ++open_links_;
    auto link = std::make_unique<link_timeline>(now);
    link->about = std::move(about);
    link->about.plot = ++link_count_;
    return link;
}

void audit_page::end_link(link_timeline const& link, time_series const& window,
                          outcome_tally const& outcomes)
{
    --open_links_;
    auto const notable = link.notable_stalls();
    for (auto const& stall : notable)
        add_fact(stall_fact(link.about, stall, link.times(stall.cause)));
    auto const worst = notable.empty() ? link_stall{} : notable.front();
    auto const level = worst.blocked() && !worst.brief                ? 4
                       : link.failed                                  ? 3
                       : outcomes.count(delivery_fate::rejected) != 0 ? 2
                       : notable.empty()                              ? 0
                                                                      : 1;
    rank const position{level, worst.length(), outcomes.deliveries()};
    if (links_.size() == plots_max) {
        if (position <= links_.rbegin()->first)
            return;
        links_.erase(std::prev(links_.end()));
    }
    links_.emplace(
        position, link_section{link.about.plot, link_heading(link), {}, link_detail(link, window)});
}

void audit_page::add_outcomes(link_description const& about, outcome_tally const& outcomes)
{
    if (outcomes.deliveries() == 0)
        return;
    add_fact(outcome_fact(about, outcomes));
    for (auto& [position, link] : links_)
        if (link.id == about.plot)
            link.outcomes.add("<p>{}</p>", outcomes.text());
}

void audit_page::add_fact(fact f)
{
    recent_.add(f);
    account_.add(std::move(f));
}

audit_account audit_page::take_recent()
{
    return std::exchange(recent_, audit_account{audit_account::shown_max});
}

void audit_page::add_finding(audit::finding const& f, std::string const& where,
                             frame_history const& history, bool known)
{
    ++(known ? known_ : f.severity == audit::severity::violation ? violations_ : suspicious_);
    auto const id = violations_ + suspicious_ + known_;
    auto& entry = rules_[{f.severity, f.rule, f.direction}];
    entry.known = known;
    if (++entry.count > examples_max || finding_bytes_ > finding_bytes_max)
        return;
    auto const actual = peer_excerpt(f.actual, 200);
    if (entry.count == 1)
        entry.summary.add("Expected {}, actual {}. Diagram: ", f.expected, actual);
    entry.summary.add("{}<a href='#finding-{}'>frame {}</a>", entry.count == 1 ? "" : ", ", id,
                      f.frame);
    markup card;
    card.add("<section class=card id='finding-{0}'><h3><span class='tag {1}'>{1}</span> {2}</h3>",
             id, audit::name(f.severity), f.rule_name());
    card.add("<p class=note>{} &middot; {}</p><p>AMQP 1.0 section {}: {}.</p>", where,
             finding_location(f), f.section(), audit::info(f.rule).says);
    card.add("<p>Expected <b>{}</b>", f.expected);
    if (!f.detail.empty())
        card.add(" ({})", peer_excerpt(f.detail, 200));
    card.add(", actual <b>{}</b>.</p>{}</section>\n", actual, diagram_markup(history.diagram(&f)));
    finding_bytes_ += card.html().size();
    entry.detail.add("{}", card);
}

void audit_page::add_connection(std::uint64_t number, std::array<std::string, 2> const& ends,
                                audit::counters const& totals, std::string const& how)
{
    if (list_has_room(connections_))
        connections_.add("<tr><td>#{}<td>{}<td>{}<td>{}<td>{}<td>{}\n", number,
                         peer_excerpt(ends[0], 300), peer_excerpt(ends[1], 300),
                         grouped(totals.directions[0].frames + totals.directions[1].frames),
                         grouped(totals.violations + totals.suspicious), how);
}

void audit_page::add_remark(std::string const& text)
{
    if (list_has_room(remarks_))
        remarks_.add("<p>{}</p>\n", text);
}

void audit_page::add_input(std::string const& title, std::string const& totals, bool checked)
{
    all_checked_ &= checked;
    if (list_has_room(inputs_))
        inputs_.add("<p class=note>{} &middot; {}</p>\n", title, totals);
}

markup audit_page::heading() const
{
    markup out;
    out.add("<header><h1>Sluice audit report</h1>");
    if (!all_checked_)
        out.add("<a class='tag failed' href='#remarks'>Not fully checked</a>");
    auto const tag = [&](std::string_view css_class, std::uint64_t n, std::string_view noun) {
        if (n != 0)
            out.add("<a class='tag {}' href='#stalls'>{}</a>", css_class, counted(n, noun));
    };
    tag("failed", account_.count(fact_kind::error), "error");
    tag("credit", account_.count(fact_kind::blocked), "stall");
    if (auto const links = account_.links_with_rejections(); links != 0)
        out.add("<a class='tag failed' href='#stalls'>Rejections on {}</a>",
                counted(links, "link"));
    if (all_checked_ || violations_ != 0)
        out.add("<a class='tag {}' href='#findings'>{}</a>",
                violations_ == 0 ? "good" : "violation", counted(violations_, "violation"));
    if (suspicious_ != 0)
        out.add("<a class='tag suspicious' href='#findings'>{} suspicious</a>",
                grouped(suspicious_));
    if (known_ != 0)
        out.add("<a class='tag idle' href='#findings'>{} expected</a>", grouped(known_));
    return out.add("</header>{}", inputs_);
}

markup audit_page::account_item(fact const& f) const
{
    markup out;
    out.add("<div class=item><div><span class='tag {}'>{}</span></div><div>", f.css_class, f.label);
    auto const& label = f.about.connection->label;
    if (!f.about.is_link)
        return out.add("<b>Connection</b>{} <small>{}</small><br>{}</div></div>\n", f.when,
                       std::string_view{label}.substr(label.find(' ') + 1), f.text);
    if (std::ranges::any_of(links_, [&](auto const& l) { return l.second.id == f.about.plot; }))
        out.add("<a href='#link-{}'>{}</a>", f.about.plot, link_title(f.about));
    else
        out.add("<b>{}</b>", link_title(f.about));
    return out.add("{} <small>on {}</small><br>{}</div></div>\n", f.when, label, f.text);
}

markup audit_page::account_summary() const
{
    markup items;
    account_.show([&](fact const& f) { items.add("{}", account_item(f)); },
                  [&](std::string const& more) { items.add("<p class=note>{}</p>", more); });
    if (items.empty() && !all_checked_)
        items.add("Some traffic could not be checked; the <a href='#remarks'>remarks</a> say why.");
    else if (items.empty() && links_.empty())
        items.add("No error and no link traffic was seen. An idle link appears only if the "
                  "recording starts before the client connects.");
    else if (items.empty())
        items.add("No error was seen, no link was blocked for {} or longer, and every delivery "
                  "was accepted.",
                  duration_text(stall_min_));
    return markup{}.add("<h2 id=stalls>What happened</h2><div class=card>{}</div>", items);
}

markup audit_page::finding_summary() const
{
    markup items;
    for (auto const& [key, entry] : rules_) {
        auto const& [severity, rule, direction] = key;
        items.add("<div class=item><div><span class='tag {}'>{}{}</span></div><div><b>{}</b> by "
                  "the {}, {}. {}</div></div>\n",
                  entry.known ? "idle" : audit::name(severity), audit::name(severity),
                  entry.known ? ", expected" : "", audit::info(rule).name, sender_name(direction),
                  entry.count == 1 ? "once" : counted(entry.count, "time"), entry.summary);
    }
    if (items.empty())
        items.add("None in the frames that were checked.");
    return markup{}.add("<h2 id=findings>Protocol findings</h2><div class=card>{}</div>", items);
}

std::string audit_page::html() const
{
    auto body = heading();
    body.add("{}{}", account_summary(), finding_summary());
    if (!links_.empty())
        body.add("<h2>Flow control by link</h2>");
    if (link_count_ > links_.size())
        body.add("<p class=note>Showing {} of {}: stalled links first, then the busiest.</p>",
                 links_.size(), counted(link_count_, "link"));
    if (links_untracked_)
        body.add("<p class=note>More than {} links were open at once. The rest were not analysed "
                 "for stalls.</p>",
                 grouped(open_links_max));
    for (auto const& [position, link] : links_)
        body.add("{}{}{}", link.heading, link.outcomes, link.detail);
    if (!rules_.empty())
        body.add("<h2>Frames that led to the findings</h2>");
    for (auto const& [key, entry] : rules_) body.add("{}", entry.detail);
    if (!connections_.empty())
        body.add("<h2>Connections</h2><div class='card wide'><table "
                 "class=grid><tr><th>Number<th>Client<th>Server<th>Frames<th>Findings<th>Final "
                 "state{}</table></div>",
                 connections_);
    if (!remarks_.empty())
        body.add("<h2 id=remarks>Remarks</h2><div class=card>{}</div>", remarks_);
    body.add("<p class=note>Times are seconds from the start of the recording. SASL credentials "
             "and message contents are not included.</p>");
    return html_document(body);
}

}  // namespace sluice::tools

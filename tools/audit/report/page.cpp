// The sections of the page.
#include "tools/audit/report/page.hpp"

#include "tools/audit/report/plot.hpp"
#include "tools/audit/report/stall_text.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/common/progress.hpp"

#include <sluice/codec/printable.hpp>

#include <algorithm>
#include <iterator>
#include <utility>

namespace sluice::tools {
namespace {

bool is_consumer(link_description const& about) noexcept
{
    return about.direction == audit::direction::from_server;
}

markup link_title(link_description const& about)
{
    if (about.address == coordinator_address)
        return markup{}.add("Transaction control link");
    if (about.address.empty())
        return markup{}.add("{} on link <q>{}</q>", is_consumer(about) ? "Consumer" : "Producer",
                            about.name);
    return markup{}.add("{} <q>{}</q>", is_consumer(about) ? "Consumer of" : "Producer to",
                        about.address);
}

markup stall_tag(link_stall const& stall)
{
    auto const label = label_of(stall.cause);
    return markup{}.add("<span class='tag {}'>{}</span>", label.css_class, label.name);
}

markup stall_item(link_timeline const& link, link_stall const& stall, std::uint64_t id)
{
    markup out;
    out.add("<div class=item><div>{}</div><div><a href='#link-{}'>{}</a> ", stall_tag(stall), id,
            link_title(link.about));
    if (stall.to_the_end)
        out.add("stopped at {:.3f} s and did not resume in the remaining {}.",
                in_seconds(stall.from), duration_text(stall.length()));
    else
        out.add("paused at {:.3f} s for {}.", in_seconds(stall.from),
                duration_text(stall.length()));
    if (link.stall_count > 1)
        out.add(" <small>{} in total.</small>", counted(link.stall_count, "stall"));
    if (link.about.estimated)
        out.add(" <small>Estimated.</small>");
    return out.add("<br>{}</div></div>\n", explain_stall(stall, link.about.direction));
}

/// The link's entries under "Why traffic stopped". An idle producer needs no explanation.
markup link_summary(link_timeline const& link, std::uint64_t id)
{
    markup out;
    for (auto const& stall : link.stalls)
        if ((out.empty() || stall.to_the_end) && (stall.blocked() || is_consumer(link.about)))
            out.add("{}", stall_item(link, stall, id));
    if (link.about.failed)
        out.add(
            "<div class=item><div><span class='tag failed'>Ended with an error</span></div><div><a "
            "href='#link-{}'>{}</a> ended at {:.3f} s, when {}.</div></div>\n",
            id, link_title(link.about), in_seconds(link.to), link.about.ending);
    return out;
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

markup link_card(link_timeline const& link, time_series const& window, std::uint64_t id)
{
    auto const& about = link.about;
    markup out;
    out.add("<section class=card id='link-{}'><h3>{}</h3><p class=note>Link <q>{}</q> &middot; {} "
            "&middot; {}</p>",
            id, link_title(about), about.name, about.connection, about.ending);
    if (about.estimated)
        out.add("<p class=note>These values are estimates: frames are missing from the capture, or "
                "a tracking limit was reached.</p>");
    out.add("{}", plot_markup(link, window));
    if (link.stalls.empty())
        out.add("<details><summary>Last frames</summary>{}</details>",
                diagram_markup(link.history.diagram()));
    else
        out.add("{}", stall_table(link));
    return out.add("</section>\n");
}

std::string blocked_link_line(link_description const& about, link_stall const& stall)
{
    return fmt::format(
        "blocked: {} '{}' on {} for {}{}: {}", is_consumer(about) ? "consumer of" : "producer to",
        printable(about.address.empty() ? about.name : about.address), about.connection,
        duration_text(stall.length()), stall.to_the_end ? ", until the end" : "",
        explain_stall(stall, about.direction));
}

bool list_has_room(markup const& list) noexcept
{
    return list.html().size() < audit_page::list_bytes_max;
}

}  // namespace

std::unique_ptr<link_timeline> audit_page::begin_link(audit::time_point now)
{
    if (open_links_ == open_links_max) {
        links_untracked_ = true;
        return nullptr;
    }
    ++open_links_;
    return std::make_unique<link_timeline>(now, stall_min_);
}

void audit_page::end_link(std::unique_ptr<link_timeline> link, time_series const& window)
{
    --open_links_;
    auto const id = ++link_count_;
    auto const worst = link->stalls.empty() ? link_stall{} : link->stalls.front();
    auto summary = link_summary(*link, id);
    auto level = link->about.failed ? 2 : summary.empty() ? 0 : 1;
    if (worst.blocked()) {
        ++stalled_links_;
        if (blocked_links_.size() < plots_max)
            blocked_links_.push_back(blocked_link_line(link->about, worst));
        else
            ++blocked_unlisted_;
        level = worst.to_the_end ? 4 : 3;
    }
    auto const& sent = link->deliveries.buckets();
    rank const position{level, level == 0 ? audit::time_point{} : worst.length(),
                        sent.empty() ? 0 : sent.back().last};
    if (links_.size() == plots_max) {
        if (position <= links_.rbegin()->first)
            return;
        links_.erase(std::prev(links_.end()));
    }
    links_.emplace(position, section{std::move(summary), link_card(*link, window, id)});
}

std::vector<std::string> audit_page::take_blocked_links()
{
    if (auto const more = std::exchange(blocked_unlisted_, 0); more != 0)
        blocked_links_.push_back(counted(more, "more blocked link") + " not listed");
    return std::exchange(blocked_links_, {});
}

void audit_page::add_finding(audit::finding const& f, std::string const& where,
                             frame_history const& history)
{
    ++(f.severity == audit::severity::violation ? violations_ : suspicious_);
    auto const id = violations_ + suspicious_;
    auto& entry = rules_[{f.severity, f.rule, f.direction}];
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
    if (stalled_links_ != 0)
        out.add("<a class='tag credit' href='#stalls'>{}</a>",
                counted(stalled_links_, "blocked link"));
    if (all_checked_ || violations_ != 0)
        out.add("<a class='tag {}' href='#findings'>{}</a>",
                violations_ == 0 ? "good" : "violation", counted(violations_, "violation"));
    if (suspicious_ != 0)
        out.add("<a class='tag suspicious' href='#findings'>{} suspicious</a>",
                grouped(suspicious_));
    return out.add("</header>{}", inputs_);
}

markup audit_page::stall_summary() const
{
    markup items;
    for (auto const& [position, link] : links_) items.add("{}", link.summary);
    if (!items.empty())
        return markup{}.add("<h2 id=stalls>Why traffic stopped</h2><div class=card>{}</div>",
                            items);
    if (links_.empty())
        items.add("No link traffic was seen. Start recording before the client connects.");
    else
        items.add("No link was seen to be blocked for {} or longer.", duration_text(stall_min_));
    return markup{}.add("<h2 id=stalls>Stalls</h2><div class=card>{}</div>", items);
}

markup audit_page::finding_summary() const
{
    markup items;
    for (auto const& [key, entry] : rules_) {
        auto const& [severity, rule, direction] = key;
        items.add("<div class=item><div><span class='tag {0}'>{0}</span></div><div><b>{1}</b> by "
                  "the {2}, {3}. {4}</div></div>\n",
                  audit::name(severity), audit::info(rule).name,
                  direction == audit::direction::from_client ? "client" : "server",
                  entry.count == 1 ? "once" : counted(entry.count, "time"), entry.summary);
    }
    if (items.empty())
        items.add("None in the frames that were checked.");
    return markup{}.add("<h2 id=findings>Protocol findings</h2><div class=card>{}</div>", items);
}

std::string audit_page::html() const
{
    auto body = heading();
    body.add("{}{}", stall_summary(), finding_summary());
    if (!links_.empty())
        body.add("<h2>Flow control by link</h2>");
    if (link_count_ > links_.size())
        body.add("<p class=note>Showing {} of {}: stalled links first, then the busiest.</p>",
                 links_.size(), counted(link_count_, "link"));
    if (links_untracked_)
        body.add("<p class=note>More than {} links were open at once. The rest were not analysed "
                 "for stalls.</p>",
                 grouped(open_links_max));
    for (auto const& [position, link] : links_) body.add("{}", link.detail);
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

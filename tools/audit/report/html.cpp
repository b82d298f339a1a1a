// Escaping, sequence diagrams and the style sheet.
#include "tools/audit/report/html.hpp"

#include "tools/audit/report/text.hpp"

#include <sluice/codec/printable.hpp>

#include <format>

namespace sluice::tools {
namespace {

constexpr std::string_view document_start = R"(<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
)";

constexpr std::string_view document_style = R"(<style>
:root { color-scheme: light dark; --page: #f5f6f8; --card: #fff; --ink: #1b2330; --dim: #5a6577;
  --rule: #dce0e7; --blue: #1f5fc4; --red: #c22a2a; --amber: #a35a00; --green: #17753c;
  --violet: #7a3fc0; --mono: ui-monospace, Menlo, Consolas, "Liberation Mono", monospace }
@media (prefers-color-scheme: dark) { :root { --page: #12161c; --card: #1b212a; --ink: #e4e8ee;
  --dim: #9ba6b6; --rule: #343d4a; --blue: #7db0ff; --red: #ff8a85; --amber: #f2b457;
  --green: #6bd394; --violet: #c5a0f8 } }
body { margin: 0 auto; max-width: 1040px; padding: 24px 16px; background: var(--page);
  color: var(--ink); font: 15px/1.45 -apple-system, "Segoe UI", Arial, sans-serif;
  overflow-wrap: anywhere }
h1 { font-size: 24px; margin: 0 auto 0 0 } h2 { font-size: 17px; margin: 24px 0 8px }
h3 { font-size: 16px; margin: 0 } p { margin: 4px 0 }
header { display: flex; flex-wrap: wrap; gap: 8px; align-items: center }
a, summary { color: var(--blue); text-decoration: none; cursor: pointer }
a:hover { text-decoration: underline } summary { margin-top: 8px; font-size: 14px }
small, .note { color: var(--dim); font-size: 13px } code { font: 13px var(--mono) }
.violation, .failed { --tone: var(--red) } .suspicious, .credit { --tone: var(--amber) }
.window { --tone: var(--violet) } .idle { --tone: var(--dim) } .good { --tone: var(--green) }
.tag { background: var(--tone); color: var(--card); border-radius: 4px; padding: 2px 8px;
  font-size: 13px; font-weight: 600; white-space: nowrap }
.card { background: var(--card); border: 1px solid var(--rule); border-radius: 8px;
  padding: 12px 16px; margin-bottom: 12px; scroll-margin: 12px }
.card:target { outline: 2px solid var(--blue) } .wide { overflow-x: auto }
.item { display: grid; grid-template-columns: 176px 1fr; gap: 4px; padding: 3px 0 }
.item + .item { border-top: 1px solid var(--rule); margin-top: 6px; padding-top: 9px }
.item a { font-weight: 600 }
@media (max-width: 640px) { .item { grid-template-columns: 1fr } }
table { border-collapse: collapse; width: 100%; min-width: 620px; font-size: 13px }
th, td { text-align: left; padding: 4px 12px 4px 0; vertical-align: top }
th { color: var(--dim); white-space: nowrap } .grid td { border-top: 1px solid var(--rule) }
.sequence { margin-top: 8px; width: 99% }
.sequence th:last-child { padding-right: 0; color: var(--ink) }
.sequence th span { float: right }
.sequence td { width: 1%; white-space: nowrap; color: var(--dim) }
.sequence td:last-child { width: auto; white-space: normal; padding: 4px 0; text-align: center;
  border: solid var(--dim); border-width: 0 2px }
.arrow { position: relative; border-bottom: 2px solid; color: var(--blue); font-weight: 600 }
.arrow::after { content: ""; position: absolute; bottom: -6px; border: 5px solid transparent }
.right::after { right: -5px; border-left: 11px solid }
.left::after { left: -5px; border-right: 11px solid } .left { color: var(--green) }
.sequence code { font-size: 12px }
.fault { background: #e0303020 } .fault .arrow, .fault td { color: var(--red) }
svg { display: block; width: 100%; min-width: 720px; margin-top: 6px }
svg text { fill: var(--dim); font-size: 12px } svg .name { fill: var(--ink); font-weight: 600 }
.axis { stroke: var(--rule); fill: none } .area { fill: var(--blue); opacity: .08 }
.curve { stroke: var(--blue); stroke-width: 1.5; fill: none; stroke-linejoin: round }
.stall rect { fill: var(--tone) } .stall .band { opacity: .09 } .stall:hover .band { opacity: .2 }
.stall text { fill: var(--card); font-weight: 600; text-anchor: middle }
.stall path { stroke: var(--tone); stroke-width: 4 }
</style></head><body>
)";

}  // namespace

std::string markup::escape(std::string_view text)
{
    std::string out;
    for (char const c : printable(text, std::string::npos)) {
        switch (c) {
        case '&': out += "&amp;"; break;
        case '<': out += "&lt;"; break;
        case '>': out += "&gt;"; break;
        case '"': out += "&#34;"; break;
        case '\'': out += "&#39;"; break;
        default: out += c;
        }
    }
    return out;
}

markup diagram_markup(sequence_diagram const& rows)
{
    markup out;
    out.add("<div class=wide><table class=sequence><tr><th>Time (s)<th>Frame<th>Client "
            "<span>Server</span>");
    for (auto const& row : rows) {
        out.add(
            "<tr class='{}'><td>{:.6f}<td>{}<td><div class='arrow {}'>{}{}</div><code>{}</code>\n",
            row.at_fault ? "fault" : "", in_seconds(row.time), row.frames,
            row.direction == audit::direction::from_client ? "right" : "left", row.title,
            row.at_fault ? " (at fault)" : "", row.fields);
        if (row.omission_follows)
            out.add("<tr><td><td><td>&hellip;");
    }
    return out.add("</table></div>");
}

std::string html_document(markup const& body, std::string_view title)
{
    return std::format("{}{}{}{}</body></html>\n", document_start,
                       markup{}.add("<title>{}</title>\n", title).html(), document_style,
                       body.html());
}

}  // namespace sluice::tools

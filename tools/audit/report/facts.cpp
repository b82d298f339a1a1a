// Wording and JSON keys.
#include "tools/audit/report/facts.hpp"

#include "tools/audit/report/stall_text.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/common/progress.hpp"
#include "tools/json/text.hpp"

#include <algorithm>
#include <array>
#include <format>

namespace sluice::tools {
namespace {

json_object fact_json(std::string_view type, link_description const& about)
{
    auto const& c = *about.connection;
    json_object out;
    out.add("type", type);
    if (c.number != 0)
        out.add("connection", c.number);
    out.add("client", c.client).add("server", c.server);
    if (!c.file.empty())
        out.add("file", c.file);
    if (!about.name.empty())
        out.add("link", about.name);
    if (!about.address.empty())
        out.add("address", about.address);
    if (about.knows_direction)
        out.add("role", about.is_consumer() ? "consumer" : "producer");
    if (about.is_link)
        out.add("estimated", about.estimated);
    return out;
}

/// A log may have no times, and then all of them are zero.
std::string stall_time_text(link_stall const& stall)
{
    if (stall.to == audit::time_point{})
        return " at the end";
    return stall.to_the_end ? std::format(" for {}, until the end", duration_text(stall.length()))
                            : std::format(" for {}, from {:.3f} s", duration_text(stall.length()),
                                          in_seconds(stall.from));
}

std::int64_t as_weight(std::uint64_t count) noexcept
{
    return static_cast<std::int64_t>(std::min<std::uint64_t>(count, INT64_MAX));
}

}  // namespace

std::pair<std::string_view, std::string_view> link_words(link_description const& about)
{
    if (about.address == coordinator_address)
        return {"transaction control link", ""};
    if (!about.knows_direction)
        return {"link", about.name};
    if (!about.address.empty())
        return {about.is_consumer() ? "consumer of" : "producer to", about.address};
    if (!about.name.empty())
        return {about.is_consumer() ? "consumer on link" : "producer on link", about.name};
    return {about.is_consumer() ? "unidentified consumer" : "unidentified producer", ""};
}

std::optional<peer_error> error_of(traced_frame const& frame)
{
    peer_error out{.time = frame.time, .direction = frame.direction, .performative = frame.name};
    auto const take = [&](auto const* f, std::string_view action) {
        if (f == nullptr)
            return;
        out.action = action;
        out.error = f->error;
    };
    take(std::get_if<detach>(&frame.content), "detached the link");
    take(std::get_if<end>(&frame.content), "ended the session");
    take(std::get_if<close>(&frame.content), "closed the connection");
    auto const* const login = std::get_if<sasl_outcome>(&frame.content);
    if (login != nullptr && login->code != sasl_code::ok) {
        using code = std::pair<std::string_view, std::string_view>;
        constexpr std::array codes{code{"sasl:auth", "the credentials were not accepted"},
                                   code{"sasl:sys", "a system error"},
                                   code{"sasl:sys-perm", "a permanent system error"},
                                   code{"sasl:sys-temp", "a temporary system error"},
                                   code{"sasl:unknown", "an undefined code"}};
        auto const& [name, meaning] =
            codes[std::min(static_cast<std::size_t>(login->code), codes.size()) - 1];
        out.action = "refused the login";
        out.error = error_view{.condition = symbol{name}, .description = meaning};
    }
    return out.error ? std::optional{out} : std::nullopt;
}

fact error_fact(link_description about, peer_error const& e, std::string_view place)
{
    // Service Bus puts several ids before the reason. Diagrams, which are many, show less.
    constexpr std::size_t description_max = 1024;
    auto const* const sender = e.direction ? sender_name(*e.direction) : "connection";
    fact out{.kind = fact_kind::error,
             .weight = {0, -e.time.count()},
             .prefix = "error",
             .label = e.performative == "sasl-outcome" ? "Login refused" : "Error",
             .css_class = "failed",
             .text = std::format("The {} {}{}{}.", sender, e.action, e.error ? ": " : "",
                                 peer_error_text(e.error, description_max))};
    if (e.time != audit::time_point{})
        out.when = std::format(" at {:.3f} s", in_seconds(e.time));
    out.when += place;
    auto json = fact_json("error", about);
    json.add("time", in_seconds(e.time)).add("in", e.performative);
    if (e.direction)
        json.add("sender", sender);
    if (e.error)
        json.add("condition", peer_excerpt(e.error->condition.text));
    if (auto const description =
            e.error ? peer_error_description(*e.error, description_max) : std::nullopt)
        json.add("description", *description);
    out.json = json.add("text", out.text).text();
    out.about = std::move(about);
    return out;
}

fact stall_fact(link_description about, link_stall const& stall, std::uint64_t times)
{
    auto const label = label_of(stall.cause);
    bool const blocked = stall.blocked() && !stall.brief;
    fact out{.kind = blocked ? fact_kind::blocked : fact_kind::pause,
             .weight = {stall.length().count(), stall.to_the_end ? 1 : 0},
             .prefix = blocked                               ? "blocked"
                       : stall.brief                         ? "waiting"
                       : stall.cause == stall_cause::unknown ? "paused"
                                                             : "idle",
             .label = label.name,
             .css_class = stall.brief ? "idle" : label.css_class,
             .when = stall_time_text(stall),
             .text = explain_stall(stall, about.direction)};
    if (stall.brief)
        out.text += " The recording ends here, so this may be a normal wait.";
    auto json = fact_json("stall", about);
    json.add("cause", label.key).add("blocked", blocked).add("time", in_seconds(stall.from));
    json.add("seconds", in_seconds(stall.length())).add("until_end", stall.to_the_end);
    if (stall.cause >= stall_cause::tcp_window)
        json.add("direction", audit::name(stall.outage_direction));
    if (about.is_link)
        json.add("unsettled", stall.unsettled).add("times", times);
    out.json = json.add("text", out.text).text();
    if (times > 1 && !stall.brief)
        out.text += std::format(" This happened {}.", counted(times, "time"));
    out.about = std::move(about);
    return out;
}

fact outcome_fact(link_description about, outcome_tally const& outcomes)
{
    auto const rejections = outcomes.count(delivery_fate::rejected);
    auto const returns =
        outcomes.count(delivery_fate::released) + outcomes.count(delivery_fate::modified);
    auto const others = outcomes.deliveries() - outcomes.count(delivery_fate::accepted);
    fact out{.kind = others != 0 ? fact_kind::outcomes : fact_kind::accepted,
             .weight = {as_weight(rejections), returns != 0 ? as_weight(returns) : -1},
             .prefix = "outcomes",
             .label = rejections != 0 ? "Rejected"
                      : returns != 0  ? "Returned"
                                      : "No outcome",
             .css_class = rejections != 0 ? "failed"
                          : returns != 0  ? "credit"
                                          : "idle",
             .text = outcomes.text()};
    if (about.estimated)
        out.text += " Frames are missing, so these are estimates.";
    auto json = fact_json("outcomes", about);
    json.add("deliveries", outcomes.deliveries());
    for (auto const& [key, fate] : {std::pair{"accepted", delivery_fate::accepted},
                                    std::pair{"rejected", delivery_fate::rejected},
                                    std::pair{"released", delivery_fate::released},
                                    std::pair{"modified", delivery_fate::modified},
                                    std::pair{"unknown", delivery_fate::unknown}})
        json.add(key, outcomes.count(fate));
    json.add("without_outcome", outcomes.without_outcome());
    json.add("presettled", outcomes.count(delivery_fate::presettled));
    json.add("transactional", outcomes.has_transactions());
    std::string conditions;
    for (auto const& condition : outcomes.conditions())
        append_json(conditions.append(conditions.empty() ? "" : ","), condition);
    out.json = json.add_json("conditions", "[" + conditions + "]").add("text", out.text).text();
    out.about = std::move(about);
    return out;
}

}  // namespace sluice::tools

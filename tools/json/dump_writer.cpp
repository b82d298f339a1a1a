// Type hints and embedded JSON bodies. An empty hint means that the JSON alone is unambiguous.
#include "tools/json/dump_writer.hpp"

#include "net/text_decoder.hpp"
#include "tools/json/message_json.hpp"
#include "tools/json/tree.hpp"

#include <boost/algorithm/string/predicate.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <bit>
#include <cmath>

namespace sluice::tools {
namespace {

std::string hint_of(value const& v);

void add_hint(json_object& to, std::string_view name, std::string const& hint)
{
    if (!hint.empty())
        to.add_json(name, hint);
}

std::string hint_array(std::vector<std::string> hints)
{
    while (!hints.empty() && hints.back().empty()) hints.pop_back();
    std::ranges::replace(hints, std::string{}, std::string{"null"});
    return hints.empty() ? "" : fmt::format("[{}]", fmt::join(hints, ","));
}

/// @param implied a hint that need not be written
std::string list_hint(value_list const& items, std::string const& implied = {})
{
    std::vector<std::string> hints;
    hints.reserve(items.size());
    for (auto const& item : items) hints.push_back(hint_of(item));
    std::ranges::replace(hints, implied, std::string{});
    return hint_array(std::move(hints));
}

std::string map_hint(value_map const& map, value_type usual_key = value_type::string)
{
    if (!is_json_object(map)) {
        std::vector<std::string> entries;
        for (auto const& [key, content] : map)
            entries.push_back(hint_array({hint_of(key), hint_of(content)}));
        return hint_array(std::move(entries));
    }
    json_object values;
    json_object keys;
    for (auto const& [key, content] : map) {
        add_hint(values, *key.text(), hint_of(content));
        if (key.type() != usual_key)
            keys.add(*key.text(), to_string(key.type()));
    }
    auto const looks_tagged = map.size() == 1 && map.begin()->first.text()->starts_with('@');
    if (values.empty() && keys.empty() && !looks_tagged)
        return {};
    json_object hint;
    hint.add_json("map", values.text());
    if (!keys.empty())
        hint.add_json("keys", keys.text());
    return hint.text();
}

std::string array_hint(value_array const& array)
{
    json_object hint;
    hint.add("array", to_string(array.element));
    add_hint(hint, "items",
             list_hint(array.items, fmt::format("\"{}\"", to_string(array.element))));
    if (!array.descriptors.empty()) {
        std::string descriptors;
        append_json(descriptors, value{array.descriptors});
        hint.add_json("descriptors", descriptors);
        add_hint(hint, "descriptor_types", list_hint(array.descriptors));
    }
    return hint.text();
}

std::string hint_of(value const& v)
{
    if (auto const* const list = v.get_if<value_list>())
        return list_hint(*list);
    if (auto const* const map = v.get_if<value_map>())
        return map_hint(*map);
    if (auto const* const array = v.get_if<value_array>())
        return array_hint(*array);
    if (auto const* const described = v.get_if<described_value>())
        return hint_array({hint_of(described->descriptor), hint_of(described->content)});
    if (auto const* const f = v.get_if<float>(); f && std::isnan(*f))
        return fmt::format("\"float:{:x}\"", std::bit_cast<std::uint32_t>(*f));
    if (auto const* const d = v.get_if<double>(); d && std::isnan(*d))
        return fmt::format("\"double:{:x}\"", std::bit_cast<std::uint64_t>(*d));
    auto const type = v.type();
    if (type < value_type::ubyte || type > value_type::double_ || type == value_type::long_)
        return {};
    return fmt::format("\"{}\"", to_string(type));
}

json_object message_hints(message const& m)
{
    json_object hints;
    add_hint(hints, "delivery_annotations", map_hint(m.delivery_annotations, value_type::symbol));
    add_hint(hints, "message_annotations", map_hint(m.message_annotations, value_type::symbol));
    add_hint(hints, "application_properties", map_hint(m.application_properties));
    std::vector<std::string> sections;
    if (auto const* const v = m.body_value()) {
        add_hint(hints, "value", hint_of(*v));
    } else if (auto const* const sequence = std::get_if<sequence_body>(&m.body)) {
        for (auto const& list : sequence->sections) sections.push_back(list_hint(list));
        add_hint(hints, "sequence", hint_array(std::move(sections)));
    } else if (auto const* const data = std::get_if<data_body>(&m.body);
               data && data->sections.size() > 1) {
        for (auto const& section : data->sections)
            sections.push_back(std::to_string(section.size()));
        add_hint(hints, "data", hint_array(std::move(sections)));
    }
    add_hint(hints, "footer", map_hint(m.footer, value_type::symbol));
    return hints;
}

/// The body on one line, if it is declared as JSON and is valid.
std::optional<std::string> json_body(message const& m)
{
    if (!m.properties.content_type)
        return std::nullopt;
    std::string_view type = m.properties.content_type->text;
    type = type.substr(0, type.find_first_of("; "));
    if (!boost::iends_with(type, "/json") && !boost::iends_with(type, "+json"))
        return std::nullopt;
    auto const body = m.body_text().value_or("");
    auto const text = net::detail::without_byte_order_mark(body);
    if (text.empty() || !is_embeddable_json(text))
        return std::nullopt;
    // In valid JSON, C0 controls occur only between tokens, and other controls only in strings.
    std::string out;
    for (std::string_view rest = text; !rest.empty();) {
        auto const character = rest.substr(0, std::max<std::size_t>(utf8_character(rest), 1));
        if (auto const code = control_code(character); !code)
            out += character;
        else if (*code >= 0x20)
            out += fmt::format("\\u{:04x}", *code);
        rest.remove_prefix(character.size());
    }
    return out;
}

}  // namespace

std::string dump_line(message const& m, json_object first)
{
    add_sections(first, m);
    if (auto const body = json_body(m))
        first.add_json("json", *body);
    if (auto const hints = message_hints(m); !hints.empty())
        first.add_json("types", hints.text());
    return std::move(first).text();
}

}  // namespace sluice::tools

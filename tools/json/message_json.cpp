// Messages and AMQP values as JSON.
#include "tools/json/message_json.hpp"

#include "codec/text_encoding.hpp"
#include "tools/common/number_text.hpp"

#include <boost/locale/encoding_utf.hpp>

#include <cmath>
#include <format>
#include <utility>

namespace sluice::tools {
namespace {

template <class T>
std::string scalar_json(T const& v)
{
    if constexpr (std::same_as<T, char32_t>)
        return json_object{}.add("@char", boost::locale::conv::utf_to_utf<char>(&v, &v + 1)).text();
    else if constexpr (std::integral<T>)
        return std::format("{}", v);
    else if constexpr (std::floating_point<T>)
        return std::isfinite(v) ? number_text(v) : json_number(v);
    else if constexpr (std::same_as<T, timestamp>)
        return json_object{}.add("@timestamp", v.milliseconds).text();
    else if constexpr (std::same_as<T, uuid>)
        return json_object{}.add("@uuid", std::format("{}", v)).text();
    else
        return json_object{}.add("@decimal", hex_text(v.octets)).text();
}

template <class... T>
void write_first_of(text_sink const& out, value const& v)
{
    auto const write = [&](auto const* held) {
        if (held)
            out(scalar_json(*held));
        return held != nullptr;
    };
    if (!(write(v.get_if<T>()) || ...))
        out("null");
}

void write_scalar(text_sink const& out, value const& v)
{
    write_first_of<std::int32_t, std::int64_t, bool, double, std::uint8_t, std::uint16_t,
                   std::uint32_t, std::uint64_t, std::int8_t, std::int16_t, float, decimal32,
                   decimal64, decimal128, char32_t, timestamp, uuid>(out, v);
}

void write_binary(text_sink const& out, std::string_view content)
{
    out(R"({"@binary":")");
    write_base64(out, content);
    out("\"}");
}

void write_map(text_sink const& out, encoded_value const& map)
{
    auto items = map.items();
    if (map.has_distinct_text_keys()) {
        json_members o{out};
        while (items.left() != 0) {
            o.add(items.next().content());
            write_json(out, items.next());
        }
        return o.close();
    }
    out(R"({"@map":[)");
    while (items.left() != 0) {
        write_json(out, items.take(2));
        out(items.left() != 0 ? "," : "]}");
    }
}

/// The descriptors of an array belong to each of its items.
void write_array(text_sink const& out, encoded_value const& array)
{
    auto const descriptors = array.descriptors();
    out("[");
    for (auto items = array.items(); items.left() != 0;) {
        for (auto rest = descriptors; rest.left() != 0; out(",")) {
            out(R"({"@described":[)");
            write_json(out, rest.next());
        }
        write_json(out, items.next());
        for (auto open = descriptors.left(); open != 0; --open) out("]}");
        if (items.left() != 0)
            out(",");
    }
    out("]");
}

void add_header(json_members& to, header const& h)
{
    json_members o{to, "header"};
    auto const flag = [&](std::string_view name, std::optional<bool> v) {
        if (v)
            o.add(name)(*v ? "true" : "false");
    };
    auto const count = [&](std::string_view name, std::optional<std::uint32_t> v) {
        if (v)
            o.add(name)(std::to_string(*v));
    };
    flag("durable", h.durable);
    count("priority", h.priority);
    count("ttl", h.ttl);
    flag("first_acquirer", h.first_acquirer);
    count("delivery_count", h.delivery_count);
    o.close();
}

void add_properties(json_members& to, properties const& p)
{
    json_members o{to, "properties"};
    auto const any = [&](std::string_view name, raw_value v) {
        if (!is_null(v))
            write_json(o.add(name), encoded_value{v});
    };
    auto const text = [&](std::string_view name, std::optional<std::string_view> v) {
        if (v)
            write_json_string(o.add(name), *v);
    };
    auto const symbolic = [&](std::string_view name, symbol v) {
        if (!v.text.empty())
            text(name, v.text);  // cannot be anything but a symbol
    };
    auto const fixed = [&](std::string_view name, auto const& v) {
        if (v)
            write_scalar(o.add(name), value{*v});
    };
    any("message_id", p.message_id);
    if (p.user_id)
        write_binary(o.add("user_id"), sluice::detail::as_chars(*p.user_id));
    any("to", p.to);
    text("subject", p.subject);
    any("reply_to", p.reply_to);
    any("correlation_id", p.correlation_id);
    symbolic("content_type", p.content_type);
    symbolic("content_encoding", p.content_encoding);
    fixed("absolute_expiry_time", p.absolute_expiry_time);
    fixed("creation_time", p.creation_time);
    text("group_id", p.group_id);
    fixed("group_sequence", p.group_sequence);
    text("reply_to_group_id", p.reply_to_group_id);
    o.close();
}

void add_body(json_members& o, checked_message const& m)
{
    auto const kind = m.sections().body;
    if (kind == body_kind::value) {
        write_json(o.add("value"), m.body_value());
    } else if (kind == body_kind::data) {
        auto const& out = o.add("data");
        out("\"");
        m.for_each_part([](std::string_view part) { return part.size() / 3 * 3; },
                        [&out](std::string_view part) { write_base64(out, part); });
        out("\"");
    } else if (kind == body_kind::sequence) {
        auto const& out = o.add("sequence");
        auto const* separator = "[";
        for (body_reader body{m.sections()}; auto const list = body.next(); separator = ",") {
            out(separator);
            write_json(out, encoded_value{*list}.items());
        }
        out("]");
    }
}

}  // namespace

void write_json(text_sink const& out, encoded_value const& v)
{
    switch (v.type()) {
    case value_type::binary: return write_binary(out, v.content());
    case value_type::string: return write_json_string(out, v.content());
    case value_type::symbol:
        out(R"({"@symbol":)");
        write_json_string(out, v.content());
        return out("}");
    case value_type::list: return write_json(out, v.items());
    case value_type::map: return write_map(out, v);
    case value_type::array: return write_array(out, v);
    case value_type::described:
        out(R"({"@described":)");
        write_json(out, v.items());
        return out("}");
    default: return write_scalar(out, v.scalar());
    }
}

void write_json(text_sink const& out, value_items items)
{
    out("[");
    while (items.left() != 0) {
        write_json(out, items.next());
        if (items.left() != 0)
            out(",");
    }
    out("]");
}

void append_json(std::string& to, value const& v)
{
    auto const encoding = encoded(v);
    write_json([&to](std::string_view part) { to += part; }, encoded_value{raw_value{encoding}});
}

void add_sections(json_members& o, checked_message const& m)
{
    auto const map = [&o](std::string_view name, raw_value raw) {
        if (encoded_value const content{raw}; content.items().left() != 0)
            write_map(o.add(name), content);
    };
    auto const& sections = m.sections();
    add_header(o, sections.header);
    map("delivery_annotations", sections.delivery_annotations);
    map("message_annotations", sections.message_annotations);
    add_properties(o, sections.properties);
    map("application_properties", sections.application_properties);
    add_body(o, m);
    map("footer", sections.footer);
}

}  // namespace sluice::tools

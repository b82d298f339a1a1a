// The sections of a message from the members of a JSON object. Unknown members are errors, because
// ignoring one would drop data.
#include "tools/json/dump_reader.hpp"

#include "net/text_decoder.hpp"
#include "tools/json/scalar_text.hpp"
#include "tools/json/text.hpp"
#include "tools/json/value.hpp"

#include <set>

namespace sluice::tools {
namespace {

template <class T>
T json_as(json_tree const& json)
{
    auto v = value_from_json(json, value{T{}}.type());
    return std::move(*v.template get_if<T>());
}

/// Each call stores the member in `field` if it has that name, and returns whether it has.
struct field_matcher {
    json_tree const& member;

    template <class T>
    bool operator()(std::string_view name, std::optional<T>& field) const
    {
        if (member.key == name && !member.is_null())
            field = json_as<T>(member);
        return member.key == name;
    }

    /// The only numeric type of a message id is ulong. [3.2.11]
    bool operator()(std::string_view name, value& id) const
    {
        if (member.key == name)
            id = member.is == json_tree::kind::number && number<std::uint64_t>(member.text)
                     ? value_from_json(member, value_type::ulong)
                     : value_from_json(member, json_tree{});
        return member.key == name;
    }
};

void read_header_fields(json_tree const& json, header& h)
{
    for_each_member(json, [&](json_tree const& member) {
        field_matcher const is{member};
        if (!(is("durable", h.durable) || is("priority", h.priority) || is("ttl", h.ttl)
              || is("first_acquirer", h.first_acquirer) || is("delivery_count", h.delivery_count)))
            throw std::invalid_argument{"unknown header field"};
    });
}

void read_property_fields(json_tree const& json, message_properties& p)
{
    for_each_member(json, [&](json_tree const& member) {
        field_matcher const is{member};
        if (!(is("message_id", p.message_id) || is("user_id", p.user_id) || is("to", p.to)
              || is("subject", p.subject) || is("reply_to", p.reply_to)
              || is("correlation_id", p.correlation_id) || is("content_type", p.content_type)
              || is("content_encoding", p.content_encoding)
              || is("absolute_expiry_time", p.absolute_expiry_time)
              || is("creation_time", p.creation_time) || is("group_id", p.group_id)
              || is("group_sequence", p.group_sequence)
              || is("reply_to_group_id", p.reply_to_group_id)))
            throw std::invalid_argument{"unknown property; your own go in application_properties"};
    });
}

template <class T>
T section_content(json_tree const& json, json_tree const& hint,
                  value_type usual_key = value_type::string)
{
    auto v = value_from_json(json, hint, usual_key);
    if (auto* const content = v.get_if<T>())
        return std::move(*content);
    throw std::invalid_argument{std::same_as<T, value_map> ? "expected a map" : "expected a list"};
}

data_body read_data_sections(json_tree const& json, json_tree const& sizes)
{
    auto all = parse_base64(require_kind(json, json_tree::kind::string).text);
    data_body out;
    if (sizes.items.empty()) {
        out.sections.push_back(std::move(all));
        return out;
    }
    bytes_view rest = all;
    for (auto const& item : sizes.items) {
        auto const size = json_as<std::uint32_t>(item);
        if (size > rest.size())
            break;
        out.sections.emplace_back(rest.data(), rest.data() + size);
        rest = rest.subspan(size);
    }
    if (!rest.empty() || out.sections.size() != sizes.items.size())
        throw std::invalid_argument{"its length differs from the section sizes in \"types\""};
    return out;
}

void read_dump_body(json_tree const& json, json_tree const& hint, message& m)
{
    if (m.kind() != body_kind::none)
        throw std::invalid_argument{"a message has only one of value, data and sequence"};
    if (json.key == "value") {
        m.body = value_from_json(json, hint);
    } else if (json.key == "data") {
        m.body = read_data_sections(json, hint);
    } else {
        auto& lists = m.body.emplace<sequence_body>().sections;
        for (auto const& list : require_kind(json, json_tree::kind::array).items)
            lists.push_back(section_content<value_list>(list, hint.item(lists.size())));
    }
}

/// "json" is a copy of the body, or else the body itself. An edit to one copy must not be lost.
void apply_json_body(json_tree json, message& m)
{
    if (m.kind() == body_kind::none) {
        auto const text = serialize(json);
        m.body = message{std::as_bytes(std::span{text})}.body;
        if (!m.properties.content_type)
            m.properties.content_type = symbol_string{"application/json"};
        return;
    }
    auto const marked = m.body_text().value_or("");
    if (auto const text = net::detail::without_byte_order_mark(marked);
        !text.empty() && is_embeddable_json(text)) {
        auto body = json_parser{}.add_line(text).value();
        normalize(body);
        normalize(json);
        if (serialize(body) == serialize(json))
            return;
    }
    throw std::invalid_argument{
        R"("json" differs from the body in "data" or "value"; delete the one that you do not want)"};
}

dumped_message read_dump_object(json_tree const& json)
{
    dumped_message out;
    auto& m = out.content;
    std::set<std::string_view> seen;
    for_each_member(json, [&](json_tree const& member) {
        auto const& key = member.key;
        auto const& hint = json.member("types").member(key);
        if (!seen.insert(key).second)
            throw std::invalid_argument{"duplicate key"};
        if (key == "header")
            read_header_fields(member, m.header);
        else if (key == "properties")
            read_property_fields(member, m.properties);
        else if (key == "delivery_annotations")
            m.delivery_annotations = section_content<value_map>(member, hint, value_type::symbol);
        else if (key == "message_annotations")
            m.message_annotations = section_content<value_map>(member, hint, value_type::symbol);
        else if (key == "application_properties")
            m.application_properties = section_content<value_map>(member, hint);
        else if (key == "footer")
            m.footer = section_content<value_map>(member, hint, value_type::symbol);
        else if (key == "value" || key == "data" || key == "sequence")
            read_dump_body(member, hint, m);
        else if (key == "message_format")
            out.format = json_as<std::uint32_t>(member);
        else if (key != "json" && key != "types" && key != "delivery_tag" && key != "settled")
            throw std::invalid_argument{
                "unknown key; --input json reads the output of 'sluice "
                "recv --format json'. Use --input text to send each line as a body"};
    });
    out.was_received = seen.contains("delivery_tag");
    if (seen.contains("json"))
        apply_json_body(json.member("json"), m);
    return out;
}

}  // namespace

std::optional<dumped_message> dump_reader::add_line(std::string_view line)
{
    auto const first = line.find_first_not_of(" \t\r");
    if (first == std::string_view::npos)
        return std::nullopt;
    if (pending_bytes_ == 0 && line[first] == '[')
        throw std::invalid_argument{"expected an object, found an array; split it with jq '.[]'"};
    pending_bytes_ += line.size();
    if (pending_bytes_ > object_max)
        throw std::invalid_argument{"the JSON object is larger than 2 GiB"};
    auto const json = parser_.add_line(line);
    if (!json)
        return std::nullopt;
    pending_bytes_ = 0;
    if (json->items.size() == 1 && !json->member("summary").member("received").is_null())
        return std::nullopt;
    return read_dump_object(*json);
}

void dump_reader::finish() const
{
    if (pending_bytes_ != 0)
        throw std::invalid_argument{"the input ends inside a JSON object"};
}

}  // namespace sluice::tools

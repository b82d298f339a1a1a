// Bodies as text, messages as JSON lines.
#include "tools/messages/message_output.hpp"

#include "codec/text_encoding.hpp"
#include "tools/json/dump_writer.hpp"

namespace sluice::tools {
namespace {

/// Calls `take` with parts that end between two characters, if `content` is UTF-8.
template <class Take>
void for_each_text_part(std::string_view content, Take take)
{
    while (!content.empty()) {
        auto const size = content.size() <= text_part_max
                              ? content.size()
                              : whole_characters(content.substr(0, text_part_max));
        take(content.substr(0, size));
        content.remove_prefix(size);
    }
}

void write_hexadecimal(text_sink const& out, std::string_view content)
{
    for_each_text_part(content, [&out](std::string_view part) {
        out(hex_text(std::as_bytes(std::span{part})));
    });
}

void write_trace_text(text_sink const& out, encoded_value const& v);

void write_trace_items(text_sink const& out, value_items items, bool is_map = false)
{
    out(is_map ? "{" : "[");
    while (items.left() != 0) {
        write_trace_text(out, items.next());
        if (items.left() != 0)
            out(is_map && items.left() % 2 != 0 ? ": " : ", ");
    }
    out(is_map ? "}" : "]");
}

void write_trace_descriptor(text_sink const& out, encoded_value const& descriptor)
{
    out("@");
    write_trace_text(out, descriptor);
    out(" ");
}

/// Writes what to_string() returns for the decoded value, which converts the scalars.
void write_trace_text(text_sink const& out, encoded_value const& v)
{
    switch (v.type()) {
    case value_type::binary: out("0x"); return write_hexadecimal(out, v.content());
    case value_type::string:
        out("\"");
        for_each_text_part(v.content(), [&out](std::string_view part) {
            auto const quoted = to_string(value{part});
            out(std::string_view{quoted}.substr(1, quoted.size() - 2));
        });
        return out("\"");
    case value_type::symbol:
        out(":");
        return for_each_text_part(v.content(), [&out](std::string_view part) {
            out(to_string(value{symbol{part}}).substr(1));
        });
    case value_type::list: return write_trace_items(out, v.items());
    case value_type::map: return write_trace_items(out, v.items(), true);
    case value_type::array:
        for (auto rest = v.descriptors(); rest.left() != 0;)
            write_trace_descriptor(out, rest.next());
        out(to_string(v.element_type()));
        return write_trace_items(out, v.items());
    case value_type::described: {
        auto both = v.items();
        write_trace_descriptor(out, both.next());
        return write_trace_text(out, both.next());
    }
    default: return out(to_string(v.scalar()));
    }
}

}  // namespace

void write_body_for_people(text_sink const& out, checked_message const& m)
{
    if (m.has_text())
        return m.for_each_part(whole_characters, out);
    if (m.has_bytes()) {
        out("0x");
        return m.for_each_part([](std::string_view part) { return part.size(); },
                               [&out](std::string_view part) { write_hexadecimal(out, part); });
    }
    if (m.sections().body == body_kind::value)
        return write_trace_text(out, m.body_value());
    auto const* separator = "";
    for (body_reader body{m.sections()}; auto const list = body.next(); separator = " ") {
        out(separator);
        write_trace_items(out, encoded_value{*list}.items());
    }
}

void write_line(client::delivery const& d, output_format format, text_sink const& out)
{
    if (format == output_format::none)
        return;
    checked_message const m{d.body()};
    if (format == output_format::text) {
        write_body_for_people(out, m);
    } else {
        json_members line{out};
        write_json_string(line.add("delivery_tag"), to_base64(d.tag()));
        if (d.settled())
            line.add("settled")("true");
        if (d.message_format() != 0)
            line.add("message_format")(std::to_string(d.message_format()));
        add_dump(line, m);
        line.close();
    }
    out("\n");
}

}  // namespace sluice::tools

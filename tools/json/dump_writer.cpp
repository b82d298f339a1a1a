// Type hints and embedded JSON bodies. A value has no hint if its JSON alone is unambiguous.
#include "tools/json/dump_writer.hpp"

#include "net/text_decoder.hpp"
#include "tools/json/message_json.hpp"
#include "tools/json/tree.hpp"

#include <boost/algorithm/string/predicate.hpp>

#include <algorithm>
#include <bit>
#include <cmath>
#include <format>
#include <utility>

namespace sluice::tools {
namespace {

/// Whether the type of a number is known from the array that has it.
enum class number_type : bool { unknown, implied };

/// A JSON array with null for each value that has no hint, except after the last hint.
class hint_array {
public:
    explicit hint_array(text_sink const& out) noexcept : out_{out} {}

    void skip() noexcept { ++skipped_; }
    /// @returns where to write the hint
    text_sink const& add()
    {
        out_(std::exchange(separator_, ","));
        for (; skipped_ != 0; --skipped_) out_("null,");
        return out_;
    }
    /// @pre add() has been called
    void close() { out_("]"); }

private:
    text_sink const& out_;
    char const* separator_ = "[";
    std::size_t skipped_ = 0;
};

/// The type and the bits of a NaN; empty for every other value.
std::string nan_hint(encoded_value const& v)
{
    if (v.type() != value_type::float_ && v.type() != value_type::double_)
        return {};
    auto const content = v.scalar();
    if (auto const* const f = content.get_if<float>(); f && std::isnan(*f))
        return std::format("float:{:x}", std::bit_cast<std::uint32_t>(*f));
    if (auto const* const d = content.get_if<double>(); d && std::isnan(*d))
        return std::format("double:{:x}", std::bit_cast<std::uint64_t>(*d));
    return {};
}

bool has_hint(encoded_value const& v, number_type numbers = number_type::unknown);
void write_hint(text_sink const& out, encoded_value const& v);

bool has_hints(value_items items, number_type numbers = number_type::unknown)
{
    while (items.left() != 0)
        if (has_hint(items.next(), numbers))
            return true;
    return false;
}

bool has_map_hint(encoded_value const& map, value_type usual_key)
{
    auto items = map.items();
    auto const has_one_entry = items.left() == 2;
    auto is_unusual_object = false;
    while (items.left() != 0) {
        auto const key = items.next();
        if (has_hint(key) || has_hint(items.next()))
            return true;
        auto const looks_tagged = has_one_entry && key.is_text() && key.content().starts_with('@');
        is_unusual_object = is_unusual_object || looks_tagged || key.type() != usual_key;
    }
    return is_unusual_object && map.has_distinct_text_keys();
}

bool has_hint(encoded_value const& v, number_type numbers)
{
    auto const type = v.type();
    if (type == value_type::map)
        return has_map_hint(v, value_type::string);
    if (type >= value_type::list)
        return type == value_type::array || has_hints(v.items());
    if (numbers == number_type::implied)
        return !nan_hint(v).empty();
    return type >= value_type::ubyte && type <= value_type::double_ && type != value_type::long_;
}

/// @pre has_hints()
void write_hints(text_sink const& out, value_items items,
                 number_type numbers = number_type::unknown)
{
    hint_array hints{out};
    while (items.left() != 0) {
        auto const item = items.next();
        has_hint(item, numbers) ? write_hint(hints.add(), item) : hints.skip();
    }
    hints.close();
}

/// @pre has_map_hint()
void write_map_hint(text_sink const& out, encoded_value const& map, value_type usual_key)
{
    if (!map.has_distinct_text_keys()) {
        hint_array entries{out};
        for (auto items = map.items(); items.left() != 0;) {
            auto const entry = items.take(2);
            has_hints(entry) ? write_hints(entries.add(), entry) : entries.skip();
        }
        return entries.close();
    }
    json_members hint{out};
    json_members values{hint.add("map")};
    for (auto items = map.items(); items.left() != 0;) {
        auto const key = items.next();
        if (auto const content = items.next(); has_hint(content))
            write_hint(values.add(key.content()), content);
    }
    values.close();
    json_members keys{hint, "keys"};
    for (auto items = map.items(); items.left() != 0; items.next())
        if (auto const key = items.next(); key.type() != usual_key)
            write_json_string(keys.add(key.content()), to_string(key.type()));
    keys.close();
    hint.close();
}

void write_array_hint(text_sink const& out, encoded_value const& array)
{
    json_members hint{out};
    write_json_string(hint.add("array"), to_string(array.element_type()));
    if (has_hints(array.items(), number_type::implied))
        write_hints(hint.add("items"), array.items(), number_type::implied);
    auto const descriptors = array.descriptors();
    if (descriptors.left() != 0)
        write_json(hint.add("descriptors"), descriptors);
    if (has_hints(descriptors))
        write_hints(hint.add("descriptor_types"), descriptors);
    hint.close();
}

/// @pre has_hint()
void write_hint(text_sink const& out, encoded_value const& v)
{
    if (v.type() == value_type::map)
        return write_map_hint(out, v, value_type::string);
    if (v.type() == value_type::array)
        return write_array_hint(out, v);
    if (v.type() >= value_type::list)
        return write_hints(out, v.items());
    auto const nan = nan_hint(v);
    write_json_string(out, nan.empty() ? to_string(v.type()) : nan);
}

void add_sequence_hint(json_members& hints, message_view const& m)
{
    auto has_any = false;
    for (body_reader body{m}; auto const list = body.next();)
        has_any = has_any || has_hint(encoded_value{*list});
    if (!has_any)
        return;
    hint_array sections{hints.add("sequence")};
    for (body_reader body{m}; auto const list = body.next();) {
        encoded_value const section{*list};
        has_hint(section) ? write_hint(sections.add(), section) : sections.skip();
    }
    sections.close();
}

void add_hints(json_members& line, checked_message const& m)
{
    json_members hints{line, "types"};
    auto const map = [&hints](std::string_view name, raw_value raw, value_type usual_key) {
        if (encoded_value const content{raw}; has_map_hint(content, usual_key))
            write_map_hint(hints.add(name), content, usual_key);
    };
    auto const& sections = m.sections();
    map("delivery_annotations", sections.delivery_annotations, value_type::symbol);
    map("message_annotations", sections.message_annotations, value_type::symbol);
    map("application_properties", sections.application_properties, value_type::string);
    if (has_hint(m.body_value())) {
        write_hint(hints.add("value"), m.body_value());
    } else if (sections.body == body_kind::sequence) {
        add_sequence_hint(hints, sections);
    } else if (sections.body_sections > 1) {
        hint_array sizes{hints.add("data")};
        for (body_reader body{sections}; auto const data = body.next();)
            sizes.add()(std::to_string(as<bytes_view>(*data).value_or(bytes_view{}).size()));
        sizes.close();
    }
    map("footer", sections.footer, value_type::symbol);
    hints.close();
}

/// In valid JSON, C0 controls occur only between tokens, and other controls only in strings.
void write_without_controls(text_sink const& out, std::string_view json)
{
    auto const may_be_control = [](unsigned char c) { return c < 0x20 || c == 0x7f || c == 0xc2; };
    while (!json.empty()) {
        auto const plain =
            static_cast<std::size_t>(std::ranges::find_if(json, may_be_control) - json.begin());
        out(json.substr(0, plain));
        if (plain == json.size())
            return;
        auto const character = json.substr(plain, json[plain] == '\xc2' ? 2 : 1);
        if (auto const code = control_code(character); !code)
            out(character);
        else if (*code >= 0x20)
            out(std::format("\\u{:04x}", *code));
        json.remove_prefix(plain + character.size());
    }
}

/// The body on one line, if it is declared as JSON and is valid.
void add_json_body(json_members& line, checked_message const& m)
{
    auto type = m.sections().properties.content_type.text;
    type = type.substr(0, type.find_first_of("; "));
    if (type.empty() || (!boost::iends_with(type, "/json") && !boost::iends_with(type, "+json"))
        || !m.has_text())
        return;
    auto const for_each_part = [&m](auto take) {
        auto is_first = true;
        m.for_each_part(whole_characters, [&](std::string_view part) {
            take(std::exchange(is_first, false) ? net::detail::without_byte_order_mark(part)
                                                : part);
        });
    };
    embeddable_json_check check;
    for_each_part([&check](std::string_view part) { check.add(part); });
    if (!check.finish())
        return;
    auto const& out = line.add("json");
    for_each_part([&out](std::string_view part) { write_without_controls(out, part); });
}

}  // namespace

void add_dump(json_members& line, checked_message const& m)
{
    add_sections(line, m);
    add_json_body(line, m);
    add_hints(line, m);
}

}  // namespace sluice::tools

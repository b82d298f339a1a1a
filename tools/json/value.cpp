// The inverse of append_json() and of the hints that dump_line() writes.
#include "tools/json/value.hpp"

#include "tools/json/scalar_text.hpp"

#include <bit>
#include <format>
#include <map>
#include <ranges>
#include <span>

namespace sluice::tools {
namespace {

using json_kind = json_tree::kind;

value_type hinted_type(json_tree const& hint)
{
    auto const type = type_named(std::string_view{hint.text}.substr(0, hint.text.find(':')));
    if (!type)
        throw std::invalid_argument{std::format("unknown type {} in \"types\"", serialize(hint))};
    return *type;
}

value read_hinted(json_tree const& json, json_tree const& hint)
{
    auto const type = hinted_type(hint);
    if (json.text == "NaN") {
        auto const digits = std::string_view{hint.text}.substr(hint.text.find(':') + 1);
        if (auto const bits = number<std::uint32_t>(digits, 16); bits && type == value_type::float_)
            return std::bit_cast<float>(*bits);
        if (auto const bits = number<std::uint64_t>(digits, 16);
            bits && type == value_type::double_)
            return std::bit_cast<double>(*bits);
    }
    return value_from_json(json, type);
}

value read_number(std::string const& text)
{
    if (text.find_first_of(".eE") != std::string::npos)
        return parse_scalar(value_type::double_, text);
    auto const is_long = text.starts_with('-') || number<std::int64_t>(text);
    return parse_scalar(is_long ? value_type::long_ : value_type::ulong, text);
}

value_list read_list(json_tree const& json, json_tree const& hints)
{
    value_list out;
    for (auto const& item : require_kind(json, json_kind::array).items)
        out.push_back(value_from_json(item, hints.item(out.size())));
    return out;
}

value_map::entry read_pair(json_tree const& json, json_tree const& hints)
{
    auto both = read_list(json, hints);
    if (both.size() != 2)
        throw std::invalid_argument{"expected an array of two values"};
    return {std::move(both[0]), std::move(both[1])};
}

value_array read_array(json_tree const& json, json_tree const& hint)
{
    value_array out{.element = hinted_type(hint.member("array"))};
    if (auto const& descriptors = hint.member("descriptors"); !descriptors.is_null())
        out.descriptors = read_list(descriptors, hint.member("descriptor_types"));
    for (auto const& item : json.items) {
        auto const* content = &item;
        for (std::size_t i = 0; i != out.descriptors.size(); ++i)
            content = &content->member("@described").item(1);
        auto const& own = hint.member("items").item(out.items.size());
        out.items.push_back(value_from_json(*content, own.is_null() ? hint.member("array") : own));
        if (out.items.back().type() != out.element)
            throw std::invalid_argument{"the elements of an array must have the same type"};
    }
    return out;
}

/// Finds hints by key in logarithmic time, because a map can be large.
class hint_index {
public:
    explicit hint_index(json_tree const& hints)
    {
        for (auto const& hint : hints.items) by_key_[hint.key] = &hint;
    }
    json_tree const& operator[](std::string_view key) const
    {
        auto const found = by_key_.find(key);
        return found == by_key_.end() ? none_ : *found->second;
    }

private:
    std::map<std::string_view, json_tree const*> by_key_;
    json_tree none_;
};

value_map read_object(json_tree const& json, json_tree const& hint, value_type usual_key)
{
    hint_index const values{hint.member("map")};
    hint_index const keys{hint.member("keys")};
    value_map out;
    for_each_member(json, [&](json_tree const& member) {
        auto const& key_hint = keys[member.key];
        out.add(parse_scalar(key_hint.is_null() ? usual_key : hinted_type(key_hint), member.key),
                value_from_json(member, values[member.key]));
    });
    return out;
}

/// @returns nullopt if the member's key is not a tag
std::optional<value> read_tagged(json_tree const& member, json_tree const& hint)
{
    std::string_view const tag = member.key;
    if (tag == "@described") {
        auto [descriptor, content] = read_pair(member, hint);
        return value{described_value{std::move(descriptor), std::move(content)}};
    }
    if (tag == "@map") {
        value_map out;
        for (auto const& entry : require_kind(member, json_kind::array).items) {
            auto [key, content] = read_pair(entry, hint.item(out.size()));
            out.add(std::move(key), std::move(content));
        }
        return value{std::move(out)};
    }
    if (tag == "@decimal")
        return value_from_json(member, member.text.size() <= 8    ? value_type::decimal32
                                       : member.text.size() <= 16 ? value_type::decimal64
                                                                  : value_type::decimal128);
    if (tag == "@binary")
        return value{parse_base64(require_kind(member, json_kind::string).text)};
    for (auto const* const known : {"@symbol", "@timestamp", "@uuid", "@char"})
        if (tag == known)
            return value_from_json(member, *type_named(tag.substr(1)));
    return std::nullopt;
}

}  // namespace

json_tree const& require_kind(json_tree const& json, json_tree::kind kind)
{
    static constexpr char const* names[] = {"null",     "a boolean", "a number",
                                            "a string", "an array",  "an object"};
    if (json.is != kind)
        throw std::invalid_argument{std::format("expected {}, found {}",
                                                names[static_cast<std::size_t>(kind)],
                                                names[static_cast<std::size_t>(json.is)])};
    return json;
}

value value_from_json(json_tree const& json, value_type type)
{
    if (type == value_type::binary && json.is != json_kind::object)
        return std::as_bytes(std::span{require_kind(json, json_kind::string).text})
               | std::ranges::to<bytes>();
    // Some tools write every number with a fraction.
    if (json.is == json_kind::number && json.text.ends_with(".0") && type != value_type::string)
        return parse_scalar(type, std::string_view{json.text}.substr(0, json.text.size() - 2));
    if (!json.is_null() && json.is != json_kind::array && json.is != json_kind::object)
        return parse_scalar(type, json.text);
    auto out = value_from_json(json, json_tree{});
    if (out.type() != type)
        throw std::invalid_argument{
            std::format("expected type {}, found {}", to_string(type), to_string(out.type()))};
    return out;
}

value value_from_json(json_tree const& json, json_tree const& hint, value_type usual_key)
{
    if (hint.is == json_kind::string && !json.is_null())
        return read_hinted(json, hint);
    switch (json.is) {
    case json_kind::null: return {};
    case json_kind::boolean: return json.text == "true";
    case json_kind::number: return read_number(json.text);
    case json_kind::string: return json.text;
    case json_kind::array:
        return hint.is == json_kind::object ? value{read_array(json, hint)}
                                            : value{read_list(json, hint)};
    case json_kind::object: break;
    }
    if (hint.is == json_kind::object && hint.member("map").is_null())
        throw std::invalid_argument{R"(write the types of a map as {"map":{KEY:TYPE}})"};
    if (json.items.size() == 1 && hint.is != json_kind::object)
        if (auto tagged = read_tagged(json.items.front(), hint))
            return *std::move(tagged);
    return read_object(json, hint, usual_key);
}

}  // namespace sluice::tools

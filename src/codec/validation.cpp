// The standard's rules for values and message sections. [1.6, 3.2]
#include "detail/map_index.hpp"
#include "detail/quick_message.hpp"
#include "detail/value_access.hpp"
#include "send_check.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/validation.hpp>

#include <algorithm>
#include <utility>

namespace sluice {
namespace {

/// Whether `text` is 4 to 32 bytes of ASCII, as most are. False means that it needs a closer look.
[[gnu::always_inline]] inline bool is_brief_ascii(std::string const& text) noexcept
{
    auto const* const p = reinterpret_cast<std::byte const*>(text.data());
    auto const size = text.size();
    return detail::is_short_ascii(p, size)
           || (size - 17 <= 15 && detail::is_short_ascii(p, 16)
               && detail::is_short_ascii(p + size - 16, 16));
}

/// Whether `v` has a type of which every value is valid.
bool needs_no_check(value const& v) noexcept { return v.type() < value_type::char_; }

using detail::key_identity;

/// Larger maps have an index, which knows whether a key repeats.
constexpr std::size_t pairwise_max = value_access::walk_max;

[[gnu::noinline]] value const* find_repeated_key_by_index(value_map const& map,
                                                          key_identity identity)
{
    detail::map_index complete;
    auto const* index = value_access::index_of(map);
    if (!index || index->covered() != map.size()) {
        complete.extend({map.begin(), map.size()});
        index = &complete;
    }
    auto const at = index->first_repeat(identity);
    return at == detail::map_index::none ? nullptr : &map.begin()[at].first;
}

/// @pre the keys are valid values; with key_identity::text they are strings or symbols
value const* find_repeated_key(value_map const& map, key_identity identity)
{
    if (map.size() > pairwise_max)
        return find_repeated_key_by_index(map, identity);
    auto const by_text = identity == key_identity::text;
    for (auto const& entry : map)
        for (auto const* earlier = map.begin(); earlier != &entry; ++earlier)
            if (by_text ? earlier->first.text() == entry.first.text()
                        : earlier->first == entry.first)
                return &entry.first;
    return nullptr;
}

/// Spares most comparisons of keys: each key sets one bit, and equal keys set the same one.
class key_filter {
public:
    /// @returns false if `key` differs from all that were added before
    bool add(std::string const& key) noexcept
    {
        auto const hash = key.size() + static_cast<unsigned char>(key[key.size() / 2]);
        auto const bit = std::uint64_t{1} << hash % 64;
        return (std::exchange(seen_, seen_ | bit) & bit) != 0;
    }

private:
    std::uint64_t seen_ = 0;
};

/// @pre `key` belongs to `map`, and the keys before it are strings
bool repeats_earlier_key(value_map const& map, std::string const& key) noexcept
{
    for (auto const& entry : map) {
        auto const& earlier = *entry.first.get_if<std::string>();
        if (&earlier == &key)
            break;
        if (earlier == key)
            return true;
    }
    return false;
}

bool is_error_value(value const& v)
{
    auto const encoding = encoded(v);
    bytes_view in{encoding};
    error_view decoded;
    return !decode(in, decoded);
}

/// Each check returns false at the first violation. The check that fails states the rule, and its
/// callers prepend their part of the field's path, so a valid message builds no text.
class validator {
public:
    explicit validator(std::optional<std::string>& violation) noexcept : violation_{violation} {}

    [[gnu::always_inline]] bool check_message(message const& m)
    {
        return (m.delivery_annotations.empty() || check_annotations(m.delivery_annotations, true)
                || within("delivery_annotations"))
               && (m.message_annotations.empty() || check_annotations(m.message_annotations, false)
                   || within("message_annotations"))
               && (check_properties(m.properties) || within("properties."))
               && (check_application_properties(m.application_properties)
                   || within("application_properties"))
               && (check_body(m) || within("body"))
               && (m.footer.empty() || check_annotations(m.footer, false) || within("footer"));
    }

    /// @param depth the number of further levels that `v` may have
    bool check_value(value const& v, unsigned depth)
    {
        switch (v.type()) {
        case value_type::char_: return check_char(*v.get_if<char32_t>());
        case value_type::binary: return check_size(v.get_if<bytes>()->size());
        case value_type::string: return check_text(*v.get_if<std::string>());
        case value_type::symbol: return check_text(*v.get_if<symbol_string>());
        case value_type::list: return check_list(*v.get_if<value_list>(), depth);
        case value_type::map: return check_map(*v.get_if<value_map>(), depth);
        case value_type::array: return check_array(*v.get_if<value_array>(), depth);
        case value_type::described: return check_described(*v.get_if<described_value>(), depth);
        default: return true;
        }
    }

    /// @param of_delivery these are delivery annotations, which define the key "rejected" [3.2.2]
    bool check_annotations(value_map const& map, bool of_delivery)
    {
        for (auto const& [key, content] : map) {
            auto const name = key.text();
            if (!name)
                return fail_type(key, "use a symbol that starts with \"x-\" [3.2.10]")
                       || within(" has a key that");
            if (!check_ascii(*name))
                return within(" has a key that") || within_key(key);
            if (!check_value(content, decode_depth_max - 1))
                return within_key(key);
            if (of_delivery && name == "rejected") {
                if (!is_error_value(content))
                    return fail(" must be an AMQP error [3.2.2]") || within_key(key);
            } else if (!name->starts_with("x-")) {
                return fail(" has a reserved key; start it with \"x-opt-\", or use an application "
                            "property [3.2.10]")
                       || within_key(key);
            }
        }
        return check_unique(map, key_identity::text);
    }

    [[gnu::cold, gnu::noinline]] bool within(std::string_view field)
    {
        violation_ = std::string{field} + *violation_;
        return false;
    }

private:
    [[gnu::always_inline]] bool check_properties(message_properties const& p)
    {
        return (check_id(p.message_id) || within("message_id"))
               && (!p.user_id || check_size(p.user_id->size()) || within("user_id"))
               && (!p.to || check_text(*p.to) || within("to"))
               && (!p.subject || check_text(*p.subject) || within("subject"))
               && (!p.reply_to || check_text(*p.reply_to) || within("reply_to"))
               && (check_id(p.correlation_id) || within("correlation_id"))
               && (!p.content_type || check_text(*p.content_type) || within("content_type"))
               && (!p.content_encoding || check_ascii(p.content_encoding->text)
                   || within("content_encoding"))
               && (!p.group_id || check_text(*p.group_id) || within("group_id"))
               && (!p.reply_to_group_id || check_text(*p.reply_to_group_id)
                   || within("reply_to_group_id"));
    }

    [[gnu::always_inline]] bool check_id(value const& id)
    {
        if (auto const* const text = id.get_if<std::string>())
            return check_text(*text);
        return id.is_null() || check_other_id(id);
    }

    bool check_other_id(value const& id)
    {
        if (auto const number = id.integer())
            return *number >= 0 || fail(" is negative; an integer id is sent as ulong [3.2.11]");
        auto const type = id.type();
        if (type == value_type::ulong || type == value_type::uuid || type == value_type::binary)
            return check_value(id, 0);
        return fail_type(id, "use a non-negative integer, uuid, binary or string [3.2.4]");
    }

    [[gnu::always_inline]] bool check_application_properties(value_map const& map)
    {
        key_filter keys;
        auto may_repeat = false;
        for (auto const& [key, content] : map) {
            auto const* const name = key.get_if<std::string>();
            if (!name || !check_text(*name))
                return fail_property_key(key);
            if (keys.add(*name) && (map.size() > pairwise_max || repeats_earlier_key(map, *name)))
                may_repeat = true;
            if (needs_no_check(content))
                continue;
            auto const* const text = content.get_if<std::string>();
            if (!(text ? check_text(*text) : check_simple(content)))
                return within_key(key);
        }
        return !may_repeat || check_unique(map, key_identity::text);
    }

    bool check_simple(value const& v)
    {
        auto const* content = &v;
        while (auto const* const described = content->get_if<described_value>())
            content = &described->content;
        auto const type = content->type();
        if (type == value_type::list || type == value_type::map || type == value_type::array)
            return fail_type(*content, "application properties hold simple types only [3.2.5]");
        return check_value(v, decode_depth_max - 1);
    }

    [[gnu::always_inline]] bool check_body(message const& m)
    {
        if (auto const* const data = std::get_if<data_body>(&m.body)) {
            for (auto const& section : data->sections)
                if (section.size() > section_bytes_max)
                    return fail_size();
        } else if (auto const* const sequence = std::get_if<sequence_body>(&m.body)) {
            for (std::size_t i = 0; i != sequence->sections.size(); ++i) {
                section_bytes_ = 0;
                if (!check_list(sequence->sections[i], decode_depth_max))
                    return within_index(i) || within(".sections");
            }
        } else if (auto const* const v = m.body_value()) {
            return check_value(*v, decode_depth_max);
        }
        return true;
    }

    bool check_list(value_list const& items, unsigned depth)
    {
        if (depth == 0 && !items.empty())
            return fail_depth();
        for (std::size_t i = 0; i != items.size(); ++i)
            if (!needs_no_check(items[i]) && !check_value(items[i], depth - 1))
                return within_index(i);
        return true;
    }

    bool check_map(value_map const& map, unsigned depth)
    {
        if (depth == 0 && !map.empty())
            return fail_depth();
        for (auto const& [key, content] : map) {
            if (!check_value(key, depth - 1))
                return within(" has an invalid key: key");
            if (!check_value(content, depth - 1))
                return within_key(key);
        }
        return check_unique(map, key_identity::type_and_content);
    }

    bool check_unique(value_map const& map, key_identity identity)
    {
        auto const* const key = find_repeated_key(map, identity);
        return !key || fail(" is a duplicate key; map keys must be unique [1.6.23]")
               || within_key(*key);
    }

    bool check_array(value_array const& array, unsigned depth)
    {
        if (depth <= array.descriptors.size())
            return fail_depth();
        if (array.element >= value_type::described)
            return fail(" is an array without a primitive element type; describe its items with "
                        "value_array::descriptors [1.6.24]");
        auto descriptor_depth = depth - 1;
        for (auto const& descriptor : array.descriptors)
            if (!check_value(descriptor, --descriptor_depth))
                return within(".descriptor");
        for (std::size_t i = 0; i != array.items.size(); ++i)
            if (array.items[i].type() != array.element)
                return fail_type(array.items[i], "the array's element type is "
                                                     + std::string{to_string(array.element)}
                                                     + " [1.6.24]")
                       || within_index(i);
        return check_list(array.items, depth);
    }

    bool check_described(described_value const& v, unsigned depth)
    {
        if (depth == 0)
            return fail_depth();
        return (check_value(v.descriptor, depth - 1) || within(".descriptor"))
               && check_value(v.content, depth - 1);
    }

    bool check_char(char32_t c)
    {
        return c < 0xd800 || (c > 0xdfff && c <= 0x10ffff)
               || fail(" is a char that is not a Unicode scalar value [1.6.16]");
    }

    [[gnu::always_inline]] bool check_text(std::string const& text)
    {
        return is_brief_ascii(text) || check_utf8(text);
    }

    [[gnu::always_inline]] bool check_text(symbol_string const& name)
    {
        return is_brief_ascii(name.text) || check_ascii(name.text);
    }

    [[gnu::noinline]] bool check_utf8(std::string_view text)
    {
        return check_size(text.size())
               && (detail::is_utf8(text)
                   || fail(" is not valid UTF-8; convert the text, or send binary data as "
                           "sluice::bytes [1.6.20]"));
    }

    [[gnu::noinline]] bool check_ascii(std::string_view text)
    {
        return check_size(text.size())
               && (detail::is_ascii(reinterpret_cast<std::byte const*>(text.data()), text.size())
                   || fail(" is not ASCII, which a symbol must be [1.6.21]"));
    }

    /// Sizes add up, because the list or map around them has a 32-bit size too.
    bool check_size(std::size_t size)
    {
        section_bytes_ += size;
        return section_bytes_ <= section_bytes_max || fail_size();
    }

    [[gnu::cold, gnu::noinline]] bool fail(std::string_view rule)
    {
        violation_.emplace(rule);
        return false;
    }

    [[gnu::cold, gnu::noinline]] bool fail_type(value const& v, std::string_view rule)
    {
        return fail(" has type " + std::string{to_string(v.type())} + "; " + std::string{rule});
    }

    [[gnu::cold, gnu::noinline]] bool fail_property_key(value const& key)
    {
        if (key.type() != value_type::string)
            fail_type(key, "use a string [3.2.5]");
        return within(" has a key that") || (key.text() && within_key(key));
    }

    [[gnu::cold]] bool fail_size()
    {
        return fail(
            " exceeds the 4 GiB that one section can hold; use several data sections [1.2]");
    }

    [[gnu::cold, gnu::noinline]] bool fail_depth()
    {
        return fail(" is nested deeper than decode_depth_max (" + std::to_string(decode_depth_max)
                    + " levels)");
    }

    [[gnu::cold, gnu::noinline]] bool within_key(value const& key)
    {
        return within("]") || within(printable(to_string(key), 64)) || within("[");
    }

    [[gnu::cold, gnu::noinline]] bool within_index(std::size_t index)
    {
        return within_key(std::uint64_t{index});
    }

    static constexpr std::uint64_t section_bytes_max = 0xffff'ffff;

    std::optional<std::string>& violation_;
    std::uint64_t section_bytes_ = 0;
};

}  // namespace

std::optional<std::string> find_send_violation(message const& m)
{
    std::optional<std::string> violation;
    validator{violation}.check_message(m);
    return violation;
}

std::optional<std::string> find_violation(message const& m)
{
    auto violation = find_send_violation(m);
    auto const& encoding = m.properties.content_encoding;
    if (!violation && encoding && m.kind() != body_kind::data && !encoding->text.empty()
        && !detail::is_identity_encoding(encoding->text))
        violation = "properties.content_encoding needs a data body; leave it unset, or send the "
                    "body as bytes [3.2.4]";
    return violation;
}

std::optional<std::string> find_violation(value const& v, std::string_view name)
{
    std::optional<std::string> violation;
    if (validator rules{violation}; !rules.check_value(v, decode_depth_max))
        rules.within(name);
    return violation;
}

}  // namespace sluice

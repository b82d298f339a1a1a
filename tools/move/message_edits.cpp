// Reading and splicing the sections of an encoded message.
#include "tools/move/message_edits.hpp"

#include "codec/lenient_decoding.hpp"
#include "codec/map_filter.hpp"

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/codec/value.hpp>

#include <stdexcept>
#include <string>

namespace sluice::tools {
namespace {

message_view view_to_edit(bytes const& content)
{
    message_view view;
    if (auto const code = decode(bytes_view{content}, view))
        throw std::invalid_argument{code.message()};
    return view;
}

/// @param part a range within `content`
void splice(bytes& content, bytes_view part, bytes const& replacement)
{
    auto const first = content.begin() + (part.data() - content.data());
    content.insert(content.erase(first, first + std::ssize(part)), replacement.begin(),
                   replacement.end());
}

/// Calls `edit` with a section's map, if that has the key `name`.
template <class Edit>
void edit_map(bytes& content, raw_value section, std::string_view name, Edit edit)
{
    if (map_reader{section}.find(name).empty())
        return;
    value decoded;
    auto in = section.encoded;
    if (auto const code = decode(in, decoded))
        throw std::invalid_argument{code.message()};
    auto map = *decoded.get_if<value_map>();
    edit(map);
    splice(content, section.encoded, encoded(value{std::move(map)}));
}

void reset_header_field(bytes& content, std::optional<std::uint32_t> sluice::header::*field)
{
    sluice::header first;
    bytes_view rest{content};
    if (decode(rest, first) || !(first.*field))
        return;
    (first.*field).reset();
    splice(content, bytes_view{content}.first(content.size() - rest.size()), encoded(first));
}

}  // namespace

bool has_expired(std::optional<timestamp> expiry, timestamp now)
{
    // Proton writes 0 for a message that does not expire.
    return expiry && expiry->milliseconds != 0 && expiry->milliseconds <= now.milliseconds;
}

bool may_have_property(bytes_view content, std::string_view name)
{
    message_view view;
    return decode(content, view) || !map_reader{view.application_properties}.find(name).empty();
}

bytes without_annotation(bytes_view content, message_view const& view, std::string_view name)
{
    auto const old = view.message_annotations.encoded;
    auto const first = content.begin() + (old.data() - content.data());
    bytes out(content.begin(), first);
    append_map_without(out, view.message_annotations, {&name, 1});
    out.insert(out.end(), first + std::ssize(old), content.end());
    return out;
}

std::optional<bytes> without_passed_delivery_time(bytes_view content, timestamp now)
{
    std::optional<bytes> out;
    for (auto const name : delivery_time_annotations) {
        auto const current = out ? bytes_view{*out} : content;
        message_view view;
        if (decode_leniently(current, view))
            return std::nullopt;
        // Broker-J takes 0, and an AMQP timestamp, for no delivery time.
        auto const time = as_integer(map_reader{view.message_annotations}.find(name)).value_or(0);
        if (time > now.milliseconds)
            return std::nullopt;
        if (time != 0)
            out = without_annotation(current, view, name);
    }
    return out;
}

void reset_delivery_count(bytes& content)
{
    // RabbitMQ's quorum queues also count in annotations.
    for (std::string_view const name : {"x-delivery-count", "x-acquired-count"})
        edit_map(content, view_to_edit(content).message_annotations, name,
                 [&](value_map& map) { map.erase(name); });
    reset_header_field(content, &sluice::header::delivery_count);
}

void remove_expiry(bytes& content)
{
    constexpr std::uint64_t properties_code = 0x73;
    for (bytes_view rest{content}; !rest.empty();) {
        auto const section = rest;
        auto const is_properties = peek_descriptor(rest) == properties_code;
        value skipped;
        if (auto const code = decode(rest, skipped))
            throw std::invalid_argument{code.message()};
        if (!is_properties)
            continue;
        auto fields = view_to_edit(content).properties;
        fields.absolute_expiry_time.reset();
        splice(content, section.first(section.size() - rest.size()), encoded(fields));
        break;
    }
    reset_header_field(content, &sluice::header::ttl);
}

void replace_property(bytes& content, std::string_view name, std::string_view text)
{
    edit_map(content, view_to_edit(content).application_properties, name,
             [&](value_map& map) { map[name] = std::string{text}; });
}

}  // namespace sluice::tools

// Reading and splicing the sections of an encoded message.
#include "tools/move/message_edits.hpp"

#include "client/state/next_hop.hpp"
#include "codec/map_filter.hpp"
#include "tools/common/broker_advice.hpp"

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/codec/value.hpp>

#include <chrono>
#include <stdexcept>
#include <string>

namespace sluice::tools {
namespace {

using client::detail::hop_use;
using client::detail::last_hop_annotations;
using client::detail::last_hop_properties;

/// Brokers state a time as a timestamp, or as its number of milliseconds.
std::int64_t time_in(raw_value const& content)
{
    auto const stamp = as<timestamp>(content);
    return stamp ? stamp->milliseconds : as_integer(content).value_or(0);
}

std::int64_t time_in(value const& content)
{
    auto const* const stamp = content.get_if<timestamp>();
    return stamp ? stamp->milliseconds : content.integer().value_or(0);
}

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

void reset_header_field(bytes& content, std::optional<std::uint32_t> sluice::header::* field)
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

last_hop_filter::last_hop_filter(client::remote_open const& target, bool keeps_duplicate_id)
    : removes_kind_{profile_of(target).routes_by_annotation},
      keeps_duplicate_id_{keeps_duplicate_id}
{
}

template <class Value>
bool last_hop_filter::removes_annotation(std::string_view name, Value const& content,
                                         bool was_received) const
{
    auto const use = use_of(name, last_hop_annotations);
    if (use == hop_use::holds_until)
        return time_in(content) <= timestamp::from(std::chrono::system_clock::now()).milliseconds;
    return was_received && use && use != hop_use::counts
           && (use != hop_use::selects_kind || removes_kind_);
}

bool last_hop_filter::removes_property(std::string_view name, bool was_received) const
{
    auto const use = use_of(name, last_hop_properties);
    return use == hop_use::compresses
           || (was_received && use && (use != hop_use::deduplicates || !keeps_duplicate_id_));
}

void last_hop_filter::apply(bytes& front, bytes_view whole, message_view const& view) const
{
    auto const filter = [&](raw_value map, auto removes) {
        if (!has_entry(map, removes))
            return;
        bytes kept;
        append_map_without(kept, map, removes);
        auto const offset = static_cast<std::size_t>(map.encoded.data() - whole.data());
        splice(front, bytes_view{front}.subspan(offset, map.encoded.size()), kept);
    };
    // The later section comes first, so that the offset of the earlier one stays valid.
    filter(view.application_properties,
           [this](auto const& entry) { return removes_property(entry.name(), true); });
    filter(view.message_annotations, [this](auto const& entry) {
        return removes_annotation(entry.name(), entry.value, true);
    });
}

void last_hop_filter::apply(message& m, bool was_received) const
{
    for (auto const& entry : last_hop_annotations)
        if (auto const* const found = m.message_annotations.find(entry.name);
            found && removes_annotation(entry.name, *found, was_received))
            m.message_annotations.erase(entry.name);
    for (auto const& entry : last_hop_properties)
        if (m.application_properties.contains(entry.name)
            && removes_property(entry.name, was_received))
            m.application_properties.erase(entry.name);
}

void reset_delivery_count(bytes& content)
{
    for (auto const& entry : last_hop_annotations)
        if (entry.use == hop_use::counts)
            edit_map(content, view_to_edit(content).message_annotations, entry.name,
                     [&](value_map& map) { map.erase(entry.name); });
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

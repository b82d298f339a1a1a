// Reading and splicing the sections of an encoded message.
#include "tools/move/message_edits.hpp"

#include "client/state/next_hop.hpp"
#include "codec/map_filter.hpp"
#include "tools/common/broker_advice.hpp"

#include <sluice/codec/message_view.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/codec/value.hpp>
#include <sluice/codec/writer.hpp>

#include <chrono>
#include <stdexcept>
#include <string>

namespace sluice::tools {
namespace {

using client::detail::hop_use;
using client::detail::last_hop_annotations;
using client::detail::last_hop_properties;

bool has_passed(std::int64_t milliseconds)
{
    return milliseconds <= timestamp::from(std::chrono::system_clock::now()).milliseconds;
}

/// Brokers state a time as a timestamp, or as its number of milliseconds.
std::int64_t time_in(raw_value const& content)
{
    auto const stamp = as<timestamp>(content);
    return stamp ? stamp->milliseconds : as_integer(content).value_or(0);
}

/// @param part a range within `content`
void splice(bytes& content, bytes_view part, bytes const& replacement)
{
    auto const first = content.begin() + (part.data() - content.data());
    content.insert(content.erase(first, first + std::ssize(part)), replacement.begin(),
                   replacement.end());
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

bool has_expired(std::optional<timestamp> expiry)
{
    // Proton writes 0 for a message that does not expire.
    return expiry && expiry->milliseconds != 0 && has_passed(expiry->milliseconds);
}

bool may_have_property(bytes_view content, std::string_view name)
{
    message_view view;
    return decode(content, view) || !map_reader{view.application_properties}.find(name).empty();
}

last_hop_filter::last_hop_filter(client::remote_open const& target, kept_entries kept)
    : removes_kind_{profile_of(target).routes_by_annotation}, kept_{kept}
{
}

bool last_hop_filter::removes_annotation(std::string_view name, raw_value content,
                                         bool was_received) const
{
    auto const use = use_of(name, last_hop_annotations);
    if (use == hop_use::holds_until)
        return has_passed(time_in(content));
    return was_received && use && (use != hop_use::counts || !kept_.delivery_counts)
           && (use != hop_use::selects_kind || removes_kind_);
}

bool last_hop_filter::removes_property(std::string_view name, bool was_received) const
{
    auto const use = use_of(name, last_hop_properties);
    return use == hop_use::compresses
           || (was_received && use && (use != hop_use::deduplicates || !kept_.duplicate_id));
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
            found && removes_annotation(entry.name, {encoded(*found)}, was_received))
            m.message_annotations.erase(entry.name);
    for (auto const& entry : last_hop_properties)
        if (m.application_properties.contains(entry.name)
            && removes_property(entry.name, was_received))
            m.application_properties.erase(entry.name);
}

void reset_delivery_count(bytes& content)
{
    reset_header_field(content, &sluice::header::delivery_count);
}

void remove_expiry(bytes& content)
{
    constexpr std::uint64_t properties_code = 0x73;
    constexpr std::size_t expiry_index = 8;  // [3.2.4]
    bytes_view rest{content};
    while (peek_descriptor(rest) != properties_code)
        if (auto const code = skip_value(rest))
            throw std::invalid_argument{code.message()};
    auto const start = rest;
    if (auto const code = skip_value(rest))
        throw std::invalid_argument{code.message()};
    auto const fields = as_described({start.first(start.size() - rest.size())}).value().content;
    // The other fields are copied without being decoded, because they may have invalid text.
    bytes edited;
    list_writer out{edited};
    std::size_t index = 0;
    for (list_reader in{fields}; auto const field = in.next(); ++index)
        index == expiry_index ? out.add(value{}) : out.add(*field);
    out.finish();
    splice(content, fields.encoded, edited);
    reset_header_field(content, &sluice::header::ttl);
}

void replace_property(bytes& content, std::string_view name, std::string_view text)
{
    message_view view;
    if (auto const code = decode(bytes_view{content}, view))
        throw std::invalid_argument{code.message()};
    auto const section = view.application_properties;
    if (map_reader{section}.find(name).empty())
        return;
    value edited;
    if (auto in = section.encoded; auto const code = decode(in, edited))
        throw std::invalid_argument{code.message()};
    (*edited.get_if<value_map>())[name] = std::string{text};
    splice(content, section.encoded, encoded(edited));
}

}  // namespace sluice::tools

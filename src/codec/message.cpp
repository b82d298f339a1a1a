// The owning message: decoding, encoding, its body as text or octets.
#include "codec/ascii_case.hpp"
#include "codec/flatten.hpp"
#include "codec/lenient_decoding.hpp"
#include "codec/split_encoding.hpp"
#include "detail/composite.hpp"
#include "detail/quick_message.hpp"
#include "detail/scalar_value.hpp"
#include "detail/section_code.hpp"

#include <sluice/codec/message.hpp>

#include <algorithm>

namespace sluice {
namespace {

using namespace detail;

constexpr std::size_t descriptor_size = 3;

std::byte* write_descriptor(std::byte* p, section_code section) noexcept
{
    return put(put(put(p, code::described), code::smallulong), section);
}

bool is_set(header const& h) noexcept
{
    return h.durable || h.priority || h.ttl || h.first_acquirer || h.delivery_count;
}

// ---- decoding, by way of a view ----------------------------------------------------------------

template <class Owned, class View>
void own(std::optional<Owned>& to, std::optional<View> const& from)
{
    if (from)
        to.emplace(from->begin(), from->end());
    else
        to.reset();
}

error own(value& to, raw_value from)
{
    if (!from.empty())
        return decode_checked(from, to);
    to = nullptr;
    return error::none;
}

error own(std::optional<std::string>& to, raw_value address)
{
    to.reset();
    if (address.empty())
        return error::none;
    auto const text = as<std::string_view>(address);
    if (!text)
        return error::wrong_type;
    to.emplace(*text);
    return error::none;
}

void own(std::optional<symbol_string>& to, symbol from)
{
    if (from.text.empty())
        to.reset();
    else
        to.emplace().text = from.text;
}

/// @returns an error with the name of its field
std::pair<error, std::string_view> own(message_properties& to, properties const& from)
{
    own(to.user_id, from.user_id);
    own(to.subject, from.subject);
    own(to.content_type, from.content_type);
    own(to.content_encoding, from.content_encoding);
    to.absolute_expiry_time = from.absolute_expiry_time;
    to.creation_time = from.creation_time;
    own(to.group_id, from.group_id);
    to.group_sequence = from.group_sequence;
    own(to.reply_to_group_id, from.reply_to_group_id);
    if (auto const e = own(to.message_id, from.message_id); e != error::none)
        return {e, "message-id"};
    if (auto const e = own(to.to, from.to); e != error::none)
        return {e, "to"};
    if (auto const e = own(to.reply_to, from.reply_to); e != error::none)
        return {e, "reply-to"};
    if (auto const e = own(to.correlation_id, from.correlation_id); e != error::none)
        return {e, "correlation-id"};
    return {error::none, {}};
}

error own_body(message& to, message_view const& from)
{
    body_reader contents{from};
    switch (from.body) {
    case body_kind::none: to.body = std::monostate{}; return error::none;
    case body_kind::value: return own(to.body.emplace<value>(), from.value());
    case body_kind::data: {
        auto& sections = to.body.emplace<data_body>().sections;
        sections.reserve(from.body_sections);
        while (auto const content = contents.next()) {
            auto const octets = as<bytes_view>(*content).value_or(bytes_view{});
            sections.emplace_back(octets.begin(), octets.end());
        }
        return error::none;
    }
    case body_kind::sequence: {
        auto& sections = to.body.emplace<sequence_body>().sections;
        while (auto const content = contents.next())
            if (auto const e = decode_checked(*content, sections.emplace_back()); e != error::none)
                return e;
        return error::none;
    }
    }
    return error::none;
}

/// Which section could not be decoded, why, and which of its fields.
struct section_fault {
    std::string_view section = {};
    error code = error::none;
    std::string_view field = {};
};

section_fault own(message& to, message_view const& from)
{
    to.header = from.header;
    if (auto const e = decode_checked(from.delivery_annotations, to.delivery_annotations);
        e != error::none)
        return {"delivery-annotations", e};
    if (auto const e = decode_checked(from.message_annotations, to.message_annotations);
        e != error::none)
        return {"message-annotations", e};
    if (auto const [e, field] = own(to.properties, from.properties); e != error::none)
        return {"properties", e, field};
    if (auto const e = decode_checked(from.application_properties, to.application_properties);
        e != error::none)
        return {"application-properties", e};
    if (auto const e = own_body(to, from); e != error::none)
        return {"body", e};
    return {"footer", decode_checked(from.footer, to.footer)};
}

// ---- encoding of sections ----------------------------------------------------------------------

/// Writes the fields of a list in order. Trailing nulls do not count. [1.4]
class properties_writer {
public:
    explicit properties_writer(std::byte* start) noexcept
        : start_{start}, at_{start + composite_header_size}, end_{at_}
    {
    }

    template <class T>
    void add(std::optional<T> const& field) noexcept
    {
        if (!field)
            return skip();
        if constexpr (std::same_as<T, std::string>)
            written(write_text(at_, code::str8, *field));
        else
            written(encode(*field, at_));
    }

    void add(std::optional<symbol_string> const& field) noexcept
    {
        if (!field || field->text.empty())
            return skip();
        written(write_text(at_, code::sym8, field->text));
    }

    /// The only integer type that an id may have is ulong. [3.2.11]
    void add(value const& id) noexcept
    {
        if (id.is_null())
            return skip();
        if (auto const* const text = id.get_if<std::string>())
            return written(write_text(at_, code::str8, *text));
        auto const number = id.integer();
        written(number && *number >= 0 ? encode(static_cast<std::uint64_t>(*number), at_)
                                       : encode(id, at_));
    }

    /// @returns the end of the section, which is left out if no field is set
    std::byte* finish() noexcept
    {
        if (count_ == 0)
            return start_;
        auto* const list = write_descriptor(start_, section_properties);
        auto const size = static_cast<std::size_t>(end_ - list) - 2;
        if (size > 255)
            return finish_list32(start_, end_, count_);
        put(put(put(list, code::list8), static_cast<std::uint8_t>(size)), count_);
        return end_;
    }

    void skip() noexcept
    {
        at_ = put(at_, code::null);
        ++fields_;
    }

private:
    void written(std::byte* end) noexcept
    {
        at_ = end_ = end;
        count_ = ++fields_;
    }

    std::byte* start_;
    std::byte* at_;
    std::byte* end_;
    std::uint8_t fields_ = 0;
    std::uint8_t count_ = 0;
};

SLUICE_FLATTEN std::byte* write_properties(std::byte* p,
                                           message_properties const& properties) noexcept
{
    properties_writer list{p};
    all_fields(properties, [&]<class T>(T const& field) {
        if constexpr (std::same_as<T, std::optional<symbol_string>>)
            if (&field == &properties.content_encoding && field
                && is_identity_encoding(field->text))
                return list.skip(), true;
        return list.add(field), true;
    });
    return list.finish();
}

std::size_t bound_of(message_properties const& p) noexcept
{
    // The header, and 9 bytes a field: a timestamp, an id that grows to a ulong, a text's size.
    auto bound = composite_header_size_max + 9 * field_count<properties>;
    all_fields(p, [&bound]<class T>(T const& field) {
        if constexpr (std::same_as<T, value>)
            bound += value_bound(field);
        else if constexpr (requires { field->text; })
            bound += field ? field->text.size() : 0;
        else if constexpr (requires { field->size(); })
            bound += field ? field->size() : 0;
        return true;
    });
    return bound;
}

std::size_t bound_of_map(value_map const& map) noexcept
{
    return map.empty() ? 0 : descriptor_size + encoded_size_bound(map);
}

std::byte* write_annotations(std::byte* p, section_code section, value_map const& map) noexcept
{
    return map.empty() ? p : encode_annotations(map, write_descriptor(p, section));
}

std::byte* write_body(std::byte* p, message const& m) noexcept
{
    if (auto const* const data = std::get_if<data_body>(&m.body)) {
        for (auto const& section : data->sections)
            p = encode(section, write_descriptor(p, section_data));
        if (!data->sections.empty())
            return p;
        return encode(bytes_view{}, write_descriptor(p, section_data));
    }
    if (auto const* const sequence = std::get_if<sequence_body>(&m.body)) {
        for (auto const& section : sequence->sections)
            p = encode(section, write_descriptor(p, section_sequence));
        if (!sequence->sections.empty())
            return p;
        return put(write_descriptor(p, section_sequence), code::list0);
    }
    p = write_descriptor(p, section_value);
    auto const* const v = m.body_value();
    return v ? encode(*v, p) : put(p, code::null);
}

/// The sections before the body.
std::byte* write_head(std::byte* p, message const& m) noexcept
{
    if (is_set(m.header))
        p = encode(m.header, p);
    p = write_annotations(p, section_delivery_annotations, m.delivery_annotations);
    p = write_annotations(p, section_message_annotations, m.message_annotations);
    p = write_properties(p, m.properties);
    if (!m.application_properties.empty())
        p = encode(m.application_properties, write_descriptor(p, section_application_properties));
    return p;
}

/// The content of the body if that is one data section, binary or string. Otherwise nothing.
struct plain_body {
    section_code section = section_value;
    std::uint8_t code32 = code::vbin32;
    bytes_view content = {};
};

plain_body plain_body_of(message const& m) noexcept
{
    if (auto const* const data = std::get_if<data_body>(&m.body);
        data && data->sections.size() == 1)
        return {section_data, code::vbin32, data->sections.front()};
    auto const* const v = m.body_value();
    if (auto const* const text = v ? v->get_if<std::string>() : nullptr)
        return {section_value, code::str32, std::as_bytes(std::span{*text})};
    if (auto const* const binary = v ? v->get_if<bytes>() : nullptr)
        return {section_value, code::vbin32, *binary};
    return {};
}

std::byte* write_before_content(std::byte* p, message const& m, plain_body const& body,
                                std::size_t size) noexcept
{
    return store(put(write_descriptor(write_head(p, m), body.section), body.code32),
                 static_cast<std::uint32_t>(size));
}

/// Encodes in place. A vector fills what it adds with zeros, so a long body is inserted instead.
[[gnu::noinline]] void append_large(bytes& to, message const& m, std::size_t bound)
{
    auto const before = to.size();
    auto const body = plain_body_of(m);
    auto const inserts = body.content.size() > 255 && m.footer.empty();
    if (to.capacity() - before < bound)
        to.reserve(before + std::max(before, bound));
    to.resize(before + bound - (inserts ? body.content.size() : 0));
    auto* p = to.data() + before;
    p = inserts ? write_before_content(p, m, body, body.content.size()) : encode(m, p);
    to.resize(static_cast<std::size_t>(p - to.data()));
    if (inserts)
        to.insert(to.end(), body.content.begin(), body.content.end());
}

[[gnu::noinline]] std::error_code decode_any(bytes_view encoded, message& out, decode_fault* fault)
{
    message_view view;
    if (auto const ec = decode(encoded, view, fault))
        return ec;
    auto const [section, e, field] = own(out, view);
    if (e == error::none)
        return {};
    if (fault)
        *fault = {make_error_code(e), section, field, 0};
    return make_error_code(e);
}

}  // namespace

[[gnu::cold]] std::optional<bytes> with_valid_text(bytes_view encoded)
{
    bytes out;
    for (auto rest = encoded; !rest.empty();) {
        auto section = rest;
        if (skip_value(rest))
            return std::nullopt;
        section = section.first(section.size() - rest.size());
        auto const descriptor = peek_descriptor(section);
        if (descriptor >= section_data && descriptor <= section_value)
            out.insert(out.end(), section.begin(), section.end());
        else if (value repaired; decode_repairing_text({section}, repaired) == error::none)
            append(out, repaired);
        else
            return std::nullopt;
    }
    return out;
}

namespace {

[[gnu::noinline]] std::error_code decode_any_leniently(bytes_view encoded, message& out,
                                                       decode_fault* fault)
{
    auto const failed = decode_any(encoded, out, fault);
    if (failed != error::invalid_utf8 && failed != error::invalid_value)
        return failed;
    auto const repaired = with_valid_text(encoded);
    return repaired ? decode_any(*repaired, out, fault) : failed;
}

}  // namespace

std::error_code decode(bytes_view encoded, message& out, decode_fault* fault)
{
    return decode_usual_message(encoded, out) ? success() : decode_any(encoded, out, fault);
}

std::error_code decode_leniently(bytes_view encoded, message& out, decode_fault* fault)
{
    return decode_usual_message(encoded, out) ? success()
                                              : decode_any_leniently(encoded, out, fault);
}

std::size_t encoded_size_bound(message const& m) noexcept
{
    constexpr std::size_t header_bound = composite_header_size_max + 5 * field_count<header>;
    std::size_t bound = header_bound + bound_of_map(m.delivery_annotations)
                        + bound_of_map(m.message_annotations) + bound_of(m.properties)
                        + bound_of_map(m.application_properties) + bound_of_map(m.footer) + 16;
    if (auto const* const data = std::get_if<data_body>(&m.body))
        for (auto const& section : data->sections) bound += section.size() + 5 + descriptor_size;
    if (auto const* const sequence = std::get_if<sequence_body>(&m.body))
        for (auto const& section : sequence->sections)
            bound += encoded_size_bound(section) + descriptor_size;
    if (auto const* const v = m.body_value())
        bound += encoded_size_bound(*v);
    return bound;
}

std::byte* encode(message const& m, std::byte* out) noexcept
{
    return write_annotations(write_body(write_head(out, m), m), section_footer, m.footer);
}

void encode(message const& m, bytes& to)
{
    // Copying a short encoding costs less than resizing twice, and allocates only what it needs.
    std::array<std::byte, 1024> scratch;  // NOLINT(cppcoreguidelines-pro-type-member-init)
    auto const bound = encoded_size_bound(m);
    if (bound > scratch.size())
        return append_large(to, m, bound);
    auto* const end = encode(m, scratch.data());
    if (to.empty())
        return to.assign(scratch.data(), end);
    to.insert(to.end(), scratch.data(), end);
}

bytes_view plain_content_of(message const& m) noexcept { return plain_body_of(m).content; }

void encode_before_content(message const& m, std::uint32_t size, bytes& to)
{
    auto const body = m.kind() == body_kind::none ? plain_body{section_data} : plain_body_of(m);
    auto const before = to.size();
    to.resize(before + encoded_size_bound(m) - body.content.size());
    auto const* const end = write_before_content(to.data() + before, m, body, size);
    to.resize(static_cast<std::size_t>(end - to.data()));
}

std::optional<bytes> message::body_bytes() const
{
    if (auto const* const data = std::get_if<data_body>(&body)) {
        bytes joined;
        for (auto const& section : data->sections)
            joined.insert(joined.end(), section.begin(), section.end());
        return joined;
    }
    if (auto const* const v = body_value())
        if (auto const* const octets = v->get_if<bytes>())
            return *octets;
    return std::nullopt;
}

namespace {

/// Whether a MIME type is text/*, */json or *+json. [RFC 2045, 5.1] [RFC 6839, 3.1]
bool is_text_type(std::string_view content_type)
{
    std::string type;
    for (auto const c : content_type.substr(0, content_type.find(';')))
        if (c != ' ' && c != '\t')
            type += lower_case(c);
    return type.starts_with("text/") || type.ends_with("/json") || type.ends_with("+json");
}

}  // namespace

std::optional<std::string> message::body_text() const
{
    if (auto const* const v = body_value()) {
        if (auto const* const text = v->get_if<std::string>())
            return *text;
        if (!properties.content_type || !is_text_type(properties.content_type->text))
            return std::nullopt;
    }
    auto const octets = body_bytes();
    if (!octets || !is_utf8(octets->data(), octets->size()))
        return std::nullopt;
    return std::string{as_chars(*octets)};
}

bool operator==(message const& a, message const& b)
{
    auto const tie = [](header const& h) {
        return std::tie(h.durable, h.priority, h.ttl, h.first_acquirer, h.delivery_count);
    };
    return tie(a.header) == tie(b.header) && a.delivery_annotations == b.delivery_annotations
           && a.message_annotations == b.message_annotations && a.properties == b.properties
           && a.application_properties == b.application_properties && a.body == b.body
           && a.footer == b.footer;
}

}  // namespace sluice

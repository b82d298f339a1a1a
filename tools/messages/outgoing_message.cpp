// Encoding what is sent: the sections that all messages share, then a body.
#include "tools/messages/outgoing_message.hpp"

#include <sluice/codec/message_writer.hpp>

namespace sluice::tools {
namespace {

constexpr std::string_view number_mark = "{}";

void append_section(bytes& to, std::uint8_t code, auto const& content)
{
    for (auto const octet : {std::uint8_t{0x00}, std::uint8_t{0x53}, code})
        to.push_back(std::byte{octet});
    append(to, content);
}

}  // namespace

outgoing_encoder::outgoing_encoder(outgoing_sections sections) : sections_{std::move(sections)}
{
    if (sections_.message_id.find(number_mark) == std::string::npos)
        same_ = encode(0);
}

void outgoing_encoder::apply_to(message& m, std::uint64_t number) const
{
    auto const overlay = [](auto& to, auto const& from, auto... fields) {
        ((from.*fields ? void(to.*fields = from.*fields) : void()), ...);
    };
    using p = message_properties;
    overlay(m.header, sections_.head, &header::durable, &header::priority, &header::ttl);
    overlay(m.properties, sections_.properties, &p::to, &p::subject, &p::reply_to, &p::content_type,
            &p::group_id);
    if (!sections_.properties.correlation_id.is_null())
        m.properties.correlation_id = sections_.properties.correlation_id;
    if (!sections_.message_id.empty()) {
        auto id = sections_.message_id;
        if (auto const at = id.find(number_mark); at != id.npos)
            id.replace(at, number_mark.size(), std::to_string(number));
        m.properties.message_id = std::move(id);
    }
    for (auto const& [name, content] : sections_.application_properties)
        m.application_properties[name] = content;
    for (auto const& [name, content] : sections_.annotations)
        m.message_annotations[symbol{name}] = content;
}

bytes outgoing_encoder::encode(std::uint64_t number) const
{
    message m;
    apply_to(m, number);
    return encode_sections(std::move(m));
}

bytes encode_sections(message m)
{
    bytes out;
    if (m.kind() != body_kind::none) {
        encode(m, out);
        return out;
    }
    auto const footer = std::exchange(m.footer, {});
    encode(m, out);
    constexpr std::size_t null_body_size = 4;  // descriptor and 0x40
    out.resize(out.size() - null_body_size);
    if (!footer.empty())
        append_section(out, 0x78, footer);
    return out;
}

bytes outgoing_encoder::head(std::uint64_t number) const
{
    return sections_.message_id.find(number_mark) == std::string::npos ? same_ : encode(number);
}

bytes outgoing_encoder::with_text(std::uint64_t number, std::string_view text) const
{
    if (sections_.text_as_data)
        return with_data(number, std::as_bytes(std::span{text}));
    auto out = head(number);
    append_section(out, 0x77, text);
    return out;
}

bytes outgoing_encoder::with_data(std::uint64_t number, bytes_view data) const
{
    auto out = head(number);
    append_section(out, 0x75, data);
    return out;
}

}  // namespace sluice::tools

// Decoding and describing frames.
#include "tools/audit/report/frame.hpp"

#include <sluice/codec/printable.hpp>
#include <sluice/codec/reader.hpp>

#include <algorithm>
#include <array>
#include <format>

namespace sluice::tools {
namespace {

template <class T>
void decode_content(traced_frame& frame, std::string_view name)
{
    frame.name = name;
    auto payload = frame.body;
    if (decode(payload, frame.content.emplace<T>()))
        frame.content = std::monostate{};
    frame.performative = frame.body.first(frame.body.size() - payload.size());
}

std::string delivery_state_text(raw_value encoding)
{
    constexpr std::array names{"",         "received", "accepted", "rejected",
                               "released", "modified", "declared", "transactional"};
    delivery_state state;
    if (decode(encoding, state))
        return "malformed";
    std::string out = names[state.index()];
    if (auto const* const t = std::get_if<transactional_state>(&state))
        if (delivery_state inner; !decode(t->outcome, inner) && inner.index() != 0)
            out += std::format("({})", names[inner.index()]);
    if (auto const* const r = std::get_if<rejected>(&state); r && r->error)
        out += std::format("({})", peer_excerpt(r->error->condition.text));
    return out;
}

class frame_describer {
public:
    std::string out;

    void operator()(open const& f)
    {
        add("container-id", peer_excerpt(f.container_id));
        add("max-frame-size", f.max_frame_size);
        add("idle-time-out", f.idle_time_out);
    }
    void operator()(begin const& f)
    {
        add("remote-channel", f.remote_channel);
        add("next-outgoing-id", f.next_outgoing_id);
        add("incoming-window", f.incoming_window);
    }
    void operator()(attach const& f)
    {
        add("handle", f.handle);
        add(f.role == role::sender ? "sender" : "receiver", true);
        add("name", peer_excerpt(f.name));
        add("source", terminus_address(f.source));
        add("target", terminus_address(f.target));
        add("initial-delivery-count", f.initial_delivery_count);
    }
    void operator()(flow const& f)
    {
        add("handle", f.handle);
        add("link-credit", f.link_credit);
        add("delivery-count", f.delivery_count);
        add("available", f.available);
        add("drain", f.drain);
        add("echo", f.echo);
        add("next-outgoing-id", f.next_outgoing_id);
        add("next-incoming-id", f.next_incoming_id);
        add("incoming-window", f.incoming_window);
    }
    void operator()(transfer const& f)
    {
        add("handle", f.handle);
        add("delivery-id", f.delivery_id);
        add("settled", f.settled);
        add("more", f.more);
        add("aborted", f.aborted);
        add("resume", f.resume);
        add("state", delivery_state_text(f.state));
    }
    void operator()(disposition const& f)
    {
        add(f.role == role::sender ? "sender" : "receiver", true);
        add("first", f.first);
        add("last", f.last);
        add("settled", f.settled);
        add("state", delivery_state_text(f.state));
    }
    void operator()(detach const& f)
    {
        add("handle", f.handle);
        add("closed", f.closed);
        add("error", peer_error_text(f.error));
    }
    void operator()(end const& f) { add("error", peer_error_text(f.error)); }
    void operator()(close const& f) { add("error", peer_error_text(f.error)); }
    void operator()(sasl_init const& f) { add("mechanism", peer_excerpt(f.mechanism.text)); }
    void operator()(sasl_outcome const& f) { add("code", static_cast<unsigned>(f.code)); }
    template <class T>
    void operator()(T const&)
    {
    }

private:
    void add(std::string_view name, bool set)
    {
        if (set)
            out.append(out.empty() ? "" : " ").append(name);
    }
    void add(std::string_view name, std::string const& text)
    {
        add(std::format("{}={}", name, text), !text.empty());
    }
    void add(std::string_view name, handle h) { add(name, h.value); }
    template <class T>
    void add(std::string_view name, T const& field)
    {
        if constexpr (requires { field.has_value(); }) {
            if (field.has_value())
                add(name, *field);
        } else if constexpr (requires { field.value(); }) {
            add(name, field.value());
        } else {
            add(name, std::to_string(field));
        }
    }
};

}  // namespace

traced_frame::traced_frame(audit::observed_frame const& frame) : audit::observed_frame{frame}
{
    if (number == 0) {
        name = same_bytes(body, protocol_header(protocol_id::sasl))   ? "SASL header"
               : same_bytes(body, protocol_header(protocol_id::amqp)) ? "AMQP header"
                                                                      : "unknown header";
        return;
    }
    if (header.size == frame_header_size)
        name = "heartbeat";
    switch (peek_descriptor(body)) {
    case 0x10: decode_content<open>(*this, "open"); break;
    case 0x11: decode_content<begin>(*this, "begin"); break;
    case 0x12: decode_content<attach>(*this, "attach"); break;
    case 0x13: decode_content<flow>(*this, "flow"); break;
    case 0x14: decode_content<transfer>(*this, "transfer"); break;
    case 0x15: decode_content<disposition>(*this, "disposition"); break;
    case 0x16: decode_content<detach>(*this, "detach"); break;
    case 0x17: decode_content<end>(*this, "end"); break;
    case 0x18: decode_content<close>(*this, "close"); break;
    case 0x40: decode_content<sasl_mechanisms>(*this, "sasl-mechanisms"); break;
    case 0x41: decode_content<sasl_init>(*this, "sasl-init"); break;
    case 0x42: decode_content<sasl_challenge>(*this, "sasl-challenge"); break;
    case 0x43: decode_content<sasl_response>(*this, "sasl-response"); break;
    case 0x44: decode_content<sasl_outcome>(*this, "sasl-outcome"); break;
    default: break;
    }
}

std::string traced_frame::fields() const
{
    frame_describer describer;
    std::visit(describer, content);
    return describer.out;
}

std::string peer_excerpt(std::string_view text, std::size_t length_max)
{
    std::string out;
    while (!text.empty() && out.size() <= length_max) {
        auto word = text.substr(0, text.find(' ', 1));
        text.remove_prefix(word.size());
        if (auto const scheme = word.find("://"); scheme != std::string_view::npos) {
            out += word.substr(0, scheme + 3);
            word.remove_prefix(scheme + 3);
            word.remove_prefix(word.rfind('@') + 1);
            word = word.substr(0, word.find('?'));
        }
        out += word;
    }
    return printable(out, length_max);
}

std::string peer_error_text(std::optional<error_view> const& error, std::size_t description_max)
{
    if (!error)
        return {};
    auto out = peer_excerpt(error->condition.text);
    if (auto const description = peer_error_description(*error, description_max))
        out += std::format(" ({})", *description);
    return out;
}

std::optional<std::string> peer_error_description(error_view const& error, std::size_t length_max)
{
    // A refused login or token may be quoted in the description.
    if (!error.description || error.condition.text == "amqp:unauthorized-access")
        return std::nullopt;
    return peer_excerpt(*error.description, length_max);
}

std::string terminus_address(raw_value terminus)
{
    if (source from; !decode(terminus.encoded, from))
        return peer_excerpt(as_text(from.address).value_or(""));
    if (target to; !decode(terminus.encoded, to))
        return peer_excerpt(as_text(to.address).value_or(""));
    if (coordinator to; !decode(terminus.encoded, to))
        return std::string{coordinator_address};
    return {};
}

}  // namespace sluice::tools

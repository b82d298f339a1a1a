// Copies the fields of the peer's open and attach.
#include "client/driver/connection/peer_frames.hpp"

#include "codec/each_symbol.hpp"

#include <sluice/codec/reader.hpp>

namespace sluice::client::detail {
namespace {

template <class Terminus>
terminus common(Terminus const& from)
{
    terminus out;
    out.address = std::string{as_text(from.address).value_or(std::string_view{})};
    out.dynamic = from.dynamic;
    out.durable = from.durable;
    out.expiry_policy = std::string{from.expiry_policy.text};
    out.timeout = from.timeout;
    out.capabilities = texts(from.capabilities);
    out.dynamic_node_properties = copy(from.dynamic_node_properties);
    return out;
}

/// @returns false if there is no frame
template <class Performative>
bool read_extensions(std::shared_ptr<bytes const> const& frame, Performative& decoded,
                     remote_extensions& out)
{
    auto in = frame ? bytes_view{*frame} : bytes_view{};
    if (decode(in, decoded))
        return false;
    out.offered_capabilities = texts(decoded.offered_capabilities);
    out.desired_capabilities = texts(decoded.desired_capabilities);
    value properties;
    in = decoded.properties.encoded;
    if (auto* const map = decode(in, properties) ? nullptr : properties.get_if<value_map>())
        out.properties = std::move(*map);
    return true;
}

std::string text_property(value_map const& properties, std::string_view name)
{
    auto const* const found = properties.find(name);
    return std::string{found ? found->text().value_or("") : ""};
}

}  // namespace

std::vector<std::string> texts(symbols const& from)
{
    std::vector<std::string> out;
    sluice::detail::for_each_symbol(from, [&](symbol each) {
        out.emplace_back(each.text);
        return true;
    });
    return out;
}

bytes copy(raw_value v) { return {v.encoded.begin(), v.encoded.end()}; }

terminus source_of(attach const& a)
{
    source s;
    auto in = a.source.encoded;
    if (is_null(a.source) || decode(in, s))
        return {};
    auto out = common(s);
    out.distribution_mode = std::string{s.distribution_mode.text};
    out.filter = copy(s.filter);
    out.default_outcome = copy(s.default_outcome);
    out.outcomes = texts(s.outcomes);
    return out;
}

terminus target_of(attach const& a)
{
    target t;
    auto in = a.target.encoded;
    if (is_null(a.target) || decode(in, t))
        return {};
    return common(t);
}

remote_open read_open(std::shared_ptr<bytes const> const& frame)
{
    remote_open out;
    sluice::open theirs;
    if (!read_extensions(frame, theirs, out))
        return out;
    out.container_id = theirs.container_id;
    out.product = text_property(out.properties, "product");
    out.version = text_property(out.properties, "version");
    out.max_frame_size = theirs.max_frame_size;
    out.channel_max = theirs.channel_max;
    out.idle_timeout = milliseconds{theirs.idle_time_out.value_or(0)};
    return out;
}

remote_attach read_attach(std::shared_ptr<bytes const> const& frame)
{
    remote_attach out;
    attach theirs;
    if (!read_extensions(frame, theirs, out))
        return out;
    out.source = source_of(theirs);
    out.target = target_of(theirs);
    out.snd_settle_mode = theirs.snd_settle_mode;
    out.rcv_settle_mode = theirs.rcv_settle_mode;
    out.max_message_size = theirs.max_message_size.value_or(0);
    return out;
}

}  // namespace sluice::client::detail

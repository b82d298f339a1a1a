// The names and types of the AMQP JMS mapping.
#include "node/selectors/fields.hpp"

#include "codec/text_encoding.hpp"

#include <algorithm>

namespace sluice::node::detail {
namespace {

selector_value property_value(raw_value raw) noexcept
{
    if (is_null(raw))
        return {};
    if (auto const text = as_text(raw))
        return *text;
    if (auto const number = as_integer(raw))
        return *number;
    switch (type_of(raw).value_or(value_type::null)) {
    case value_type::boolean: return as<bool>(raw).value_or(false);
    case value_type::float_: return double{as<float>(raw).value_or(0.0F)};
    case value_type::double_: return as<double>(raw).value_or(0.0);
    case value_type::ulong: return static_cast<double>(as<std::uint64_t>(raw).value_or(0));
    case value_type::timestamp: return as<timestamp>(raw).value_or(timestamp{}).milliseconds;
    default: return raw;
    }
}

std::string jms_id(raw_value id)
{
    if (auto const text = as_text(id))
        return (text->starts_with("ID:") ? "" : "ID:AMQP_NO_PREFIX:") + std::string{*text};
    if (auto const number = as<std::uint64_t>(id))
        return "ID:AMQP_ULONG:" + std::to_string(*number);
    if (auto const unique = as<uuid>(id)) {
        auto text = hex_text(unique->octets);
        for (auto const at : {20U, 16U, 12U, 8U}) text.insert(at, 1, '-');
        return "ID:AMQP_UUID:" + text;
    }
    return "ID:AMQP_BINARY:" + hex_text(as<bytes_view>(id).value_or(bytes_view{}), hex_upper);
}

selector_value id_value(raw_value id, std::string& cache)
{
    if (is_null(id))
        return {};
    if (cache.empty())
        cache = jms_id(id);
    return std::string_view{cache};
}

}  // namespace

message_fields::message_fields(bytes_view encoded, std::uint32_t failures) noexcept
    : failures_{failures}
{
    if (decode(encoded, view_))
        view_ = {};
}

selector_value message_fields::find(std::string_view name)
{
    if (name.starts_with("JMS"))
        if (auto const field = header_field(name))
            return *field;
    return property_value(map_reader{view_.application_properties}.find(name));
}

std::optional<selector_value> message_fields::header_field(std::string_view name)
{
    auto const& h = view_.header;
    auto const& p = view_.properties;
    auto const earlier = std::int64_t{h.prior_deliveries()} + failures_;
    if (name == "JMSCorrelationID")
        return as_text(p.correlation_id) ? property_value(p.correlation_id)
                                         : id_value(p.correlation_id, correlation_id_);
    if (name == "JMSMessageID")
        return id_value(p.message_id, message_id_);
    if (name == "JMSPriority")
        return std::min<std::int64_t>(h.effective_priority(), 9);
    if (name == "JMSDeliveryMode")
        return std::string_view{h.is_durable() ? "PERSISTENT" : "NON_PERSISTENT"};
    if (name == "JMSTimestamp")
        return p.creation_time.value_or(timestamp{}).milliseconds;
    if (name == "JMSExpiration")
        return p.absolute_expiry_time.value_or(timestamp{}).milliseconds;
    if (name == "JMSRedelivered")
        return earlier > 0;
    if (name == "JMSXDeliveryCount")
        return earlier + 1;
    if (name == "JMSType" && p.subject)
        return *p.subject;
    if (name == "JMSXGroupID" && p.group_id)
        return *p.group_id;
    if (name == "JMSXGroupSeq" && p.group_sequence)
        return std::int64_t{*p.group_sequence};
    if (name == "JMSXUserID" && p.user_id)
        return sluice::detail::as_chars(*p.user_id);
    return std::nullopt;
}

}  // namespace sluice::node::detail

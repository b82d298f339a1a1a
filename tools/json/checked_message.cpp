// Checks the contents of a message's sections, and reads its body in parts.
#include "tools/json/checked_message.hpp"

#include "codec/lenient_decoding.hpp"

#include <boost/system/system_error.hpp>

namespace sluice::tools {
namespace {

/// In the order of the decoder, so that a message with several faults gives the same error.
error check_contents(message_view const& m)
{
    auto failed = error::none;
    auto const content = [&failed](raw_value raw) {
        if (failed == error::none && !raw.empty())
            failed = encoded_value{raw}.check();
    };
    auto const address = [&failed](raw_value raw) {
        if (failed == error::none && !raw.empty() && !as<std::string_view>(raw))
            failed = error::wrong_type;
    };
    content(m.delivery_annotations);
    content(m.message_annotations);
    content(m.properties.message_id);
    address(m.properties.to);
    address(m.properties.reply_to);
    content(m.properties.correlation_id);
    content(m.application_properties);
    if (m.body != body_kind::data)
        for (body_reader body{m}; auto const section = body.next();) content(*section);
    content(m.footer);
    return failed;
}

bool declares_text(symbol content_type)
{
    message empty{value{bytes{}}};
    empty.properties.content_type = symbol_string{std::string{content_type.text}};
    return empty.body_text().has_value();
}

}  // namespace

checked_message::checked_message(bytes_view encoded)
{
    auto failed = read(encoded);
    if (failed && (failed == error::invalid_utf8 || failed == error::invalid_value))
        if (auto repaired = with_valid_text(encoded)) {
            repaired_ = *std::move(repaired);
            failed = read(repaired_);
        }
    if (failed)
        throw boost::system::system_error{failed};
    value_ = encoded_value{view_.value()};
}

std::error_code checked_message::read(bytes_view encoded)
{
    if (auto const failed = decode(encoded, view_))
        return failed;
    auto const failed = check_contents(view_);
    return failed == error::none ? std::error_code{} : make_error_code(failed);
}

bool checked_message::has_text() const
{
    if (value_.type() == value_type::string)
        return true;
    if (!has_bytes()
        || (view_.body == body_kind::value && !declares_text(view_.properties.content_type)))
        return false;
    auto is_valid = true;
    for_each_part(whole_characters,
                  [&](std::string_view part) { is_valid = is_valid && is_utf8(part); });
    return is_valid;
}

void checked_message::for_each_part(cut usable, text_sink const& take) const
{
    if (view_.body != body_kind::data)
        return take(value_.content());
    if (view_.body_sections == 1)
        return take(sluice::detail::as_chars(view_.first_data));
    std::string pending;
    for (body_reader body{view_}; auto const section = body.next();) {
        auto rest = sluice::detail::as_chars(as<bytes_view>(*section).value_or(bytes_view{}));
        while (!rest.empty()) {
            auto const added = rest.substr(0, text_part_max - pending.size());
            pending += added;
            rest.remove_prefix(added.size());
            if (pending.size() < text_part_max)
                break;
            auto const size = usable(pending);
            take(std::string_view{pending}.substr(0, size));
            pending.erase(0, size);
        }
    }
    take(pending);
}

}  // namespace sluice::tools

// Finds what as<T>() reads in the body of a message.
#include <sluice/client/detail/struct_input.hpp>

#include <format>

namespace sluice::detail::structs {
namespace {

[[noreturn]] void refuse_sequences()
{
    fail(error::field_wrong_type, {}, "expected one value, found several amqp-sequence sections");
}

}  // namespace

body_content::body_content(message_view const& m)
{
    if (m.body == body_kind::data && m.body_sections == 1) {
        content_ = m.first_data;
    } else if (m.body == body_kind::data) {
        m.append_data(storage_);
        content_ = storage_;
    } else if (m.body_sections > 1) {
        refuse_sequences();
    } else {
        take(m.body == body_kind::sequence ? m.sequence() : m.value());
    }
}

body_content::body_content(message const& m)
{
    if (auto const* const data = std::get_if<data_body>(&m.body)) {
        if (data->sections.size() == 1) {
            content_ = data->sections.front();
            return;
        }
        for (auto const& section : data->sections) storage_.append_range(section);
        content_ = storage_;
        return;
    }
    if (auto const* const lists = std::get_if<sequence_body>(&m.body)) {
        if (lists->sections.size() > 1)
            refuse_sequences();
        for (auto const& list : lists->sections) append(storage_, list);
    } else if (auto const* const single = m.body_value()) {
        append(storage_, *single);
    }
    // A message that the program has built can be deeper than one that was decoded.
    if (cursor in{storage_.data(), storage_.data() + storage_.size()}; !storage_.empty())
        if (auto const failure = skip(in, decode_depth_max); failure != error::none)
            fail(failure, {}, "it is not a valid AMQP value");
    take(raw_value{storage_});
}

void body_content::take(raw_value value)
{
    static constexpr std::byte null{code::null};
    content_ = value.empty() ? bytes_view{&null, 1} : value.encoded;
    auto const c = octet(content_.data());
    if (c == code::str8 || c == code::vbin8)
        content_ = content_.subspan(2);
    else if (c == code::str32 || c == code::vbin32)
        content_ = content_.subspan(5);
    else
        is_value_ = true;
}

void body_content::refuse_for(std::string_view name) const
{
    struct_input::refuse(octet(content_.data()),
                         std::format("data or a string for the codec '{}'", name), {});
}

}  // namespace sluice::detail::structs

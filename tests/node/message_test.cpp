// How the node finds the leading sections of a message. [3.2]
#include "node/message.hpp"

#include <sluice/codec/scalars.hpp>
#include <sluice/codec/writer.hpp>

#include <gtest/gtest.h>

namespace sluice::test::message_test {
namespace {

enum class form { absent, numeric, symbolic };

void add_section(bytes& out, form how, std::uint64_t code, symbol name, bytes_view content)
{
    if (how == form::absent)
        return;
    if (how == form::numeric)
        append_descriptor(out, code);
    else
        append_descriptor(out, name);
    out.insert(out.end(), content.begin(), content.end());
}

TEST(NodeMessage, HasItsAnnotationsFoundBehindAnySectionsWithEitherKindOfDescriptor)
{
    constexpr std::string_view key = "x-opt-delivery-delay";
    bytes const empty_list{std::byte{0x45}};
    bytes delay{std::byte{0xc1}, std::byte{key.size() + 5}, std::byte{2}};
    append(delay, symbol{key});
    append(delay, std::int32_t{5});

    constexpr std::array forms{form::absent, form::numeric, form::symbolic};
    for (unsigned n = 0; n < 27; ++n) {
        bytes out;
        add_section(out, forms[n % 3], 0x70, symbol{"amqp:header:list"}, empty_list);
        add_section(out, forms[n / 3 % 3], 0x71, symbol{"amqp:delivery-annotations:map"}, delay);
        add_section(out, forms[n / 9], 0x72, symbol{"amqp:message-annotations:map"}, delay);
        add_section(out, form::numeric, 0x76, {}, empty_list);
        auto const made = node::detail::message::make(out, 0, {}, 0);
        ASSERT_TRUE(made) << n;
        EXPECT_EQ((*made)->delaying_annotation(0), forms[n / 9] == form::absent ? "" : key) << n;
    }
}

}  // namespace
}  // namespace sluice::test::message_test

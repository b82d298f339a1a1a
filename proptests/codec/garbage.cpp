// Garbage is refused by both codecs, ours and Proton-C's, or the difference is listed here with its
// reason. What both accept is the same value and the same octets.
#ifdef SLUICE_HAVE_PROTON

#include "generators.hpp"
#include "report.hpp"
#include "support/codec_proton.hpp"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cstdio>
#include <optional>

namespace sluice::prop::codec_garbage_test {
namespace {

enum class verdict { same, ours_refuses, theirs_refuses, other_value };

struct difference {
    verdict says;
    error code;  // ours, where we refuse
    char const* reason;
};

/// All that Proton-C 0.37 is known to see otherwise, but for has_untyped_array().
constexpr difference differences[] = {
    {verdict::ours_refuses, error::invalid_utf8,
     "Proton takes any octets for a string; [1.6.20] wants UTF-8"},
    {verdict::ours_refuses, error::invalid_value,
     "Proton takes any octet for a boolean, any number for a char, any count for a map"},
    {verdict::ours_refuses, error::size_mismatch,
     "Proton does not hold a compound's size against its elements"},
    {verdict::ours_refuses, error::nested_too_deep, "Proton has no limit of depth"},
    {verdict::ours_refuses, error::too_many_elements,
     "Proton does not hold a compound's count against its octets"},
    {verdict::theirs_refuses, {}, "Proton refuses a descriptor that is compound or described"},
    {verdict::other_value,
     {},
     "Proton loses what follows a described value whose content, or descriptor, is described"},
};

bool is_compound_or_described(value const& v)
{
    return v.get_if<value_list>() || v.get_if<value_map>() || v.get_if<value_array>()
           || v.get_if<described_value>();
}

bool has_nested_descriptor(value const& v)
{
    auto const any = [](auto const& items) {
        for (auto const& item : items)
            if (has_nested_descriptor(item))
                return true;
        return false;
    };
    if (auto const* const d = v.get_if<described_value>())
        return is_compound_or_described(d->descriptor) || d->content.get_if<described_value>()
               || has_nested_descriptor(d->content);
    if (auto const* const list = v.get_if<value_list>())
        return any(*list);
    if (auto const* const map = v.get_if<value_map>()) {
        for (auto const& [key, content] : *map)
            if (has_nested_descriptor(key) || has_nested_descriptor(content))
                return true;
        return false;
    }
    if (auto const* const array = v.get_if<value_array>())
        return any(array->items) || any(array->descriptors) || array->descriptors.size() > 1
               || std::ranges::any_of(array->descriptors, is_compound_or_described)
               || array->element == value_type::array || array->element == value_type::list
               || array->element == value_type::map;
    return false;
}

/// We take an empty array that names no type, as fe2o3-amqp writes it, for one of nulls.
bool has_untyped_array(value const& v)
{
    constexpr std::byte of_nulls[]{std::byte{0xe0}, std::byte{2}, std::byte{0}, std::byte{0x40}};
    auto const octets = encoded(v);
    return !std::ranges::search(octets, of_nulls).empty();
}

/// What the two codecs make of `wire`. @returns nothing for a difference that is not listed
std::optional<std::string> compare(bytes const& wire)
{
    bytes_view in{wire};
    value ours;
    auto const code = decode(in, ours);
    auto const data = test::codec_make_pn_data();
    auto const size =
        pn_data_decode(data.get(), reinterpret_cast<char const*>(wire.data()), wire.size());
    if (code && size < 0)
        return "both refuse";
    auto says = code ? verdict::ours_refuses : verdict::theirs_refuses;
    if (!code && size >= 0) {
        pn_data_rewind(data.get());
        if (!pn_data_next(data.get()))
            return std::nullopt;
        auto const same_size = wire.size() - in.size() == static_cast<std::size_t>(size);
        if (same_size && encoded(test::codec_get(data.get())) == encoded(ours))
            return "both accept the same";
        says = verdict::other_value;
    }
    for (auto const& d : differences) {
        if (d.says == says && (code ? code == make_error_code(d.code) : has_nested_descriptor(ours)))
            return d.reason;
    }
    if (!code && has_untyped_array(ours))
        return "Proton looks for the type of an empty array beyond the array's end";
    return std::nullopt;
}

TEST(CodecGarbage, IsRefusedByBothOrTheDifferenceIsListed)
{
    std::map<std::string, std::size_t> met;
    shares none;
    for_all(none, [&] {
        auto const wire = codec_mutated(encoded(codec_value(3)));
        codec_show("input", wire);
        auto const result = compare(wire);
        if (!result)
            RC_FAIL("a difference that is not listed");
        ++met[*result];
    });
    for (auto const& [what, count] : met) std::printf("    %6zu  %s\n", count, what.c_str());
    EXPECT_GT(met["both refuse"], 0u);
    EXPECT_GT(met["both accept the same"], 0u);
}

TEST(CodecGarbage, ACompoundDescriptorIsAListedDifference)
{
    value_array const array{.element = value_type::null};
    for (auto const& descriptor : {value{value_map{}}, value{value_list{1U}}, value{array},
                                   value{described_value{1U, 2U}}}) {
        value_array described{.element = value_type::null};
        described.descriptors.push_back(descriptor);
        EXPECT_TRUE(compare(encoded(value{described_value{descriptor, nullptr}})));
        EXPECT_TRUE(compare(encoded(value{described})));
    }
}

}  // namespace
}  // namespace sluice::prop::codec_garbage_test

#else

#include <gtest/gtest.h>

TEST(CodecGarbage, RequiresProton) { GTEST_SKIP() << "Qpid Proton-C was not found"; }

#endif

// A struct comes back equal from both of its forms, and a number is read exactly or refused.
#include "support/sample_structs.hpp"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <bit>
#include <cmath>

namespace sluice::test::struct_properties {
namespace {

using samples::everything;
using samples::item;
using samples::tree;

std::size_t below(std::size_t end)
{
    return *rc::gen::resize(100, rc::gen::inRange<std::size_t>(0, end));
}

/// Half of the values are beside a power of two, where encodings and ranges change.
template <std::integral T>
T any_integer()
{
    auto bits = *rc::gen::resize(100, rc::gen::arbitrary<std::uint64_t>());
    if (below(2) == 0)
        bits = (std::uint64_t{1} << below(64)) + below(3) - 1;
    return static_cast<T>(below(2) == 0 ? bits : 0 - bits);
}

template <class Real, class Bits>
Real any_finite()
{
    auto const v = below(2) == 0 ? std::bit_cast<Real>(any_integer<Bits>())
                                 : static_cast<Real>(any_integer<std::int32_t>()) / 100;
    return std::isfinite(v) ? v : std::numeric_limits<Real>::max();
}

std::string any_text()
{
    using namespace std::string_view_literals;
    constexpr std::array parts{"a"sv,    "\""sv,       "\\"sv,           "\0"sv,
                               "\n"sv,   "\x1f"sv,     "\x7f"sv,         "/"sv,
                               "name"sv, "\xc3\xa9"sv, "\xe2\x80\xa8"sv, "\xf0\x9f\x8d\xb5"sv};
    std::string out(below(8) == 0 ? 240 + below(30) : 0, 'x');
    for (auto left = below(6); left != 0; --left) out += parts[below(parts.size())];
    return out;
}

item any_item() { return {any_text(), any_integer<std::uint8_t>()}; }

tree any_tree(int depth)
{
    tree out;
    for (auto left = depth == 0 ? 0 : below(3); left != 0; --left)
        out.children.push_back(any_tree(depth - 1));
    return out;
}

everything any_struct()
{
    constexpr std::int64_t days_to_year_0 = 719'528;
    constexpr std::size_t days_in_10000_years = 3'652'425;
    everything v;
    v.id = any_integer<std::int64_t>();
    v.flag = below(2) == 0;
    v.tiny = any_integer<std::int8_t>();
    v.port = any_integer<std::uint16_t>();
    v.whole = any_integer<std::int32_t>();
    v.natural = any_integer<std::uint32_t>();
    v.huge = any_integer<std::uint64_t>();
    v.single = any_finite<float, std::uint32_t>();
    v.real = any_finite<double, std::uint64_t>();
    v.placed += std::chrono::nanoseconds{any_integer<std::int64_t>()};
    v.day +=
        std::chrono::days{static_cast<std::int64_t>(below(days_in_10000_years)) - days_to_year_0};
    v.stamp = {any_integer<std::int64_t>() % (days_to_year_0 * 86'400'000)};
    for (auto& b : v.token.octets) b = std::byte{any_integer<std::uint8_t>()};
    v.pair = {any_integer<std::int16_t>(), any_integer<std::int16_t>()};
    v.row = {any_integer<int>(), any_text()};
    v.branches = any_tree(4);
    for (auto left = below(5); left != 0; --left) {
        v.note = any_text();
        v.cup = static_cast<samples::size>(below(2));
        v.items.push_back(any_item());
        v.blob.push_back(std::byte{any_integer<std::uint8_t>()});
        v.bits.insert(v.bits.end(), below(100), below(2) == 0);
        v.by_name[any_text()] = below(2) == 0 ? std::optional{any_item()} : std::nullopt;
        v.by_number[any_integer<int>()] = v.cup;
        v.tags.insert(any_text());
    }
    return v;
}

RC_GTEST_PROP(Structs, ComeBackEqualFromJsonAndFromAMap, ())
{
    auto const sent = any_struct();
    auto const json = client::to_message(sent);
    auto const map = client::to_message(client::as_map(sent));
    RC_LOG() << json << '\n' << map << '\n';
    for (auto const& back : {json.as<everything>(), map.as<everything>()}) {
        RC_ASSERT(back == sent);
        RC_ASSERT(std::signbit(back.real) == std::signbit(sent.real));
    }
}

RC_GTEST_PROP(Structs, HaveTheJsonOfBoostJson, ())
{
    samples::order const sent = any_struct();
    auto const theirs = boost::json::value_from(sent);
    RC_ASSERT(boost::json::parse(client::to_message(sent).body_text().value()) == theirs);
    RC_ASSERT(message{boost::json::serialize(theirs)}.as<samples::order>() == sent);
}

template <class Member, class Sent>
void expect_exact_or_refused(Sent n)
{
    for (auto const& m : {message{value{n}}, message{std::to_string(n)}}) {
        std::optional<Member> read;
        try {
            read = m.template as<Member>();
        } catch (boost::system::system_error const& e) {
            RC_ASSERT(e.code() == make_error_code(error::field_out_of_range));
        }
        RC_ASSERT(read.has_value() == std::in_range<Member>(n));
        if (read)
            RC_ASSERT(std::cmp_equal(*read, n));
    }
}

RC_GTEST_PROP(Structs, ReadAnIntegerExactlyOrRefuseIt, ())
{
    using types = boost::mp11::mp_list<std::int8_t, std::uint8_t, std::int32_t, std::uint32_t,
                                       std::int64_t, std::uint64_t>;
    boost::mp11::mp_for_each<types>([]<class Member>(Member) {
        expect_exact_or_refused<Member>(any_integer<std::int16_t>());
        expect_exact_or_refused<Member>(any_integer<std::int64_t>());
        expect_exact_or_refused<Member>(any_integer<std::uint64_t>());
    });
}

}  // namespace
}  // namespace sluice::test::struct_properties

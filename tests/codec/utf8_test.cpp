// Long texts are checked in blocks, so each kind of sequence is tried at each place in a block.
#include <sluice/codec/detail/wire.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <bit>
#include <string>
#include <vector>

namespace sluice::test::utf8_test {
namespace {

/// Decodes each code point, and checks that it is a scalar value in its shortest form. [RFC 3629]
bool decodes(std::string_view text)
{
    constexpr std::array<char32_t, 5> lowest{0, 0, 0x80, 0x800, 0x10000};
    while (!text.empty()) {
        auto const lead = static_cast<unsigned char>(text[0]);
        auto const ones = static_cast<std::size_t>(std::countl_one(lead));
        auto const length = std::max<std::size_t>(ones, 1);
        if (ones == 1 || length > 4 || length > text.size())
            return false;
        char32_t point = lead & (0x7fU >> ones);
        for (auto const next : text.substr(1, length - 1)) {
            if ((next & 0xc0) != 0x80)
                return false;
            point = point << 6 | static_cast<char32_t>(next & 0x3f);
        }
        if (point < lowest.at(length) || point > 0x10ffff || (point >= 0xd800 && point <= 0xdfff))
            return false;
        text.remove_prefix(length);
    }
    return true;
}

/// On a copy of the exact size, so that a sanitizer sees any reading beyond it.
bool passes(std::string const& text)
{
    std::vector<char> const exact(text.begin(), text.end());
    return detail::is_utf8({exact.data(), exact.size()});
}

std::string cyrillic(std::size_t size)
{
    std::string out(size % 2, ' ');
    while (out.size() != size) out += "я";
    return out;
}

TEST(Utf8, EachPairOfBytesIsJudgedInALongText)
{
    auto const around = cyrillic(20);
    for (auto first = 0x7f; first != 0x100; ++first)
        for (auto second = 0x7f; second != 0x100; ++second)
            for (auto const* const rest : {"", "\x80", "\xbf\xbf"}) {
                auto text = around;
                text.append({static_cast<char>(first), static_cast<char>(second)});
                text.append(rest).append(around);
                ASSERT_EQ(passes(text), decodes(text)) << testing::PrintToString(text);
            }
}

TEST(Utf8, ASequenceIsJudgedAtEachDistanceFromBothEnds)
{
    for (auto const* const sequence :
         {"é", "€", "😀", "\x80", "\xc3", "\xe2\x82", "\xf0\x9f\x98", "é\xa9", "😀\x80", "\xc1\xbf",
          "\xe0\x9f\xbf", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xff"})
        for (std::size_t before = 0; before != 76; ++before)
            for (auto const after : {0U, 1U, 2U, 3U, 8U, 31U, 32U, 33U, 70U})
                for (auto const& text :
                     {cyrillic(before) + sequence + cyrillic(after),
                      std::string(before, 'a') + sequence + std::string(after, 'a'),
                      "é" + std::string(before, 'a') + sequence + std::string(after, 'a')})
                    ASSERT_EQ(passes(text), decodes(text)) << testing::PrintToString(text);
}

}  // namespace
}  // namespace sluice::test::utf8_test

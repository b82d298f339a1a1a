// Hexadecimal, percent-encoding and base64.
#include "../../src/codec/text_encoding.hpp"

#include <gtest/gtest.h>

#include <span>

namespace sluice::text_encoding_test {

TEST(TextEncoding, WritesHexadecimalInEitherCase)
{
    EXPECT_EQ(hex_text(bytes{std::byte{0x0a}, std::byte{0xf1}}), "0af1");
    EXPECT_EQ(hex_text(0x1f600, 6, hex_upper), "01F600");
}

TEST(TextEncoding, PercentEncodingKeepsOnlyUnreservedCharacters)
{
    EXPECT_EQ(percent_encoded("aZ9-._~ /%\xff"), "aZ9-._~%20%2F%25%FF");
    EXPECT_EQ(percent_decode("a%2f%2F%FF").text, "a//\xff");
    EXPECT_FALSE(percent_decode("%25").stray_percent);
}

TEST(TextEncoding, PercentDecodingReportsTheFirstStrayPercent)
{
    for (std::string const text : {"a%", "a%4", "a%4g%", "a%-1", "a%+1"}) {
        EXPECT_EQ(percent_decode(text).text, text);
        EXPECT_EQ(percent_decode(text).stray_percent, 1U) << text;
    }
}

TEST(TextEncoding, Base64MatchesTheVectorsOfTheRfc)
{
    auto const foobar = std::as_bytes(std::span{std::string_view{"foobar"}.data(), 6});
    std::size_t size = 0;
    for (auto const* text : {"", "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"}) {
        auto const data = foobar.first(size++);
        EXPECT_EQ(to_base64(data), text);
        EXPECT_EQ(from_base64(text), bytes(data.begin(), data.end()));
    }
}

TEST(TextEncoding, Base64RestoresEveryByteAtEveryOffset)
{
    bytes data;
    for (unsigned i = 0; i < 3 * 256; ++i) data.push_back(static_cast<std::byte>(i % 256));
    EXPECT_EQ(from_base64(to_base64(data)), data);
}

TEST(TextEncoding, Base64RefusesWrongPaddingAndForeignCharacters)
{
    for (auto const* text : {"Zg", "Zg=", "Z===", "====", "Zg==Zg==", "Z=g=", "Zm 9", "Zm9\xff"})
        EXPECT_FALSE(from_base64(text, spare_bits::ignore)) << text;
    EXPECT_FALSE(from_base64("Zh=="));
    EXPECT_EQ(from_base64("Zh==", spare_bits::ignore), from_base64("Zg=="));
}

}  // namespace sluice::text_encoding_test

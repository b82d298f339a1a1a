// Messages are written from their encoding, and the result is that of the decoded message.
#include "codec/lenient_decoding.hpp"
#include "dump_text.hpp"
#include "support/heap.hpp"
#include "support/seed.hpp"
#include "tools/json/dump_reader.hpp"
#include "tools/messages/message_output.hpp"

#include <gtest/gtest.h>

#include <limits>
#include <random>

namespace sluice::tools::message_output_test {
namespace {

bytes bytes_from(std::string_view text)
{
    auto const view = std::as_bytes(std::span{text});
    return {view.begin(), view.end()};
}

std::string repeated(std::string_view text, std::size_t count)
{
    std::string out;
    while (count-- != 0) out += text;
    return out;
}

class message_maker {
public:
    std::size_t below(std::size_t end) { return random_() % end; }

    message any_message()
    {
        message m;
        if (below(2) == 0)
            m.application_properties[text()] = any_value(1);
        if (below(2) == 0)
            m.properties.content_type = symbol_string{below(2) == 0 ? "text/plain" : "image/png"};
        if (below(4) == 0)
            m.properties.to = m.properties.subject = text();
        if (auto const kind = below(6); kind == 0)
            m.body = data_body{{bytes_from(text()), bytes(below(2), std::byte{0xff})}};
        else if (kind == 1)
            m.body = sequence_body{{any_list(2), any_list(2)}};
        else
            m.body = any_value(3);
        return m;
    }

private:
    std::string text()
    {
        static constexpr std::array pieces{"a", "@b", "\"", "\\", "\n", "\x7f", "\xc2\x85", "€"};
        std::string out;
        for (auto n = below(below(8) == 0 ? 200 : 3); n != 0; --n) out += pieces[below(8)];
        return out;
    }
    value_list any_list(unsigned depth)
    {
        value_list out(below(4));
        for (auto& item : out) item = any_value(depth);
        return out;
    }
    value any_value(unsigned depth) { return value_of(below(depth == 0 ? 11 : 16), depth - 1); }
    value value_of(std::size_t kind, unsigned depth)
    {
        switch (kind) {
        case 0: return nullptr;
        case 1: return below(2) == 0;
        case 2: return static_cast<std::int32_t>(random_());
        case 3: return static_cast<std::int64_t>(below(300));
        case 4: return below(3) == 0 ? std::numeric_limits<float>::quiet_NaN() : 0.5F;
        case 5: return U'€';
        case 6: return timestamp{5};
        case 7: return uuid{};
        case 8: return bytes_from(text());
        case 9: return text();
        case 10: return symbol{below(2) == 0 ? "a" : "@b"};
        case 11: return any_list(depth);
        case 12:
        case 13: {
            value_map out;
            for (auto n = below(4); n != 0; --n)
                out.add(below(4) == 0 ? any_value(depth) : value_of(9 + below(2), 0),
                        any_value(depth));
            return out;
        }
        case 14: return described_value{any_value(0), any_value(depth)};
        default: {
            auto const element = below(14);
            value_array out{.element = value_of(element, 0).type(), .descriptors = any_list(0)};
            for (auto n = below(4); n != 0; --n) out.items.push_back(value_of(element, depth));
            return out;
        }
        }
    }

    std::mt19937 random_{test::test_seed()};
};

std::string written_text(bytes_view encoded_message)
{
    std::string text;
    write_body_for_people([&text](std::string_view part) { text += part; },
                          checked_message{encoded_message});
    return text;
}

std::string decoded_text(message const& m)
{
    if (auto text = m.body_text())
        return *text;
    if (auto content = m.body_bytes())
        return to_string(value{*content});
    if (auto const* const v = m.body_value())
        return to_string(*v);
    std::string out;
    if (auto const* const sequence = std::get_if<sequence_body>(&m.body))
        for (auto const& list : sequence->sections)
            (out += out.empty() ? "" : " ") += to_string(value{list});
    return out;
}

void expect_exact(message const& m)
{
    auto const encoding = encoded(m);
    EXPECT_TRUE(written_text(encoding) == decoded_text(m));
    auto const dump = test::dump_text(encoding);
    EXPECT_TRUE(dump_reader{}.add_line(dump).value().content == m) << dump.substr(0, 1000);
}

TEST(MessageOutput, TextIsThatOfTheDecodedMessageAndADumpRestoresIt)
{
    message_maker maker;
    for (auto i = 0; i != 1000 && !HasFailure(); ++i) expect_exact(maker.any_message());
}

TEST(MessageOutput, DamagedMessagesAreRepairedOrRefusedAsByTheDecoder)
{
    message_maker maker;
    for (auto i = 0; i != 3000; ++i) {
        auto encoding = encoded(maker.any_message());
        encoding[maker.below(encoding.size())] = static_cast<std::byte>(maker.below(256));
        message m;
        auto const expected = decode_leniently(encoding, m);
        std::error_code failed;
        try {
            auto const text = written_text(encoding);
            ASSERT_EQ(text, decoded_text(m));
            ASSERT_TRUE(is_embeddable_json(test::dump_text(encoding)));
        } catch (boost::system::system_error const& e) {
            failed = e.code();
        }
        ASSERT_EQ(failed, expected);
    }
}

TEST(MessageOutput, SectionsAndPartsMayEndInsideACharacter)
{
    for (std::size_t shift = 0; shift != 4; ++shift) {
        auto const text = std::string(shift, 'a') + repeated("😀", text_part_max / 2);
        expect_exact(message{value{value_list{text, bytes_from(text)}}});
        auto const json = "\xef\xbb\xbf[\n\"" + text + "\xc2\x85\"]" + std::string(60'000, '\n');
        message m;
        m.properties.content_type = symbol_string{"application/json"};
        m.body = data_body{{bytes_from(json.substr(0, 1)), bytes_from(json.substr(1, 1000)),
                            bytes_from(json.substr(1001))}};
        expect_exact(m);
        EXPECT_NE(test::dump_text(m).find("\"json\":[\"" + text + "\\u0085\"],"), text.npos);
        std::get<data_body>(m.body).sections.push_back(bytes_from("1"));
        EXPECT_EQ(test::dump_text(m).find("\"json\":"), text.npos);
    }
}

TEST(MessageOutput, NoKindOfBodyIsCopied)
{
    constexpr std::size_t size = std::size_t{2} << 20;
    constexpr std::size_t count = 20'000;  // Decoded, they need more than half of `size`.
    auto const json = '"' + std::string(size, 'x') + '"';
    value_map map;
    for (std::size_t i = 0; i != count; ++i) map.add(std::to_string(i), 1);
    std::vector<message> all(8);
    all[0].body = value{json};
    all[1].body = value{bytes(size, std::byte{0xff})};
    all[2].body = data_body{{bytes(size, std::byte{0xff})}};
    all[3].body = data_body{{bytes_from(json), bytes_from(" ")}};
    all[4].body = value{value_list{json, symbol{json}}};
    all[5].body = value{map};
    all[6].body = sequence_body{{value_list(2 * count, 1)}};
    all[7].body =
        value{value_array{.element = value_type::int_, .items = value_list(2 * count, 1)}};
    for (auto& m : all) {
        m.properties.content_type = symbol_string{"application/json"};
        auto const encoding = encoded(m);
        test::heap_watch const heap;
        std::size_t written = 0;
        std::size_t parts = 0;
        text_sink const out = [&](std::string_view part) {
            written += part.size();
            if (parts++ % 5000 == 0)
                std::ignore = heap.peak_growth();  // takes a sample
        };
        checked_message const checked{encoding};
        write_body_for_people(out, checked);
        json_members line{out};
        add_dump(line, checked);
        EXPECT_GT(written, encoding.size());
        EXPECT_LT(heap.peak_growth(), size / 4) << &m - all.data();
    }
}

}  // namespace
}  // namespace sluice::tools::message_output_test

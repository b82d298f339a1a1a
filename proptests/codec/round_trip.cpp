// What is encoded is decoded to the same, in every legal encoding; anything else is an error or a
// value, never a crash. The oracle is equality of fields and of values, which knows no encoding.
#include "damage.hpp"
#include "generators.hpp"
#include "report.hpp"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cctype>

namespace sluice::prop::codec_round_trip_test {
namespace {

// Owned by the test, and of its exact size, so that a sanitizer sees any reading beyond.
struct exact {
    explicit exact(bytes_view from) : octets{std::make_unique<std::byte[]>(from.size())}
    {
        std::copy(from.begin(), from.end(), octets.get());
        view = {octets.get(), from.size()};
        codec_show("input", view);
    }
    std::unique_ptr<std::byte[]> octets;
    bytes_view view;
};

TEST(CodecValue, IsDecodedToWhatWasEncoded)
{
    codec_for_all([](shares& met) {
        auto const v = codec_value(4);
        bytes wire(encoded_size_bound(v));
        wire.resize(static_cast<std::size_t>(encode(v, wire.data()) - wire.data()));
        exact const input{wire};
        auto in = input.view;
        value back;
        RC_ASSERT(!decode(in, back));
        RC_ASSERT(in.empty());
        RC_ASSERT(back == v);
        RC_ASSERT(encoded(back) == wire);
        RC_ASSERT(!to_string(back).empty());
        met.met("longer than the short forms", wire.size() > 255);
        met.met("holds other values", v.type() >= value_type::list);
    });
}

TEST(CodecValue, IsTheSameInEveryLegalEncoding)
{
    codec_for_all([](shares& met) {
        auto const v = codec_value(4);
        auto const canonical = encoded(v);
        auto const wide = codec_widener::widen(canonical);
        exact const input{wide};
        auto in = input.view;
        value back;
        RC_ASSERT(!decode(in, back));
        RC_ASSERT(in.empty());
        RC_ASSERT(back == v);
        RC_ASSERT(encoded(back) == canonical);
        RC_ASSERT(canonical.size() <= wide.size());
        met.met("another encoding", wide != canonical);
    });
}

template <class T>
void round_trip()
{
    codec_storage keep;
    auto const v = codec_composite<T>(keep);
    bytes wire(encoded_size_bound(v));
    wire.resize(static_cast<std::size_t>(encode(v, wire.data()) - wire.data()));
    exact const input{wire};
    auto in = input.view;
    T back;
    decode_fault fault;
    RC_ASSERT(!decode(in, back, &fault));
    RC_ASSERT(in.empty());
    RC_ASSERT(codec_same_fields(v, back));

    // Fields of any type keep the encoding that they came in, so only the rest is compared.
    exact const wide{codec_widener::widen(wire)};
    in = wide.view;
    T of_wide;
    RC_ASSERT(!decode(in, of_wide, &fault));
    RC_ASSERT(in.empty());
    bytes_view once{wire};
    auto const again = codec_widener::widen(encoded(of_wide));
    value a;
    value b;
    bytes_view from_wide{again};
    RC_ASSERT(!decode(once, a));
    RC_ASSERT(!decode(from_wide, b));
    RC_ASSERT(a == b || encoded(of_wide).size() != wire.size());

    auto const broken = codec_damaged(wire);
    exact const garbage{broken};
    in = garbage.view;
    T out;
    if (decode(in, out, &fault)) {
        RC_ASSERT(in.size() == broken.size());
        RC_ASSERT(!fault.message().empty());
        RC_ASSERT(fault.offset <= broken.size());
    } else {
        auto const stable = encoded(out);
        bytes_view second{stable};
        T out_again;
        RC_ASSERT(!decode(second, out_again));
        RC_ASSERT(codec_same_fields(out, out_again));
    }
}

template <class... T>
void round_trip_one_of()
{
    auto const which = codec_pick<std::size_t>(0, sizeof...(T));
    std::size_t i = 0;
    ((i++ == which ? round_trip<T>() : void()), ...);
}

TEST(CodecComposite, IsDecodedToWhatWasEncoded)
{
    codec_for_all([](shares&) {
        round_trip_one_of<open, begin, attach, flow, transfer, disposition, detach, end, close,
                          error_view, sasl_mechanisms, sasl_init, sasl_challenge, sasl_response,
                          sasl_outcome, source, target, coordinator, declare, discharge, header,
                          properties>();
    });
}

// The performatives of the hot path, each with all cases.
TEST(CodecComposite, TransfersAreDecodedToWhatWasEncoded)
{
    codec_for_all([](shares&) { round_trip<transfer>(); });
}
TEST(CodecComposite, FlowsAreDecodedToWhatWasEncoded)
{
    codec_for_all([](shares&) { round_trip<flow>(); });
}
TEST(CodecComposite, DispositionsAreDecodedToWhatWasEncoded)
{
    codec_for_all([](shares&) { round_trip<disposition>(); });
}

/// What `m` is once it has been encoded, by the three rules that encode() documents.
message as_encoded(message m)
{
    auto const is_ascii = [](char c) { return static_cast<unsigned char>(c) < 0x80; };
    for (auto* const annotations : {&m.delivery_annotations, &m.message_annotations, &m.footer}) {
        value_map written;
        for (auto const& [key, content] : *annotations) {
            auto const* const text = key.get_if<std::string>();
            auto const fits_symbol = text && std::ranges::all_of(*text, is_ascii);  // [1.6.21]
            written.add(fits_symbol ? value{symbol_string{*text}} : key, content);
        }
        *annotations = std::move(written);
    }
    for (auto* const id : {&m.properties.message_id, &m.properties.correlation_id})
        if (auto const number = id->integer(); number && *number >= 0)
            *id = static_cast<std::uint64_t>(*number);
    auto const lower = [](unsigned char c) { return static_cast<char>(std::tolower(c)); };
    if (auto& encoding = m.properties.content_encoding;
        encoding && std::ranges::equal(encoding->text, std::string_view{"identity"}, {}, lower))
        encoding.reset();
    return m;
}

/// Empty if the messages are equal.
std::string first_difference(message const& found, message const& expected)
{
    std::string text;
    auto const compare = [&](std::string const& name, auto member) {
        message a;
        message b;
        a.*member = found.*member;
        b.*member = expected.*member;
        if (text.empty() && a != b)
            text = name + " is " + to_string(a) + " instead of " + to_string(b);
    };
    if (found == expected)
        return text;
    compare("header", &message::header);
    compare("delivery-annotations", &message::delivery_annotations);
    compare("message-annotations", &message::message_annotations);
    compare("properties", &message::properties);
    compare("application-properties", &message::application_properties);
    compare("body", &message::body);
    compare("footer", &message::footer);
    return text.empty() ? "the messages differ" : text;
}

void require_same(message const& found, message const& expected)
{
    if (auto const difference = first_difference(found, expected); !difference.empty())
        RC_FAIL(difference);
}

TEST(CodecMessage, ChangesInItsEncodingOnlyAsDocumented)
{
    for (auto const* const hex :
         {"005377 40 005378 c10502 a10166 40",  // a footer whose key is a string
          "005373 c00301 5407 005377 40",       // a message-id that is an int
          "005373 c01208 40404040404040 a308 4964656e74697479 005377 40"}) {  // "Identity"
        message m;
        ASSERT_FALSE(decode(test::codec_from_hex(hex), m)) << hex;
        message again;
        ASSERT_FALSE(decode(encoded(m), again)) << hex;
        EXPECT_NE(first_difference(again, m), "") << hex;
        EXPECT_EQ(first_difference(again, as_encoded(m)), "") << hex;
    }
}

TEST(CodecMessage, IsDecodedToWhatWasEncoded)
{
    codec_for_all([](shares& met) {
        auto const m = codec_message();
        bytes wire(encoded_size_bound(m));
        wire.resize(static_cast<std::size_t>(encode(m, wire.data()) - wire.data()));
        exact const input{wire};
        message back;
        RC_ASSERT(!decode(input.view, back));
        require_same(back, m);
        RC_ASSERT(encoded(back) == wire);
        message_view view;
        RC_ASSERT(!decode(input.view, view));
        RC_ASSERT(view.body == m.kind());
        if (view.body == body_kind::data) {
            bytes joined;
            view.append_data(joined);
            RC_ASSERT(joined == m.body_bytes());
            RC_ASSERT(joined.size() == view.data_size());
        }
        met.met("several body sections", view.body_sections > 1);
    });
}

TEST(CodecMessage, AnyChangeGivesAnErrorOrAMessage)
{
    codec_for_all([](shares& met) {
        auto const broken = codec_damaged(
            encoded(codec_pick(0, 10) == 9 ? codec_message() : codec_small_message()));
        exact const input{broken};
        message m;
        message_view view;
        decode_fault fault;
        auto const code = decode(input.view, view, &fault);
        if (code)
            RC_ASSERT(fault.offset <= broken.size());
        auto const owning_code = decode(input.view, m, &fault);
        if (code)
            RC_ASSERT(owning_code == code);
        if (owning_code) {
            RC_ASSERT(!fault.message().empty());
        } else if (m.kind() != body_kind::none) {
            message again;
            RC_ASSERT(!decode(encoded(m), again));
            require_same(again, as_encoded(m));
        }
        met.met("still a message", !owning_code);
    });
}

TEST(CodecValue, AnyChangeGivesAnErrorOrAValue)
{
    codec_for_all([](shares& met) {
        auto const broken = codec_damaged(encoded(codec_value(4)));
        exact const input{broken};
        auto in = input.view;
        auto skipped = input.view;
        value v;
        auto const code = decode(in, v);
        auto const skip_code = skip_value(skipped);
        if (skip_code)
            RC_ASSERT(code == skip_code);
        if (code) {
            RC_ASSERT(in.size() == broken.size());
        } else {
            RC_ASSERT(in.size() == skipped.size());
            auto const wire = encoded(v);
            bytes_view second{wire};
            value again;
            RC_ASSERT(!decode(second, again));
            RC_ASSERT(again == v);
        }
        met.met("still a value", !code);
    });
}

RC_GTEST_PROP(CodecValue, AnyBytesGiveAnErrorOrAValue, (std::vector<std::uint8_t> const& octets))
{
    exact const input{std::as_bytes(std::span{octets})};
    auto in = input.view;
    value v;
    (void)decode(in, v);
    message m;
    (void)decode(input.view, m);
    delivery_state state;
    (void)decode(raw_value{input.view}, state);
    (void)to_string(raw_value{input.view});
    map_reader map{raw_value{input.view}};
    while (map.next()) {}
    list_reader list{raw_value{input.view}};
    while (list.next()) {}
    (void)as_described(raw_value{input.view});
}

}  // namespace
}  // namespace sluice::prop::codec_round_trip_test

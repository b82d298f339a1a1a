// A handler for Boost.JSON's event parser that writes an AMQP value.
#include <sluice/client/detail/struct_input.hpp>
#include <sluice/client/detail/struct_output.hpp>

#include <boost/json/basic_parser_impl.hpp>

#include <array>
#include <charconv>
#include <format>
#include <limits>

namespace sluice::detail::structs {
namespace {

/// Every string, list and map gets a long header, which is filled in at its end.
class amqp_builder {
public:
    using error_code = boost::system::error_code;
    using chars = boost::json::string_view;
    static constexpr std::size_t max_object_size = INT32_MAX;
    static constexpr std::size_t max_array_size = INT32_MAX;
    static constexpr std::size_t max_key_size = INT32_MAX;
    static constexpr std::size_t max_string_size = INT32_MAX;

    amqp_builder(bytes& to, std::size_t expected_size) : out_{to} { out_.room(expected_size); }

    bool on_document_begin(error_code&) { return true; }
    bool on_document_end(error_code&) { return out_.finish(), true; }
    bool on_comment_part(chars, error_code&) { return true; }
    bool on_comment(chars, error_code&) { return true; }
    bool on_object_begin(error_code&) { return open(code::map32); }
    bool on_object_end(std::size_t size, error_code&) { return close(2 * size); }
    bool on_array_begin(error_code&) { return open(code::list32); }
    bool on_array_end(std::size_t size, error_code&) { return close(size); }
    bool on_key_part(chars s, std::size_t, error_code&) { return extend_string(s); }
    bool on_key(chars s, std::size_t size, error_code&) { return end_string(s, size); }
    bool on_string_part(chars s, std::size_t, error_code&) { return extend_string(s); }
    bool on_string(chars s, std::size_t size, error_code&) { return end_string(s, size); }
    bool on_bool(bool b, error_code&) { return out_.boolean(b), true; }
    bool on_null(error_code&) { return out_.null(), true; }
    bool on_int64(std::int64_t n, chars, error_code&) { return out_.scalar(n), true; }
    bool on_uint64(std::uint64_t n, chars, error_code&) { return out_.scalar(n), true; }
    /// The text is parsed in one piece, so only a truncated document has a part of a number.
    bool on_number_part(chars, error_code&) { return true; }
    /// Boost.JSON's own conversion is approximate, and has no precise mode in Boost 1.81.
    bool on_double(double, chars s, error_code&)
    {
        auto exact = std::numeric_limits<double>::quiet_NaN();
        std::from_chars(s.data(), s.data() + s.size(), exact);
        return out_.scalar(exact), true;
    }

private:
    static constexpr std::size_t word = sizeof(std::uint32_t);

    bool open(std::uint8_t format_code)
    {
        out_.wrote(put(out_.room(1 + 2 * word), format_code) + 2 * word);
        counts_at_[depth_++] = out_.size() - word;
        return true;
    }
    bool close(std::size_t elements)
    {
        auto const at = counts_at_[--depth_];
        auto const size = out_.size() - at;
        if (size > UINT32_MAX)
            fail(error::body_malformed, {}, "the JSON needs 4 GiB or more; send less");
        store(out_.data() + at - word, static_cast<std::uint32_t>(size));
        store(out_.data() + at, static_cast<std::uint32_t>(elements));
        return true;
    }
    bool extend_string(chars s)
    {
        auto* p = out_.room(1 + word + s.size());
        if (!std::exchange(in_string_, true))
            p = put(p, code::str32) + word;
        out_.wrote(put(p, s.data(), s.size()));
        return true;
    }
    bool end_string(chars s, std::size_t size)
    {
        if (!in_string_)
            return out_.scalar(std::string_view{s}), true;
        extend_string(s);
        store(out_.end() - size - word, static_cast<std::uint32_t>(size));
        in_string_ = false;
        return true;
    }

    amqp_output out_;
    std::array<std::size_t, json_depth_max> counts_at_;  // not initialised, for speed
    std::size_t depth_ = 0;
    bool in_string_ = false;
};

}  // namespace

bytes json_to_amqp(bytes_view text)
{
    constexpr std::size_t headers = 64;
    boost::json::parse_options how;
    how.max_depth = json_depth_max;
    bytes out;
    boost::system::error_code failure;
    std::size_t used = 0;
    {
        boost::json::basic_parser<amqp_builder> parser{how, out, text.size() + headers};
        used = parser.write_some(false, as_chars(text).data(), text.size(), failure);
    }
    if (!failure && used != text.size())
        failure = boost::json::error::extra_data;
    if (!failure)
        return out;
    if (failure == boost::json::error::too_deep)
        fail(error::nested_too_deep, {}, "the JSON has more than 256 levels; flatten the data");
    fail(error::body_malformed, {},
         std::format("not valid JSON at byte {} ({})", used, failure.message()));
}

}  // namespace sluice::detail::structs

// Boost.JSON, compiled once here: Debian's libboost-dev has its sources, and not its library.
// Programs instantiate codec<T> themselves, so the shared library exports Boost.JSON's functions.
#define BOOST_JSON_DYN_LINK
#define BOOST_JSON_SOURCE

#include <sluice/channel/codec.hpp>
#include <sluice/codec/scalars.hpp>
#include <sluice/net/error.hpp>

#include <boost/json/src.hpp>

#include <charconv>
#include <cmath>
#include <cstdint>
#include <string>

namespace sluice::channels::detail {
namespace {

constexpr std::size_t depth_max = 256;  // of arrays and objects in each other

bool is_text(boost::json::string_view s) noexcept
{
    return sluice::detail::is_utf8(std::string_view{s.data(), s.size()});
}

/// What Boost.JSON writes all the same, and nobody can read: a value that is lost on its way.
char const* fault_of(boost::json::value const& v, std::size_t depth = 0)
{
    constexpr auto not_text = "text that is not UTF-8; use channel<bytes> for binary data";
    if (auto const* const number = v.if_double())
        return std::isfinite(*number) ? nullptr : "a number that is infinite or NaN";
    if (auto const* const text = v.if_string())
        return is_text(*text) ? nullptr : not_text;
    if (!v.is_structured())
        return nullptr;
    if (depth == depth_max)
        return "more than 256 levels of nesting";
    char const* fault = nullptr;
    if (auto const* const array = v.if_array())
        for (auto i = array->begin(); !fault && i != array->end(); ++i)
            fault = fault_of(*i, depth + 1);
    if (auto const* const object = v.if_object())
        for (auto i = object->begin(); !fault && i != object->end(); ++i)
            fault = is_text(i->key()) ? fault_of(i->value(), depth + 1) : not_text;
    return fault;
}

/// Builds a value as boost::json::parser does, but reads each double exactly. Boost.JSON's own
/// conversion is approximate, and has no precise mode in Boost 1.81.
class exact_json_builder {
public:
    using code = boost::system::error_code;
    using chars = boost::json::string_view;
    static constexpr std::size_t max_object_size = boost::json::object::max_size();
    static constexpr std::size_t max_array_size = boost::json::array::max_size();
    static constexpr std::size_t max_key_size = boost::json::string::max_size();
    static constexpr std::size_t max_string_size = boost::json::string::max_size();

    boost::json::value take() { return stack_.release(); }

    bool on_document_begin(code&) { return stack_.reset(), true; }
    bool on_document_end(code&) { return true; }
    bool on_comment_part(chars, code&) { return true; }
    bool on_comment(chars, code&) { return true; }
    bool on_object_begin(code&) { return true; }
    bool on_object_end(std::size_t size, code&) { return stack_.push_object(size), true; }
    bool on_array_begin(code&) { return true; }
    bool on_array_end(std::size_t size, code&) { return stack_.push_array(size), true; }
    bool on_key_part(chars s, std::size_t, code&) { return stack_.push_chars(s), true; }
    bool on_key(chars s, std::size_t, code&) { return stack_.push_key(s), true; }
    bool on_string_part(chars s, std::size_t, code&) { return stack_.push_chars(s), true; }
    bool on_string(chars s, std::size_t, code&) { return stack_.push_string(s), true; }
    bool on_bool(bool b, code&) { return stack_.push_bool(b), true; }
    bool on_null(code&) { return stack_.push_null(), true; }
    bool on_int64(std::int64_t n, chars, code&) { return stack_.push_int64(n), true; }
    bool on_uint64(std::uint64_t n, chars, code&) { return stack_.push_uint64(n), true; }
    /// The text is parsed in one piece, so only a truncated document has a part of a number.
    bool on_number_part(chars, code&) { return true; }
    bool on_double(double n, chars s, code&)
    {
        if (double exact = 0;
            std::from_chars(s.data(), s.data() + s.size(), exact).ec == std::errc{})
            n = exact;
        stack_.push_double(n);
        return true;
    }

private:
    boost::json::value_stack stack_;
};

}  // namespace

void append_json(bytes& to, boost::json::value const& value)
{
    if (auto const* const fault = fault_of(value))
        net::throw_error(make_error_code(error::invalid_argument),
                         std::string{"the value cannot be encoded as JSON: it contains "} + fault);
    auto const text = boost::json::serialize(value);
    to.append_range(std::as_bytes(std::span{text}));
}

boost::json::value read_json(bytes_view octets)
{
    boost::json::parse_options how;
    how.max_depth = depth_max;
    boost::json::basic_parser<exact_json_builder> parser{how};
    boost::system::error_code code;
    auto const used =
        parser.write_some(false, reinterpret_cast<char const*>(octets.data()), octets.size(), code);
    if (!code && used != octets.size())
        code = boost::json::error::extra_data;
    if (code)
        throw boost::system::system_error{code};
    return parser.handler().take();
}

}  // namespace sluice::channels::detail

// Identifiers and numbers follow Java, strings follow SQL. [Jakarta Messaging 3.1, 3.8.1.1]
#include "node/selectors/lexer.hpp"

#include "node/selectors/like.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>

namespace sluice::node::detail {
namespace {

constexpr std::string_view selector_keywords[] = {"AND",  "BETWEEN", "ESCAPE", "FALSE", "IN",  "IS",
                                                  "LIKE", "NOT",     "NULL",   "OR",    "TRUE"};
constexpr std::string_view selector_operators[] = {"<>", "<=", ">=", "<", ">", "=", "+",
                                                   "-",  "*",  "/",  "%", "(", ")", ","};

bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
char upper_case(char c) noexcept
{
    return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
}

bool is_word_character(char c) noexcept
{
    return (upper_case(c) >= 'A' && upper_case(c) <= 'Z') || is_digit(c) || c == '_' || c == '$'
           || static_cast<unsigned char>(c) >= 0x80;
}

/// Typographic quotes, dashes and no-break spaces come with pasted text. Read as letters, they
/// would turn a string into the name of a property that no message has.
bool starts_with_punctuation(std::string_view text) noexcept
{
    return text.starts_with("\xe2\x80") || text.starts_with("\xc2\xa0")
           || text.starts_with("\xef\xbb\xbf");
}

std::size_t character_position(std::string_view text, std::size_t offset) noexcept
{
    std::size_t position = 1;
    for (std::size_t at = 0; at < offset; at = next_character(text, at)) ++position;
    return position;
}

bool parse_integer(std::string_view text, bool negated, std::int64_t& out)
{
    if (text.ends_with('L'))
        text.remove_suffix(1);
    auto const base = text.starts_with("0X") ? 16 : text.starts_with('0') ? 8 : 10;
    text.remove_prefix(base == 16 ? 2 : 0);
    std::uint64_t number = 0;
    auto const [stop, failed] =
        std::from_chars(text.data(), text.data() + text.size(), number, base);
    out = static_cast<std::int64_t>(number);
    auto const in_range =
        base != 10 || out >= 0 || (negated && out == std::numeric_limits<std::int64_t>::min());
    return failed == std::errc{} && stop == text.data() + text.size() && in_range;
}

/// Tells an underflow from an overflow, for which from_chars has the same error.
/// @pre `text` is a well-formed number that is out of range
bool is_too_small(std::string_view text)
{
    auto const digits = text.substr(0, text.find('E'));
    auto const magnitude = static_cast<std::int64_t>(std::min(digits.find('.'), digits.size()))
                           - static_cast<std::int64_t>(digits.find_first_not_of("0."));
    auto power = text.substr(std::min(digits.size() + 1, text.size()));
    if (power.starts_with('+'))
        power.remove_prefix(1);
    std::int64_t exponent = 0;
    auto const read = std::from_chars(power.data(), power.data() + power.size(), exponent);
    return read.ec == std::errc::result_out_of_range ? power.starts_with('-')
                                                     : exponent < -magnitude;
}

/// A number that is too small for a double is zero.
bool parse_real(std::string_view text, double& out)
{
    auto const single = text.ends_with('F');
    if (single || text.ends_with('D'))
        text.remove_suffix(1);
    out = 0;
    auto const [stop, failed] = std::from_chars(text.data(), text.data() + text.size(), out);
    if (stop != text.data() + text.size() || (failed != std::errc{} && !is_too_small(text))
        || (single && out > std::numeric_limits<float>::max()))
        return false;
    if (single)
        out = static_cast<float>(out);
    return true;
}

}  // namespace

selector_error::selector_error(std::string_view selector, std::size_t offset,
                               std::string const& cause)
    : std::runtime_error{"invalid selector at position "
                         + std::to_string(character_position(selector, offset)) + ": " + cause}
{
}

selector_token selector_lexer::next()
{
    at_ = std::min(text_.find_first_not_of(" \t\f\r\n", at_), text_.size());
    selector_token token{.offset = at_};
    if (at_ == text_.size())
        return token;
    if (peek() == '\'' || peek() == '"')
        read_quoted(token);
    else if (is_digit(peek()) || (peek() == '.' && is_digit(peek(1))))
        read_number(token);
    else if (is_word_character(peek()))
        read_word(token);
    else
        read_operator(token);
    after_minus_ = token.kind == selector_token::type::reserved && token.text == "-";
    return token;
}

void selector_lexer::read_quoted(selector_token& token)
{
    auto const quote = text_[at_++];
    token.kind = quote == '"' ? selector_token::type::identifier : selector_token::type::string;
    while (at_ < text_.size()) {
        auto const c = text_[at_++];
        if (c == quote && peek() != quote)
            return;
        if (c == quote)
            ++at_;
        token.text += c;
    }
    throw selector_error{text_, token.offset, "the closing quote is missing"};
}

void selector_lexer::read_word(selector_token& token)
{
    for (; is_word_character(peek()); ++at_) {
        if (starts_with_punctuation(text_.substr(at_)))
            throw selector_error{text_, at_, "unexpected character; use ASCII quotes and spaces"};
        token.text += upper_case(peek());
    }
    token.kind = selector_token::type::reserved;
    if (std::ranges::count(selector_keywords, std::string_view{token.text}) == 0) {
        token.kind = selector_token::type::identifier;
        token.text = text_.substr(token.offset, at_ - token.offset);
    }
}

void selector_lexer::read_number(selector_token& token)
{
    auto& text = token.text;
    auto const hex = peek() == '0' && upper_case(peek(1)) == 'X';
    while (is_word_character(peek()) || peek() == '.'
           || (!hex && text.ends_with('E') && (peek() == '+' || peek() == '-')))
        text += upper_case(text_[at_++]);
    auto const real = !hex && text.find_first_of(".EFD") != std::string::npos;
    token.kind = real ? selector_token::type::real : selector_token::type::integer;
    if (real ? !parse_real(text, token.real) : !parse_integer(text, after_minus_, token.integer))
        throw selector_error{text_, token.offset, "the number is malformed or out of range"};
}

void selector_lexer::read_operator(selector_token& token)
{
    for (auto const known : selector_operators) {
        if (text_.substr(at_).starts_with(known)) {
            token.kind = selector_token::type::reserved;
            token.text = known;
            at_ += known.size();
            return;
        }
    }
    throw selector_error{text_, at_,
                         peek() == '!' ? "unexpected '!'; use <> or NOT" : "unexpected character"};
}

}  // namespace sluice::node::detail

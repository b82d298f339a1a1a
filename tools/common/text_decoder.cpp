// Detects the encoding from the first bytes and converts with Boost.Locale.
#include "tools/common/text_decoder.hpp"

#include <boost/locale/utf.hpp>
#include <fmt/format.h>

#include <iterator>
#include <stdexcept>
#include <utility>

namespace sluice::tools {
namespace {

using namespace std::string_view_literals;

constexpr std::pair<std::string_view, char const*> byte_order_marks[] = {
    {"\xff\xfe\0\0"sv, "UTF-32LE"},
    {"\0\0\xfe\xff"sv, "UTF-32BE"},
    {"\xff\xfe"sv, "UTF-16LE"},
    {"\xfe\xff"sv, "UTF-16BE"}};

/// Whether the text starts with two Latin characters of UTF-16 and has a line feed of UTF-16.
bool looks_like_utf16(std::string_view text)
{
    if (text.size() < 4)
        return false;
    auto const zero = [&](std::size_t i) { return text[i] == '\0'; };
    return zero(0) != zero(1) && zero(0) == zero(2) && zero(1) == zero(3)
           && text.find(zero(0) ? "\0\n"sv : "\n\0"sv) != std::string_view::npos;
}

/// Moves the complete characters of `input` to `out`. @returns false if one is invalid
template <class Unit>
bool convert_units(std::string& input, bool big_endian, std::string& out)
{
    namespace utf = boost::locale::utf;
    constexpr auto width = sizeof(Unit);
    std::basic_string<Unit> units(input.size() / width, 0);
    for (std::size_t i = 0; i != units.size() * width; ++i) {
        auto const shift = 8 * (big_endian ? width - 1 - i % width : i % width);
        units[i / width] |= static_cast<Unit>(Unit{static_cast<unsigned char>(input[i])} << shift);
    }
    auto done = units.begin();
    for (auto next = done; next != units.end(); done = next) {
        auto const character = utf::utf_traits<Unit>::decode(next, units.end());
        if (character == utf::illegal)
            return false;
        if (character == utf::incomplete)
            break;
        utf::utf_traits<char>::encode(character, std::back_inserter(out));
    }
    input.erase(0, static_cast<std::size_t>(done - units.begin()) * width);
    return true;
}

}  // namespace

/// @returns false if more input is needed
bool text_decoder::detect(bool at_end)
{
    for (auto const& [mark, name] : byte_order_marks) {
        auto const marked = pending_.starts_with(mark);
        if (!at_end && pending_.size() < 4 && (marked || mark.starts_with(pending_)))
            return false;
        if (!marked || pending_.size() == 3)  // three bytes in total cannot be UTF-16
            continue;
        encoding_ = name;
        return true;
    }
    if (looks_like_utf16(pending_))
        throw std::runtime_error{"the input looks like UTF-16 without a byte order mark; convert "
                                 "it to UTF-8, or use --raw-lines for binary lines"};
    return true;
}

void text_decoder::decode(std::string_view part, std::string& out)
{
    pending_ += part;
    detected_ = detected_ || detect(part.empty());
    if (!detected_)
        return;
    if (encoding_.empty()) {
        out += pending_;
        pending_.clear();
        return;
    }
    auto const convert =
        encoding_.starts_with("UTF-16") ? &convert_units<char16_t> : &convert_units<char32_t>;
    if (!convert(pending_, encoding_.ends_with("BE"), out) || (part.empty() && !pending_.empty()))
        throw std::runtime_error{fmt::format(
            "the input has the byte order mark of {0} but is not valid {0}; use --raw-lines for "
            "binary lines",
            encoding_)};
}

}  // namespace sluice::tools

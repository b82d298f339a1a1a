// Reads the byte order mark, and converts with Boost.Locale.
#include "net/text_decoder.hpp"

#include <sluice/codec/detail/wire.hpp>

#include <boost/locale/utf.hpp>

#include <algorithm>
#include <iterator>
#include <stdexcept>
#include <utility>

namespace sluice::net::detail {
namespace {

using namespace std::string_view_literals;

constexpr std::pair<std::string_view, char const*> byte_order_marks[] = {
    {"\xff\xfe\0\0"sv, "UTF-32LE"},
    {"\0\0\xfe\xff"sv, "UTF-32BE"},
    {"\xef\xbb\xbf"sv, ""},
    {"\xff\xfe"sv, "UTF-16LE"},
    {"\xfe\xff"sv, "UTF-16BE"}};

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
bool text_decoder::read_mark(bool at_end)
{
    for (auto const& [mark, name] : byte_order_marks) {
        if (pending_.starts_with(mark)) {
            pending_.erase(0, mark.size());
            encoding_ = name;
            break;
        }
        if (!at_end && mark.starts_with(pending_))
            return false;
    }
    return true;
}

void text_decoder::decode(std::string_view part, std::string& out)
{
    pending_ += part;
    has_begun_ = has_begun_ || read_mark(part.empty());
    if (!has_begun_)
        return;
    if (encoding_.empty()) {
        out += pending_;
        pending_.clear();
        return;
    }
    auto const convert =
        encoding_.starts_with("UTF-16") ? &convert_units<char16_t> : &convert_units<char32_t>;
    auto const before = out.size();
    auto const is_valid = convert(pending_, encoding_.ends_with("BE"), out);
    line_ +=
        static_cast<std::uint64_t>(std::ranges::count(std::string_view{out}.substr(before), '\n'));
    if (!is_valid || (part.empty() && !pending_.empty()))
        throw std::runtime_error{"line " + std::to_string(line_) + " is not valid "
                                 + std::string{encoding_}
                                 + ", which the byte order mark announces; save it as UTF-8"};
}

std::string decode_text(std::string_view content)
{
    text_decoder decoder;
    std::string out;
    decoder.decode(content, out);
    decoder.decode({}, out);
    return out;
}

std::string_view text_fault(std::string_view line) noexcept
{
    if (line.find('\0') != line.npos)
        return "has a NUL byte, as UTF-16 without a byte order mark does; save it as UTF-8";
    if (!sluice::detail::is_utf8(line))
        return "is not UTF-8, and may be Windows-1252, or UTF-16 without a byte order mark; save "
               "it as UTF-8";
    return {};
}

}  // namespace sluice::net::detail

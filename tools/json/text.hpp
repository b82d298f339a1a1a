// JSON as text, written piece by piece: what a machine reads of the commands' output.
#pragma once

#include <sluice/codec/types.hpp>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace sluice::tools {

/// Octets of the UTF-8 character at the start of `text`; 0 if it is none. @pre not empty
std::size_t utf8_character(std::string_view text) noexcept;
bool is_utf8(std::string_view text) noexcept;
/// The code point of one UTF-8 character if it is a C0 or C1 control, or DEL.
std::optional<unsigned> control_code(std::string_view character) noexcept;

/// The size of `text` without a last character whose rest may follow.
std::size_t whole_characters(std::string_view text) noexcept;

/// Takes text in parts.
using text_sink = std::function<void(std::string_view)>;
/// How much of a long value is converted at once. Base64 needs a multiple of 3.
inline constexpr std::size_t text_part_max = std::size_t{48} << 10;

/// Writes a JSON string. @pre `text` is UTF-8
void write_json_string(text_sink const& out, std::string_view text);
/// Appends a JSON string. What is no UTF-8 becomes U+FFFD.
void append_json(std::string& to, std::string_view text);
/// The shortest number that reads back as the same; "NaN", "Infinity" and "-Infinity" as strings,
/// for JSON has no such numbers.
std::string json_number(double number);

void write_base64(text_sink const& out, std::string_view content);

/// A JSON object that is written while it is made, so that its values are not kept in memory.
class json_members {
public:
    /// `out` must outlive it.
    explicit json_members(text_sink const& out) : out_{out} { out("{"); }
    /// A member of `parent`, which is left out unless it gets members itself.
    json_members(json_members& parent, std::string_view name) noexcept
        : out_{parent.out_}, parent_{&parent}, name_{name}
    {
    }

    /// @pre `name` is UTF-8 @returns where to write the member's value
    text_sink const& add(std::string_view name);
    void close();

private:
    text_sink const& out_;
    json_members* parent_ = nullptr;
    std::string_view name_;
    bool is_empty_ = true;
};

/// A JSON object on one line, its members in the order in which they are added.
///
///     json_object{}.add("sent", std::uint64_t{5}).add("to", "q").text()   // {"sent":5,"to":"q"}
class json_object {
public:
    json_object& add(std::string_view name, std::string_view text);
    json_object& add(std::string_view name, char const* text)
    {
        return add(name, std::string_view{text});
    }
    json_object& add(std::string_view name, bool yes)
    {
        return add_json(name, yes ? "true" : "false");
    }
    json_object& add(std::string_view name, std::uint64_t number)
    {
        return add_json(name, std::to_string(number));
    }
    json_object& add(std::string_view name, std::int64_t number)
    {
        return add_json(name, std::to_string(number));
    }
    json_object& add(std::string_view name, double number)
    {
        return add_json(name, json_number(number));
    }
    /// A member whose value is JSON already.
    json_object& add_json(std::string_view name, std::string_view json);

    bool empty() const noexcept { return is_empty_; }
    std::string text() const& { return text_ + '}'; }
    std::string text() && { return std::move(text_ += '}'); }

private:
    void add_name(std::string_view name);

    std::string text_ = "{";
    bool is_empty_ = true;
};

}  // namespace sluice::tools

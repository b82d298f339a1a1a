// Parsed JSON that keeps the order of members and the digits of numbers.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools {

/// A JSON value. Numbers stay text because boost::json::value rounds them inexactly in Boost 1.81,
/// and because their AMQP type is not known while parsing.
struct json_tree {
    enum class kind : std::uint8_t { null, boolean, number, string, array, object };

    kind is = kind::null;
    std::string text{};              ///< of a scalar
    std::string key{};               ///< of a member of an object
    std::vector<json_tree> items{};  ///< elements or members

    /// The member or element, or a null value if there is none.
    json_tree const& member(std::string_view name) const noexcept;
    json_tree const& item(std::size_t index) const noexcept;
    bool is_null() const noexcept { return is == kind::null; }

    /// Compact JSON.
    std::string serialize() const;
    /// Sorts members and respells numbers, so that equal values serialize to equal text.
    void normalize();
};

/// Parses consecutive JSON values, each on one or more lines. Not thread-safe.
class json_parser {
public:
    static constexpr std::size_t nesting_max = 128;

    json_parser();
    ~json_parser();

    /// @returns the value that `line` completes, if any
    /// @throws std::invalid_argument for a syntax error
    std::optional<json_tree> add_line(std::string_view line);

private:
    struct state;
    std::unique_ptr<state> state_;
};

/// Whether `text` is one JSON value that json_parser can read as a member of an object. Uses
/// constant memory.
bool is_embeddable_json(std::string_view text);

}  // namespace sluice::tools

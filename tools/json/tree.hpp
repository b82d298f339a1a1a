// Reads JSON line by line, and writes it back.
#pragma once

#include "client/api/json_tree.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace sluice::tools {

using client::detail::json_tree;

/// Compact JSON.
std::string serialize(json_tree const& tree);
/// Sorts members and respells numbers, so that equal values serialize to equal text.
void normalize(json_tree& tree);

/// Parses consecutive JSON values, each on one or more lines. Not thread-safe.
class json_parser {
public:
    static constexpr std::size_t nesting_max = 128;

    /// @returns the value that `line` completes, if any
    /// @throws std::invalid_argument for a syntax error
    std::optional<json_tree> add_line(std::string_view line);

private:
    client::detail::json_reader reader_{{.depth_max = nesting_max}};
};

/// Finds out whether a text is one JSON value that json_parser can read as a member of an object.
/// Uses constant memory.
class embeddable_json_check {
public:
    void add(std::string_view part) { write(part, true); }
    bool finish() { return write("", false); }

private:
    bool write(std::string_view part, bool more);

    client::detail::json_reader reader_{
        {.depth_max = json_parser::nesting_max - 1, .discard = true}};
    bool is_valid_ = true;
};

bool is_embeddable_json(std::string_view text);

}  // namespace sluice::tools

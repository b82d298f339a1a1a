// An AMQP value restored from its JSON form and its type hint. docs/reference/cli.md defines both.
#pragma once

#include "tools/json/tree.hpp"

#include <sluice/codec/value.hpp>

#include <stdexcept>

namespace sluice::tools {

/// @param hint null if there is none
/// @param usual_key the type of the keys without a hint, if the value is a map
/// @throws std::invalid_argument that names the member and what is wrong with it
value value_from_json(json_tree const& json, json_tree const& hint,
                      value_type usual_key = value_type::string);

/// A value whose type is known, written with or without its tag. A binary without its tag is the
/// bytes of a string.
value value_from_json(json_tree const& json, value_type type);

/// @throws std::invalid_argument unless `json` is of that kind
json_tree const& require_kind(json_tree const& json, json_tree::kind kind);

/// Calls `read` for each member of an object, and adds the member's key to what it throws.
template <class Read>
void for_each_member(json_tree const& object, Read read)
{
    for (auto const& member : require_kind(object, json_tree::kind::object).items) {
        try {
            read(member);
        } catch (std::invalid_argument const& e) {
            throw std::invalid_argument{member.key + ": " + e.what()};
        }
    }
}

}  // namespace sluice::tools

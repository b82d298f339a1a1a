// Checks a message or value against the standard before it is encoded. [1.6, 3.2]
#pragma once

#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace sluice {

/// Finds the first part of `m` that must not be sent.
///
/// | part | rule |
/// |---|---|
/// | every value, at any depth | strings are UTF-8, symbols ASCII, chars Unicode scalar values |
/// | | map keys are unique; the items of an array have its element type |
/// | | at most `decode_depth_max` levels; less than 4 GiB |
/// | message-id, correlation-id | a non-negative integer (sent as ulong), uuid, binary or string |
/// | content-encoding | only with a data body; "identity" is not sent |
/// | application properties | string keys; no list, map or array values |
/// | annotations, footer | symbol or string keys (sent as symbols) that start with "x-" |
///
/// @returns one printable line that names the field and the rule, or nothing if `m` is valid.
SLUICE_EXPORT std::optional<std::string> find_violation(message const& m);

/// Checks one value. `name` stands for it in the result.
SLUICE_EXPORT std::optional<std::string> find_violation(value const& v, std::string_view name);

}  // namespace sluice

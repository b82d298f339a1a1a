// Parsed JSON that keeps the order of members, repeated keys and the digits of numbers.
#pragma once

#include <boost/system/error_code.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::client::detail {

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
};

struct json_options {
    std::size_t depth_max = 0;
    bool relaxed = false;  ///< allows comments and trailing commas
    bool discard = false;  ///< only checks the syntax, in constant memory
};

/// An incremental parser. Not thread-safe.
class json_reader {
public:
    explicit json_reader(json_options const& options);
    ~json_reader();

    /// Parses up to the end of one value. `more` says whether text may follow.
    /// @returns the number of characters used
    std::size_t write(std::string_view text, bool more, boost::system::error_code& code);
    /// The value, if it is complete. The reader is then ready for the next one.
    std::optional<json_tree> take();

private:
    struct state;
    std::unique_ptr<state> state_;
};

}  // namespace sluice::client::detail

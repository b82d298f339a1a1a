// How values become octets: JSON by default, bytes and text as they are, or a codec of yours.
#pragma once

#include <sluice/codec/types.hpp>
#include <sluice/export.hpp>

#include <boost/describe.hpp>
#include <boost/json.hpp>

#include <span>
#include <string>
#include <string_view>

namespace sluice::channels {

namespace detail {

SLUICE_EXPORT void append_json(bytes& to, boost::json::value const& value);
SLUICE_EXPORT boost::json::value read_json(bytes_view octets);

}  // namespace detail

/// Turns a `T` into octets and back. Both sides of a channel need codecs of the same name.
///
/// The default is JSON by Boost.JSON: numbers, booleans, strings, vectors, maps, optionals, and
/// aggregates that `BOOST_DESCRIBE_STRUCT(type, (), (members...))` describes, one in the other.
///
/// Specialise it for a type, or give a class like it as a channel's second argument: `name`,
/// `encode` that appends, and `decode` that throws what is derived from std::exception. They are
/// called on the caller's thread or where the call completes, never by the I/O.
template <class T>
struct codec {
    static constexpr std::string_view name = "json";

    /// @throws boost::system::system_error with error::invalid_argument for what JSON cannot say:
    ///     text that is not UTF-8, numbers that are not finite, more than 256 levels
    static void encode(T const& value, bytes& out)
    {
        detail::append_json(out, boost::json::value_from(value));
    }
    /// @throws boost::system::system_error
    static T decode(bytes_view octets)
    {
        return boost::json::value_to<T>(detail::read_json(octets));
    }
};

/// Octets as they are.
template <>
struct codec<bytes> {
    static constexpr std::string_view name = "bytes";
    static void encode(bytes const& value, bytes& out)
    {
        out.append_range(value);
    }
    static bytes decode(bytes_view octets) { return {octets.begin(), octets.end()}; }
};

/// Characters as they are.
template <>
struct codec<std::string> {
    static constexpr std::string_view name = "text";
    static void encode(std::string const& value, bytes& out)
    {
        out.append_range(std::as_bytes(std::span{value}));
    }
    static std::string decode(bytes_view octets)
    {
        return {reinterpret_cast<char const*>(octets.data()), octets.size()};
    }
};

}  // namespace sluice::channels

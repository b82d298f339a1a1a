// Classifies C++ types, and lists members and enumerators by Boost.Describe or by reflection.
#pragma once

#include <sluice/codec/types.hpp>

#include <boost/describe.hpp>
#include <boost/json.hpp>
#include <boost/mp11/algorithm.hpp>

#include <array>
#include <chrono>
#include <concepts>
#include <optional>
#include <string_view>
#include <type_traits>

#ifdef __cpp_impl_reflection
#include <meta>
#include <vector>
#endif

namespace sluice::detail::structs {

/// `members<T>::type` lists types with a `name` and a `pointer`, and `enumerators<T>::type` lists
/// types with a `name` and a `value`.
template <class T>
struct members {};
template <class T>
struct enumerators {};

template <class T>
concept described_struct = std::is_class_v<T> && boost::describe::has_describe_members<T>::value;
template <class T>
concept described_enum = boost::describe::has_describe_enumerators<T>::value;

template <described_struct T>
struct members<T> {
    using type = boost::describe::describe_members<T, boost::describe::mod_any_access
                                                          | boost::describe::mod_inherited>;
};
template <described_enum T>
struct enumerators<T> {
    using type = boost::describe::describe_enumerators<T>;
};

#ifdef __cpp_impl_reflection
// clang-format off
template <std::meta::info Member>
struct reflected_member {
    static constexpr std::string_view name = std::meta::identifier_of(Member);
    static constexpr auto pointer = &[:Member:];
};

template <std::meta::info Enumerator>
struct reflected_enumerator {
    static constexpr std::string_view name = std::meta::identifier_of(Enumerator);
    static constexpr auto value = [:Enumerator:];
};

/// Those of the bases come first, as in Boost.Describe.
consteval std::vector<std::meta::info> data_members_of(std::meta::info type)
{
    auto const everything = std::meta::access_context::unchecked();
    std::vector<std::meta::info> all;
    for (auto const base : std::meta::bases_of(type, everything))
        all.append_range(data_members_of(std::meta::type_of(base)));
    all.append_range(std::meta::nonstatic_data_members_of(type, everything));
    return all;
}

consteval std::meta::info list_of(std::meta::info entry, std::vector<std::meta::info> items)
{
    for (auto& item : items)
        item = std::meta::substitute(entry, {std::meta::reflect_constant(item)});
    return std::meta::substitute(^^boost::mp11::mp_list, items);
}

template <class T>
    requires(std::is_class_v<T> && std::is_aggregate_v<T> && !described_struct<T>)
struct members<T> {
    using type = [:list_of(^^reflected_member, data_members_of(^^T)):];
};

template <class T>
    requires(std::is_enum_v<T> && !described_enum<T> && !std::same_as<T, std::byte>)
struct enumerators<T> {
    using type = [:list_of(^^reflected_enumerator, std::meta::enumerators_of(^^T)):];
};
// clang-format on
#endif

template <class T>
struct enumerator {
    std::string_view name;
    T value;
};

template <class T>
inline constexpr auto enumerator_table =
    []<template <class...> class List, class... Each>(List<Each...>) {
        return std::array<enumerator<T>, sizeof...(Each)>{{{Each::name, Each::value}...}};
    }(typename enumerators<T>::type{});

template <class T>
inline constexpr bool is_optional = false;
template <class T>
inline constexpr bool is_optional<std::optional<T>> = true;

template <class T>
inline constexpr bool is_system_time = false;
template <class Duration>
inline constexpr bool is_system_time<std::chrono::sys_time<Duration>> = true;

enum class shape : std::uint8_t {
    unsupported,
    boost_json,  ///< converted by value_from() and value_to(), as a variant is
    optional,
    null,
    boolean,
    integer,
    real,
    text,
    binary,
    time,
    timestamp,
    uuid,
    enumeration,
    map,  ///< with strings as keys
    list,
    tuple,
    structure
};

/// Boost.JSON's traits classify containers, so that it and Sluice give a type the same JSON.
template <class T>
consteval shape shape_of_class()
{
    namespace json = boost::json;
    if constexpr (json::is_null_like<T>::value)
        return shape::null;
    else if constexpr (json::is_string_like<T>::value)
        return shape::text;
    else if constexpr (json::is_map_like<T>::value)
        return shape::map;
    else if constexpr (json::is_sequence_like<T>::value)
        return shape::list;
    else if constexpr (json::is_tuple_like<T>::value)
        return shape::tuple;
    else if constexpr (requires { typename members<T>::type; })
        return shape::structure;
    else if constexpr (requires { typename enumerators<T>::type; })
        return shape::enumeration;
    else if constexpr (json::has_value_from<T>::value)
        return shape::boost_json;
    else
        return shape::unsupported;
}

/// @tparam Customised whether the program has a tag_invoke() for this type and direction
template <class T, bool Customised>
consteval shape shape_of()
{
    if constexpr (is_optional<T>)
        return shape::optional;
    else if constexpr (Customised || std::same_as<T, boost::json::value>
                       || std::same_as<T, boost::json::object>)
        return shape::boost_json;
    else if constexpr (std::same_as<T, bool>)
        return shape::boolean;
    else if constexpr (std::integral<T> && sizeof(T) <= sizeof(std::int64_t))
        return shape::integer;
    else if constexpr (std::same_as<T, float> || std::same_as<T, double>)
        return shape::real;
    else if constexpr (std::same_as<T, bytes>)
        return shape::binary;
    else if constexpr (is_system_time<T>)
        return shape::time;
    else if constexpr (std::same_as<T, timestamp>)
        return shape::timestamp;
    else if constexpr (std::same_as<T, uuid>)
        return shape::uuid;
    else
        return shape_of_class<T>();
}

template <class T>
concept has_own_writer = requires(boost::json::value& to, T const& from) {
    tag_invoke(boost::json::value_from_tag{}, to, from);
};
template <class T>
concept has_own_reader = requires(boost::json::value const& from) {
    tag_invoke(boost::json::value_to_tag<T>{}, from);
} || requires(boost::json::value const& from) {
    tag_invoke(boost::json::try_value_to_tag<T>{}, from);
};

template <class T>
inline constexpr shape written_shape = shape_of<T, has_own_writer<T>>();
template <class T>
inline constexpr shape read_shape = shape_of<T, has_own_reader<T>>();

template <class T>
struct unsupported {
    static_assert(false, "this type cannot be part of a message body: describe it with "
                         "BOOST_DESCRIBE_STRUCT or BOOST_DESCRIBE_ENUM, or specialise "
                         "sluice::channels::codec for the body's type");
    static T value();
};

}  // namespace sluice::detail::structs

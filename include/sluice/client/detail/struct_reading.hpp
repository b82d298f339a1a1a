// Builds a C++ value from a struct_input.
#pragma once

#include <sluice/client/detail/struct_input.hpp>
#include <sluice/client/detail/struct_shape.hpp>

#include <algorithm>
#include <new>
#include <ranges>
#include <tuple>

namespace sluice::detail::structs {

/// What a list reserves before its elements have been read, and so have proved to exist.
inline constexpr std::size_t reserved_bytes_max = std::size_t{1} << 20;

/// @param c the format code of the value
template <class T>
T read_value(struct_input& in, std::uint8_t c, field_path const& at);

template <class Member, class T>
using member_type = std::remove_cvref_t<decltype(std::declval<T&>().*Member::pointer)>;

/// @returns false, without reading, if `field` names another member
template <class Member, class T>
bool read_member(struct_input& in, T& out, bool& seen, field_path const& field)
{
    if (field.name != std::string_view{Member::name})
        return false;
    if (std::exchange(seen, true)) [[unlikely]]
        refuse_duplicate(field);
    out.*Member::pointer = read_value<member_type<Member, T>>(in, in.next(), field);
    return true;
}

template <class Member, class T>
void handle_absent(T& out, field_path& field)
{
    if constexpr (is_optional<member_type<Member, T>>) {
        (out.*Member::pointer).reset();
    } else {
        field.name = Member::name;
        fail(error::field_missing, field, "the field is missing");
    }
}

template <class T, template <class...> class List, class... Member, std::size_t... Index>
T read_struct(struct_input& in, std::uint8_t c, field_path const& at, List<Member...> /*members*/,
              std::index_sequence<Index...> /*positions*/)
{
    auto out = T();
    [[maybe_unused]] std::array<bool, sizeof...(Member)> seen{};
    auto field = at.child();
    for (auto left = in.open_map(c, at); left != 0; --left) {
        field.name = in.member_name();
        if (!(read_member<Member>(in, out, seen[Index], field) || ...))
            in.skip(in.next());
    }
    ((seen[Index] ? void() : handle_absent<Member>(out, field)), ...);
    return out;
}

template <class T>
using element_type = std::iter_value_t<decltype(std::begin(std::declval<T&>()))>;

template <class T, class Element>
void add_element(T& out, Element&& element, field_path const& field)
{
    if constexpr (requires { out.push_back(std::forward<Element>(element)); }) {
        out.push_back(std::forward<Element>(element));
    } else if constexpr (requires { typename T::mapped_type; }) {
        auto const before = out.size();
        out.insert(out.end(), std::forward<Element>(element));
        if (out.size() == before)
            refuse_duplicate(field);
    } else {
        out.insert(std::end(out), std::forward<Element>(element));
    }
}

template <class T>
T read_map(struct_input& in, std::uint8_t c, field_path const& at)
{
    using entry = element_type<T>;
    using key_type = std::remove_const_t<typename entry::first_type>;
    auto out = T();
    auto field = at.child();
    for (auto const count = in.open_map(c, at); field.index != count; ++field.index) {
        field.name = {};  // An error in a key names the entry by its position.
        auto ahead = in;
        auto key = read_value<key_type>(in, in.next(), field);
        field.name = ahead.member_name();
        auto element = read_value<typename entry::second_type>(in, in.next(), field);
        add_element(out, entry{std::move(key), std::move(element)}, field);
    }
    return out;
}

template <class T>
T read_list(struct_input& in, std::uint8_t c, field_path const& at)
{
    using element = element_type<T>;
    if constexpr (requires { typename T::mapped_type; })  // Its keys are not strings.
        if (struct_input::is_map(c))
            return read_map<T>(in, c, at);
    auto out = T();
    auto field = at.child();
    if constexpr (boost::json::is_tuple_like<T>::value) {
        auto const items = in.open_list(c, std::tuple_size_v<T>, at);
        for (auto& each : out) {
            each = read_value<element>(in, in.next(items), field);
            ++field.index;
        }
    } else {
        auto const items = in.open_list(c, at);
        if constexpr (requires { out.reserve(0); })
            out.reserve(std::min<std::size_t>(items.count, reserved_bytes_max / sizeof(element)));
        for (std::size_t i = 0; i != items.count; ++i) {
            field.index = i;
            add_element(out, read_value<element>(in, in.next(items), field), field);
        }
    }
    return out;
}

template <class T, std::size_t... Index>
T read_tuple(struct_input& in, std::uint8_t c, field_path const& at, std::index_sequence<Index...>)
{
    auto const items = in.open_list(c, sizeof...(Index), at);
    // Braces evaluate their arguments in order.
    return T{read_value<std::remove_const_t<std::tuple_element_t<Index, T>>>(in, in.next(items),
                                                                             at.child(Index))...};
}

template <class T>
T read_enum(struct_input& in, std::uint8_t c, field_path const& at)
{
    auto const name = in.text(c, at);
    for (auto const& each : enumerator_table<T>)
        if (each.name == name)
            return each.value;
    refuse_name(name, at);
}

template <class T>
T read_text(struct_input& in, std::uint8_t c, field_path const& at)
{
    static_assert(!std::is_pointer_v<T> && !std::ranges::borrowed_range<T>
                      && !std::same_as<T, boost::json::string_view>,
                  "a view would point into a message that is gone; use std::string");
    if constexpr (std::constructible_from<T, std::string_view>)
        return T(in.text(c, at));
    else
        return T(boost::json::string_view{in.text(c, at)});
}

template <class T>
T read_time(struct_input& in, std::uint8_t c, field_path const& at)
{
    using duration = T::duration;
    using rep = T::rep;
    constexpr auto max = std::min<std::uint64_t>((std::numeric_limits<rep>::max)(), INT64_MAX);
    auto const ticks = in.time(c, unit_of<duration>(), (std::numeric_limits<rep>::min)(), max, at);
    return T{duration{static_cast<rep>(ticks)}};
}

/// A template, so that only its users compile it.
template <std::same_as<boost::json::value> Value>
Value read_json_value(struct_input& in, std::uint8_t c, field_path const& at)
{
    switch (struct_input::type(c)) {
    case value_type::null: return nullptr;
    case value_type::boolean: return in.boolean(c, at);
    case value_type::string:
    case value_type::symbol: return boost::json::string_view{in.text(c, at)};
    case value_type::list:
    case value_type::array: return Value(read_list<boost::json::array>(in, c, at));
    case value_type::map: break;
    default:
        return std::visit([](auto n) { return Value(n); }, in.any_number(c, "a JSON value", at));
    }
    boost::json::object out;
    auto field = at.child();
    for (auto left = in.open_map(c, at); left != 0; --left) {
        field.name = in.text(in.next(), at);
        if (!out.emplace(field.name, read_json_value<Value>(in, in.next(), field)).second)
            refuse_duplicate(field);
    }
    return Value(std::move(out));
}

template <class T>
T read_by_boost_json(struct_input& in, std::uint8_t c, field_path const& at)
{
    using value = std::conditional_t<true, boost::json::value, T>;
    auto read = read_json_value<value>(in, c, at);
    if constexpr (std::same_as<T, value>) {
        return read;
    } else {
        try {
            return boost::json::value_to<T>(read);
        } catch (std::bad_alloc const&) {
            throw;
        } catch (std::exception const& e) {
            fail(error::field_wrong_type, at, e.what());
        }
    }
}

template <class T>
T read_value(struct_input& in, std::uint8_t c, field_path const& at)
{
    constexpr auto is = read_shape<T>;
    if constexpr (is == shape::optional) {
        if (c == code::null)
            return std::nullopt;
        return T{std::in_place, read_value<typename T::value_type>(in, c, at)};
    } else if constexpr (is == shape::null) {
        if (c != code::null)
            struct_input::refuse(c, "null", at);
        return T();
    } else if constexpr (is == shape::boolean)
        return in.boolean(c, at);
    else if constexpr (is == shape::integer)
        return in.integer<T>(c, at);
    else if constexpr (std::same_as<T, float>)
        return in.single_precision(c, at);
    else if constexpr (std::same_as<T, double>)
        return in.double_precision(c, at);
    else if constexpr (is == shape::text)
        return read_text<T>(in, c, at);
    else if constexpr (is == shape::binary)
        return in.binary(c, at);
    else if constexpr (is == shape::time)
        return read_time<T>(in, c, at);
    else if constexpr (is == shape::timestamp)
        return T::from(read_time<std::chrono::sys_time<std::chrono::milliseconds>>(in, c, at));
    else if constexpr (is == shape::uuid)
        return in.id(c, at);
    else if constexpr (is == shape::enumeration)
        return read_enum<T>(in, c, at);
    else if constexpr (is == shape::map)
        return read_map<T>(in, c, at);
    else if constexpr (is == shape::list)
        return read_list<T>(in, c, at);
    else if constexpr (is == shape::tuple)
        return read_tuple<T>(in, c, at, std::make_index_sequence<std::tuple_size_v<T>>{});
    else if constexpr (is == shape::structure)
        return read_struct<T>(
            in, c, at, typename members<T>::type{},
            std::make_index_sequence<boost::mp11::mp_size<typename members<T>::type>::value>{});
    else if constexpr (is == shape::boost_json)
        return read_by_boost_json<T>(in, c, at);
    else
        return unsupported<T>::value();
}

/// @pre `value` is one well-formed AMQP value
template <class T>
T read_whole(bytes_view value, origin from)
{
    struct_input in{value, from};
    return read_value<T>(in, in.next(), field_path{});
}

}  // namespace sluice::detail::structs

// Walks over a C++ value and writes it to a json_output or an amqp_output.
#pragma once

#include <sluice/client/detail/struct_output.hpp>
#include <sluice/client/detail/struct_shape.hpp>

#include <ranges>
#include <tuple>

namespace sluice::detail::structs {

template <class Output, class T>
void write_value(Output& out, T const& v, field_path const& at);

template <class Output>
field_path descend(field_path const& at)
{
    if (at.depth == Output::depth_max) [[unlikely]]
        refuse_depth(at, Output::depth_max);
    return at.child();
}

template <class Output, class T, template <class...> class List, class... Member>
void write_struct(Output& out, T const& v, field_path const& at, List<Member...> /*members*/)
{
    [[maybe_unused]] auto field = descend<Output>(at);
    auto const start = out.begin_map();
    ((field.name = Member::name, out.member(Member::name),
      write_value(out, v.*Member::pointer, field), out.end_item()),
     ...);
    out.end_map(start, sizeof...(Member));
}

template <class Output, class T>
void write_map(Output& out, T const& v, field_path const& at)
{
    auto field = descend<Output>(at);
    auto const start = out.begin_map();
    std::size_t count = 0;
    for (auto const& [key, element] : v) {
        field.name = boost::json::string_view(key);
        out.key(field.name, field);
        write_value(out, element, field);
        out.end_item();
        ++count;
    }
    out.end_map(start, count);
}

template <class Output, class T>
void write_list(Output& out, T const& v, field_path const& at)
{
    auto field = descend<Output>(at);
    auto const start = out.begin_list();
    std::size_t count = 0;
    for (auto const& element : v) {
        field.index = count++;
        write_value<Output, std::iter_value_t<decltype(std::begin(v))>>(out, element, field);
        out.end_item();
    }
    out.end_list(start, count);
}

template <class Output, class T, std::size_t... Index>
void write_tuple(Output& out, T const& v, field_path const& at, std::index_sequence<Index...>)
{
    using std::get;
    auto field = descend<Output>(at);
    auto const start = out.begin_list();
    ((field.index = Index, write_value(out, get<Index>(v), field), out.end_item()), ...);
    out.end_list(start, sizeof...(Index));
}

template <class Output, class T>
void write_enum(Output& out, T v, field_path const& at)
{
    for (auto const& each : enumerator_table<T>)
        if (each.value == v)
            return out.text(each.name, at);
    fail(error::invalid_argument, at,
         std::to_string(+std::to_underlying(v)) + " is not an enumerator; send a named value");
}

template <class Output>
void write_json_value(Output& out, boost::json::value const& v, field_path const& at)
{
    using kind = boost::json::kind;
    switch (v.kind()) {
    case kind::null: return out.null();
    case kind::bool_: return out.boolean(v.get_bool());
    case kind::int64: return out.integer(v.get_int64());
    case kind::uint64: return out.integer(v.get_uint64());
    case kind::double_: return out.real(v.get_double(), at);
    case kind::string: return out.text(v.get_string().subview(), at);
    case kind::array: return write_list(out, v.get_array(), at);
    case kind::object: return write_map(out, v.get_object(), at);
    }
}

template <class Output, class T>
void write_value(Output& out, T const& v, field_path const& at)
{
    constexpr auto is = written_shape<T>;
    if constexpr (is == shape::optional)
        v ? write_value(out, *v, at) : out.null();
    else if constexpr (is == shape::null)
        out.null();
    else if constexpr (is == shape::boolean)
        out.boolean(v);
    else if constexpr (is == shape::integer)
        out.integer(v);
    else if constexpr (is == shape::real)
        out.real(v, at);
    else if constexpr (is == shape::text)
        out.text(static_cast<boost::json::string_view>(v), at);
    else if constexpr (is == shape::binary)
        out.binary(v);
    else if constexpr (is == shape::time)
        out.time(v.time_since_epoch().count(), unit_of<typename T::duration>(), at);
    else if constexpr (is == shape::timestamp)
        out.time(v.milliseconds, unit_of<std::chrono::milliseconds>(), at);
    else if constexpr (is == shape::uuid)
        out.id(v);
    else if constexpr (is == shape::enumeration)
        write_enum(out, v, at);
    else if constexpr (is == shape::map)
        write_map(out, v, at);
    else if constexpr (is == shape::list)
        write_list(out, v, at);
    else if constexpr (is == shape::tuple)
        write_tuple(out, v, at, std::make_index_sequence<std::tuple_size_v<T>>{});
    else if constexpr (is == shape::structure)
        write_struct(out, v, at, typename members<T>::type{});
    else if constexpr (std::same_as<T, boost::json::value>)
        write_json_value(out, v, at);
    else if constexpr (is == shape::boost_json)
        write_json_value(out, boost::json::value_from(v), at);
    else
        unsupported<T>::value();
}

}  // namespace sluice::detail::structs

// Your own types as message bodies and channel values: JSON, AMQP maps, or a codec of yours.
//
//     struct order { std::int64_t id; std::string item; };
//     BOOST_DESCRIBE_STRUCT(order, (), (id, item))
//
//     sender.send(order{7, "tea"});
//     auto const received = delivery.as<order>();
#pragma once

#include <sluice/client/detail/struct_reading.hpp>
#include <sluice/client/detail/struct_writing.hpp>
#include <sluice/client/encoded_message.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>
#include <sluice/net/error.hpp>

#include <span>
#include <string>
#include <string_view>

namespace sluice::channels {

/// Converts a `T` to bytes and back, for messages and for channels. Both sides of a channel need
/// codecs of the same name.
///
/// The default is JSON. It covers structs and enums that Boost.Describe describes, numbers,
/// booleans, strings, time points, optionals, containers, and whatever Boost.JSON converts. With
/// C++26 reflection, aggregates and enums need no description.
///
/// Specialise it for a type, or give a class like it as a channel's second argument. It needs a
/// `name`, an `encode` that appends, and a `decode` that throws a std::exception for bad input. It
/// may have a `content_type` for messages. The functions run on the caller's thread or where the
/// call completes, never on an I/O thread.
template <class T>
struct codec {
    static constexpr std::string_view name = "json";
    /// Marks the default codec, whose types can also be read from an AMQP value.
    using default_for = T;

    /// @throws boost::system::system_error with error::invalid_argument for what JSON cannot
    ///     express: invalid UTF-8, a number that is not finite, more than 256 levels
    static void encode(T const& value, bytes& out)
    {
        sluice::detail::structs::json_output json{out};
        sluice::detail::structs::write_value(json, value, {});
        json.finish();
    }
    /// @throws boost::system::system_error as client::delivery::as()
    static T decode(bytes_view encoded)
    {
        namespace structs = sluice::detail::structs;
        return structs::read_whole<T>(structs::json_to_amqp(encoded), structs::origin::json);
    }
};

/// Bytes, unchanged.
template <>
struct codec<bytes> {
    static constexpr std::string_view name = "bytes";
    static void encode(bytes const& value, bytes& out) { out.append_range(value); }
    static bytes decode(bytes_view encoded) { return {encoded.begin(), encoded.end()}; }
};

/// Characters, unchanged.
template <>
struct codec<std::string> {
    static constexpr std::string_view name = "text";
    static void encode(std::string const& value, bytes& out)
    {
        out.append_range(std::as_bytes(std::span{value}));
    }
    static std::string decode(bytes_view encoded)
    {
        return std::string{sluice::detail::as_chars(encoded)};
    }
};

}  // namespace sluice::channels

namespace sluice::client {

/// Encodes a struct, or a map with string keys, as a message whose body is an AMQP map. Qpid JMS
/// receives it as a MapMessage. It ignores a specialisation of channels::codec.
///
///     sender.send(as_map(order));
///
/// @throws boost::system::system_error with error::invalid_argument for invalid UTF-8, or more than
///     32 levels
template <class T>
encoded_message as_map(T const& body)
{
    namespace structs = sluice::detail::structs;
    constexpr auto is = structs::shape_of<T, false>();
    static_assert(is == structs::shape::structure || is == structs::shape::map,
                  "as_map() takes a described struct, or a map with string keys");
    encoded_message out;
    {
        structs::amqp_output amqp{out.octets};
        amqp.begin_map_message();
        structs::write_value(amqp, body, {});
        amqp.end_map_message();
    }
    return out;
}

/// The message that `send(body)` would send, for a reply, or to add properties to it.
/// @throws what the codec of `T` throws
template <detail::typed_body T>
message to_message(T const& body)
{
    using codec = sluice::detail::body_codec<T>;
    message out{codec::encode(body)};
    if (auto const type = codec::content_type(); !type.empty())
        out.properties.content_type = symbol_string{std::string{type}};
    return out;
}

}  // namespace sluice::client

namespace sluice::detail {

template <class T>
    requires true
struct body_codec<T> {
    using codec = channels::codec<T>;

    static std::string_view content_type() noexcept
    {
        if constexpr (requires { codec::content_type; })
            return codec::content_type;
        else
            return std::string_view{codec::name} == "json" ? "application/json" : "";
    }
    static bytes encode(T const& body)
    {
        bytes out;
        codec::encode(body, out);
        return out;
    }
    static bytes encode_message(T const& body)
    {
        return structs::data_message(content_type(), encode(body));
    }
    static message to_message(T const& body) { return client::to_message(body); }

    template <class Message>
    static T read(Message const& m)
    {
        structs::body_content const body{m};
        if (!body.is_value())
            return codec::decode(body.content());
        if constexpr (requires { requires std::same_as<typename codec::default_for, T>; })
            return structs::read_whole<T>(body.content(), structs::origin::amqp);
        else
            body.refuse_for(codec::name);
    }
};

}  // namespace sluice::detail

// What connects send() and as<T>() to <sluice/client/structs.hpp>, without its compile time.
#pragma once

#include <sluice/codec/types.hpp>

#include <string_view>
#include <type_traits>

namespace sluice {
struct message;
struct message_view;
}  // namespace sluice

namespace sluice::detail {

template <class T, class To>
concept converts_to = std::is_convertible_v<T, To> || std::is_convertible_v<T&, To>;

/// A type that needs a codec to become a message. Bytes and numbers do not, so that send(x) never
/// differs from send(message{x}).
template <class T>
concept needs_codec = !std::is_constructible_v<message, T> && !std::is_constructible_v<message, T&>
                      && !converts_to<T, std::string_view>;

/// <sluice/client/structs.hpp> specialises it for every type. The members are declared here so that
/// the assertion is the only error.
template <class T>
struct body_codec {
    static_assert(false, "include <sluice/client/structs.hpp> to use this type as a message body");

    static bytes encode_message(T const& body);
    static message to_message(T const& body);
    static T read(message_view const& m);
    static T read(message const& m);
};

}  // namespace sluice::detail

// A message that is ready to be sent, and whose body need not be copied.
#pragma once

#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

#include <memory>

namespace sluice::client {

/// A message that is encoded already, and is sent without a check: `octets`, followed by `shared`.
/// Its copies have their own `octets`, and refer to the same `shared`.
struct encoded_message {
    bytes octets;
    bytes_view shared{};  ///< must not change while a send holds `owner`
    /// Keeps `shared` valid. A send holds it while it may read those bytes, which after a timeout
    /// or a cancellation can outlast the call. Its deleter may run on an I/O thread, so it must
    /// neither block nor call the library.
    std::shared_ptr<void const> owner{};
};

/// Encodes `m` with one data section that refers to `data`. If `m` has a footer, `data` is copied.
/// @param owner keeps `data` valid; see encoded_message::owner
/// @throws boost::system::system_error with error::invalid_argument if `m` has a body or cannot be
///     sent, or `data` has 4 GiB or more
SLUICE_EXPORT encoded_message with_shared_data(message const& m, bytes_view data,
                                               std::shared_ptr<void const> owner);

/// Decodes an encoded message, such as the result of as_map(), so that you can change it.
/// @throws boost::system::system_error with a codec error if it is malformed
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT message to_message(encoded_message const& encoded);

namespace detail {
/// The end of a message, which is sent from where it is. At most one of its forms is used.
struct message_tail {
    bytes_view shared{};
    std::shared_ptr<void const> owner{};
    bytes moved{};
};

/// A type that a sender encodes with its codec; see <sluice/client/structs.hpp>.
template <class T>
concept typed_body =
    sluice::detail::needs_codec<T> && !sluice::detail::converts_to<T, encoded_message>;

template <class T>
encoded_message encode_body(T const& body)
{
    return {sluice::detail::body_codec<T>::encode_message(body)};
}
}  // namespace detail

}  // namespace sluice::client

// Messages with a shared body.
#include "client/driver/user_values.hpp"
#include "codec/lenient_decoding.hpp"
#include "codec/send_check.hpp"
#include "codec/split_encoding.hpp"

#include <sluice/client/encoded_message.hpp>
#include <sluice/net/error.hpp>

#include <limits>

namespace sluice::client {

encoded_message with_shared_data(message const& m, bytes_view data,
                                 std::shared_ptr<void const> owner)
{
    if (m.kind() != body_kind::none)
        detail::require_none("with_shared_data() needs a message without a body");
    if (data.size() > std::numeric_limits<std::uint32_t>::max())
        detail::require_none("the shared data has 4 GiB or more; stream it");
    if (auto const violation = find_send_violation(m))
        detail::require_none(*violation);
    if (!m.footer.empty()) {
        auto whole = m;
        whole.body = message{data}.body;
        return {encoded(whole)};
    }
    encoded_message out{.octets = {}, .shared = data, .owner = std::move(owner)};
    encode_before_content(m, static_cast<std::uint32_t>(data.size()), out.octets);
    return out;
}

message to_message(encoded_message const& encoded)
{
    bytes joined;
    if (!encoded.shared.empty()) {
        joined = encoded.octets;
        joined.append_range(encoded.shared);
    }
    message out;
    decode_fault fault;
    if (auto const failed = decode_leniently(joined.empty() ? encoded.octets : joined, out, &fault))
        net::throw_error(failed, "the message is malformed: " + fault.message());
    return out;
}

}  // namespace sluice::client

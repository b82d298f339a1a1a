// A message received, and the answer to it.
#pragma once

#include <sluice/client/detail/reply.hpp>
#include <sluice/client/encoded_message.hpp>
#include <sluice/client/options.hpp>
#include <sluice/client/outcome.hpp>
#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/message.hpp>
#include <sluice/export.hpp>

#include <string_view>

namespace sluice::client {

namespace detail {
inline amqp_error described_as(std::string_view description)
{
    return {.condition = condition::internal_error, .description = std::string{description}};
}
}  // namespace detail

/// What to tell the sender with `modify`. [3.4.5]
struct modification {
    bool delivery_failed = true;
    bool undeliverable_here = false;
    encoded_map message_annotations{};
};

/// What delivery::for_next_hop() does with the parts of a message that applied to its last queue.
enum class last_hop : std::uint8_t { remove, keep };

/// A handle on a delivery; copies refer to the same one. It does not keep its link open.
///
/// The answers accept(), release(), reject() and modify() return at once, and are merged into
/// ranges on the wire. Those of a handler (receiver::on_message) leave when the handler is done
/// with the messages that have come, or a millisecond or two after they are given if that is
/// earlier.
///
/// A delivery whose last handle goes without an answer is released, so that the peer may give it to
/// somebody else. If an exception destroyed the handle, the receiver hands the delivery out again
/// after a pause; see receiver_options::failure_backoff_max. A delivery that the sender settled
/// needs no answer.
///
/// Distinct handles: safe to use concurrently. Answers to one delivery from several threads: the
/// first one counts.
///
/// @pre of all members but valid(): valid(). One that is default-constructed is not.
class SLUICE_EXPORT delivery {
public:
    delivery() noexcept = default;

    bool valid() const noexcept { return core_ != nullptr; }
    explicit operator bool() const noexcept { return valid(); }

    /// The encoded message. Empty for a streamed delivery: read it.
    bytes_view body() const noexcept;
    /// The message's sections and body, decoded where they lie; valid while a handle on this
    /// delivery exists.
    /// @throws boost::system::system_error with a codec error if the message is malformed.
    message_view view() const;
    /// The same as a copy, which each call decodes anew. Keep it in a variable: the results of
    /// find(), at(), text() and body_value(), and a loop over its properties, point into it.
    sluice::message message() const;
    /// The body as a `T`, read from JSON, from an AMQP map, or by your codec. It does not settle
    /// the delivery. Needs <sluice/client/structs.hpp>.
    /// @throws boost::system::system_error with error::field_missing, field_wrong_type,
    /// field_out_of_range, body_malformed or nested_too_deep; as view(); or what your codec throws
    template <class T>
    T as() const
    {
        return sluice::detail::body_codec<T>::read(view());
    }
    /// The message for a sender that forwards it. It shares a large body with this delivery, and
    /// stays valid after the delivery and its connection have ended. It does not count as a handle.
    ///
    /// last_hop::remove leaves out the delivery count, the delivery annotations, and the entries
    /// with which a broker has routed, scheduled, deduplicated or counted the message.
    /// last_hop::keep changes no byte, and allows any message_format(), which the send must name.
    /// @throws boost::system::system_error with error::invalid_state on a streamed link. With
    /// last_hop::remove, as view(), or with error::invalid_argument for a format other than 0.
    encoded_message for_next_hop(last_hop how = last_hop::remove) const;
    bytes_view tag() const noexcept;
    delivery_number id() const noexcept;
    std::uint32_t message_format() const noexcept;
    /// How many tries of this message have failed so far: the broker's delivery count, plus the
    /// local retries. It is 0 at the first try. Tries during an outage count too, so a handler that
    /// gives up by this number can reject good messages.
    std::uint32_t attempts() const noexcept;
    /// Sent settled: no answer is needed.
    bool settled() const noexcept;
    /// Answered already, by whichever handle.
    bool answered() const noexcept;
    /// Its link was lost or closed, or the peer took it back, so it can no longer be settled. The
    /// peer redelivers it.
    bool stale() const noexcept;

    /// States an outcome and settles (in receiver settle mode second: states it; see
    /// async_settle()).
    /// @throws boost::system::system_error with error::already_settled after an earlier answer,
    /// error::stale_delivery once the link is gone. It stays unsettled after
    /// error::invalid_argument, and after error::invalid_state (modify() on an old RabbitMQ 3).
    void accept() const;
    void release() const;
    void reject(amqp_error why = {}) const;
    void modify(modification how = {}) const;
    /// The same, but a delivery that is stale or already settled gives an error code instead of an
    /// exception. A stale delivery is normal after a reconnect: the peer redelivers it.
    std::error_code try_accept() const;
    std::error_code try_release() const;
    std::error_code try_reject(amqp_error why = {}) const;
    std::error_code try_modify(modification how = {}) const;
    /// Rejects with `why` as the description, and the condition amqp:internal-error.
    template <detail::string_like Text>
    void reject(Text const& why) const
    {
        reject(detail::described_as(why));
    }
    template <detail::string_like Text>
    std::error_code try_reject(Text const& why) const
    {
        return try_reject(detail::described_as(why));
    }
    /// Any encoded state, such as a transactional-state; empty: settled without one.
    void answer(bytes encoded_state) const;

    /// As accept() and the like, and completes once the delivery is settled: at once in mode first,
    /// with the sender's settlement in mode second. Cancelling and the deadline only stop the
    /// waiting. Completes with error::already_settled (also if the sender said otherwise),
    /// error::stale_delivery, error::invalid_argument, error::timed_out, error::operation_aborted.
    ///
    /// For a streamed delivery that has not arrived whole, it can complete at once in mode second
    /// too, before the sender has seen the outcome. Read the body to its end first.
    template <detail::token Token = default_token>
    auto async_settle(bytes encoded_state, Token&& token = {}) const
    {
        return detail::initiate<>(
            get_executor(), std::forward<Token>(token),
            [self = *this, state = std::move(encoded_state)](auto r) mutable {
                self.start_settle(std::move(state), std::move(r));
            });
    }
    void settle(bytes encoded_state = accepted_state()) const;

    /// Streamed deliveries: reads the next octets of the encoded message into `into`, at least one.
    /// Completes with asio::error::eof after the last, error::delivery_aborted if the sender gave
    /// the delivery up, error::already_settled once an answer has settled it, or the link's end if
    /// that came before the last frame. One read at a time. Cancelling takes nothing out. `into`
    /// stays valid until completion. One that its sender settled counts against credit until it is
    /// read or dropped.
    template <detail::token Token = default_token>
    auto async_read_some(std::span<std::byte> into, Token&& token = {}) const
    {
        return detail::initiate<std::size_t>(
            get_executor(), std::forward<Token>(token),
            [self = *this, into](auto r) mutable {
                self.start_read(into, std::move(r));
            });
    }
    std::size_t read_some(std::span<std::byte> into) const;
    /// The same, but the end and other failures set `code` and return 0. For a small message, an
    /// exception costs more than its receipt.
    std::size_t read_some(std::span<std::byte> into, error_code& code) const;

    executor const& get_executor() const noexcept;
    static bytes accepted_state();

private:
    friend class detail::delivery_core;
    friend class detail::receiver_core;
    struct adopt {};
    delivery(detail::delivery_core* core, adopt) noexcept;
    void start_settle(bytes state, detail::reply_ptr<> r) const;
    void start_read(std::span<std::byte> into, detail::reply_ptr<std::size_t> r) const;

    struct reference {  // counts inside the delivery itself: no allocation a message
        reference() noexcept = default;
        explicit reference(detail::delivery_core* c) noexcept : core{c} {}
        reference(reference const& other) noexcept;
        reference(reference&& other) noexcept : core{std::exchange(other.core, nullptr)} {}
        reference& operator=(reference other) noexcept
        {
            std::swap(core, other.core);
            return *this;
        }
        ~reference();
        detail::delivery_core* operator->() const noexcept { return core; }
        bool operator!=(std::nullptr_t) const noexcept { return core; }
        detail::delivery_core* core = nullptr;
    };
    reference core_;
};

/// Accepts every delivery that can still be accepted. @returns the first error of try_accept()
SLUICE_EXPORT std::error_code accept_all(std::span<delivery const> batch);

}  // namespace sluice::client

namespace sluice::detail {
template <>
struct format_traits<client::last_hop> : by_enumerator {};
}  // namespace sluice::detail

// Receiving from a Service Bus queue or subscription.
#pragma once

#include <sluice/azure/link.hpp>

namespace sluice::azure {

/// The `prefetch` with which a receiver requests only the messages that the program waits for. At
/// most 11 can then be unsettled.
inline constexpr std::nullopt_t on_demand = std::nullopt;

struct receiver_options {
    /// The maximum of unsettled messages plus outstanding credit. So many are requested in advance,
    /// and their locks run while they wait. 0: grant credit manually with link().add_credit().
    std::optional<std::uint32_t> prefetch = on_demand;
    /// At-most-once: the service removes each message as it sends it, and nothing is settled.
    bool receive_and_delete = false;
    std::optional<std::string> session_id{};  ///< locks this session
    bool next_session = false;                ///< locks any session that has messages
    milliseconds timeout{0};  ///< of the attach and of settlements; 0: the connection's
};

/// A message with what the service says about it.
struct SLUICE_EXPORT received_message {
    sluice::message message{};
    std::int64_t sequence_number = 0;
    std::optional<time_point> enqueued_time{};
    std::optional<time_point> locked_until{};  ///< as of its arrival
    std::optional<uuid> lock_token{};          ///< absent after peek() and with receive_and_delete
    client::delivery delivery{};               ///< invalid after peek() and receive_deferred()

    /// For a handler set with `link().on_message()`.
    /// @throws boost::system::system_error with a codec error if the message is malformed
    static received_message from(client::delivery d);
};

/// The service adds these to a dead-lettered message as application properties.
struct dead_letter_reason {
    std::string reason{};       ///< `DeadLetterReason`
    std::string description{};  ///< `DeadLetterErrorDescription`
};

/// Made by connection::open_receiver(). See basic_link for errors and thread safety.
///
/// After a reconnect, a receiver with a session locks the same session again or ends with an error.
class SLUICE_EXPORT receiver : public basic_link<client::receiver> {
public:
    using basic_link::basic_link;

    /// Waits for a message. Errors: error::timed_out after `timeout`; a codec error if the message
    /// is malformed.
    received_message receive(any_duration timeout = client::no_timeout) const;
    template <class Token = client::default_token>
    auto async_receive(any_duration timeout = client::no_timeout, Token&& token = {}) const
    {
        return spawn(receive_task(*this, timeout), std::forward<Token>(token));
    }
    template <client::detail::token Token>
    auto async_receive(Token&& token) const
    {
        return async_receive(client::no_timeout, std::forward<Token>(token));
    }

    /// Removes `m` from the queue. Like the other three settlements, it waits for the service's
    /// confirmation. It uses the lock token after a failed settlement, and if the link was lost; in
    /// a session, that loss ends the lock. Errors: error::rejected if the lock has ended or the
    /// service is busy; error::invalid_state if `m` has no lock.
    void complete(received_message const& m) const;
    template <class Token = client::default_token>
    auto async_complete(received_message const& m, Token&& token = {}) const
    {
        return spawn(settle_task(*this, {m.lock_token, m.delivery}, settlement::complete, {}),
                     std::forward<Token>(token));
    }
    /// Unlocks `m` for redelivery and increments its delivery count.
    void abandon(received_message const& m) const;
    template <class Token = client::default_token>
    auto async_abandon(received_message const& m, Token&& token = {}) const
    {
        return spawn(settle_task(*this, {m.lock_token, m.delivery}, settlement::abandon, {}),
                     std::forward<Token>(token));
    }
    /// Sets `m` aside. Keep its sequence number: only receive_deferred() returns it again.
    void defer(received_message const& m) const;
    template <class Token = client::default_token>
    auto async_defer(received_message const& m, Token&& token = {}) const
    {
        return spawn(settle_task(*this, {m.lock_token, m.delivery}, settlement::defer, {}),
                     std::forward<Token>(token));
    }
    /// Moves `m` to the dead-letter queue.
    void dead_letter(received_message const& m, dead_letter_reason why = {}) const;
    template <class Token = client::default_token>
    auto async_dead_letter(received_message const& m, dead_letter_reason why = {},
                           Token&& token = {}) const
    {
        return spawn(
            settle_task(*this, {m.lock_token, m.delivery}, settlement::dead_letter, std::move(why)),
            std::forward<Token>(token));
    }
    template <client::detail::token_in_place_of<dead_letter_reason> Token>
    auto async_dead_letter(received_message const& m, Token&& token) const
    {
        return async_dead_letter(m, dead_letter_reason{}, std::forward<Token>(token));
    }
    /// Extends the lock on `m`. With sessions, use renew_session_lock(). @returns its new expiry
    time_point renew_lock(received_message const& m) const;
    template <class Token = client::default_token>
    auto async_renew_lock(received_message const& m, Token&& token = {}) const
    {
        return spawn(renew_lock_task(*this, m.lock_token), std::forward<Token>(token));
    }

    /// Reads up to `count_max` messages from a sequence number on, without locking them.
    std::vector<received_message> peek(std::int32_t count_max,
                                       std::int64_t from_sequence_number = 1) const;
    template <class Token = client::default_token>
    auto async_peek(std::int32_t count_max, std::int64_t from_sequence_number = 1,
                    Token&& token = {}) const
    {
        return spawn(peek_task(*this, count_max, from_sequence_number), std::forward<Token>(token));
    }
    template <client::detail::token_in_place_of<std::int64_t> Token>
    auto async_peek(std::int32_t count_max, Token&& token) const
    {
        return async_peek(count_max, std::int64_t{1}, std::forward<Token>(token));
    }
    /// Receives deferred messages in this receiver's mode.
    std::vector<received_message> receive_deferred(
        std::vector<std::int64_t> sequence_numbers) const;
    template <class Token = client::default_token>
    auto async_receive_deferred(std::vector<std::int64_t> sequence_numbers,
                                Token&& token = {}) const
    {
        return spawn(receive_deferred_task(*this, std::move(sequence_numbers)),
                     std::forward<Token>(token));
    }

    /// The locked session, or nothing if the receiver has none. In that case the calls below fail
    /// with error::invalid_state.
    std::optional<std::string> session_id() const;
    /// The expiry of the session lock, as of the latest attach.
    std::optional<time_point> session_locked_until() const;
    /// @returns the lock's new expiry
    time_point renew_session_lock() const;
    template <class Token = client::default_token>
    auto async_renew_session_lock(Token&& token = {}) const
    {
        return spawn(renew_session_lock_task(*this), std::forward<Token>(token));
    }
    /// The application's state of the session; empty if there is none.
    bytes session_state() const;
    template <class Token = client::default_token>
    auto async_session_state(Token&& token = {}) const
    {
        return spawn(session_state_task(*this), std::forward<Token>(token));
    }
    /// Replaces that state; empty clears it.
    void set_session_state(bytes state) const;
    template <class Token = client::default_token>
    auto async_set_session_state(bytes state, Token&& token = {}) const
    {
        return spawn(set_session_state_task(*this, std::move(state)), std::forward<Token>(token));
    }

private:
    enum class settlement : std::uint8_t { complete, abandon, defer, dead_letter };
    struct message_lock {
        std::optional<uuid> token;
        client::delivery delivery;
    };

    static detail::task<> settle_task(receiver self, message_lock lock, settlement how,
                                      dead_letter_reason why);
    static detail::task<received_message> receive_task(receiver self, milliseconds timeout);
    static detail::task<time_point> renew_lock_task(receiver self, std::optional<uuid> token);
    static detail::task<std::vector<received_message>> peek_task(receiver self,
                                                                 std::int32_t count_max,
                                                                 std::int64_t from_sequence_number);
    static detail::task<std::vector<received_message>> receive_deferred_task(
        receiver self, std::vector<std::int64_t> sequence_numbers);
    static detail::task<time_point> renew_session_lock_task(receiver self);
    static detail::task<bytes> session_state_task(receiver self);
    static detail::task<> set_session_state_task(receiver self, bytes state);
};

}  // namespace sluice::azure

// From a completion token to a call, and from octets to values. Not part of the interface.
#pragma once

#include <sluice/client/structs.hpp>
#include <sluice/channel/detail/channel_core.hpp>

#include <boost/asio/associator.hpp>
#include <boost/asio/async_result.hpp>

#include <optional>
#include <utility>

namespace sluice::channels::detail {

using client::error_code;

/// A handler behind the conversion of its arguments, which runs where the handler runs.
template <class Handler, class Convert>
struct converted {
    Handler handler;
    Convert convert;

    void operator()(error_code code, raw_answer raw)
    {
        if constexpr (std::is_void_v<decltype(convert(code, raw))>) {
            convert(code, raw);
            std::move(handler)(code);
        } else {
            auto out = convert(code, raw);
            std::move(handler)(code, std::move(out));
        }
    }
};

template <class Result>
struct completes {
    using with = void(error_code, Result);
};
template <>
struct completes<void> {
    using with = void(error_code);
};

struct launch_converted {
    template <class Handler, class Start, class Convert>
    void operator()(Handler&& handler, client::executor const& fallback, Start start,
                    Convert convert) const
    {
        using stored = converted<std::decay_t<Handler>, Convert>;
        start(client::detail::handler_reply<stored, raw_answer>::make(
            stored{std::forward<Handler>(handler), std::move(convert)}, fallback));
    }
};

/// The body of every `async_x`. `convert` makes the result, and may make an error of it.
template <class Token, class Start, class Convert>
auto call(client::executor const& ex, Token&& token, Start start, Convert convert)
{
    using result = decltype(convert(std::declval<error_code&>(), std::declval<raw_answer&>()));
    return client::detail::launch<typename completes<result>::with, launch_converted>(
        ex, std::forward<Token>(token), std::move(start), std::move(convert));
}

inline bytes octets_of(std::string const& text)
{
    bytes out;
    codec<std::string>::encode(text, out);
    return out;
}

/// The result of a blocking form. @throws undecodable_value
template <class Convert>
auto result_of(raw_answer raw, Convert convert)
{
    error_code code;
    if constexpr (std::is_void_v<decltype(convert(code, raw))>) {
        convert(code, raw);
    } else {
        auto out = convert(code, raw);
        if (code == errc::undecodable)
            throw undecodable_value{std::move(raw.undecodable), raw.text};
        if (code)
            net::throw_error(code, raw.text);
        return out;
    }
}

/// The body of every blocking form. @throws boost::system::system_error
template <class Start, class Convert>
auto wait(Start start, Convert convert)
{
    return detail::result_of(client::detail::wait_for<raw_answer>(std::move(start)),
                             std::move(convert));
}

/// With this token, an `async_x` blocks until it completes.
struct blocking {};

template <class Start, class Convert>
auto call(client::executor const&, blocking, Start start, Convert convert)
{
    return detail::wait(std::move(start), std::move(convert));
}

template <class Token, class Signature>
concept token_for = std::same_as<std::remove_cvref_t<Token>, client::until_stopped>
                    || boost::asio::completion_token_for<Token, Signature>;

using client::detail::stop_token;
using client::detail::until_stopped;

/// With this token, an `async_x` blocks until it completes or is stopped.
template <class Start, class Convert>
auto call(client::executor const& ex, until_stopped token, Start start, Convert convert)
{
    return detail::result_of(
        client::detail::initiate<raw_answer>(ex, std::move(token), std::move(start)),
        std::move(convert));
}

/// Decodes the value at `i`. If that fails, the value becomes a dead letter, and `raw` describes
/// the failure. `told` says that the caller learns of it now.
template <class T, class Codec>
std::optional<T> decode_one(raw_answer& raw, lease& from, std::size_t i, bool told)
{
    auto const& octets = from.values()[i].octets;
    std::string why;
    try {
        return std::optional<T>{Codec::decode(octets)};
    } catch (std::exception const& e) {
        why = e.what();
    }
    raw.undecodable = octets;
    raw.text = from.owner()->keep_undecodable({octets, why}, told);
    from.reject(i, std::string{Codec::name} + ": " + why);
    return std::nullopt;
}

/// A value that stays unsettled in `held`, unless it cannot be decoded.
template <class T, class Codec>
std::optional<T> hold_value(error_code& code, raw_answer& raw, lease& held)
{
    if (code || raw.what != came::values)
        return std::nullopt;
    held = std::move(raw.held);
    auto out = decode_one<T, Codec>(raw, held, 0, true);
    if (!out)
        code = make_error_code(errc::undecodable);
    return out;
}

/// The same for a loop's body or a select handler, which must not run if a stop has come first.
template <class T, class Codec>
std::optional<T> hold_for_body(error_code& code, raw_answer& raw, lease& held)
{
    auto out = hold_value<T, Codec>(code, raw, held);
    if (!out || held.begin_body())
        return out;
    held.forget();
    code = make_error_code(errc::channel_stopped);
    raw.text = "channel '" + held.owner()->name() + "'";
    return std::nullopt;
}

/// A value that is acknowledged as it is handed over.
template <class T, class Codec>
std::optional<T> take_value(error_code& code, raw_answer& raw)
{
    lease held;
    auto out = hold_value<T, Codec>(code, raw, held);
    if (out)
        held.acknowledge();
    return out;
}

}  // namespace sluice::channels::detail

/// Executor, allocator and cancellation slot are the handler's.
template <template <class, class> class Associator, class Handler, class Convert, class Default>
struct boost::asio::associator<Associator, sluice::channels::detail::converted<Handler, Convert>,
                               Default> : Associator<Handler, Default> {
    using of = sluice::channels::detail::converted<Handler, Convert>;
    static typename Associator<Handler, Default>::type get(of const& h) noexcept
    {
        return Associator<Handler, Default>::get(h.handler);
    }
    static auto get(of const& h, Default const& d) noexcept
        -> decltype(Associator<Handler, Default>::get(h.handler, d))
    {
        return Associator<Handler, Default>::get(h.handler, d);
    }
};

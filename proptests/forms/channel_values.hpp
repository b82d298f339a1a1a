// Channels of numbered values, and their drawn options.
#pragma once

#include "forms/world.hpp"

#include <sluice/channel/select.hpp>

#include <set>

namespace sluice::prop::forms::channel_forms {

using channels::errc;
using channels::guarantee;
using channels::no_timeout;
using text_codec = channels::codec<std::string>;

/// Values from this one on cannot be decoded.
inline constexpr unsigned first_undecodable = 100'000;

inline unsigned id_in(bytes_view encoded) { return id_of(message{text_codec::decode(encoded)}); }

struct id_codec {
    static constexpr std::string_view name = "id";
    static void encode(unsigned id, bytes& out)
    {
        text_codec::encode(*numbered(id).body_text(), out);
    }
    static unsigned decode(bytes_view encoded)
    {
        auto const id = id_in(encoded);
        if (id >= first_undecodable)
            throw std::runtime_error{"the id is too large"};
        return id;
    }
};

using id_channel = channel<unsigned, id_codec>;
using held_id = channels::received<unsigned>;

inline bool is_at_most_once(channels::options const& o)
{
    return o.delivery == guarantee::at_most_once;
}

inline channels::options drawn_channel(std::string const& name)
{
    auto const capacity = pick(name + " capacity", {1U, 0U, 2U, 5U});
    return {.capacity = capacity,
            .delivery = capacity > 0 && chance(name + " at_most_once", 30)
                            ? guarantee::at_most_once
                            : guarantee::at_least_once,
            .visibility_timeout = pick(name + " visibility_timeout", {0ms, 3'000ms, 3'000ms}),
            .tries_max = pick(name + " tries_max", {0U, 1U, 2U, 3U}),
            .dead_letter = chance(name + " has dead_letter", 50) ? name + "-letters" : ""};
}

inline channels::options drawn_handle(std::string const& name, channels::options o)
{
    if (is_at_most_once(o))
        return o;
    o.async_ack = chance(name + " async_ack", 30);
    o.counts_exceptions = chance(name + " counts_exceptions", 50);
    o.retry_delay = pick(name + " retry_delay", {0ms, 2'000ms});
    o.renews = chance(name + " renews", 40);
    return o;
}

inline std::multiset<unsigned> dead_letters(world& w, std::string const& name,
                                            channels::options const& o)
{
    auto const letters =
        w.broker().peek(o.dead_letter.empty() ? name + ".dead" : o.dead_letter).value();
    std::multiset<unsigned> ids;
    for (auto const& m : letters) ids.insert(id_in(m.body_bytes().value()));
    return ids;
}

inline void destroy_by_exception(held_id& value)
{
    try {
        auto const unwound = std::move(value);
        throw std::runtime_error{"the job has failed"};
    } catch (std::runtime_error const&) {
    }
}

}  // namespace sluice::prop::forms::channel_forms

// Small values for the client's buffer limits, so that generated tests fill every buffer.
#pragma once

#include <sluice/client/options.hpp>

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <random>
#include <type_traits>

namespace sluice::test {

/// Each limit becomes small or keeps its value, as the seed decides.
class buffer_limits {
public:
    explicit buffer_limits(std::uint64_t seed) : random_{seed} {}

    /// Also turns heartbeats off, because they would hide a missed wake-up.
    client::connection_options shrink(client::connection_options o)
    {
        o.idle_timeout = {};
        draw(o.input_buffer_size, {40, 700});
        draw(o.output_buffer_size, {1, 700});
        draw(o.outgoing_frame_max, {512});
        return o;
    }
    client::session_options shrink(client::session_options o)
    {
        draw(o.buffered_bytes_max, {1, 50, 2'000});
        return o;
    }
    client::receiver_options shrink(client::receiver_options o)
    {
        draw(o.inbox_max, {1, 3});
        draw(o.inbox_bytes_max, {1, 2'000});
        draw(o.stream_buffer_max, {1, 700});
        return o;
    }

private:
    template <class T>
    void draw(T& limit, std::initializer_list<std::type_identity_t<T>> choices)
    {
        if (auto const i = static_cast<std::size_t>(random_() % (2 * choices.size()));
            i < choices.size())
            limit = choices.begin()[i];
    }

    std::mt19937_64 random_;
};

}  // namespace sluice::test

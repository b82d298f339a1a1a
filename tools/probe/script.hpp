// One test of a broker: settings and steps, with a text form that replays it.
#pragma once

#include <array>
#include <cstdint>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace sluice::tools::probe {

enum class setting : std::uint8_t {
    window,
    frame,
    first_id,
    first_count,
    sessions,
    pipeline,
    late,
    settled_in,
    second,
    send_mode,
    count_
};

/// Each step is legal in any state, so every subsequence of a script is a script.
enum class verb : std::uint8_t {
    send,
    other,
    settled,
    burst,
    stream,
    split,
    abort,
    detach,
    end,
    credit,
    drain,
    sync,
    receive,
    accept,
    release,
    flow,
    echo,
    link_echo,
    session_echo,
    pause,
    shut,
    two_echoes,
    count_
};

struct step {
    probe::verb verb = verb::sync;
    std::uint32_t number = 0;
};

struct script {
    static constexpr std::size_t steps_max = 200;

    script();
    std::uint32_t operator[](setting s) const { return settings[static_cast<std::size_t>(s)]; }
    std::uint32_t& operator[](setting s) { return settings[static_cast<std::size_t>(s)]; }
    /// "window=3 frame=1024 send:3000 credit:1 receive"
    std::string text() const;

    std::array<std::uint32_t, static_cast<std::size_t>(setting::count_)> settings{};
    std::vector<step> steps;
};

/// @throws std::invalid_argument with the word that is wrong
script parse_script(std::string_view text);
/// The same seed gives the same script on every platform.
script generate_script(std::uint64_t seed);
/// Scripts that are one change simpler, the largest changes first.
std::vector<script> simpler_scripts(script const& from);

/// Portable random choices: the standard's distributions differ between libraries.
class dice {
public:
    explicit dice(std::uint64_t seed) : bits_{seed} {}
    std::uint32_t below(std::size_t n) { return static_cast<std::uint32_t>(bits_() % n); }
    bool one_in(std::uint32_t n) { return below(n) == 0; }
    std::uint32_t pick(std::initializer_list<std::uint32_t> from)
    {
        return from.begin()[below(from.size())];
    }
    /// Zero, or a serial number just before one of its two wraps.
    std::uint32_t first_id()
    {
        auto const edge = pick({0, 0x7fff'ffff, 0xffff'ffff, 0xffff'ffff});
        return edge == 0 ? 0 : edge - below(6);
    }

private:
    std::mt19937_64 bits_;
};

}  // namespace sluice::tools::probe

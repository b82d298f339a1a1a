// Bodies that can be told apart: each carries its number and a pattern made of it, so that a
// receiver sees which delivery it is and whether an octet is missing.
#pragma once

#include <sluice/engine/connection.hpp>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>

namespace sluice::prop {

namespace e = sluice::engine;

/// A parcel's first four octets are its number.
inline constexpr std::size_t parcel_size_min = 4;

/// The rest is a section of one random sequence, so that a piece in the wrong place differs.
inline bytes_view parcel_pattern(std::uint32_t number)
{
    static bytes const sequence = [] {
        bytes all(std::size_t{1} << 17);
        std::ranges::generate(all, [bits = std::minstd_rand{}]() mutable {
            return static_cast<std::byte>(bits() >> 8);
        });
        return all;
    }();
    return bytes_view{sequence}.subspan(number * 131u % 4099u);
}

/// Fills `into` with a parcel's bytes from the offset `at`.
inline void write_parcel(std::uint32_t number, std::size_t at, std::span<std::byte> into)
{
    std::ranges::copy(parcel_pattern(number).subspan(at, into.size()), into.begin());
    for (auto i = at; i < std::min(parcel_size_min, at + into.size()); ++i)
        into[i - at] = static_cast<std::byte>(number >> 8 * (3 - i));
}

/// @returns 0 if `start` is too short to tell
inline std::uint32_t parcel_number(bytes_view start)
{
    std::uint32_t number = 0;
    for (auto const octet : start.first(start.size() < parcel_size_min ? 0 : parcel_size_min))
        number = number << 8 | std::to_integer<std::uint32_t>(octet);
    return number;
}

struct user_notes;

/// What became of one message, told by both users.
struct parcel {
    std::uint32_t number = 0;
    std::string link{};
    bytes body{};                       // empty: streamed
    std::optional<std::size_t> size{};  // absent while a stream is not at its end
    bool settled = false;               // its user asked for that
    std::uint32_t message_format = 0;
    bytes tag{};
    bytes state{};  // of its transfers
    bool resumes = false;
    // at the sender
    std::size_t side = 0;
    user_notes const* sender = nullptr;
    bool is_cancelled = false;
    unsigned ends = 0;  // final words about it: exactly one in the end
    std::string how{};  // the last of them
    bytes heard{};
    // at the receiver
    unsigned arrived = 0;  // whole
    bytes said{};
    bool was_told_of_end = false;
    bool was_told_of_sending = false;  // its sender
    bool was_told_of_bytes = false;  // that it has not read yet
    bool refused_half = false;       // the receiver settled it before its end
};

/// Follows a script: chunks, "not ready", a failure; the end when there is no more of
/// it. `meanwhile` runs while the frame is being written.
class parcel_source final : public e::body_source {
public:
    explicit parcel_source(std::uint32_t number) : number_{number} {}

    std::deque<e::pull_result> script;
    std::function<void()> meanwhile = [] {};
    bool finished = false;
    bool failed = false;

    std::size_t size() const noexcept { return at_; }

    e::pull_result pull(std::span<std::byte> into) noexcept override
    {
        meanwhile();
        if (script.empty()) {
            auto const rest = at_ < parcel_size_min ? parcel_size_min - at_ : 0;
            auto const n = put(into, rest);
            finished = n == rest;
            return {finished ? e::pull_status::end : e::pull_status::bytes, n};
        }
        auto const next = script.front();
        script.pop_front();
        failed = next.status == e::pull_status::failed;
        if (next.status != e::pull_status::bytes)
            return next;
        // The number stays in one frame, for a receiver with streams_in_parts.
        return {e::pull_status::bytes,
                put(into, std::max(next.size, at_ == 0 ? parcel_size_min : 1))};
    }

private:
    std::size_t put(std::span<std::byte> into, std::size_t wanted) noexcept
    {
        auto const n = std::min(into.size(), wanted);
        write_parcel(number_, at_, into.first(n));
        at_ += n;
        return n;
    }

    std::uint32_t number_;
    std::size_t at_ = 0;
};

}  // namespace sluice::prop

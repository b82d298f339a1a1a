// The steps and frames of one case, as text. Only the repetition of a failed case is recorded, so
// each static function costs a passing case one comparison.
#pragma once

#include <sluice/engine/frame_trace.hpp>

#include <array>
#include <sstream>
#include <string>
#include <vector>

namespace sluice::prop {

/// Records while it exists. Side 0 is the client or the engine under test, and side 1 its peer.
class transcript {
public:
    /// How many frames text() shows, unless SLUICE_TRACE is in the environment.
    static constexpr std::size_t frames_max = 40;

    transcript() { current = this; }
    transcript(transcript const&) = delete;
    transcript& operator=(transcript const&) = delete;
    ~transcript() { current = nullptr; }

    static bool is_recording() noexcept { return current != nullptr; }

    /// Begins a connection, and forgets the previous one.
    static void restart()
    {
        if (current)
            current->record_ = {};
    }
    static void given(auto const&... words)
    {
        if (current)
            current->add(kind::given, joined(words...));
    }
    /// Frames before the first step are the setup, which is shown only if it fails.
    static void step(auto const&... words)
    {
        if (current)
            current->add(kind::step, joined(words...));
    }
    /// Adds a word to the latest given or step.
    static void detail(auto const&... parts)
    {
        if (current)
            current->extend(joined(parts...));
    }
    /// The bytes may be cut anywhere.
    static void frames(std::size_t side, bytes_view written)
    {
        if (current)
            current->add_frames(side, written);
    }

    // Each of these locates a reason for which the case may fail. The first location of a reason
    // counts, and an empty reason is ignored.
    static void blame_last_frame(std::string_view reason)
    {
        if (current)
            current->locate(reason, current->record_.lines.size(), true);
    }
    /// @param offset of any byte of the frame, in all that `side` has written
    static void blame_frame_at(std::size_t side, std::uint64_t offset, std::string_view reason);
    static void blame_no_frame(std::string_view reason)
    {
        if (current)
            current->locate(reason, current->record_.lines.size(), false);
    }

    /// The case up to the reason that `failure` ends with; all of it if there is no such reason.
    std::string text(std::string_view failure) const;

private:
    enum class kind : std::uint8_t { given, step, frame };
    struct line {
        kind what = kind::frame;
        std::string text;
        std::size_t side = 0;
        std::uint64_t end_offset = 0;
    };
    struct location {
        std::string reason;
        std::size_t lines = 0;
        bool is_frame = false;
    };
    struct record {
        std::vector<line> lines;
        std::vector<location> locations;
        std::array<engine::frame_trace, 2> traces{engine::frame_trace{"-> "},
                                                  engine::frame_trace{"<- "}};
        std::array<std::uint64_t, 2> offsets{};
    };

    static std::string joined(auto const&... words)
    {
        std::ostringstream out;
        (out << ... << words);
        return out.str();
    }
    void add(kind what, std::string const& text);
    void extend(std::string const& word);
    void add_frames(std::size_t side, bytes_view written);
    void locate(std::string_view reason, std::size_t lines, bool is_frame);
    std::size_t frames_to_omit(std::size_t lines) const;

    static inline transcript* current = nullptr;
    record record_;
};

}  // namespace sluice::prop

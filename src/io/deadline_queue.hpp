// Deadlines of waiting calls. Most calls share a few durations, and a list of one duration is
// sorted as it grows.
#pragma once

#include "io/clock_time.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <vector>

namespace sluice::io {

inline clock_time read_clock() noexcept
{
    return std::chrono::duration_cast<clock_time>(
        std::chrono::steady_clock::now().time_since_epoch());
}

/// For the peer to read our close before the socket goes.
inline constexpr clock_time linger{1'000};
/// For the socket to take what a connection that has ended has left to say.
inline constexpr clock_time last_words_max{5'000};

class deadline_queue;

/// Something that happens at a time unless it is disarmed before.
class timed {
public:
    timed() = default;
    timed(timed const&) = delete;
    timed& operator=(timed const&) = delete;
    /// On the strand; disarmed already.
    virtual void on_time() = 0;
    bool armed() const noexcept { return list_ != nullptr; }

protected:
    ~timed() = default;

private:
    friend class deadline_queue;
    struct list {
        std::chrono::milliseconds duration{0};
        timed* first = nullptr;
        timed* last = nullptr;
    };
    timed* earlier_ = nullptr;
    timed* later_ = nullptr;
    list* list_ = nullptr;
    clock_time at_{};
};

/// Calls a function at its time.
class timer final : public timed {
public:
    explicit timer(std::function<void()> f) : f_{std::move(f)} {}
    void on_time() override { f_(); }

private:
    std::function<void()> f_;
};

/// Arming and disarming cost a few instructions; no allocation for a duration in use. Strand only.
class deadline_queue {
public:
    /// `no_timeout`, and whatever is a hundred years or more, never comes.
    void arm(timed& t, std::chrono::milliseconds after, clock_time now);
    void disarm(timed& t) noexcept;
    /// Calls on_time() of all that are due; these may arm and disarm.
    void run(clock_time now);
    /// When the next one is due; max() if none is.
    clock_time next() const noexcept;

private:
    static constexpr std::size_t lists_max = 16;  // durations with a list each; others are sorted
    timed::list* list_for(std::chrono::milliseconds duration);

    std::vector<std::unique_ptr<timed::list>> lists_;
    std::multimap<clock_time, timed*> sorted_;
    timed::list in_sorted_;  // marks those
};

}  // namespace sluice::io

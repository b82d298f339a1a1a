#include <sluice/engine/detail/stream_window.hpp>

#include <algorithm>
#include <utility>

namespace sluice::engine::detail {
namespace {

constexpr time_point stream_idle_after{1000};
/// A probe leaves the line idle for one round trip, so it costs at most 3 % of the rate.
constexpr unsigned samples_per_probe = 32;
/// The window is renewed when half is used, so two would only just fill the line.
constexpr double round_trips_in_window = 3;
/// Lets pipelined small messages widen the window where the round trip measures as 0 ms.
constexpr double other_frames_ms = 2;
/// A rate falls by at most this factor for each sample, which bridges the pause between two bodies.
constexpr double rate_decay = 0.75;

}  // namespace

stream_window::stream_window(std::size_t bytes_min, transfer_id next, time_point now) noexcept
    : bytes_min_{bytes_min}, last_streamed_{now}, measured_from_{next}, measured_since_{now}
{
}

void stream_window::on_streamed(std::size_t size, time_point now) noexcept
{
    streamed_bytes_ += size;
    frame_size_ = std::max(frame_size_, size);
    last_streamed_ = now;
    ++streamed_frames_;
}

void stream_window::on_frame(transfer_id next, time_point now) noexcept
{
    if (!timed_ || !precedes(timed_->edge, next))
        return;
    auto const taken = std::max(now - timed_->at, time_point{0});
    timed_.reset();
    if (probes())  // Older samples expire, because a round trip can also grow.
        round_trips_ = {taken, round_trips_[0]};
    round_trips_[0] = std::min(round_trips_[0], taken);
    samples_ = (samples_ + 1) % samples_per_probe;
    measure_rates(next, now);
}

void stream_window::measure_rates(transfer_id next, time_point now) noexcept
{
    auto const elapsed = std::max(now - std::exchange(measured_since_, now), time_point{1});
    auto const ms = static_cast<double>(elapsed.count());
    auto const all = static_cast<double>(distance(std::exchange(measured_from_, next), next));
    auto const other = all - std::exchange(streamed_frames_, 0);
    rate_ = std::max(all / ms, rate_ * rate_decay);
    other_rate_ = std::max(other / ms, other_rate_ * rate_decay);
}

void stream_window::on_extended(transfer_id edge, time_point now) noexcept
{
    if (!timed_ && streamed_bytes_ >= bytes_min_)
        timed_ = extension{.edge = edge, .at = now};
}

bool stream_window::is_idle(time_point now) const noexcept
{
    return now - last_streamed_ > stream_idle_after;
}

bool stream_window::probes() const noexcept
{
    return samples_ == 0 && streamed_bytes_ >= bytes_min_;
}

std::uint32_t stream_window::frames_min() const noexcept
{
    return static_cast<std::uint32_t>(
        std::clamp<std::size_t>(bytes_min_ / frame_size_, 8, 0x7fff'ffff));
}

std::uint32_t stream_window::size(std::uint32_t capacity) const noexcept
{
    if (streamed_bytes_ < bytes_min_)
        return capacity;  // So little delays nothing, and is not worth a probe.
    // Both rates are 0 until there is a round trip.
    auto const round_trip = static_cast<double>(std::ranges::min(round_trips_).count());
    auto const wanted =
        frames_min() + round_trips_in_window * round_trip * rate_ + other_frames_ms * other_rate_;
    return static_cast<std::uint32_t>(std::min<double>(wanted, capacity));
}

std::int32_t stream_window::renewed_at(std::uint32_t capacity) const noexcept
{
    auto const half = size(capacity) / 2;
    return static_cast<std::int32_t>(probes() && !timed_ ? std::min(half, frames_min() / 8) : half);
}

std::uint32_t stream_window::frames(std::int32_t left, std::uint32_t capacity) const noexcept
{
    return probes() && !timed_ && left > renewed_at(capacity) ? 0 : size(capacity);
}

}  // namespace sluice::engine::detail

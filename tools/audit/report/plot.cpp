// Axes, curves and stall bands.
#include "tools/audit/report/plot.hpp"

#include "tools/audit/report/stall_text.hpp"
#include "tools/audit/report/text.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <cmath>
#include <format>
#include <vector>

namespace sluice::tools {
namespace {

class link_plot {
public:
    enum lane : int { deliveries, credit, window, unsettled };

    explicit link_plot(link_timeline const& link)
        : link_{link},
          from_{in_seconds(link.from)},
          span_{std::max(in_seconds(link.to - link.from), 1e-5)}
    {
    }

    void draw_time_axis();
    void draw_lane(lane position, std::string_view name, time_series const& series);
    void draw_stall(link_stall const& stall);
    markup svg() const
    {
        return markup{}.add(
            "<div class=wide><svg viewBox='0 0 1000 {}' role=img aria-label='Deliveries, link "
            "credit, session window and unsettled deliveries over time'>{}</svg></div>",
            baseline(unsettled) + 24, out_);
    }

private:
    static constexpr int left = 170;
    static constexpr int right = 975;
    static constexpr int lane_height = 44;
    static constexpr int baseline(lane position) { return 76 + position * (lane_height + 18); }

    int x(double seconds) const
    {
        return left
               + static_cast<int>(std::clamp((seconds - from_) / span_, 0.0, 1.0) * (right - left));
    }
    int x(audit::time_point time) const { return x(in_seconds(time)); }
    std::vector<time_series::bucket> visible(time_series const& series) const;
    void draw_curve(std::vector<time_series::bucket> const& buckets, int base, std::int64_t top);

    link_timeline const& link_;
    double from_;
    double span_;
    markup out_;
};

std::string axis_number(std::int64_t n)
{
    auto const real = static_cast<double>(n);
    return real >= 1e9   ? std::format("{:.1f} G", real / 1e9)
           : real >= 1e6 ? std::format("{:.1f} M", real / 1e6)
                         : grouped(static_cast<std::uint64_t>(n));
}

void link_plot::draw_time_axis()
{
    constexpr int ticks_max = 12;
    auto const exponent = static_cast<int>(std::floor(std::log10(span_ / 6)));
    auto step = std::pow(10.0, exponent);
    if (span_ / step > ticks_max)
        step *= span_ / step > 2 * ticks_max ? 5 : 2;
    for (int i = 0; i <= ticks_max; ++i) {
        auto const tick = (std::floor(from_ / step + 0.98) + i) * step;
        if (tick <= from_ + span_)
            out_.add("<path class=axis d='M{0} 26V{1}'/><text x={0} y={2} text-anchor=middle>{3} "
                     "s</text>",
                     x(tick), baseline(unsettled) + 5, baseline(unsettled) + 19,
                     std::format("{:.{}f}", tick, std::max(0, -exponent)));
    }
}

/// A session's series may start before the link: of that part only the final value matters.
std::vector<time_series::bucket> link_plot::visible(time_series const& series) const
{
    std::vector<time_series::bucket> out;
    for (auto b : series.buckets()) {
        if (b.to < link_.from) {
            out.clear();
            b.low = b.high = b.last;
        }
        out.push_back(b);
    }
    return out;
}

void link_plot::draw_curve(std::vector<time_series::bucket> const& buckets, int base,
                           std::int64_t top)
{
    auto const y = [&](std::int64_t n) {  // rounded up, so that only zero touches the baseline
        return base - static_cast<int>((n * lane_height + top - 1) / top);
    };
    std::string curve;
    std::string area;
    std::string run;
    int start = left;
    auto const end_run = [&](int at) {
        if (run.empty())
            return;
        curve += std::format("{}H{}", run, at);
        area += std::format("{}H{}V{}H{}Z", run, at, base, start);
        run.clear();
    };
    for (auto const& b : buckets) {
        if (b.high != time_series::unknown) {
            if (run.empty()) {
                start = x(b.from);
                run = std::format("M{} {}", start, y(b.high));
            }
            run += std::format("H{}V{}", x(b.from), y(b.high));
            if (y(b.low) != y(b.high))
                run += std::format("V{}V{}", y(b.low), y(std::max(b.last, b.low)));
        }
        if (b.last == time_series::unknown)
            end_run(x(b.to));
    }
    end_run(right);
    out_.add("<path class=area d='{}'/><path class=curve d='{}'/>\n", area, curve);
}

void link_plot::draw_lane(lane position, std::string_view name, time_series const& series)
{
    auto const buckets = visible(series);
    auto const base = baseline(position);
    std::int64_t top = 1;
    for (auto const& b : buckets) top = std::max(top, b.high);
    bool const known = !buckets.empty() && buckets.back().last != time_series::unknown;
    out_.add("<text class=name y={}>{}</text><text y={}>{} at the end</text>", base - 24, name,
             base - 8, known ? axis_number(buckets.back().last) : "unknown");
    out_.add("<path class=axis d='M{} {}V{}H{}'/>", left, base - lane_height, base, right);
    out_.add("<g text-anchor=end><text x={0} y={1}>{2}</text><text x={0} y={3}>0</text></g>",
             left - 6, base - lane_height + 6, axis_number(top), base + 2);
    draw_curve(buckets, base, top);
}

void link_plot::draw_stall(link_stall const& stall)
{
    constexpr std::size_t glyph_width = 7;
    auto const label = label_of(stall.cause);
    auto const start = x(stall.from);
    auto const width = std::max(x(stall.to) - start - 1, 4);
    auto const caption = std::format("{}, {}", label.name, duration_text(stall.length()));
    out_.add("<g class='stall {}'><title>{}, from {:.3f} s</title>", label.css_class, caption,
             in_seconds(stall.from));
    out_.add(
        "<rect class=band x={0} y=22 width={1} height={2} /><rect x={0} y=2 width={1} height=20 />",
        start, width, baseline(unsettled) - 22);
    for (auto const words : {std::string_view{caption}, label.name}) {
        if (words.size() * glyph_width <= static_cast<std::size_t>(width)) {
            out_.add("<text x={} y=16>{}</text>", start + width / 2, words);
            break;
        }
    }
    if (stall.cause == stall_cause::no_credit || stall.cause == stall_cause::session_window)
        out_.add("<path d='M{} {}h{}'/>", start,
                 baseline(stall.cause == stall_cause::no_credit ? credit : window), width);
    out_.add("</g>\n");
}

}  // namespace

markup plot_markup(link_timeline const& link, time_series const& window)
{
    link_plot plot{link};
    plot.draw_time_axis();
    plot.draw_lane(link_plot::deliveries, "Deliveries", link.deliveries);
    plot.draw_lane(link_plot::credit, "Link credit", link.credit);
    plot.draw_lane(link_plot::window, "Session window", window);
    plot.draw_lane(link_plot::unsettled, "Unsettled", link.unsettled);
    for (auto const& stall : link.stalls)
        if (stall.cause != stall_cause::unknown)
            plot.draw_stall(stall);
    return plot.svg();
}

}  // namespace sluice::tools

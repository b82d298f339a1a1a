"""Draws one chart with matplotlib: JSON on standard input, SVG on standard output.

chart.py runs this file as a program, because Debian's matplotlib exists only for the system's Python.
"""

import json
import math
import sys
from collections.abc import Mapping
from typing import Any

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure

GREY, YELLOW, BLUE, ORANGE = "#8c959f", "#d4a72c", "#0969da", "#d1620a"
VERDICTS = {"faster": BLUE, "no clear winner": GREY, "slower": ORANGE}
SETTINGS = {
    "figure.constrained_layout.h_pad": 0.1,
    "figure.constrained_layout.w_pad": 0.15,
    "font.size": 10,
    "svg.fonttype": "none",  # Text stays text.
    "svg.hashsalt": "sluice",  # Without it, the ids in the file are random.
    **{f"axes.spines.{side}": False for side in ("left", "right", "top")},
}


def draw_speeds(axes: Axes, rows: Mapping[str, Mapping[str, Any]]) -> None:
    """Each bar begins at 1. On the logarithmic axis, half the speed is as long as twice the speed."""
    for verdict, colour in VERDICTS.items():
        chosen = [(y, row) for y, row in enumerate(rows.values()) if row["verdict"] == verdict]
        for i, (y, row) in enumerate(chosen):
            speed, low, high = row["speed"], row["low"], row["high"]
            axes.barh(y, speed - 1, 0.6, left=1, color=colour, label=None if i else verdict)
            axes.plot([low, high], [y, y], color="black", linewidth=1, marker="|", markersize=5)
            end, offset, side = (high, 5, "left") if speed >= 1 else (low, -5, "right")
            axes.annotate(row["label"], (end, y), (offset, 0), textcoords="offset points", ha=side, va="center")
    least = min([1, *(row["low"] for row in rows.values())]) / 2.5
    most = max([1, *(row["high"] for row in rows.values())]) * 2
    powers = range(math.ceil(math.log2(least)), math.floor(math.log2(most)) + 1)
    axes.set_xscale("log", base=2)
    axes.set_xlim(least, most)
    axes.set_xticks([2.0**n for n in powers], [f"{2**n}" if n >= 0 else f"1/{2**-n}" for n in powers])


def draw_shares(axes: Axes, rows: Mapping[str, Mapping[str, float]]) -> None:
    """Each row is a group of three bars."""
    for i, (name, colour) in enumerate(zip(next(iter(rows.values())), (GREY, YELLOW, BLUE), strict=True)):
        shares = [row[name] for row in rows.values()]
        widths = [0 if math.isnan(share) else share for share in shares]
        labels = ["failed" if math.isnan(share) else f"{share:.{0 if share >= 0.1 else 1}%}" for share in shares]
        bars = axes.barh([y + 0.28 * (i - 1) for y in range(len(rows))], widths, 0.26, color=colour, label=name)
        axes.bar_label(bars, labels, padding=3, fontsize=8)
    axes.margins(x=0.1)
    axes.xaxis.set_major_formatter("{x:.0%}")


def draw(kind: str, title: str, rows: Mapping[str, Any]) -> None:
    """The background is opaque, so that the chart also reads on a dark page."""
    draw_rows, row_inches = {"speeds": (draw_speeds, 0.3), "shares": (draw_shares, 0.5)}[kind]
    figure = Figure((8.6, 1.3 + row_inches * len(rows)), facecolor="white", layout="constrained")
    figure.suptitle(title, fontweight="bold")
    axes = figure.subplots()
    draw_rows(axes, rows)
    axes.axvline(1, color=GREY, linewidth=1, zorder=0)
    axes.set_yticks(range(len(rows)), list(rows))
    axes.tick_params(left=False)
    axes.invert_yaxis()
    axes.legend(loc="lower right", bbox_to_anchor=(1, 1), ncols=3, frameon=False, borderaxespad=0)
    figure.savefig(sys.stdout.buffer, format="svg", metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    matplotlib.rcdefaults()  # A user's matplotlibrc must not change the chart.
    with matplotlib.rc_context(SETTINGS):
        draw(**json.load(sys.stdin))

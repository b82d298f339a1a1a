"""The README's chart: each prefetch as a share of the best fixed one, for every kind of work."""

import math
from html import escape

from . import prefetch
from .rounds import Results, median

SERIES = {
    "proton": ("Proton C++, default", "#8c959f"),
    "default": ("Sluice, default", "#d4a72c"),
    "adaptive": ("Sluice, adaptive", "#0969da"),
}
WIDTH, LEFT, FULL, TOP, BAR, GROUP = 760, 270, 380, 58, 11, 44


def shares(results: Results) -> dict[str, dict[str, float]]:
    """By work and contender."""
    rows = {}
    for _, case, rounds in prefetch.cases_of(results, "backlog"):
        best = median(prefetch.best_fixed(rounds)[1], "rate") or math.nan or math.nan
        rows[f"Backlog of {case} round trip"] = {name: median(rounds[name], "rate") / best for name in SERIES}
    for _, case, rounds in prefetch.cases_of(results, "workers"):
        rows[case] = {name: median(rounds["1"], "time") / median(rounds[name], "time") for name in SERIES}
    return rows


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{escape(content)}</text>'


def svg(results: Results) -> str:
    rows = shares(results)
    height = TOP + GROUP * len(rows)
    scale = FULL / max(1.0, *(share / 1.15 for row in rows.values() for share in row.values() if not math.isnan(share)))
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" '
        'font-family="sans-serif" font-size="12" fill="#1f2328">',
        f'<rect width="{WIDTH}" height="{height}" fill="#fff"/>',
        text(12, 20, "Speed as a share of the best fixed prefetch for each case", 'font-size="14" font-weight="bold"'),
        f'<path d="M{LEFT + scale:.0f} {TOP - 6}V{height - 4}" stroke="#d0d7de"/>',
    ]
    for i, (label, colour) in enumerate(SERIES.values()):
        parts += [
            f'<rect x="{12 + 170 * i}" y="31" width="11" height="11" fill="{colour}"/>',
            text(28 + 170 * i, 41, label),
        ]
    for i, (work, row) in enumerate(rows.items()):
        top = TOP + GROUP * i
        parts.append(text(LEFT - 8, top + 21, work, 'text-anchor="end"'))
        for j, (name, share) in enumerate(row.items()):
            y, width = top + (BAR + 1) * j, 0 if math.isnan(share) else max(share * scale, 1)
            label = "failed" if math.isnan(share) else f"{100 * share:.{0 if share >= 0.1 else 1}f} %"
            parts.append(f'<rect x="{LEFT}" y="{y}" width="{width:.1f}" height="{BAR}" fill="{SERIES[name][1]}"/>')
            parts.append(text(LEFT + width + 4, y + 9, label, 'font-size="10"'))
    return "\n".join([*parts, "</svg>\n"])

"""What the two charts show: the README's ratios, and each prefetch as a share of the best fixed one. plot.py draws them."""

import json
import math
import shutil
import statistics
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from . import headlines, prefetch
from .comparisons import Comparison
from .process import BenchError
from .rounds import Results, median, number, spread

SERIES = {"proton": "Proton C++, default", "default": "Sluice, default", "adaptive": "Sluice, adaptive"}


def python_with_matplotlib() -> str:
    probe = "import importlib.util, sys; sys.exit(not importlib.util.find_spec('matplotlib'))"
    for python in "/usr/bin/python3", sys.executable:
        if shutil.which(python) and subprocess.run([python, "-c", probe], check=False).returncode == 0:
            return python
    raise BenchError("the charts need matplotlib; install python3-matplotlib")


def draw(kind: str, title: str, rows: Mapping[str, object]) -> str:
    command = [python_with_matplotlib(), "-P", "-B", str(Path(__file__).with_name("plot.py"))]
    chart = json.dumps({"kind": kind, "title": title, "rows": rows})
    return subprocess.run(command, input=chart, stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout


def speed_bar(line: Comparison) -> dict[str, float | str]:
    speeds = line.speeds()
    speed, (low, high) = statistics.median(speeds), spread(speeds)
    return {"speed": speed, "low": low, "high": high, "label": number(speed), "verdict": line.verdict().strip("*")}


def headlines_svg(table: Mapping[str, headlines.Row]) -> str:
    """`table` is by label. A line without a ratio has no bar, and a logarithmic axis has no place for 0."""
    lines = {f"{label} ({library})": line for label, row in table.items() for library, line in row.items()}
    drawn = {label: line for label, line in lines.items() if line.is_conclusive() and all(line.ratios())}
    rows = {label.replace("`", ""): speed_bar(line) for label, line in drawn.items()}
    return draw("speeds", "Sluice's speed, with Proton = 1", rows)


def prefetch_svg(results: Results) -> str:
    rows = {}
    for _, case, rounds in prefetch.cases_of(results, "backlog"):
        best = median(prefetch.best_fixed(rounds)[1], "rate") or math.nan
        rows[f"Backlog of {case} round trip"] = {label: median(rounds[name], "rate") / best for name, label in SERIES.items()}
    for _, case, rounds in prefetch.cases_of(results, "workers"):
        rows[case] = {label: median(rounds["1"], "time") / median(rounds[name], "time") for name, label in SERIES.items()}
    return draw("shares", "Speed as a share of the best fixed prefetch for each case", rows)

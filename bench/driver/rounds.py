"""Interleaved rounds, their statistics, and Markdown tables of them."""

import math
import statistics
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from .process import BenchError, Sample

ROOT = Path(__file__).resolve().parents[2]
MEASUREMENT_ERRORS = (BenchError, OSError, ValueError)
RATE_KEYS = {"rate", "whole_rate", "streamed_mib"}
"""For all other keys of a sample, lower is better."""

Rounds = dict[str, list[Sample]]
"""By contender, one sample for each round. A contender that failed has none."""
Results = dict[str, Rounds]
"""By case."""


@dataclass(frozen=True)
class Release:
    """An earlier release that competes."""

    build: Path
    version: str


@dataclass
class Context:
    """The settings of one invocation, and its failures so far."""

    build: Path
    sluice: Path
    baseline: Path | None = None
    rounds: int = 5
    seconds: float = 0.5
    smoke: bool = False
    only: Sequence[str] = ()
    earlier: Release | None = None
    failures: list[str] = field(default_factory=list)

    def program(self, name: str) -> Path:
        return self.build / "bench" / name

    def selects(self, case: str) -> bool:
        """A text that ends in $ has to be the whole name."""
        return not self.only or any(case == text[:-1] if text.endswith("$") else text in case for text in self.only)

    def fail(self, what: str, why: object) -> None:
        self.failures.append(what)
        print(f"bench: {what}: {why}", file=sys.stderr)


def interleave(context: Context, case: str, runs: Mapping[str, Callable[[], Sample]]) -> Rounds:
    """Runs each contender once a round, reversing the order every round so that drift cancels."""
    rounds: Rounds = {name: [] for name in runs}
    order = list(runs)
    for _ in range(context.rounds):
        for name in order.copy():
            try:
                rounds[name].append(runs[name]())
            except MEASUREMENT_ERRORS as error:
                context.fail(f"{case}: {name}", error)
                rounds[name].clear()
                order.remove(name)
        order.reverse()
    return rounds


def median(samples: Sequence[Sample], key: str) -> float:
    return statistics.median(sample[key] for sample in samples) if samples else math.nan


def ratios(ours: Sequence[Sample], theirs: Sequence[Sample], key: str) -> list[float]:
    """One ratio for each round."""
    return [a[key] / b[key] for a, b in zip(ours, theirs, strict=False) if b[key]] or [math.nan]


def spread(values: Sequence[float]) -> tuple[float, float]:
    """The range without the lowest and highest fifth, so that one stalled run does not set it."""
    ordered, dropped = sorted(values), len(values) // 5
    return ordered[dropped], ordered[-1 - dropped]


def too_noisy(each: Sequence[float]) -> bool:
    """Whether these ratios show neither a winner nor an order of magnitude."""
    low, high = spread(each)
    return low <= 1 <= high and high > 10 * low


def best(rounds: Rounds, names: Iterable[str], key: str) -> list[Sample]:
    """The samples with the highest rate or the lowest time. Empty if any candidate failed, since
    a comparison with the others could flatter Sluice."""
    candidates = [rounds[name] for name in names]
    if not candidates or not all(candidates):
        return []
    return max(candidates, key=lambda samples: median(samples, key) * (1 if key in RATE_KEYS else -1))


def number(value: float) -> str:
    """Three significant digits; two below 1."""
    if math.isnan(value):
        return "failed"
    value = float(f"{value:.{3 if abs(value) >= 1 else 2}g}")
    magnitude = math.floor(math.log10(abs(value))) if value else 0
    return f"{value:,.{max(0, (2 if magnitude >= 0 else 1) - magnitude)}f}"


def medians(samples: Sequence[Sample], *keys: str) -> list[str]:
    return [number(median(samples, key)) for key in keys]


def ratio_cell(ours: Sequence[Sample], theirs: Sequence[Sample], key: str = "rate") -> str:
    if ours and ours is theirs:
        return "1"
    each = ratios(ours, theirs, key)
    if too_noisy(each):
        return "too noisy"
    low, high = map(number, spread(each))
    return number(statistics.median(each)) + (f" ({low}–{high})" if len(each) > 1 else "")


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A first cell that repeats the one above is left empty."""
    lines = ["| " + " | ".join(head) + " |", "|" + "---|" * len(head)]
    previous = None
    for first, *rest in rows:
        lines.append("| " + " | ".join(["" if first == previous else first, *rest]) + " |")
        previous = first
    return "\n".join(lines)

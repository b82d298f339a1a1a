"""One of Sluice's contenders beside its opponent, the control and an earlier release."""

import math
import statistics
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .process import Sample
from .rounds import RATE_KEYS, Rounds, best, medians, ratio_cell, ratios, spread, table, too_noisy

CONTROL = "Control"
"""The name under which a case's first contender runs a second time."""
LIBRARIES = "Proton-C", "Proton C++"
"""How the names of the opponents begin."""
UNITS = {"rate": "/s", "whole_rate": "/s", "p50_us": " µs", "p99_us": " µs", "streamed_mib": " MiB/s"}


def is_ours(name: str) -> bool:
    return name.startswith("Sluice")


def earlier_name(name: str, version: str) -> str:
    return f"Version {version}: {name}"


def without_earlier(rounds: Rounds) -> Rounds:
    return {name: samples for name, samples in rounds.items() if not name.startswith("Version ")}


@dataclass(frozen=True)
class Comparison:
    case: str
    rounds: Rounds
    name: str
    key: str = "rate"
    against: str = "Proton"
    """The opponent is the best contender whose name starts with this."""

    @property
    def ours(self) -> list[Sample]:
        return self.rounds[self.name]

    @property
    def theirs(self) -> list[Sample]:
        return best(self.rounds, [name for name in self.rounds if name.startswith(self.against)], self.key)

    def opponent(self) -> str:
        return next((name for name, samples in self.rounds.items() if samples is self.theirs), "no opponent")

    def first(self) -> str:
        return next(filter(is_ours, self.rounds))

    def ratios(self) -> list[float]:
        return ratios(self.ours, self.theirs, self.key)

    def is_rate(self) -> bool:
        return self.key in RATE_KEYS

    def is_conclusive(self) -> bool:
        return not math.isnan(self.ratios()[0]) and not too_noisy(self.ratios())

    def advantage(self) -> float:
        """Orders rates among themselves, and latencies among themselves."""
        return statistics.median(self.ratios()) * (1 if self.is_rate() else -1)

    def speeds(self) -> list[float]:
        """The ratios, inverted for a latency, so that more is always better."""
        return [ratio if self.is_rate() else 1 / ratio for ratio in self.ratios()]

    def noise(self) -> float:
        """The largest factor within the control's range."""
        if CONTROL not in self.rounds:
            return 1
        low, high = spread(ratios(self.rounds[self.first()], self.rounds[CONTROL], self.key))
        return max(high, 1 / low) if low > 0 else math.inf

    def verdict(self) -> str:
        low, high = spread(self.ratios())
        middle = statistics.median(self.ratios())
        if not (low > 1 and middle > self.noise()) and not (high < 1 and middle < 1 / self.noise()):
            return "no clear winner"
        return "faster" if (low > 1) == self.is_rate() else "**slower**"

    def earlier(self) -> tuple[str, list[Sample]] | None:
        """The version and the samples of this contender in an earlier release."""
        for name, samples in self.rounds.items():
            version = name.removeprefix("Version ").partition(":")[0]
            if name == earlier_name(self.name, version):
                return version, samples
        return None

    def work(self) -> str:
        """The case, with the contender unless it is the case's first."""
        who = "" if self.name == self.first() else f", {self.name.removeprefix('Sluice ').removeprefix('client, ')}"
        return self.case + who + ("" if self.is_rate() else f", {self.key.removesuffix('_us')}")

    def figures(self) -> list[str]:
        """Ours and the opponent's, with their unit."""
        return [medians(side, self.key)[0] + (UNITS[self.key] if side else "") for side in (self.ours, self.theirs)]

    def cells(self) -> list[str]:
        """Our figure, the opponent's, and the ratio with its verdict."""
        ours, theirs = self.figures()
        ratio = ratio_cell(self.ours, self.theirs, self.key)
        return [ours, f"{theirs} ({self.opponent()})", f"{ratio}, {self.verdict()}" if self.is_conclusive() else ratio]


def comparisons(case: str, rounds: Rounds, keys: Sequence[str] = ("rate",), against: str = "Proton") -> Iterator[Comparison]:
    return (Comparison(case, rounds, name, key, against) for name in filter(is_ours, rounds) for key in keys)


def render(lines: Sequence[Comparison]) -> str:
    versions = [earlier[0] for line in lines if (earlier := line.earlier())][:1]
    rows = []
    for line in lines:
        has_control = line.name == line.first() and CONTROL in line.rounds
        control = ratio_cell(line.ours, line.rounds[CONTROL], line.key) if has_control else ""
        earlier = line.earlier()
        change = [ratio_cell(line.ours, earlier[1], line.key) if earlier else "" for _ in versions]
        rows.append([line.work(), *line.cells(), control, *change])
    return table(["Work", "Sluice", "Best opponent", "Ratio", "Control", *(f"Against {v}" for v in versions)], rows)

"""The README's table: Broker-J, a few other cases, and the rate and the latency in which Sluice does worst."""

import math
import statistics
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from . import broker_j, brokers, cases, tcp
from .peers import CLIENT, ENGINE
from .process import Sample
from .rounds import RATE_KEYS, Results, Rounds, best, medians, ratio_cell, ratios, spread, table, too_noisy

MAIN_CASES = {
    (cases.SMALL.name, ENGINE.name, "rate"),
    (cases.DEFAULT_OPTIONS.name, CLIENT.name, "rate"),
    (cases.PROPERTIES.name, CLIENT.name, "rate"),
}
MAIN_THROUGH_BROKER_J = broker_j.NOT_DURABLE, broker_j.DURABLE, broker_j.QUICK_JOBS, broker_j.ONE_SESSION
REMARK = "\n\nRatios near 1 change with the processor, so your machine can have another winner."
KEYS = {"rates": ["rate"], "api": ["rate"], "latency": ["p50_us", "p99_us", "streamed_mib"]}
WORDING = {
    "rate": ("{}", "/s"),
    "p50_us": ("p50 latency, {}", " µs"),
    "p99_us": ("p99 latency, {}", " µs"),
    "streamed_mib": ("{}, their rate", " MiB/s"),
}


@dataclass(frozen=True)
class Headline:
    who: str
    case: str
    ours: list[Sample]
    opponent: str
    theirs: list[Sample]
    key: str = "rate"
    is_main: bool = True

    def ratios(self) -> list[float]:
        return ratios(self.ours, self.theirs, self.key)

    def is_rate(self) -> bool:
        return self.key in RATE_KEYS

    def is_conclusive(self) -> bool:
        return not math.isnan(self.ratios()[0]) and not too_noisy(self.ratios())

    def advantage(self) -> float:
        """Orders rates among themselves, and latencies among themselves."""
        return statistics.median(self.ratios()) * (1 if self.is_rate() else -1)

    def verdict(self) -> str:
        low, high = spread(self.ratios())
        if not low > 1 and not high < 1:
            return "no clear winner"
        return "faster" if (low > 1) == self.is_rate() else "**slower**"

    def row(self, *, worst: bool = False) -> list[str]:
        what, unit = WORDING[self.key]
        note = f" (the worst {'rate' if self.is_rate() else 'latency'})" if worst else ""
        return [
            f"{self.who}: {what.format(self.case[0].lower() + self.case[1:])}{note}",
            medians(self.ours, self.key)[0] + unit,
            f"{medians(self.theirs, self.key)[0]}{unit} ({self.opponent})",
            f"{ratio_cell(self.ours, self.theirs, self.key)}, {self.verdict()}",
        ]


def library_of(rounds: Rounds, samples: list[Sample]) -> str:
    return next((name.split(",")[0] for name in rounds if rounds[name] is samples), "")


def broker_j_cases(results: Results) -> Iterator[Headline]:
    for case, ours, opponent, theirs in broker_j.comparisons(results):
        is_main = case in MAIN_THROUGH_BROKER_J and opponent == next(iter(case.opponents))
        yield Headline("Broker-J", case.name, ours, opponent, theirs, is_main=is_main)


def tcp_cases(results: Results, key: str) -> Iterator[Headline]:
    """Every comparison with Proton. A bare socket is a floor, not an opponent."""
    for case, rounds in results.items():
        theirs = tcp.opponent(case, rounds, key)
        for name, ours in rounds.items():
            if name.startswith("Sluice") and tcp.against(case).startswith("Proton"):
                who = name.removeprefix("Sluice ").replace(", callbacks", "").removesuffix(", poll loop")
                is_main = (case, name, key) in MAIN_CASES
                yield Headline(who[0].upper() + who[1:], case, ours, library_of(rounds, theirs), theirs, key, is_main)


def markdown(results: Mapping[str, Results]) -> str:
    candidates = list(broker_j_cases(results.get("broker-j", {})))
    candidates += [line for part, keys in KEYS.items() for key in keys for line in tcp_cases(results[part], key)]
    ranked = sorted(filter(Headline.is_conclusive, candidates), key=Headline.advantage)
    worst = [next((line for line in ranked if line.is_rate() == rate), None) for rate in (True, False)]
    rows = [line.row(worst=line in worst) for line in candidates if line.is_main or line in worst]
    if "brokers" in results:
        rounds = results["brokers"][CLIENT.name]
        theirs = best(rounds, brokers.OTHERS, "rate")
        node = Headline("Node", "100 B through a queue", rounds[brokers.NODE], library_of(rounds, theirs), theirs)
        rows.append(node.row())
    return table(["Work", "Sluice", "Compared with", "Ratio (range)"], rows) + REMARK

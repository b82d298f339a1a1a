"""The README's table: a few main cases, and the case in which Sluice's rate loses most clearly."""

import statistics
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from . import brokers, cases, tcp
from .peers import CLIENT, COROUTINE, ENGINE
from .process import Sample
from .rounds import Results, Rounds, best, median, number, ratio_cell, ratios, table

MAIN_CASES = {
    (cases.SMALL.name, ENGINE.name),
    (cases.SMALL.name, CLIENT.name),
    (cases.MANY_CONNECTIONS.name, CLIENT.name),
    (cases.API[1].name, COROUTINE.name),
    (cases.FIXED_RATE.name, CLIENT.name),
}


@dataclass(frozen=True)
class Headline:
    case: str
    name: str
    rounds: Rounds
    theirs: list[Sample]
    key: str

    def ratios(self) -> list[float]:
        return ratios(self.rounds[self.name], self.theirs, self.key)

    def verdict(self) -> str:
        above, below = min(self.ratios()) > 1, max(self.ratios()) < 1
        if not above and not below:
            return "no clear winner"
        return "faster" if above == (self.key == "rate") else "**slower**"

    def row(self) -> list[str]:
        ours = self.rounds[self.name]
        who = self.name.removeprefix("Sluice ").removesuffix(", callbacks").removesuffix(", poll loop").capitalize()
        what, unit = ("", "/s") if self.key == "rate" else ("p50 latency, ", " µs")
        opponent = next((name.split(",")[0] for name, samples in self.rounds.items() if samples is self.theirs), "")
        return [
            f"{who}: {what}{self.case}",
            number(median(ours, self.key)) + unit,
            f"{number(median(self.theirs, self.key))}{unit} ({opponent})",
            f"{ratio_cell(ours, self.theirs, self.key)}, {self.verdict()}",
        ]


def tcp_cases(results: Mapping[str, Results]) -> Iterator[Headline]:
    for part, key in ("rates", "rate"), ("api", "rate"), ("latency", "p50_us"):
        for case, rounds in results[part].items():
            for name in rounds:
                if name.startswith("Sluice"):
                    yield Headline(case, name, rounds, tcp.opponent(case, rounds, key), key)


def markdown(results: Mapping[str, Results]) -> str:
    candidates = list(tcp_cases(results))
    losses = [line for line in candidates if line.key == "rate" and max(line.ratios()) < 1]
    clearest = min(losses, key=lambda line: statistics.median(line.ratios()), default=None)
    lines = [line for line in candidates if (line.case, line.name) in MAIN_CASES or line is clearest]
    if "brokers" in results:
        rounds = results["brokers"][CLIENT.name]
        lines.append(Headline("100 B through a queue", brokers.NODE, rounds, best(rounds, brokers.OTHERS, "rate"), "rate"))
    return table(["Work", "Sluice", "Compared with", "Ratio (range)"], [line.row() for line in lines])

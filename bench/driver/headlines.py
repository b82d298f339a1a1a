"""The README's rows: a few main cases against Proton-C, and the rate and the latency in which Sluice does worst."""

from collections.abc import Mapping

from . import broker_j, cases, tcp
from .comparisons import Comparison
from .peers import ENGINE, READ_LOOP
from .rounds import Results, table

PARTS = "broker-j", "rates", "api", "latency"
MAIN_ROWS = {
    f"{cases.DEFAULT_OPTIONS.name}, {ENGINE.name.removeprefix('Sluice ')}": "Engine alone: 64 B messages",
    cases.DEFAULT_OPTIONS.name: "64 B messages",
    cases.SMALL_OBJECTS.name: "64 B messages, encoded and decoded",
    cases.LARGE.name: "64 KiB messages, 16 in flight",
    broker_j.NOT_DURABLE.name: "Broker-J: sending and receiving",
    broker_j.DURABLE.name: "Broker-J: durable messages",
    broker_j.QUICK_JOBS.name: "Broker-J with a slow disk: `consume()`, jobs of 0.1 ms",
    cases.STREAM_READER.name: "Reading 100 MiB bodies in parts",
    f"{cases.BESIDE_BODIES.name}, p99": "Delay of a small message beside 100 MiB bodies, p99",
}
"""The README's label for a row, by the row's name on the benchmark pages."""
OTHER_LABELS = {
    broker_j.AFTER_LIGHT_TRAFFIC.name: "Broker-J with a slow disk: `consume()`, a backlog after light traffic",
    broker_j.FROM_THE_START: "Broker-J with a slow disk: `consume()`, with its start-up",
    f"{cases.STREAM_READER.name}, {READ_LOOP.name.removeprefix('Sluice client, ')}": "Blocking reads of 100 MiB bodies beside busy handlers",
    cases.STREAMED.name: "Streaming 100 MiB bodies",
    cases.BESIDE_BODIES.name: "Streaming 100 MiB bodies beside small messages",
    f"{cases.BESIDE_BODIES.name}, p50": "Delay of a small message beside 100 MiB bodies, p50",
    **{f"{cases.SLOW_LINE.name}, {p}": f"Delay of a small message beside bodies at 100 Mbit/s, {p}" for p in ("p50", "p99")},
}
"""For rows that appear only if they are the worst. A row that is not listed keeps its name."""


def is_against_cpp(line: Comparison) -> bool:
    return any(name.startswith("Proton C++") for name in (line.against, line.opponent()))


def select(results: Mapping[str, Results]) -> dict[str, Comparison]:
    """The rows by their labels: first the rates, then the latencies."""
    peer_to_peer = (line for part in PARTS[1:] for line in tcp.compared(results[part]) if not is_against_cpp(line))
    lines = {line.work(): line for line in peer_to_peer}
    labels = {}
    for line in broker_j.compared(results["broker-j"]):
        lines[line.work()] = line
        labels[line.work()] = f"Broker-J: {line.work()}"
    labels |= OTHER_LABELS | MAIN_ROWS

    ranked = sorted((work for work, line in lines.items() if line.is_conclusive()), key=lambda work: lines[work].advantage())
    rows: dict[str, Comparison] = {}
    for is_rate in True, False:
        worst = [work for work in ranked if lines[work].is_rate() == is_rate][:1]
        main = [work for work in MAIN_ROWS if work in lines and lines[work].is_rate() == is_rate]
        rows |= {labels.get(work, work): lines[work] for work in main + worst}
    return rows


def row(label: str, line: Comparison) -> list[str]:
    """Through Broker-J, Proton C++ takes Proton-C's place if it was faster in the tuning runs."""
    ours, theirs = line.figures()
    verdict = line.verdict() if line.is_conclusive() else "not comparable"
    return [label, ours, theirs + (" (Proton C++)" if is_against_cpp(line) else ""), verdict]


def markdown(lines: Mapping[str, Comparison]) -> str:
    return table(["Work", "Sluice", "Proton-C", "Sluice's result"], [row(label, line) for label, line in lines.items()])

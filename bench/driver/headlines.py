"""The README's rows: a few main cases against both Protons, and the rate and the latency in which Sluice does worst."""

import statistics
from collections.abc import Iterator, Mapping
from dataclasses import replace

from . import broker_j, cases, comparisons, micro, tcp
from .comparisons import LIBRARIES, Comparison
from .peers import PIPELINE, READ_LOOP
from .rounds import Results, number, table

Row = dict[str, Comparison]
"""By the opponent's library, for those that were measured."""
COLUMNS = LIBRARIES[::-1]
TCP_PARTS = "rates", "api", "proton-cpp", "latency"
PARTS = "engine", "broker-j", *TCP_PARTS
IN_MEMORY = "Engine in memory, 64 B"
MAIN_ROWS = {
    IN_MEMORY: IN_MEMORY,
    cases.SMALL_OBJECTS.name: "64 B, prefetch 100",
    cases.DEEP_PREFETCH.name: "64 B, prefetch 1,000",
    cases.PROPERTIES.name: "64 B with ten properties",
    cases.MANY_OBJECTS.name: "64 B on 256 connections",
    f"{cases.LARGE_OBJECTS.name}, {PIPELINE.name.removeprefix('Sluice client, ')}": "64 KiB in a pipeline",
    broker_j.NOT_DURABLE.name: "Broker-J: sending and receiving",
    broker_j.DURABLE.name: "Broker-J: durable messages",
    broker_j.QUICK_JOBS.name: "Broker-J with a slow disk: `consume()`, jobs of 0.1 ms",
    f"{cases.BESIDE_BODIES.name}, p99": "Delay of a small message beside 100 MiB bodies, p99",
}
"""The README's label for a row, by the row's name on the benchmark pages."""
OTHER_LABELS = {
    broker_j.AFTER_LIGHT_TRAFFIC.name: "Broker-J with a slow disk: `consume()`, a backlog after light traffic",
    broker_j.FROM_THE_START: "Broker-J with a slow disk: `consume()`, with its start-up",
    cases.STREAM_READER.name: "Reading 100 MiB bodies in parts",
    f"{cases.STREAM_READER.name}, {READ_LOOP.name.removeprefix('Sluice client, ')}": "Blocking reads of 100 MiB bodies beside busy handlers",
    cases.STREAMED.name: "Streaming 100 MiB bodies",
    cases.BESIDE_BODIES.name: "Streaming 100 MiB bodies beside small messages",
    f"{cases.BESIDE_BODIES.name}, p50": "Delay of a small message beside 100 MiB bodies, p50",
    **{f"{cases.SLOW_LINE.name}, {p}": f"Delay of a small message beside bodies at 100 Mbit/s, {p}" for p in ("p50", "p99")},
}
"""For rows that appear only if they are the worst. A row that is not listed keeps its name."""


def against_each_library(line: Comparison) -> Row:
    return {
        library: replace(line, against=library) for library in COLUMNS if any(name.startswith(library) for name in line.rounds)
    }


def labelled(results: Mapping[str, Results]) -> Iterator[tuple[str, Comparison]]:
    labels = OTHER_LABELS | MAIN_ROWS
    if in_memory := results["engine"].get(micro.ENGINE_CASES["settled/64"]):
        yield from ((IN_MEMORY, line) for line in comparisons.comparisons(IN_MEMORY, in_memory))
    for part in TCP_PARTS:
        yield from ((labels.get(line.work(), line.work()), line) for line in tcp.compared(results[part]))
    for line in broker_j.compared(results["broker-j"]):
        yield labels.get(line.work(), f"Broker-J: {line.work()}"), line


def select(results: Mapping[str, Results]) -> dict[str, Row]:
    """The rows by their labels: first the rates, then the latencies."""
    measured = {label: against_each_library(line) for label, line in labelled(results)}
    rows: dict[str, Row] = {}
    for is_rate in True, False:
        lines = [(label, line) for label, row in measured.items() for line in row.values() if line.is_rate() == is_rate]
        main = [label for label in MAIN_ROWS.values() if label in dict(lines)]
        ranked = sorted((each for each in lines if each[1].is_conclusive()), key=lambda each: each[1].advantage())
        rows |= {label: measured[label] for label in main + [label for label, _ in ranked[:1]]}
    return rows


def opponent_cells(line: Comparison | None) -> list[str]:
    if not line:
        return ["", ""]
    result = f"{number(statistics.median(line.speeds()))}, {line.verdict()}" if line.is_conclusive() else "not comparable"
    return [line.figures()[1], result]


def cells(row: Row) -> list[str]:
    ours = next(iter(row.values())).figures()[0]
    return [ours, *(cell for library in COLUMNS for cell in opponent_cells(row.get(library)))]


def markdown(rows: Mapping[str, Row]) -> str:
    head = ["Work", "Sluice", *(cell for library in COLUMNS for cell in (library, "Sluice's speed"))]
    return table(head, [[label, *cells(row)] for label, row in rows.items()])

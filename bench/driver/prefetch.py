"""Adaptive prefetch and credit against fixed ones, through a relay that adds a round trip."""

import math
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

from . import servers
from .cases import KIB
from .process import Process, Sample
from .rounds import MEASUREMENT_ERRORS, Context, Results, Rounds, best, interleave, median, medians, ratio_cell, table

NODE = "Node"
ROUND_TRIPS = 1, 10, 50
SIZES = {"100 B": 100, "64 KiB": 64 * KIB}
FIXED = {"100 B": (2000, 20_000, 60_000), "64 KiB": (300, 1000, 3000)}
BACKLOGS = {
    NODE: {"100 B": 1_000_000, "64 KiB": 12_000},
    "Broker-J": {"100 B": 60_000, "64 KiB": 2000},
    "Artemis": {"100 B": 200_000, "64 KiB": 2000},
    "RabbitMQ 4": {"100 B": 100_000, "64 KiB": 4000},
}
SCRIPTS = {"Broker-J": "broker-j", "Artemis": "artemis", "RabbitMQ 4": "rabbitmq4"}
WORKERS = {"One worker of four is five times slower": 0, "Three workers join 0.3 s late": 300}
CHANGING = {
    "200 jobs of 50 ms; three consumers join late": {"count": 200, "late_ms": 300},
    "200 jobs of 50 ms behind 100 quick messages": {"count": 200, "quick": 100},
    "The same behind 1,000": {"count": 200, "quick": 1000},
    "The same after 3,000 and an idle second": {"count": 200, "quick": 3000, "idle_ms": 1000},
    "`concurrency` 32, jobs of 50 ms; three join late": {"count": 4000, "concurrency": 32, "late_ms": 1000},
    "One job in 100 takes 400 ms, the others no time": {"count": 2000, "every": 100, "job_ms": 400},
    "One in 10 takes 100 ms, the others 2 ms": {"count": 800, "every": 10, "job_ms": 100, "short_ms": 2},
    "One in 1,000 takes 2 s, the others 4 ms": {"count": 2000, "every": 1000, "job_ms": 2000, "short_ms": 4},
    "One consumer, 50 ms away; 200 jobs of 1 ms after an idle second": {
        "count": 200,
        "consumers": 1,
        "job_ms": 1,
        "quick": 100,
        "idle_ms": 1000,
        "round_trip_ms": 50,
    },
}
HANDLERS = {
    "default": "`on_message`",
    "adaptive": "`on_message`, adaptive",
    "consumer": "`consume()`",
    "coroutine": "`consume()`, coroutine",
}
AMPLE_CREDIT = "--credit", "65536", "--incoming-window", "131072"


def run(context: Context, work: str, **options: object) -> Sample:
    words = [word for name, value in options.items() for word in (f"--{name.replace('_', '-')}", str(value))]
    with Process([context.program("prefetch_bench"), work, *words], 180) as process:
        sample = process.sample()
        process.output()
        return sample


def new_queue() -> str:
    return f"test.{uuid.uuid4().hex}"  # Only such addresses are queues on Artemis.


class Backlog:
    """A queue that is topped up before each run."""

    def __init__(self, context: Context, port: int, size: int, count: int) -> None:
        self._run = partial(run, context, port=port, queue=new_queue(), size=size)
        self._count = count // 100 if context.smoke else count
        self._limit_ms = 20 if context.smoke else 2000
        self._length = 0

    def _take(self, work: str, **options: object) -> Sample:
        add = max(0, self._count + self._count // 50 - self._length)
        sample = self._run(work, add=add, **options)
        self._length += add - int(sample["taken"])
        return sample

    def empty(self, round_trip: int, prefetch: str) -> Sample:
        return self._take(
            "backlog", count=self._count, round_trip_ms=round_trip, prefetch=prefetch, limit_ms=self._limit_ms
        )

    def slow_down(self, round_trip: int) -> Sample:
        return self._take("slowdown", count=self._count // 2, round_trip_ms=round_trip)


def backlogs(context: Context, broker: str, port: int) -> Results:
    results = {}
    for size, count in BACKLOGS[broker].items():
        queue = Backlog(context, port, SIZES[size], count)
        if broker != NODE:
            queue.empty(0, "adaptive")  # warm-up
        for round_trip in ROUND_TRIPS:
            case = f"backlog/{broker}/{size}, {round_trip} ms"
            prefetches = "proton", "default", *map(str, FIXED[size]), "adaptive"
            results[case] = interleave(context, case, {p: partial(queue.empty, round_trip, p) for p in prefetches})
    return results


def workers(context: Context, broker: str, port: int) -> Results:
    """The workers mostly sleep, so the contenders run at the same time, each on its own queue."""
    jobs = 8 if context.smoke else 200
    one = partial(run, context, "workers", port=port, add=jobs, count=jobs)
    with ThreadPoolExecutor(8) as pool:
        runs = {
            (name, prefetch): pool.submit(one, queue=new_queue(), late_ms=late, prefetch=prefetch)
            for name, late in WORKERS.items()
            for prefetch in ("proton", "default", "1", "adaptive")
        }
    results: Results = {}
    for (name, prefetch), future in runs.items():
        results.setdefault(f"workers/{broker}/{name}", {})[prefetch] = [future.result()]
    return results


def changing(context: Context, port: int) -> Results:
    """The contenders of a case run at the same time, as in workers()."""
    results: Results = {}
    for name, load in CHANGING.items():
        options = {"round_trip_ms": 10, "job_ms": 50} | load
        if context.smoke:
            options = {key: min(value, 4) for key, value in options.items()}
        one = partial(run, context, "changing", port=port, **options)
        with ThreadPoolExecutor() as pool:
            runs = {p: pool.submit(one, queue=new_queue(), prefetch=p) for p in ("10", "100", "adaptive")}
        results[f"changing/{NODE}/{name}"] = {prefetch: [future.result()] for prefetch, future in runs.items()}
    return results


def fill(context: Context, round_trip: int, window: int, *node_options: str) -> Sample:
    with servers.node(context.sluice, *node_options) as node:
        count = 1000 if context.smoke else 2_000_000
        return run(context, "fill", port=node.port, queue="q", count=count, round_trip_ms=round_trip, window=window)


def measure(context: Context) -> Results:
    context = replace(context, rounds=min(context.rounds, 3))
    with servers.node(context.sluice) as node:
        results = backlogs(context, NODE, node.port) | workers(context, NODE, node.port)
        results |= changing(context, node.port)
        queue = Backlog(context, node.port, 100, BACKLOGS[NODE]["100 B"])
        handlers = {prefetch: partial(queue.empty, 0, prefetch) for prefetch in HANDLERS}
        results["consumer"] = interleave(replace(context, rounds=3 * context.rounds), "consumer", handlers)
        slowed = {f"{round_trip} ms": partial(queue.slow_down, round_trip) for round_trip in ROUND_TRIPS}
        results["slowdown"] = interleave(context, "slowdown", slowed)
    for round_trip in ROUND_TRIPS[1:]:
        case = f"fill/{NODE}/{round_trip} ms"
        credit = {
            "500": partial(fill, context, round_trip, 0, "--credit", "500"),
            "ample": partial(fill, context, round_trip, 100_000, *AMPLE_CREDIT),
            "adaptive": partial(fill, context, round_trip, 0),
        }
        results[case] = interleave(context, case, credit)
    return results


def measure_brokers(context: Context) -> Results:
    context = replace(context, rounds=1)
    results: Results = {}
    for broker, script in SCRIPTS.items():
        try:
            with servers.broker(script) as server:
                results |= workers(context, broker, server.port) | backlogs(context, broker, server.port)
        except MEASUREMENT_ERRORS as error:
            context.fail(broker, error)
    return results


def cases_of(results: Results, work: str) -> list[tuple[str, str, Rounds]]:
    """Broker, case and rounds."""
    split = ((name.split("/"), rounds) for name, rounds in results.items() if name.startswith(f"{work}/"))
    return [(broker, case, rounds) for (_, broker, case), rounds in split]


def best_fixed(rounds: Rounds) -> tuple[str, list[Sample]]:
    samples = best(rounds, [name for name in rounds if name.isdigit() or name == "default"], "rate")
    name = next((name for name in rounds if rounds[name] is samples), "")
    return f"{int(name):,}" if name.isdigit() else name, samples


def render_backlogs(results: Results) -> str:
    rows = []
    for broker, case, rounds in cases_of(results, "backlog"):
        name, fixed = best_fixed(rounds)
        rows.append(
            [
                broker,
                case,
                *medians(rounds["proton"], "rate"),
                *medians(rounds["default"], "rate"),
                f"{medians(fixed, 'rate')[0]} ({name})",
                *medians(rounds["adaptive"], "rate"),
                *(ratio_cell(rounds["adaptive"], fixed, key) for key in ("rate", "late_rate")),
            ]
        )
    head = (
        "Backlog, messages/s",
        "Proton C++",
        "Default",
        "Best fixed",
        "Adaptive",
        "Adaptive / best",
        "In the second half",
    )
    return table(["Broker", *head], rows)


def render_workers(results: Results) -> str:
    rows = [
        [broker, case, *(medians(samples, "time")[0] for samples in rounds.values())]
        for broker, case, rounds in cases_of(results, "workers")
    ]
    return table(["Broker", "200 jobs of 50 ms, time / ideal", "Proton C++", "Default", "Fixed 1", "Adaptive"], rows)


def render_brokers(results: Results) -> str:
    """These are single runs, so only each broker's worst and best backlog is shown."""

    def share(case: str) -> float:
        return median(results[case]["adaptive"], "rate") / (median(best_fixed(results[case])[1], "rate") or math.nan)

    shown: Results = {}
    for broker in SCRIPTS:
        ranked = sorted((case for case in results if case.startswith(f"backlog/{broker}/")), key=share)
        shown |= {case: results[case] for case in ranked[:1] + ranked[-1:]}
    return f"{render_backlogs(shown)}\n\n{render_workers(results)}"


def render(results: Results) -> str:
    fills = [
        [
            case,
            *(medians(samples, "rate")[0] for samples in rounds.values()),
            ratio_cell(rounds["adaptive"], rounds["ample"]),
        ]
        for _, case, rounds in cases_of(results, "fill")
    ]
    handlers = results["consumer"]
    consumers = [
        [
            HANDLERS[name],
            *medians(samples, "rate"),
            ratio_cell(samples, handlers["default"]),
            ratio_cell(samples, handlers["adaptive"]),
        ]
        for name, samples in handlers.items()
    ]
    trips_by_held: dict[str, list[str]] = {}
    for case, samples in results["slowdown"].items():
        trips_by_held.setdefault(medians(samples, "held")[0], []).append(case)
    held = [[", ".join(trips), count] for count, trips in trips_by_held.items()]
    loads = [
        [case, *(medians(samples, "time")[0] for samples in rounds.values())]
        for _, case, rounds in cases_of(results, "changing")
    ]
    tables = (
        table(["`consume()` four times, 10 ms away, time / ideal", "Fixed 10", "Fixed 100", "Adaptive"], loads),
        table(["Filling the node, messages/s", "Credit 500", "Credit 65,536", "Adaptive", "Adaptive / 65,536"], fills),
        table(["Empty handler, no relay", "Messages/s", "Against default", "Against adaptive"], consumers),
        table(["Round trip", "Messages prefetched when an empty handler suddenly takes 50 ms"], held),
    )
    return "\n\n".join([render_backlogs(results), render_workers(results), *tables])

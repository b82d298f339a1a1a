"""The client beside Proton C++ and Proton-C, through a queue of Broker-J with its stock store."""

import contextlib
import json
import os
import signal
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from . import brokers, comparisons, servers
from .comparisons import CONTROL, LIBRARIES, Comparison
from .peers import BLOCKING, CLIENT, CONSUMER, PROTON_40, PROTON_40_EAGER, PROTON_CPP, Options, Peer, Timed, transfer
from .process import BenchError, Process, Sample
from .rounds import Context, Results, Rounds, interleave
from .tuning import tune

WARM_UP_SECONDS = 12


def result_of(process: Process) -> Sample:
    while (line := process.line()).startswith("port"):
        pass
    return dict(json.loads(line))


@dataclass(frozen=True)
class Broker:
    """A broker that runs with bench/support/slow_sync.cpp."""

    context: Context
    server: servers.Server
    delay_file: Path

    def new_queue(self) -> Options:
        return {**brokers.WORK, "message": True, "through": self.server.url(f"test.{uuid.uuid4().hex}")}

    @contextlib.contextmanager
    def slow_syncs(self, delay_us: int) -> Iterator[None]:
        self.delay_file.write_text(str(delay_us))
        try:
            yield
        finally:
            self.delay_file.unlink()

    def play(self, peer: Peer, role: str, options: Options, count: int) -> Sample:
        """Runs one process. `whole_rate` includes its start, its login and its warm-up."""
        started = time.monotonic()
        with Process(peer.command(self.context, role, {**options, "count": count}), 120) as process:
            sample = result_of(process)
        return {
            "rate": sample["messages"] / (sample["ended"] - sample["began"]),
            "whole_rate": count / (sample["ended"] - started),
        }


@contextlib.contextmanager
def running(context: Context, name: str, *environment: str) -> Iterator[Broker]:
    library = context.program("slow_sync.so")
    with tempfile.TemporaryDirectory() as folder:
        delay_file = Path(folder) / "delay"
        with servers.broker(name, f"LD_PRELOAD={library}", f"SLUICE_SYNC_DELAY_FILE={delay_file}", *environment) as server:
            if library.name not in Path(f"/proc/{server.pid}/maps").read_text():
                raise BenchError(f"{name} has not loaded {library}")
            yield Broker(context, server, delay_file)


def two_processes(broker: Broker, peer: Peer, count: int) -> Sample:
    return transfer(broker.context, peer, broker.new_queue(), count)


def one_session(broker: Broker, peer: Peer, count: int) -> Sample:
    """The whole run counts, because the sender gets far ahead during the receiver's warm-up."""
    sample = broker.play(peer, "both", {**broker.new_queue(), "in_flight": 100, "credit": 5}, count)
    return {"rate": sample["whole_rate"]}


def receive_loop(broker: Broker, peer: Peer, count: int) -> Sample:
    queue = broker.new_queue()
    broker.play(CLIENT, "send", queue, count)
    return broker.play(peer, "receive", {**queue, "credit": 100}, count)


def durable_backlog(job_us: int, broker: Broker, peer: Peer, count: int) -> Sample:
    queue = broker.new_queue()
    broker.play(CLIENT, "send", {**queue, "durable": True}, count)
    with broker.slow_syncs(2000):
        return broker.play(peer, "receive", {**queue, "job_us": job_us}, count)


def backlog_after_light_traffic(broker: Broker, peer: Peer, count: int) -> Sample:
    """The receiver is suspended while the backlog is sent, so that all of it is there at once."""
    queue = {**broker.new_queue(), "durable": True}
    light = count // 5
    receive = peer.command(broker.context, "receive", {**queue, "job_us": 100, "count": light + count})
    with broker.slow_syncs(2000), Process(receive, 120) as receiver:
        broker.play(CLIENT, "send", {**queue, "in_flight": 1}, light)
        os.kill(receiver.pid, signal.SIGSTOP)
        broker.play(CLIENT, "send", queue, count)
        resumed = time.monotonic()
        os.kill(receiver.pid, signal.SIGCONT)
        return {"rate": count / (result_of(receiver)["ended"] - resumed)}


@dataclass(frozen=True)
class Case:
    """Each library is compared at the fastest of its settings."""

    name: str
    run: Callable[[Broker, Peer, int], Sample]
    ours: tuple[Peer, ...]
    opponents: tuple[Peer, ...]
    backlog: int = 0
    """The number of messages, if it is the same for all contenders."""


POLL_LOOPS = PROTON_40, PROTON_40_EAGER


def streaming(name: str, limits: tuple[int, ...], **options: int) -> Case:
    def settings(peer: Peer) -> tuple[Peer, ...]:
        return tuple(replace(peer.tuned(in_flight=n, **options), name=f"{peer.name}, {n:,} pending") for n in limits)

    return Case(name, two_processes, settings(CLIENT), settings(PROTON_40) + settings(PROTON_CPP))


def with_prefetch(peer: Peer, prefetch: int) -> Peer:
    return replace(peer.tuned(credit=prefetch), name=f"{peer.name}, prefetch {prefetch:,}")


NOT_DURABLE = streaming("Pipelined", (300, 3000))
DURABLE = streaming("Pipelined, durable", (100, 1000), durable=True)
QUICK_JOBS = Case(
    "`consume()`, durable, slow syncs, jobs of 0.1 ms",
    partial(durable_backlog, 100),
    (CONSUMER,),
    tuple(with_prefetch(peer, prefetch) for peer in (PROTON_40_EAGER, PROTON_CPP) for prefetch in (300, 1000)),
    backlog=6000,
)
FROM_THE_START = "The same, from the start"
"""A second row for QUICK_JOBS, which also counts the login and the warm-up."""
AFTER_LIGHT_TRAFFIC = replace(
    QUICK_JOBS,
    name="`consume()`, the same jobs after light traffic",
    run=backlog_after_light_traffic,
    opponents=QUICK_JOBS.opponents[:2],
)
CASES = (
    NOT_DURABLE,
    DURABLE,
    QUICK_JOBS,
    AFTER_LIGHT_TRAFFIC,
    Case("Sender and receiver on one session", one_session, (CLIENT,), POLL_LOOPS),
    Case("`receive()` and `accept()` loop", receive_loop, (BLOCKING,), POLL_LOOPS),
)


def sized(context: Context, broker: Broker, case: Case, peer: Peer) -> Callable[[], Sample]:
    run = partial(case.run, broker, peer)
    if context.smoke or case.backlog:
        return partial(run, 100 if context.smoke else case.backlog)
    # The broker answers pending sends in a burst. The untimed first tenth of a run must cover one, or the clock
    # would start when much of the work is done.
    return Timed(context, run, 10 * dict(peer.tuning).get("in_flight", 100))


def fastest(broker: Broker, case: Case, peers: tuple[Peer, ...]) -> Peer:
    if len(peers) == 1:
        return peers[0]
    short = replace(broker.context, seconds=broker.context.seconds / 2)
    runs = {peer: sized(short, broker, case, peer) for peer in peers}
    return tune(short, case.name, peers[0], [lambda _: peers], lambda peer: runs[peer](), "rate")


def measure_case(broker: Broker, case: Case) -> Rounds:
    ours = fastest(broker, case, case.ours)
    libraries = (tuple(peer for peer in case.opponents if peer.name.startswith(name)) for name in LIBRARIES)
    peers = ours, *(fastest(broker, case, settings) for settings in libraries if settings), replace(ours, name=CONTROL)
    return interleave(broker.context, case.name, {peer.name: sized(broker.context, broker, case, peer) for peer in peers})


def warm_up(broker: Broker) -> None:
    """Lets the JIT compiler see both kinds of message, from every library."""
    for case in NOT_DURABLE, DURABLE:
        end = time.monotonic() + WARM_UP_SECONDS
        while time.monotonic() < end:
            for peer in *case.ours, *case.opponents:
                with contextlib.suppress(BenchError):  # The measurement reports it.
                    case.run(broker, peer, 5000)


def measure(context: Context) -> Results:
    cases = [case for case in CASES if context.selects(case.name)]
    if not cases:
        return {}
    with running(context, "broker-j", "BROKER_J_TUNED=", "BROKER_J_STORE=BDB") as broker:
        if not context.smoke:
            warm_up(broker)
        return {case.name: measure_case(broker, case) for case in cases}


def compared(results: Results) -> list[Comparison]:
    lines: list[Comparison] = []
    for case, rounds in results.items():
        lines += comparisons.comparisons(case, rounds)
        if case == QUICK_JOBS.name:
            lines += comparisons.comparisons(FROM_THE_START, rounds, ("whole_rate",))
    return lines


def render(results: Results) -> str:
    return comparisons.render(compared(results))

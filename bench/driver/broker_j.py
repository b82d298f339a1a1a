"""The client beside Proton C++ and Proton-C, through a queue of Broker-J with its stock store."""

import contextlib
import json
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from . import brokers, servers
from .peers import BLOCKING, CLIENT, CONSUMER, PROTON_40, PROTON_40_EAGER, PROTON_CPP, Options, Peer, Timed, transfer
from .process import BenchError, Process, Sample
from .rounds import Context, Results, Rounds, best, interleave, medians, ratio_cell, table

WARM_UP_SECONDS = 15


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
            while (line := process.line()).startswith("port"):
                pass
        sample = json.loads(line)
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


def send_loop(broker: Broker, peer: Peer, count: int) -> Sample:
    queue = broker.new_queue()
    sample = broker.play(peer, "send", {**queue, "serial": True}, count)
    broker.play(CLIENT, "receive", queue, count)
    return sample


def receive_loop(broker: Broker, peer: Peer, count: int) -> Sample:
    queue = broker.new_queue()
    broker.play(CLIENT, "send", queue, count)
    return broker.play(peer, "receive", {**queue, "credit": 100}, count)


def durable_backlog(job_us: int, broker: Broker, peer: Peer, count: int) -> Sample:
    queue = broker.new_queue()
    broker.play(CLIENT, "send", {**queue, "durable": True}, count)
    with broker.slow_syncs(2000):
        return broker.play(peer, "receive", {**queue, "job_us": job_us}, count)


@dataclass(frozen=True)
class Case:
    """Each side is compared at the fastest of its settings."""

    name: str
    run: Callable[[Broker, Peer, int], Sample]
    ours: tuple[Peer, ...]
    opponents: Mapping[str, tuple[Peer, ...]]
    backlog: int = 0
    """The number of messages, if it is the same for all contenders."""

    def peers(self) -> list[Peer]:
        return list(dict.fromkeys(peer for side in (self.ours, *self.opponents.values()) for peer in side))


PROTON_C = "Proton-C 0.40"
POLL_LOOPS = PROTON_40, PROTON_40_EAGER


def streaming(name: str, limits: tuple[int, ...], **options: int) -> Case:
    def settings(peer: Peer) -> tuple[Peer, ...]:
        return tuple(replace(peer.tuned(in_flight=n, **options), name=f"{peer.name}, {n:,} pending") for n in limits)

    opponents = {PROTON_C: settings(PROTON_40), PROTON_CPP.name: settings(PROTON_CPP)}
    return Case(name, two_processes, settings(CLIENT), opponents)


def consuming(job_us: int, backlog: int) -> Case:
    def fixed(peer: Peer, prefetch: int) -> Peer:
        return replace(peer.tuned(credit=prefetch), name=f"{peer.name}, prefetch {prefetch:,}")

    usual = tuple(fixed(peer, 100) for peer in POLL_LOOPS)
    larger = tuple(fixed(PROTON_40_EAGER, prefetch) for prefetch in (300, 1000))
    return Case(
        f"`consume()`, durable, slow syncs, jobs of {job_us / 1000:g} ms",
        partial(durable_backlog, job_us),
        (CONSUMER,),
        {f"{PROTON_C}, prefetch 100": usual, f"{PROTON_C}, best prefetch": usual + larger},
        backlog,
    )


NOT_DURABLE = streaming("Pipelined", (300, 3000))
DURABLE = streaming("Pipelined, durable", (100, 1000), durable=True)
QUICK_JOBS = consuming(100, 6000)
ONE_SESSION = Case("Sender and receiver on one session", one_session, (CLIENT,), {PROTON_C: POLL_LOOPS})
CASES = (
    NOT_DURABLE,
    DURABLE,
    QUICK_JOBS,
    consuming(1000, 1000),
    ONE_SESSION,
    Case("`send()` loop", send_loop, (BLOCKING,), {PROTON_C: (PROTON_40,), PROTON_CPP.name: (PROTON_CPP,)}),
    Case("`receive()` and `accept()` loop", receive_loop, (BLOCKING,), {PROTON_C: POLL_LOOPS}),
)


def runs_of(broker: Broker, case: Case) -> dict[str, Callable[[], Sample]]:
    def sized(peer: Peer) -> Callable[[], Sample]:
        run = partial(case.run, broker, peer)
        if broker.context.smoke or case.backlog:
            return partial(run, 100 if broker.context.smoke else case.backlog)
        # The broker answers pending sends in a burst. The untimed first tenth of a run must cover one, or the clock
        # would start when much of the work is done.
        return Timed(broker.context, run, 10 * dict(peer.tuning).get("in_flight", 100))

    return {peer.name: sized(peer) for peer in case.peers()}


def warm_up(broker: Broker) -> None:
    """Lets the JIT compiler see both kinds of message, from every library."""
    for case in NOT_DURABLE, DURABLE:
        end = time.monotonic() + WARM_UP_SECONDS
        while time.monotonic() < end:
            for peer in case.peers():
                with contextlib.suppress(BenchError):  # The measurement reports it.
                    case.run(broker, peer, 5000)


def measure(context: Context) -> Results:
    context = replace(context, seconds=3 * context.seconds)
    cases = [case for case in CASES if context.only in case.name]
    if not cases:
        raise BenchError(f"no case has '{context.only}' in its name")
    with running(context, "broker-j", "BROKER_J_TUNED=", "BROKER_J_STORE=BDB") as broker:
        if not context.smoke:
            warm_up(broker)
        return {case.name: interleave(context, case.name, runs_of(broker, case)) for case in cases}


def fastest(rounds: Rounds, peers: tuple[Peer, ...]) -> list[Sample]:
    return best(rounds, [peer.name for peer in peers], "rate")


def comparisons(results: Results) -> Iterator[tuple[Case, list[Sample], str, list[Sample]]]:
    """The case, our samples, an opponent and its samples."""
    for case in CASES:
        if rounds := results.get(case.name):
            for opponent, peers in case.opponents.items():
                yield case, fastest(rounds, case.ours), opponent, fastest(rounds, peers)


def render(results: Results) -> str:
    rows = [
        [
            case.name,
            *medians(ours, "rate"),
            opponent,
            *medians(theirs, "rate"),
            ratio_cell(ours, theirs),
            ratio_cell(ours, theirs, "whole_rate") if case.backlog else "",
        ]
        for case, ours, opponent, theirs in comparisons(results)
    ]
    return table(["Work", "Sluice, messages/s", "Opponent", "Messages/s", "Ratio", "From the start"], rows)

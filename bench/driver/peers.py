"""One run over TCP: a receiving process, a sending process, and a message count that fits the time."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from .process import Command, Process, Sample
from .rounds import Context

Options = Mapping[str, int | str]
"""Members of socket_work (bench/support/socket_work.hpp). A bool stands for a flag."""
ROLES = "send", "receive"
SIDES = "sender", "receiver"
NO_REP_MOVSB = "no_rep_movsb"
"""An option that keeps glibc's memcpy from using that instruction, which is slow on some AMD processors."""


@dataclass(frozen=True)
class Peer:
    name: str
    program: str
    kind: str
    tuning: tuple[tuple[str, int], ...] = ()
    listens: str = "receive"
    """The role that listens. The other one connects."""
    sender: "Peer | None" = None
    """Plays the sending role in its place."""

    def tuned(self, **options: int) -> "Peer":
        return replace(self, tuning=tuple((dict(self.tuning) | options).items()))

    def command(self, context: Context, role: str, options: Options) -> Command:
        if role == "send" and self.sender:
            return self.sender.command(context, role, options)
        words = [str(context.program(self.program)), "--peer", self.kind, "--role", role]
        for name, value in {**options, **dict(self.tuning)}.items():
            if value is False:
                continue
            if name == NO_REP_MOVSB:
                words[:0] = "env", f"GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold={2**40}"
            else:
                words += [f"--{name}"] if value is True else [f"--{name}", str(value)]
        return words

    def start(self, context: Context, role: str, options: Options, wrapper: Sequence[str] = ()) -> Process:
        command = [*wrapper, *self.command(context, role, options)]
        return Process(command, 120 if context.smoke else 15 + 10 * context.seconds)


ENGINE = Peer("Sluice engine, poll loop", "socket_bench", "engine")
CLIENT = Peer("Sluice client, callbacks", "socket_bench", "sluice")
BLOCKING = Peer("Sluice client, blocking loop", "socket_bench", "blocking")
RECEIVE_LOOP = replace(BLOCKING, name="Sluice client, `receive()` loop", sender=CLIENT)
READ_LOOP = replace(CLIENT, name="Sluice client, `read_some()` loop").tuned(blocking_reader=True)
COROUTINE = Peer("Sluice client, co_await loop", "socket_bench", "coroutine")
DIRECT = Peer("Sluice client, direct mode", "socket_bench", "sluice").tuned(direct=True)
VIEW = Peer("Sluice client, `delivery.view()`", "socket_bench", "sluice").tuned(view=True)
ADAPTIVE = Peer("Sluice client, adaptive prefetch", "socket_bench", "sluice").tuned(adaptive=True)
CONSUMER = Peer("Sluice client, `consume()`", "socket_bench", "consumer", listens="send").tuned(adaptive=True)
PIPELINE = Peer("Sluice client, `send_pipeline`", "socket_bench", "blocking-pipeline")
SHARED_PIPELINE = Peer("Sluice client, `send_pipeline`, shared body", "socket_bench", "shared-pipeline")
COROUTINE_PIPELINE = Peer("Sluice client, co_await pipeline", "socket_bench", "coroutine-pipeline")
BARE = Peer("Bare TCP stream", "socket_bench", "bare")
BARE_LOOP = Peer("Bare loop of writes", "socket_bench", "bare-loop")
PROACTOR = Peer("Proton-C 0.37, proactor", "proton_peer", "proactor")
PROTON_37 = Peer("Proton-C 0.37, poll loop", "proton_peer", "poll")
PROTON_40 = Peer("Proton-C 0.40, poll loop", "proton-0.40/proton_peer", "poll")
PROTON_40_EAGER = replace(PROTON_40, name="Proton-C 0.40, eager poll loop").tuned(eager=True)
"""Queues a batch beyond its credit, and writes new credit at once. That pays with small messages on one connection."""
PROTON_CPP = Peer("Proton C++ 0.37", "proton_peer", "cpp")
PROTON_CPP_MANY = replace(PROTON_CPP, kind="cpp-many")
"""For several connections, on one thread or more."""
WEBSOCKET = PIPELINE.tuned(websocket=True)
PLAIN_TCP = replace(PIPELINE, name="TCP on Sluice client")
LISTENER = Peer("Sluice client, listener", "socket_bench", "listener")
VISITORS = Peer("Bare clients", "socket_bench", "visitors")


def sending(sender: Peer, kind: str, receiver: Peer) -> Peer:
    """A contender that only sends, to a receiver that is the same for all."""
    return replace(receiver, name=sender.name, sender=replace(sender, kind=kind))


def combine(sent: Sample, received: Sample) -> Sample:
    """The clock runs until both sides are done, so a backlog between them cannot inflate the rate."""
    seconds = max(sent["ended"], received["ended"]) - min(sent["began"], received["began"])
    return {
        "rate": received["messages"] / seconds,
        "messages": received["messages"],
        "sender_ns": sent["cpu_ns"],
        "receiver_ns": received["cpu_ns"],
        "busy_cpus": (sent["cpu_ns"] + received["cpu_ns"]) * 1e-9 * received["messages"] / seconds,
        **{
            f"{side}_{key}": figures.get(key, math.nan)
            for side, figures in zip(SIDES, (sent, received), strict=True)
            for key in ("system_calls", "context_switches", "page_faults")
        },
        "p50_us": sent["p50_us"],
        "p99_us": sent["p99_us"],
        "streamed_mib": received["streamed_bytes"] / seconds / 2**20,
    }


def transfer(
    context: Context, peer: Peer, options: Options, count: int, wrappers: Mapping[str, Sequence[str]] | None = None
) -> Sample:
    """`wrappers` has, by role, the command that runs the peer."""
    options, wrappers = {**options, "count": count}, wrappers or {}
    [connects] = set(ROLES) - {peer.listens}
    with peer.start(context, peer.listens, options, wrappers.get(peer.listens, ())) as server:
        port = server.line().split()[1]
        with peer.start(context, connects, {**options, "port": port}, wrappers.get(connects, ())) as client:
            samples = {connects: client.sample(), peer.listens: server.sample()}
    sent, received = samples["send"], samples["receive"]
    if options.get("presettled"):
        # Proton's senders count such a message when they queue it, which would start the clock early.
        sent["began"] = received["began"]
    return combine(sent, received)


class Timed:
    """Calls `run(count)` with a count that takes about `context.seconds`, found by discarded pilot runs."""

    def __init__(self, context: Context, run: Callable[[int], Sample], count_min: int) -> None:
        self._context = context
        self._run = run
        self._count_min = self.count = count_min
        self._calibrated = context.smoke

    def __call__(self) -> Sample:
        while True:
            count = self.count
            sample = self._run(count)
            self.count = max(self._count_min, min(int(sample["rate"] * self._context.seconds), 30 * count))
            if self._calibrated:
                return sample
            self._calibrated = self.count < 30 * count

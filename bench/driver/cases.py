"""The peer-to-peer cases and every contender's settings.

To add a row, add a Case. To add a contender, add its two roles to bench/socket_bench.cpp and a Peer
to peers.py. Settings start from DEFAULTS; a case overrides them, and a tuned peer overrides the case.
"""

from dataclasses import dataclass, replace

from .peers import (
    ADAPTIVE,
    BARE,
    BARE_LOOP,
    BLOCKING,
    CLIENT,
    CLIENT_ONE_FRAME,
    CONSUMER,
    COROUTINE,
    DIRECT,
    ENGINE,
    PIPELINES,
    PROACTOR,
    PROTON_37,
    PROTON_40,
    PROTON_40_EAGER,
    PROTON_40_LOWAT,
    PROTON_40_ONE_FRAME,
    PROTON_CPP,
    VIEW,
    Peer,
)
from .rounds import Context

KIB = 1024
MIB = 1024 * KIB
DEFAULTS = {"size": 64, "credit": 1000, "batch": 150, "buffer": 64 * KIB, "window": 0}


@dataclass(frozen=True)
class Case:
    name: str
    options: dict[str, int]
    peers: tuple[Peer, ...]
    against: str = "Proton-C"
    """Ratios refer to the best peer whose name starts with this."""
    count_min: int = 5000
    seconds_min: float = 0
    """Runs are sized for this time, if it is longer than the usual one."""
    tls: bool = False
    shows_all: bool = False
    """The manual shows every opponent, not only the fastest."""

    def settings(self, peer: Peer) -> dict[str, int]:
        return DEFAULTS | self.options | dict(peer.tuning)

    def timing(self, context: Context) -> Context:
        return context if context.smoke else replace(context, seconds=max(context.seconds, self.seconds_min))


def protons(**tuning: int) -> tuple[Peer, ...]:
    """Tunes the poll loops. The proactor batches its writes itself."""
    return PROTON_40.tuned(**tuning), PROTON_37.tuned(**tuning), PROACTOR


def protons_with_eager(batch: int) -> tuple[Peer, ...]:
    return *protons(batch=batch), PROTON_40_EAGER.tuned(batch=batch)


def clients(in_flight: int) -> tuple[Peer, ...]:
    """Both threading modes, with the number of sends that the application keeps pending."""
    return CLIENT.tuned(in_flight=in_flight), DIRECT.tuned(in_flight=in_flight)


SMALL = Case("64 B, prefetch 4,000", {"credit": 4000}, (ENGINE, *clients(4000), *protons_with_eager(500)))
SMALL_PREFETCH = Case("64 B, prefetch 1,000", {"credit": 1000}, (*clients(1000), *protons_with_eager(500)))
DEFAULT_OPTIONS = Case(
    "64 B, default options (prefetch 100)", {"credit": 100}, (CLIENT, DIRECT, *protons_with_eager(50))
)
PROPERTIES = Case(
    "64 B with ten properties",
    {"message": True, "properties": True},
    (CLIENT, VIEW, CONSUMER, PROTON_CPP),
    against="Proton C++",
)
PROPERTIES_TLS = replace(
    PROPERTIES, name="1 KiB with ten properties, TLS", options=PROPERTIES.options | {"size": KIB}, tls=True
)
MANY_LINKS = Case("64 B, 8 links", {"links": 8, "credit": 500}, SMALL.peers)
MEDIUM = Case(
    "1 KiB",
    {"size": KIB, "buffer": 256 * KIB},
    (ENGINE, *clients(1000), *protons(credit=4000, batch=50, window=2048), BARE),
)
LARGE = Case(
    "64 KiB",
    {"size": 64 * KIB, "credit": 32, "batch": 1, "buffer": MIB},
    (ENGINE, *clients(16), *protons(), BARE),
    count_min=500,
)
HUGE = Case(
    "1 MiB",
    {"size": MIB, "credit": 8, "batch": 1, "buffer": 256 * KIB},
    (ENGINE, *clients(4), *protons(buffer=MIB), BARE),
    count_min=50,
)
MANY_CONNECTIONS = Case(
    "64 B, 256 connections",
    {"connections": 256, "credit": 50},
    (CLIENT, *protons()),
    count_min=130_000,
    # Runs below 0.5 s have few batches for each connection, which favours Sluice. The margin covers warm-up and drift.
    seconds_min=0.75,
)
FIXED_RATE = Case("10,000 a second", {"rate": 10_000}, (ENGINE, CLIENT, PROTON_40, PROTON_CPP), count_min=1000)
QUEUED_SENDS = Case(
    "64 B message objects, presettled",
    SMALL.options | {"message": True, "presettled": True},
    (*PIPELINES, PROTON_CPP),
    against="Proton C++",
)
ROUND_TRIP = Case("One at a time", {"serial": True}, (ENGINE, CLIENT, DIRECT, *protons()), count_min=1000)
BLOCKING_ROUND_TRIP = Case(
    "One at a time, from an application thread",
    {"serial": True, "message": True},
    (BLOCKING, COROUTINE, PROTON_CPP),
    against="Proton C++",
    count_min=1000,
)
BESIDE_BODIES = Case(
    "Beside streamed 100 MiB bodies",
    {"serial": True, "body": True, "window": 2048},  # Sluice's default window
    (CLIENT, CLIENT_ONE_FRAME, DIRECT, PROTON_40, PROTON_40_LOWAT, PROTON_40_ONE_FRAME),
    count_min=500,
    shows_all=True,
)
SLOW_LINE = replace(
    BESIDE_BODIES,
    name="Beside bodies at 100 Mbit/s",
    options=BESIDE_BODIES.options | {"line_rate": 100_000_000 // 8},
    count_min=24,  # A message can wait a third of a second.
    seconds_min=1.5,  # The kernel does not pace the first segments, so the warm-up must cover them.
)

RATES = (
    SMALL,
    SMALL_PREFETCH,
    DEFAULT_OPTIONS,
    Case("64 B, presettled", SMALL.options | {"presettled": True}, SMALL.peers),
    MEDIUM,
    LARGE,
    HUGE,
    Case("64 B, TLS", SMALL.options, (CLIENT, *protons(batch=500)), tls=True),
    Case("64 KiB, TLS", LARGE.options, (CLIENT, *protons()), count_min=500, tls=True),
    MANY_LINKS,
    MANY_CONNECTIONS,
)

API = (
    Case("64 B message objects", SMALL.options | {"message": True}, (*clients(4000), *protons(batch=500), PROTON_CPP)),
    PROPERTIES,
    PROPERTIES_TLS,
    QUEUED_SENDS,
    Case(
        "The same, waiting for each write",
        QUEUED_SENDS.options,
        (BLOCKING, COROUTINE, BARE_LOOP),
        against=BARE_LOOP.name,
        count_min=2000,
    ),
)

LATENCY = (ROUND_TRIP, BLOCKING_ROUND_TRIP, FIXED_RATE, BESIDE_BODIES, SLOW_LINE)

TUNING = (SMALL, SMALL_PREFETCH, DEFAULT_OPTIONS, MEDIUM, LARGE, HUGE)


def counted(case: Case, name: str, count: int, *peers: Peer) -> Case:
    """The case with only these peers, tuned as they are there, and `count` messages under Callgrind."""
    names = {peer.name for peer in peers}
    return replace(case, name=name, peers=tuple(peer for peer in case.peers if peer.name in names), count_min=count)


COSTS = (
    counted(SMALL, "Batches", 40_000, ENGINE, CLIENT, DIRECT, PROTON_40),
    counted(MANY_LINKS, "Batches on 8 links", 40_000, CLIENT, PROTON_40),
    counted(MANY_CONNECTIONS, "Batches on 256 connections", 130_000, CLIENT, PROTON_40),
    counted(ROUND_TRIP, "Lone message", 1000, ENGINE, CLIENT, DIRECT, PROTON_40),
    Case("Lone message, adaptive prefetch", {"serial": True}, (ADAPTIVE, CONSUMER), count_min=1000),
    Case("Lone message beside 1,000 idle links", {"serial": True, "idle_links": 1000}, (CLIENT,), count_min=1000),
    Case("Lone message beside 250 idle sessions", {"serial": True, "idle_sessions": 250}, (CLIENT,), count_min=1000),
    counted(BLOCKING_ROUND_TRIP, "Lone message, from an application thread", 1000, BLOCKING, COROUTINE, PROTON_CPP),
)

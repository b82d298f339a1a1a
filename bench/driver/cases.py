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
    CONSUMER,
    COROUTINE,
    COROUTINE_PIPELINE,
    DIRECT,
    ENGINE,
    LISTENER,
    NO_REP_MOVSB,
    PIPELINE,
    PLAIN_TCP,
    PROACTOR,
    PROTON_37,
    PROTON_40,
    PROTON_40_EAGER,
    PROTON_CPP,
    PROTON_CPP_MANY,
    READ_LOOP,
    RECEIVE_LOOP,
    SHARED_PIPELINE,
    VIEW,
    VISITORS,
    WEBSOCKET,
    Peer,
    sending,
)
from .rounds import Context
from .tuning import Choice, programs, setting

KIB = 1024
MIB = 1024 * KIB
DEFAULTS = {"size": 64, "credit": 1000, "batch": 150, "buffer": 64 * KIB, "window": 0}
PERCENTILES = "p50_us", "p99_us"


@dataclass(frozen=True)
class Case:
    name: str
    options: dict[str, int]
    peers: tuple[Peer, ...]
    """Sluice's contenders, and then their opponent."""
    choices: tuple[Choice, ...] = ()
    """What is tuned for the opponent."""
    keys: tuple[str, ...] = ("rate",)
    """What is compared. The opponent is tuned for the first."""
    count_min: int = 5000
    seconds_min: float = 0
    """Runs are sized for this time, if it is longer than the usual one."""
    rounds_max: int = 100
    tls: bool = False
    cpp_choices: tuple[Choice, ...] = ()
    """With these, Proton C++ is a second opponent."""
    cpp: Peer = PROTON_CPP
    references: tuple[Peer, ...] = ()
    """These run in the same rounds and have their figures shown, but no ratio refers to them."""

    def settings(self, peer: Peer) -> dict[str, int]:
        return DEFAULTS | self.options | dict(peer.tuning)

    def timing(self, context: Context) -> Context:
        if context.smoke:
            return context
        return replace(context, seconds=max(context.seconds, self.seconds_min), rounds=min(context.rounds, self.rounds_max))


LOOPS = programs(PROTON_40, PROTON_37, PROACTOR)
EAGER_OR_NOT = programs(PROTON_40_EAGER, *(peer.tuned(eager=False) for peer in (PROTON_40, PROTON_37, PROACTOR)))
COPYING = setting(NO_REP_MOVSB, False, True)
UNSENT = setting("unsent_max", 0, 64 * KIB, 128 * KIB)


def small(name: str, options: dict[str, int], *ours: Peer, tls: bool = False) -> Case:
    credit = options["credit"] * options.get("links", 1)
    batches = (25, 50, 100) if credit <= 100 else (150, 500, 1000)
    return Case(name, options, (*ours, PROTON_40_EAGER), (setting("batch", *batches), EAGER_OR_NOT), tls=tls)


def large(name: str, options: dict[str, int], batches: tuple[int, ...], *ours: Peer, tls: bool = False) -> Case:
    choices = setting("batch", *batches), COPYING, setting("buffer", 256 * KIB, MIB), LOOPS
    count_min = 32 * MIB // options["size"]
    return Case(name, options | {"buffer": MIB}, (*ours, PROTON_40), choices, count_min=count_min, tls=tls)


DEFAULT_OPTIONS = small("64 B, default options", {"credit": 100}, CLIENT, RECEIVE_LOOP, ENGINE.tuned(batch=50))
MEDIUM = small("1 KiB", {"size": KIB, "credit": 100, "buffer": 256 * KIB}, CLIENT)
LARGE = large("64 KiB, 16 pending", {"size": 64 * KIB, "credit": 32}, (1, 2, 4, 8), CLIENT.tuned(in_flight=16))
STREAMED = Case(
    "Streamed bodies",
    {"serial": True, "body": True, "window": 2048},  # Sluice's default window
    (CLIENT, PROTON_40),
    (UNSENT, COPYING),
    ("streamed_mib",),
    count_min=500,
)
STREAM_READER = replace(
    STREAMED,
    name="A stream's reader behind the engine",
    peers=tuple(replace(peer, sender=ENGINE.tuned(buffer=512 * KIB)) for peer in (CLIENT, READ_LOOP, PROTON_40)),
    choices=(setting("buffer", 64 * KIB, 256 * KIB), COPYING),
    count_min=100,
)
MANY_CONNECTIONS = Case(
    "64 B, 256 connections",
    {"connections": 256, "credit": 50},
    (CLIENT, PROTON_40),
    (LOOPS,),
    count_min=130_000,
    # Runs below 0.5 s have few batches for each connection, which favours Sluice. The margin covers warm-up and drift.
    seconds_min=0.75,
)

RATES = (
    DEFAULT_OPTIONS,
    replace(MEDIUM, choices=(*MEDIUM.choices, COPYING)),
    large("16 KiB", {"size": 16 * KIB, "credit": 100}, (4, 8, 16, 32), CLIENT, PIPELINE, SHARED_PIPELINE),
    LARGE,
    large("64 KiB, TLS", {"size": 64 * KIB, "credit": 32}, (1, 2, 4, 8), CLIENT, tls=True),
    large("1 MiB, 4 pending", {"size": MIB, "credit": 8}, (1, 2), CLIENT.tuned(in_flight=4)),
    large("64 KiB", {"size": 64 * KIB, "credit": 100}, (1, 2, 4, 8), CLIENT, PIPELINE),
    # The first 200 sends are made before the clock starts, so they must be a small part of a run.
    replace(large("1 MiB", {"size": MIB, "credit": 100}, (1, 2), CLIENT, PIPELINE, SHARED_PIPELINE), count_min=1000),
    STREAMED,
    STREAM_READER,
    MANY_CONNECTIONS,
)

OBJECTS = {"message": True, "credit": 100}
CPP_SMALL = (setting("credit", 100, 300, 1000, 4000),)
CPP_LARGE = setting("credit", 4, 10, 32, 100), setting("buffer", 256 * KIB, MIB)
PROPERTIES = Case("64 B with ten properties", OBJECTS | {"properties": True}, (CLIENT, PROTON_CPP), CPP_SMALL)
SMALL_OBJECTS = replace(small("64 B objects", OBJECTS, CLIENT), cpp_choices=CPP_SMALL)
DEEP_PREFETCH = replace(small("64 B objects, prefetch 1,000", OBJECTS | {"credit": 1000}, CLIENT), cpp_choices=CPP_SMALL)
LARGE_OBJECTS = replace(large("64 KiB objects", OBJECTS | {"size": 64 * KIB}, (1, 2, 4, 8), CLIENT, PIPELINE), cpp_choices=CPP_LARGE)
API = (
    SMALL_OBJECTS,
    DEEP_PREFETCH,
    replace(small("1 KiB objects", OBJECTS | MEDIUM.options, CLIENT), cpp_choices=CPP_SMALL),
    LARGE_OBJECTS,
    PROPERTIES,
)

THREADS = setting("threads", 1, 2)
CPP_MANY = THREADS, setting("credit", 50, 100, 200)


def transactions(sends: int) -> Case:
    """Proton C++ 0.37 has no transactions, so Proton-C is the opponent."""
    ours, *opponents = (sending(peer, "transactions", CLIENT) for peer in (CLIENT, PROTON_40, PROTON_37))
    options = {"message": True, "per_commit": sends}
    return Case(f"Transactions of {sends} sends", options, (ours, opponents[0]), (programs(*opponents),))


def busy_links(links: int) -> Case:
    """Each link has one message in flight, so its accept can share a write only with those of other links."""
    peers = CLIENT.tuned(in_flight=links), sending(PROTON_CPP, "cpp-links", PROTON_CPP_MANY)
    return Case(f"{links:,} busy links", OBJECTS | {"links": links}, peers, (setting("credit", 10, 100),), count_min=20_000)


def listener(at_once: int) -> Case:
    """More clients would overflow the backlog of Proton C++'s socket, and wait for TCP to try again."""
    direct = replace(LISTENER, name=DIRECT.name).tuned(direct=True)
    peers = tuple(replace(peer, sender=VISITORS) for peer in (LISTENER, direct, PROTON_CPP_MANY))
    return Case(f"A listener, clients {at_once} at a time", OBJECTS | {"connections": at_once}, peers, (THREADS,), count_min=500)


def reconnects(links: int) -> Case:
    peers = sending(CLIENT, "reconnect", LISTENER), sending(PROTON_CPP, "cpp-reconnect", LISTENER)
    return Case(f"Reconnecting {links:,} links", OBJECTS | {"links": links}, peers, count_min=10 * links)


def bodies(label: str, size: int) -> Case:
    choices = setting("credit", 2, 4, 10, 32), setting("buffer", 64 * KIB, 256 * KIB, 2 * MIB), COPYING
    options = OBJECTS | {"size": size, "buffer": 256 * KIB}
    return Case(f"Bodies of {label}", options, (PIPELINE, PROTON_CPP), choices, count_min=200 * MIB // size)


def websocket(kib: int) -> Case:
    return Case(f"WebSocket, {kib} KiB", OBJECTS | {"size": kib * KIB}, (WEBSOCKET, PLAIN_TCP))


MANY_OBJECTS = replace(
    MANY_CONNECTIONS,
    name="256 connections",
    options=MANY_CONNECTIONS.options | {"message": True},
    cpp=PROTON_CPP_MANY,
    cpp_choices=CPP_MANY,
)
BESIDE_CPP = (
    *map(transactions, (10, 100)),
    Case("26 connections", MANY_OBJECTS.options | {"connections": 26}, (CLIENT, PROTON_CPP_MANY), CPP_MANY, count_min=50_000),
    MANY_OBJECTS,
    *map(busy_links, (100, 1000)),
    *map(listener, (1, 10)),
    *map(reconnects, (100, 1000)),
    bodies("100 KiB", 100 * KIB),
    bodies("1 MiB", MIB),
    *map(websocket, (1, 10)),
)

ROUND_TRIP = Case("One at a time", {"serial": True}, (CLIENT, PROTON_40), (LOOPS,), PERCENTILES, count_min=1000)
BLOCKING_ROUND_TRIP = Case(
    "One at a time, from an application thread",
    {"serial": True, "message": True},
    (BLOCKING, PROTON_CPP),
    keys=PERCENTILES,
    count_min=1000,
)
BESIDE_BODIES = replace(
    STREAMED,
    name="Beside streamed 100 MiB bodies",
    peers=(CLIENT, ENGINE.tuned(unsent_max=64 * KIB, copies_body=True), PROTON_40),
    keys=(*PERCENTILES, "streamed_mib"),
    # Proton buys its best latency with a part of the bodies' rate.
    references=(replace(PROTON_40, name="Proton-C 0.40, no unsent limit"),),
)
SLOW_LINE = Case(
    "Beside bodies at 100 Mbit/s",
    BESIDE_BODIES.options | {"line_rate": 100_000_000 // 8},
    (CLIENT, PROTON_40.tuned(unsent_max=64 * KIB)),
    keys=PERCENTILES,
    count_min=24,
    seconds_min=1.5,  # The kernel does not pace the first segments, so the warm-up must cover them.
    rounds_max=3,  # The line decides, so the rounds hardly differ.
)
LATENCY = (ROUND_TRIP, BLOCKING_ROUND_TRIP, BESIDE_BODIES, SLOW_LINE)

LIMITED = replace(CLIENT, name="Sluice client, `always_limit_unsent`").tuned(always_limit=True)
LIMITED_AS_PROTON = replace(LIMITED, name=f"{LIMITED.name} at 64 KiB").tuned(unsent_max=64 * KIB)
UNSENT_LIMITS = replace(
    SLOW_LINE,
    name="100 Mbit/s",
    peers=(CLIENT, LIMITED, LIMITED_AS_PROTON, SLOW_LINE.peers[-1]),
    keys=(*PERCENTILES, "streamed_mib"),
)

BESIDE_PIPELINE = replace(
    SLOW_LINE,
    name="Beside 1 MiB messages at 100 Mbit/s",
    options=SLOW_LINE.options | {"pipelined": True},
    peers=(CLIENT, LIMITED, SLOW_LINE.peers[-1]),
    keys=("p50_us", "streamed_mib"),
    count_min=10,  # With default options, a round trip takes a third of a second.
)

BOTH_MODES = CLIENT.tuned(in_flight=4000), DIRECT.tuned(in_flight=4000)
BATCHES = small("64 B, prefetch 4,000", {"credit": 4000}, *BOTH_MODES, ENGINE)
MANY_LINKS = small("64 B, 8 links", {"links": 8, "credit": 500}, *BOTH_MODES, ENGINE)
PRESETTLED_OBJECTS = {"credit": 4000, "message": True, "presettled": True}

VARIANTS = (
    BATCHES,
    MANY_LINKS,
    small("64 B, presettled", {"credit": 4000, "presettled": True}, *BOTH_MODES, ENGINE),
    small("64 B, TLS", {"credit": 4000}, CLIENT, tls=True),
    small("64 B message objects", {"credit": 4000, "message": True}, *BOTH_MODES),
    replace(LARGE, name="64 KiB, other modes", peers=(DIRECT.tuned(in_flight=16), ENGINE.tuned(batch=1), PROTON_40)),
    replace(LARGE, name="64 KiB beside a bare stream", peers=(LARGE.peers[0], BARE.tuned(batch=16)), choices=()),
    Case("1 KiB with ten properties, TLS", PROPERTIES.options | {"size": KIB}, (CLIENT, VIEW, CONSUMER, PROTON_CPP), tls=True),
    Case("64 B message objects, presettled", PRESETTLED_OBJECTS, (PIPELINE, COROUTINE_PIPELINE, PROTON_CPP)),
    Case("The same, waiting for each write", PRESETTLED_OBJECTS, (BLOCKING, COROUTINE, BARE_LOOP), count_min=2000),
    replace(ROUND_TRIP, name="One at a time, other modes", peers=(DIRECT, ENGINE, PROTON_40)),
    replace(ROUND_TRIP, name="One at a time, 64 KiB", options={"serial": True, "size": 64 * KIB}),
    replace(BESIDE_BODIES, name="Beside bodies, direct mode", peers=(DIRECT, PROTON_40), references=()),
    Case("10,000 a second", {"rate": 10_000}, (CLIENT, ENGINE, PROTON_40), keys=PERCENTILES, count_min=1000),
)

ALL = (*RATES, *API, *BESIDE_CPP, *LATENCY, UNSENT_LIMITS, BESIDE_PIPELINE, *VARIANTS)

PROTON_BATCHES = PROTON_40.tuned(batch=500)
COSTS = (
    Case("Batches", BATCHES.options, (ENGINE, *BOTH_MODES, PROTON_BATCHES), count_min=40_000),
    Case("Batches on 8 links", MANY_LINKS.options, (BOTH_MODES[0], PROTON_BATCHES), count_min=40_000),
    replace(MANY_CONNECTIONS, name="Batches on 256 connections"),
    replace(ROUND_TRIP, name="Lone message", peers=(ENGINE, CLIENT, DIRECT, PROTON_40)),
    Case("Lone message, adaptive prefetch", {"serial": True}, (ADAPTIVE, CONSUMER), count_min=1000),
    Case("Lone message beside 1,000 idle links", {"serial": True, "idle_links": 1000}, (CLIENT,), count_min=1000),
    Case("Lone message beside 250 idle sessions", {"serial": True, "idle_sessions": 250}, (CLIENT,), count_min=1000),
    replace(BLOCKING_ROUND_TRIP, name="Lone message, from an application thread", peers=(BLOCKING, COROUTINE, PROTON_CPP)),
)
"""count_min is the number of messages under Callgrind."""

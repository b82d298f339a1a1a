"""The peer-to-peer cases and every contender's settings.

To add a row, add a Case. To add a contender, add its two roles to bench/socket_bench.cpp and a Peer
to peers.py. Settings start from DEFAULTS; a case overrides them, and a tuned peer overrides the case.
"""

from dataclasses import dataclass

from .peers import (
    BARE,
    BLOCKING,
    CLIENT,
    COROUTINE,
    DIRECT,
    ENGINE,
    PIPELINES,
    PROACTOR,
    PROTON_37,
    PROTON_40,
    PROTON_CPP,
    Peer,
)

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
    tls: bool = False

    def settings(self, peer: Peer) -> dict[str, int]:
        return DEFAULTS | self.options | dict(peer.tuning)


def protons(**tuning: int) -> tuple[Peer, ...]:
    """Tunes the poll loops. The proactor batches its writes itself."""
    return PROTON_40.tuned(**tuning), PROTON_37.tuned(**tuning), PROACTOR


def clients(in_flight: int) -> tuple[Peer, ...]:
    """Both threading modes, with the number of sends that the application keeps pending."""
    return CLIENT.tuned(in_flight=in_flight), DIRECT.tuned(in_flight=in_flight)


SMALL = Case("64 B", {"credit": 4000}, (ENGINE, *clients(4000), *protons(batch=500)))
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
    "64 B, 256 connections", {"connections": 256, "credit": 50}, (CLIENT, *protons()), count_min=130_000
)
FIXED_RATE = Case("10,000 a second", {"rate": 10_000}, (ENGINE, CLIENT, PROTON_40, PROTON_CPP), count_min=1000)

RATES = (
    SMALL,
    Case("64 B, presettled", SMALL.options | {"presettled": True}, SMALL.peers),
    MEDIUM,
    LARGE,
    HUGE,
    Case("64 B, TLS", SMALL.options, (CLIENT, *protons(batch=500)), tls=True),
    Case("64 KiB, TLS", LARGE.options, (CLIENT, *protons()), count_min=500, tls=True),
    Case("64 B, 8 links", {"links": 8, "credit": 500}, SMALL.peers),
    MANY_CONNECTIONS,
)

API = (
    Case("64 B message objects", SMALL.options | {"message": True}, (*clients(4000), *protons(batch=500), PROTON_CPP)),
    Case(
        "64 B message objects, presettled",
        SMALL.options | {"message": True, "presettled": True},
        (BLOCKING, COROUTINE, *PIPELINES, PROTON_CPP),
        against="Proton C++",
        count_min=2000,
    ),
)

LATENCY = (
    Case("One at a time", {"serial": True}, (ENGINE, CLIENT, DIRECT, *protons()), count_min=1000),
    Case(
        "One at a time, from an application thread",
        {"serial": True, "message": True},
        (BLOCKING, COROUTINE, PROTON_CPP),
        against="Proton C++",
        count_min=1000,
    ),
    FIXED_RATE,
    # With a window of a few frames the bodies take all of it, and Proton never sends the small message.
    Case(
        "Beside streamed 100 MiB bodies",
        {"serial": True, "body": True},
        (CLIENT, PROTON_40.tuned(window=32)),
        count_min=500,
    ),
)

TUNING = (SMALL, MEDIUM, LARGE, HUGE)

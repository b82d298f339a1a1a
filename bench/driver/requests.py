"""Instructions and system calls of a requester and a responder, each beside Proton C++."""

import itertools
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from . import servers
from .cases import KIB
from .costs import MARK, instructions_in
from .process import Command, Process, Sample
from .rounds import Context, Results, interleave, median, number, table

ROUNDS_MAX = 3
TIMEOUT = 300
SLUICE, PROTON = "Sluice", "Proton C++ 0.37"
RESPONDER, PROTON_RESPONDER, PROTON_REQUESTER = "responder", "proton-responder", "proton-requester"


@dataclass(frozen=True)
class Row:
    name: str
    work: str
    size: int
    pending: int
    count: int

    def works(self) -> dict[str, str]:
        return {SLUICE: self.work, PROTON: PROTON_RESPONDER if self.work == RESPONDER else PROTON_REQUESTER}


ROWS = (
    Row("`async_request()`, 100 in flight, 64 B", "callbacks", 64, 100, 5_000),
    Row("`async_request()`, 100 in flight, 64 KiB", "callbacks", 64 * KIB, 100, 500),
    Row("`async_request()`, one at a time, 64 B", "callbacks", 64, 1, 500),
    Row("`request()`, 64 B", "blocking", 64, 1, 500),
    Row("`request()`, 64 KiB", "blocking", 64 * KIB, 1, 150),
    Row("Responder, 100 in flight, 64 B", RESPONDER, 64, 100, 5_000),
    Row("Responder, 100 in flight, 64 KiB", RESPONDER, 64 * KIB, 100, 500),
    Row("Responder, one at a time, 64 B", RESPONDER, 64, 1, 500),
)


@dataclass(frozen=True)
class Rig:
    """Each run has a queue of its own."""

    program: Path
    port: int
    delayed_port: int
    queues: Iterator[int]

    def run(self, row: Row, work: str, wrapper: Command, port: int) -> None:
        """The other side is Proton's in every run, and is not measured."""
        members = {"queue": f"q{next(self.queues)}", "size": row.size, "pending": row.pending, "count": row.count}
        words = [word for key, value in members.items() for word in (f"--{key}", str(value))]
        other = PROTON_REQUESTER if row.work == RESPONDER else PROTON_RESPONDER
        with (
            Process([self.program, "--work", other, "--url", f"amqp://127.0.0.1:{self.port}", *words], TIMEOUT) as partner,
            Process([*wrapper, self.program, "--work", work, "--url", f"amqp://127.0.0.1:{port}", *words], TIMEOUT) as measured,
        ):
            measured.output()
            partner.output()

    def sample(self, row: Row, work: str) -> Sample:
        with tempfile.TemporaryDirectory() as folder:
            counts, trace = Path(folder, "counts"), Path(folder, "trace")
            callgrind = ["valgrind", "--tool=callgrind", f"--dump-before={MARK}", f"--callgrind-out-file={counts}"]
            self.run(row, work, callgrind, self.port)
            self.run(row, work, ["strace", "--follow-forks", "--output", trace], self.delayed_port)
            totals = {"instructions": instructions_in(counts.with_suffix(".2")), "system_calls": system_calls_in(trace)}
        return {key: total / row.count for key, total in totals.items()}


def system_calls_in(trace: Path) -> int:
    """Those between the two calls of usage_so_far(). A call that another thread interrupts has two lines."""
    measured = trace.read_text(errors="replace").split(" getrusage(")[1]
    return sum(" resumed>" not in line for line in measured.splitlines()[1:-1])


def measure(context: Context) -> Results:
    context = replace(context, rounds=min(context.rounds, ROUNDS_MAX))
    rows = [replace(row, count=row.count // 100) if context.smoke else row for row in ROWS if context.selects(row.name)]
    program = context.program("request_bench")
    with (
        servers.node(context.sluice) as node,
        Process([program, "--work", "relay", "--port", str(node.port)], 3600) as relay,
    ):
        rig = Rig(program, node.port, int(relay.line()), itertools.count())
        return {
            row.name: interleave(context, row.name, {name: partial(rig.sample, row, work) for name, work in row.works().items()})
            for row in rows
        }


def render(results: Results) -> str:
    lines = []
    for name, rounds in results.items():
        instructions, calls = ([median(rounds[side], key) for side in (SLUICE, PROTON)] for key in ("instructions", "system_calls"))
        lines.append([name, *map(number, instructions), f"{instructions[0] / instructions[1]:.2f}", *map(number, calls)])
    return table(["Work", "Sluice's instructions", "Proton's", "Ratio", "Sluice's system calls", "Proton's"], lines)

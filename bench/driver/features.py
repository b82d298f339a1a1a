"""What single features cost, each beside a baseline that does the same work."""

import itertools
import os
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path

from . import cases, servers, tcp
from .cases import KIB, MIB
from .comparisons import is_ours
from .peers import PIPELINE, SHARED_PIPELINE
from .process import Command, Process, Sample, output_of
from .rounds import Context, Results, Rounds, interleave, median, number, ratio_cell, table

TIMEOUT = 120
SLUICE = "Sluice"
BUNDLE_CERTIFICATES = 140


class Rig:
    """The nodes and files of all rows. Each run has a queue of its own."""

    def __init__(self, context: Context, cleanup: ExitStack) -> None:
        self.context = context
        self._cleanup = cleanup
        self._queues = (f"q{n}" for n in itertools.count())
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))

    @cached_property
    def url(self) -> str:
        return f"amqp://127.0.0.1:{self._cleanup.enter_context(servers.node(self.context.sluice)).port}"

    @cached_property
    def tls_url(self) -> str:
        """Its certificate is cert.pem, which is also the last of bundle.pem."""
        tcp.make_certificate(str(self.folder))
        certificate, other_key = self.folder / "cert.pem", self.folder / "other.key"
        output_of(["openssl", "genrsa", "-out", other_key, "3072"], TIMEOUT)
        others = [
            output_of(["openssl", "req", "-x509", "-key", other_key, "-subj", f"/C=US/O=Example/CN=Root {n}"], TIMEOUT)
            for n in range(2 if self.context.smoke else BUNDLE_CERTIFICATES - 1)
        ]
        (self.folder / "bundle.pem").write_text("".join(others) + certificate.read_text())
        files: Command = "--tls-cert", certificate, "--tls-key", self.folder / "key.pem"
        command: Command = [self.context.sluice, "node", "--listen", "127.0.0.1:0", "--json", *files]
        return f"amqps://127.0.0.1:{self._cleanup.enter_context(Process(command, 3600)).sample()['port']}"

    def scaled(self, count: int) -> int:
        return max(count // 100, 1) if self.context.smoke else count

    def queue(self) -> str:
        return next(self._queues)

    def work(self, name: str, count: int, **members: object) -> float:
        """The CPU nanoseconds that feature_bench spends on each item."""
        members = {"work": name, "url": self.url, "queue": self.queue(), "count": count, **members}
        words = [word for key, value in members.items() for word in (f"--{key}", str(value))]
        with Process([self.context.program("feature_bench"), *words], TIMEOUT) as process:
            return process.sample()["cpu_ns"]

    def command(self, *arguments: str, source: Path | str = os.devnull) -> Sample:
        """The usage of one run of the sluice command, whose output is discarded."""
        redirected: Command = ["sh", "-c", f'exec "$@" <"$0" >{os.devnull}', source, self.context.sluice, *arguments]
        with Process(redirected, TIMEOUT) as process:
            return process.usage()

    def recv(self, output: str, count: int, size: int, content: str) -> Sample:
        queue = self.queue()
        self.work("fill", count, queue=queue, size=size, content=content)
        return self.command("recv", f"{self.url}/{queue}", "--count", str(count), "--format", output)


Cost = Callable[[Rig], float]


def library(name: str, count: int, **members: object) -> Cost:
    return lambda rig: rig.work(name, rig.scaled(count), **members)


def per_key(count: int, keys: int) -> Cost:
    return lambda rig: library("maps", count, content="map", size=keys)(rig) / keys


def connects(ca_file: str) -> Cost:
    return lambda rig: rig.work("connects", rig.scaled(200), url=rig.tls_url, ca_file=rig.folder / ca_file)


def recv(output: str, count: int, size: int) -> Cost:
    return lambda rig: rig.recv(output, rig.scaled(count), size, "ascii")["cpu_ns"] / rig.scaled(count)


def large_body(rig: Rig) -> int:
    return rig.scaled(100) * MIB


def recv_memory(output: str, content: str) -> Cost:
    return lambda rig: rig.recv(output, 1, large_body(rig), content)["peak_bytes"]


def channel_commands(rig: Rig) -> float:
    count, name, lines = rig.scaled(50_000), rig.queue(), rig.folder / "lines"
    lines.write_text(f"{'x' * 64}\n" * count)
    sent = rig.command("channel", "send", name, rig.url, "--capacity", str(count), source=lines)
    received = rig.command("channel", "recv", name, rig.url, "--count", str(count))
    return (sent["cpu_ns"] + received["cpu_ns"]) / count


@dataclass(frozen=True)
class Row:
    name: str
    ours: Cost
    baseline_name: str
    baseline: Cost
    key: str = "cpu_ns"

    def measure(self, rig: Rig) -> Rounds:
        def sample(cost: Cost) -> Sample:
            return {self.key: cost(rig)}

        # Peak memory hardly varies.
        context = rig.context if self.key == "cpu_ns" else replace(rig.context, rounds=1)
        runs = {SLUICE: partial(sample, self.ours), self.baseline_name: partial(sample, self.baseline)}
        return interleave(context, self.name, runs)


def beside_proton(name: str, content: str, keys: int, count: int) -> Row:
    ours = library("maps", 10 * count, content=content, size=keys)
    return Row(name, ours, "Proton C++ 0.37", library("proton-maps", count, content=content, size=keys))


def memory(output: str, content: str) -> Row:
    name = f"`recv --format {output}`, 100 MiB of {'text' if content == 'ascii' else content}"
    return Row(name, recv_memory(output, content), "The body", large_body, "peak_bytes")


ORDINARY = library("accept", 200_000)
ROWS = (
    beside_proton("500 application properties", "properties", 500, 200),
    beside_proton("A map body of 2,000 keys", "map", 2_000, 50),
    Row("A map body of 20,000 keys, per key", per_key(50, 20_000), "2,000 keys", per_key(500, 2_000)),
    Row(
        "A string body of 64 KiB of Russian",
        library("texts", 3_000, content="russian", size=64 * KIB),
        "ASCII",
        library("texts", 3_000, content="ascii", size=64 * KIB),
    ),
    Row("A streamed receiver, 64 B", library("streamed", 100_000), "An ordinary receiver", ORDINARY),
    Row("The same, ending each body with an exception", library("streamed-throwing", 50_000), "An ordinary receiver", ORDINARY),
    Row("`settle()` in settle mode `first`", library("settle", 50_000), "`accept()`", ORDINARY),
    Row("A dispatcher with 100 consumers", library("dispatcher", 300_000), "Handlers", library("handlers", 300_000)),
    Row("A TLS connect, 140 certificates in `ca_file`", connects("bundle.pem"), "One certificate", connects("cert.pem")),
    Row("`recv --format raw`, 64 B", recv("raw", 200_000, 64), "`--format text`", recv("text", 200_000, 64)),
    Row("`recv --format json`, 4 KB of text", recv("json", 40_000, 4_000), "`--format text`", recv("text", 40_000, 4_000)),
    Row("`channel send` and `channel recv`, 64 B", channel_commands, "The library's batches", library("channel", 50_000)),
    memory("json", "binary"),
    memory("json", "ascii"),
    memory("text", "binary"),
    memory("text", "ascii"),
    memory("raw", "binary"),
)

PIPELINES = {SHARED_PIPELINE.name: "shared", PIPELINE.name: "copied"}
LARGE_BODIES = tuple(
    replace(case, name=f"Sending {case.name}", peers=(SHARED_PIPELINE, PIPELINE, case.peers[-1]))
    for case in cases.RATES
    if case.name in {"16 KiB", "1 MiB"}
)


def measure_large_bodies(context: Context, case: cases.Case) -> Iterator[tuple[str, Rounds]]:
    rounds = tcp.measure_case(replace(context, earlier=None), case, {})
    opponent = next(name for name in rounds if not is_ours(name))
    for peer, how in PIPELINES.items():
        yield (
            f"{case.name}, {how} body",
            {
                label: [{"sender_ns": sample["sender_ns"], "elapsed_ns": 1e9 / sample["rate"]} for sample in rounds[name]]
                for label, name in ((SLUICE, peer), (opponent, opponent))
            },
        )


def measure(context: Context) -> Results:
    with ExitStack() as cleanup:
        rig = Rig(context, cleanup)
        results = {row.name: row.measure(rig) for row in ROWS if context.selects(row.name)}
    for case in LARGE_BODIES:
        if any(context.selects(f"{case.name}, {how} body") for how in PIPELINES.values()):
            results.update(measure_large_bodies(context, case))
    return results


MEASURES = {
    "cpu_ns": ("CPU time", 1e3, "µs"),
    "sender_ns": ("Sender's CPU time", 1e3, "µs"),
    "elapsed_ns": ("Elapsed time", 1e3, "µs"),
    "peak_bytes": ("Peak memory", MIB, "MiB"),
}


def render(results: Results) -> str:
    lines = []
    for name, rounds in results.items():
        (_, ours), (baseline, theirs) = rounds.items()
        if not ours or not theirs:
            lines.append([name, "", "", baseline, "failed"])
            continue
        for key in ours[0]:
            what, scale, unit = MEASURES[key]
            own, other = (f"{number(median(samples, key) / scale)} {unit}" for samples in (ours, theirs))
            lines.append([name, what, own, f"{other} ({baseline})", ratio_cell(ours, theirs, key)])
    return table(["Work", "Cost", "Sluice", "Baseline", "Ratio"], lines)

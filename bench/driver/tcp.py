"""Peer-to-peer throughput and latency."""

import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from . import cases, comparisons
from .cases import KIB, Case
from .comparisons import CONTROL, LIBRARIES, Comparison, earlier_name
from .peers import BARE, BARE_LOOP, CLIENT, ENGINE, NO_REP_MOVSB, PROTON_37, PROTON_CPP, SHARED_PIPELINE, SIDES, Options, Peer, Timed, transfer
from .process import BenchError, Sample, output_of
from .rounds import MEASUREMENT_ERRORS, Context, Results, Rounds, interleave, medians, table
from .tuning import tune

COUNT_MIN = 10
"""A peer needs a tenth of its messages for the warm-up."""


def make_certificate(folder: str) -> None:
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=bench"
    files = ["-keyout", f"{folder}/key.pem", "-out", f"{folder}/cert.pem"]
    output_of([*request.split(), "-addext", "subjectAltName=IP:127.0.0.1", *files], 60)


def check_system_proton(context: Context) -> None:
    with PROTON_37.start(context, "version", {}) as peer:
        version = "{major:.0f}.{minor:.0f}".format(**peer.sample())
    if version not in PROTON_37.name:
        raise BenchError(f"the system's Proton is {version}, but the tables would call it '{PROTON_37.name}'")


def effective_settings(context: Context, case: Case, peer: Peer) -> Sample:
    """What the peer runs with: Sluice's defaults are read from the library."""
    with CLIENT.start(context, "settings", {}) as client:
        defaults = client.sample()
    given = case.settings(peer)
    if "Sluice client" in peer.name:
        credit = 0 if given.get("adaptive") else given["credit"]
        pending = 0 if "pipeline" in peer.kind or given.get("serial") else given.get("in_flight", 2 * credit)
        return defaults | {"credit": credit, "batch": pending}
    return {
        **dict.fromkeys(["frame", "input", "output"], given["buffer"]),
        "window": defaults["window"] if peer.name.startswith("Sluice") else given["window"],
        "credit": given["credit"],
        "batch": 0 if peer.name == PROTON_CPP.name else given["batch"],
        **{name: given.get(name, 0) for name in ("unsent_max", "threads", NO_REP_MOVSB)},
    }


def tuned_opponent(context: Context, case: Case, options: Options, count_min: int) -> Peer:
    """Each run takes a fifth of the usual time."""
    opponent = case.peers[-1]
    if not case.choices:
        return opponent

    def run(peer: Peer, count: int) -> Sample:
        return transfer(context, peer, {**case.settings(peer), **options}, count)

    pilot = Timed(replace(context, seconds=context.seconds / 5), partial(run, opponent), max(count_min // 5, COUNT_MIN))
    try:
        pilot()
    except MEASUREMENT_ERRORS as error:
        context.fail(f"{case.name}: {opponent.name}", error)
    return tune(context, case.name, opponent, case.choices, lambda peer: run(peer, pilot.count), case.keys[0])


def built_in(build: Path, peer: Peer) -> Peer:
    return replace(peer, program=str(build / "bench" / peer.program), sender=peer.sender and built_in(build, peer.sender))


def contenders(context: Context, case: Case, opponents: Sequence[Peer]) -> Iterator[Peer]:
    """In the order of a round. The control comes last, so that it shows the most drift."""
    for peer in case.peers[:-1]:
        if context.earlier and peer.kind not in {ENGINE.kind, SHARED_PIPELINE.kind}:
            yield replace(built_in(context.earlier.build, peer), name=earlier_name(peer.name, context.earlier.version))
        yield peer
    yield from opponents
    yield from case.references
    yield replace(case.peers[0], name=CONTROL)


def measure_case(context: Context, case: Case, options: Options) -> Rounds:
    count = max(min(case.count_min, 5000) // 4, COUNT_MIN) if context.smoke else case.count_min
    with_cpp = [replace(case, peers=(case.cpp,), choices=case.cpp_choices)] if case.cpp_choices else []
    opponents = [tuned_opponent(context, each, options, 5 * count if context.smoke else count) for each in (case, *with_cpp)]
    copying = {NO_REP_MOVSB: dict(opponents[0].tuning).get(NO_REP_MOVSB, False)}  # the same for all
    timing = case.timing(context)
    runs = {
        peer.name: Timed(timing, partial(transfer, timing, peer, {**case.settings(peer), **options, **copying}), count)
        for peer in contenders(context, case, opponents)
    }
    rounds = interleave(timing, case.name, runs)
    for peer in *case.peers[:-1], *opponents, *case.references:
        settings = effective_settings(context, case, peer)
        for sample in rounds[peer.name]:
            sample.update(settings)
    return rounds


def measure(selection: Sequence[Case], context: Context) -> Results:
    with tempfile.TemporaryDirectory() as folder:
        make_certificate(folder)
        return {
            case.name: measure_case(context, case, {"tls": folder} if case.tls else {})
            for case in selection
            if context.selects(case.name)
        }


def compared(results: Results) -> list[Comparison]:
    known = {case.name: case for case in cases.ALL}
    lines: list[Comparison] = []
    for name, rounds in results.items():
        case = known.get(name, cases.DEFAULT_OPTIONS)
        best = case.peers[-1].name.split()[0].removesuffix("-C")
        references = {peer.name for peer in case.references}
        competing = {contender: samples for contender, samples in rounds.items() if contender not in references}
        for against in LIBRARIES if case.cpp_choices else (best,):
            lines += comparisons.comparisons(name, competing, case.keys, against)
    return lines


def settings_cell(name: str, samples: Sequence[Sample]) -> str:
    """Leaves out the settings that the manual states once."""
    if not samples:
        return ""
    s = samples[0]
    buffers = f"{s['frame'] / KIB:g} KiB"
    if name in {BARE.name, BARE_LOOP.name}:
        return buffers
    credit = f"{s['credit']:g}" if s["credit"] else "adaptive"
    words = [credit + (f"/{s['batch']:g}" if s["batch"] else "")]
    if s["frame"] != cases.DEFAULTS["buffer"]:
        words.append(buffers)
    if s["window"] and name.startswith("Proton"):
        words.append(f"window {s['window']:g}")
    if s.get("unsent_max"):
        words.append(f"{s['unsent_max'] / KIB:g} KiB unsent")
    if s.get("threads", 1) > 1:
        words.append(f"{s['threads']:g} threads")
    if s.get(NO_REP_MOVSB):
        words.append("no `rep movsb`")
    return ", ".join(words)


def is_listed(contender: str) -> bool:
    """The control and an earlier release appear only in ratios."""
    return contender != CONTROL and not contender.startswith("Version")


def render_bodies(results: Results) -> str:
    """Each contender's latency beside the rate of its bodies, because one can be traded for the other."""
    names = {case.name for case in (cases.BESIDE_BODIES, cases.SLOW_LINE)}
    rows = [
        [case, name, *medians(samples, *cases.PERCENTILES, "streamed_mib")]
        for case, rounds in results.items()
        for name, samples in rounds.items()
        if case in names and is_listed(name)
    ]
    return table(["Work", "Contender", "p50, µs", "p99, µs", "Bodies, MiB/s"], rows) if rows else ""


def render_costs(results: Results) -> str:
    """With streamed bodies, the costs would be those of a small message and the bytes beside it."""
    rows = []
    for case, rounds in results.items():
        for name, samples in rounds.items():
            if not is_listed(name):
                continue
            per_message = [
                "" if samples and samples[0]["streamed_mib"] else " + ".join(medians(samples, *(f"{side}_{what}" for side in SIDES)))
                for what in ("ns", "context_switches", "page_faults")
            ]
            rows.append([case, name, settings_cell(name, samples), *per_message, *medians(samples, "busy_cpus")])
    return table(["Work", "Contender", "Credit/batch", "CPU ns", "Context switches", "Page faults", "Busy CPUs"], rows)


def render_rates(results: Results) -> str:
    return comparisons.render(compared(results))


def render(results: Results) -> str:
    tables = render_rates(results), render_bodies(results), render_costs(results)
    return "\n\n".join(filter(None, tables))

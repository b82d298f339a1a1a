"""Peer-to-peer throughput and latency, and the check of Proton's settings."""

import tempfile
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from . import cases
from .cases import KIB, Case
from .peers import BARE, BARE_LOOP, CLIENT, PROACTOR, PROTON_37, PROTON_40, PROTON_CPP, UNSENT_MAX, Peer, Timed, transfer
from .process import BenchError, Sample, output_of
from .rounds import Context, Results, Rounds, best, interleave, median, medians, ratio_cell, table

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
    if peer.name.startswith("Sluice client"):
        credit = 0 if given.get("adaptive") else given["credit"]
        return defaults | {"credit": credit, "batch": given.get("in_flight", 0)}
    return {
        **dict.fromkeys(["frame", "input", "output"], given["buffer"]),
        "window": defaults["window"] if peer.name.startswith("Sluice") else given["window"],
        "credit": given["credit"],
        "batch": 0 if peer.name == PROTON_CPP.name else given["batch"],
    }


def measure(selection: Sequence[Case], context: Context) -> Results:
    results: Results = {}
    with tempfile.TemporaryDirectory() as folder:
        make_certificate(folder)
        for case in selection:
            if context.only not in case.name:
                continue
            tls = {"tls": folder} if case.tls else {}
            count = max(min(case.count_min, 5000) // 4, COUNT_MIN) if context.smoke else case.count_min
            timing = case.timing(context)
            runs = {
                peer.name: Timed(timing, partial(transfer, timing, peer, {**case.settings(peer), **tls}), count)
                for peer in case.peers
            }
            results[case.name] = interleave(context, case.name, runs)
            for peer in case.peers:
                settings = effective_settings(context, case, peer)
                for sample in results[case.name][peer.name]:
                    sample.update(settings)
    if not results:
        raise BenchError(f"no case has '{context.only}' in its name")
    return results


def against(case: str) -> str:
    return {c.name: c.against for c in (*cases.RATES, *cases.API, *cases.LATENCY)}.get(case, Case.against)


def opponent(case: str, rounds: Rounds, key: str) -> list[Sample]:
    return best(rounds, [name for name in rounds if name.startswith(against(case))], key)


def fastest_opponents(results: Results, *keys: str) -> Results:
    """Drops the opponents that are the best in none of `keys`. A case with a failed opponent stays whole."""
    whole = {case.name for case in cases.LATENCY if case.shows_all}

    def shown(case: str, rounds: Rounds) -> Rounds:
        winners = [opponent(case, rounds, key) for key in keys]
        return {
            name: samples
            for name, samples in rounds.items()
            if not name.startswith(against(case)) or any(samples is winner or not winner for winner in winners)
        }

    return {case: rounds if case in whole else shown(case, rounds) for case, rounds in results.items()}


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
    if s["window"] and not name.startswith("Sluice"):
        words.append(f"window {s['window']:g}")
    return ", ".join(words)


SETTINGS = "Credit/batch"


def render_rates(results: Results) -> str:
    rows = [
        [
            case,
            name,
            *medians(samples, "rate"),
            ratio_cell(samples, opponent(case, rounds, "rate")),
            " + ".join(medians(samples, "sender_ns", "receiver_ns")),
            *medians(samples, "busy_cpus"),
            settings_cell(name, samples),
        ]
        for case, rounds in results.items()
        for name, samples in rounds.items()
    ]
    head = ["Case", "Contender", "Messages/s", "Ratio", "CPU ns, sender + receiver", "Busy CPUs", SETTINGS]
    return table(head, rows)


def render_latency(results: Results) -> str:
    rows, bodies = [], []
    for case, rounds in results.items():
        for name, samples in rounds.items():
            relative = [ratio_cell(samples, opponent(case, rounds, key), key) for key in ("p50_us", "p99_us")]
            rows.append([case, name, *medians(samples, "p50_us", "p99_us"), *relative, settings_cell(name, samples)])
            if median(samples, "streamed_mib") > 0:
                ratio = ratio_cell(samples, opponent(case, rounds, "streamed_mib"), "streamed_mib")
                bodies.append([case, name, *medians(samples, "streamed_mib"), ratio, *medians(samples, "busy_cpus")])
    text = table(["Case", "Contender", "p50 µs", "p99 µs", "p50 ratio", "p99 ratio", SETTINGS], rows)
    head = ["Case", "Contender", "Bodies, MiB/s", "Ratio (higher is better)", "Busy CPUs"]
    return text + ("\n\n" + table(head, bodies) if bodies else "")


PUBLISHED = "Published settings"


def variations(case: Case, peer: Peer) -> Case:
    given = case.settings(peer)
    changes = {
        "Unchanged (noise)": {},
        "Batch ÷ 2": {"batch": max(given["batch"] // 2, 1)},
        "Batch × 2": {"batch": 2 * given["batch"]},
        "Buffers × 4": {"buffer": 4 * given["buffer"]},
        PUBLISHED: {},
        "Credit × 4": {"credit": 4 * given["credit"]},
        "`TCP_NOTSENT_LOWAT`": {"unsent_max": UNSENT_MAX},
        "Window 2,048": {"window": 2048},
        "Window 8,192": {"window": 8192},
    }
    peers = tuple(replace(peer.tuned(**change), name=name) for name, change in changes.items())
    return replace(case, name=f"{case.name}, {peer.name}", peers=peers)


def measure_tuning(context: Context) -> Results:
    selection = [variations(case, peer) for case in cases.TUNING for peer in case.peers if peer.name == PROTON_40.name]
    return measure([variations(cases.SMALL, PROACTOR), *selection], context)


def render_tuning(results: Results) -> str:
    changes = [name for name in next(iter(results.values())) if name != PUBLISHED]
    rows = [
        [case, *(ratio_cell(rounds[name], rounds[PUBLISHED]) for name in changes)] for case, rounds in results.items()
    ]
    return table(["Case", *changes], rows)

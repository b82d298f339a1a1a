"""Benchmarks that run in one process, and instruction counts."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from .process import BenchError, Command, Process, Sample, output_of
from .rounds import ROOT, Context, Results, interleave, medians, number, ratio_cell, table

ENGINE_CASES = {
    "settled/64": "64 B",
    "presettled/64": "64 B, presettled",
    "settled/1024": "1 KiB",
    "presettled/1024": "1 KiB, presettled",
}
CODEC_CASES = {
    "transfer/encode": "Transfer, encode",
    "transfer/decode": "Transfer, decode",
    "message/encode": "`message_writer`, encode",
    "message/decode": "`message_view`, decode",
    "owning/both": "`message`, encode and decode",
}
SLUICE, OLD, NEW = "Sluice", "Proton-C 0.37", "Proton-C 0.40"


def time_case(context: Context, program: str, case: str, items: int = 1) -> Sample:
    options = [f"--benchmark_filter=^{case}$", f"--benchmark_min_time={context.seconds / 4}", "--benchmark_format=json"]
    [run] = json.loads(output_of([context.program(program), *options], 30 + context.seconds))["benchmarks"]
    if run.get("error_occurred"):
        raise BenchError(run["error_message"])
    rate = run["items_per_second"] * items
    return {"rate": rate, "ns": 1e9 / rate}


def measure(program: str, cases: Mapping[str, str], context: Context) -> Results:
    results = {}
    for case, label in cases.items():
        runs = {
            SLUICE: partial(time_case, context, program, f"{case}/sluice"),
            OLD: partial(time_case, context, program, f"{case}/proton"),
            NEW: partial(time_case, context, f"proton-0.40/{program}", f"{case}/proton"),
        }
        results[label] = interleave(context, label, runs)
    return results


def measure_audit(context: Context) -> str:
    context = replace(context, rounds=min(context.rounds, 5))
    results = {}
    for case in "settled/64", "settled/1024":
        label = ENGINE_CASES[case]
        runs = {
            "Auditor": partial(time_case, context, "audit_bench", f"{case}/auditor"),
            # Two engines handle each frame.
            "One engine": partial(time_case, context, "audit_bench", f"{case}/engine", items=2),
        }
        results[label] = interleave(context, label, runs)
    logs = output_of(["python3", ROOT / "bench" / "log_rate.py", context.sluice, "200" if context.smoke else "20000"], 600)
    method = "`sluice audit` on a generated frame log of Broker-J; medians of three rounds:"
    return f"{render(results)}\n\n{method}\n\n{logs.strip()}"


def render(results: Results) -> str:
    ours, *others = next(iter(results.values()), [SLUICE])
    rows = [
        [
            case,
            *(medians(samples, "ns")[0] for samples in rounds.values()),
            *(ratio_cell(rounds[ours], rounds[other]) for other in others),
        ]
        for case, rounds in results.items()
    ]
    return table(
        ["Case", *(f"{name}, ns" for name in (ours, *others)), *(f"Speed, {name} = 1" for name in others)], rows
    )


def rounded(text: str) -> str:
    """Rounds the figures that have more than three significant digits, as in the other tables."""

    def figure(match: re.Match[str]) -> str:
        return number(float(match[0])) if len(match[0].replace(".", "").lstrip("0")) > 3 else match[0]

    return re.sub(r"(?<= )\d+(\.\d+)?(?= )", figure, text)


def own_table(context: Context, command: Command) -> str:
    """The output of a program that prints Markdown. Exit status 1 with a table means that a client was not served."""
    with Process(command, 300) as process:
        status, text = process.finish()
        if status not in {0, 1} or "|" not in text:
            raise process.failure()
        if status == 1 and not context.smoke:
            context.fail("a client was not served", process.failure())
        return rounded(text.strip())


def program_table(program: str, count: int, context: Context) -> str:
    """The program takes a number of messages and a number of rounds."""
    arguments = (count // 50, 1) if context.smoke else (count, min(context.rounds, 5))
    return own_table(context, [context.program(program), *map(str, arguments)])


def node_script_table(script: str, arguments: Sequence[str], context: Context) -> str:
    return own_table(context, ["python3", ROOT / "bench" / script, context.sluice, *arguments])


def count_instructions(context: Context) -> str:
    def count(script: str, program: str, *arguments: str) -> list[str]:
        text = output_of([ROOT / "bench" / script, context.program(program), *arguments], 900)
        return [f"{int(line.split()[-1]):,}" for line in text.splitlines()]

    rows = []
    for label, script, program, cases in (
        ("Engine, both ends", "count_instructions", "engine_bench", ENGINE_CASES),
        ("Codec", "count_codec_instructions", "codec_bench", CODEC_CASES),
    ):
        contenders = (program, "sluice"), (program, "proton"), (f"proton-0.40/{program}", "proton")
        for case in list(cases)[: 1 if context.smoke else None]:
            rows.append([label, cases[case], *(count(script, path, case, who)[0] for path, who in contenders)])
    if not context.smoke:
        counts = [int(n.replace(",", "")) for n in count("count_client_instructions", "socket_bench")]
        for side, plain, observed in zip(("Sender", "Receiver"), counts[:2], counts[2:], strict=True):
            rows.append(["Added by an empty observer", side, f"{observed - plain:,}", "", ""])
    return table(["Layer", "Case", SLUICE, OLD, NEW], rows)


def measure_structs(context: Context) -> str:
    """Instructions by Callgrind, and the CPU time of all contenders in one run."""
    program = context.program("struct_bench")
    counted = output_of([ROOT / "bench" / "count_struct_instructions", program], 900)
    counts = {(case, who): int(count) for case, who, count in map(str.split, counted.splitlines())}
    timed = json.loads(output_of([program, "--benchmark_format=json", f"--benchmark_min_time={context.seconds}"], 300))
    times = {run["name"]: run["cpu_time"] for run in timed["benchmarks"]}
    rows = []
    for case in dict.fromkeys(case for case, _ in counts):
        ours, by_hand, proton = (counts.get((case, who), 0) for who in ("sluice", "by_hand", "proton"))
        beside_proton = [number(proton / ours), number(times[f"{case}/proton"] / times[f"{case}/sluice"])] if proton else ["", ""]
        label = case.replace("_", " ").replace("/", ", ").capitalize().replace("json", "JSON")
        rows.append([label, number(ours), number(by_hand), number(ours / by_hand), *beside_proton])
    return table(["Case", "Sluice's instructions", "By hand", "Ratio", "Proton's instructions, Sluice = 1",
                  "Proton's CPU time, Sluice = 1"], rows)

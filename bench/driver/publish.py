"""Saved results, and writing them into the documentation."""

import json
import os
import platform
import re
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from . import chart, headlines, tcp
from .parts import PARTS, markdown
from .process import BenchError, output_of, proc_field
from .rounds import ROOT, Results

MANUAL, BENCH_PAGE = "docs/reference/performance.md", "bench/README.md"
CHART = "docs/reference/prefetch.svg"
ON_BENCH_PAGE = {
    "costs", "node", "tuning", "engine", "codec", "audit", "dispatcher", "transactions", "instructions", "links",
    "hostile", "floods", "prefetch-brokers",
}
COMPARED_BY = {"rates": ["rate"], "api": ["rate"], "latency": ["p50_us", "p99_us"]}


@dataclass(frozen=True)
class Record:
    machine: str
    command: str
    busy_percent: int
    results: Results | str

    def save(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(asdict(self), indent=1))


def describe_machine() -> str:
    kind = "virtual CPUs" if "hypervisor" in proc_field("/proc/cpuinfo", "flags") else "CPUs"
    memory = int(proc_field("/proc/meminfo", "MemTotal").split()[0]) / 2**20
    return (
        f"{len(os.sched_getaffinity(0))} {kind} of {proc_field('/proc/cpuinfo', 'model name')}, {memory:.0f} GiB, "
        f"{platform.freedesktop_os_release()['PRETTY_NAME']}, Linux {'.'.join(platform.release().split('.')[:2])}, "
        f"g++ {output_of(['g++', '-dumpfullversion'], 60).strip()}"
    )


def busy_percent() -> int:
    """The share of all CPUs that other programs use right now."""

    def ticks() -> list[int]:
        return [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]

    before = ticks()
    time.sleep(0.25)
    spent = [b - a for a, b in zip(before, ticks(), strict=True)]
    idle = spent[3] + spent[4]
    return round(100 * (sum(spent) - idle) / max(sum(spent), 1))


def fill(page: str, block: str, content: str) -> str:
    begin, end = f"<!-- bench:{block} -->", f"<!-- /bench:{block} -->"
    head, _, rest = page.partition(begin)
    _, found, tail = rest.partition(end)
    if not found:
        raise BenchError(f"the documentation has no block from {begin} to {end}")
    return f"{head}{begin}\n{content}\n\n{end}{tail}"


def block(part: str, record: Record | None, origin: str = "") -> str:
    if not record:
        return f"Run `./dev bench {part}` for these figures."
    busy = record.busy_percent > 20 and part not in {"instructions", "links", "hostile"}
    warning = f" (other programs were using {record.busy_percent} % of the CPUs)" if busy else ""
    results = record.results
    if part in COMPARED_BY and not isinstance(results, str):
        results = tcp.fastest_opponents(results, *COMPARED_BY[part])
    return f"`{record.command}`{origin}{warning}:\n\n{markdown(part, results)}"


def publish(folder: Path, root: Path, only: Sequence[str] = ()) -> None:
    """Rewrites every block, so that a page names one machine. `only` selects some
    parts: the other blocks stay, and each new one names its own machine unless its whole page is new.
    The README's table changes only with all the parts that it compares."""
    paths = {part: folder / f"{part}.json" for part in only or PARTS if part != "compare"}
    records = {part: Record(**json.loads(path.read_text())) for part, path in paths.items() if only or path.exists()}
    missing = [part for part in ("broker-j", *COMPARED_BY) if part not in records]
    if missing and not only:
        raise BenchError(f"the README needs more results; run ./dev bench {' '.join(missing)}")
    machine, *others = {record.machine for record in records.values()}
    if others:
        raise BenchError(f"the results in {folder} come from different machines; delete them and measure again")

    version = re.findall(r"project\(\s*sluice\s+VERSION ([\d.]+)", (ROOT / "CMakeLists.txt").read_text("utf-8"))[0]
    changelog = (ROOT / "CHANGELOG.md").read_text("utf-8")
    unreleased = "\n## [Unreleased]" in changelog and f"\n## [{version}]" in changelog
    origin = f"{'Development version after' if unreleased else 'Version'} {version}, measured on {machine}"
    pages = {name: (root / name).read_text("utf-8") for name in (MANUAL, BENCH_PAGE, "README.md")}
    for name, parts in (MANUAL, PARTS.keys() - ON_BENCH_PAGE - {"compare"}), (BENCH_PAGE, ON_BENCH_PAGE):
        is_whole = parts <= paths.keys()
        for part in parts & paths.keys():
            pages[name] = fill(pages[name], part, block(part, records.get(part), "" if is_whole else f". {origin}"))
        if is_whole:
            pages[name] = fill(pages[name], "machine", f"{origin}.")
    samples = {part: record.results for part, record in records.items() if not isinstance(record.results, str)}
    if not missing:
        pages["README.md"] = fill(pages["README.md"], "headlines", headlines.markdown(samples))
        pages["README.md"] = fill(pages["README.md"], "machine", f"{origin}.")
    if "prefetch" in samples:
        pages[CHART] = chart.svg(samples["prefetch"])
    for name, page in pages.items():
        (root / name).write_text(page, "utf-8")
        print(f"wrote {name}")

"""Saved results, and writing them into the documentation."""

import json
import os
import platform
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Self

from . import chart, headlines
from .comparisons import without_earlier
from .parts import COMPONENTS, PARTS
from .process import BenchError, output_of, proc_field
from .rounds import ROOT, Results

HEADLINES_CHART, PREFETCH_CHART = "docs/reference/performance.svg", "bench/prefetch.svg"


@dataclass(frozen=True)
class Record:
    machine: str
    command: str
    busy_percent: int
    results: Results | str

    def save(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(asdict(self), indent=1))

    @classmethod
    def load(cls, path: Path) -> Self:
        return cls(**json.loads(path.read_text()))

    def update(self, path: Path) -> None:
        """Replaces these cases in the saved results, if those were measured in the same way."""
        saved = self.load(path) if path.exists() else None
        if not saved or (saved.machine, saved.command) != (self.machine, self.command):
            return
        if not isinstance(saved.results, str) and not isinstance(self.results, str):
            busy = max(saved.busy_percent, self.busy_percent)
            replace(saved, busy_percent=busy, results=saved.results | self.results).save(path)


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


def origin(machine: str) -> str:
    version = re.findall(r"project\(\s*sluice\s+VERSION ([\d.]+)", (ROOT / "CMakeLists.txt").read_text("utf-8"))[0]
    changelog = (ROOT / "CHANGELOG.md").read_text("utf-8")
    unreleased = "\n## [Unreleased]" in changelog and f"\n## [{version}]" in changelog
    return f"{'Development version after' if unreleased else 'Version'} {version}, measured on {machine}"


def block(part: str, record: Record | None, render: Callable[[Results], str]) -> str:
    if not record:
        return f"Run `./dev bench {part}` for these figures."
    warning = f" (other programs were using {record.busy_percent} % of the CPUs)" if record.busy_percent > 20 else ""
    results = record.results
    if not isinstance(results, str):
        results = render({case: without_earlier(rounds) for case, rounds in results.items()})
    return f"`{record.command}`. {origin(record.machine)}{warning}:\n\n{results}"


def publish(folder: Path, root: Path, only: Sequence[str] = ()) -> None:
    """Rewrites the blocks of the default parts, or of `only`. Each block names its version and machine.
    The README's table and chart change only with all the parts that they compare."""
    parts = only or [name for name, part in PARTS.items() if part.default]
    if printed := [name for name in parts if not PARTS[name].page]:
        raise BenchError(f"no page has a table for {', '.join(printed)}")
    paths = {part: folder / f"{part}.json" for part in parts}
    records = {part: Record.load(path) for part, path in paths.items() if only or path.exists()}
    missing = [part for part in headlines.PARTS if part not in records]
    if missing and not only:
        raise BenchError(f"the README needs more results; run ./dev bench {' '.join(missing)}")
    machine, *others = {record.machine for record in records.values()}
    if others:
        raise BenchError(f"the results in {folder} come from different machines; delete them and measure again")

    blocks = [(PARTS[part].page, part, part, PARTS[part].render) for part in parts]
    blocks += [(COMPONENTS, f"{part}-details", part, details) for part in parts if (details := PARTS[part].details)]
    pages = {page: (root / page).read_text("utf-8") for page, *_ in blocks}
    for page, name, part, render in blocks:
        pages[page] = fill(pages[page], name, block(part, records.get(part), render))
    samples = {part: record.results for part, record in records.items() if not isinstance(record.results, str)}
    if not missing:
        lines = headlines.select(samples)
        summary = f"{headlines.markdown(lines)}\n\n{origin(machine)}."
        pages["README.md"] = fill((root / "README.md").read_text("utf-8"), "headlines", summary)
        pages[HEADLINES_CHART] = chart.headlines_svg(lines)
    if "prefetch" in samples:
        pages[PREFETCH_CHART] = chart.prefetch_svg(samples["prefetch"])
    for name, page in pages.items():
        (root / name).write_text(page, "utf-8")
        print(f"wrote {name}")

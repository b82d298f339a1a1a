#!/usr/bin/env python3
"""Lists the branch outcomes of a layer that no test has taken, from the profiles of clang's source-based coverage.

Each condition of an `if`, a loop, `?:`, `&&` or `||`, and each `case`, has two outcomes. A template counts once, and
a constant not at all.
"""
import argparse
import bisect
import collections
import json
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The files that count, below src/LAYER/. Much of the client's logic is in headers.
PATTERNS = {'engine': ['*.cpp'], 'dispatch': ['*.cpp'], 'client': ['state/*.[ch]pp', 'driver/receiving/*.[ch]pp']}

Condition = tuple[Path, int, int, int, int]  # file; line and column of its start and of its end
Counts = dict[Condition, tuple[int, int]]  # how often it was true and false


def count_outcomes(layer: str, programs: list[Path], profiles: list[Path]) -> Counts:
    merged = profiles[0].with_suffix('.profdata')
    subprocess.run([os.environ.get('LLVM_PROFDATA', 'llvm-profdata'), 'merge', '-o', merged, *profiles], check=True)
    sources = {path for pattern in PATTERNS[layer] for path in (ROOT / 'src' / layer).glob(pattern)}
    report = subprocess.check_output([
        os.environ.get('LLVM_COV', 'llvm-cov'), 'export', '-skip-functions', '-skip-expansions',
        f'-instr-profile={merged}', programs[0], *(f'-object={program}' for program in programs[1:])])
    counts: Counts = collections.defaultdict(lambda: (0, 0))
    for file in json.loads(report)['data'][0]['files']:
        path = Path(file['filename']).resolve()
        if path not in sources:
            continue
        for line, column, last_line, last_column, true, false, *_ in file['branches']:
            before = bisect.bisect(file['segments'], [line, column + 1]) - 1
            if true == false == 0 and file['segments'][before][2] != 0:
                continue  # It ran without an outcome, so it is a constant.
            key = path, line, column, last_line, last_column
            counts[key] = counts[key][0] + true, counts[key][1] + false
    return counts


def untaken(counts: Counts) -> list[tuple[Condition, str]]:
    return [(condition, outcome) for condition, both in sorted(counts.items())
            for outcome, count in zip(('true', 'false'), both, strict=True) if count == 0]


def describe(condition: Condition, outcome: str) -> str:
    path, line, column, last_line, last_column = condition
    text = path.read_text().splitlines()[line - 1][column - 1:last_column - 1 if last_line == line else None]
    return f'  {path.relative_to(ROOT)}:{line}:{column}: never {outcome}: {text}'


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('layer', choices=PATTERNS)
    parser.add_argument('profiles', type=Path, help='a folder with unit-*.profraw and property-*.profraw')
    parser.add_argument('programs', type=Path, nargs='+', help='the test programs that wrote them')
    options = parser.parse_args()
    totals: list[str] = []
    conditions: Counts = {}  # of the first report, which has seen the most constants
    for tests, pattern in ('unit and property tests', '*.profraw'), ('property tests alone', 'property-*.profraw'):
        profiles = sorted(options.profiles.glob(pattern))
        counts = count_outcomes(options.layer, options.programs, profiles) if profiles else {}
        if not counts:
            sys.exit(f'Error: the {tests} left no profile of {options.layer} in {options.profiles}')
        conditions = conditions or counts
        counts = {condition: counts.get(condition, (0, 0)) for condition in conditions}
        lines = [describe(*one) for one in untaken(counts)]
        listing = options.profiles / f'{tests.replace(" ", "-")}.txt'
        listing.write_text(''.join(f'{line}\n' for line in lines))
        if not totals:
            print(*lines, sep='\n')
        totals.append(f'{options.layer}, {tests}: {len(lines)} of {2 * len(counts)} outcomes untaken; see {listing}')
    print(*totals, sep='\n')
    return 0


if __name__ == '__main__':
    sys.exit(main())

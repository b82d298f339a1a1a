"""Builds and tests Sluice with other toolchains and systems, one row at a time.

Each result replaces the row's entry in results.json and in the table of README.md.
"""
import argparse
import json
import os
import re
import subprocess
import sys

from rows import HERE, ROOT, ROWS

RESULTS = HERE / 'results.json'
PAGE = HERE / 'README.md'
TABLE = re.compile(r'^\| Row \| Target \|.*\n(\|.*\n)+', re.M)


def page_with(results: dict[str, dict[str, str]]) -> str:
    lines = ['| Row | Target | Toolchain | Result |', '|---|---|---|---|']
    for name, row in ROWS.items():
        result = results.get(name, {'toolchain': '', 'result': 'Not yet run'})
        lines.append(f'| `{name}` | {row.title} | {result["toolchain"]} | {result["result"]} |')
    text, tables = TABLE.subn('\n'.join(lines) + '\n', PAGE.read_text())
    if tables != 1:
        sys.exit(f'matrix: {PAGE} must have one table of rows')
    return text


def cpu_seconds() -> float:
    return os.times().children_user + os.times().children_system


def run_row(name: str) -> bool:
    print(f'\n== matrix: {name}', flush=True)
    start = cpu_seconds()
    try:
        toolchain, result = ROWS[name].check(ROOT / 'build/matrix' / name)
    except (subprocess.SubprocessError, AssertionError) as error:
        print(f'matrix: {error}', file=sys.stderr)
        toolchain, result = '', 'Failed'
    results = {**json.loads(RESULTS.read_text()), name: {'toolchain': toolchain, 'result': result}}
    RESULTS.write_text(json.dumps(results, indent=2, sort_keys=True) + '\n')
    PAGE.write_text(page_with(results))
    print(f'== matrix: {name}: {result} ({cpu_seconds() - start:.0f} CPU seconds)', flush=True)
    return result != 'Failed'


def main() -> int:
    parser = argparse.ArgumentParser(prog='./dev matrix', description=__doc__)
    parser.add_argument('rows', nargs='*', metavar='ROW', help=f'any of {", ".join(ROWS)}; default: all')
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument('--packages', action='store_true', help='only print the Debian packages that the rows need')
    mode.add_argument('--check', action='store_true', help='only check that README.md matches results.json')
    options = parser.parse_args()
    names = options.rows or list(ROWS)
    if unknown := [name for name in names if name not in ROWS]:
        parser.error(f'unknown row {unknown[0]!r}; choose from {", ".join(ROWS)}')
    if options.packages:
        print(*sorted({package for name in names for package in ROWS[name].packages.split()}))
    elif options.check:
        if PAGE.read_text() != page_with(json.loads(RESULTS.read_text())):
            sys.exit(f'matrix: the table in {PAGE} differs from {RESULTS}; run ./dev matrix')
    else:
        failed = [name for name in names if not run_row(name)]
        print(f'{len(names) - len(failed)} passed, {len(failed)} failed', *failed)
        return 1 if failed else 0
    return 0


if __name__ == '__main__':
    sys.exit(main())

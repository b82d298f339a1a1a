#!/usr/bin/env python3
"""Runs the property tests, each in a process of its own, with the numbers of cases in cases.txt."""
import argparse
import asyncio
import collections
import contextlib
import dataclasses
import fnmatch
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
SECONDS_MAX = 600  # for one test with its usual number of cases
OUTPUT_BYTES_MAX = 20_000  # shown of one failure
EXCUSES = re.compile(r'^excused .*\n', re.M)  # how often each exception to a property has applied
BOILERPLATE = re.compile(r'^(\[[-= A-Z]{10}\] .*|Running main\(\).*|Note: Google Test filter.*| 1 FAILED TEST|Failed)\n', re.M)


@dataclasses.dataclass
class Result:
    test: str
    cases: int
    verdict: str
    seconds: float
    output: str


def usual_cases(test: str) -> int:
    rows = (line.split() for line in (HERE / 'cases.txt').read_text().splitlines() if line[:1].isdigit())
    return next(int(cases) for cases, pattern in rows if re.match(pattern, test))


def list_tests(binary: Path) -> Iterator[str]:
    listing = subprocess.check_output([binary, '--gtest_list_tests', '--gtest_filter=*'], text=True)
    suite = ''
    for line in filter(None, listing.splitlines()):
        if line.startswith(' '):
            yield suite + line.split()[0]
        else:
            suite = line.split()[0]


def select(tests: list[str], family: str) -> list[str]:
    if family in tests:
        return [family]
    stem = family.removesuffix('.cpp')
    source = ''.join(file.read_text() for file in HERE.rglob('*.cpp') if file.as_posix().endswith(f'/{stem}.cpp'))
    in_file = {'.'.join(name) for name in re.findall(r'^(?:TEST|RC_GTEST)\w*\(\s*(\w+),\s*(\w+)', source, re.M)}
    part = re.sub('(?:^|_)([a-z])', lambda match: match[1].upper(), stem)
    return [test for test in tests if test in in_file or fnmatch.fnmatchcase(test, f'*{part}*')]


def repeat_line(options: argparse.Namespace, test: str, cases: int) -> str:
    selection = filter(None, [options.mutant and f'--mutant {options.mutant}', options.folder, test])
    return f'Repeat: ./dev proptest --seed {options.seed} --cases {cases} {" ".join(selection)}'


async def run_test(options: argparse.Namespace, binary: Path, test: str, cases: int) -> Result:
    settings = {'RC_PARAMS': f'seed={options.seed} max_success={cases}', 'SLUICE_REPEAT': repeat_line(options, test, cases),
                'SLUICE_TEST_SEED': str(options.seed % 2**32), 'SLUICE_RUNS': str(cases)}  # for tests without RapidCheck
    if options.histories:
        settings['SLUICE_HISTORIES'] = str(options.histories)
    began = time.monotonic()
    limit = SECONDS_MAX * max(1, cases / usual_cases(test))
    with tempfile.TemporaryFile() as log:
        process = await asyncio.create_subprocess_exec(
            binary, f'--gtest_filter={test}', '--gtest_color=no', cwd=HERE.parent, stdout=log, stderr=log,
            env=os.environ | settings, start_new_session=True)
        try:
            status = await asyncio.wait_for(process.wait(), limit)
            ending = f'exit status {status}' if status >= 0 else f'signal {-status}'
        except TimeoutError:
            ending = f'no result after {limit:.0f} s'
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # The group includes any server that the test started.
            await process.wait()
        log.seek(max(0, log.seek(0, os.SEEK_END) - OUTPUT_BYTES_MAX))
        output = log.read().decode(errors='replace')
    if process.returncode == 0 and '[  PASSED  ] 1 test' in output:
        verdict = 'passed'
    elif process.returncode == 0 and '[  SKIPPED ] 1 test' in output:
        verdict = 'skipped'
    else:
        verdict, output = 'FAILED', f'{BOILERPLATE.sub("", output).strip()}\n{test}: {ending}\n'
    return Result(test, cases, verdict, time.monotonic() - began, output)


def generated_cases(result: Result) -> int:
    """Zero for a test with fixed inputs, which prints no configuration."""
    return result.cases if result.verdict == 'passed' and 'Using configuration:' in result.output else 0


async def run_all(options: argparse.Namespace, tests: dict[str, Path], results: list[Result]) -> None:
    waiting = iter(tests)

    async def work() -> None:
        for test in waiting:
            result = await run_test(options, tests[test], test, options.cases or usual_cases(test))
            results.append(result)
            cases = f'{result.cases:,} cases, ' if generated_cases(result) else ''
            print(f'[{len(results):3}/{len(tests)}] {result.verdict:7} {test} ({cases}{result.seconds:.1f} s)',
                  flush=True)
            if result.verdict != 'passed':
                print(result.output, flush=True)
            else:
                print(*EXCUSES.findall(result.output), sep='', end='', flush=True)

    workers = asyncio.gather(*(work() for _ in range(min(options.jobs, len(tests)))))
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        asyncio.get_running_loop().add_signal_handler(number, workers.cancel)
    with contextlib.suppress(asyncio.CancelledError):
        await workers


def absolute_path(text: str) -> Path:
    return Path(text).resolve()


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument('binary', metavar='BINARY', type=absolute_path, help='sluice_proptests')
    parser.add_argument('family', metavar='FAMILY', nargs='?', default='',
                        help='a file in proptests/, or part of a test name')
    parser.add_argument('--also', metavar='BINARY', type=absolute_path, action='append', default=[],
                        help='another executable with property tests')
    parser.add_argument('--histories', metavar='DIRECTORY', type=absolute_path,
                        help="write the seed and a hash of each generated program's history to DIRECTORY/Suite.Name.txt")
    parser.add_argument('--folder', default='', help='the folder that BINARY was built from, if it has only one')
    parser.add_argument('--mutant', metavar='NAME', default='', help='the mutant that BINARY was built with')
    parser.add_argument('--jobs', metavar='N', type=int, default=os.cpu_count() or 1, help='tests to run at once')
    parser.add_argument('--cases', metavar='N', type=int, help='cases for every property')
    parser.add_argument('--seed', metavar='S', type=int, default=random.randrange(10**9), help='default: a fresh one')
    options = parser.parse_intermixed_args()
    for name, least, most in ('jobs', 1, 2**31 - 1), ('cases', 1, 10**8), ('seed', 0, 2**64 - 1):
        if (value := getattr(options, name)) is not None and not least <= value <= most:
            parser.error(f'--{name} must be between {least} and {most}')
    if options.histories:
        try:
            options.histories.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            parser.error(f'--histories: {error}')
    return options


def main() -> int:
    options = parse_options()
    try:
        known = {test: binary for binary in [options.binary, *options.also] for test in list_tests(binary)}
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f'Error: cannot list the property tests: {error}')
    tests = {test: known[test] for test in select(list(known), options.family)}
    if not tests:
        families = ' '.join(sorted({test.partition('.')[0] for test in known}))
        sys.exit(f"Error: no property test is called '{options.family}'; the families are: {families}")
    print(f'Running {len(tests)} of {len(known)} tests with seed {options.seed}', flush=True)
    began = time.monotonic()
    results: list[Result] = []
    asyncio.run(run_all(options, tests, results))
    counts = collections.Counter(result.verdict for result in results)
    print(f'\n{counts["passed"]} passed, {counts["FAILED"]} failed, {counts["skipped"]} skipped; '
          f'{sum(map(generated_cases, results)):,} cases in {time.monotonic() - began:.0f} s with seed {options.seed}')
    if unfinished := len(tests) - len(results):
        print(f'Interrupted: {unfinished} did not finish')
    for result in results:
        if result.verdict == 'FAILED':
            line = repeat_line(options, result.test, result.cases)
            print(f'FAILED: {result.test}' if line in result.output else line)
    return 1 if counts['FAILED'] or unfinished else 0


if __name__ == '__main__':
    sys.exit(main())

"""Prints where the time of a CI run went: its steps, and its slowest compiled units and tests."""
import xml.etree.ElementTree as ET
from collections.abc import Iterable, Iterator
from pathlib import Path

BUILD = Path('build')
PRESETS = ('quick', 'checked', 'asan', 'tsan')


def lines(path: Path) -> list[list[str]]:
    return [line.split('\t') for line in path.read_text().splitlines() if '\t' in line] if path.exists() else []


def units(preset: str) -> Iterator[tuple[float, str]]:
    latest = {name: int(end) - int(start) for start, end, _, name, _ in lines(BUILD / preset / '.ninja_log')}
    for name, milliseconds in latest.items():
        yield milliseconds / 1000, f'{preset}: {name.removeprefix("CMakeFiles/")}'


def tests(preset: str) -> Iterator[tuple[float, str]]:
    for results in (BUILD / preset).glob('junit.xml'):
        for case in ET.parse(results).iter('testcase'):
            yield float(case.get('time', 0)), f'{preset}: {case.get("name")}'


def print_slowest(what: str, rows: Iterable[tuple[float, str]]) -> None:
    print(f'\n== the ten slowest {what}, in elapsed seconds')
    for seconds, name in sorted(rows, reverse=True)[:10]:
        print(f'{seconds:7.0f}  {name}')


def main() -> None:
    print('\n== steps, in CPU and elapsed seconds; the CPU time of brokers is not included')
    for name, user, system, elapsed in lines(BUILD / 'times.tsv'):
        print(f'{int(user) + int(system):7} {elapsed:>7}  {name}')
    print_slowest('units', (row for preset in PRESETS for row in units(preset)))
    print_slowest('tests', (row for preset in PRESETS for row in tests(preset)))


if __name__ == '__main__':
    main()

#!/usr/bin/env python3
"""Checks that docs/reference/options.md and errors.md are complete.

    reference.py PROJECT_FOLDER

Every member of a client's `..._options` struct and every value of sluice::error needs a table row whose first cell names it
and whose other cells are not empty. A default that is a boolean or a number other than 0 must match the header's. Rows for
names that do not exist are faults too. Prints each fault and exits with 1 if there is one.
"""
import math
import pathlib
import re
import sys
from collections.abc import Iterable, Iterator

OPTIONS, ERRORS = 'docs/reference/options.md', 'docs/reference/errors.md'
STRUCT = re.compile(r'^struct (?:SLUICE_EXPORT )?(\w+_options|terminus)\b[^;{]*\{(.*?)^\};', re.S | re.M)
MEMBER = re.compile(r'(?P<type>[^={]*[\s>])(?P<name>\w+)\s*(?:\{(?P<braced>.*)\}|=(?P<assigned>.*))?', re.S)
UNITS = {'': 1, 'KiB': 2**10, 'MiB': 2**20, 'GiB': 2**30, 'ms': 1, 's': 1000}
Rows = dict[str, list[str]]


def code(header: pathlib.Path) -> str:
    return re.sub(r'//.*', '', header.read_text('utf-8'))


def default(member: re.Match[str]) -> str | float | None:
    """'true', 'false', or a number (times in milliseconds). None for 0 and for anything that is not a literal."""
    text = re.sub(r"std::\w+|[{}'\s]|(?<=\d)u", '', member['braced'] or member['assigned'] or '')
    if text in ('true', 'false'):
        return text
    literal = re.fullmatch(r'(\d[\d.]*(?:\*\d+)*)(?:<<(\d+))?', text)
    if not literal:
        return None
    scale = 1000 if re.search(r'\bseconds', member['type']) else 1
    return math.prod(map(float, literal[1].split('*'))) * 2 ** int(literal[2] or 0) * scale or None


def states(cell: str, value: str | float) -> bool:
    if isinstance(value, str):
        return value in cell
    quantities = re.findall(r'(\d(?:[.,]?\d)*)(?: (KiB|MiB|GiB|ms|s)\b)?', cell)
    return any(float(number.replace(',', '')) * UNITS[unit] == value for number, unit in quantities)


def rows(text: str) -> Rows:
    """The other cells of each table row, by each name in its first cell."""
    found = {}
    for line in re.findall(r'^\| `.*\|$', text, re.M):
        first, *others = (cell.strip() for cell in line[1:-1].split('|'))
        found.update(dict.fromkeys(re.findall(r'`(\w+)`', first), others))
    return found


def compare(page: str, owner: str, names: Iterable[str], listed: Rows) -> Iterator[str]:
    declared = list(names)
    for name in declared:
        if name not in listed:
            yield f'{page}: {owner}::{name} has no row'
        elif len(listed[name]) != 2 or not all(listed[name]):
            yield f'{page}: the row of {owner}::{name} needs three cells with text'
    yield from (f'{page}: there is no {owner}::{name}' for name in listed if name not in declared)


def option_faults(project: pathlib.Path) -> Iterator[str]:
    sections: dict[str, str] = {}
    page = (project / OPTIONS).read_text('utf-8')
    for structs, text in re.findall(r'^## (\w+(?: and \w+)?)\n(.*?)(?=^## |\Z)', page, re.S | re.M):
        for struct in structs.split(' and '):
            sections[struct] = sections.get(struct, '') + text
    for header in sorted((project / 'include/sluice/client').glob('*.hpp')):
        for struct, body in STRUCT.findall(code(header)):
            matches = (MEMBER.fullmatch(statement.strip()) for statement in body.split(';'))
            members = {member['name']: default(member) for member in matches if member}
            listed = rows(sections.pop(struct, ''))
            yield from compare(OPTIONS, struct, members, listed)
            for name, value in members.items():
                if value is not None and name in listed and not states(listed[name][0], value):
                    yield f'{OPTIONS}: the default of {struct}::{name} is not "{listed[name][0]}"'
    yield from (f'{OPTIONS}: there is no struct {name}' for name in sections)


def error_faults(project: pathlib.Path) -> Iterator[str]:
    body = code(project / 'include/sluice/error.hpp').partition('enum class error {')[2].partition('};')[0]
    names = [name for name in re.findall(r'(?:^|,)\s*(\w+)', body) if name != 'none']
    return compare(ERRORS, 'error', names, rows((project / ERRORS).read_text('utf-8')))


def check(project: pathlib.Path) -> list[str]:
    return [*option_faults(project), *error_faults(project)]


if __name__ == '__main__':
    result = check(pathlib.Path(sys.argv[1]))
    print('\n'.join(result) or 'every option and error is documented')
    sys.exit(1 if result else 0)

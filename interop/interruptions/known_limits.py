"""Reads exceptions.toml."""
import re
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

TABLES = tomllib.loads(Path(__file__).with_name('exceptions.toml').read_text())
CELLS_BY_CHANCE = 2  # A short run says nothing about a share.


def entries(table: str, cell: object) -> list[dict[str, Any]]:
    return [entry for entry in TABLES.get(table, ()) if re.fullmatch(entry['cell'], str(cell))]


def forgiven_by(entry: dict[str, Any], harms: Sequence[str]) -> set[str]:
    if not any(re.fullmatch(entry.get('beside', '(?s).*'), harm) for harm in harms):
        return set()
    return {harm for harm in harms if re.fullmatch(entry['harm'], harm)}


def is_excepted(cell: object, harms: Sequence[str]) -> bool:
    return not set(harms).difference(*(forgiven_by(entry, harms) for entry in entries('exception', cell)))


def overused_exceptions(run: Mapping[str, Sequence[str]]) -> list[str]:
    """`run` has the harms of each cell that has run."""
    found = []
    limited = [entry for entry in TABLES['exception'] if 'percent_max' in entry]
    for pattern in dict.fromkeys(entry['cell'] for entry in limited):
        group = [entry for entry in limited if entry['cell'] == pattern]
        percent_max = min(entry['percent_max'] for entry in group)
        matching = [harms for cell, harms in run.items() if re.fullmatch(pattern, cell)]
        used = sum(any(forgiven_by(entry, harms) for entry in group) for harms in matching)
        if used > CELLS_BY_CHANCE and 100 * used > percent_max * len(matching):
            names = ' or '.join(f'"{entry["harm"]}"' for entry in group)
            found.append(f'{names} in {used} of {len(matching)} cells; exceptions.toml allows {percent_max} %')
    return found


def is_omitted(cell: object) -> bool:
    return bool(entries('omission', cell))


def changed_settings(cell: object) -> dict[str, Any]:
    return {entry['name']: entry['value'] for entry in entries('setting', cell)}

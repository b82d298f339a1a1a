"""Generates the manual's table of what happens to a returned message."""
import re
from pathlib import Path

from cells import KINDS, PLAIN, Cell, all_cells
from verdict import Result, numbers, repeated

PAGE = Path(__file__).resolve().parents[2] / 'docs/reference/interop.md'
BEGIN, END = '<!-- returns -->\n', '<!-- /returns -->\n'
HEAD = ['| Broker | Queue | Close | Release | Failure | Rejection |', '|---|---|---|---|---|---|']
CELLS = '/(close|release|modify|reject)/receive/small'
TITLES = {'broker-j': 'Broker-J', 'artemis': 'Artemis', 'activemq': 'ActiveMQ Classic', 'rabbitmq4': 'RabbitMQ 4',
          'sluice': 'Embedded broker'}


def fate(cell: Cell, result: Result) -> str:
    """Of the returned message, or after a close of one that was only prefetched."""
    n = cell.times if cell.scenario.once else cell.target
    if n in result.lost(cell):
        return '**deleted**'
    if n in repeated(numbers(result.left)):
        return '**doubled**'
    if n in numbers(result.dead):
        return 'dead letter at the limit' if cell.kind.limited and result.tries(n) != 1 else 'dead letter'
    is_rejected_again = cell.scenario.action == 'reject' and not cell.kind.keeps
    if not cell.scenario.once and n not in result.done and not is_rejected_again:
        return 'skipped'
    return 'counted' if any(count for m, count in result.seen + result.left if m == n) else 'returns'


def title_of(names: list[str]) -> str:
    """The plain queue stands for all that are like it, and any kind for its own full variants."""
    if PLAIN.name in names:
        return PLAIN.name
    return ', '.join('quorum, below its limit' if name == 'quorum' else name
                     for name in names if not name.startswith(f'full {names[0]} '))


def rows(broker: str, results: dict[str, Result]) -> list[str]:
    """One row for each set of kinds that behave alike."""
    cells = [cell for cell in all_cells() if cell.broker == broker and re.search(CELLS, str(cell))]
    alike: dict[str, list[str]] = {}
    for kind in KINDS[broker]:
        fates = ' | '.join(fate(cell, results[str(cell)]) for cell in cells if cell.kind == kind)
        alike.setdefault(fates, []).append(kind.name)
    return [f'| {TITLES[broker]} | {title_of(names)} | {fates} |' for fates, names in alike.items()]


def update(broker: str, results: dict[str, Result], write: bool) -> bool:
    """Returns whether the page now agrees with the results."""
    before, table, after = re.split(f'{BEGIN}|{END}', PAGE.read_text())
    stated = {name: [row for row in table.splitlines() if row.startswith(f'| {title} |')]
              for name, title in TITLES.items()}
    seen = rows(broker, results)
    if write:
        lines = sum((stated | {broker: seen}).values(), HEAD)
        PAGE.write_text(before + BEGIN + '\n' + '\n'.join(lines) + '\n\n' + END + after)
    elif seen != stated[broker]:
        print(f'{PAGE.name} differs from these rows; if they are right, run with --write-table', *seen, sep='\n')
        return False
    return True

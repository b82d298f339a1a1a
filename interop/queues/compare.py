#!/usr/bin/env python3
"""Compares Sluice with Qpid JMS on each kind of queue of one broker. Run it under interop/with-broker."""
import argparse
import contextlib
import fcntl
import os
import re
import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ('clients', 'support')]
import build
import returns_table
from cells import all_cells, covering_cells
from jobs import Agent


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--agent', default='build/release/interop/queue_agent')
    parser.add_argument('--sluice', default='build/release/tools/sluice')
    parser.add_argument('--clients', default='build/release/clients', help='where the other clients are built')
    parser.add_argument('--jobs', type=int, default=16, help='cells that run at once')
    parser.add_argument('--patience', type=float, default=30, help='seconds that Sluice may make no progress')
    parser.add_argument('--verbose', action='store_true', help='print the results of cells that pass too')
    parser.add_argument('--write-table', action='store_true', help="update this broker's rows in the manual")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument('--all', action='store_true', help="run all cells, and check the manual's table")
    mode.add_argument('--cells', metavar='REGEX', help='run the cells that match broker/kind/scenario/entry/body')
    mode.add_argument('--fields', action='store_true', help='compare the default fields on the wire instead')
    return parser.parse_args()


def build_clients(folder: Path) -> list[str]:
    """Makes Proton importable, and returns the command of the JMS agent."""
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / 'queues.lock', 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        build.build('python', str(folder / 'python'))
        sys.path += map(str, folder.glob('python/lib/python*/site-packages'))
        return [*build.build('java', str(folder / 'java'))[:-1], 'QueueAgent']


def main() -> int:
    options = parse_arguments()
    jms_command = build_clients(Path(options.clients).resolve())
    # These need Proton.
    import fields
    from comparison import Comparison
    from queue_admin import ADMINS

    broker = os.environ['BROKER_NAME']
    with contextlib.ExitStack() as cleanup:
        sluice = cleanup.enter_context(contextlib.closing(Agent([options.agent])))
        jms = cleanup.enter_context(contextlib.closing(Agent(jms_command)))
        admin = ADMINS[broker](cleanup)
        if options.fields:
            return 0 if fields.check(admin, sluice, jms) else 1
        pattern = '.' if options.all else options.cells
        if options.write_table:
            pattern = '|'.join(filter(None, (pattern, returns_table.CELLS)))
        cells = [cell for cell in (all_cells() if pattern else covering_cells())
                 if cell.broker == broker and re.search(pattern or '.', str(cell))]
        if not cells:
            sys.exit(f'no cell of {broker} matches')
        comparison = Comparison(admin, sluice, jms, options)
        passed = comparison.run(cells)
    if options.all or options.write_table:
        passed &= returns_table.update(broker, comparison.results, options.write_table)
    return 0 if passed else 1


if __name__ == '__main__':
    sys.exit(main())

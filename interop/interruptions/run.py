#!/usr/bin/env python3
"""Interrupts each documented pattern on one broker. Run it under interop/with-broker, or with --redis."""
import argparse
import contextlib
import fcntl
import os
import re
import shutil
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ('clients', 'queues', 'support')]
import build
from endings import COLUMNS, covering_endings
from known_limits import overused_exceptions
from matrix import RESTARTS, Cell, all_cells, covering_cells


def frame_range(text: str) -> slice:
    first, _, step = text.partition('+')
    if int(first) < 1 or int(step or 1) < 1:
        raise ValueError
    return slice(int(first) - 1, None, int(step)) if step else slice(int(first) - 1, int(first))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--agent', default='build/release/interop/interruption_agent')
    parser.add_argument('--clients', default='build/release/clients', help='where Proton is built')
    parser.add_argument('--redis', action='store_true', help='start a Redis server and run its cells')
    parser.add_argument('--cells', metavar='REGEX', help='run the cells that match broker/pattern/interruption; '
                        'the default is a covering subset')
    parser.add_argument('--endings', metavar='N', type=int, choices=range(1, len(COLUMNS) + 1),
                        help='run the endings of a receiver instead, so that any N values meet: 2 gives all pairs, '
                        f'and {len(COLUMNS)} every cell')
    parser.add_argument('--frames', metavar='N[+STEP]', type=frame_range, default='1+1',
                        help='cut only after frame N, and every STEP frames from there')
    parser.add_argument('--restarts', action='store_true', help='include the cells that restart or kill the broker')
    parser.add_argument('--jobs', type=int, default=12, help='cells that run at once')
    parser.add_argument('--patience', type=float, default=90, help='seconds to wait for something that must happen')
    parser.add_argument('--verbose', action='store_true', help='print the events of cells that pass too')
    options = parser.parse_args()
    if not options.redis and 'BROKER_NAME' not in os.environ:
        parser.error('run this under interop/with-broker, or with --redis')
    return options


def make_proton_importable(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    with open(folder / 'queues.lock', 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        build.build('python', str(folder / 'python'))
    sys.path += map(str, folder.glob('python/lib/python*/site-packages'))


def choose_cells(broker: str, options: argparse.Namespace) -> list[Cell]:
    if options.endings:
        cells: Sequence[Cell] = covering_endings(broker, options.endings)
    else:
        cells = all_cells(broker) if options.cells else covering_cells(broker)
    return [cell for cell in cells
            if re.search(options.cells or '', str(cell)) and (options.restarts or cell.interruption not in RESTARTS)]


def main() -> int:
    options = parse_arguments()
    if options.redis and not shutil.which('redis-server'):
        print('skipped: redis-server is not installed')
        return 77
    broker = 'redis' if options.redis else os.environ['BROKER_NAME']
    cells = choose_cells(broker, options)
    if not cells:
        sys.exit(f'no cell of {broker} matches; those that restart the broker need --restarts, and endings need --endings')
    make_proton_importable(Path(options.clients).resolve())
    from runner import Runner
    from servers import SERVERS

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    began = time.monotonic()
    with contextlib.closing(SERVERS[broker]()) as server:
        runner = Runner(server, options)
        runner.run(cells)
    counts = ', '.join(f'{count} {verdict}' for verdict, count in runner.verdicts.items())
    print(f'{broker}: {counts} in {time.monotonic() - began:.0f} s')
    overused = overused_exceptions(runner.harms)
    for exception in overused:
        print(f'FAILED: {exception}')
    return 1 if runner.verdicts['FAILED'] or overused else 0


if __name__ == '__main__':
    sys.exit(main())

#!/usr/bin/env python3
"""Checks what docs/guides/reliability.md promises, with no option set. Run it under interop/with-broker."""
import argparse
import contextlib
import os
import re
import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / name) for name in ('clients', 'queues', 'interruptions', 'support')]
from jobs import Agent
from promise_table import cells_of, sample
from run import make_proton_importable


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--agent', default='build/release/interop/promise_agent')
    parser.add_argument('--clients', default='build/release/clients', help='where Proton is built')
    parser.add_argument('--cells', metavar='REGEX', help='run the cells that match situation/way; the default is a sample')
    options = parser.parse_args()
    broker = os.environ['BROKER_NAME']
    cells = cells_of(broker)
    cells = [cell for cell in cells if re.search(options.cells, str(cell))] if options.cells else sample(cells)
    if not cells:
        sys.exit(f'no cell of {broker} matches')
    make_proton_importable(Path(options.clients).resolve())
    # These need Proton.
    from promise_trial import run_trials
    from servers import SERVERS, Broker

    with contextlib.closing(SERVERS[broker]()) as server, contextlib.closing(Agent([options.agent])) as agent:
        assert isinstance(server, Broker)
        failures = run_trials(cells, server, agent)
    for failure in failures:
        print('FAILED', failure)
    print(f'{broker}: {len(cells) - len(failures)} of {len(cells)} cells keep the promise')
    return 1 if failures else 0


if __name__ == '__main__':
    sys.exit(main())

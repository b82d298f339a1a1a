#!/usr/bin/env python3
"""Checks that programs with default options lose no message. Run it under interop/with-broker.

Without --cells, --cases or --soak, it runs CI's sample of both. README.md describes them.
"""
import argparse
import contextlib
import os
import re
import shlex
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / name) for name in ('clients', 'queues', 'interruptions', 'support')]
from jobs import Agent
from promise_cases import FOCUSES, Case, ImpossibleError, draw_case, sample_cases, soak_cases
from promise_table import Cell, cells_of, sample
from run import make_proton_importable


def case_name(text: str) -> str:
    if text.partition(':')[0] not in FOCUSES:
        raise argparse.ArgumentTypeError(f'the focus of {text} is not one of {", ".join(FOCUSES)}')
    return text


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--agent', default='build/release/interop/promise_agent')
    parser.add_argument('--sluice', default=os.environ.get('SLUICE', 'build/release/tools/sluice'))
    parser.add_argument('--clients', default='build/release/clients', help='where Proton and Qpid JMS are built')
    parser.add_argument('--cells', metavar='REGEX', help="run the table's cells that match situation/way")
    parser.add_argument('--cases', metavar='FOCUS:SEED', nargs='+', type=case_name, default=[],
                        help='run these generated cases')
    parser.add_argument('--soak', metavar='N', type=int, help='run a generated case of each focus, and N others')
    parser.add_argument('--seed', type=int, default=os.environ.get('SLUICE_TEST_SEED', '1'),
                        help='the first seed of --soak')
    parser.add_argument('--jobs', type=int, default=12, help='generated cases that run at once')
    parser.add_argument('--verbose', action='store_true', help="print the programs' whole logs")
    options = parser.parse_args()
    if 'BROKER_NAME' not in os.environ:
        parser.error('run this under interop/with-broker')
    return options


def choose(broker: str, options: argparse.Namespace) -> tuple[list[Case], list[Cell]]:
    if not options.cells and not options.cases and options.soak is None:
        return sample_cases(broker), sample(cells_of(broker))
    cells = [cell for cell in cells_of(broker) if options.cells and re.search(options.cells, str(cell))]
    if options.cells and not cells:
        sys.exit(f'no cell of {broker} matches')
    try:
        cases = [draw_case(broker, name) for name in options.cases]
    except ImpossibleError as error:
        sys.exit(str(error))
    return cases + (soak_cases(broker, options.seed, options.soak) if options.soak is not None else []), cells


def replay_command(broker: str, options: argparse.Namespace) -> str:
    version = [f'BROKER_VERSION={os.environ["BROKER_VERSION"]}'] if os.environ.get('BROKER_VERSION') else []
    return shlex.join([*version, f'SLUICE={options.sluice}', str(HERE.parent / 'with-broker'), broker, '--',
                       str(HERE / 'promise.py'), '--agent', options.agent, '--clients', options.clients, '--cases'])


def main() -> int:
    options = parse_arguments()
    broker, clients = os.environ['BROKER_NAME'], Path(options.clients).resolve()
    cases, cells = choose(broker, options)
    make_proton_importable(clients)
    # These need Proton.
    from promise_generated import Generator
    from promise_trial import run_trials
    from servers import SERVERS, Broker

    failed_cases, failed_cells = 0, []
    with contextlib.closing(SERVERS[broker]()) as server:
        assert isinstance(server, Broker)
        if cases:
            replay = replay_command(broker, options)
            generator = Generator(server, options.agent, options.sluice, clients, replay, options.verbose)
            failed_cases = generator.run(cases, options.jobs)
        if cells:  # They come last, because they kill the broker.
            with contextlib.closing(Agent([options.agent])) as agent:
                failed_cells = run_trials(cells, server, agent)
    for failure in failed_cells:
        print('FAILED', failure)
    print(f'{broker}: {len(cases) - failed_cases} of {len(cases)} cases and '
          f'{len(cells) - len(failed_cells)} of {len(cells)} cells keep the promise')
    return 1 if failed_cases or failed_cells else 0


if __name__ == '__main__':
    sys.exit(main())

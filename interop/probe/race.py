#!/usr/bin/env python3
"""Tests that the listener and the auditor tell racing_client.py from its corrected twin: race.py SLUICE SEEDS SECONDS

The race has to be found within SECONDS for 19 of every 20 seeds. A run ends as soon as it is found.
"""
import contextlib
import json
import pathlib
import subprocess
import sys
import unittest
from collections.abc import Iterator
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'support'))
from audit_support import Proxy
from node_process import running_node

SLUICE, SEEDS, SECONDS = '', 0, 0.0
TWIN_SECONDS = 1
CLIENT = [sys.executable, '-B', str(HERE / 'racing_client.py')]


@contextlib.contextmanager
def judged(seed: int, twin: str, seconds: float) -> Iterator[Iterator[dict[str, Any]]]:
    """Runs the client against `sluice probe --listen`, and yields the probe's records as they come."""
    with contextlib.ExitStack() as stack:
        def start(*command: str) -> subprocess.Popen[str]:
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            return process

        server = start(SLUICE, 'probe', '--seed', str(seed), '--listen', '127.0.0.1:0', '--connections', '1', '--json')
        assert server.stdout and server.stderr
        port = server.stderr.readline().split(':')[-1].strip()
        client = start(*CLIENT, port, twin, str(seconds))
        yield map(json.loads, server.stdout)
        if twin == 'corrected':
            assert (client.wait(60), server.wait(60)) == (0, 0), (client.communicate(), server.communicate())


class Race(unittest.TestCase):
    def test_the_listener_exposes_the_race_on_the_first_connection(self) -> None:
        missed = []
        for seed in range(1, SEEDS + 1):
            with judged(seed, 'racing', SECONDS) as records:
                if not any(record.get('check') == 'next-outgoing-id' for record in records):
                    missed.append(seed)
        print(f'found the race with {SEEDS - len(missed)} of {SEEDS} seeds')
        self.assertLessEqual(len(missed), SEEDS // 20, missed)

    def test_the_listener_passes_the_corrected_twin(self) -> None:
        for seed in range(1, SEEDS + 1):
            with judged(seed, 'corrected', TWIN_SECONDS) as records:
                found = list(records)
                self.assertEqual([record['result'] for record in found if 'result' in record], ['pass'], found)

    def test_the_auditor_accuses_only_the_racing_twin(self) -> None:
        with running_node(SLUICE) as (port, _):
            for twin, seconds, rules in ('racing', SECONDS, {'next-outgoing-id'}), ('corrected', TWIN_SECONDS, set()):
                proxy = Proxy(SLUICE, port)
                try:  # the node ends the session at the first stale flow
                    subprocess.run([*CLIENT, str(proxy.port), twin, str(seconds)], check=True)
                finally:
                    proxy.stop()
                self.assertEqual({finding['rule'] for finding in proxy.findings}, rules)


if __name__ == '__main__':
    SLUICE, SEEDS, SECONDS = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
    unittest.main(argv=sys.argv[:1], warnings='ignore')

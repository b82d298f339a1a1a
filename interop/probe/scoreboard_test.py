#!/usr/bin/env python3
"""Tests how results become the scoreboard: scoreboard_test.py SLUICE PROBE_CLIENT"""
import sys
import unittest
from unittest import mock

import scoreboard
from scoreboard_pages import faults, summary, traces
from scoreboard_results import CATALOGUE, LARGE_LOAD, LONG_LOAD, LONG_SEEDS, Board, Record, Unpublishable

SLUICE = PROBE_CLIENT = ''


def board(**changes: list[Record]) -> Board:
    """Every peer passes three tests, except for the given changes to its first results."""
    records = {}
    for peer in *CATALOGUE['brokers'], *CATALOGUE['clients']:
        changed = [*changes.get(peer.replace('-', '_'), []), {}, {}, {}]
        results = [{'type': 'result', 'id': f'seed {n + 1}', 'result': 'pass', 'faults': [], 'trouble': '', **changed[n]}
                   for n in range(3)]
        records[peer] = [{'type': 'version', 'version': '1'}, *results, *(f for r in results for f in r['faults']),
                         {'type': 'summary', 'error': ''}]
    return Board(CATALOGUE, records)


def failing(check: str, script: str = 'send:1') -> Record:
    return {'result': 'failed', 'faults': [{'type': 'failure', 'check': check, 'text': 'text', 'script': script,
                                            'replay': f"sluice probe 'amqp://127.0.0.1:1' --replay '{script}'",
                                            'diagram': 'THE FRAMES'}]}


class Scoreboard(unittest.TestCase):
    def test_a_fault_counts_once_however_many_tests_meet_it(self) -> None:
        page = summary(board(broker_j=[failing('session-window')] * 3, artemis=[failing('session-window')]))
        self.assertIn('| **Distinct faults** | 1 | 1 | 0 |', page)

    def test_two_symptoms_of_one_fault_count_once(self) -> None:
        mixed = [failing(check, 'send:1 settled:1') for check in ('connection-lost', 'legal-frames-refused')]
        self.assertEqual(list(board(broker_j=mixed).faults()), ['broker-j-presettled'])

    def test_a_shared_engine_has_one_entry_and_one_trace_on_the_other_page(self) -> None:
        both = board(artemis=[failing('session-window')], activemq=[failing('session-window')])
        self.assertEqual(faults(both).count('### '), 1)
        self.assertIn("**Replay:** Artemis with `--replay 'send:1'`\n", faults(both))
        self.assertEqual([page(both).count('THE FRAMES') for page in (summary, faults, traces)], [0, 0, 1])

    def test_a_documented_fault_says_so(self) -> None:
        self.assertIn('**Upstream documentation:** RabbitMQ lists', faults(board(rabbitmq4=[failing('aborted-delivered')])))

    def test_a_run_that_did_not_finish_is_not_a_pass(self) -> None:
        self.assertIn('| Qpid JMS 1 | 3 | 2 | 1 | 0 | 0 | 2 |', summary(board(java=[{'trouble': 'hung'}])))

    def test_an_inconclusive_test_is_explained_and_peer_text_stays_text(self) -> None:
        page = summary(board(artemis=[{'result': 'inconclusive', 'note': 'why`\n<b>'}]))
        self.assertIn("- Artemis, inconclusive in seed 1: `why' <b>`", page)

    def test_unequal_tests_and_unexplained_failures_are_not_published(self) -> None:
        for changes, reason in (({'artemis': [{'type': 'missing'}]}, 'artemis: did not get all tests'),
                                ({'sluice': [failing('session-window')]}, 'sluice, seed 1: no fault'),
                                ({'broker_j': [failing('connection-lost')]}, 'broker-j, seed 1: no fault'),
                                ({'javascript': [{'trouble': 'hung'}]}, 'javascript, seed 1: no fault')):
            with self.assertRaisesRegex(Unpublishable, reason):
                board(**changes)

    def test_every_fault_is_described_and_has_a_cell(self) -> None:
        for name, fault in CATALOGUE['faults'].items():
            self.assertTrue(fault['trigger'] and fault['cost'] and fault['standard'], name)
            self.assertIn(fault['behaviour'], CATALOGUE['behaviours'])
            self.assertLessEqual(set(fault['peers']), set(board().peers))

    @mock.patch('scoreboard.CLIENT_SECONDS', 120)
    def test_sluice_sends_and_receives_on_one_connection_like_the_others(self) -> None:
        for seed, load in (1, LARGE_LOAD), (LONG_SEEDS[0], LONG_LOAD):
            result, _ = scoreboard.probe_connection(SLUICE, [PROBE_CLIENT], seed)
            self.assertEqual((result['result'], result['trouble'], result['faults']), ('pass', '', []))
            self.assertIn(f'{2 * load[0]} messages', str(result).replace(',', ''))


if __name__ == '__main__':
    SLUICE, PROBE_CLIENT = sys.argv[1:]
    unittest.main(argv=sys.argv[:1])

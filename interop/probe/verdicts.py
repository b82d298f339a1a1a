#!/usr/bin/env python3
"""Tests the probe's verdicts on brokers, which a relay makes out of the node: verdicts.py SLUICE"""
import shlex
import sys
import threading
import time
import unittest
from typing import Any
from xml.etree import ElementTree

import probe_harness as amqp
from probe_harness import QUICK, Edit, WithNode, changed, fields_of, has, probe, records, relay, results


class Router(threading.local):
    """Withholds each outcome until its message has been delivered. Each connection has its own thread."""

    def __init__(self) -> None:
        self.outcomes: list[bytes] = []
        self.delivered = 0

    def __call__(self, frame: bytes) -> bytes:
        if frame[8:11] == amqp.DISPOSITION:
            self.outcomes.append(frame)
            frame = b''
        self.delivered += frame[8:11] == amqp.TRANSFER
        while self.outcomes and int.from_bytes(fields_of(self.outcomes[0])[1][1:], 'big') < self.delivered:
            frame += self.outcomes.pop(0)
        return frame


def without_echo(frame: bytes) -> bytes:
    return changed(frame, 9, amqp.FALSE) if frame[8:11] == amqp.FLOW else frame


def cut_at_abort(frame: bytes) -> bytes:
    if has(frame, amqp.TRANSFER, 9, amqp.TRUE):
        raise OSError
    return frame


class Verdicts(WithNode):
    def through(self, *arguments: str, up: Edit = bytes, down: Edit = bytes) -> tuple[int, str]:
        with relay(self.port, up, down) as url:
            done = probe(url, '--json', *arguments)
        return done.returncode, done.stdout

    def failure(self, *arguments: str, up: Edit = bytes, down: Edit = bytes) -> dict[str, Any]:
        status, output = self.through(*arguments, up=up, down=down)
        self.assertEqual(status, 1, output)
        self.assertTrue(records(output, 'failure')[0]['rule'])
        return records(output, 'failure')[0]

    def test_a_router_passes_the_tests_that_need_no_queue(self) -> None:
        status, output = self.through('--long-timeout', '3', *(f'--case={n}' for n in (1.1, 2.1, 3.3, 3.4, 8.8)),
                                      down=Router())
        self.assertEqual((status, results(output)), (0, ['pass', 'pass', 'pass', 'pass', 'unsupported']))

    def test_a_router_that_ignores_a_shut_window_fails(self) -> None:
        found = self.failure('--case', '2.9', '--long-timeout', '3', down=Router(),
                             up=lambda f: changed(f, 1, amqp.uint(99)) if has(f, amqp.FLOW, 1, amqp.ZERO) else f)
        self.assertEqual(found['check'], 'session-window')

    def test_the_trace_of_a_stall_shows_the_unanswered_drain(self) -> None:
        found = self.failure('--replay', 'window=1 burst:6 sync drain:9', *QUICK,
                             up=lambda f: changed(f, 8, amqp.FALSE) if f[8:11] == amqp.FLOW else f)
        self.assertEqual(found['check'], 'drain-unanswered')
        self.assertIn('drain', found['diagram'])

    def test_the_trace_of_a_stall_shows_the_transfer_without_an_outcome(self) -> None:
        found = self.failure('--replay', 'id=70 send:1 sync send:1 pause' + ' flow' * 9, *QUICK,
                             down=lambda f: b'' if has(f, amqp.DISPOSITION, 1, b'\x52\x47') else f)
        self.assertEqual(found['check'], 'no-outcome')
        self.assertIn('delivery-id=71', found['diagram'])

    def test_a_slow_answer_to_a_drain_passes(self) -> None:
        def slow(frame: bytes) -> bytes:
            time.sleep(2 if has(frame, amqp.FLOW, 8, amqp.TRUE) else 0)
            return frame
        status, output = self.through('--case', '4.1', '--timeout', '0.1', up=slow)
        self.assertEqual((status, results(output)), (0, ['pass']))

    def test_a_stall_says_how_long_the_probe_waited_and_cites_no_should(self) -> None:
        found = self.failure('--replay', 'second=1 send:1', *QUICK,
                             down=lambda f: b'' if has(f, amqp.DISPOSITION, 0, amqp.FALSE) else f)
        self.assertEqual((found['check'], found['result'], found['section']), ('no-settlement', 'failed', ''))
        self.assertGreaterEqual(float(found['text'].split()[-2]), 2)
        self.assertIn('rcv-settle-mode=second', found['diagram'])

    def test_settling_first_is_shown_with_the_settle_mode(self) -> None:
        found = self.failure('--replay', 'second=1 send:1',
                             down=lambda f: changed(f, 3, amqp.TRUE) if f[8:11] == amqp.DISPOSITION else f)
        self.assertEqual(found['check'], 'receiver-settled-first')
        self.assertIn('rcv-settle-mode=second', found['diagram'])

    def test_drained_credit_is_not_called_deliveries(self) -> None:
        found = self.failure('--replay', 'drain:4 send:1 credit:1 receive link-echo',
                             down=lambda f: changed(f, 5, amqp.uint(1)) if has(f, amqp.FLOW, 5, b'\x52\x05') else f)
        self.assertIn('1 deliveries + 4 drained credits', found['text'])

    def test_a_connection_loss_that_repeats_is_a_shrunk_failure(self) -> None:
        found = self.failure('--case', '6.7', up=cut_at_abort)
        self.assertEqual((found['check'], found['result']), ('connection-lost', 'failed'))
        self.assertRegex(found['script'], r'^abort:\d+')
        self.assertNotEqual(found['script'], 'abort:3000 send:100')
        self.assertIn('aborted', found['diagram'])

    def test_a_delivery_after_a_confirmed_reduction_breaks_a_must(self) -> None:
        def keep_credit(frame: bytes) -> bytes:
            return changed(frame, 6, b'\x52\x05') if has(frame, amqp.FLOW, 6, amqp.ZERO) else frame
        script = '--replay', 'credit:5 credit:0 link-echo send:1 sync session-echo'
        found = self.failure(*script, up=keep_credit,
                             down=lambda f: changed(f, 6, amqp.ZERO) if has(f, amqp.FLOW, 6, b'\x52\x05') else f)
        self.assertEqual((found['check'], found['result']), ('link-credit', 'MUST broken'))
        self.assertEqual(self.through(*script, up=keep_credit)[0], 0)

    def test_exceeding_the_largest_grant_breaks_a_must(self) -> None:
        found = self.failure('--replay', 'credit:2 credit:0 burst:5 sync session-echo',
                             up=lambda f: changed(f, 6, amqp.uint(9)) if has(f, amqp.FLOW, 6, amqp.ZERO) else f)
        self.assertEqual((found['check'], found['result']), ('link-credit', 'MUST broken'))

    def test_the_case_that_stops_the_broker_is_named_and_can_be_skipped(self) -> None:
        dead = threading.Event()

        def die(frame: bytes) -> bytes:
            if dead.is_set() and frame.startswith(b'AMQP'):
                raise OSError
            if has(frame, amqp.FLOW, 6, amqp.uint(2**31 - 1)):
                dead.set()
            return frame
        cases = '--case', '3.12', '--case', '4.1'
        status, output = self.through(*cases, '--skip', '3.12', up=die)
        self.assertEqual((status, results(output)), (0, ['skipped', 'pass']))
        status, output = self.through(*cases, up=die)
        self.assertEqual(status, 2)
        self.assertIn('stopped answering after 3.12', records(output, 'summary')[0]['error'])

    def test_each_junit_test_has_its_own_text_and_script(self) -> None:
        junit = self.folder / 'junit.xml'
        self.through('--case', '5.1', '--case', '5.2', '--junit', str(junit), *QUICK, up=without_echo)
        for case, kind in zip(ElementTree.parse(junit).getroot(), ('link', 'session'), strict=True):
            self.assertRegex(' '.join(case.findtext('failure', '').split()), f"on the {kind}.*--replay '{kind}-echo'")
            self.assertGreater(float(case.attrib['time']), 0)

    def test_junit_is_well_formed_whatever_the_broker_says(self) -> None:
        junit = self.folder / 'junit.xml'
        why = amqp.error('vendor:oops', '\uffff\ufffe\0]]>')
        self.failure('--replay', 'send:1', '--junit', str(junit),
                     down=lambda f: amqp.framed(f, amqp.CLOSE, why) if f[8:11] == amqp.DISPOSITION else f)
        self.assertIn(r'\uffff\ufffe', ElementTree.parse(junit).findtext('*/failure', ''))

    def test_an_expected_failure_hides_no_other_and_is_reported_when_fixed(self) -> None:
        known = self.folder / 'known.txt'
        known.write_text('# aborts\r\n6.7:connection-lost\r\n', encoding='utf-16')
        arguments = '--expect-file', str(known), '--case', '6.7'
        status, output = self.through(*arguments, up=cut_at_abort)
        self.assertEqual((status, results(output)), (0, ['expected failure']))
        status, output = self.through(*arguments, '--case', '6.8', up=cut_at_abort)
        self.assertEqual((status, results(output)), (1, ['expected failure', 'failed']))
        status, output = self.through(*arguments)
        self.assertEqual((status, records(output, 'fixed')[0]['entry']), (1, '6.7:connection-lost'))

    def test_the_replay_command_keeps_every_option_but_the_password(self) -> None:
        with relay(self.port, cut_at_abort) as url:
            for given in [f'{url}?vhost=a%20b'], [url, '--vhost', "it's"], [f'{url}?hostname=h']:
                kept = [*given, '--user', 'me', '--container-id', 'c', '--timeout', '5', '--replay', 'abort:1 send:1']
                [found] = records(probe(*kept, '--password', 'hush', '--json').stdout, 'failure')
                self.assertEqual(shlex.split(found['replay'])[2:], kept)

    def test_a_duplicate_of_the_last_message_has_credit_to_arrive(self) -> None:
        grants = []

        def watch(frame: bytes) -> bytes:
            if has(frame, amqp.FLOW, 4, amqp.ZERO):
                grants.append([int.from_bytes(field[1:], 'big') for field in fields_of(frame)[5:7]])
            return frame
        self.through('--replay', 'burst:3', '--timeout', '10', up=watch)
        self.assertEqual(grants[-1], [3, 1])  # delivery-count and link-credit

    def test_a_repeated_rejection_with_an_internal_error_fails(self) -> None:
        rejected = amqp.described(b'\x00\x53\x25', amqp.error('amqp:internal-error', 'oops'))
        found = self.failure('--replay', 'send:1',
                             down=lambda f: changed(f, 4, rejected) if f[8:11] == amqp.DISPOSITION else f)
        self.assertIn('rejected with amqp:internal-error (oops)', found['text'])

    def test_any_white_space_separates_steps(self) -> None:
        _, output = self.through('--replay', 'send:3000\r\n\tsync\n')
        self.assertEqual(records(output, 'result')[0]['title'], 'send:3000 sync')


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])

#!/usr/bin/env python3
"""Tests that the probe harms nobody's messages: named_address.py SLUICE [RABBITMQ_URL]"""
import contextlib
import signal
import subprocess
import sys
import threading
import unittest
from collections.abc import Iterator

import probe_harness as amqp
from probe_harness import SLUICE, Edit, WithNode, changed, has, probe, relay


def sluice(*arguments: str) -> str:
    return subprocess.run([SLUICE, *arguments], capture_output=True, text=True, errors='replace', check=True,
                          timeout=100).stdout


def unknown_product(frame: bytes) -> bytes:
    """Keeps the probe from asking the node's management."""
    return frame.replace(b'sluice', b'broker') if frame[8:11] == amqp.OPEN else frame


@contextlib.contextmanager
def consumer(queue: str, got: list[str]) -> Iterator[None]:
    """Runs a consumer, and then adds the probe's messages that it received to `got`."""
    with subprocess.Popen([SLUICE, 'recv', queue, '--format', 'json'], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            sluice('send', queue, '--body', 'first')
            process.stdout.readline()
            yield
        finally:
            process.terminate()
        got += [line for line in process.stdout if 'probe-' in line]


class Node(WithNode):
    def refusal(self, *arguments: str, up: Edit = bytes, down: Edit = unknown_product) -> str:
        with relay(self.port, up, down) as url:
            done = probe(f'{url}/q', '--json', *arguments)
        self.assertEqual((done.returncode, amqp.records(done.stdout, 'failure')), (2, []), done.stderr)
        return done.stderr

    def left(self) -> list[str]:
        return sluice('recv', f'{self.url}/q', '--drain').splitlines()

    def test_a_node_that_delivers_copies_gets_no_message(self) -> None:
        self.assertIn('a stream or a topic', self.refusal(down=lambda f: unknown_product(f).replace(b'move', b'copy')))
        self.assertEqual(self.left(), [])

    def test_a_topic_that_does_not_say_so_gets_only_one_message(self) -> None:
        said = self.refusal('--capability', 'topic', down=lambda f: unknown_product(f).replace(b'copy', b'move'))
        self.assertRegex(said, "a stream or a topic.* 1 of the probe's messages may be left")

    def test_a_node_that_silently_keeps_messages_gets_only_one(self) -> None:
        said = self.refusal(up=lambda f: b'' if f[8:11] == amqp.DISPOSITION else f)
        self.assertRegex(said, "a stream or a topic.* 1 of the probe's messages may be left")

    def test_a_consumer_gets_at_most_the_trial_message(self) -> None:
        got: list[str] = []
        with consumer(f'{self.url}/q', got):
            self.assertIn('consumer', self.refusal('--long-timeout', '1'))
        self.assertEqual(len(got), 1)

    def test_a_broker_that_may_send_settled_gets_no_credit(self) -> None:
        sluice('send', f'{self.url}/q', '--body', 'precious')
        said = self.refusal(up=lambda f: changed(f, 3, b'\x50\x01') if has(f, amqp.ATTACH, 2, amqp.TRUE) else f,
                            down=lambda f: changed(f, 3, b'\x50\x02') if f[8:11] == amqp.ATTACH else unknown_product(f))
        self.assertIn('may deliver settled messages', said)
        self.assertEqual(self.left(), ['precious'])

    def test_messages_behind_a_foreign_one_are_taken_back_or_counted(self) -> None:
        foreign = 1

        def intrude(frame: bytes) -> bytes:
            if has(frame, amqp.BEGIN, 1, b'\x52\x07'):
                sluice('send', f'{self.url}/q', '-n', str(foreign), '--body', 'precious')
            return frame
        script = '--replay', 'id=7 burst:50 sync credit:1 receive'
        self.assertNotIn('may be left', self.refusal(*script, up=intrude))
        self.assertEqual(self.left(), ['precious'])
        foreign = 2
        self.assertRegex(self.refusal(*script, up=intrude), "50 of the probe's messages .* start with 'probe-")
        self.assertEqual(self.left().count('precious'), 2)

    def interrupt(self, *signals: signal.Signals, freeze: bool = False) -> str:
        queued = threading.Event()

        def watch(frame: bytes) -> bytes:
            if has(frame, amqp.FLOW, 9, amqp.TRUE):
                queued.set()
                return b''
            return b'' if freeze and queued.is_set() else frame
        with relay(self.port, watch, unknown_product) as url:
            command = [SLUICE, 'probe', f'{url}/q', '--timeout', '60', '--replay', 'burst:50 sync session-echo']
            signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run under nohup
            with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
                self.assertTrue(queued.wait(100))
                for number in signals:
                    process.send_signal(number)
                return process.communicate(timeout=50)[1]

    def test_a_hangup_leaves_nothing(self) -> None:
        self.assertIn('interrupted', self.interrupt(signal.SIGHUP))
        self.assertEqual(self.left(), [])

    def test_a_second_signal_reports_what_is_left_and_the_next_run_recognises_it(self) -> None:
        self.assertIn("50 of the probe's messages", self.interrupt(signal.SIGINT, signal.SIGTERM, freeze=True))
        self.assertIn('holds a message from an earlier probe', self.refusal())


class RabbitMq(unittest.TestCase):
    def queue(self, kind: str) -> str:
        sluice('rabbitmq', 'declare', f'{sys.argv[2]}/queues/probe-{kind}', '--type', kind)
        return f'/queues/probe-{kind}'

    def refusal(self, queue: str) -> str:
        done = probe(sys.argv[2], '-a', queue, '--case', '1.1')
        self.assertEqual(done.returncode, 2)
        self.assertNotIn('may be left', done.stderr)
        return done.stderr

    def test_a_length_limit_of_the_queue_in_the_url_is_not_blamed(self) -> None:
        url = f'{sys.argv[2]}/queues/probe-limited'
        sluice('rabbitmq', 'declare', url, '--argument', 'x-max-length=5')
        done = probe(url, '--case', '1.1', '--case', '3.3', '--long-timeout', '5', '--json')
        self.assertEqual((done.returncode, amqp.results(done.stdout)), (0, ['pass', 'unsupported']))

    def test_a_stream_is_refused(self) -> None:
        self.assertIn('is a stream', self.refusal(self.queue('stream')))

    def test_a_consumer_gets_nothing(self) -> None:
        queue = self.queue('classic')
        self.assertEqual(probe(sys.argv[2], '-a', queue, '--case', '1.1').returncode, 0)
        got: list[str] = []
        with consumer(sys.argv[2] + queue, got):
            self.assertIn('has a consumer', self.refusal(queue))
        self.assertEqual(got, [])

    def test_refusals_do_not_use_up_the_delivery_limit(self) -> None:
        queue = self.queue('quorum')
        sluice('send', sys.argv[2] + queue, '-n', '3', '--body', 'precious')
        for _ in range(26):
            self.assertIn('is not empty', self.refusal(queue))
        self.assertEqual(sluice('recv', sys.argv[2] + queue, '--count', '3').split(), ['precious'] * 3)


if __name__ == '__main__':
    unittest.main(argv=[sys.argv[0], 'RabbitMq' if sys.argv[2:] else 'Node'])

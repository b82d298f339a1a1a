"""Tests the engine's example: poll_loop_test.py SLUICE POLL_LOOP [PORT_OF_BROKER_J]"""
import contextlib
import os
import pathlib
import random
import select
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import uuid

from broker_faults import Kill, absent, amqp, reject_messages
from frame_relay import CutError
from node_process import running_node

PROGRAM = sys.argv[2]
PATIENCE = 45  # below the engine's idle timeout, which would end a hang


def run(port, *arguments, user='guest', password='guest'):
    return subprocess.run([PROGRAM, '127.0.0.1', str(port).rpartition(':')[2], *map(str, arguments)], text=True,
                          env=os.environ | {'AMQP_USER': user, 'AMQP_PASSWORD': password}, capture_output=True,
                          timeout=PATIENCE, check=False)


class Cut:
    """Passes on so many bytes, even if that splits a frame."""

    def __init__(self, size):
        self.left = size

    def __call__(self, frame):
        passed, self.left = frame[:self.left], self.left - len(frame)
        if self.left < 0:
            raise CutError(passed)
        return passed


class OnBroker(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.queues = [f'test.poll_loop.{uuid.uuid4()}' for _ in range(50)]
        if len(sys.argv) > 3:
            cls.port = int(sys.argv[3])
            return
        users = cls.enterClassContext(tempfile.TemporaryDirectory()) + '/users'
        subprocess.run([amqp.SLUICE, 'passwd', '--stdin', users, 'guest'], input=b'guest\n', check=True)
        cls.port, _ = cls.enterClassContext(running_node(amqp.SLUICE, '--users', users, '--no-auto-create',
                                                         *(f'--queue={name}' for name in cls.queues)))

    def through(self, edit, count):
        with amqp.relay(self.port, downstream=edit) as url:
            return run(url, self.queues.pop(), count)

    def assert_fails(self, done, cause):
        self.assertEqual(done.returncode, 1, done)
        self.assertRegex(done.stderr, cause)
        self.assertNotIn('received', done.stdout)

    def test_sends_and_receives(self):
        for arguments in [0], [2000], [5, 200_000], [500, 0, 'presettled']:
            done = run(self.port, self.queues.pop(), *arguments)
            self.assertEqual(done.returncode, 0, done)
            self.assertRegex(done.stdout, f'{arguments[0]} sent.* and received')

    def test_an_absent_broker_is_reported(self):
        with absent() as url:
            self.assert_fails(run(url), 'cannot connect')

    def test_a_missing_queue_is_reported(self):
        self.assert_fails(run(self.port, 'poll_loop.missing'), 'amqp:not-found')

    def test_a_wrong_or_missing_password_is_reported(self):
        self.assert_fails(run(self.port, password='wrong'), 'refused the credentials')
        self.assert_fails(run(self.port, user=''), 'does not offer .* ANONYMOUS')

    def test_a_rejected_message_is_no_success(self):
        self.assert_fails(self.through(reject_messages, 3), 'did not accept')

    def test_an_unconfirmed_close_is_no_success(self):
        self.assert_fails(self.through(Kill(amqp.CLOSE), 3), 'without a close frame')

    def test_a_cut_at_any_point_is_reported(self):
        points = random.Random(1)
        for size in [int(2 ** points.uniform(2, 15)) for _ in range(25)]:
            with self.subTest(size=size):
                self.assert_fails(self.through(Cut(size), 100_000_000), 'without a close frame')


def frame(descriptor, *fields):
    return amqp.framed(b'\0\0\0\0\2\0\0\0', descriptor, *fields)


def skip_to(peer, descriptor):
    def read(size):
        data = b''
        while len(data) < size:
            data += (part := peer.recv(size - len(data)))
            assert part, 'the program closed the connection'
        return data
    while True:
        head = read(8)
        if not head.startswith(b'AMQP') and read(int.from_bytes(head[:4], 'big') - 8).startswith(descriptor):
            return


class OnSilentPeer(unittest.TestCase):
    """The peer grants much credit and then sends nothing that could wake the loop."""

    @contextlib.contextmanager
    def sending(self, count, size):
        with socket.create_server(('127.0.0.1', 0)) as listener, subprocess.Popen(
                [PROGRAM, *map(str, (*listener.getsockname(), 'q', count, size, 'presettled'))],
                env=os.environ | {'AMQP_USER': ''}, stderr=subprocess.DEVNULL) as program:
            try:
                listener.settimeout(PATIENCE)
                with listener.accept()[0] as peer:
                    peer.settimeout(PATIENCE)
                    self.grant(peer)
                    yield peer, program
            finally:
                program.kill()

    def grant(self, peer):
        sasl, much = b'\0\0\0\0\2\1\0\0', amqp.uint(1_000_000)
        peer.sendall(b'AMQP\3\1\0\0' + amqp.framed(sasl, b'\0\x53\x40', amqp.string('ANONYMOUS', 0xa3)))
        skip_to(peer, b'\0\x53\x41')
        peer.sendall(amqp.framed(sasl, b'\0\x53\x44', b'\x50\0') + b'AMQP\0\1\0\0' + frame(amqp.OPEN, amqp.string('p')))
        skip_to(peer, amqp.BEGIN)
        peer.sendall(frame(amqp.BEGIN, b'\x60\0\0', amqp.ZERO, much, much))
        skip_to(peer, amqp.FLOW)
        peer.sendall(frame(amqp.ATTACH, amqp.string('out'), amqp.ZERO, amqp.TRUE, amqp.NULL, amqp.NULL,
                           amqp.described(amqp.SOURCE), amqp.described(amqp.TARGET))
                     + frame(amqp.FLOW, amqp.ZERO, much, amqp.ZERO, much, amqp.ZERO, amqp.ZERO, much))

    def wait_until_full(self, peer, program):
        """A program that has begun to send sleeps only if the socket is full."""
        self.assertTrue(select.select([peer], [], [], PATIENCE)[0])
        deadline = time.monotonic() + PATIENCE
        while ') S ' not in pathlib.Path(f'/proc/{program.pid}/stat').read_text():
            self.assertLess(time.monotonic(), deadline, 'the program never sleeps')
            time.sleep(0.01)

    def test_sent_events_keep_it_sending_through_a_full_socket(self):
        with self.sending(500, 40_000) as (peer, program):
            self.wait_until_full(peer, program)
            for _ in range(500):
                skip_to(peer, amqp.TRANSFER)

    def test_a_detach_or_end_without_an_error_is_no_success(self):
        for ending in frame(amqp.DETACH, amqp.ZERO, amqp.TRUE), frame(amqp.END):
            with self.sending(1, 0) as (peer, program):
                peer.sendall(ending)
                skip_to(peer, amqp.CLOSE)
                peer.sendall(frame(amqp.CLOSE))
                self.assertEqual(program.wait(PATIENCE), 1)

    def test_it_ends_with_the_connection_while_the_socket_is_full(self):
        for end in socket.socket.close, lambda p: p.shutdown(socket.SHUT_WR), lambda p: p.sendall(frame(amqp.CLOSE)):
            with self.sending(1_000_000, 40_000) as (peer, program):
                self.wait_until_full(peer, program)
                end(peer)
                self.assertEqual(program.wait(PATIENCE), 1)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1], defaultTest='OnBroker' if len(sys.argv) > 3 else None)

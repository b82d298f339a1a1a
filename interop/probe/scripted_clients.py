#!/usr/bin/env python3
"""Tests `sluice probe --listen` with clients that write their own frames: scripted_clients.py SLUICE"""
import contextlib
import pathlib
import socket
import sys
import tempfile
import time
import unittest
from collections.abc import Callable
from xml.etree import ElementTree

import probe_harness as amqp
from probe_harness import FALSE, NULL, TRUE, ZERO, described, records, results, string, uint


class Client:
    """Has a sender on handle 0, which has sent one message."""

    def __init__(self, connection: socket.socket, stop_probe: Callable[[], None]) -> None:
        self.connection, self.stop_probe = connection, stop_probe
        self.sent = 0
        connection.sendall(b'AMQP\0\1\0\0')
        self.write(amqp.OPEN, string('client'))
        self.read_bytes(8)
        self.write(amqp.BEGIN, NULL, ZERO, uint(100), uint(100))
        self.first_id = self.read(amqp.BEGIN)[1]
        self.attach(0, FALSE)
        self.credit = int.from_bytes(self.read(amqp.FLOW)[6][1:], 'big')
        self.send()
        self.read(amqp.DISPOSITION)

    def write(self, descriptor: bytes, *fields: bytes, payload: bytes = b'') -> None:
        self.connection.sendall(amqp.framed(b'\0\0\0\0\2\0\0\0', descriptor, *fields, payload=payload))

    def read_bytes(self, size: int) -> bytes:
        data = b''
        while len(data) < size:
            data += (part := self.connection.recv(size - len(data)))
            if not part:
                raise EOFError
        return data

    def read(self, descriptor: bytes) -> list[bytes]:
        while True:
            size = self.read_bytes(4)
            frame = size + self.read_bytes(int.from_bytes(size, 'big') - 4)
            if frame[8:11] == descriptor:
                return amqp.fields_of(frame)

    def attach(self, handle: int, role: bytes) -> None:
        self.write(amqp.ATTACH, string(f'link{handle}'), uint(handle), role, NULL, NULL,
                   described(amqp.SOURCE, string('q')), described(amqp.TARGET, string('q')), NULL, NULL,
                   ZERO if role == FALSE else NULL)
        self.read(amqp.ATTACH)

    def send(self) -> None:
        self.write(amqp.TRANSFER, ZERO, uint(self.sent), string(str(self.sent), 0xa0), ZERO,
                   payload=b'\x00\x53\x77\x40')
        self.sent += 1

    def flow(self, *link_fields: bytes, behind: int = 0) -> None:
        self.write(amqp.FLOW, self.first_id, uint(100), uint(self.sent - behind), uint(100), *link_fields)

    def close(self, *error: bytes) -> None:
        self.write(amqp.CLOSE, *error)
        self.read(amqp.CLOSE)


def listen(act: Callable[[Client], None], *arguments: str, seed: int = 2) -> tuple[int, str]:
    with amqp.server(amqp.SLUICE, 'probe', '--listen', '127.0.0.1:0', '--connections', '1', '--json',
                     '--seed', str(seed), *arguments) as (port, probe):
        with socket.create_connection(('127.0.0.1', port), timeout=60) as connection, contextlib.suppress(EOFError):
            act(Client(connection, probe.terminate))
        lines = probe.communicate(timeout=60)[0].splitlines(keepends=True)
        return probe.returncode, ''.join(line for line in lines if line.startswith('{'))


def stale_with_spare_credit(client: Client) -> None:
    client.flow(behind=client.credit > 100)
    client.close()


def count_from_zero(client: Client) -> None:
    client.attach(1, TRUE)
    for _ in range(100):
        client.flow()
    client.flow(uint(1), ZERO, ZERO)
    client.close()


class Clients(unittest.TestCase):
    def test_the_second_connection_has_credit_to_spare(self) -> None:
        self.assertEqual([listen(stale_with_spare_credit, seed=seed)[0] for seed in (1, 2)], [0, 1])

    def test_unsettled_deliveries_with_one_tag_break_a_must(self) -> None:
        def reuse_tag(client: Client) -> None:
            client.connection.sendall(b''.join(
                amqp.framed(b'\0\0\0\0\2\0\0\0', amqp.TRANSFER, ZERO, uint(number), string('same', 0xa0), ZERO,
                            payload=b'\x00\x53\x77\x40') for number in (1, 2, 3)))
            client.close()
        status, output = listen(reuse_tag)
        [failure] = records(output, 'failure')
        self.assertEqual((status, failure['check'], failure['section']), (1, 'delivery-tag-in-use', '2.6.12'))

    def test_breaking_only_an_ignored_check_is_unsupported(self) -> None:
        self.assertEqual(results(listen(stale_with_spare_credit, '--ignore', 'next-outgoing-id')[1]), ['unsupported'])

    def test_counting_from_zero_is_one_check_that_shows_the_initial_count(self) -> None:
        found = {seed: f for seed in range(1, 16, 2) for f in records(listen(count_from_zero, seed=seed)[1], 'failure')}
        self.assertEqual({(f['check'], f['section']) for f in found.values()}, {('receiver-delivery-count', '2.7.4')})
        self.assertEqual({f['text'].split()[2] for f in found.values()}, {'least', 'most'})
        for seed, failure in found.items():
            self.assertNotIn('stated before', failure['text'])
            self.assertIn(f'initial-delivery-count={failure["text"].split()[-1]}', failure['diagram'])
            self.assertEqual(listen(count_from_zero, '--zero-ids', seed=seed)[0], 0)
        self.assertEqual(results(listen(count_from_zero, '--ignore', 'receiver-delivery-count', seed=min(found))[1]), ['unsupported'])

    def test_a_failure_with_high_ids_suggests_zero_ids(self) -> None:
        def crash(client: Client) -> None:
            client.close(amqp.error('amqp:internal-error', 'overflow'))
        runs = listen(crash, seed=1), listen(crash, '--zero-ids', seed=1), listen(crash, seed=2)
        self.assertEqual(['--zero-ids' in records(output, 'failure')[0]['hint'] for _, output in runs],
                         [True, False, False])

    def test_an_internal_error_fails_with_its_text_and_the_settings(self) -> None:
        status, output = listen(lambda client: client.close(amqp.error('amqp:internal-error', 'overflow')))
        [failure] = records(output, 'failure')
        self.assertEqual((status, failure['result']), (1, 'failed'))
        self.assertIn('overflow', failure['text'])
        self.assertIn('id=0', failure['settings'])

    def test_an_error_of_the_application_is_no_pass(self) -> None:
        self.assertEqual(results(listen(lambda client: client.close(amqp.error('my:reason', '')))[1]), ['inconclusive'])

    def test_a_crash_fails(self) -> None:
        status, output = listen(lambda _: None)
        self.assertEqual((status, records(output, 'result')[0]['checks']), (1, ['connection-lost']))

    def test_a_hung_client_is_no_pass_but_an_idle_one_is(self) -> None:
        def hang(client: Client) -> None:
            time.sleep(3)
            client.stop_probe()
            client.read(amqp.END)

        def idle(client: Client) -> None:
            time.sleep(1.5)
            client.stop_probe()
            client.read(amqp.CLOSE)
            client.write(amqp.CLOSE)
        self.assertIn('did not answer a close', records(listen(hang)[1], 'result')[0]['note'])
        self.assertEqual(results(listen(idle)[1]), ['pass'])

    def test_junit_has_stable_names_and_times(self) -> None:
        junit = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / 'junit.xml'
        listen(Client.close, '--junit', str(junit))
        suite = ElementTree.parse(junit).getroot()
        self.assertEqual([element.get('name') for element in (suite, *suite)], ['sluice probe', 'seed 2'])
        self.assertRegex(suite[0].attrib['time'], r'^\d+\.\d+$')


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])

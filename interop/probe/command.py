#!/usr/bin/env python3
"""Tests `sluice probe` on loopback: command.py SLUICE [PROBE]"""
import contextlib
import json
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from typing import Any
from xml.etree import ElementTree

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'support'))
from frame_relay import Edit, relay

SLUICE = PROBE = ''
FLOW, TRANSFER, DISPOSITION = b'\x00\x53\x13', b'\x00\x53\x14', b'\x00\x53\x15'


def probe(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([PROBE, 'probe', *arguments], capture_output=True, text=True, timeout=250, check=False)


def records(output: str, kind: str) -> list[dict[str, Any]]:
    return [record for record in map(json.loads, output.splitlines()) if record['type'] == kind]


@contextlib.contextmanager
def server(*command: str) -> Iterator[tuple[int, subprocess.Popen[str]]]:
    """A node or a listening probe, and its port."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            assert process.stdout
            port = next(found for line in process.stdout if (found := re.search(r'127\.0\.0\.1:(\d+)', line)))
            yield int(port[1]), process
        finally:
            process.kill()


def stale_flow(frame: bytes) -> bytes:
    """Lowers a flow's next-outgoing-id, its third field, by one."""
    if frame[8:11] != FLOW:
        return frame
    widths = {0x40: 0, 0x43: 0, 0x52: 1, 0x70: 4}
    at = 14 if frame[11] == 0xc0 else 20
    for _ in range(2):
        at += 1 + widths[frame[at]]
    width = widths[frame[at]]
    value = int.from_bytes(frame[at + 1:at + 1 + width], 'big')
    return frame[:at + 1] + max(value - 1, 0).to_bytes(width, 'big') + frame[at + 1 + width:]


def damage_body(frame: bytes) -> bytes:
    return frame[:-1] + bytes([frame[-1] ^ 1]) if frame[8:11] == TRANSFER and len(frame) > 1000 else frame


def drop_dispositions(frame: bytes) -> bytes:
    return b'' if frame[8:11] == DISPOSITION else frame


class Probe(unittest.TestCase):
    def setUp(self) -> None:
        self.port, _ = self.enterContext(server(SLUICE, 'node', '--listen', '127.0.0.1:0'))
        self.url = f'amqp://127.0.0.1:{self.port}'
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_the_node_is_not_accused(self) -> None:
        done = probe(self.url, '--sequences', '30', '--timeout', '10', '--json')
        self.assertEqual((done.returncode, records(done.stdout, 'failure')), (0, []), done.stderr)
        self.assertGreaterEqual(records(done.stdout, 'summary')[0]['pass'], 85)

    def test_a_failure_is_shrunk_reported_and_replayed(self) -> None:
        junit, html = self.folder / 'junit.xml', self.folder / 'report.html'
        with relay(self.port, downstream=damage_body) as url:
            done = probe(url, '--case', '2.7', '--case', '6.2', '--json', '--junit', str(junit), '--html', str(html))
            [failure] = records(done.stdout, 'failure')
            self.assertEqual((done.returncode, failure['check'], failure['result']), (1, 'content', 'MUST broken'))
            self.assertRegex(failure['script'], r'^send:\d+$')
            self.assertLess(int(failure['script'][5:]), 300000)
            replayed = probe(url, '--replay', failure['script'])
            self.assertEqual(replayed.returncode, 1)
            self.assertIn('content [3.2] MUST broken', replayed.stdout)
        suite = ElementTree.parse(junit).getroot()
        self.assertEqual((suite.get('tests'), len(suite.findall('*/failure'))), ('2', 1))
        self.assertIn("href='#content'", html.read_text())

    def test_a_stall_counts_only_if_a_replay_confirms_it(self) -> None:
        with relay(self.port, downstream=drop_dispositions) as url:
            done = probe(url, '--replay', 'send:1', '--json')
        self.assertEqual([failure['check'] for failure in records(done.stdout, 'failure')], ['no-outcome'])
        first = [drop_dispositions]
        with relay(self.port, downstream=lambda f: first.pop()(f) if first and f[8:11] == DISPOSITION else f) as url:
            done = probe(url, '--replay', 'send:1', '--json')
        self.assertEqual(records(done.stdout, 'result')[0]['result'], 'inconclusive')

    def test_a_message_of_somebody_else_is_not_consumed(self) -> None:
        subprocess.run([SLUICE, 'send', f'{self.url}/q', '-'], input=b'precious\n', check=True, capture_output=True)
        done = probe(f'{self.url}/q')
        self.assertEqual(done.returncode, 2)
        self.assertIn("'q' is not empty", done.stderr)
        left = subprocess.run([SLUICE, 'recv', f'{self.url}/q', '--drain'], check=True, capture_output=True, text=True)
        self.assertIn('precious', left.stdout)
        self.assertEqual(probe(f'{self.url}/q', '--case', '1').returncode, 0)

    def test_what_cannot_run_ends_with_status_2(self) -> None:
        users = str(self.folder / 'users')
        subprocess.run([SLUICE, 'passwd', users, 'me', '--stdin'], input=b'right\n', check=True, capture_output=True)
        with socket.socket() as unused, server(SLUICE, 'node', '--listen', '127.0.0.1:0', '--users', users) as (port, _):
            unused.bind(('127.0.0.1', 0))
            for arguments, says in (([f'amqp://127.0.0.1:{unused.getsockname()[1]}'], 'refused'),
                                    ([f'amqp://me:hush@127.0.0.1:{port}'], 'refused the login'),
                                    ([], 'give the URL'),
                                    ([self.url, '--replay', 'sned:1'], 'sned'),
                                    ([self.url, '--case', '99'], "no case '99'"),
                                    ([self.url, '--ignore', 'nothing'], "no check 'nothing'")):
                done = probe(*arguments)
                self.assertEqual(done.returncode, 2, arguments)
                self.assertIn(says, done.stderr)
                self.assertNotIn('hush', done.stdout + done.stderr)

    def listen_to_a_client(self, edit: Edit) -> tuple[int, str]:
        lines = ''.join(f'{n} {"x" * n * 20}\n' for n in range(100))
        with server(PROBE, 'probe', '--listen', '127.0.0.1:0', '--connections', '2') as (port, listener):
            with relay(port, upstream=edit) as url:
                subprocess.run([SLUICE, 'send', f'{url}/q', '-'], input=lines, text=True, check=True, timeout=100)
                got = subprocess.run([SLUICE, 'recv', f'{url}/q', '--count', '100'], capture_output=True, text=True,
                                     check=True, timeout=100)
            self.assertEqual(got.stdout, lines)
            output = listener.communicate(timeout=100)[0]
            return listener.returncode, output

    def test_the_listener_passes_an_exact_client(self) -> None:
        status, output = self.listen_to_a_client(bytes)
        self.assertEqual(status, 0, output)

    def test_the_listener_exposes_a_stale_flow(self) -> None:
        status, output = self.listen_to_a_client(stale_flow)
        self.assertEqual(status, 1, output)
        self.assertIn('next-outgoing-id [2.5.6] MUST broken', output)


if __name__ == '__main__':
    SLUICE, PROBE = sys.argv[1], sys.argv[-1]
    unittest.main(argv=sys.argv[:1])

"""What the tests of `sluice probe` share. Their first argument is the command."""
import contextlib
import json
import pathlib
import re
import struct
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'support'))
from frame_relay import Edit as Edit
from frame_relay import relay as relay

SLUICE = sys.argv[1]
OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = (bytes([0, 0x53, n]) for n in range(0x10, 0x19))
ERROR, SOURCE, TARGET = b'\x00\x53\x1d', b'\x00\x53\x28', b'\x00\x53\x29'
NULL, TRUE, FALSE, ZERO = b'\x40', b'\x41', b'\x42', b'\x43'
# For tests in which the broker really stalls.
QUICK = '--timeout', '0.5', '--long-timeout', '2'


def probe(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([SLUICE, 'probe', *arguments], capture_output=True, text=True, timeout=250, check=False)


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


def uint(number: int) -> bytes:
    return b'\x70' + struct.pack('>I', number)


def string(text: str, code: int = 0xa1) -> bytes:
    return bytes([code, len(text.encode())]) + text.encode()


def described(descriptor: bytes, *fields: bytes) -> bytes:
    body = b''.join(fields)
    return descriptor + struct.pack('>BII', 0xd0, len(body) + 4, len(fields)) + body


def framed(like: bytes, descriptor: bytes, *fields: bytes, payload: bytes = b'') -> bytes:
    """A frame on the channel of `like`."""
    rest = like[4:8] + described(descriptor, *fields) + payload
    return struct.pack('>I', 4 + len(rest)) + rest


def value_end(data: bytes, at: int) -> int:
    if data[at] == 0:
        return value_end(data, value_end(data, at + 1))
    category = data[at] >> 4
    if category < 10:
        return at + 1 + (0, 1, 2, 4, 8, 16)[category - 4]
    width = 4 if category % 2 else 1
    return at + 1 + width + int.from_bytes(data[at + 1:at + 1 + width], 'big')


def fields_of(frame: bytes) -> list[bytes]:
    """The encoded fields of a performative, padded to ten."""
    fields, at = [], 14 if frame[11] == 0xc0 else 20
    while at < value_end(frame, 8):
        fields.append(frame[at:value_end(frame, at)])
        at += len(fields[-1])
    return fields + [NULL] * (10 - len(fields))


def has(frame: bytes, descriptor: bytes, index: int, value: bytes) -> bool:
    return frame[8:11] == descriptor and fields_of(frame)[index] == value


def changed(frame: bytes, index: int, value: bytes) -> bytes:
    fields = fields_of(frame)
    fields[index] = value
    while fields[-1] == NULL:
        fields.pop()
    return framed(frame, frame[8:11], *fields, payload=frame[value_end(frame, 8):])


def error(condition: str, text: str) -> bytes:
    return described(ERROR, string(condition, 0xa3), string(text))


def results(output: str) -> list[str]:
    return [record['result'] for record in records(output, 'result')]


class WithNode(unittest.TestCase):
    def setUp(self) -> None:
        self.port, _ = self.enterContext(server(SLUICE, 'node', '--listen', '127.0.0.1:0'))
        self.url = f'amqp://127.0.0.1:{self.port}'
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

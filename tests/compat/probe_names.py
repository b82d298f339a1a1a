"""Finds the names of checks and results in the JSON of `sluice probe`."""
import json
import re
import socket
import sys
from collections.abc import Iterator
from pathlib import Path

from processes import Server

PROBE = Path(__file__).resolve().parents[2] / 'tools/probe'
OPEN, BEGIN, ATTACH, FLOW, CLOSE = 0x10, 0x11, 0x12, 0x13, 0x18
NULL, TRUE, SOURCE = b'\x40', b'\x41', bytes.fromhex('005328 c00401 a10171')


def declared_names() -> Iterator[str]:
    """Most names appear only with a broker that has that fault, so this reads the tables that the probe prints from."""
    for check in re.findall(r'own_check \w+\{\s*"(.*?)"', (PROBE / 'checks.hpp').read_text()):
        yield f'name probe-table .check = {json.dumps(check)}'
    results = (PROBE / 'result.hpp').read_text().partition('verdict_names{')[2].partition('}')[0]
    for result in re.findall('"(.*?)"', results):
        yield f'name probe-table .result = {json.dumps(result)}'


def uint(number: int) -> bytes:
    return b'\x70' + (number % 2**32).to_bytes(4)


def frame(descriptor: int, *fields: bytes) -> bytes:
    body = b''.join(fields)
    rest = bytes([2, 0, 0, 0, 0, 0x53, descriptor, 0xc0, len(body) + 1, len(fields)]) + body
    return (4 + len(rest)).to_bytes(4) + rest


def with_wrong_counts(sluice: str, *offsets: int) -> str:
    """The listener's JSON for a client with one receiver per offset, whose delivery-count is wrong by that much."""
    with (Server(sluice, 'probe', '--listen', '127.0.0.1:0', '--connections', '1', '--zero-ids', '--seed', '2',
                 '--json') as probe,
          socket.create_connection(('127.0.0.1', int(probe.wait_for(r'127\.0\.0\.1:(\d+)\D')[1])), 60) as client,
          client.makefile('rb') as replies):
        def exchange(descriptor: int, *fields: bytes, after: bytes = b'') -> None:
            client.sendall(after + frame(descriptor, *fields))
            while size := replies.read(4):
                if replies.read(int.from_bytes(size) - 4)[4:7] == bytes([0, 0x53, descriptor]):
                    return
            sys.exit(f'Error: the probe did not answer frame {descriptor:#x}')

        client.sendall(b'AMQP\0\1\0\0' + frame(OPEN, b'\xa1\1c'))
        replies.read(8)
        window = uint(0), uint(100)
        exchange(BEGIN, NULL, *window, uint(100))
        flows = b''
        for handle, offset in enumerate(offsets):
            exchange(ATTACH, b'\xa1\1%d' % handle, uint(handle), TRUE, NULL, NULL, SOURCE)
            flows += frame(FLOW, *window, *window, uint(handle), uint(offset), uint(0))
        exchange(CLOSE, after=flows)
        probe.wait_for('"type":"summary".*\n')
        return probe.out.read_text()

#!/usr/bin/env python3
"""What floods cost `sluice node`: the round trips of an honest client beside each, and the node's processor time.

    flood_cost.py SLUICE [--seconds N] [--rounds N] [--check] [KIND...]

Each kind has a node of its own, with users. The honest client sends one message after the other (`sluice bench
--window 1`). The processor time is what the node uses in a second of the flood alone. Exit status 1 if the honest client
was not served.
"""
import argparse
import json
import multiprocessing
import os
import select
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time

here = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [here, os.path.join(here, '..', 'interop', 'judges')]
from connect_rate import processor_seconds  # noqa: E402
from hostile_peers import Node  # noqa: E402
from stale_flow import Described, encode, performative, sym, uint  # noqa: E402

AMQP, SASL = b'AMQP\x00\x01\x00\x00', b'AMQP\x03\x01\x00\x00'


def frame(what, /, kind=0, **fields):
    body = encode(performative(what, **fields))
    return struct.pack('>IBBH', 8 + len(body), 2, kind, 0) + body


def log_in(user, password):
    return SASL + frame('sasl-init', kind=1, mechanism=sym('PLAIN'),
                        initial_response=b'\0%s\0%s' % (user.encode(), password.encode()))


def hello():
    return log_in('flood', 'flood') + AMQP + frame('open', container_id='flood', hostname='127.0.0.1') + frame(
        'begin', next_outgoing_id=uint(0), incoming_window=uint(2048), outgoing_window=uint(2048))


def pour(port, octets):
    """The same without end, on a new connection when the node has ended one. What comes back is read and forgotten."""
    octets *= 60000 // len(octets)
    while True:
        with socket.create_connection(('127.0.0.1', port)) as s:
            left = hello()
            s.setblocking(False)
            try:
                while True:
                    readable, writable, _ = select.select([s], [s], [])
                    if readable and not s.recv(1 << 20):
                        break
                    if writable:
                        left = left[s.send(left):] or octets
            except OSError:
                pass


def knock(port, octets, until):
    """Connects, says that, and is gone once the node has answered."""
    while True:
        with socket.create_connection(('127.0.0.1', port)) as s:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            s.sendall(octets)
            got = b''
            try:
                while until not in got:
                    more = s.recv(65536)
                    if not more:
                        break
                    got += more
            except OSError:
                pass


ATTACH = frame('attach', name='flood', handle=uint(0), role=True, source=Described(0x28, ['flooded']),
               target=Described(0x29, []))
OPEN, OUTCOME = b'\x00\x53\x10', b'\x00\x53\x44'
KINDS = {
    'empty frames': (pour, b'\x00\x00\x00\x08\x02\x00\x00\x00'),
    'flows that ask for an echo': (pour, frame('flow', next_incoming_id=uint(0), incoming_window=uint(2048),
                                               next_outgoing_id=uint(0), outgoing_window=uint(2048), echo=True)),
    'dispositions over half of all ids': (pour, frame('disposition', role=True, first=uint(0), last=uint(2**31 - 1),
                                                      settled=True, state=Described(0x24, []))),
    'attaches and detaches': (pour, ATTACH + frame('detach', handle=uint(0), closed=True)),
    'handshakes': (knock, hello(), OPEN),
    'logins with a wrong password': (knock, log_in('flood', 'guess'), OUTCOME),
}


def round_trips(sluice, port, seconds):
    """A second, of an honest client."""
    done = subprocess.run([sluice, 'bench', 'amqp://ann:ann@127.0.0.1:%d' % port, '--window', '1', '--seconds',
                           str(seconds), '--json'], capture_output=True, text=True, timeout=120 + 10 * seconds)
    if done.returncode != 0:
        sys.exit('flood_cost.py: the honest client was not served: %s' % done.stderr)
    return json.loads(done.stdout)['summary']['messages_per_second']


def measure(o, users, flood, *arguments):
    node = Node(o.sluice, '--users', users)
    beside, cost = [], []
    try:
        for _ in range(1 if o.check else o.rounds):
            flooding = multiprocessing.Process(target=flood, args=(node.port, *arguments), daemon=True)
            flooding.start()
            try:
                time.sleep(0.2)  # it is under way
                before, began = processor_seconds(node.process.pid), time.monotonic()
                time.sleep(0.1 if o.check else o.seconds)
                cost.append((processor_seconds(node.process.pid) - before) / (time.monotonic() - began))
                beside.append(round_trips(o.sluice, node.port, o.seconds))
                if not flooding.is_alive():
                    sys.exit('flood_cost.py: the flood has ended by itself')
            finally:
                flooding.kill()
                flooding.join()
    finally:
        node.stop()
    return [statistics.median(x) for x in (beside, cost)]


def main():
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    a.add_argument('sluice')
    a.add_argument('kinds', metavar='KIND', nargs='*', help='of: ' + ', '.join(KINDS))
    a.add_argument('--seconds', type=int, default=3, help='of each measurement')
    a.add_argument('--rounds', type=int, default=3, help='of which the medians are printed')
    a.add_argument('--check', action='store_true', help='check only that the client is served; print no rates')
    o = a.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        users = os.path.join(folder, 'users')
        for name in ('ann', 'flood'):
            subprocess.run([o.sluice, 'passwd', users, name, '--stdin'], input=name, text=True, check=True,
                           capture_output=True)
        if o.check:
            for kind in o.kinds or KINDS:
                if measure(o, users, *KINDS[kind])[0] <= 0:
                    sys.exit('flood_cost.py: no round trip completed during a flood of %s' % kind)
            return
        print('| Flood of | Round trips/s of another client | Share of a CPU that the node uses |\n|---|---|---|')
        for kind in o.kinds or KINDS:
            beside, cost = measure(o, users, *KINDS[kind])
            print('| %s | %d | %.2f |' % (kind, beside, cost), flush=True)


if __name__ == '__main__':
    main()

#!/usr/bin/env python3
"""Shows the race on next-outgoing-id, for `./dev demo race`: show_race.py PORT TAP REPRODUCER

Broker-J listens on 127.0.0.1:PORT. The exit status is 0 only if the broker ends the racing client's session, the
auditor finds its stale flow, and Sluice's runs are clean.
"""
import pathlib
import re
import subprocess
import sys
import threading
import time
from typing import Any

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / folder) for folder in ('judges', 'probe')]
from negative_control import VIOLATION, Tap
from racing_client import CREDIT, IN_FLIGHT, Client

# Broker-J sometimes stops delivering although it has credit. The client then writes no more flows, so it reconnects.
ATTEMPTS_MAX, ATTEMPT_SECONDS = 20, 2
FRAMES_BEFORE, FRAMES_AFTER = 3, 2
SHOWN_FIELDS = 'delivery_id', 'first', 'next_outgoing_id', 'link_credit'
STALE_FLOW = re.compile(r'client->server frame (\d+) .*next-outgoing-id .*expected (\d+).*actual (\d+)')
LOADS = {'the same work': [],
         'with streaming': ['--body', 'mixed', '--extra-flows', '2000', '--expect-deferred']}
COUNTS = 'sent', 'received', 'flows', 'deferred flows', 'stale flows', 'session errors'


class NotShown(Exception):
    """The run did not go as the demo says."""


class WatchedClient(Client):
    """Keeps the frames that it writes."""

    def __init__(self, port: int, racing: bool) -> None:
        super().__init__(port, racing, f'test.race-{time.time_ns()}')
        self.written: dict[int, tuple[str, str, dict[str, Any]]] = {}  # by the auditor's frame number

    def on_written(self, performative: str, fields: dict[str, Any]) -> None:
        thread = 'reader' if threading.current_thread() is threading.main_thread() else 'sender'
        self.written[len(self.written) + 2] = thread, performative, fields  # Frame 1 is sasl-init.

    def line(self, number: int) -> str:
        thread, performative, fields = self.written[number]
        values = ' '.join(f'{name.replace("_", "-")}={fields[name].value}' for name in SHOWN_FIELDS if name in fields)
        return f'frame {number}  {thread} thread  {performative:11} {values}'.rstrip()


def show_frames(client: WatchedClient, findings: list[str]) -> None:
    found = next(filter(None, map(STALE_FLOW.search, findings)), None)
    if not found:
        raise NotShown(f'the auditor found no stale flow; its findings were {findings}')
    stale, due, written = map(int, found.groups())
    print('2. The auditor counted the transfers on the wire, and found the stale flow:\n')
    transfer = max(number for number, frame in client.written.items() if number < stale and frame[1] == 'transfer')
    shown = sorted({transfer, *range(stale - FRAMES_BEFORE, stale + FRAMES_AFTER + 1)} & client.written.keys())
    marks = {transfer: '   <-- on the wire, but not counted yet', stale: f'   <-- {written} written, {due} due'}
    for number in shown:
        print(f'     {client.line(number)}{marks.get(number, "")}')


def run_client(port: int, tap_program: str, racing: bool) -> tuple[WatchedClient, list[str]]:
    """Makes one connection. Returns the client and the auditor's findings."""
    tap = Tap(tap_program, port)
    try:
        client = WatchedClient(tap.port, racing)
        with client.peer.sock:
            client.run(ATTEMPT_SECONDS)
    finally:
        _, findings = tap.finish()
    return client, findings


def show_client(port: int, tap_program: str, racing: bool = True, attempts: int = ATTEMPTS_MAX) -> int:
    """Returns the number of messages that the client sent."""
    print(f'\n1. A client with the race sends and receives on one session, with {IN_FLIGHT} sends in flight and a credit\n'
          f'   of {CREDIT}. It writes each transfer first, and counts it afterwards.', flush=True)
    for _ in range(attempts):
        client, findings = run_client(port, tap_program, racing)
        if client.error:
            break
        print(f'   No error after {client.next_outgoing_id:,} messages sent and {client.received:,} received '
              'on one connection.', flush=True)
    error = client.error.encode('unicode_escape').decode()
    if not error.startswith(VIOLATION):
        raise NotShown(f'the race did not occur: the broker reported {error or "no error"}')
    print(f'   After {client.next_outgoing_id:,} messages, Broker-J ended the session:\n\n     {error}\n')
    show_frames(client, findings)
    return client.next_outgoing_id


def run_sluice(port: int, reproducer: str, options: list[str]) -> dict[str, str]:
    """Returns the reproducer's table of counts."""
    done = subprocess.run([reproducer, '--url', f'amqp://guest:guest@127.0.0.1:{port}', '--in-flight', str(IN_FLIGHT),
                           '--credit', str(CREDIT), '--seconds', '3', '--patience', '60', *options],
                          stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise NotShown(f"Sluice's run was not clean:\n{done.stdout}")
    return dict(re.findall(r'^  ([a-z ]+?) +([\d,]+)', done.stdout, re.M))


def show_sluice(port: int, reproducer: str, messages_min: int) -> None:
    print('\n3. Sluice, with the same broker and auditor. The second run also requests flows while streamed bodies\n'
          '   are being written. Sluice defers such a flow until the transfer is counted.\n\n'
          + ' ' * 19 + ''.join(f'  {name:>8}' for name in COUNTS), flush=True)
    for load, options in LOADS.items():
        counts = run_sluice(port, reproducer, ['--min-transfers', str(messages_min), *options])
        print(f'     {load:14}' + ''.join(f'  {counts[name]:>{max(8, len(name))}}' for name in COUNTS), flush=True)


def main(port: str, tap: str, reproducer: str) -> None:
    try:
        show_sluice(int(port), reproducer, show_client(int(port), tap))
    except (NotShown, OSError) as reason:
        sys.exit(f'\nError: {reason}')
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == '__main__':
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])

#!/usr/bin/env python3
"""A threaded client with a race on next-outgoing-id: racing_client.py PORT racing|corrected SECONDS

It makes one connection to 127.0.0.1. A thread keeps 100 sends in flight, and the reader renews a receiver's credit of
5 on the same session. `racing` writes each transfer outside the lock and counts it afterwards; `corrected` does both
under the lock. Nothing else differs.

Sends that find no credit wait, and the reader writes them when credit arrives. The race therefore needs a peer that
leaves credit and window to spare.
"""
import pathlib
import sys
import threading
import time
import uuid
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'judges'))
from stale_flow import Described, Frame, Peer, encode, uint

IN_FLIGHT = 100
CREDIT = 5
WINDOW = 2048
SENDER, RECEIVER = 0, 1  # handles
ACCEPTED, SOURCE, TARGET, DATA = 0x24, 0x28, 0x29, 0x75
MESSAGE = encode(Described(DATA, b'x' * 20))
SILENCE_SECONDS_MAX = 60
PERFORMATIVES = ('begin', 'attach', 'flow', 'transfer', 'disposition', 'detach', 'end', 'close')


class Client:
    def __init__(self, port: int, racing: bool, address: str = 'race') -> None:
        self.address = address
        self.racing = racing
        self.peer = Peer(port)
        self.socket_lock = threading.Lock()
        self.lock = threading.Condition(threading.Lock())  # guards everything below
        # A message is one frame and all ids start at 0, so this is also the next delivery-id.
        self.next_outgoing_id = 0
        self.window_end = self.credit_end = 0
        self.drained = 0  # credit that drains have used
        self.waiting = self.in_flight = IN_FLIGHT
        self.writing = self.drain = self.echo = self.closed = False
        self.next_incoming_id = self.delivery_count = self.received = 0
        self.handles: dict[int, int] = {}  # ours, by the peer's
        self.error = ''  # the first that the peer sent

    def write(self, performative: str, **fields: Any) -> None:
        frame = self.peer.frame(performative, **fields)
        with self.socket_lock:
            self.peer.raw(frame)
            self.on_written(performative, fields)

    def on_written(self, performative: str, fields: dict[str, Any]) -> None:
        """Lets a subclass see the frames in their order on the wire."""

    def write_flow(self, **link: Any) -> None:
        self.write('flow', next_incoming_id=uint(self.next_incoming_id), incoming_window=uint(WINDOW),
                   next_outgoing_id=uint(self.next_outgoing_id), outgoing_window=uint(2**31 - 1), **link)

    def write_transfer(self) -> None:
        number = self.next_outgoing_id
        if self.racing:
            self.lock.release()
        self.write('transfer', handle=uint(SENDER), delivery_id=uint(number), delivery_tag=b'%d' % number,
                   message_format=uint(0), payload=MESSAGE)
        if self.racing:
            self.lock.acquire()
        self.next_outgoing_id += 1

    def credit(self) -> int:
        return max(self.credit_end - self.next_outgoing_id - self.drained, 0)

    def write_waiting(self) -> None:
        """Writes the sender's frames, unless the other thread is doing so."""
        if self.writing:
            return
        self.writing = True
        while self.waiting and self.credit() and self.next_outgoing_id < self.window_end and not self.closed:
            self.waiting -= 1
            self.write_transfer()
        self.writing = False
        drains = self.drain and self.credit() and not self.waiting
        if drains:
            self.drained += self.credit()
        if (drains or self.echo) and not self.closed:
            self.echo = False
            self.write_flow(handle=uint(SENDER), delivery_count=uint(self.next_outgoing_id + self.drained),
                            link_credit=uint(self.credit()), drain=self.drain)

    def renew_credit(self) -> None:
        self.write_flow(handle=uint(RECEIVER), delivery_count=uint(self.delivery_count), link_credit=uint(CREDIT))

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self.lock.notify_all()
            self.lock.wait_for(lambda: not self.writing)
            self.write('close')

    def on_flow(self, flow: Frame) -> None:
        self.window_end = (flow.next_incoming_id or 0) + flow.incoming_window
        handle = self.handles.get(flow.handle)
        if handle == SENDER:
            self.credit_end = (flow.delivery_count or 0) + flow.link_credit
            self.drain = bool(flow.drain)
            self.echo = self.echo or bool(flow.echo)
        elif flow.echo and handle == RECEIVER:
            self.renew_credit()
        elif flow.echo:
            self.write_flow()
        self.write_waiting()

    def on_transfer(self, transfer: Frame) -> None:
        """Each message fits the smallest frame."""
        self.next_incoming_id += 1
        self.delivery_count += 1
        self.received += 1
        if not transfer.settled:
            self.write('disposition', role=True, first=uint(transfer.delivery_id), settled=True,
                       state=Described(ACCEPTED, []))
        if self.received % (CREDIT // 2) == 0:
            self.renew_credit()

    def on_frame(self, frame: Frame) -> None:
        if frame.name == 'begin':
            self.next_incoming_id, self.window_end = frame.next_outgoing_id, frame.incoming_window
        elif frame.name == 'attach':
            self.handles[frame.handle] = SENDER if frame.role else RECEIVER
            if not frame.role:
                self.delivery_count = frame.initial_delivery_count
                self.renew_credit()
        elif frame.name == 'flow':
            self.on_flow(frame)
        elif frame.name == 'transfer':
            self.on_transfer(frame)
        elif frame.name == 'disposition' and frame.role:
            self.in_flight -= (frame.last or frame.first) - frame.first + 1
            self.lock.notify_all()
        elif frame.name in ('detach', 'end', 'close'):
            self.close()

    def keep_sending(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            with self.lock:
                self.lock.wait_for(lambda: self.in_flight < IN_FLIGHT or self.closed)
                if self.closed:
                    return
                self.in_flight += 1
                self.waiting += 1
                self.write_waiting()
                self.lock.notify_all()
        with self.lock:
            self.lock.wait_for(lambda: self.in_flight == 0 or self.closed)
            self.close()

    def run(self, seconds: float) -> bool:
        """Returns whether the connection ended with the peer's close."""
        # With equal container ids, two of these clients on one broker would steal each other's links.
        self.write('open', container_id=f'racing-client-{uuid.uuid4()}')
        self.write('begin', next_outgoing_id=uint(0), incoming_window=uint(WINDOW), outgoing_window=uint(2**31 - 1))
        self.write('attach', name='out', handle=uint(SENDER), role=False, source=Described(SOURCE, []),
                   target=Described(TARGET, [self.address]), initial_delivery_count=uint(0))
        self.write('attach', name='in', handle=uint(RECEIVER), role=True, source=Described(SOURCE, [self.address]),
                   target=Described(TARGET, []))
        threading.Thread(target=self.keep_sending, args=[seconds], daemon=True).start()
        while frame := self.peer.wait(*PERFORMATIVES, seconds=SILENCE_SECONDS_MAX):
            self.error = self.error or frame.error_text() or ''
            with self.lock:
                if not self.closed:
                    self.on_frame(frame)
            if frame.name == 'close':
                return True
        return False


def main() -> int:
    if len(sys.argv) != 4 or sys.argv[2] not in ('racing', 'corrected'):
        sys.exit(__doc__)
    client = Client(int(sys.argv[1]), racing=sys.argv[2] == 'racing')
    closed = client.run(float(sys.argv[3]))
    print(f'sent={client.next_outgoing_id} received={client.received}')
    return 0 if closed else 1


if __name__ == '__main__':
    sys.exit(main())

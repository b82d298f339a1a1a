"""Generates AMQP conversations and prints them as each program logs frames, without any code of Sluice."""

import json
import random
from collections.abc import Callable
from typing import Any, NamedTuple

CLIENT, SERVER = 0, 1
CODES = {'open': 16, 'begin': 17, 'attach': 18, 'flow': 19, 'transfer': 20, 'disposition': 21, 'detach': 22, 'end': 23, 'close': 24,
         'error': 29, 'accepted': 36, 'source': 40, 'target': 41}


class Composite(NamedTuple):
    name: str
    fields: dict[str, Any]


class Frame(NamedTuple):
    millisecond: int
    side: int
    body: Composite | None  # None is the protocol header
    connection: int = 1


class Run:
    """A client that consumes, produces or both, at a frame every 1 to 9 ms. All is accepted and closed."""

    def __init__(self, chance: random.Random, start: int = 1, connection: int = 1, steps: int = 20, stale: bool = False) -> None:
        self.chance, self.now, self.connection = chance, start, connection
        self.frames: list[Frame] = []
        first = chance.choice((0, 0, 1, 2**32 - 3))
        self.transfers, self.deliveries = [first, 0], [first, 0]
        self.counts, self.credit, self.unsettled = [0, 0], [0, 0], [0, 0]
        self.senders = [SERVER, CLIENT] if stale else chance.choice(([SERVER], [CLIENT], [SERVER, CLIENT]))
        self.open()
        for _ in range(steps):
            chance.choice((self.deliver, self.deliver, self.settle, self.grant))(chance.choice(self.senders))
        if stale:
            self.deliver(CLIENT)
            self.grant(SERVER, behind=1)
        self.close()

    def send(self, side: int, what: str | None, **fields: Any) -> None:
        self.now += self.chance.randint(1, 9)
        present = {name: value for name, value in fields.items() if value is not None}
        self.frames.append(Frame(self.now, side, Composite(what, present) if what else None, self.connection))

    def open(self) -> None:
        for side in CLIENT, SERVER:
            self.send(side, None)
            self.send(side, 'open', container_id=('billing', 'broker')[side])
        for side in CLIENT, SERVER:
            self.send(side, 'begin', remote_channel=0 if side else None, next_outgoing_id=self.transfers[side], incoming_window=9999, outgoing_window=9999)
        for handle, sender in enumerate(self.senders):
            for side in CLIENT, SERVER:
                self.send(side, 'attach', name=f'link{handle}', handle=handle, role=side != sender, source=Composite('source', {'address': 'orders'}),
                          target=Composite('target', {'address': 'orders'}), initial_delivery_count=0 if side == sender else None)

    def grant(self, sender: int, behind: int = 0) -> None:
        self.credit[sender] = max(self.credit[sender], self.chance.randint(1, 3))
        self.send(1 - sender, 'flow', next_incoming_id=self.transfers[sender] % 2**32, incoming_window=9999,
                  next_outgoing_id=(self.transfers[1 - sender] - behind) % 2**32, outgoing_window=9999,
                  handle=self.senders.index(sender), delivery_count=self.counts[sender], link_credit=self.credit[sender])

    def deliver(self, sender: int) -> None:
        if not self.credit[sender]:
            self.grant(sender)
        more, handle = self.chance.random() < 0.1, self.senders.index(sender)
        self.send(sender, 'transfer', handle=handle, delivery_id=self.deliveries[sender] % 2**32, delivery_tag=b'%d' % self.counts[sender],
                  message_format=0, more=more or None)
        if more:
            self.send(sender, 'transfer', handle=handle)
        self.transfers[sender] += 1 + more
        self.credit[sender] -= 1
        for counter in self.deliveries, self.counts, self.unsettled:
            counter[sender] += 1

    def settle(self, sender: int) -> None:
        while self.unsettled[sender]:
            first = (self.deliveries[sender] - self.unsettled[sender]) % 2**32
            self.send(1 - sender, 'disposition', role=True, first=first, settled=True, state=Composite('accepted', {}))
            self.unsettled[sender] -= 1

    def close(self) -> None:
        for sender in self.senders:
            self.settle(sender)
        for what in ('detach', 'end', 'close')[self.chance.randrange(3):]:
            for side in CLIENT, SERVER:
                self.send(side, what, **({'handle': 0, 'closed': True} if what == 'detach' else {}))


def plain(value: Any, quote: str = '') -> str:
    if isinstance(value, str):
        return quote + value + quote
    return value.decode() if isinstance(value, bytes) else str(value).lower()


def java(c: Composite, separator: str, quote: str) -> str:
    def field(name: str, value: Any) -> str:
        text = java(value, separator, quote) if isinstance(value, Composite) else plain(value, '' if name == 'condition' else quote)
        return name[0] + name.title().replace('_', '')[1:] + '=' + (('sender', 'receiver')[value] if name == 'role' else text)
    return c.name.title() + '{' + separator.join(field(*f) for f in c.fields.items()) + '}'


def proton_c(value: Any) -> str:
    if isinstance(value, Composite):
        fields = (f"{k.replace('_', '-')}={':' * (k == 'condition')}{proton_c(v)}" for k, v in value.fields.items())
        return f"@{value.name}({CODES[value.name]}) [{', '.join(fields)}]"
    return hex(value) if type(value) is int else f'b"{value.decode()}"' if isinstance(value, bytes) else plain(value, '"')


def net_lite(value: Any) -> str:
    if isinstance(value, Composite):
        return value.name + '(' + ','.join(f"{k.replace('_', '-')}:{net_lite(v)}" for k, v in value.fields.items()) + ')'
    return value.hex() if isinstance(value, bytes) else str(value)


def rhea(c: Composite) -> str:
    def converted(value: Any) -> Any:
        if isinstance(value, Composite):
            return value.fields if value.name == 'error' else list(value.fields.values())
        return {'type': 'Buffer', 'data': list(value)} if isinstance(value, bytes) else value
    return f'{c.name}#{CODES[c.name]:x} ' + json.dumps({k: converted(v) for k, v in c.fields.items() if v}, separators=(',', ':'))


def sluice_field(name: str, value: Any) -> str:
    if name == 'delivery_tag':
        return f'tag={value.hex()}'
    if name == 'error':
        return 'error={condition} "{description}"'.format(**value.fields)
    if isinstance(value, Composite):
        return f'{name}={value.name}' + ''.join('{' + sluice_field(*f) + '}' for f in value.fields.items())
    return name.replace('_', '-') + '=' + (('sender', 'receiver')[value] if name == 'role' else plain(value, '"'))


def sluice(c: Composite) -> str:
    return ' '.join([c.name, *(sluice_field(*f) for f in c.fields.items())])


def arrow(f: Frame, writer: int = CLIENT) -> str:
    return '->' if f.side == writer else '<-'


def payload(f: Frame, text: str) -> str:
    return text if f.body and f.body.name == 'transfer' else ''


def proton_j(f: Frame) -> str:
    return (java(f.body, ', ', "'") if f.body else 'AMQP') + payload(f, ' (2) "hi"')


FORMATS: dict[str, Callable[[Frame], str]] = {
    'broker-j': lambda f: f"{('RECV', 'SEND')[f.side]}[/127.0.0.1:4000{f.connection}|0] : {java(f.body, ',', '')}" if f.body else '',
    'proton-c': lambda f: f'[0x55d{f.connection}]: AMQP:FRAME:' + (f'0 {arrow(f)} {proton_c(f.body)}' if f.body else f'  {arrow(f)} AMQP') + payload(f, ' (2) hi'),
    'proton-j': lambda f: f'[2116{f.connection}:0] {arrow(f)} {proton_j(f)}',
    'artemis': lambda f: f'[2116{f.connection}:0] {arrow(f, SERVER)} {proton_j(f)}',
    'qpid-jms': lambda f: f"TRACE FRAMES - [2116{f.connection}:0] {('SENT', 'RECV')[f.side]}: {proton_j(f)}",
    'net-lite': lambda f: ('SEND ', 'RECV ')[f.side] + (f'(ch=0) {net_lite(f.body)}' if f.body else 'AMQP 0 1 0 0'),
    'rhea': lambda f: f'rhea:frames [connection-{f.connection}]' + (f':0 {arrow(f)} {rhea(f.body)}' if f.body else f' {arrow(f)} {{ protocol_id: 0 }}'),
    'sluice': lambda f: (arrow(f) + (f' [0] {sluice(f.body)}' if f.body else ' header AMQP 1.0.0') + payload(f, ' (2 octets)')
                         + (f' #{f.connection}' if f.connection > 1 else '')),
}


def timestamp(millisecond: int) -> str:
    return f'2026-03-02T10:{millisecond // 60000:02}:{millisecond % 60000 / 1000:06.3f}Z '


def log_lines(name: str, frames: list[Frame], times: bool = True) -> list[str]:
    """The frames in the order of their times, each close of a server with the end of TCP where the format has it."""
    lines = []
    for f in sorted(frames, key=lambda f: f.millisecond):
        texts = [FORMATS[name](f)]
        if f.side == SERVER and f.body and f.body.name == 'close':
            texts += {'broker-j': [f'RECV[/127.0.0.1:4000{f.connection}] : Underlying connection closed'],
                      'proton-c': [f'[0x55d{f.connection}]:   IO:FRAME:  <- EOS']}.get(name, [])
        lines += [timestamp(f.millisecond) * times + text for text in texts if text]
    return lines

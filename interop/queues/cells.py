"""The tables of queue kinds, scenarios and entry points, and the cells that they generate."""
import re
import zlib
from dataclasses import dataclass, field, replace
from typing import Any

CAPACITY = object()  # In a kind's settings: the number of messages that fill the queue.
DELIVERY_LIMIT = 3


@dataclass(frozen=True)
class Kind:
    name: str
    settings: dict[str, Any] = field(default_factory=dict, compare=False)  # see queue_admin.py
    needs: str = ''  # what each message carries: key, group or priority
    full: str = ''  # what a full queue does: refuses, blocks, drops or pages
    keeps: bool = False  # an accepted message stays
    limited: bool = False  # it has DELIVERY_LIMIT


def broker_j_full(name: str, policy: str, full: str) -> Kind:
    return Kind(name, {'overflowPolicy': policy, 'maximumQueueDepthMessages': CAPACITY}, full=full)


def artemis_full(policy: str, full: str) -> Kind:
    return Kind(f'full ({policy.lower()})',
                {'address': {'addressFullMessagePolicy': policy, 'maxSizeMessages': CAPACITY}}, full=full)


def rabbitmq_full(queue_type: str, policy: str, full: str) -> Kind:
    return Kind(f'full {queue_type} ({policy})',
                {'x-queue-type': queue_type, 'x-overflow': policy, 'x-max-length': CAPACITY}, full=full)


PLAIN = Kind('plain')
SUBSCRIPTION = Kind('durable subscription')
STREAM = Kind('stream', {'x-queue-type': 'stream', 'x-initial-cluster-size': 1}, keeps=True)
KINDS = {
    'broker-j': [
        PLAIN,
        Kind('last-value', {'type': 'lvq', 'lvqKey': 'k'}, needs='key'),
        Kind('non-destructive', {'ensureNondestructiveConsumers': True}, keeps=True),
        Kind('priority', {'type': 'priority'}, needs='priority'),
        Kind('sorted', {'type': 'sorted', 'sortKey': 'k'}, needs='key'),
        Kind('exclusive', {'exclusive': 'LINK'}),
        Kind('grouped', {'messageGroupType': 'STANDARD'}, needs='group'),
        broker_j_full('ring', 'RING', 'drops'),
        broker_j_full('full (reject)', 'REJECT', 'refuses'),
        broker_j_full('full (flow control)', 'PRODUCER_FLOW_CONTROL', 'blocks'),
        broker_j_full('full (flow to disk)', 'FLOW_TO_DISK', 'pages'),
        Kind('delivery limit', {'maximumDeliveryAttempts': DELIVERY_LIMIT}, limited=True),
        SUBSCRIPTION,
    ],
    'artemis': [
        PLAIN,
        Kind('last-value', {'last-value-key': 'k'}, needs='key'),
        Kind('non-destructive', {'non-destructive': True}, keeps=True),
        Kind('priority', needs='priority'),
        Kind('exclusive', {'exclusive': True}),
        Kind('grouped', needs='group'),
        Kind('ring', {'ring-size': CAPACITY}, full='drops'),
        artemis_full('FAIL', 'refuses'),
        artemis_full('BLOCK', 'blocks'),
        artemis_full('DROP', 'drops'),
        artemis_full('PAGE', 'pages'),
        Kind('delivery limit', {'address': {'maxDeliveryAttempts': DELIVERY_LIMIT}}, limited=True),
        SUBSCRIPTION,
    ],
    'activemq': [
        PLAIN,
        Kind('priority', {'policy': 'priority'}, needs='priority'),
        Kind('exclusive', {'policy': 'exclusive'}),
        Kind('grouped', needs='group'),
        Kind('full (block)', {'policy': 'block'}, full='blocks'),  # Refusing is a setting of the whole broker.
        SUBSCRIPTION,
    ],
    'rabbitmq4': [
        PLAIN,
        Kind('priority', {'x-max-priority': 9}, needs='priority'),
        Kind('single active consumer', {'x-single-active-consumer': True}),
        rabbitmq_full('classic', 'reject-publish', 'refuses'),
        rabbitmq_full('classic', 'reject-publish-dlx', 'refuses'),
        rabbitmq_full('classic', 'drop-head', 'drops'),
        Kind('quorum', {'x-queue-type': 'quorum'}),
        rabbitmq_full('quorum', 'reject-publish', 'refuses'),
        rabbitmq_full('quorum', 'drop-head', 'drops'),
        Kind('delivery limit', {'x-queue-type': 'quorum', 'x-delivery-limit': DELIVERY_LIMIT}, limited=True),
        STREAM,
    ],
    'sluice': [
        PLAIN,
        Kind('priority', needs='priority'),
        Kind('full (reject)', {'length_max': CAPACITY, 'full': 'reject'}, full='refuses'),
        Kind('full (withhold)', {'length_max': CAPACITY, 'full': 'withhold'}, full='blocks'),
        Kind('delivery limit', {'deliveries_max': DELIVERY_LIMIT}, limited=True),
        SUBSCRIPTION,
    ],
}


@dataclass(frozen=True)
class Scenario:
    """The application accepts every message but one, the target. With that it pauses, and then takes `action`."""
    name: str = field(compare=False)
    entries: tuple[str, ...] = field(compare=False)
    action: str = 'accept'
    count: int = 12
    pause_ms: int = 0
    once: bool = False  # the target is the first message, and the application then closes
    cut: bool = False  # the connection is cut inside the target
    reconnect: bool = False
    lasting: bool = False  # the target fails beyond a consumer's retry_for, while the other messages succeed
    keep_failed: bool = False  # as by default; the target succeeds after all others
    keeps_receiver: bool = field(default=False, compare=False)  # a dispatcher's, and closes it last


SETTLERS = ('receive', 'on_message', 'consume', 'dispatcher')
HANDLERS = (*SETTLERS, 'responder')
COMMANDS = ('recv', 'move')
SCENARIOS = [
    Scenario('read all', HANDLERS + COMMANDS, count=120),
    Scenario('close', HANDLERS + COMMANDS, once=True, pause_ms=300),
    Scenario('close receiver last', ('dispatcher',), once=True, pause_ms=300, keeps_receiver=True),
    Scenario('close unsettled', ('receive', *COMMANDS, 'bench'), 'hold', once=True, pause_ms=300),
    Scenario('pause', HANDLERS, count=300, pause_ms=1000),
    Scenario('throw', HANDLERS, 'throw'),
    Scenario('keep throwing', ('consume',), 'throw', count=300, lasting=True),
    Scenario('keep failed', ('consume',), 'throw', count=300, lasting=True, keep_failed=True),
    Scenario('release', ('receive',), 'release', pause_ms=300),
    Scenario('modify', ('receive',), 'modify', pause_ms=300),
    Scenario('reject', SETTLERS, 'reject'),
    Scenario('reject and close', ('recv',), 'reject', once=True, pause_ms=300),
    Scenario('roll back', SETTLERS, 'rollback'),
    Scenario('recover', ('dispatcher',), 'recover'),
    Scenario('cut', HANDLERS + COMMANDS, cut=True, reconnect=True),
    Scenario('overfill', ('send', 'pipeline', 'move'), 'send'),
    Scenario('overfill with reconnect', ('send', 'pipeline'), 'send', reconnect=True),
]
BODY_BYTES = {'small': 100, 'large': 200_000}


@dataclass(frozen=True)
class Cell:
    broker: str
    kind: Kind
    scenario: Scenario
    entry: str
    body: str

    def __str__(self) -> str:
        return '/'.join((self.broker, self.kind.name, self.scenario.name, self.entry, self.body))

    @property
    def sends(self) -> bool:
        return self.scenario.action == 'send'

    @property
    def times(self) -> int:
        """How often the action is taken. Some brokers count a delivery without saying so, until the limit."""
        return DELIVERY_LIMIT + 1 if self.kind.limited else 1

    @property
    def count(self) -> int:
        if self.body == 'large':
            return self.scenario.count if self.sends else self.times + 2
        if self.broker == 'artemis' and self.sends and self.kind.full == 'blocks':
            return 1200  # more than a sender's credit
        if self.drops_without_credit and self.scenario.action == 'throw' and self.entry != 'responder':
            return 300  # more than Sluice's prefetch
        return self.scenario.count

    @property
    def drops_without_credit(self) -> bool:
        """Whether the queue deletes a returned message unless a receiver has credit."""
        return self.broker == 'artemis' and self.kind.name == 'last-value'

    @property
    def no_prefetch(self) -> bool:
        return self.drops_without_credit and self.scenario.action in ('release', 'modify')

    @property
    def capacity(self) -> int:
        return self.count // 3 if self.sends or self.kind.full == 'pages' else self.count

    @property
    def target(self) -> int:
        if self.scenario.lasting:
            return 2
        return 0 if self.scenario.once else min(self.count, self.scenario.count) // 2

    def exists(self) -> bool:
        return not any((
            self.body == 'large' and self.kind.needs,  # A large message is only a body.
            self.sends and not self.kind.full,
            self.sends and self.broker == 'activemq' and self.body == 'small',  # Its limit is in bytes.
            self.scenario.action == 'rollback' and self.broker == 'rabbitmq4',  # It has no transactions.
            self.scenario.action == 'hold' and self.entry == 'move' and self.broker == 'activemq',  # No queue refuses.
            # With JMS too, that rejection leaves a message without a body, and the queue cannot be read.
            self.broker == 'artemis' and self.kind.keeps and self.body == 'large'
            and self.reference().scenario.action == 'reject',
            self.kind == SUBSCRIPTION and self.entry in (*COMMANDS, 'bench'),
            self.kind == STREAM and self.entry == 'bench',  # It reads only what it has sent.
            self.scenario.lasting and (self.body == 'large' or self.kind == STREAM),  # Too few others pass it.
            self.scenario.lasting and not self.scenario.keep_failed and not self.kind.limited,  # It would never end.
        ))

    def reference(self) -> 'Cell':
        """What the other client runs. Entry points share it."""
        action = self.scenario.action
        if self.scenario.keep_failed:
            action = 'accept'  # The broker must not notice the failures.
        elif action == 'throw' and self.entry == 'responder':
            action = 'reject'  # That is the responder's contract.
        elif action == 'throw' and not self.scenario.lasting:
            action = 'accept'  # Sluice retries it locally.
        elif action in ('rollback', 'recover') and self.entry == 'dispatcher':
            action = 'accept'  # The same.
        elif action == 'throw':
            action = 'modify'  # A JMS listener that throws releases its message, which evades the limit.
        return replace(self, scenario=replace(self.scenario, action=action), entry='send' if self.sends else 'receive')


def all_cells() -> list[Cell]:
    cells = (Cell(broker, kind, scenario, entry, body) for broker, kinds in KINDS.items() for kind in kinds
             for scenario in SCENARIOS for entry in scenario.entries for body in BODY_BYTES)
    return [cell for cell in cells if cell.exists()]


# Cells in which a client easily does harm. The covering subset always has them.
FRAGILE = re.compile('|'.join((
    r'/(last-value|non-destructive)/(pause/consume|keep failed/consume|close.*|(roll back|recover)/dispatcher)/small',
    r'broker-j/full \(reject\)/overfill.*/small',
    r'broker-j/delivery limit/throw/.*/small',
    r'/delivery limit/keep failed/',
    r'rabbitmq4/delivery limit/close/(receive|on_message)/small',
    r'artemis/plain/reject/receive/large',
)))


def pairs(cell: Cell) -> set[tuple[str, ...]]:
    scenario = cell.scenario.name
    return {(cell.broker, cell.kind.name, 'sends' if cell.sends else 'reads'), (cell.broker, scenario),
            (cell.broker, cell.entry), (scenario, cell.entry), (scenario, cell.body), (cell.entry, cell.body)}


def covering_cells() -> list[Cell]:
    """A fixed subset that has every one of the pairs()."""
    # After a cut, `move` waits for the idle timeout of a broker that does not report its consumers.
    # A known harm costs the whole wait for the missing messages. On a busy machine, `bench` can send before it sees
    # the first message, which displaces others from a full queue.
    cells = [cell for cell in all_cells()
             if not (cell.entry == 'bench' and cell.kind.full)
             and not (cell.entry == 'move' and cell.scenario.cut and cell.broker != 'rabbitmq4')]
    cells.sort(key=lambda cell: zlib.crc32(str(cell).encode()))  # a shuffle that new cells do not disturb
    chosen = [cell for cell in cells if FRAGILE.search(str(cell))]
    covered = {pair for cell in chosen for pair in pairs(cell)}
    for gain in range(len(pairs(cells[0])), 0, -1):
        for cell in cells:
            if len(pairs(cell) - covered) >= gain:
                chosen.append(cell)
                covered |= pairs(cell)
    return chosen

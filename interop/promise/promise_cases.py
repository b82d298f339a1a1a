"""Draws a case from its name: the messages, the program and the events. No I/O."""
import random
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from typing import Any

PREFETCH = 100
HOUR = 3600

LOOPS = ('receive', 'batch', 'async_receive', 'unless_empty', 'drain', 'transaction')
DISPATCHERS = ('dispatcher', 'transacted')
CHANNELS = ('channel_loop', 'channel_ack', 'sluice-channel-recv')
MOVERS = ('sluice-move', 'sluice-restore')
COMMANDS = ('sluice-recv', 'sluice-channel-recv', *MOVERS)
TRANSACTED = ('transaction', 'transacted')
RETURNING = ('short runs', 'lost connections', 'crashes')

# A focus fixes some traits, or narrows them to a tuple, and the seed draws the others. All but `any` have found a loss.
HEALTHY = {'failure': 'none', 'interruption': 'none', 'count': 30}
CONSUMER = {'way': 'consume', 'concurrency': 8, 'origin': 'queue', 'expiry': ('none', 'long'), 'target': 'none'}
GROUPED = CONSUMER | {'groups': 'few', 'count': 600, 'failure': 'none'}
FORWARDED = HEALTHY | {'expiry': ('none', 'long')}
ROUTED = FORWARDED | {'origin': 'topic', 'target': 'queue', 'mark': 'routed', 'is_typed': False}
RETRIED = FORWARDED | {'origin': 'dead letters', 'target': 'back', 'mark': 'duplicate id'}
FORWARDERS = ('consume', 'receive', 'transaction', *DISPATCHERS)
FOCUSES: dict[str, dict[str, Any]] = {
    'any': {},
    'groups-stopped': GROUPED | {'interruption': 'short runs'},
    'groups-cut': GROUPED | {'interruption': 'lost connections', 'reconnect': False},
    'groups-busy': GROUPED | {'interruption': 'lost connections', 'reconnect': False, 'takes': (60,)},
    'cut-off': GROUPED | {'count': 300, 'interruption': 'cut off'},
    'giving-up': CONSUMER | {'groups': 'none', 'count': 300, 'failure': 'giving up'},
    'poison': CONSUMER | HEALTHY | {'concurrency': 1, 'groups': 'none', 'count': 300, 'failure': 'poison',
                                    'has_second': False},
    'dead-letters': HEALTHY | {'way': 'consume', 'origin': 'dead letters', 'expiry': 'past', 'target': 'none'},
    'slow-clock': HEALTHY | {'way': 'consume', 'origin': 'queue', 'expiry': 'skewed', 'target': 'none'},
    'slow-request': HEALTHY | {'way': 'responder', 'origin': 'queue', 'expiry': 'skewed'},
    'routed': ROUTED | {'way': FORWARDERS},
    'routed-move': ROUTED | {'way': 'sluice-move'},
    'routed-restore': ROUTED | {'way': 'sluice-restore'},
    'jms-topic': ROUTED | {'mark': 'none', 'producer': 'jms', 'is_typed': (False, True)},
    'retried': RETRIED | {'way': FORWARDERS},
    'channel-outage': HEALTHY | {'way': CHANNELS[:2], 'failure': 'outage', 'outage_seconds': 12},
}
# CI runs these, each on the brokers where it finds its loss.
SAMPLED_FOCUSES = {
    'sluice': ('poison', 'channel-outage', 'giving-up', 'groups-busy'),
    'broker-j': ('groups-busy', 'cut-off', 'slow-request'),
    'artemis': ('routed', 'routed-move', 'routed-restore', 'retried'),
    'activemq': ('dead-letters', 'cut-off'),
    'rabbitmq4': ('groups-stopped', 'dead-letters', 'slow-clock', 'slow-request', 'routed'),
    'rabbitmq': ('slow-clock',),
}
SAMPLED_WITHOUT_FOCUS = 7  # cases on each broker


@dataclass(frozen=True)
class Case:
    broker: str
    name: str  # FOCUS:SEED
    # The program
    way: str
    concurrency: int
    target: str  # where it forwards to: none, queue, topic, or back to the dead letters' first queue
    is_typed: bool  # it names the target with queue_address() or topic_address()
    # The events
    interruption: str
    reconnect: bool
    takes: int  # handler calls before each interruption
    failure: str
    outage_seconds: int
    has_second: bool  # a second instance joins after the interruptions
    # The messages
    origin: str
    count: int
    is_large: bool
    groups: str
    expiry: str  # long: an hour. short: every fifth message has 0.3 s. past and skewed: see promise_messages.py
    mark: str
    producer: str
    has_ids: bool

    def __str__(self) -> str:
        traits = ((field.name, getattr(self, field.name)) for field in fields(self)[3:])
        usual = (('concurrency', 1), ('origin', 'queue'), ('producer', 'proton'))
        words = (name if value is True else f'{name}={value}' for name, value in traits
                 if value and value != 'none' and (name, value) not in usual)
        return f'{self.way}: {", ".join(words)}'

    def blank(self) -> 'Case':
        """The same program and events with messages that have only a body."""
        return replace(self, groups='none', expiry='none', mark='none', producer='proton', has_ids=False)

    def random(self, purpose: str) -> random.Random:
        return random.Random(f'{self.broker} {self.name} {purpose}')

    def group_ids(self) -> list[str]:
        """One for each message, or none."""
        draw = self.random('groups')
        if self.groups == 'runs':
            length = draw.choice((20, 100))
            return [f'g{n // length}' for n in range(self.count)]
        number = {'none': 0, 'few': draw.choice((2, 3)), 'many': 50}[self.groups]
        return [f'g{draw.randrange(number)}' for _ in range(self.count)] if number else []

    def bad(self) -> set[int]:
        """The messages for which the handler always throws, or which it rejects."""
        if self.failure not in ('poison', 'invalid'):
            return set()
        return set(self.random('bad').sample(range(self.count), max(2, self.count // 75)))

    def perishable(self) -> set[int]:
        return set(range(0, self.count, 5)) if self.expiry == 'short' else set()

    @property
    def is_stale(self) -> bool:
        return self.expiry in ('past', 'skewed')

    @property
    def outlives_crash(self) -> bool:
        """The embedded broker keeps the messages of a client with `reconnect` until that client could be back."""
        return self.broker == 'sluice' and self.reconnect and self.interruption == 'crashes'


def ways_of(broker: str) -> list[str]:
    ways = [*LOOPS, 'on_message', *['consume'] * 6, *DISPATCHERS, 'responder', 'sluice-recv', 'sluice-move', *MOVERS]
    if broker.startswith('rabbitmq'):
        lacking = (*TRANSACTED, 'drain', 'responder' if broker == 'rabbitmq' else '')
        return [way for way in ways if way not in lacking]
    return ways + list(CHANNELS) * 2 if broker == 'sluice' else ways


class ImpossibleError(Exception):
    """The focus asks for something that this broker or the traits drawn so far do not allow."""


def draw_once(broker: str, name: str, source: random.Random) -> Case:
    focus, drawn = FOCUSES[name.partition(':')[0]], {}

    def draw(trait: str, choices: Sequence[Any]) -> Any:
        """A repeated choice is more likely."""
        wanted = focus.get(trait, tuple(choices))
        choices = [each for each in choices if each in (wanted if isinstance(wanted, tuple) else (wanted,))]
        if not choices:
            raise ImpossibleError(f'{broker} has no case with {trait} {wanted}')
        drawn[trait] = source.choice(choices)
        return drawn[trait]

    def when(condition: object, *choices: Any) -> list[Any]:
        return list(choices) if condition else []

    way = draw('way', ways_of(broker))
    is_channel, is_command = way in CHANNELS, way in COMMANDS
    # The test cannot give a queue of RabbitMQ 3 a dead-letter queue or a binding.
    has_topology = broker != 'rabbitmq' and not is_channel
    has_topics = has_topology and broker != 'sluice'
    origin = draw('origin', ['queue'] * 3 + when(has_topics, 'topic') + when(has_topology, 'dead letters'))
    draw('concurrency', [1, 4, 8] if way in ('consume', *CHANNELS[:2]) else [1])
    can_forward = not is_channel and way not in ('responder', 'sluice-recv')
    target = draw('target', when(way not in MOVERS, *['none'] * 3) + when(can_forward, 'queue')
                  + when(can_forward and origin == 'dead letters', 'back', 'back')
                  + when(can_forward and has_topics and not is_command, 'topic'))
    draw('is_typed', [False] + when(target != 'none' and not is_command, True))

    interruption = draw('interruption', ['none'] + when(way != 'sluice-restore', *RETURNING)
                        + when(not is_command, 'cut off'))
    can_reconnect = way not in ('sluice-restore', 'sluice-channel-recv')
    draw('reconnect', when(interruption != 'cut off', False) + when(can_reconnect, True))
    draw('takes', focus.get('takes', [1, 5, 20]) if interruption != 'none' else [0])
    can_throw = not is_command and way != 'responder'
    can_reject = origin == 'queue' and not is_command and way != 'channel_loop'
    failure = draw('failure', ['none'] * 2 + when(can_throw, 'outage', 'poison') + when(can_reject, 'invalid')
                   + when(can_reject and way == 'consume' and interruption == 'none', 'giving up'))
    draw('outage_seconds', {'outage': [2, 2, 12], 'giving up': [6]}.get(failure, [0]))
    draw('has_second', [False] + when(way not in MOVERS and failure != 'giving up', False, True))

    is_slow = way in (*TRANSACTED, 'drain') or target != 'none'  # Each message waits for the broker's disk.
    count = draw('count', [30, 30, 300, 300, 600, 1000] + when(not is_slow, 30 * PREFETCH))
    draw('is_large', [False] + when(count == 30, True))
    draw('groups', ['none'] + when(not is_channel, 'few', 'many', 'runs'))
    # What a topic drops cannot be told from a loss, and a restore leaves expired messages in its file.
    can_expire = not is_channel and target != 'topic' and way != 'sluice-restore'
    # Other queues expire all such messages themselves, so that the program would get none.
    keeps_past = broker.startswith('rabbitmq') or (origin == 'dead letters' and broker != 'broker-j')
    keeps_skewed = keeps_past or broker == 'broker-j'
    expiry = draw('expiry', ['none'] + when(not is_channel, 'long') + when(can_expire and keeps_past, 'past')
                  + when(can_expire and keeps_skewed, 'skewed')
                  + when(can_expire and target != 'back', 'short'))
    mark = draw('mark', ['none'] + when(broker == 'artemis', 'duplicate id')
                + when(broker == 'artemis' or (broker == 'rabbitmq4' and origin == 'topic'), 'routed')
                + when(broker in ('artemis', 'broker-j') and origin == 'queue', 'scheduled'))
    can_jms = has_topology and expiry in ('none', 'long') and mark in ('none', 'duplicate id')
    draw('producer', ['proton'] + when(can_jms, 'jms', 'jms'))
    draw('has_ids', [False] + when(not is_channel, True))
    return Case(broker, name, **drawn)


def draw_case(broker: str, name: str) -> Case:
    source = random.Random(f'{broker} {name}')
    for _ in range(100):
        try:
            return draw_once(broker, name, source)
        except ImpossibleError:
            continue
    return draw_once(broker, name, source)


def soak_cases(broker: str, seed: int, count: int) -> list[Case]:
    """One case of each focus that the broker allows, and `count` without a focus."""
    cases = []
    for name in [f'{focus}:{seed}' for focus in FOCUSES if focus != 'any'] + [f'any:{seed + n}' for n in range(count)]:
        try:
            cases.append(draw_case(broker, name))
        except ImpossibleError:
            continue
    return cases


def is_quick(case: Case) -> bool:
    waits_for_retries = case.outage_seconds > 2 or (case.failure == 'poison' and case.way == 'consume')
    return case.count <= 300 and not waits_for_retries and not case.outlives_crash


def features(case: Case) -> set[tuple[object, ...]]:
    traits = {(field.name, getattr(case, field.name)) for field in fields(case)[2:]}
    return traits | {(where, *trait) for where in (case.broker, case.way) for trait in traits}


def sample_cases(broker: str) -> list[Case]:
    """The cases of CI. Each one without a focus adds the most to what all brokers' cases cover."""
    covered: set[tuple[object, ...]] = set()
    for each, focuses in SAMPLED_FOCUSES.items():
        cases = [draw_case(each, f'{focus}:1') for focus in focuses]
        candidates = list(filter(is_quick, (draw_case(each, f'any:{seed}') for seed in range(1, 300))))
        for _ in range(SAMPLED_WITHOUT_FOCUS):
            covered.update(*map(features, cases))
            cases.append(max(candidates, key=lambda case: len(features(case) - covered)))
        covered |= features(cases[-1])
        if each == broker:
            return cases
    raise ImpossibleError(f'{broker} has no sample')

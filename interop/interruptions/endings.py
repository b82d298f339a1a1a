"""The table of a receiver's endings, and the cells that cover it."""
import itertools
import random
from collections.abc import Iterable
from dataclasses import dataclass

from matrix import JMS, SHARING, Cell, Pattern

SOURCES = {
    'queue': Pattern('queue', 'receive', JMS, settings={'limited': 1}),
    'plain': Pattern('plain', 'receive', JMS, settings={'topic': 1}),
    'shared': Pattern('shared', 'receive', SHARING, settings={'topic': 1}),
    'durable': Pattern('durable', 'receive', JMS, settings={'topic': 1, 'durable': 1}),
    'unnamed-durable': Pattern('unnamed-durable', 'receive', JMS, settings={'topic': 1}),
    'dynamic': Pattern('dynamic', 'receive', JMS),
}
HOLDINGS = ('nothing', 'prefetch', 'message',
            *(f'{outcome}-{discharge}' for outcome in ('accept', 'release', 'reject', 'modify')
              for discharge in ('commit', 'rollback')))
ENDS = ('receiver-drop', 'receiver-stop', 'receiver-close', 'receiver-async-close', 'session-drop', 'session-end',
        'session-async-end', 'connection-drop', 'connection-close', 'connection-async-close')
REOPENINGS = ('same-session', 'other-session', 'second-connection', 'new-connection')
NEXTS = ('nothing', 'send', 'link', *REOPENINGS)
LINES = ('loopback', 'slow')
COLUMNS = (tuple(SOURCES), HOLDINGS, ENDS, NEXTS, LINES)
SEED = 8  # decides which cells cover the table


@dataclass(frozen=True)
class Ending(Cell):
    """The pattern is the source, and the interruption is the end."""
    holding: str = ''
    next: str = ''
    line: str = ''

    @property
    def values(self) -> tuple[str, ...]:
        return self.pattern.name, self.holding, self.interruption, self.next, self.line

    def __str__(self) -> str:
        return '/'.join((self.broker, 'ending', *self.values))

    @property
    def ended(self) -> str:
        """'receiver', 'session' or 'connection'"""
        return self.interruption.partition('-')[0]

    @property
    def needs_other_id(self) -> bool:
        """ActiveMQ Classic allows one connection for each container id, and so does a durable subscriber on Broker-J."""
        is_sole = self.broker == 'activemq' or (self.broker == 'broker-j' and self.pattern.name == 'durable')
        if self.ended == 'connection':
            return is_sole and self.next not in ('nothing', 'new-connection')
        return is_sole and self.next.endswith('connection')

    @property
    def exists(self) -> bool:
        if self.broker not in self.pattern.brokers:
            return False
        if self.ended != 'receiver' and (self.next == 'same-session' or self.holding.endswith('commit')):
            return False
        if self.ended == 'connection' and self.next == 'other-session':
            return False
        # Another container id has other subscriptions.
        return not (self.needs_other_id and self.pattern.name == 'durable' and self.next in REOPENINGS)

    @property
    def keeps_backlog(self) -> bool:
        unsubscribes = self.interruption in ('receiver-close', 'receiver-async-close')
        return self.pattern.name == 'queue' or (self.pattern.name == 'durable' and not unsubscribes)

    @property
    def promises_order(self) -> bool:
        """A queue's receiver on another connection does not wait for an end that the program has not awaited."""
        is_awaited = not self.interruption.endswith('drop') and 'async' not in self.interruption
        return self.keeps_backlog and (is_awaited or self.pattern.name == 'durable'
                                       or not self.next.endswith('connection'))


def ending(broker: str, values: Iterable[str]) -> Ending:
    source, holding, end, then, line = values
    return Ending(broker, SOURCES[source], end, holding=holding, next=then, line=line)


def all_endings(broker: str) -> list[Ending]:
    return [cell for values in itertools.product(*COLUMNS) if (cell := ending(broker, values)).exists]


# Cells that have found a fault. Most need more than two of their values to show it.
ALWAYS = {
    'broker-j': ('durable/prefetch/connection-drop/new-connection/slow',
                 'durable/prefetch/receiver-drop/other-session/slow',
                 'durable/reject-rollback/session-async-end/other-session/slow',
                 'queue/release-rollback/connection-close/nothing/loopback',
                 'queue/release-rollback/receiver-close/nothing/loopback',
                 'queue/prefetch/receiver-drop/send/slow',
                 'queue/nothing/receiver-drop/link/slow'),
    'artemis': ('unnamed-durable/prefetch/connection-close/nothing/loopback',
                'plain/reject-rollback/session-end/link/loopback',
                'shared/message/receiver-drop/send/slow',
                'queue/reject-commit/receiver-close/nothing/loopback'),
    'activemq': ('unnamed-durable/prefetch/connection-close/nothing/loopback',
                 'durable/release-rollback/session-drop/other-session/loopback',
                 'durable/reject-commit/receiver-async-close/other-session/slow'),
    'sluice': ('queue/nothing/receiver-drop/send/slow',
               'unnamed-durable/prefetch/connection-close/nothing/loopback',
               'shared/message/connection-drop/second-connection/slow',
               'durable/reject-rollback/session-drop/other-session/slow',
               'unnamed-durable/prefetch/receiver-stop/nothing/loopback',
               'queue/nothing/receiver-drop/link/slow'),
}


def combinations(cell: Ending, strength: int) -> set[tuple[tuple[int, str], ...]]:
    return set(itertools.combinations(enumerate(cell.values), strength))


def covering_endings(broker: str, strength: int) -> list[Ending]:
    """The cells of ALWAYS, and enough others that any `strength` values that can meet do so in some cell."""
    candidates = all_endings(broker)
    if strength == len(COLUMNS):
        return candidates
    random.Random(SEED).shuffle(candidates)
    chosen = [ending(broker, name.split('/')) for name in ALWAYS.get(broker, ())]
    covered = set().union(*(combinations(cell, strength) for cell in chosen))
    offers = [(cell, combinations(cell, strength)) for cell in candidates]
    for gain in range(max((len(offer) for _, offer in offers), default=0), 0, -1):
        for cell, offer in offers:
            if len(offer - covered) >= gain:
                chosen.append(cell)
                covered |= offer
    return chosen

"""The ways of sending and receiving, the situations that they meet, and the verdict. No I/O."""
from dataclasses import dataclass

from verdict import Result, numbers

SENDING = ('send', 'async_send', 'pipeline', 'stream', 'relay', 'commit')
RECEIVING = ('receive', 'batch', 'async_receive', 'unless_empty', 'transaction', 'on_message', 'consume', 'dispatcher',
             'transacted')
SITUATIONS = {
    'restart': SENDING + RECEIVING,
    'full queue': SENDING,
    'new address': SENDING + RECEIVING,
    'close in flight': SENDING + RECEIVING,
    'failing handler': (*RECEIVING, 'drain'),
    'short runs': SENDING + RECEIVING,
    'repeated closes': RECEIVING,
}
COUNT = 50  # messages in a cell


@dataclass(frozen=True)
class Cell:
    broker: str
    situation: str
    way: str

    def __str__(self) -> str:
        return f'{self.situation}/{self.way}'

    @property
    def sends(self) -> bool:
        return self.way in SENDING

    @property
    def runs(self) -> int:
        """One more than the queue's delivery limit allows. That of a stock quorum queue is 20."""
        if self.situation not in ('short runs', 'repeated closes'):
            return 1
        return 21 if self.broker == 'rabbitmq4' and not self.sends else 5

    @property
    def is_refused(self) -> bool:
        """Broker-J creates no queue for an unknown address."""
        return self.situation == 'new address' and self.broker == 'broker-j'

    def exists(self) -> bool:
        return not any((
            self.broker.startswith('rabbitmq') and self.way in ('commit', 'transaction', 'transacted', 'drain'),
            self.broker.startswith('rabbitmq') and self.situation == 'repeated closes',  # A quorum queue counts them.
            self.broker == 'rabbitmq' and self.way == 'relay',
            self.way == 'relay' and self.situation == 'new address',  # An exception of the promise.
            self.broker == 'sluice' and self.situation == 'restart',  # It has no store.
        ))


def cells_of(broker: str) -> list[Cell]:
    cells = (Cell(broker, situation, way) for situation, ways in SITUATIONS.items() for way in ways)
    return [cell for cell in cells if cell.exists()]


def sample(cells: list[Cell]) -> list[Cell]:
    """A third of the cells, in which each way and each situation occurs."""
    return [cell for cell in cells if cell.way == 'drain'
            or (list(SITUATIONS).index(cell.situation) + (SENDING + RECEIVING).index(cell.way)) % 3 == 0]


def findings(cell: Cell, result: Result) -> list[str]:
    """What broke the promise, and what the cell failed to do or to meet, so that it would prove nothing."""
    sent, done = set(result.sent), set(result.done)
    found = []
    if lost := sent - done - set(numbers(result.left + result.dead)):
        found.append(f'lost {sorted(lost)}')
    if result.dead:
        found.append(f'dead letters {numbers(result.dead)}')
    if cell.is_refused:
        has_worked = bool(result.errors) and not sent
    elif cell.sends and cell.situation == 'full queue':
        # A burst may lose all its outcomes: RabbitMQ 3 drops the connection, and Classic blocks it.
        has_worked = len(sent) < COUNT and (bool(sent) or cell.way in ('async_send', 'pipeline'))
    elif cell.sends and cell.situation == 'close in flight':
        has_worked = bool(sent or result.log) or cell.way == 'pipeline'  # All its sends may fail.
    elif cell.situation == 'failing handler':
        has_worked = len(done) == COUNT and result.tries(1) > 1
    elif cell.situation == 'short runs':
        has_worked = len(result.sent if cell.sends else result.done) == cell.runs
    elif cell.situation == 'repeated closes':
        has_worked = len(sent) == COUNT and len(result.seen) >= cell.runs
    elif cell.sends or cell.situation == 'new address':
        has_worked = len(sent) == COUNT
    else:
        has_worked = 0 < len(done) < len(sent)
    if not has_worked:
        found.append(f'{len(sent)} sent and {len(done)} processed')
    return found

"""Decides whether Sluice did worse than the other client. No I/O."""
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from cells import Cell

Deliveries = list[tuple[int, int]]  # the number of each message, and its delivery-count


def numbers(deliveries: Deliveries) -> list[int]:
    return [n for n, _ in deliveries]


def repeated(items: Iterable[int], allowed: int = 1) -> set[int]:
    return {n for n, copies in Counter(items).items() if copies > allowed}


@dataclass
class Result:
    sent: list[int] = field(default_factory=list)  # accepted by the broker
    seen: Deliveries = field(default_factory=list)  # given to the application
    done: list[int] = field(default_factory=list)  # accepted by the application
    left: Deliveries = field(default_factory=list)  # in the queue afterwards
    dead: Deliveries = field(default_factory=list)  # in the dead-letter queue
    errors: list[str] = field(default_factory=list)
    log: list[str] = field(default_factory=list)

    def tries(self, n: int) -> int:
        return numbers(self.seen).count(n)

    def lost(self, cell: Cell) -> set[int]:
        return set(self.sent) - set(numbers(self.left + self.dead)) - set([] if cell.kind.keeps else self.done)


def may_stay(cell: Cell) -> bool:
    """Whether the target need not come again, although it does with the other client."""
    action = cell.reference().scenario.action
    if action == 'reject':  # Each receiver repeats the rejection of a message that Broker-J redelivers.
        return cell.broker == 'broker-j' and not cell.kind.limited
    # JMS gets it again only by releasing its prefetch, for which Artemis doubles those messages and starts over.
    return action == 'rollback' and cell.kind.keeps and cell.broker == 'artemis'


def harms(cell: Cell, result: Result) -> dict[str, set[int]]:
    """The messages that came to each kind of harm."""
    scenario, left, dead = cell.scenario, numbers(result.left), numbers(result.dead)
    found = {'lost': result.lost(cell), 'doubled in the queue': repeated(left)}
    if cell.sends:
        return found | {'not sent': set(range(cell.count)) - set(result.sent)}
    others = set(result.sent) - {cell.target}
    reaches_limit = cell.kind.limited and not scenario.once and not scenario.keep_failed
    found['dead-lettered'] = set(dead) & others if reaches_limit else set(dead)
    found['handled again'] = repeated(result.done, 2 if scenario.cut else 1)  # A cut can lose an acceptance.
    if not scenario.cut and not cell.kind.keeps:
        found['handled but not removed'] = set(result.done) & set(left + dead)
    if scenario.once:
        found['stalled'] = set() if result.seen else {cell.target}
    else:
        found['stalled'] = set(left) - set(result.done) - ({cell.target} if may_stay(cell) else set())
    if scenario.keep_failed:
        found['returned'] = {n for n, count in result.seen if count}
    if not scenario.cut:
        order = [n for n in dict.fromkeys(result.done) if n in others]
        found['out of order'] = {b for a, b in zip(order, order[1:], strict=False) if b < a}
    return found


def highest_count(cell: Cell, result: Result) -> int:
    """Of the messages that the application has not returned."""
    return max((count for n, count in result.seen + result.left if n != cell.target), default=0)


def worse(cell: Cell, ours: Result, theirs: Result) -> list[str]:
    findings = []
    allowed = harms(cell, theirs)
    for harm, messages in harms(cell, ours).items():
        if len(messages) > len(allowed[harm]):
            findings.append(f'{harm}: {len(messages)} against {len(allowed[harm])}')
    # Artemis counts a cut as a failed delivery in some runs, with either client.
    if highest_count(cell, ours) > max(highest_count(cell, theirs), int(cell.scenario.cut)):
        findings.append(f'delivery-count: {highest_count(cell, ours)} against {highest_count(cell, theirs)}')
    if cell.target in numbers(theirs.dead) and cell.target not in numbers(ours.dead) and not cell.sends:
        findings.append('the failing message is not dead-lettered')
    if ours.errors and not theirs.errors:
        findings.append(f'fails: {ours.errors[0]}')
    return findings

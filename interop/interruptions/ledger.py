"""Decides from the events of a cell's programs whether a message was lost, repeated or reordered. It has no I/O."""
import itertools
from collections import Counter, defaultdict
from collections.abc import Iterable


def listed(harm: str, numbers: Iterable[int]) -> list[str]:
    text = ' '.join(map(str, sorted(numbers)))
    return [f'{harm} {text}'] if text else []


def reorderings(order: list[int]) -> list[str]:
    """Lists the messages that came after a later one. If one early message explains them all, it is named."""
    late = {n: highest for n, highest in zip(order, itertools.accumulate(order, max), strict=True) if n < highest}
    early = set(late.values())
    cause = f' behind {min(early)}' if len(early) == 1 and list(late) == sorted(late) else ''
    return [harm + cause for harm in listed('reorders', late)]


class Ledger:
    """A program's role is 'producer', 'consumer', or 'reader' of the consumer's output."""

    def __init__(self, output: str = '') -> None:
        self.output = output  # see Pattern
        self.sent: set[int] = set()
        self.done: set[int] = set()
        self.seen: dict[str, list[int]] = {'consumer': [], 'reader': []}
        self.may_lose: set[int] = set()
        self.may_repeat: dict[str, set[int]] = defaultdict(set)  # by the role that causes the repeat
        self.in_flight: dict[str, set[int]] = defaultdict(set)
        self.counted_unseen: set[int] = set()  # Their first delivery to a program had a delivery count.
        self.holding = False
        self.next_was_in_hand = False

    def record(self, role: str, event: str, n: int = -1) -> None:
        if event in ('sending', 'seen'):
            self.in_flight[role].add(n)
        if event == 'sent':
            self.sent.add(n)
        elif event == 'seen':
            self.seen[role].append(n)
        elif event == 'unsure':
            self.may_repeat[role].add(n)
        elif event == 'lost':
            self.may_repeat[role] |= self.in_flight[role]
        if role == 'consumer':
            self.follow_consumer(event, n)

    def follow_consumer(self, event: str, n: int) -> None:
        if event == 'done':
            self.done.add(n)
        elif event == 'counted' and n not in self.seen['consumer']:
            self.counted_unseen.add(n)
        elif event == 'holding':
            self.holding = True
        elif event == 'lost':  # Another thread may have taken a message, and not have reported it yet.
            self.next_was_in_hand = not self.holding
        elif event == 'seen':
            if self.next_was_in_hand:
                self.may_repeat['consumer'].add(n)
            self.holding = self.next_was_in_hand = False

    def confirm(self, numbers: Iterable[int]) -> None:
        """The broker has the outcomes of these messages, so a lost connection no longer excuses their repetition."""
        confirmed = set(numbers)
        for unconfirmed in self.in_flight.values():
            unconfirmed -= confirmed

    def finished(self) -> set[int]:
        return set(self.seen['reader']) if self.output else self.done

    def repeats(self, role: str, *causes: str) -> set[int]:
        return {n for n, times in Counter(self.seen[role]).items()
                if times > 1 and not any(n in self.may_repeat[cause] for cause in causes)}

    def harms(self, ordered: bool) -> list[str]:
        transacted = self.output == 'transacted'
        output_causes = ('producer', 'reader') if transacted else ('producer', 'reader', 'consumer')
        firsts = dict.fromkeys(self.seen['reader' if transacted else 'consumer'])
        return [*listed('loses', self.sent - self.finished() - self.may_lose),
                *listed('repeats', self.repeats('consumer', 'producer', 'consumer')),
                *listed('repeats the output of', self.repeats('reader', *output_causes)),
                *listed('denies the commit of', self.finished() - self.done),
                *(reorderings(list(firsts)) if ordered else ())]

"""Judges a generated case by what its handlers saw and what the broker's queues hold. No I/O."""
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field

from cells import DELIVERY_LIMIT
from promise_cases import DISPATCHERS, PREFETCH, RETURNING, Case

# The limits of the promise
LOOKAHEAD = 16  # messages that each worker of a consumer may fetch to find another group
BEHIND_FAILED_GROUPS = 1024  # messages that a consumer may hold unseen
BRAKE_AFTER = 64  # failed first tries in a row
BRAKED_REJECTIONS = 10  # in a second, for a handler that gives up at its second retry


@dataclass
class History:
    """Messages are known by their numbers."""
    delivered: set[int] = field(default_factory=set)  # The broker sent them to the program.
    done: list[int] = field(default_factory=list)  # The program finished its work.
    rejected: set[int] = field(default_factory=set)
    doubts: Counter[int] = field(default_factory=Counter)  # failures that can have lost an acknowledgement
    returns: Counter[int] = field(default_factory=Counter)  # interruptions at which the program held a message
    awaited: set[int] = field(default_factory=set)  # The test gave up waiting for them.
    late_starts: int = 0  # handlers that started after the client had noticed a lost connection
    held_max: int = 0  # delivered to one instance and not finished
    left: list[int] = field(default_factory=list)  # in the source afterwards
    dead: list[int] = field(default_factory=list)  # in its dead-letter queue
    forwarded: list[int] = field(default_factory=list)  # in the target, or in the target's dead-letter queue
    errors: list[str] = field(default_factory=list)  # of programs that nobody had interrupted
    log: list[str] = field(default_factory=list)


def owed(case: Case, history: History) -> set[int]:
    """The messages that must be somewhere. A broker may expire a stale one instead of delivering it."""
    messages = history.delivered if case.is_stale else set(range(case.count))
    return messages - case.perishable() - history.rejected


def copies(case: Case, history: History) -> Counter[int]:
    return Counter((history.done if case.target == 'none' else history.forwarded) + history.left + history.dead)


def lost(case: Case, history: History) -> set[int]:
    return owed(case, history) - set(copies(case, history))


def dead_letters(case: Case, history: History) -> set[int]:
    """The good messages that the program has not processed, and that the broker has given up."""
    return (set(history.dead) & owed(case, history)) - case.bad() - set(history.done)


def reached_limit(case: Case, history: History) -> set[int]:
    """Includes those that Artemis has spared, because it counts a lost connection only in some runs."""
    returned = {n for n, count in history.returns.items() if count >= DELIVERY_LIMIT and case.broker == 'artemis'}
    return dead_letters(case, history) | (returned - case.bad())


def repeats(case: Case, history: History) -> int:
    return sum(count - 1 for count in copies(case, history).values())


def must_flow(case: Case, history: History) -> set[int]:
    """The good messages that no order keeps behind a poison message."""
    good = owed(case, history) - case.bad()
    lanes = ['all'] * case.count if case.way in DISPATCHERS else case.group_ids() if case.way == 'consume' else []
    if case.failure != 'poison' or not lanes:
        return good
    # A broker can reorder the messages that return to it.
    is_reordered = case.interruption != 'none' or case.origin == 'dead letters'
    blocked = {lanes[n] for n in case.bad()} if is_reordered else set()
    flowing, waiting = set(), 0
    for n in range(case.count):
        if n in case.bad():
            blocked.add(lanes[n])
        waiting += lanes[n] in blocked
        if lanes[n] not in blocked and waiting < BEHIND_FAILED_GROUPS - PREFETCH:
            flowing.add(n)
    return good & flowing


def counts_returns(case: Case) -> bool:
    """Whether the events alone can bring a message to its delivery limit. Only a quorum queue counts a close."""
    return case.interruption in RETURNING and (case.interruption != 'short runs' or case.broker == 'rabbitmq4')


def dead_letters_max(case: Case, with_blanks: int) -> int:
    """`with_blanks` varies from run to run with the adaptive prefetch and with the moment of a cut."""
    if not counts_returns(case):
        return 0
    allowed = with_blanks + with_blanks // 4 + 10
    if case.way == 'consume' and case.groups != 'none':
        allowed += (LOOKAHEAD + 1) * case.concurrency  # Each worker also has the message that it runs or asks for.
        allowed += BEHIND_FAILED_GROUPS if case.failure in ('outage', 'poison') else 0
    return allowed


def describe(messages: Collection[int]) -> str:
    return f'{len(messages)} ({" ".join(map(str, sorted(messages)[:8]))}{" ..." * (len(messages) > 8)})'


def findings(case: Case, history: History, dead_with_blanks: int) -> list[str]:
    found = []
    if gone := lost(case, history):
        found.append(f'lost {describe(gone)}')
    if multiplied := [n for n, count in copies(case, history).items() if count > 1 + history.doubts[n]]:
        found.append(f'multiplied {describe(multiplied)}')
    if len(dead := dead_letters(case, history)) > dead_letters_max(case, dead_with_blanks):
        found.append(f'dead letters {describe(dead)}'
                     + f', against {dead_with_blanks} with blank messages' * counts_returns(case))
    rejected_max = BRAKE_AFTER + case.concurrency + BRAKED_REJECTIONS * case.outage_seconds
    if len(rejected := history.rejected - case.bad()) > rejected_max:
        found.append(f'rejected in an outage {describe(rejected)}')
    if stuck := (history.awaited & set(history.left)) - set(history.done):
        found.append(f'never processed {describe(stuck)}')
    # Each worker may have been about to start, and a batch has two messages.
    if history.late_starts > case.concurrency + 1:
        found.append(f'{history.late_starts} handlers started after the connection was lost')
    if history.errors:
        found.append(f'fails: {history.errors[0]}')
    return found

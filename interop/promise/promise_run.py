"""Takes a case's program through its events, and plays the database that its handlers call."""
import contextlib
import threading
import time
from collections import Counter
from collections.abc import Callable

from cells import DELIVERY_LIMIT
from promise_cases import COMMANDS, MOVERS, RETURNING, Case
from promise_instance import Instance, Setup
from promise_verdict import History, must_flow

LONG_PAUSE = 10  # seconds without progress; shorter pauses are put down to the machine
PAUSES_MAX = 75  # seconds in long pauses, after which the program counts as stalled
KEEP_LINKS = 120  # seconds for which the embedded broker keeps the messages of a client that may reconnect


class Run:
    """The short waits here only decide how much a case can find. No verdict depends on them."""

    def __init__(self, case: Case, setup: Setup) -> None:
        self.case, self.setup, self.history, self.bad = case, setup, History(), case.bad()
        self.instances: list[Instance] = []
        self.changed = threading.Condition()
        self.calls_left: int | None = None  # Further handlers wait. None is no limit.
        self.waiting = self.events = 0
        self.tries: Counter[int] = Counter()
        self.finished: set[int] = set()
        self.outage_end = 0.0
        self.cut_off: Instance | None = None

    # ---- called by the instances' threads

    def on_delivery(self, instance: Instance, n: int) -> None:
        with self.changed:
            self.events += n not in instance.held
            self.history.delivered.add(n)
            instance.held.add(n)
            self.history.held_max = max(self.history.held_max, len(instance.held))

    def handle(self, instance: Instance, n: int) -> str:
        with self.changed:
            self.history.late_starts += instance is self.cut_off
            self.waiting += 1
            self.changed.wait_for(lambda: self.calls_left != 0)
            self.waiting -= 1
            if self.calls_left:
                self.calls_left -= 1
            answer = self.answer(n)
            if answer == 'reject':
                self.history.rejected.add(n)
                self.finished.add(n)
                instance.held.discard(n)
        if self.case.way not in COMMANDS:
            time.sleep(0.001)
        return answer

    def answer(self, n: int) -> str:
        case = self.case
        self.tries[n] += 1
        if n in self.bad:
            return 'throw' if case.failure == 'poison' else 'reject'
        if case.outage_seconds and not self.outage_end and len(self.tries) > 5:
            self.outage_end = time.monotonic() + case.outage_seconds
        if n in self.history.rejected:
            return 'reject'
        if time.monotonic() < self.outage_end:
            return 'reject' if case.failure == 'giving up' and self.tries[n] >= 3 else 'throw'
        return 'accept'

    def on_done(self, instance: Instance, n: int) -> None:
        with self.changed:
            self.history.done.append(n)
            self.finished.add(n)
            instance.held.discard(n)

    def on_log(self, text: str) -> None:
        with self.changed:
            if text.startswith('unconfirmed '):
                self.history.doubts[int(text.split()[1])] += 1
            if text not in self.history.log[-20:] and text != 'the handler fails':
                self.history.log.append(text)

    # ---- the events

    def allow_calls(self, count: int | None) -> None:
        with self.changed:
            self.calls_left = count
            self.changed.notify_all()

    def wait(self, until: Callable[[], object], quiet_seconds: float) -> None:
        """Waits for the condition, or until no new message has arrived or been finished for that long."""
        last, since = None, 0.0
        while not until():
            if (progress := (self.events, len(self.finished))) != last:
                last, since = progress, time.monotonic()
            elif time.monotonic() - since > quiet_seconds:
                return
            time.sleep(0.05)

    def start(self) -> Instance:
        self.instances.append(Instance(self.case, self.setup, self))
        return self.instances[-1]

    def raise_doubt(self, instance: Instance) -> None:
        """The broker may have missed an acknowledgement."""
        with self.changed:
            self.history.doubts.update(self.history.delivered)
            instance.held.clear()

    def end(self, instance: Instance, crashes: bool = False) -> None:
        has_ended = instance.has_ended.is_set()
        instance.process.kill() if crashes else instance.request_stop()
        self.allow_calls(None)
        instance.finish()
        self.instances.remove(instance)
        if crashes or instance.error:  # A stop that fails has said so.
            self.raise_doubt(instance)
        if has_ended and instance.error and not instance.is_interrupted:
            self.history.errors.append(instance.error)

    def run_until_blocked(self) -> Instance:
        """Lets the program take its messages, and fetch all that it wants while its handlers wait."""
        self.allow_calls(self.case.takes)
        for ended in [each for each in self.instances if each.has_ended.is_set()]:
            self.end(ended)
            self.allow_calls(self.case.takes)
        instance = self.instances[0] if self.instances else self.start()
        self.wait(lambda: instance.tap.open_connections or instance.has_ended.is_set(), LONG_PAUSE)
        self.wait(lambda: (self.waiting and not self.calls_left) or instance.has_ended.is_set(), 2)
        self.wait(instance.has_ended.is_set, 0.4)
        return instance

    def cut(self, instance: Instance) -> None:
        instance.is_interrupted = True
        instance.tap.cut()
        if self.case.reconnect:  # A send in flight is repeated, and its message is also redelivered.
            with self.changed:
                self.history.doubts.update(instance.held & instance.forwarded)
        self.raise_doubt(instance)

    def interrupt(self) -> None:
        instance = self.run_until_blocked()
        with self.changed:
            self.history.returns.update(instance.held)
        if self.case.interruption == 'lost connections':
            self.cut(instance)
            if self.case.reconnect:
                connections = len(instance.tap.connections)
                self.allow_calls(self.waiting)
                self.wait(lambda: len(instance.tap.connections) > connections, 2)
                return
        self.end(instance, crashes=self.case.interruption == 'crashes')

    def keep_cut_off(self) -> None:
        """An attempt to reconnect shows that the client has noticed the loss."""
        instance = self.run_until_blocked()
        instance.tap.is_down = True
        self.cut(instance)
        self.wait(instance.tap.refused.is_set, LONG_PAUSE)
        self.cut_off = instance if instance.tap.refused.is_set() else None
        self.allow_calls(None)
        time.sleep(3 if self.case.outage_seconds else 1)
        with self.changed:
            self.cut_off = None
        instance.tap.is_down = False

    def supervise(self) -> None:
        for ended in [each for each in self.instances if each.has_ended.is_set()]:
            self.end(ended)
        while len(self.instances) < 1 + self.case.has_second and not self.history.errors:
            self.start()

    def work_off(self, read_dead: Callable[[History], None]) -> None:
        """Runs the program until it has finished all that it can, fails or stalls."""
        case, paused, last, since = self.case, 0.0, 0, time.monotonic()
        patience = PAUSES_MAX + KEEP_LINKS * case.outlives_crash
        while len(self.finished) < case.count and not self.history.errors:
            self.supervise()
            time.sleep(0.2)
            pause = time.monotonic() - since
            if len(self.finished) != last:
                paused += pause if pause > LONG_PAUSE else 0
                last, since = len(self.finished), time.monotonic()
            elif pause > (1 if self.history.delivered else LONG_PAUSE):
                read_dead(self.history)
                with self.changed:
                    awaited = must_flow(case, self.history) - self.finished - set(self.history.dead)
                if not awaited or paused + pause > patience:
                    self.history.awaited = awaited
                    return
                time.sleep(min(2, pause / 4))

    def run(self, read_dead: Callable[[History], None]) -> History:
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self.abandon)
            for _ in range(DELIVERY_LIMIT + 1 if self.case.interruption in RETURNING else 0):
                self.interrupt()
            if self.case.interruption == 'cut off':
                self.keep_cut_off()
            self.allow_calls(None)
            self.work_off(read_dead)
            for instance in list(self.instances):
                if self.case.way in MOVERS and not self.case.reconnect:  # It ends by itself.
                    instance.has_ended.wait(PAUSES_MAX)
                self.end(instance)
        return self.history

    def abandon(self) -> None:
        for instance in list(self.instances):
            self.end(instance, crashes=True)

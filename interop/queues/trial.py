"""Runs one cell with one client, on a queue of its own."""
import contextlib
import threading
import time
from dataclasses import dataclass, field

from cells import BODY_BYTES, KINDS, PLAIN, STREAM, SUBSCRIPTION, Cell
from frame_relay import relay
from jobs import HANG_SECONDS, Agent, Job, Settings, start_command
from proton_client import Reader, collect
from queue_admin import Admin
from verdict import Deliveries, Result, may_stay, numbers


class SenderForgotten(Exception):
    """The broker still blocks the sender of an empty queue, so the trial says nothing about the client.

    Broker-J releases a session first, and then removes it from the queue's blocked sessions. If the session fills the
    queue again in between, it is never released.
    """


@dataclass
class Trial:
    cell: Cell
    admin: Admin
    agent: Agent
    command: str
    patience: float  # seconds without progress after which a message counts as missing
    goal: Result | None = None  # what the other client achieved; None if this is the other client
    result: Result = field(default_factory=Result)
    cleanup: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    def run(self) -> Result:
        with self.cleanup:
            queue = self.cleanup.enter_context(self.admin.queue(self.cell.kind, self.cell.capacity))
            if self.cell.sends:
                self.overfill(queue)
            else:
                self.read(queue)
        return self.result

    def start_sending(self, entry: str, queue: Settings) -> Job:
        cell = self.cell
        settings = {'count': cell.count, 'bytes': BODY_BYTES[cell.body], 'container': queue['container'] + '-sender',
                    'reconnect': cell.sends and cell.scenario.reconnect}
        if cell.kind.needs:
            settings[cell.kind.needs] = True
        return self.agent.start(entry, queue | settings, self.result)

    def fill(self, queue: Settings) -> None:
        if self.cell.kind == SUBSCRIPTION:
            collect([(queue, [])], bool, 0)
        job = self.start_sending('pipeline', queue)
        job.wait(HANG_SECONDS, job.refused.is_set)
        job.finish()
        assert len(self.result.sent) == self.cell.count, f'cannot fill the queue: {self.result}'

    def start_move(self, source: Settings, target: Settings, *flags: str) -> Job:
        return start_command([self.command, 'move', f'127.0.0.1:{source["port"]}', f'127.0.0.1:{target["port"]}',
                              '--from-address', source['address'], '--to-address', target['address'], *flags],
                             self.result)

    def overfill(self, queue: Settings) -> None:
        """The sender repeats what is refused. Once the queue is full, a reader makes room."""
        sources = []
        if self.cell.entry == 'move':
            sources.append(self.cleanup.enter_context(self.admin.queue(PLAIN)))
            self.fill(sources[0])
            job = self.start_move(sources[0], queue)
        else:
            job = self.start_sending(self.cell.entry, queue)
        job.wait(2 if self.cell.kind.full == 'blocks' else HANG_SECONDS, job.refused.is_set)
        self.inspect(queue, [(source, self.result.left) for source in sources if job.ended.is_set()], job)
        if not job.ended.is_set() and self.admin.blocks_sender(queue):
            job.stop()
            raise SenderForgotten
        job.finish()

    def cutting_port(self, port: int, was_cut: threading.Event) -> int:
        def cut_at_target(frame: bytes) -> bytes:
            if was_cut.is_set() or b'#%04d#' % self.cell.target not in frame:
                return frame
            was_cut.set()
            time.sleep(0.3)
            raise ConnectionAbortedError

        return int(self.cleanup.enter_context(relay(port, downstream=cut_at_target)).rpartition(':')[2])

    def start_reading(self, queue: Settings, target: Settings) -> Job:
        cell, scenario = self.cell, self.cell.scenario
        flags = ['--offset', 'first'] * queue['stream'] + ['--reconnect'] * scenario.reconnect
        count = ['--count', '1'] * scenario.once
        if cell.entry == 'move':
            return self.start_move(queue, target, *flags, *([] if scenario.action == 'hold' else count))
        if cell.entry == 'bench':
            return start_command([self.command, 'bench', f'127.0.0.1:{queue["port"]}', '--address', queue['address']],
                                 self.result)
        if cell.entry == 'recv':
            return start_command([self.command, 'recv', f'127.0.0.1:{queue["port"]}', '--address', queue['address'],
                                  '--ack', scenario.action.replace('hold', 'none'), *flags, *count],
                                 self.result, scenario.action == 'accept')
        settings = queue | {'action': scenario.action, 'target': cell.target, 'pause_ms': scenario.pause_ms,
                            'times': cell.times, 'once': scenario.once, 'reconnect': scenario.reconnect,
                            'no_prefetch': cell.no_prefetch,
                            'keeps_receiver': scenario.keeps_receiver, 'lasting': scenario.lasting,
                            'keep_failed': scenario.keep_failed, 'count': cell.count}
        if cell.kind == STREAM and not self.goal:
            return Reader(settings, self.result).job
        return self.agent.start(cell.entry, settings, self.result)

    def has_read_all(self) -> bool:
        done, target = set(self.result.done), self.cell.target
        if not self.goal:
            return len(done) == self.cell.count
        if may_stay(self.cell):
            return done >= set(self.goal.done) - {target} and self.result.tries(target) > 0
        return done >= set(self.goal.done) and (target in done or self.result.tries(target) >= self.goal.tries(target))

    def read(self, queue: Settings) -> None:
        cell, scenario = self.cell, self.cell.scenario
        self.fill(queue)
        was_cut = threading.Event()
        port = self.cutting_port(queue['port'], was_cut) if scenario.cut else queue['port']
        target = {}
        if cell.entry == 'move':  # It closes with unsettled messages when its target refuses one.
            kind = next(k for k in KINDS[cell.broker] if k.full == 'refuses') if scenario.action == 'hold' else PLAIN
            target = self.cleanup.enter_context(self.admin.queue(kind, 1))
        for _ in range(cell.times if scenario.once and scenario.action == 'accept' else 1):
            job = self.start_reading(queue | {'port': port}, target)
            job.wait(HANG_SECONDS, lambda: self.result.seen)
            if scenario.once:
                job.wait(self.patience)
            else:
                job.wait(self.patience, self.has_read_all)
                job.wait(0.3)  # for a message that comes once too often
            job.finish()
        if cell.entry == 'bench' and any('that this run did not send' in line for line in self.result.log):
            self.result.seen.append((cell.target, 0))  # It refuses the queue, and prints no message.
            self.result.errors = [text for text in self.result.errors if text != 'exit status 2']
        assert was_cut.is_set() == scenario.cut, f'the connection was not cut: {self.result}'
        self.inspect(queue, [(target, self.result.seen)] if target else [], job)

    def inspect(self, queue: Settings, others: list[tuple[Settings, Deliveries]], job: Job) -> None:
        cell, result = self.cell, self.result

        def complete() -> bool:
            if cell.entry == 'move' and not cell.sends:
                result.done = numbers(result.seen)
                if not (result.done if cell.scenario.once else self.has_read_all()):
                    return False
            return job.ended.is_set() and len(result.lost(cell)) <= (len(self.goal.lost(cell)) if self.goal else 0)

        dead = [({'address': queue['dead']}, result.dead)] if queue['dead'] else []
        patience = self.patience if job.ended.is_set() else max(self.patience, 60)
        collect([(queue, result.left), *dead, *others], complete, patience)

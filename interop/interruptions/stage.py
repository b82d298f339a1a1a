"""What a cell consists of: its queues, its relay, the program under test and that program's partners."""
import contextlib
import os
import threading
import time
from collections.abc import Callable, Iterator

from cutting_relay import Relay
from jobs import Settings
from known_limits import changed_settings, is_excepted
from ledger import listed
from matrix import RESTARTS, Cell
from programs import Program, Programs
from servers import Server


class StuckError(Exception):
    """The cell cannot go on. The text is the harm."""


class Stage:
    def __init__(self, cell: Cell, server: Server, programs: Programs, cleanup: contextlib.ExitStack) -> None:
        self.cell, self.pattern, self.server = cell, cell.pattern, server
        self.programs, self.ledger = programs, programs.ledger
        self.harms: list[str] = []
        self.fed = 0  # the number of the next message
        self.short_run_frames = 0
        self.running: list[Program] = []  # those that are not expected to exit
        # A broker that restarts belongs to this run, so its queues need not be deleted.
        self.undo = contextlib.ExitStack() if cell.interruption in RESTARTS else cleanup
        name = f'cell-{os.urandom(6).hex()}'
        self.is_topic, self.is_channel = 'topic' in self.pattern.settings, 'capacity' in self.pattern.settings
        kind = 'full' if cell.interruption == 'full' else 'limited' if 'limited' in self.pattern.settings else ''
        self.address = name if self.is_channel else server.create(self.is_topic, self.undo, kind)
        self.settings: Settings = {'name': name, 'address': self.address, 'url': self.url(server.port), 'timeout': 120}
        self.settings |= changed_settings(cell)
        if cell.broker == 'broker-j' and 'durable' in cell.pattern.settings:
            self.settings['sole'] = 1
        if self.pattern.output:
            self.settings['output'] = server.create(False, self.undo)
        if cell.interruption == 'broker-kill':
            server.await_stored_queues()
        self.relay = Relay(server.port, server.scheme == 'amqp', cell.frame)
        cleanup.callback(self.relay.close)
        cleanup.callback(programs.close)
        self.producer: Program | None = None

    def url(self, port: int) -> str:
        return f'{self.server.scheme}://127.0.0.1:{port}'

    def wait(self, until: Callable[[], object]) -> bool:
        """Gives up at once if a program has exited that should run."""
        with self.programs.changed:
            self.programs.wait(lambda: until() or any(program.said('exited') for program in self.running))
            return bool(until())

    def require(self, until: Callable[[], object], otherwise: str) -> None:
        if not self.wait(until):
            raise StuckError(otherwise)

    # ---- programs

    def start_partners(self) -> None:
        shared = {key: value for key, value in self.pattern.settings.items() if key in ('topic', 'capacity')}
        role = 'consumer' if self.pattern.sends else 'producer'
        partners = [self.programs.start(role, self.pattern.partner, self.settings | shared)]
        if self.pattern.output:
            partners.append(self.programs.start('reader', 'receive', self.settings | {'address': self.settings['output']}))
        for partner in partners:
            self.adopt(partner)

    def launch(self, **settings: object) -> Program:
        """Starts an instance of the pattern, behind the relay."""
        return self.programs.start('producer' if self.pattern.sends else 'consumer', self.pattern.entry,
                                   self.settings | self.pattern.settings | {'url': self.url(self.relay.port)} | settings)

    def adopt(self, program: Program) -> Program:
        """Waits until it is ready. A producer takes over what its predecessor has not sent."""
        self.running.append(program)
        self.require(lambda: program.said('ready'), f'{program.name} does not start')
        if program.role == 'producer':
            with self.programs.changed:
                self.producer = program
                for n in sorted(set(range(self.fed)) - self.ledger.sent):
                    program.tell(f'send {n}')
        return program

    def start(self, **settings: object) -> Program:
        return self.adopt(self.launch(**settings))

    def begin_end(self, program: Program, how: str) -> None:
        self.programs.note(f'{how} {program.name}')
        self.running.remove(program)
        if how == 'kill':
            program.process.kill()
        else:
            program.tell(f'end {how}')

    def await_exit(self, program: Program, *statuses: int) -> None:
        program.tell('exit')
        self.require(lambda: program.said('exited'), f'{program.name} does not end')
        if program.process.returncode not in (0, *statuses):
            self.note_failure(program)

    def note_failure(self, program: Program) -> None:
        self.harms.append(f'{program.name} fails: {program.events.get("error", program.process.returncode)}')

    def stop(self, program: Program) -> None:
        self.begin_end(program, 'stop')
        self.await_exit(program)

    # ---- messages

    def feed(self, count: int) -> None:
        with self.programs.changed:
            assert self.producer
            self.producer.tell('\n'.join(f'send {n}' for n in range(self.fed, self.fed + count)))
            self.fed += count

    @contextlib.contextmanager
    def live_producer(self) -> Iterator[None]:
        """The pauses grow, so that a long interruption needs few messages."""
        def produce() -> None:
            pause = 0.02
            while not over.wait(pause):
                self.feed(1)
                pause = min(1.5 * pause, 1)

        over = threading.Event()
        thread = threading.Thread(target=produce)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    def owed(self) -> set[int]:
        with self.programs.changed:
            return set(range(self.fed)) - (self.ledger.sent & (self.ledger.finished() | self.ledger.may_lose))

    def catch_up(self) -> set[int]:
        """Waits for as long as messages get finished, and returns the rest."""
        owed = self.owed()

        def progress() -> bool:
            return self.owed() != owed

        while owed and self.wait(progress):
            owed = self.owed()
        return owed

    def await_new_message(self, may_lose_from: int | None) -> None:
        """Needs a live producer. Messages from `may_lose_from` up to the first new one may have had no queue."""
        first = self.fed
        if may_lose_from is not None:
            self.require(lambda: max(self.ledger.finished(), default=-1) >= first, 'gets no new message')
            with self.programs.changed:
                self.ledger.may_lose |= set(range(may_lose_from, min(n for n in self.ledger.finished() if n >= first)))

    # ---- the end

    def leftovers(self, subscribed: bool, connected: bool) -> list[str]:
        found = []
        queues = self.server.subscriptions(self.address) if self.is_topic else [self.address]
        if self.is_topic and len(queues) > subscribed:
            found.append('leaves a subscription behind')
        if not self.pattern.sends and not self.is_channel and any(map(self.server.consumers, queues)):
            found.append('leaves a link behind')
        if any(self.server.consumers(queue) is not None for queue in self.relay.temporary_queues):
            found.append('leaves a temporary queue behind' + ' while connected' * connected)
        return found

    def expect_no_leftovers(self, connected: bool = False, unsubscribed: bool = False) -> None:
        subscribed = 'durable' in self.pattern.settings and not unsubscribed
        self.expect_none(lambda: self.leftovers(subscribed, connected))

    def expect_none(self, harms: Callable[[], list[str]]) -> None:
        """Records the harms that do not go away. It does not wait for those that are known to stay."""
        deadline, pause = time.monotonic() + self.programs.patience, 0.05
        while found := [harm for harm in harms() if harm not in self.harms]:
            if time.monotonic() > deadline or is_excepted(self.cell, found):
                self.harms += found
            time.sleep(pause := min(2 * pause, 1))

    def conclude(self, subject: Program | None) -> None:
        """A last instance gets a last message, and before it whatever the queue still holds."""
        stalled: set[int] = set()
        if subject:
            self.feed(2)
            stalled = self.catch_up()
            self.stop(subject)
        self.expect_no_leftovers()
        last = self.start(last=1)
        self.feed(1)
        self.require(lambda: self.fed - 1 not in self.owed(), 'a new instance does not work')
        self.harms += listed('stalls before', stalled - self.owed())
        self.stop(last)
        self.expect_no_leftovers(unsubscribed=True)
        for partner in list(self.running):
            self.stop(partner)

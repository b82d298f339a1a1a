"""Runs the cells' programs, kills the broker once, and lets Proton read what is left."""
import contextlib
import os
from concurrent.futures import ThreadPoolExecutor

from cells import KINDS, PLAIN, Kind
from jobs import Agent, Job, Settings
from promise_table import COUNT, Cell, findings
from proton_client import collect
from queue_admin import resolved
from servers import Broker
from verdict import Result, numbers

PATIENCE = 60  # seconds without progress
CAPACITY = 10


class Trial:
    def __init__(self, cell: Cell, server: Broker, agent: Agent) -> None:
        self.cell, self.server, self.agent = cell, server, agent
        self.result = Result()
        self.running: Job | None = None
        self.address = self.dead = ''

    def kind(self) -> Kind:
        cell, kinds = self.cell, KINDS.get(self.cell.broker, [])
        refusing = [kind for kind in kinds if kind.full == 'refuses']
        if cell.situation == 'full queue':
            return (refusing or [kind for kind in kinds if kind.full == 'blocks'] or [Kind('full', full='refuses')])[0]
        if cell.sends:  # A full queue exposes a false success at once.
            return refusing[0] if refusing and cell.situation == 'close in flight' else PLAIN
        if cell.situation == 'short runs' and cell.broker == 'rabbitmq4':
            return self.server.queue_kind
        return next((kind for kind in kinds if kind.limited), PLAIN)

    def start(self, way: str, **settings: object) -> Job:
        size = 200_000 if self.kind().full == 'blocks' else 100  # That limit is in bytes.
        common: Settings = {'port': self.server.port, 'address': self.address, 'count': COUNT, 'bytes': size}
        return self.agent.start(way, common | settings, self.result)

    def run_to_end(self, way: str, patience: float = PATIENCE, **settings: object) -> None:
        job = self.start(way, **settings)
        if patience < PATIENCE:
            job.wait(PATIENCE, lambda: self.result.sent or self.result.log or way == 'pipeline')
        job.wait(patience)
        job.finish()

    def create_queue(self) -> None:
        cell, kind = self.cell, self.kind()
        self.address = f'promise-{os.urandom(6).hex()}'
        if cell.situation != 'new address':
            self.address, self.dead = self.server.admin.create(self.address, kind, resolved(kind.settings, CAPACITY),
                                                               contextlib.ExitStack())

    def before_restart(self) -> None:
        self.send() if self.cell.sends else self.receive()

    def send(self) -> None:
        cell = self.cell
        for run in range(cell.runs):
            self.run_to_end(cell.way, 5 if self.kind().full == 'blocks' else PATIENCE,
                            closes=cell.situation == 'close in flight', first=run, count=1 if cell.runs > 1 else COUNT)

    def receive(self) -> None:
        way, situation = self.cell.way, self.cell.situation
        if situation == 'new address':  # The receiver comes first, and its end must not take the queue along.
            self.start(way).finish()
        self.run_to_end('pipeline')
        if situation == 'failing handler':
            self.run_to_end(way, failures=6, takes=COUNT)
        elif situation == 'short runs':
            for _ in range(self.cell.runs):
                self.run_to_end(way, takes=1)
        elif situation == 'repeated closes':
            for _ in range(self.cell.runs):
                self.close_while_holding()
        elif situation != 'new address':
            self.running = self.start(way, holds=3, closes=situation == 'close in flight')
            self.running.wait(PATIENCE, lambda: self.result.tries(3))
            if situation == 'close in flight':
                self.running.finish()

    def close_while_holding(self) -> None:
        seen = len(self.result.seen)
        job = self.start(self.cell.way, holds=0, closes=True)
        job.wait(PATIENCE, lambda: len(self.result.seen) > seen)
        job.finish()

    def after_restart(self) -> str:
        """Returns the findings, with what the programs have reported."""
        result = self.result
        if self.running:
            self.running.finish()
        if result.sent:
            common: Settings = {'port': self.server.port, 'container': os.urandom(6).hex()}
            sources = [(common | {'address': self.server.admin.existing(address)}, into)
                       for address, into in ((self.address, result.left), (self.dead, result.dead)) if address]
            try:
                collect(sources, lambda: set(result.sent) <= {*result.done, *numbers(result.left + result.dead)}, 15)
            except Exception as error:  # For example, the queue is gone.
                result.errors.append(repr(error))
        found = findings(self.cell, result)
        return f'{self.cell}: {"; ".join(found)}\n  {result.errors[:2]} {result.log[:3]}' if found else ''


def run_trials(cells: list[Cell], server: Broker, agent: Agent) -> list[str]:
    """Returns a report for each cell that failed."""
    trials = [Trial(cell, server, agent) for cell in cells]
    with ThreadPoolExecutor(12) as pool:
        list(pool.map(Trial.create_queue, trials))
        server.await_stored_queues()
        list(pool.map(Trial.before_restart, trials))
        if server.has_store:
            server.restart(kill=True)
        return list(filter(None, pool.map(Trial.after_restart, trials)))

"""Runs generated cases side by side, and prints a line for each."""
import contextlib
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import build
from jobs import Agent
from promise_cases import CHANNELS, Case
from promise_instance import Setup
from promise_places import Channel, Queues
from promise_run import Run
from promise_verdict import (History, counts_returns, dead_letters, dead_letters_max, findings, lost, reached_limit,
                             repeats)
from servers import Broker

BLANK_RUNS_MAX = 3


@dataclass
class Generator:
    server: Broker
    agent: str
    sluice: str
    clients: Path
    replay: str  # the command, without the case's name
    is_verbose: bool
    jms: Agent | None = None
    lock: threading.Lock = field(default_factory=threading.Lock)

    def started_jms(self) -> Agent:
        with self.lock:
            self.jms = self.jms or Agent([*build.build('java', str(self.clients / 'java'))[:-1], 'QueueAgent'])
            return self.jms

    def history_of(self, case: Case) -> History:
        with contextlib.ExitStack() as undo:
            server = self.server
            places = Channel(case, server, self.sluice) if case.way in CHANNELS else Queues(case, server, undo)
            places.fill(self.started_jms)
            target = places.target.entry if places.target else ''
            setup = Setup(self.agent, self.sluice, server.port, places.source.queue, target)
            history = Run(case, setup).run(places.read_dead)
            places.read(history)
            return history

    def dead_with_blanks(self, case: Case, dead: int) -> int:
        """Runs the case with blank messages only as long as that can change the verdict."""
        blank, most = case.blank(), 0
        if blank == case:
            return dead
        for _ in range(BLANK_RUNS_MAX):
            if counts_returns(case) and dead > dead_letters_max(case, most):
                most = max(most, len(reached_limit(blank, self.history_of(blank))))
        return most

    def check(self, case: Case) -> bool:
        began, log = time.monotonic(), []
        try:
            history = self.history_of(case)
            dead, log = len(dead_letters(case, history)), history.log
            figures = (f'{len(set(history.done)):5} {len(lost(case, history)):5} '
                       f'{dead + len(history.rejected - case.bad()):5} '
                       f'{repeats(case, history):7} {history.held_max:5} {time.monotonic() - began:5.0f}')
            found = findings(case, history, self.dead_with_blanks(case, dead))
        except Exception:
            figures, found = '', [traceback.format_exc(-3)]
        lines = [f'{case.name:18} {figures:37}  {case}']
        if found:
            lines += [f'  FAILED {case.name}: {"; ".join(found)}', f'  replay: {self.replay} {case.name}']
        if found or self.is_verbose:
            lines += [f'  log: {line[:300]}' for line in (log if self.is_verbose else log[:2] + log[2:][-2:])]
        with self.lock:
            print('\n'.join(lines), flush=True)
        return not found

    def run(self, cases: list[Case], jobs: int) -> int:
        """Returns the number of cases that failed."""
        print(f'{"case":18}  done  lost  dead repeats  held     s', flush=True)
        try:
            with ThreadPoolExecutor(jobs) as pool:
                return list(pool.map(self.check, cases)).count(False)
        finally:
            if self.jms:
                self.jms.close()

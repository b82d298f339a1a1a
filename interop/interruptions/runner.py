"""Runs many cells at once and prints their verdicts."""
import argparse
import contextlib
import dataclasses
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from known_limits import is_excepted
from ledger import Ledger
from matrix import RESTARTS, Cell
from programs import Programs
from scenarios import play
from servers import Server
from stage import Stage, StuckError


class Runner:
    def __init__(self, server: Server, options: argparse.Namespace) -> None:
        self.server, self.options = server, options
        self.verdicts: Counter[str] = Counter()
        self.harms: dict[str, list[str]] = {}
        self.output = threading.Lock()

    def run(self, cells: list[Cell]) -> None:
        ordinary = [cell for cell in cells if cell.interruption not in RESTARTS]
        with ThreadPoolExecutor(self.options.jobs) as pool:
            lengths = pool.map(self.run_cell, ordinary)
            list(pool.map(self.run_cell, [
                dataclasses.replace(cell, frame=frame) for cell, length in zip(ordinary, lengths, strict=True)
                for frame in range(1, length + 1)[self.options.frames]]))
        for how in RESTARTS:
            if group := [cell for cell in cells if cell.interruption == how]:
                self.share_restart(group, kill=how == 'broker-kill')

    def share_restart(self, cells: list[Cell], kill: bool) -> None:
        barrier = threading.Barrier(len(cells), lambda: self.server.restart(kill))

        def run(cell: Cell) -> None:
            with contextlib.ExitStack() as once:  # A cell that fails early must not keep the others waiting.
                once.callback(barrier.wait)
                self.run_cell(cell, once.close)

        with ThreadPoolExecutor(len(cells)) as pool:
            list(pool.map(run, cells))

    def run_cell(self, cell: Cell, restart_broker: Callable[[], None] = lambda: None) -> int:
        """Returns the number of frames of its short run, if it has one."""
        ledger = Ledger(cell.pattern.output)
        programs = Programs(self.options.agent, ledger, self.options.patience)
        with contextlib.ExitStack() as cleanup:
            stage = Stage(cell, self.server, programs, cleanup)
            try:
                play(stage, restart_broker)
                stage.harms += ledger.harms(cell.promises_order)
            except StuckError as stuck:
                stage.harms.append(str(stuck))
                for program in stage.running:
                    if program.said('exited'):
                        stage.note_failure(program)
            self.report(cell, stage.harms, programs.history, missed_cut=cell.frame > 0 and not stage.relay.has_cut)
        return stage.short_run_frames

    def report(self, cell: Cell, harms: list[str], history: list[str], missed_cut: bool) -> None:
        verdict = 'passed' if not harms else 'excepted' if is_excepted(cell, harms) else 'FAILED'
        if missed_cut and verdict != 'FAILED':
            verdict, harms = 'skipped', ['the run had fewer frames, so nothing was cut']
        with self.output:
            self.verdicts[verdict] += 1
            self.harms[str(cell)] = harms
            if harms or self.options.verbose:
                print(f'{verdict} {cell}: {"; ".join(harms)}', flush=True)
            if verdict == 'FAILED' or self.options.verbose:
                print(*(f'    {line}' for line in history[:400]), sep='\n', flush=True)

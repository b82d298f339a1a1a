"""Runs cells with both clients, many at once, and prints those in which Sluice did worse."""
import argparse
import random
import threading
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from cells import Cell
from jobs import Agent
from queue_admin import Admin
from trial import SenderForgotten, Trial
from verdict import Result, worse

TRIALS_MAX = 4


def summary(result: Result) -> str:
    def text(items: list) -> str:
        words = [f'{item[0]}{"+" * item[1]}' if isinstance(item, tuple) else str(item) for item in items]
        return ' '.join(words if len(words) < 24 else [*words[:8], f'... ({len(words)} in all) ...', *words[-8:]])

    return '; '.join(f'{name} {text(items)}' for name, items in vars(result).items() if items)


class Comparison:
    def __init__(self, admin: Admin, sluice: Agent, jms: Agent, options: argparse.Namespace) -> None:
        self.admin, self.sluice, self.jms, self.options = admin, sluice, jms, options
        self.results: dict[str, Result] = {}
        self.references: dict[tuple[Cell, float], Result] = {}
        self.locks: dict[tuple[Cell, float], threading.Lock] = {}

    def trial(self, cell: Cell, agent: Agent, patience: float, goal: Result | None = None) -> Result:
        for _ in range(TRIALS_MAX):
            try:
                return Trial(cell, self.admin, agent, self.options.sluice, patience, goal).run()
            except SenderForgotten:
                print(f'the broker did not release {"Sluice" if goal else "the other client"} in {cell}', flush=True)
        raise SenderForgotten(f'in all {TRIALS_MAX} trials')

    def reference(self, cell: Cell, patience: float) -> Result:
        key = cell.reference(), patience
        with self.locks.setdefault(key, threading.Lock()):
            if key not in self.references:
                result = self.trial(key[0], self.jms, patience)
                assert result.sent if cell.sends else result.seen, f'the other client did nothing: {result}'
                self.references[key] = result
            return self.references[key]

    def compare(self, cell: Cell) -> str:
        try:
            theirs = self.reference(cell, 3)
            ours = self.trial(cell, self.sluice, self.options.patience, theirs)
            self.results[str(cell)] = ours
            if worse(cell, ours, theirs):
                # On a busy machine, the other client may have acted before its prefetch arrived.
                slowly = replace(cell, scenario=replace(cell.scenario, pause_ms=2000))
                theirs = self.reference(slowly, self.options.patience)
        except Exception:
            print(f'ERROR {cell}\n{traceback.format_exc()}', end='', flush=True)
            return 'ERROR'
        findings = worse(cell, ours, theirs)
        verdict = 'WORSE' if findings else 'ok'
        if findings or self.options.verbose:
            print(f'{verdict} {cell}: {"; ".join(findings)}\n'
                  f'  Sluice: {summary(ours)}\n  other:  {summary(theirs)}\n', end='', flush=True)
        return verdict

    def run(self, cells: list[Cell]) -> bool:
        cells = random.Random(1).sample(cells, len(cells))  # Neighbours would wait for the same reference.
        with ThreadPoolExecutor(self.options.jobs) as pool:
            verdicts = Counter(pool.map(self.compare, cells))
        print(f'{verdicts["ok"]} of {len(cells)} cells are no worse than with the other client')
        return verdicts['ok'] == len(cells)

"""Attributes the probe's results to the distinct faults of scoreboard.toml.

A board exists only if all brokers had the same tests, all clients had the same tests, and a known fault explains
every failure and every client run that did not finish.
"""
import collections
import dataclasses
import pathlib
import re
import tomllib
from typing import Any

SEQUENCES = 40
CONNECTIONS = 12
LARGE_LOAD = 200, 2000  # messages and their bytes; each takes several frames
LONG_LOAD = 3000, 20  # a race needs thousands of transfers
LONG_SEEDS = range(CONNECTIONS + 1, CONNECTIONS + 5)
LONG_SECONDS = 120
CLIENT_SECONDS = 20
CATALOGUE = tomllib.loads(pathlib.Path(__file__).with_name('scoreboard.toml').read_text(encoding='utf-8'))
Record = dict[str, Any]


class Unpublishable(Exception):
    """The text has one line for each reason."""


@dataclasses.dataclass
class Sighting:
    """One fault in one peer."""
    tests: list[str] = dataclasses.field(default_factory=list)
    example: Record | None = None  # a failure record, which has the trace
    trouble: str = ''  # why the client did not finish the first of the tests


def symptom(finding: Record, trouble: str) -> str:
    """What a fault's `symptoms` are matched against. A client that dies is known by its own error."""
    if trouble and finding['check'] in ('connection-lost', 'no-answer'):
        return f'unfinished: {trouble}'
    return f'{finding["check"]}: {finding["text"]} {finding.get("script", "")}'


class Board:
    def __init__(self, catalogue: Record, records: dict[str, list[Record]]) -> None:
        self.catalogue = catalogue
        self.records = records
        self.peers: Record = {**catalogue['brokers'], **catalogue['clients']}
        self.seen: dict[str, dict[str, Sighting]] = collections.defaultdict(dict)  # by fault, then by peer
        self.problems: list[str] = []
        for group in catalogue['brokers'], catalogue['clients']:
            tests = {result['id'] for peer in group for result in self.of(peer, 'result')}
            for peer in group:
                summaries = self.of(peer, 'summary')
                if not summaries or {result['id'] for result in self.of(peer, 'result')} != tests:
                    self.problems.append(f'{peer}: did not get all tests')
                self.problems += [f'{peer}: {summary["error"]}' for summary in summaries if summary['error']]
                self.attribute(peer)
        if self.problems:
            raise Unpublishable('\n'.join(self.problems))

    def of(self, peer: str, kind: str) -> list[Record]:
        return [record for record in self.records.get(peer, []) if record['type'] == kind]

    def faults(self, peer: str = '') -> dict[str, Record]:
        """The faults that were seen, in one peer or in any."""
        return {name: fault for name, fault in self.catalogue['faults'].items()
                if name in self.seen and (not peer or peer in self.seen[name])}

    def fault_with(self, peer: str, text: str) -> str | None:
        return next((name for name, fault in self.catalogue['faults'].items()
                     if peer in fault['peers'] and any(re.match(s, text, re.S) for s in fault['symptoms'])), None)

    def attribute(self, peer: str) -> None:
        for result in self.of(peer, 'result'):
            trouble = result.get('trouble', '')
            symptoms = [symptom(finding, trouble) for finding in result['faults']]
            symptoms += [f'unfinished: {trouble}'] if trouble else []
            names = {text: self.fault_with(peer, text) for text in symptoms}
            found = set(filter(None, names.values()))
            effects = [effect for name in found for effect in self.catalogue['faults'][name].get('effects', [])]
            self.problems += [f'{peer}, {result["id"]}: no fault in scoreboard.toml explains {text!r}'
                              for text, name in names.items()
                              if not name and not any(re.match(effect, text, re.S) for effect in effects)]
            for name in found:
                self.seen[name].setdefault(peer, Sighting(trouble=trouble)).tests.append(result['id'])
        for failure in self.of(peer, 'failure'):
            shown = self.fault_with(peer, symptom(failure, failure.get('trouble', '')))
            if shown and (sighting := self.seen.get(shown, {}).get(peer)):
                sighting.example = sighting.example or failure

"""Runs the test of each switch for a broker without that switch, where it must fail, and with it."""
import contextlib
import itertools
import os
import pathlib
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

import switches
from switches import Switch

# Some faults are races, which one run can miss.
ATTEMPTS = 5
SKIPPED = 77
TIMEOUT_SECONDS = 150


class BrokerUnavailable(Exception):
    pass


class Trials:
    """The programs of a build with assertions. The output of each run stays in its folder switches/."""

    def __init__(self, root: pathlib.Path, build: pathlib.Path) -> None:
        self.root, self.build, self.logs = root, build, build / 'switches'
        self.logs.mkdir(parents=True, exist_ok=True)
        self.environment = {**os.environ, 'SLUICE': str(build / 'tools/sluice'),
                            'BROKERS': str(root / 'interop/brokers')}
        for inherited in ('SLUICE_WITHOUT_SWITCH', 'BROKER_VERSION'):
            self.environment.pop(inherited, None)

    @contextlib.contextmanager
    def started(self, broker: str) -> Iterator[list[str]]:
        """Runs the broker of a row, and yields the words that put a command beside it."""
        if not broker:
            yield []
            return
        name, _, version = broker.partition(' ')
        wrapper = ['env', *([f'BROKER_VERSION={version}'] if version else []),
                   str(self.root / 'interop/with-broker'), name]
        record = str(self.logs / f'{name}.shared')
        if subprocess.run([*wrapper, '--share', record], env=self.environment, check=False).returncode != 0:
            raise BrokerUnavailable(f'{broker} did not start')
        try:
            yield [*wrapper, '--shared', record, '--']
        finally:
            subprocess.run([*wrapper, '--unshare', record], env=self.environment, check=False)

    def command(self, row: Switch) -> list[str]:
        program = switches.programs(self.root)[row.test]
        file = str(self.build / program.file)
        if program.target == 'sluice_command':
            return [sys.executable, '-B', switches.COMMAND_TESTS, file, row.test]
        return [file, f'--gtest_filter={row.test}']

    def passes(self, row: Switch, beside: Sequence[str], *, has_switch: bool) -> bool:
        environment = self.environment | ({} if has_switch else {'SLUICE_WITHOUT_SWITCH': row.name})
        log = self.logs / f'{row.name}.{"on" if has_switch else "off"}.log'
        with log.open('w') as out, subprocess.Popen(
                [*beside, *self.command(row)], cwd=self.root, env=environment, stdin=subprocess.DEVNULL,
                stdout=out, stderr=subprocess.STDOUT, start_new_session=True) as test:
            try:
                return test.wait(TIMEOUT_SECONDS) in ((0,) if has_switch else (0, SKIPPED))
            except subprocess.TimeoutExpired:
                return False
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(test.pid, signal.SIGKILL)

    def objection(self, row: Switch, beside: Sequence[str]) -> str:
        """Why the test does not prove the switch, or nothing. The run with it comes last, to show that the broker works."""
        if all(self.passes(row, beside, has_switch=False) for _ in range(ATTEMPTS)):
            return f'{row.test} passes or is skipped without it'
        if not self.passes(row, beside, has_switch=True):
            return f'{row.test} fails with it too'
        return ''


def run(trials: Trials, rows: Sequence[Switch]) -> int:
    """Starts each broker once. Returns the exit status."""
    unproved: list[str] = []
    numbers = itertools.count(1)

    def report(row: Switch, objection: str, seconds: float) -> None:
        verdict = f'NOT PROVED: {objection}' if objection else f'needed {f"on {row.broker}" if row.broker else "(scripted)"}'
        print(f'[{next(numbers)}/{len(rows)}] {row.name:40} {verdict}  ({seconds:.0f} s)', flush=True)
        if objection:
            unproved.append(row.name)

    for broker in sorted({row.broker for row in rows}):
        group = [row for row in rows if row.broker == broker]
        try:
            with trials.started(broker) as beside:
                for row in group:
                    begin = time.monotonic()
                    objection = trials.objection(row, beside)
                    report(row, objection, time.monotonic() - begin)
        except BrokerUnavailable as reason:
            for row in group:
                report(row, str(reason), 0)
    print(f'{len(rows)} switches, {len(unproved)} not proved' + (f': {" ".join(unproved)}; see {trials.logs}' if unproved else ''))
    return 1 if unproved else 0

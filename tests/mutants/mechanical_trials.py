"""Tries the mechanical mutants of one layer. A mutant meets only the tests that reach it, the cheapest first."""
import dataclasses
import math
import re

from mechanical import Switch
from workshop import SLOWDOWN_MAX, BuildFailed, Run, Workshop

PROPERTY_FOLDERS = {'engine': 'codec;engine', 'dispatch': 'dispatch;forms'}
# The programs of each layer, in the order of their cost, and a pattern for the tests of the layer in them.
PROGRAMS = {'engine': {'engine': '', 'property': '^(?!Codec|Counterexample)'},
            'dispatch': {'dispatch': '', 'property': '', 'forms': 'Dispatcher'}}
SHARED_PROCESS_SECONDS_MAX = 0.2
CPU_SECONDS_MIN = 3  # An endless loop is stopped by its CPU time, which other programs on the machine do not change.


@dataclasses.dataclass
class Tests:
    pattern: str  # a GoogleTest filter
    seconds: float
    reached: set[int]


class Trials:
    def __init__(self, shop: Workshop, layer: str, texts: dict[str, str], seed: int, cases: int) -> None:
        self.shop, self.layer, self.seed, self.cases = shop, layer, seed, cases
        self.measured: dict[str, list[Tests]] = {}
        shop.prepare_layer(layer, texts, PROPERTY_FOLDERS[layer])
        shop.environment['GTEST_FAIL_FAST'] = '1'
        self.tests_of(layer)

    def tests_of(self, program: str) -> list[Tests]:
        """The first call builds the program, and runs each property or suite of unit tests without a mutant."""
        if program not in self.measured:
            self.shop.build([program])
            names = [name for name in self.shop.list_tests(program) if re.search(PROGRAMS[self.layer][program], name)]
            patterns = {name.partition('.')[0] + '.*' for name in names} if program == self.layer else names
            self.measured[program] = sorted((self.measure(program, pattern) for pattern in patterns),
                                            key=lambda tests: (tests.seconds, tests.pattern))
        return self.measured[program]

    def measure(self, program: str, pattern: str) -> Tests:
        record = self.shop.build_folder / 'reached.txt'
        record.write_text('')
        self.shop.environment.update(SLUICE_MUTANT='-1', SLUICE_MUTANTS_REACHED=str(record))
        run = self.shop.run_clean(program, pattern, self.seed, self.cases)
        if run.failed or run.ended != 'well':
            raise BuildFailed(f'without any mutant {pattern} fails ({run.ended}); see {self.shop.build_folder}/{program}.log')
        return Tests(pattern, self.shop.clean_seconds[program, pattern], set(map(int, record.read_text().split())))

    def is_reached(self, mutant: Switch) -> bool:
        return any(mutant.number in tests.reached for program in self.measured.values() for tests in program)

    def first_failure(self, mutant: Switch, units_only: bool) -> Run | None:
        for program in [self.layer] if units_only else PROGRAMS[self.layer]:
            reaching = [tests for tests in self.tests_of(program) if mutant.number in tests.reached]
            quick = [tests for tests in reaching if tests.seconds <= SHARED_PROCESS_SECONDS_MAX]
            self.shop.environment['SLUICE_MUTANT'] = str(mutant.number)
            for group in filter(None, [quick, *([tests] for tests in reaching[len(quick):])]):
                cpu_seconds = CPU_SECONDS_MIN + math.ceil(SLOWDOWN_MAX * sum(tests.seconds for tests in group))
                run = self.shop.run(program, ':'.join(tests.pattern for tests in group), self.seed, self.cases,
                                    cpu_seconds=cpu_seconds)
                if run.failed:
                    return run
        return None

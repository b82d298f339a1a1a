#!/usr/bin/env python3
"""Runs the same Qpid JMS scenarios and generated selectors on the node and on Artemis."""
import argparse
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
from node_process import running_node

SOURCES = Path(__file__).resolve().parents[1] / 'clients' / 'java'
QUICK_JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC']

# (scenario, broker): what it observes instead of the expected result. docs/reference/node.md gives the reasons.
SCENARIO_DIFFERENCES = {
    ('delivery delay', 'node'): 'refused',
    ('wildcard subscription', 'node'): 'refused',
    ('reply to a deleted temporary queue', 'artemis'): 'succeeded',
}

ALL, NONE = '1' * 16, '0' * 16
# selector: the verdicts of the node and of Artemis. The generator avoids these forms.
SELECTOR_DIFFERENCES = {
    '7 / 2 = 3': (ALL, NONE),
    't <> 1': (NONE, ALL),
    'NOT (1 = missing)': (NONE, ALL),
    'missing = missing': (NONE, ALL),
    'JMSPriority >= 0': (ALL, NONE),
    'JMSTimestamp > 0': (ALL, NONE),
    "JMSDeliveryMode = 'PERSISTENT'": ('10' * 8, NONE),
}
FIXED_SELECTORS = [
    'i =', 'i = = 1', '(i = 1', 'i = 1)', "s = 'a", 's IN ()', 's IN (1)', 's LIKE t', "s LIKE 'a' ESCAPE 'ab'",
    'i BETWEEN 1', 'i IS 1', 'i != 1', 'i + 1', "'a'", 'i = 1 AND', 'i 1', 'i > TRUE', 't = 1', "t > 'a'",
    '"i" = 1', 'n % 2 = 0', 'n = 010', 'n = 0xA', 'missing = NULL',
    'JMSType IS NULL', 'I = 1', 'i between 1 and 3', 'NOT (missing = 1)', 'missing <> 1',
    'NOT (missing > 1 AND FALSE)', 'NOT (missing > 1 OR FALSE)', 'NOT missing',
]


class SelectorGenerator:
    """Well-typed selectors over the properties that Selectors.java sets. Most can be NULL."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def pick(self, *choices: str) -> str:
        return self.random.choice(choices)

    def number(self, depth: int) -> str:
        if depth == 0 or self.random.random() < 0.5:
            return self.pick('i', 'l', 'd', 'n', '-i', '0', '1', '2', '3L', '-2', '1.5', '.5', '2E0')
        left, right = self.number(depth - 1), self.number(depth - 1)
        return self.pick(f'{left} + {right}', f'({left} - {right})', f'({left} + 0.25) * 2', f'{left} / 2.0')

    def string(self) -> str:
        return "'" + self.pick('', 'a', 'ab', 'abc', 'a%', "it''s", 'é', 'A') + "'"

    def predicate(self) -> str:
        negated, name = self.pick('', 'NOT '), self.pick('s', 't')
        pattern = ''.join(self.pick('a', 'b', '%', '%', '_', '!%', '!_') for _ in range(self.random.randint(1, 3)))
        return self.pick(
            f"{self.number(2)} {self.pick('=', '<>')} {self.pick('n', 'n - 3', '1', '2L', '1.5')}",
            f"{self.number(2)} {self.pick('<', '<=', '>', '>=')} {self.number(2)}",
            f'{self.number(1)} {negated}BETWEEN {self.number(1)} AND {self.number(1)}',
            f"{name} {self.pick('=', '<>')} {self.pick('t', self.string())}",
            f'{name} {negated}IN ({self.string()}, {self.string()})',
            f"{name} {negated}LIKE '{pattern}' ESCAPE '!'",
            f"{self.pick('i', 's', 'b', 'missing')} IS {negated}NULL",
            self.pick('b', 'b = TRUE', 'b <> FALSE', 'TRUE', 'FALSE'))

    def condition(self, depth: int) -> str:
        if depth == 0 or self.random.random() < 0.25:
            return self.predicate()
        left, right = self.condition(depth - 1), self.condition(depth - 1)
        return self.pick(f'{left} AND {right}', f'{left} OR {right}', f'({left} OR {right})', f'NOT ({left})')


def build(folder: Path) -> str:
    """Returns the class path."""
    class_path = f'{folder}:{folder}/lib/*'
    stamp = folder / 'built'
    built = stamp.stat().st_mtime if stamp.exists() else 0
    if (SOURCES / 'pom.xml').stat().st_mtime > built:
        shutil.rmtree(folder / 'lib', ignore_errors=True)
        folder.mkdir(parents=True, exist_ok=True)
        shutil.copy(SOURCES / 'pom.xml', folder)
        subprocess.run(['mvn', '-B', '-q', 'org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies',
                        '-DoutputDirectory=lib'], cwd=folder, check=True)
    if any(source.stat().st_mtime > built for source in SOURCES.iterdir()):
        subprocess.run(['javac', *(f'-J{flag}' for flag in QUICK_JVM), '-cp', class_path, '-d', str(folder),
                        *map(str, SOURCES.glob('*.java'))], check=True)
        stamp.touch()
    return class_path


def run(class_path: str, program: str, port: int, text: str = '') -> list[str]:
    command = ['java', *QUICK_JVM, '-Dslf4j.internal.verbosity=ERROR', '-cp', class_path, program,
               f'amqp://127.0.0.1:{port}']
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, encoding='utf-8', check=True).stdout.splitlines()


def check_scenarios(class_path: str, broker: str, port: int) -> list[str]:
    rows = [line.split('\t') for line in run(class_path, 'Scenarios', port)]
    assert rows, 'no scenario ran'
    print(f'{broker}: {sum(expected == observed for _, expected, observed in rows)} of {len(rows)} scenarios hold')
    return [f'{broker}: {name}: observed {observed}' for name, expected, observed in rows
            if observed != SCENARIO_DIFFERENCES.get((name, broker), expected)]


def check_selectors(class_path: str, ports: tuple[int, int], count: int, seed: int) -> list[str]:
    generator = SelectorGenerator(seed)
    selectors = [*SELECTOR_DIFFERENCES, *FIXED_SELECTORS, *(generator.condition(3) for _ in range(count))]
    node, artemis = (run(class_path, 'Selectors', port, '\n'.join(selectors)) for port in ports)
    selective = sum(verdict not in (ALL, NONE, 'refused') for verdict in artemis)
    print(f'{len(selectors)} selectors (seed {seed}); {selective} select some of the messages but not all')
    assert selective >= count / 3, 'the generated selectors show too little'
    return [f'{selector}: node {ours}, Artemis {theirs}'
            for selector, ours, theirs in zip(selectors, node, artemis, strict=True)
            if (ours, theirs) != SELECTOR_DIFFERENCES.get(selector, (theirs, theirs))]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--sluice', required=True, help='the sluice command')
    parser.add_argument('--port', required=True, type=int, help='the port of Artemis')
    parser.add_argument('--build', required=True, type=Path, help='folder for jars and classes')
    parser.add_argument('--selectors', type=int, default=400, help='number of selectors to generate')
    parser.add_argument('--seed', type=int, default=os.environ.get('SLUICE_TEST_SEED', '1'))
    arguments = parser.parse_args()
    if not (shutil.which('javac') and shutil.which('mvn')):
        print('skipped: needs a JDK and Maven')
        return 77
    class_path = build(arguments.build.resolve())
    with running_node(arguments.sluice, '--like', 'artemis') as (port, _):
        failures = check_scenarios(class_path, 'node', port) + check_scenarios(class_path, 'artemis', arguments.port)
        failures += check_selectors(class_path, (port, arguments.port), arguments.selectors, arguments.seed)
    for failure in failures:
        print('FAILED', failure)
    return 1 if failures else 0


if __name__ == '__main__':
    sys.exit(main())

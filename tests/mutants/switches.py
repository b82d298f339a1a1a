"""Reads the client's table of switches for brokers, and writes it into the manual.

    switches.py --write-docs           update docs/internals/workarounds.md
    switches.py --brokers [NAME...]    the brokers that the tests of these switches need
    switches.py --targets [NAME...]    the CMake targets that they need
    switches.py --scripted [NAME...]   a regular expression for those that are unit tests
"""
import dataclasses
import functools
import itertools
import json
import pathlib
import re
import sys
from collections.abc import Iterator, Sequence

TABLE = 'src/client/state/peer_switches.hpp'
ENGINE_TABLE = 'src/engine/workarounds.cpp'
MANUAL = 'docs/internals/workarounds.md'
GENERATED = re.compile(r'(?<=<!-- switches -->\n).*(?=<!-- /switches -->)', re.S)
STRING = r'"(?:\\.|[^"\\])*"'
FIELD = re.compile(rf'\.(\w+)\s*=\s*((?:{STRING}\s*)+|[\w\s|]+)')
ENTRY = re.compile(rf'// ---- (.+)|SLUICE_SWITCH\((\w+)\)((?:{STRING}|[^"}}])*)')
COMMAND_TESTS = 'interop/cli/safety.py'
# The folders of interop/ whose tests are one GoogleTest program.
SUITES = ('client', 'model', 'rabbitmq', 'switches')
# The terms that a topic's rows use, for the paragraph above its table.
INTRODUCTIONS = {
    'sources': 'A *dynamic node* is a temporary queue that the broker creates for a link. To *browse* a queue is to read '
               'it without removing messages.',
    'flow control': 'A [*streamed* message](../guides/flow.md#large-messages) is written or read in parts. A sender '
                    '*aborts* a message by abandoning it midway.',
    'outcomes': 'A receiver or consumer [*keeps*](../guides/failures.md) a message whose handler has thrown.',
    'transactions': 'A *control link* carries the requests that start and end transactions. The *other outcomes* are '
                    '`released`, `modified` and `rejected`.',
    'link recovery': 'An *unsettled map* lists the deliveries that an attach asks to resume. A link or message is '
                     '*suspect* if it may have made the broker end the session.',
}


@dataclasses.dataclass(frozen=True)
class Switch:
    name: str
    topic: str
    peers: str = ''
    behaviour: str = ''
    remedy: str = ''
    broker: str = ''
    test: str = ''
    source: str = ''


@dataclasses.dataclass(frozen=True)
class Program:
    target: str
    file: str  # in the build folder


def engine_groups(root: pathlib.Path, switch: str) -> str:
    """The groups for which the engine's table has a switch, written as in the client's table."""
    cases = re.findall(r'case known_peer::(\w+):(?=(?:\s+case \S+)*\s+return \{([^}]*))',
                       (root / ENGINE_TABLE).read_text('utf-8'))
    peers = ' | '.join(peer for peer, switches in cases if f'.{switch} = true' in switches)
    return peers.replace('activemq_classic', 'classic').replace('rabbitmq3 | rabbitmq4', 'rabbitmq')


def load(root: pathlib.Path) -> list[Switch]:
    head, _, rows = (root / TABLE).read_text('utf-8').partition(' table[] = {')
    groups = dict(re.findall(r'^ +(\w+) = [^\n]*///< (.+)$', head.partition('struct row')[0], re.M))
    found, topic = [], ''
    for heading, name, body in ENTRY.findall(rows):
        if heading:
            topic = heading
            continue
        body = re.sub(r'\.engine_switch = &engine::workarounds::(\w+)',
                      lambda found: '.peers = ' + engine_groups(root, found[1]), body)
        fields = {key: ''.join(map(json.loads, re.findall(STRING, value))) if value.startswith('"')
                  else ', '.join(groups[group.strip()] for group in value.split('|'))
                  for key, value in FIELD.findall(body)}
        found.append(Switch(name, topic, **fields))
    return found


def select(root: pathlib.Path, names: Sequence[str]) -> list[Switch]:
    """The rows of these names, or all. Raises LookupError for an unknown name."""
    rows = {row.name: row for row in load(root)}
    for name in names:
        if name not in rows:
            raise LookupError(f'no switch is called {name}; {TABLE} lists them')
    return [rows[name] for name in names or rows]


@functools.cache
def programs(root: pathlib.Path) -> dict[str, Program]:
    """The program that has each test, by Suite.Name. The command's tests are in a script."""
    folders = {f'interop/{suite}': Program(f'interop_{suite}', f'interop/{suite}') for suite in SUITES}
    for layer in ('client', 'dispatch', 'azure'):
        folders[f'tests/{layer}'] = Program(f'sluice_{layer}_tests', f'tests/sluice_{layer}_tests')
    found = {f'{suite}.{name}': program
             for folder, program in folders.items() for file in (root / folder).glob('*.cpp')
             for suite, name in re.findall(r'^TEST(?:_F)?\(\s*(\w+),\s*(\w+)\)', file.read_text('utf-8'), re.M)}
    for part in (root / COMMAND_TESTS).read_text('utf-8').split('\nclass ')[1:]:
        for name in re.findall(r'def (test_\w+)', part):
            found[f'{part.partition("(")[0]}.{name}'] = Program('sluice_command', 'tools/sluice')
    return found


def rebase_links(text: str) -> str:
    """The table's links are relative to docs/reference/interop.md."""
    text = text.replace('](#', '](interop.md#')
    return re.sub(r'\]\((?=[\w-]+\.md)', '](../reference/', text)


def behaviour_text(row: Switch) -> str:
    """The behaviour after its brokers. A single broker becomes the subject, in place of "It"."""
    if not row.behaviour.startswith('It '):
        return f'**{row.peers}:** {row.behaviour}'
    is_plural = ',' in row.peers or row.peers.startswith('Peers')
    subject = f'**{row.peers}:** Each' if is_plural else f'**{row.peers}**'
    return subject + row.behaviour.removeprefix('It')


def manual_text(rows: Sequence[Switch]) -> str:
    lines = []
    for topic, group in itertools.groupby(rows, lambda row: row.topic):
        lines += ['', f'## Workarounds for {topic}', '']
        if topic in INTRODUCTIONS:
            lines += [INTRODUCTIONS[topic], '']
        lines += ['| Switch | Broker behaviour | What Sluice does |', '|---|---|---|']
        for row in group:
            caveat = '' if row.broker else ' (Tested with a scripted peer.)'
            lines.append(f'| `{row.name}` | {behaviour_text(row)} | {row.remedy}{caveat} |')
    return rebase_links('\n'.join([*lines, '', '']))


def current_manual(root: pathlib.Path) -> str:
    text, count = GENERATED.subn(lambda _: manual_text(load(root)), (root / MANUAL).read_text('utf-8'))
    if count != 1:
        raise LookupError(f'{MANUAL} has no place for the switches')
    return text


def check(root: pathlib.Path) -> Iterator[str]:
    """What is wrong with the table, or out of date in the manual."""
    for row in load(root):
        if not (row.peers and row.behaviour and row.remedy and row.test):
            yield f'{TABLE}: {row.name} needs peers, a behaviour, a remedy and a test'
        elif bool(row.broker) == bool(row.source):
            yield f'{TABLE}: {row.name} needs either a broker for its test, or a source for a scripted test'
        elif row.broker and not (root / 'interop/brokers' / row.broker.split()[0]).is_dir():
            yield f'{TABLE}: {row.name}: interop/brokers/ has no {row.broker}'
        elif row.test not in programs(root):
            yield f'{TABLE}: {row.name}: there is no test {row.test}'
        elif programs(root)[row.test].file.startswith('tests/') != bool(row.source):
            yield f'{TABLE}: {row.name}: a unit test goes with a source, and an interop test with a broker'
    if current_manual(root) != (root / MANUAL).read_text('utf-8'):
        yield f'{MANUAL} differs from {TABLE}; run python3 tests/mutants/switches.py --write-docs'


def main(root: pathlib.Path, option: str = '', *names: str) -> None:
    rows = select(root, names)
    if option == '--write-docs':
        (root / MANUAL).write_text(current_manual(root), 'utf-8')
    elif option == '--brokers':
        print(*sorted({row.broker.split()[0] for row in rows if row.broker}))
    elif option == '--targets':
        print(*sorted({'sluice_command'} | {programs(root)[row.test].target for row in rows}))
    elif option == '--scripted':
        print('|'.join(sorted({row.test for row in rows if row.source})))
    else:
        sys.exit(__doc__)


if __name__ == '__main__':
    try:
        main(pathlib.Path(__file__).resolve().parents[2], *sys.argv[1:])
    except LookupError as reason:
        sys.exit(f'switches: {reason}')

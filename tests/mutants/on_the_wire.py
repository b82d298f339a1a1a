"""Checks that `sluice probe` finds each mutant of the engine that shows on the wire."""
import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import threading
from collections.abc import Iterator

from mutant import PROGRAMS, Mutant, Unusable, layer_of
from workshop import Workshop, limit

TABLE = pathlib.Path(__file__).with_name('on_the_wire.txt')
# The program that has the fault, and the side of the probe that tests it.
SIDES = {'node': 'command', 'client': 'probe_client', 'script': 'command'}
NODE_SEQUENCES = 300
CLIENT_SEQUENCES = 2000  # some of the client's faults need a race between its threads
CLIENT_TIMEOUT_MS = 1000
SECONDS_MAX = 120


def read_table() -> dict[str, str]:
    """For each mutant, one of SIDES, or the reason why the probe cannot find it."""
    table, heading = {}, ''
    for line in TABLE.read_text(encoding='utf-8').splitlines():
        if line.startswith(' '):
            table[line.split(':')[0].strip()] = heading
        elif line and not line.startswith('#'):
            heading = line
    return table


def check(mutants: dict[str, Mutant]) -> list[str]:
    return [f'{TABLE.name}: there is no mutant {name}' for name in read_table() if name not in mutants]


@contextlib.contextmanager
def running(*command: object) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, preexec_fn=limit) as process:  # noqa: PLW1509
        try:
            yield process
        finally:
            process.kill()


def url_of(server: subprocess.Popen[str]) -> str:
    for line in server.stdout or ():
        if found := re.search(r'127\.0\.0\.1:\d+', line):
            return f'amqp://{found[0]}'
    raise Unusable(f'{server.args!r} did not start')


def first_failure(probe: subprocess.Popen[str], client: subprocess.Popen[str] | None = None) -> str:
    """The first check that the probe reports as broken, or '' once it or the client has ended."""
    def stop_probe() -> None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            client.communicate(timeout=SECONDS_MAX) if client else probe.wait(SECONDS_MAX)
        probe.terminate()

    stopper = threading.Thread(target=stop_probe)
    stopper.start()
    try:
        for record in (json.loads(line) for line in probe.stdout or () if line.startswith('{')):
            if record.get('checks'):
                return f'{record["checks"][0]} in {record["id"]}'
        return ''
    finally:
        (client or probe).kill()
        stopper.join()


def find(probe: pathlib.Path, side: str, program: pathlib.Path) -> str:
    if side == 'node':
        with (running(program, 'node', '--listen', '127.0.0.1:0') as node,
              running(probe, 'probe', url_of(node), '--json', '--sequences', NODE_SEQUENCES) as judge):
            return first_failure(judge)
    with running(probe, 'probe', '--listen', '127.0.0.1:0', '--json') as judge:
        url = url_of(judge)
        arguments = (url, CLIENT_SEQUENCES, CLIENT_TIMEOUT_MS) if side == 'client' else ('probe', url, '--case', '9')
        with running(program, *arguments) as client:
            return first_failure(judge, client)


def run(shop: Workshop, mutants: dict[str, Mutant], names: list[str]) -> int:
    table = read_table()
    unlisted = [one.name for one in mutants.values() if one.name not in table
                and any(layer_of(change.file) == 'engine' for change in one.changes)]
    if unlisted:
        raise Unusable(f'add to {TABLE.name}: {" ".join(unlisted)}')
    for name in names:
        if table.get(name) not in SIDES:
            raise Unusable(f'{TABLE.name} does not expect the probe to find {name}')
    chosen = [mutants[name] for name in names or table if table[name] in SIDES]
    programs = {side: shop.build_folder / PROGRAMS[program][1] for side, program in SIDES.items()}
    shop.prepare({change.file for one in mutants.values() for change in one.changes}, interop=True)
    shop.build(set(SIDES.values()))
    probe = shutil.copy(programs['node'], shop.build_folder / 'unmodified-sluice')
    for side in sorted({table[one.name] for one in chosen}):
        if found := find(probe, side, programs[side]):
            raise Unusable(f'without any mutant, the probe reports {found} of the {side}')
    survivors = []
    for one in chosen:
        side = table[one.name]
        shop.change(one.apply(shop.tree))
        try:
            shop.build([SIDES[side]])
        finally:
            shop.restore()
        found = find(probe, side, programs[side])
        print(f'{one.name:<44} {side:<7} {found or "SURVIVED"}', flush=True)
        if not found:
            survivors.append(one.name)
    print(f'{len(chosen)} mutants, {len(survivors)} survived', *survivors)
    return 1 if survivors else 0

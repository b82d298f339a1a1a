#!/usr/bin/env python3
"""Runs `sluice probe` against brokers and clients, and writes the scoreboard.

    scoreboard.py SLUICE FOLDER PAGE [PEER...]

SLUICE is the command in a build folder that also has interop/probe_client. Each peer's results are kept in
FOLDER/PEER.jsonl, and the pages need all of them. PAGE is docs/reference/scoreboard.md. The faults go to
interop/probe/faults.md, and their traces to FOLDER/traces.md. After editing scoreboard.toml,
name one quick peer, such as sluice-client, to write the pages again.
"""
import json
import os
import pathlib
import re
import subprocess
import sys

import scoreboard_pages
from scoreboard_results import (CATALOGUE, CLIENT_SECONDS, CONNECTIONS, LARGE_LOAD, LONG_LOAD, LONG_SECONDS, LONG_SEEDS,
                                SEQUENCES, Board, Record, Unpublishable)

INTEROP = pathlib.Path(__file__).resolve().parents[1]


def parsed(lines: str) -> list[Record]:
    return [json.loads(line) for line in lines.splitlines()]


def probe_broker(sluice: str, name: str) -> list[Record]:
    command = [str(INTEROP / 'with-broker'), name, '--', sluice, 'probe', 'amqp://guest:guest@127.0.0.1:{port}', '--json',
               '--sequences', str(SEQUENCES)]
    records = parsed(subprocess.run(command, env={**os.environ, 'SLUICE': sluice}, stdout=subprocess.PIPE, text=True,
                                    check=False).stdout)
    if not records:
        sys.exit(f'{name} could not be probed')
    version = re.search(r' (\d+\.\d+\S*) at ', records[-1].get('peer', ''))
    return [{'type': 'version', 'version': version[1] if version else ''}, *records]


def trouble_of(command: list[str], seconds: int) -> str:
    """Runs a client. Returns why it did not finish, or nothing."""
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=seconds, check=False)
    except subprocess.TimeoutExpired:
        return 'hung'
    return f'status {done.returncode}: {done.stderr[-2000:]}' if done.returncode else ''


def probe_connection(sluice: str, client: list[str], seed: int) -> list[Record]:
    """The later seeds start their ids at 0, so that a fault at the wrap hides no other."""
    command = [sluice, 'probe', '--listen', '127.0.0.1:0', '--json', '--connections', '1', '--seed', str(seed),
               *(['--zero-ids'] if seed > CONNECTIONS // 2 else [])]
    load, seconds = (LONG_LOAD, LONG_SECONDS) if seed in LONG_SEEDS else (LARGE_LOAD, CLIENT_SECONDS)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as listener:
        try:
            assert listener.stderr
            url = 'amqp://guest:guest@' + listener.stderr.readline().split()[-1]
            trouble = trouble_of([*client, url, 'both', 'q', *map(str, load)], seconds)
            output = listener.communicate(timeout=CLIENT_SECONDS)[0]
        except subprocess.TimeoutExpired:
            sys.exit(f'{client[-1]} did not connect: {trouble}')
        finally:
            listener.kill()
    return [{**record, 'trouble': trouble} for record in parsed(output)]


def probe_client(sluice: str, name: str, folder: pathlib.Path) -> list[Record]:
    if name == 'sluice-client':
        client, version = [str(pathlib.Path(sluice).parents[1] / 'interop' / 'probe_client')], ''
    else:
        client = subprocess.check_output([sys.executable, INTEROP / 'clients' / 'build.py', name, folder / name],
                                         text=True).splitlines()
        file, package = CATALOGUE['clients'][name]['pin']
        version = re.findall(package + r'\D+(\d+\.\d+\.\d+)', (INTEROP / file).read_text())[-1]
    return [{'type': 'version', 'version': version},
            *(record for seed in range(1, LONG_SEEDS.stop) for record in probe_connection(sluice, client, seed))]


def main(sluice: str, results: str, page: str, *chosen: str) -> None:
    folder, peers = pathlib.Path(results), [*CATALOGUE['brokers'], *CATALOGUE['clients']]
    if unknown := set(chosen) - set(peers):
        sys.exit(f'no peer {min(unknown)}; choose from: {" ".join(peers)}')
    folder.mkdir(parents=True, exist_ok=True)
    for name in chosen or peers:
        print(f'probing {name}', file=sys.stderr)
        records = probe_broker(sluice, name) if name in CATALOGUE['brokers'] else probe_client(sluice, name, folder)
        (folder / f'{name}.jsonl').write_text(''.join(json.dumps(record) + '\n' for record in records))
    try:
        board = Board(CATALOGUE, {path.stem: parsed(path.read_text()) for path in folder.glob('*.jsonl')})
    except Unpublishable as reasons:
        sys.exit(f'The pages were not written. The results are in {folder}.\n{reasons}')
    pathlib.Path(page).write_text(scoreboard_pages.summary(board), encoding='utf-8')
    (pathlib.Path(page).parent / scoreboard_pages.FAULTS_PAGE).write_text(scoreboard_pages.faults(board), encoding='utf-8')
    (folder / 'traces.md').write_text(scoreboard_pages.traces(board), encoding='utf-8')


if __name__ == '__main__':
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])

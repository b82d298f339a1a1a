#!/usr/bin/env python3
"""Runs `sluice probe` against brokers and clients, and writes the scoreboard.

    scoreboard.py SLUICE FOLDER PAGE [PEER...]

Each peer's results are kept in FOLDER/PEER.jsonl. The page shows all results that are there.
"""
import json
import os
import pathlib
import re
import subprocess
import sys
from typing import Any

INTEROP = pathlib.Path(__file__).resolve().parents[1]
BROKERS = {'broker-j': 'Qpid Broker-J', 'artemis': 'ActiveMQ Artemis', 'activemq': 'ActiveMQ Classic',
           'rabbitmq4': 'RabbitMQ 4', 'sluice': 'Sluice node'}
CLIENTS = {'python': 'Qpid Proton 0.37.0 (Python)', 'javascript': 'rhea 3.0.4', 'go': 'go-amqp 1.0.5',
           'sluice-client': 'Sluice'}
CONNECTIONS = 8
# What Sluice's client does about a failure, by peer and check.
REPEATS_DRAIN = 'repeats the drain until the delivery is complete'
DETACHES = 'detaches the link instead of aborting the delivery'
WORKAROUNDS = {
    ('broker-j', 'session-window'): 'accepts the rest of the delivery, unless its flow policy is `strict`',
    ('artemis', 'delivery-stalled'): REPEATS_DRAIN,
    ('activemq', 'delivery-stalled'): REPEATS_DRAIN,
    ('activemq', 'no-outcome'): DETACHES,
    ('rabbitmq4', 'aborted-delivered'): DETACHES,
}
Record = dict[str, Any]


def probe_broker(sluice: str, name: str) -> str:
    command = [str(INTEROP / 'with-broker'), name, '--', sluice, 'probe', 'amqp://guest:guest@127.0.0.1:{port}', '--json']
    return subprocess.run(command, env={'SLUICE': sluice, **os.environ}, stdout=subprocess.PIPE, text=True,
                          check=False).stdout


def run_client(sluice: str, name: str, folder: pathlib.Path, url: str) -> None:
    if name == 'sluice-client':
        for _ in range(CONNECTIONS // 2):
            subprocess.run([sluice, 'send', f'{url}/q', '-'], input=(b'x' * 2000 + b'\n') * 200, check=True)
            subprocess.run([sluice, 'recv', f'{url}/q', '--count', '200'], stdout=subprocess.DEVNULL, check=True)
        return
    client = subprocess.check_output([sys.executable, str(INTEROP / 'clients' / 'build.py'), name, str(folder / name)],
                                     text=True).splitlines()
    for number in range(CONNECTIONS):
        try:
            subprocess.run([*client, url, 'both', f'q{number}', '200', '2000'], timeout=10, check=False)
        except subprocess.TimeoutExpired:
            print(f'{name}: connection {number + 1} did not finish', file=sys.stderr)


def probe_client(sluice: str, name: str, folder: pathlib.Path) -> str:
    with subprocess.Popen([sluice, 'probe', '--listen', '127.0.0.1:0', '--json'], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as listener:
        try:
            assert listener.stderr
            run_client(sluice, name, folder, 'amqp://guest:guest@' + listener.stderr.readline().split()[-1])
        finally:
            listener.terminate()
        return listener.communicate()[0]


def table_row(name: str, title: str, records: list[Record]) -> str:
    summary = records[-1]
    if summary['error']:
        sys.exit(f'{name}: {summary["error"]}')
    version = re.search(r' (\d+\.\d+\S*) at ', summary['peer'])
    checks = [f'[{r["check"]}](#{name}-{r["check"]})' for r in records if r['type'] == 'failure']
    counts = [str(summary[key]) for key in ('pass', 'must_broken', 'should_broken', 'unsupported', 'inconclusive')]
    return '| ' + ' | '.join([title + (f', {version[1]}' if version else ''), *counts, ', '.join(checks)]) + ' |'


def failure_section(name: str, failure: Record, records: list[Record]) -> str:
    cases = [r['id'] for r in records if r['type'] == 'result' and r['section'] and failure['check'] in r['checks']]
    lines = [f'### {name} {failure["check"]}', '',
             f'{failure["result"]} (section {failure["section"]}): ``{failure["text"].replace("`", "")}``', '']
    if name in BROKERS:
        lines += [f'- Cases: {", ".join(cases) or "only generated sequences"}.',
                  f'- Smallest script: `{failure["script"]}`',
                  f"- Sluice's client: {WORKAROUNDS.get((name, failure['check']), 'no workaround')}.", '']
    return '\n'.join([*lines, '```', failure['diagram'].rstrip(), '```', ''])


def page(folder: pathlib.Path) -> str:
    lines = ['# Flow-control scoreboard', '',
             'Results of [`sluice probe`](../guides/probe.md#results), written by `./dev interop scoreboard`. The counts are',
             'tests, and one fault can break many. Brokers get the numbered cases and generated sequences. Clients transfer',
             f'messages of 2,000 bytes on {CONNECTIONS} connections to `--listen`. ProtonJ2 and Qpid JMS are not tested.',
             '']
    failures = []
    for kind, peers in ('Broker', BROKERS), ('Client', CLIENTS):
        lines += [f'| {kind} | Pass | MUST broken | SHOULD broken | Unsupported | Inconclusive | Failures |', '|---' * 7 + '|']
        for name, title in peers.items():
            path = folder / f'{name}.jsonl'
            if not path.exists():
                continue
            records = [json.loads(line) for line in path.read_text().splitlines()]
            lines.append(table_row(name, title, records))
            failures += [failure_section(name, r, records) for r in records if r['type'] == 'failure']
        lines.append('')
    return '\n'.join([*lines, '## Failures', '', *failures])


def main(sluice: str, results: str, output: str, *peers: str) -> None:
    folder = pathlib.Path(results)
    folder.mkdir(parents=True, exist_ok=True)
    for name in peers or [*BROKERS, *CLIENTS]:
        if name not in BROKERS and name not in CLIENTS:
            sys.exit(f'no peer {name}; choose from: {" ".join([*BROKERS, *CLIENTS])}')
        print(f'probing {name}', file=sys.stderr)
        lines = probe_broker(sluice, name) if name in BROKERS else probe_client(sluice, name, folder)
        if not lines:
            sys.exit(f'{name} could not be probed')
        (folder / f'{name}.jsonl').write_text(lines)
    pathlib.Path(output).write_text(page(folder))


if __name__ == '__main__':
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])

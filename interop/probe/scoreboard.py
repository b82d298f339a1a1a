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
import textwrap
from typing import Any

INTEROP = pathlib.Path(__file__).resolve().parents[1]
BROKERS = {'broker-j': 'Qpid Broker-J', 'artemis': 'ActiveMQ Artemis', 'activemq': 'ActiveMQ Classic',
           'rabbitmq4': 'RabbitMQ 4', 'sluice': 'Sluice node'}
CLIENTS = {'python': 'Qpid Proton (Python)', 'protonj2': 'Qpid ProtonJ2', 'java': 'Qpid JMS', 'javascript': 'rhea',
           'go': 'go-amqp', 'sluice-client': 'Sluice'}
# The file of interop/clients that pins each client's version. It is the last version in that file.
PINS = {'python': 'requirements.txt', 'protonj2': 'pom.xml', 'java': 'pom.xml', 'javascript': 'package.json',
        'go': 'go.mod'}
CONNECTIONS = 8
MESSAGES = 100
CLIENT_SECONDS = 30
# What Sluice's client does about a failure, by peer and check.
REPEATS_DRAIN = 'repeats the drain until the delivery is complete'
DETACHES = 'detaches the link instead of aborting the delivery'
KEEPS_WINDOW = 'is not affected, because it never takes back a window'
WORKAROUNDS = {
    ('broker-j', 'session-window'): 'accepts the rest of the delivery, unless its flow policy is `strict`',
    ('broker-j', 'legal-frames-refused'): 'writes a flow between a presettled and an unsettled delivery',
    ('rabbitmq4', 'legal-frames-refused'): 'is not affected, because its window is at most 2^31 - 1',
    ('artemis', 'session-window'): KEEPS_WINDOW,
    ('activemq', 'session-window'): KEEPS_WINDOW,
    ('artemis', 'delivery-stalled'): REPEATS_DRAIN,
    ('activemq', 'delivery-stalled'): REPEATS_DRAIN,
    ('activemq', 'no-outcome'): DETACHES,
    ('rabbitmq4', 'aborted-delivered'): DETACHES,
}
# Why the standard supports each failure. Read the trace of a new failure before you add it.
BEYOND_SHUT_WINDOW = ('A sender may not send a transfer while its remote-incoming-window is zero. A reduced window crosses '
                      'transfers in flight, and the broker then exceeds even the largest window that it was given.')
STALLED_DRAIN = ('The broker ends the drain in the middle of a delivery, and never sends the rest. Credit '
                 'is needed only to begin a delivery. The standard sets no time limit, so this is not counted as a MUST.')
NO_ECHO = 'A peer should answer an echo with its state at the earliest convenient opportunity.'
WRONG_COUNT = ("A receiver's flow must carry the sender's last known delivery-count, which starts at the "
               'initial-delivery-count of its attach. rhea counts from 0.')
GROUNDS = {
    ('broker-j', 'session-window'): 'A sender may not send a transfer while its remote-incoming-window is zero. Every '
                                    'transfer frame counts, but the broker checks only the first frame of a delivery.',
    ('broker-j', 'legal-frames-refused'): 'The frames are legal, and the broker reports an internal error. No sentence of '
                                          'the standard forbids that, so it is not counted as a MUST.',
    ('artemis', 'session-window'): BEYOND_SHUT_WINDOW,
    ('artemis', 'delivery-stalled'): STALLED_DRAIN,
    ('artemis', 'echo-unanswered'): NO_ECHO,
    ('activemq', 'session-window'): BEYOND_SHUT_WINDOW,
    ('activemq', 'delivery-stalled'): STALLED_DRAIN,
    ('activemq', 'echo-unanswered'): NO_ECHO,
    ('activemq', 'no-outcome'): 'An abort ends its delivery, so the next transfer begins a new one. The standard sets no '
                                'time limit for an outcome, so this is not counted as a MUST.',
    ('rabbitmq4', 'legal-frames-refused'): 'The incoming-window is a uint without a stated limit, and the broker reports an '
                                           'internal error. RFC 1982 does not define adding 2^31 or more to a serial '
                                           'number, so this is not counted as a MUST.',
    ('rabbitmq4', 'echo-unanswered'): NO_ECHO,
    ('rabbitmq4', 'aborted-delivered'): 'A receiver must discard the data that was transferred before an abort.',
    ('python', 'delivery-count-early'): "A receiver must not set delivery-count before it has seen the sender's attach. "
                                        "This is harmless if the sender's initial-delivery-count is 0.",
    ('protonj2', 'link-credit'): 'A sender without credit may not send. The client answers a drain by returning all its '
                                 'credit, and then begins another delivery.',
    ('javascript', 'delivery-count-back'): WRONG_COUNT,
    ('javascript', 'delivery-count-ahead'): WRONG_COUNT,
}
# Why a client does not always finish, where no failure says it.
UNFINISHED = {
    'java': 'can stall when it answers a drain in the middle of a delivery. It spends credit at the last frame, so it '
            'then has one credit less than the listener granted.',
    'javascript': 'also throws "frame sequence error" when the delivery-ids wrap at 2^32.',
}
Record = dict[str, Any]


def probe_broker(sluice: str, name: str) -> str:
    command = [str(INTEROP / 'with-broker'), name, '--', sluice, 'probe', 'amqp://guest:guest@127.0.0.1:{port}', '--json']
    return subprocess.run(command, env={'SLUICE': sluice, **os.environ}, stdout=subprocess.PIPE, text=True,
                          check=False).stdout


def client_runs(sluice: str, name: str, folder: pathlib.Path, url: str) -> list[list[str]]:
    if name == 'sluice-client':
        return [[sluice, 'send', f'{url}/q', '-n', str(MESSAGES), '--body', 'x' * 2000],
                [sluice, 'recv', f'{url}/q', '--count', str(MESSAGES)]] * (CONNECTIONS // 2)
    client = subprocess.check_output([sys.executable, str(INTEROP / 'clients' / 'build.py'), name, str(folder / name)],
                                     text=True).splitlines()
    return [[*client, url, 'both', f'q{number}', str(MESSAGES), '2000'] for number in range(CONNECTIONS)]


def finishes(command: list[str]) -> bool:
    try:
        return subprocess.run(command, stdout=subprocess.DEVNULL, timeout=CLIENT_SECONDS, check=False).returncode == 0
    except subprocess.TimeoutExpired:
        return False


def probe_client(sluice: str, name: str, folder: pathlib.Path) -> str:
    """The probe's records, after one that says how many runs finished."""
    with subprocess.Popen([sluice, 'probe', '--listen', '127.0.0.1:0', '--json'], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as listener:
        try:
            assert listener.stderr
            url = 'amqp://guest:guest@' + listener.stderr.readline().split()[-1]
            finished = sum(map(finishes, client_runs(sluice, name, folder, url)))
        finally:
            listener.terminate()
        return json.dumps({'type': 'runs', 'finished': finished}) + '\n' + listener.communicate()[0]


def wrapped(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False)


def table_row(name: str, title: str, records: list[Record]) -> str:
    summary = records[-1]
    if summary['error']:
        sys.exit(f'{name}: {summary["error"]}')
    versions = (re.findall(r'\d+\.\d+\.\d+', (INTEROP / 'clients' / name / PINS[name]).read_text()) if name in PINS
                else re.findall(r' (\d+\.\d+\S*) at ', summary['peer']))
    checks = [f'[{r["check"]}](#{name}-{r["check"]})' for r in records if r['type'] == 'failure']
    counts = [str(summary[key]) for key in ('pass', 'must_broken', 'should_broken', 'unsupported', 'inconclusive')]
    counts += [str(r['finished']) for r in records if r['type'] == 'runs']
    return '| ' + ' | '.join([title + (f', {versions[-1]}' if versions else ''), *counts, ', '.join(checks)]) + ' |'


def failure_section(name: str, failure: Record, records: list[Record]) -> str:
    cases = [r['id'] for r in records if r['type'] == 'result' and r['section'] and failure['check'] in r['checks']]
    lines = [f'### {name} {failure["check"]}', '',
             f'{failure["result"]} (section {failure["section"]}): ``{failure["text"].replace("`", "")}``', '',
             wrapped(GROUNDS.get((name, failure['check']), 'Not yet checked against the standard.')), '']
    if name in BROKERS:
        lines += [f'- Cases: {", ".join(cases) or "only generated sequences"}.',
                  f'- Smallest script: `{failure["script"]}`',
                  f"- Sluice's client: {WORKAROUNDS.get((name, failure['check']), 'no workaround')}.", '']
    return '\n'.join([*lines, '```', failure['diagram'].rstrip(), '```', ''])


def page(folder: pathlib.Path) -> str:
    lines = ['# Flow-control scoreboard', '',
             wrapped('Results of [`sluice probe`](../guides/probe.md#results), written by `./dev interop scoreboard`. The '
                     'counts are tests, and one fault can break many. Brokers get the numbered cases and as many generated '
                     f'sequences as fit a minute. Clients transfer {MESSAGES} messages of 2,000 bytes on each of '
                     f'{CONNECTIONS} connections to `--listen`. "Finished" counts the connections on which the client '
                     f'program succeeded within {CLIENT_SECONDS} s.'),
             '']
    notes, failures = [], []
    for kind, peers in ('Broker', BROKERS), ('Client', CLIENTS):
        columns = [kind, 'Pass', 'MUST broken', 'SHOULD broken', 'Unsupported', 'Inconclusive',
                   *(['Finished'] if peers is CLIENTS else []), 'Failures']
        lines += ['| ' + ' | '.join(columns) + ' |', '|---' * len(columns) + '|']
        for name, title in peers.items():
            path = folder / f'{name}.jsonl'
            if not path.exists():
                continue
            records = [json.loads(line) for line in path.read_text().splitlines()]
            lines.append(table_row(name, title, records))
            if name in UNFINISHED and records[0]['finished'] < CONNECTIONS:
                notes += [wrapped(f'{title} {UNFINISHED[name]}'), '']
            failures += [failure_section(name, r, records) for r in records if r['type'] == 'failure']
        lines.append('')
    return '\n'.join([*lines, *notes, '## Failures', '', *failures])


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

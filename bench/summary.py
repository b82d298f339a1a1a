#!/usr/bin/env python3
"""One table of the client beside its aims, from runs of the socket benchmark: the end of `./dev bench`.

    summary.py FILE...      each written by `socket_bench --json FILE`; its name says what the messages went through

Medians, as multiples of Proton-C's in the same run. Exit status 1 if small messages from peer to peer miss the floor.
"""
import json
import pathlib
import sys

FLOOR_RATE, FLOOR_PROCESSOR = 1.7, 0.6
PROTON, PROTON_CPP = 'Proton-C, proactor', 'Proton C++, work queue'


def verdict(aim, reached):
    return f'{aim}: {"reached" if reached else "not reached"}'


def of_latency(row, run):
    p99 = {other['who']: other['p99_us'] for other in run if other['case'] == row['case']}
    yardstick = row['who'].replace('client', PROTON)
    aim = verdict(f"Proton C++'s {p99[PROTON_CPP] / p99[PROTON]:.2f}", row['p99_us'] <= p99[PROTON_CPP]) \
        if PROTON_CPP in p99 else ''
    return ['', '', f"{row['p99_us'] / p99[yardstick]:.2f}", aim]


def of_rate(row):
    processor = [row[key] for key in ('sender_cpu_ratio', 'receiver_cpu_ratio', 'cpu_ratio') if key in row]
    aim = ''
    if row['table'] == 'through':
        aim = verdict('half the processor', max(processor) <= 0.5)
    elif row.get('links') == 1 and row['size'] > 100:
        aim = verdict(f"70 % of a bare stream (has {row['of_bare'] * 100:.0f} %)", row['of_bare'] >= 0.7)
    elif row.get('links') == 1:
        aim = verdict('3.5 times', row['ratio'] >= 3.5) + '; ' + verdict('a third', max(processor) <= 1 / 3)
        if row['ratio'] < FLOOR_RATE or max(processor) > FLOOR_PROCESSOR:
            aim += '; BELOW THE FLOOR'
    return [f"{row['ratio']:.2f}", ', '.join(f'{one:.2f}' for one in processor), '', aim]


def lines_of(path):
    run = [json.loads(line) for line in path.read_text().splitlines()]
    for row in run:
        if not row['who'].startswith('client'):
            continue
        same_table = [other for other in run if other['table'] == row['table']]
        links = f", {row['links']} senders" if row.get('links', 1) > 1 else ''
        case = f"{path.stem}, {row['size']} B, {row['case']}{links}{row['who'].removeprefix('client')}"
        yield '| %s |' % ' | '.join([case] + (of_latency(row, same_table) if 'p99_us' in row else of_rate(row)))


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    lines = [line for name in sys.argv[1:] for line in lines_of(pathlib.Path(name))]
    print("| the client, times Proton-C | messages/s | processor: sender's, receiver's | p99 | aim |")
    print('|---|---|---|---|---|', *lines, sep='\n')
    return any('BELOW THE FLOOR' in line for line in lines)


if __name__ == '__main__':
    sys.exit(main())

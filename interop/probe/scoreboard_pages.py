"""Writes the scoreboard and its pages of faults and traces as Markdown."""
import collections
import re
import textwrap

from scoreboard_results import (CLIENT_SECONDS, CONNECTIONS, LARGE_LOAD, LONG_LOAD, LONG_SECONDS, LONG_SEEDS, SEQUENCES,
                                Board, Record, Sighting, symptom)

FAULTS_PAGE = '../../interop/probe/faults.md'  # relative to the scoreboard
FAULTS_INTRODUCTION = """\
# Faults on the scoreboard

`./dev interop scoreboard` writes this page with [the scoreboard](../../docs/reference/scoreboard.md). To reproduce a fault, pass its "Replay" options to
`sluice probe URL` for a broker, or to `sluice probe --listen` for a client.
A fault links to the upstream issue or documentation if we know of one. We did not search issue trackers exhaustively."""
LEGEND = """\
**MUST** and **SHOULD**: the implementation breaks that requirement of AMQP 1.0. **fails**: it stalls or ends on legal
traffic, where the standard states no requirement. **affected**: a fault graded in another row also breaks this behaviour.
**ok**: no fault was seen. **n/t**: not tested for clients."""
CAVEATS = """\
Each link in the table leads to one fault, however many tests found it. Grades do not measure harm: Proton's MUST is harmless, and many
faults need settings that few peers use. The probe, the Sluice node and the Sluice client share one engine and were
developed together, so Sluice's columns are not independent evidence."""
METHOD = f"""\
`./dev interop scoreboard` writes this page, and a trace of each fault to `build/release/scoreboard/traces.md`. It needs
current Rust and Go toolchains.

- Every broker gets all of the probe's numbered cases and the same {SEQUENCES} generated sequences, without a time limit.
- Every [client program](../../interop/clients/README.md) makes {CONNECTIONS} connections to the probe, with seeds 1 to {CONNECTIONS}. The last {CONNECTIONS // 2} use
  `--zero-ids`, which starts ids at 0, so that a fault with high ids hides no other fault. On each connection, the program sends and receives {LARGE_LOAD[0]} messages of
  {LARGE_LOAD[1]:,} bytes with a prefetch of 10. A run that does not succeed within {CLIENT_SECONDS} s does not pass.
- To expose races, seeds {LONG_SEEDS[0]} to {LONG_SEEDS[-1]} each carry {LONG_LOAD[0]:,} messages of {LONG_LOAD[1]} bytes, with `--zero-ids` and a limit of {LONG_SECONDS} s.
- Each failure is attributed to a fault in `interop/probe/scoreboard.toml`. An unexplained failure stops the page's generation.

Some faults depend on timing, and a fault that ends a test can hide another. The counts below therefore vary between runs,
and do not rank the implementations. "Runs finished" counts the tests in which the client program exited successfully.

[Sluice's workarounds](../internals/workarounds.md#workarounds-for-flow-control) list further faults, which other tests found."""


def wrapped(text: str) -> str:
    return textwrap.fill(' '.join(text.split()), 120, break_on_hyphens=False, break_long_words=False,
                         subsequent_indent='  ' if text.startswith('- ') else '')


def quoted(text: str) -> str:
    """A peer's text as a code span."""
    return '`' + ' '.join(text.replace('`', "'").split()) + '`'


def table(head: list[str], rows: list[list[str]]) -> str:
    return '\n'.join('| ' + ' | '.join(row) + ' |' for row in [head, ['---'] * len(head), *rows])


def heading(fault: Record) -> str:
    return f'{fault["engine"]} {fault["title"]}'


def anchor(fault: Record) -> str:
    return FAULTS_PAGE + '#' + re.sub(r'[^\w -]', '', heading(fault).lower()).replace(' ', '-')


def overview(board: Board) -> str:
    def cell(behaviour: str, peer: str) -> str:
        links = [f'[{f["grade"]}]({anchor(f)})' for f in board.faults(peer).values() if f['behaviour'] == behaviour]
        links += [f'[affected]({anchor(f)})' for f in board.faults(peer).values() if behaviour in f.get('also', [])]
        untested = peer in board.catalogue['clients'] and behaviour in board.catalogue['brokers_only']
        return ', '.join(links) or ('n/t' if untested else 'ok')

    rows = [[title, *(cell(behaviour, peer) for peer in board.peers)]
            for behaviour, title in board.catalogue['behaviours'].items()]
    rows.append(['**Distinct faults**', *(str(len(board.faults(peer))) for peer in board.peers)])
    return table(['Behaviour', *(peer['name'] for peer in board.peers.values())], rows)


def examples(board: Board, name: str) -> list[tuple[str, Sighting]]:
    """The first broker and the first client that showed a fault."""
    firsts = (next((peer for peer in board.seen[name] if peer in board.catalogue[group]), None)
              for group in ('brokers', 'clients'))
    return [(board.peers[peer]['name'], board.seen[name][peer]) for peer in firsts if peer]


def replay_options(example: Record) -> str:
    return quoted(re.sub(r"^.*127\.0\.0\.1\S* (--user 'guest' )?", '', example['replay']))


def entry(board: Board, name: str, fault: Record) -> str:
    replays = '; '.join(f'{peer} with {replay_options(seen.example)}' for peer, seen in examples(board, name) if seen.example)
    facts = {'Trigger': fault['trigger'], 'Cost': fault['cost'], 'Standard': fault['standard'],
             'Upstream documentation': fault.get('upstream')}
    return '\n'.join([f'### {heading(fault)}', '', *(wrapped(f'- **{label}:** {text}') for label, text in facts.items() if text),
                      *([f'- **Replay:** {replays}'] if replays else [])])


def kind_of(result: Record) -> str:
    return 'fault' if result['faults'] or result.get('trouble') else str(result['result'])


def totals(board: Board) -> str:
    rows = []
    for name, peer in board.peers.items():
        results = board.of(name, 'result')
        kinds = collections.Counter(map(kind_of, results))
        finished = sum(not r['trouble'] for r in results) if name in board.catalogue['clients'] else ''
        counts = [len(results), *(kinds[kind] for kind in ('pass', 'fault', 'unsupported', 'inconclusive')), finished]
        rows.append([f'{peer.get("product", peer["name"])} {board.of(name, "version")[0]["version"]}'.strip(),
                     *map(str, counts)])
    return table(['Implementation', 'Tests', 'Passed', 'Met a fault', 'Unsupported', 'Inconclusive', 'Runs finished'], rows)


def undecided(board: Board) -> str:
    tests = collections.defaultdict(list)
    for name, peer in board.peers.items():
        for result in board.of(name, 'result'):
            if kind_of(result) not in ('pass', 'fault'):
                tests[peer['name'], result['result'], result['note']].append(result['id'])
    return '\n'.join(f'- {peer}, {kind} in {", ".join(ids)}: {quoted(note)}'
                     for (peer, kind, note), ids in tests.items()) or 'There were none.'


def summary(board: Board) -> str:
    parts = ['# Flow-control scoreboard',
             f'Faults that [`sluice probe`](../guides/probe.md) finds in {len(board.catalogue["brokers"])} brokers (left) '
             f'and {len(board.catalogue["clients"])} clients (right).\nThe [versions](#method) are below.',
             LEGEND, overview(board), CAVEATS, '## Method', METHOD, totals(board), '### Unsupported and inconclusive tests',
             'These are not faults. Case 8.7 needs settle mode `second`. A stall that does not repeat is inconclusive.',
             undecided(board)]
    return '\n\n'.join(parts) + '\n'


def faults(board: Board) -> str:
    parts = [FAULTS_INTRODUCTION]
    for engine in dict.fromkeys(fault['engine'] for fault in board.faults().values()):
        parts += [f'## {engine}', wrapped(board.catalogue['engines'].get(engine, ''))]
        parts += [entry(board, name, fault) for name, fault in board.faults().items() if fault['engine'] == engine]
    return '\n\n'.join(filter(None, parts)) + '\n'


def evidence(peer: str, sighting: Sighting) -> str:
    example = sighting.example
    if not example:
        error = sighting.trouble.strip().rpartition('\n')[2]
        return 'The probe has no separate trace of this fault.' + (f' The client ended with {quoted(error)}.' if error else '')
    finding = quoted(f'{example["check"]}: {example["text"]}')
    if symptom(example, example.get('trouble', '')) == 'unfinished: hung':
        finding = 'the client hung, and was stopped.'
    diagram = example['diagram'].rstrip().replace('`', "'")
    return f'{peer} with {replay_options(example)}:\n{finding}\n\n```\n{diagram}\n```'


def traces(board: Board) -> str:
    parts = ['# Scoreboard traces', 'The tests that met each fault on the scoreboard, and an example.']
    for name, fault in board.faults().items():
        seen = board.seen[name]
        parts += [f'## {heading(fault)}',
                  '\n'.join(wrapped(f'- {board.peers[peer]["name"]}: {", ".join(s.tests)}') for peer, s in seen.items())]
        parts += [evidence(*example) for example in examples(board, name)]
    return '\n\n'.join(parts) + '\n'

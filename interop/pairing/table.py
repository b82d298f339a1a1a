"""docs/reference/interop.md from what the pairings have seen."""
import json
import os

HEAD = '''# Interoperability

`./dev interop` tests Sluice with the clients and brokers below. `interop/pairing/pairing.py table --write` generates this page from
the results, and the test `interop.pairing.table` checks that it is current. Clients run against the embedded broker with
`flow_policy::strict`. Traffic passes through `sluice audit`, except in tests that kill a process.

✓ means that every check passed. A number refers to a [known difference](#known-differences). A test fails on any change in
behaviour, even an improvement.
'''

CELLS = '''
## What each test checks

| Test | Expected result |
|---|---|
| 10,000 messages | Seeded random messages are all accepted, and arrive unchanged and in order. |
| one of 20 MiB | The message arrives intact. Sluice streams it in both directions. |
| settle modes | Sending and receiving work with every combination of `snd-settle-mode` and `rcv-settle-mode`. |
| outcomes | Accepted and rejected messages are not redelivered. Released ones return unchanged, and failed ones with a higher delivery-count. |
| credit 1 | Each credit allows exactly one delivery. |
| drain | On an empty queue and one with three messages, all messages arrive and no credit remains. |
| idle time-out | An idle connection survives twice the timeout. A frozen peer is disconnected and its messages are requeued. |
| killed in mid-delivery | After killing a receiver, a sender, the connection or the server, nothing is lost or hangs, and unsettled messages are redelivered. |
| body kinds and types | Data and sequence bodies of one or more sections, and values of every type, arrive unchanged. |
| properties | Application properties of every type, all property fields, annotations and the footer arrive unchanged. |

## Other tests and broker notes

[Not losing messages](../guides/reliability.md#broker-settings) has the settings for each broker. There are guides for
[RabbitMQ 4](../guides/rabbitmq.md), [ActiveMQ Classic](../guides/activemq-classic.md), [Artemis](../guides/artemis.md) and
[Broker-J](../guides/broker-j.md).

| Peer | Notes |
|---|---|
| [RabbitMQ 4.2.5](../../interop/brokers/rabbitmq4/README.md) | Tested outside the matrix: classic queues, quorum queues, streams across 100 lost connections, topology, expiring tokens, and a rolling restart of three nodes. |
| [RabbitMQ 3.10](../../interop/brokers/rabbitmq/README.md) | Does not list the `modified` outcome. The auditor reports `outcome-not-listed` for a client that uses it. |
| [Artemis 2.40](../../interop/brokers/artemis/README.md) | Runs with the address settings of `artemis create`, except that `test.*` addresses are queues. It refuses a message in a transaction with a bare `rejected`, which the auditor reports as `transactional-outcome`. |
| [ActiveMQ Classic 6.1.7](../guides/activemq-classic.md) | Tested outside the matrix, with the client and the command. It completes a drain early, and each connection needs its own container id. |
| Qpid JMS 2.7.0 | `interop/node/jms.py` runs the same scenarios and generated selectors on the embedded broker and Artemis. See the [differences](node.md#differences-from-artemis). |
| uamqp 1.6 | Requests `rcv-settle-mode` `second` and never settles. Start the embedded broker with `--settle-first`. |
'''


NAMED_MAX = 8


def load(o, peer, cell):
    try:
        with open(os.path.join(o.state, peer, cell + '.json')) as f:
            return json.load(f)
    except FileNotFoundError:
        return None


def mark(notes, peer, seen):
    """What stands in the table, and in `notes` what it refers to."""
    other = [(fact, observed) for s in seen for fact, observed, ideal in s['facts']
             if observed != ideal and ideal != 'any' and not fact.startswith('findings')]
    if not other:
        return '✓'
    notes.append((peer, grouped(other)))
    return str(len(notes))


def grouped(facts):
    """Facts that share what was seen, told once."""
    by = {}
    for fact, observed in facts:
        by.setdefault(observed, []).append(fact)
    return ['%s: %s' % ('; '.join(names) if len(names) <= NAMED_MAX else '%d of them' % len(names), observed)
            for observed, names in by.items()]


def escaped(text):
    return text.replace('|', '\\|').replace('<', '&lt;').replace('*', '\\*')


def render(o, peers, cells, cells_of, known):
    missing, notes, out = [], [], [HEAD]
    for kind, title in (('client', 'Other clients with the embedded broker'),
                        ('broker', 'The Sluice client with other brokers')):
        mine = [p for p in peers if (peers[p].kind == 'client') == (kind == 'client')]
        out.append('\n## %s\n\n| | %s |\n|---|%s\n' % (title, ' | '.join(
            '%s %s' % (peers[p].title, peers[p].version()) for p in mine), '---|' * len(mine)))
        for cell, what in cells.items():
            row = []
            for p in mine:
                names = [cell] + (['peer_killed'] if cell == 'killed' and 'peer_killed' in cells_of(p) else [])
                seen = [load(o, p, n) for n in names]
                missing += ['%s.%s' % (p, n) for n, s in zip(names, seen) if s is None or s['problem']]
                row.append(mark(notes, '%s, %s' % (peers[p].title, what), [s for s in seen if s]))
            out.append('| %s | %s |\n' % (what, ' | '.join(row)))
        row = []
        for p in mine:
            row.append(', '.join(known.get(p, {}).get('findings', [])) or 'none')
        out.append('| audit findings | %s |\n' % ' | '.join(row))
    out.append('\nThe auditor found no fault in Sluice. Any such finding fails the test.\n')
    out.append(CELLS)
    if notes:
        out.append('\n## Known differences\n\n')
        for i, (where, facts) in enumerate(notes, 1):
            out.append('%d. %s\n' % (i, where))
            out += ['   - %s\n' % escaped(f) for f in facts]
    return missing, ''.join(out)


def run(o, peers, cells, cells_of, known):
    missing, text = render(o, peers, cells, cells_of, known)
    if missing:
        print('not seen, or not to the end: %s; run ctest -L interop first' % ', '.join(missing))
        return 1
    if o.write:
        with open(o.docs, 'w') as f:
            f.write(text)
        return 0
    with open(o.docs) as f:
        committed = f.read()
    if committed == text:
        print('docs/reference/interop.md is what was seen')
        return 0
    import difflib
    print(''.join(difflib.unified_diff(committed.splitlines(True), text.splitlines(True), 'docs/reference/interop.md', 'seen')))
    print('docs/reference/interop.md is not what was seen; if what was seen is right: '
          'python3 interop/pairing/pairing.py --state build/release/pairings --write table')
    return 1

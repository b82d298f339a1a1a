"""The two matrices of docs/reference/interop.md, from what the pairings have seen."""
import json
import os

BEGIN, END = '<!-- pairings -->\n', '<!-- /pairings -->\n'


def load(o, peer, cell):
    try:
        with open(os.path.join(o.state, peer, cell + '.json')) as f:
            return json.load(f)
    except FileNotFoundError:
        return None


def mark(seen):
    differs = any(observed != ideal and ideal != 'any' and not fact.startswith('findings')
                  for s in seen for fact, observed, ideal in s['facts'])
    return 'differs' if differs else '✓'


def render(o, peers, cells, cells_of, known):
    missing, out = [], []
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
                missing += ['%s.%s' % (p, n) for n, s in zip(names, seen, strict=True) if s is None or s['problem']]
                row.append(mark([s for s in seen if s]))
            out.append('| %s | %s |\n' % (what, ' | '.join(row)))
        row = []
        for p in mine:
            row.append(', '.join(known.get(p, {}).get('findings', [])) or 'none')
        out.append('| audit findings | %s |\n' % ' | '.join(row))
    return missing, ''.join(out)


def run(o, peers, cells, cells_of, known):
    missing, matrices = render(o, peers, cells, cells_of, known)
    if missing:
        print('not seen, or not to the end: %s; run ctest -L interop first' % ', '.join(missing))
        return 1
    with open(o.docs) as f:
        committed = f.read()
    text = committed[:committed.index(BEGIN)] + BEGIN + matrices + '\n' + committed[committed.index(END):]
    if o.write:
        with open(o.docs, 'w') as f:
            f.write(text)
        return 0
    if committed == text:
        print('docs/reference/interop.md is what was seen')
        return 0
    import difflib
    print(''.join(difflib.unified_diff(committed.splitlines(True), text.splitlines(True), 'docs/reference/interop.md', 'seen')))
    print('docs/reference/interop.md is not what was seen; if what was seen is right: '
          'python3 interop/pairing/pairing.py --state build/release/pairings --write table')
    return 1

"""The verdict names each kind of harm, and the covering subset covers."""
import unittest
from dataclasses import replace

from cells import all_cells, covering_cells, pairs
from verdict import Result, worse

CELLS = {str(cell): cell for cell in all_cells()}
ALL = list(range(12))
OTHERS = [n for n in ALL if n != 6]


def fresh(numbers):
    return [(n, 0) for n in numbers]


GOOD = Result(sent=ALL, seen=fresh(ALL), done=ALL)


def findings(name, ours, theirs=GOOD):
    return [finding.split(':')[0] for finding in worse(CELLS[f'artemis/{name}/small'], ours, theirs)]


class Verdict(unittest.TestCase):
    def test_a_harm_counts_unless_the_other_client_does_it_too(self):
        for harm, change in {
            'lost': {'done': OTHERS},
            'stalled': {'done': OTHERS, 'left': fresh([6])},
            'dead-lettered': {'done': OTHERS, 'dead': fresh([6])},
            'handled again': {'done': [*ALL, 3]},
            'handled but not removed': {'left': fresh([3])},
            'out of order': {'done': ALL[::-1]},
            'delivery-count': {'seen': [(3, 1)]},
            'fails': {'errors': ['detached']},
        }.items():
            with self.subTest(harm):
                bad = replace(GOOD, **change)
                self.assertEqual(findings('plain/throw/receive', bad), [harm])
                self.assertEqual(findings('plain/throw/receive', bad, bad), [])

    def test_a_queue_that_keeps_messages_must_stay_unchanged(self):
        kept = replace(GOOD, left=fresh(ALL))
        for left, expected in (ALL, []), (OTHERS, ['lost']), ([*ALL, 6], ['doubled in the queue']):
            self.assertEqual(findings('non-destructive/throw/receive', replace(kept, left=fresh(left)), kept), expected)

    def test_one_cut_may_repeat_a_message_once(self):
        self.assertEqual(findings('plain/cut/receive', replace(GOOD, done=ALL * 2)), [])
        self.assertEqual(findings('plain/cut/receive', replace(GOOD, done=ALL * 3)), ['handled again'])

    def test_a_failing_message_must_reach_the_delivery_limit(self):
        self.assertEqual(findings('delivery limit/modify/receive', GOOD, replace(GOOD, done=OTHERS, dead=fresh([6]))),
                         ['the failing message is not dead-lettered'])

    def test_a_cut_excuses_no_further_loss(self):
        self.assertEqual(findings('plain/cut/receive', replace(GOOD, done=[]), replace(GOOD, done=OTHERS)), ['lost'])

    def test_a_consumer_dead_letters_a_lasting_failure_unless_it_keeps_it(self):
        dead = replace(GOOD, done=[n for n in ALL if n != 2], dead=fresh([2]))
        self.assertEqual(findings('delivery limit/keep throwing/consume', GOOD, dead),
                         ['the failing message is not dead-lettered'])
        self.assertEqual(findings('delivery limit/keep failed/consume', dead), ['dead-lettered'])
        self.assertEqual(findings('plain/keep failed/consume', replace(GOOD, seen=[(2, 1)])), ['returned'])

    def test_a_sender_must_outlive_a_refusal(self):
        ours, theirs = (Result(sent=sent, left=fresh(sent)) for sent in (ALL[:4], ALL))
        self.assertEqual(findings('full (fail)/overfill/send', ours, theirs), ['not sent'])

    def test_the_subset_has_every_pair(self):
        self.assertEqual(set().union(*map(pairs, covering_cells())), set().union(*map(pairs, all_cells())))


if __name__ == '__main__':
    unittest.main()

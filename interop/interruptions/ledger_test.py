"""The ledger reports each kind of harm, and excuses only what an interruption explains."""
import unittest

from endings import COLUMNS, all_endings, combinations, covering_endings
from known_limits import is_excepted, overused_exceptions
from ledger import Ledger, reorderings
from matrix import AMQP, INTERRUPTIONS, JMS, PATTERNS, covering_cells

ROLES = {'p': 'producer', 'c': 'consumer', 'r': 'reader'}


def harms(story, output='', ordered=True):
    ledger = Ledger(output)
    for step in story.split(', '):
        role, event, *numbers = step.split()
        for n in map(int, numbers or [-1]):
            if event == 'confirm':
                ledger.confirm([n])
            else:
                ledger.record(ROLES[role], event, n)
    return ledger.harms(ordered)


class LedgerTest(unittest.TestCase):
    def test_an_accepted_message_must_be_done_even_after_a_cut(self):
        self.assertEqual(harms('p sent 0 1, c seen 0 1, c done 0, c lost'), ['loses 1'])

    def test_nothing_may_repeat_without_a_cut(self):
        self.assertEqual(harms('c seen 0 1 1'), ['repeats 1'])

    def test_a_cut_excuses_only_the_message_in_hand(self):
        self.assertEqual(harms('c seen 0 1, c holding, c confirm 0, c lost, c seen 2 0 1 2'), ['repeats 0 2'])

    def test_one_message_may_be_reported_after_the_cut(self):
        self.assertEqual(harms('c lost, c seen 0 1 0 1'), ['repeats 1'])

    def test_a_send_must_admit_a_possible_duplicate(self):
        self.assertEqual(harms('p lost, p unsure 0, c seen 0 0 1 1'), ['repeats 1'])

    def test_a_reply_may_repeat_but_the_output_of_a_transaction_may_not(self):
        story = 'p sent 0, c seen 0, c lost, c seen 0, c done 0, r seen 0 0'
        self.assertEqual(harms(story, 'replies'), [])
        self.assertEqual(harms(story, 'transacted'), ['repeats the output of 0'])

    def test_the_result_of_a_commit_must_be_true(self):
        self.assertEqual(harms('p sent 0 1, c done 0, r seen 1', 'transacted'), ['loses 0', 'denies the commit of 1'])

    def test_order_counts_only_where_it_is_promised(self):
        self.assertEqual(harms('c seen 2 0 1 3'), ['reorders 0 1 behind 2'])
        self.assertEqual(harms('c seen 2 0 1 3', ordered=False), [])

    def test_only_a_message_that_was_seen_may_count_as_failed(self):
        ledger = Ledger()
        for event, n in ('seen', 0), ('counted', 0), ('seen', 0), ('counted', 1), ('seen', 1):
            ledger.record('consumer', event, n)
        self.assertEqual(ledger.counted_unseen, {1})

    def test_the_endings_cover_each_value_and_each_pair_that_can_meet(self):
        for broker in JMS:
            for strength in 1, 2:
                chosen = covering_endings(broker, strength)
                self.assertTrue(all(cell.exists for cell in chosen))
                self.assertEqual(*({values for cell in cells for values in combinations(cell, strength)}
                                   for cells in (chosen, all_endings(broker))))
        self.assertEqual(len({value for cell in all_endings('broker-j') for value in enumerate(cell.values)}),
                         sum(map(len, COLUMNS)))

    def test_the_subset_has_each_pattern_on_each_broker_and_each_interruption(self):
        cells = [cell for broker in (*AMQP, 'redis') for cell in covering_cells(broker)]
        self.assertEqual({(cell.pattern, cell.broker) for cell in cells},
                         {(pattern, broker) for pattern in PATTERNS for broker in pattern.brokers})
        self.assertEqual({cell.interruption for cell in cells}, set(INTERRUPTIONS))


class ExceptionsTest(unittest.TestCase):
    CLASSIC = 'activemq/ending/queue/prefetch/session-end/second-connection/'
    ARTEMIS = 'artemis/ending/shared/prefetch/receiver-stop/same-session/loopback'
    ONE_EARLY = reorderings([0, 1, 2, 20, *range(3, 20), 21])

    def test_classic_may_deliver_one_message_early_and_no_more(self):
        self.assertTrue(self.ONE_EARLY and is_excepted(self.CLASSIC, self.ONE_EARLY))
        for order in [20, *range(19, 2, -1)], [20, 21, *range(3, 20)], [20, *range(3, 10), 11, 10, *range(12, 20)]:
            self.assertFalse(is_excepted(self.CLASSIC, reorderings(order)), order)

    def test_a_quorum_queue_may_deliver_the_kept_message_late(self):
        for order in [3, 5, 4, 6], [3, 5, 6, 7, 4]:
            self.assertTrue(is_excepted('rabbitmq4/consume/stop', reorderings(order)), order)
        self.assertFalse(is_excepted('rabbitmq4/consume/stop', reorderings([3, 6, 4, 5])))

    def test_artemis_may_refuse_or_starve_a_receiver_but_no_call_may_hang(self):
        refusal = 'consumer 1 fails: AMQ119010: source address does not exist'
        self.assertTrue(is_excepted(self.ARTEMIS, ['does not open the source again', refusal]))
        self.assertTrue(is_excepted(self.ARTEMIS, ['does not get the messages of the reopened source']))
        self.assertFalse(is_excepted(self.ARTEMIS, ['does not open the source again']))
        self.assertFalse(is_excepted(self.ARTEMIS, ['does not finish the next call']))

    def test_a_rare_harm_must_stay_rare(self):
        for used, cells, overused in (2, 2, 0), (4, 13, 0), (5, 13, 1):
            run = {f'{self.CLASSIC}{n}': self.ONE_EARLY if n < used else [] for n in range(cells)}
            self.assertEqual(len(overused_exceptions(run)), overused, (used, cells))

    def test_exceptions_for_the_same_cells_share_their_limit(self):
        starved = ['does not get the messages of the reopened source']
        refused = ['does not open the source again', 'consumer 1 fails: AMQ119010: source address does not exist']
        for working, overused in (2, 0), (1, 1), (0, 1):
            harms = [[]] * working + [refused] * 2 + [starved] * (6 - working)
            run = {f'{self.ARTEMIS}{n}': each for n, each in enumerate(harms)}
            self.assertEqual(len(overused_exceptions(run)), overused, working)


if __name__ == '__main__':
    unittest.main()

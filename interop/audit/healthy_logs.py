"""A healthy run is never accused, and a run that was not read is never clean. Usage: healthy_logs.py SLUICE [TEST...]

SLUICE_RUNS sets the number of logs for each format and test, and SLUICE_SEED the first seed.
"""

import csv
import io
import json
import os
import pathlib
import random
import re
import sys
import textwrap
from typing import NamedTuple

from log_writer import CLIENT, FORMATS, SERVER, Composite, Frame, Run, log_lines, timestamp
from traffic import AuditTest, run_tests

FIRST_SEED = int(os.environ.get('SLUICE_SEED', '1'))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get('SLUICE_RUNS', '6')))
RACE_LOGS = pathlib.Path(__file__).resolve().parents[2] / 'tests/tools/frame_logs'


class Result(NamedTuple):
    status: int
    rules: list
    facts: list
    text: str


def printed(name, chance, frames):
    return log_lines(name, frames, times=chance.random() < 0.6)


def workers(chance, connections):
    return [f for c in connections for f in Run(chance, chance.choice((1, chance.randrange(300))), c, chance.randrange(30)).frames]


def doubled(lines):
    return [line for line in lines for _ in range(2)]


def overlapping(chance, lines, first=0):
    """Repeats 1 to 8 lines, but not just a part of a large message, which a healthy peer repeats too."""
    while True:
        start = chance.randrange(first, len(lines))
        end = start + chance.randint(1, 8)
        if not all('more' in line for line in lines[start:end]):
            return lines[:end] + lines[start:]


def rule_change(rule, action, attributes=''):
    return f'INFO [mng:N/A(admin@/127.0.0.1:50000)] BrokerLogInclusionRule ({rule}) : {action} : SUCCESS' + (attributes and f' : {{{attributes}}}')


def ending_with_error(description):
    return Frame(1, SERVER, Composite('end', {'error': Composite('error', {'condition': 'amqp:session:window-violation', 'description': description})}))


class LogTest(AuditTest):
    def read(self, lines):
        (self.folder / 'facts.jsonl').touch()
        status, out, text = self.audit('\n'.join(lines).encode(), '--json', '--facts', 'facts.jsonl')
        self.assertIn(status, (0, 1, 2), text)
        facts = [json.loads(line) for line in (self.folder / 'facts.jsonl').read_text().splitlines()]
        return Result(status, [json.loads(line)['rule'] for line in out.splitlines()], facts, ' '.join(text.split()))


class Generated(LogTest):
    def check(self, make, status=None, says='', rules=(), without=()):
        """No log that `make` returns has an error, a blocked link, or findings other than `rules`."""
        for name in (name for name in FORMATS if name not in without):
            with self.subTest(name):
                for seed in SEEDS:
                    lines = make(name, random.Random(f'{name} {seed}'))
                    result = self.read(lines)
                    context = '\n'.join([f'SLUICE_SEED={seed}', *lines, result.text])
                    accusations = result.rules + [f['text'] for f in result.facts if f['type'] == 'error' or f.get('blocked') is True]
                    self.assertEqual(accusations, list(rules), context)
                    self.assertIn(status, (None, result.status), context)
                    self.assertTrue(re.search(says, result.text), context)
                    self.assertNotRegex(result.text, '(no rules|cut short).* clean: ')

    def test_a_whole_log_is_clean_and_checked(self):
        self.check(lambda name, chance: printed(name, chance, Run(chance).frames), 0, '^(?!.*(no rules|anew|damaged))')

    def test_a_stale_flow_is_found_among_other_connections(self):
        def make(name, chance):
            others = [] if name == 'net-lite' else workers(chance, (1, 3, 3))
            return printed(name, chance, Run(chance, connection=2, stale=True).frames + others)
        self.check(make, 1, rules=['next-outgoing-id'])

    def test_a_stale_flow_is_found_after_a_late_start(self):
        self.check(lambda name, chance: printed(name, chance, Run(chance, connection=2, steps=40, stale=True).frames[10:]), 1,
                   rules=['next-outgoing-id'], without=['net-lite'])

    def test_merged_with_processes_that_use_other_names(self):
        self.check(lambda name, chance: printed(name, chance, workers(chance, (1, 2, 3))), 0, '^(?!.*no rules).*3 connections', without=['net-lite'])

    def test_merged_with_processes_that_use_the_same_name(self):
        self.check(lambda name, chance: printed(name, chance, workers(chance, [chance.randint(1, 2)] * chance.randint(2, 4))))

    def test_merged_and_cut_at_the_end(self):
        def make(name, chance):
            lines = printed(name, chance, workers(chance, (2, 2, 2)))
            return lines[:chance.randrange(1, len(lines))]
        self.check(make)

    def test_merged_and_started_late(self):
        def make(name, chance):
            lines = printed(name, chance, Run(chance, connection=2).frames + Run(chance, connection=2).frames)
            return lines[chance.randrange(len(lines)):]
        self.check(make, without=['broker-j'])  # two of its connections cannot have one address

    def test_merged_with_a_process_that_is_silent_for_longer_than_the_lookahead(self):
        def make(name, chance):
            first = Run(chance, connection=2).frames
            first[12:] = [f._replace(millisecond=f.millisecond + 5000) for f in first[12:]]
            return printed(name, chance, first + Run(chance, 200, 2).frames + Run(chance, 600, 3, 200).frames + Run(chance, 5000, 2).frames)
        self.check(make)

    def test_doubled(self):
        self.check(lambda name, chance: doubled(printed(name, chance, Run(chance).frames)), says='logged twice|a second connection')

    def test_doubled_and_started_late(self):
        self.check(lambda name, chance: doubled(printed(name, chance, Run(chance, connection=2).frames)[chance.randrange(25):]))

    def test_partly_doubled(self):
        self.check(lambda name, chance: overlapping(chance, printed(name, chance, Run(chance).frames)))

    def test_a_stale_flow_is_found_in_a_doubled_log(self):
        self.check(lambda name, chance: doubled(log_lines(name, Run(chance, stale=True).frames)), 1, rules=['next-outgoing-id'])

    def test_equal_parts_of_a_large_message_are_counted_whether_doubled_or_not(self):
        def make(name, chance):
            run = Run(chance, steps=0, stale=True)
            *frames, transfer = run.frames[:12]
            parts = chance.randint(2, 6)
            part = transfer._replace(body=Composite('transfer', {**transfer.body.fields, 'more': True}))
            last = transfer._replace(body=Composite('transfer', {'handle': 1}))
            flow = [f for f in run.frames if f.body and f.body.name == 'flow'][-1]
            flow.body.fields['next_outgoing_id'] = (transfer.body.fields['delivery_id'] + parts + 1) % 2**32
            return chance.choice((doubled, list))(log_lines(name, [*frames, *[part] * parts, last, flow]))
        self.check(make, 0, '^(?!.*anew).* clean: ')

    def test_copied_lines_change_neither_findings_nor_outcomes(self):
        for name in FORMATS:
            for seed in SEEDS:
                chance = random.Random(f'{name} {seed}')
                lines = [line.replace('accepted(36)', 'rejected(37)').replace('accepted', 'rejected').replace('Accepted', 'Rejected')
                         for line in printed(name, chance, Run(chance, stale=True).frames)]
                once, twice = self.read(lines), self.read(overlapping(chance, lines, 4))
                self.assertEqual((set(twice.rules), twice.facts), ({'next-outgoing-id'}, once.facts), (name, seed))

    def test_frames_that_a_healthy_peer_repeats_are_not_copies(self):
        def make(name, chance):
            run = Run(chance, steps=3)
            session = [f for f in run.frames[4:] if f.body.name not in ('end', 'close')] + [Frame(0, side, Composite('end', {})) for side in (CLIENT, SERVER)]
            return log_lines(name, [f._replace(millisecond=0) for f in run.frames[:4] + session * 3 + run.frames[-2:]], False)
        self.check(make, 0, '^(?!.*logged twice).* clean: ')

    def test_a_stale_flow_is_found_if_rhea_ends_its_session_after_closing(self):
        def make(name, chance):
            frames = [f for f in Run(chance, steps=40, stale=True).frames[10:] if f.body.name != 'end']
            return printed(name, chance, [*frames, frames[-2]._replace(body=Composite('end', {}))])
        self.check(make, 1, rules=['next-outgoing-id'], without=FORMATS.keys() - {'rhea'})

    def test_cut_so_that_only_the_flows_are_lost(self):
        self.check(lambda name, chance: [re.sub('(?i)(flow.*link).*', r'\1', line) for line in printed(name, chance, Run(chance).frames)],
                   2, 'could not be read')

    def test_a_rule_of_broker_j_is_switched_off_and_on(self):
        def make(name, chance):
            lines, rule = log_lines(name, Run(chance).frames), chance.choice(('frames', 'wire'))
            off, on = chance.choice(((('Update', 'level=INFO'), ('Update', 'level=DEBUG')),
                                     (('Delete',), ('Create', 'level=ALL,loggerName=org.apache.qpid.*'))))
            return [*lines[:4], rule_change(rule, *off), rule_change(rule, *on), *lines[chance.randint(5, 8):]]
        self.check(make, 0, without=FORMATS.keys() - {'broker-j'})

    def test_an_unrelated_rule_of_broker_j_hides_nothing(self):
        for seed in SEEDS:
            *lines, lost = log_lines('broker-j', Run(random.Random(seed)).frames)
            expected = self.read([*lines[:15], 'INFO', lost]).facts
            self.assertIn('no AMQP close', str(expected))
            for change in ('Delete',), ('Update', 'level=INFO'), ('Create', 'level=DEBUG,loggerName=com.example'):
                self.assertEqual(self.read([*lines[:15], rule_change('other', *change), lost]).facts, expected)

    def test_reversed(self):
        self.check(lambda name, chance: printed(name, chance, Run(chance).frames[chance.choice((0, 10)):])[::-1], 2, 'reverse the log')

    def test_merged_and_reversed(self):
        self.check(lambda name, chance: log_lines(name, workers(chance, (1, 2, 2)))[::-1], 2, 'reverse the log')

    def test_a_clock_that_is_set_back_does_not_reverse_the_log(self):
        def make(name, chance):
            lines, at = log_lines(name, Run(chance).frames), chance.randrange(1, 20)
            return lines[:at] + [line.replace('T10:', 'T09:') for line in lines[at:]]
        self.check(make, 0)

    def test_cut_at_any_two_bytes(self):
        def make(name, chance):
            text = '\n'.join(printed(name, chance, Run(chance).frames))
            return [text[slice(*sorted(chance.sample(range(len(text)), 2)))]]
        self.check(make)

    def test_wrapped_or_cut_at_any_width(self):
        def make(name, chance):
            width = chance.randrange(30, 200)
            damage = chance.choice((lambda line: [line[:width]], lambda line: re.findall(f'.{{1,{width}}}', line),
                                    lambda line: textwrap.wrap(line, width, break_on_hyphens=False)))
            return [part for line in printed(name, chance, workers(chance, (1, 2)[:chance.randint(1, 2)])) for part in damage(line)]
        self.check(make)

    def test_wrapped_so_narrowly_that_most_frames_are_lost(self):
        self.check(lambda name, chance: [part for line in log_lines(name, Run(chance).frames, False) for part in textwrap.wrap(line, 45)],
                   2, 'one whole frame on each line')

    def test_a_line_of_the_application_does_not_make_a_trace_unreadable(self):
        lines = log_lines('sluice', Run(random.Random(1)).frames)
        for text in 'order #1', 'job #3':
            self.assertEqual(self.read([*lines[:12], text, *lines[12:]]).status, 0, text)
        # This one could be the rest of a wrapped frame.
        self.assertIn('PARTLY CHECKED', self.read([*lines[:12], 'state=running', *lines[12:]]).text)

    def test_an_export_shows_its_error_or_is_not_clean(self):
        for name in FORMATS:
            frames = [f for f in Run(random.Random(1)).frames if not f.body or f.body.name != 'end']
            lines = log_lines(name, [*frames, ending_with_error('too late')._replace(millisecond=frames[-3].millisecond)])
            table = io.StringIO()
            csv.writer(table).writerows(['app', line] for line in lines)
            for export in [json.dumps({'message': line}, separators=(',', ':')) for line in lines], [table.getvalue()]:
                with self.subTest(name, export=export[0][:3]):
                    result = self.read(export)
                    self.assertEqual(result.rules, [])
                    self.assertIn('jq -r .message' if result.status == 2 else 'window-violation', result.text)

    def test_the_logger_is_switched_off(self):
        def make(name, chance):
            lines = log_lines(name, Run(chance).frames[:chance.randrange(4, 22)])
            return [*lines, timestamp(1_800_000) + 'INFO [con:7(guest@/127.0.0.1:40001/default)] CON-1002 : Close']
        self.check(make, 0)

    def test_the_logger_is_switched_off_and_on_again(self):
        def make(name, chance):
            frames = Run(chance, steps=120).frames
            later = [f._replace(millisecond=f.millisecond + 600_000) for f in frames[chance.randrange(80, 100):]]
            return log_lines(name, frames[:chance.randrange(30, 50)] + later)
        self.check(make, 0)

    def test_a_connection_ends_while_the_logger_of_broker_j_is_off(self):
        def make(name, chance):
            deleted = timestamp(500) + 'INFO [mng:N/A(admin@/127.0.0.1:50000)] BrokerLogInclusionRule (frame-log) : Delete : SUCCESS'
            return [*log_lines(name, Run(chance).frames[:chance.randrange(4, 22)]), deleted, *log_lines(name, Run(chance, 600_000, 2).frames)]
        self.check(make, 0, without=FORMATS.keys() - {'broker-j'})


class Errors(LogTest):
    def errors(self, lines, key):
        return [fact.get(key) for fact in self.read(lines).facts if fact['type'] == 'error']

    def test_an_error_is_shown_wherever_its_line_wraps_after_the_condition(self):
        for name in FORMATS:
            [line] = log_lines(name, [ending_with_error('late')])
            for at in range(line.index('violation') + len('violation') + 1, len(line)):
                self.assertEqual(self.errors([line[:at], '   ' + line[at:]], 'condition'), ['amqp:session:window-violation'], line[:at])

    def test_a_log_is_not_clean_if_its_error_wraps_inside_the_condition(self):
        for name in FORMATS.keys() - {'sluice'}:  # whose cut line looks whole
            [line] = log_lines(name, [ending_with_error('late')])
            result = self.read([*log_lines(name, Run(random.Random(1)).frames[:20]), line.replace('session', 'ses\nsion')])
            self.assertEqual(result.status, 2, name)
            self.assertIn('an error could not be read', result.text)

    def test_the_reason_at_the_end_of_a_long_description_is_shown(self):
        description = 'TrackingId:0123456789 ' * 30 + 'IdleTimerExpired'
        for name in FORMATS:
            self.assertEqual(self.errors(log_lines(name, [ending_with_error(description)]), 'description'), [description])

    def test_the_info_of_net_lite_reaches_no_output(self):
        for description in '', ',description:moved':
            lines = [f'RECV (ch=0) detach(handle:0,error:error(condition:amqp:link:redirect{description},fields:[token:secret]))']
            self.assertEqual(self.errors(lines, 'condition'), ['amqp:link:redirect'])
            self.assertNotIn('secret', str(self.read(lines)))

    def test_the_race_is_shown_beside_workers_that_share_a_name(self):
        others = log_lines('proton-c', workers(random.Random(1), (1, 1, 1)), False)
        for name, rules in ('broker-j', ['next-outgoing-id']), ('net-lite', []):
            lines = (RACE_LOGS / f'race-{name}.log').read_text().splitlines()
            for at, line in enumerate(others):
                lines.insert(2 * at, line)
            self.assertEqual(self.read(lines).rules, rules)
            for log in lines, doubled(lines), lines[::-1]:
                self.assertEqual(set(self.errors(log, 'condition')), {'amqp:session:window-violation'})

    def test_workers_that_share_a_name_have_no_waiting_links(self):
        for seed in SEEDS:
            chance = random.Random(seed)
            result = self.read(log_lines('proton-c', Run(chance).frames + Run(chance, 50).frames))
            self.assertEqual((result.status, [fact for fact in result.facts if fact['type'] == 'stall']), (2, []))
            self.assertIn('Give each process its own log', result.text)

    def test_the_refusal_of_an_unknown_format_says_what_to_do(self):
        result = self.read(['TX (connWriter): Open{ContainerID: billing}'])
        self.assertEqual(result.status, 2)
        self.assertRegex(result.text, 'unknown file format.*jq -r .message.*--listen and --forward')


if __name__ == '__main__':
    sys.exit(run_tests())

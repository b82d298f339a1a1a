"""`sluice audit` in a build: JUnit reports, and examples/audit.sh. Usage: ci.py SLUICE [TEST...]"""

import contextlib
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
from xml.etree import ElementTree

from account import error, link_with_credit, rejected, stale_flow
from log_writer import Run, log_lines
from traffic import AuditTest, Connection, Described, Link, pcap, run_tests

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'interop/support'))
from node_process import running_node

TESTS = ['conformance', 'errors', 'stalls', 'rejections']
NOT_CHECKED = dict.fromkeys(TESTS, 'error')


class CiTest(AuditTest):
    def not_passed(self):
        self.suite = ElementTree.parse(self.folder / 'audit.xml').getroot()
        self.assertEqual([case.get('name') for case in self.suite], TESTS)
        for count, tag in ('tests', 'testcase'), ('failures', 'failure'), ('errors', 'error'), ('skipped', 'skipped'):
            self.assertEqual(int(self.suite.get(count)), len(list(self.suite.iter(tag))))
        return {case.get('name'): result.tag for case in self.suite for result in case}


class Junit(CiTest):
    def check(self, inputs, expected, *options):
        self.assertEqual(self.audit(inputs, '--junit', 'audit.xml', *options), self.audit(inputs, *options))
        self.assertEqual(self.not_passed(), expected)
        return ''.join(self.suite.itertext())

    def test_a_finding_fails_unless_it_is_expected(self):
        for content in pcap(stale_flow()), '\n'.join(log_lines('rhea', Run(random.Random(1), stale=True).frames)).encode():
            self.assertRegex(self.check(content, {'conformance': 'failure'}), 'next-outgoing-id.*1 behind')
            self.check(content, {}, '--expect', 'client:next-outgoing-id')

    def test_a_stall_fails(self):
        c, link = link_with_credit(1)
        link.deliver()
        c.idle(2)
        self.assertIn('prefetch', self.check(pcap(c.close()), {'stalls': 'failure'}))

    def test_a_rejection_fails_and_a_release_does_not(self):
        c, first = link_with_credit(1)
        for link, state in (first, Described(0x26, [])), (Link(first.session, 'invoices', handle=1), rejected()):
            link.grant(2)
            link.deliver()
            link.settle(1, state)
        self.assertEqual(re.findall("'(.*?)'", self.check(pcap(c.close()), {'rejections': 'failure'})), ['invoices'])

    def test_an_error_fails_and_its_text_stays_text(self):
        text = ']]></failure><x a="">&amp; SEND (ch=0) close()'
        c, link = link_with_credit(1, address='<q>')
        link.detach(error=error('a:<b>', text + '\0\x1b\uffff'))
        for _ in range(2):
            self.assertIn(text + r'\x00\x1b\uffff', self.check(pcap(c.packets), {'errors': 'failure'}))

    def test_no_test_passes_if_an_input_was_not_read(self):
        good = pcap(Connection().close())
        for inputs in pcap([]), b'no frames', [good, b'no frames'], [pcap([]), good]:
            self.check(good, {})
            self.check(inputs, NOT_CHECKED)

    def test_checks_that_a_log_does_not_allow_are_skipped(self):
        lines = log_lines('proton-j', Run(random.Random(1)).frames * 2, times=False)
        self.check('\n'.join(lines).encode(), {'conformance': 'skipped', 'stalls': 'skipped'})
        self.assertEqual(self.audit('\n'.join(lines).encode())[0], 2)

    def test_an_unusable_file_is_refused_before_the_audit(self):
        for options, cause in (['run.pcap'], 'overwrite the capture'), (['x', '--html', './x'], 'the same file'), (['none/x'], 'No such file'):
            status, out, errors = self.audit(pcap(stale_flow()), '--junit', *options)
            self.assertEqual((status, out), (2, ''))
            self.assertIn(cause, errors)


class FailedRun(CiTest):
    REPORTS = '--junit', 'audit.xml', '--html', 'audit.html', '--facts', 'facts.jsonl'

    def test_no_report_of_an_earlier_run_is_left(self):
        good = pcap(Connection().close())
        for inputs, options, cause in (
            (good, ['--expect-file', 'missing'], 'No such file'),
            (good, ['--expect-file', ''], 'the value is empty'),
            (good, ['--unknown'], 'unknown option'),
            (good, ['--listen', '127.0.0.1:0'], 'give either'),
            ([], [], 'nothing to do'),
            ([], ['missing.pcap'], 'No such file'),
        ):
            with self.subTest(cause):
                self.assertEqual(self.audit(good, *self.REPORTS)[0], 0)
                self.assertEqual(self.audit(inputs, *self.REPORTS, *options)[0], 2)
                self.assertEqual(self.not_passed(), NOT_CHECKED)
                for name in 'audit.xml', 'audit.html':
                    self.assertIn(cause, (self.folder / name).read_text())
                self.assertEqual((self.folder / 'facts.jsonl').read_text(), '')

    def test_a_mistyped_command_overwrites_nothing_but_reports(self):
        notes = self.folder / 'notes'
        notes.write_text('precious')
        for option in self.REPORTS[::2]:
            self.assertEqual(self.audit([], option, 'notes')[0], 2)
            self.assertEqual(notes.read_text(), 'precious')

    def test_the_help_leaves_the_reports(self):
        self.audit(pcap(Connection().close()), *self.REPORTS)
        self.audit([], *self.REPORTS, '--help')
        self.assertEqual(self.not_passed(), {})


class ScriptTest(CiTest):
    def setUp(self):
        super().setUp()
        self.sluice = pathlib.Path(sys.argv[1]).resolve()
        self.environment = {name: value for name, value in os.environ.items() if name not in ('BROKER', 'SLUICE')}

    def status_of(self, *command):
        with subprocess.Popen(command, cwd=self.folder, env=self.environment, start_new_session=True) as process:
            try:
                status = process.wait(280)
                self.assertRaises(ProcessLookupError, os.killpg, process.pid, 0)  # the proxy has ended too
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
        return status


class Script(ScriptTest):
    def setUp(self):
        super().setUp()
        self.broker = f'127.0.0.1:{self.enterContext(running_node(str(self.sluice)))[0]}'
        self.environment |= {'BROKER': self.broker, 'PATH': f"{self.sluice.parent}:{os.environ['PATH']}"}

    def run_script(self, tests):
        return self.status_of(ROOT / 'examples/audit.sh', 'sh', '-c', tests)

    def test_the_script_passes_twice_in_one_folder_and_fails_for_each_cause(self):
        for port in '{proxy_port}', '$PROXY_PORT':
            send = f'sluice send 127.0.0.1:{port}/q --body x'
            self.assertEqual(self.run_script(send), 0)
            self.assertLessEqual(set(self.not_passed()), {'stalls'})  # which a busy machine can cause
        self.assertEqual(self.run_script(send + '; exit 7'), 7)
        self.assertEqual(self.run_script('true'), 2)
        self.assertEqual(self.not_passed(), NOT_CHECKED)

    def test_the_script_ends_if_the_proxy_cannot_start(self):
        for name, value, cause in ('BROKER', f'amqp://user:secret@{self.broker}', 'omit the scheme'), ('SLUICE', './missing', 'missing'):
            self.environment[name] = value
            self.assertEqual(self.run_script('touch ran'), 2)
            self.assertFalse((self.folder / 'ran').exists())
            self.assertRegex((self.folder / 'audit.log').read_text(), f'^(?!.*secret).*{cause}')

    def test_a_signal_ends_the_command_and_the_proxy(self):
        self.assertEqual(self.run_script('kill $PPID; exec sleep 1000'), -signal.SIGTERM)
        self.assertEqual(self.not_passed(), NOT_CHECKED)

    def test_the_help_shows_both_parts_of_an_expectation(self):
        for command, text in ('audit', '--expect SIDE:RULE'), ('probe', '--expect TEST:CHECK'):
            self.assertIn(text, subprocess.check_output([self.sluice, command, '--help'], text=True))


if __name__ == '__main__':
    sys.exit(run_tests())

"""What `sluice send`, `recv` and `move` report when the peer ends first, or stops answering: endings.py SLUICE"""
import json
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'probe'))
from probe_harness import (ATTACH, CLOSE, DETACH, DISPOSITION, END, FLOW, NULL, SLUICE, TRANSFER, TRUE, ZERO, WithNode, changed,
                           described, error, framed, relay, uint)
from frame_relay import CutError, Edit  # probe_harness has put its folder on the path


def cut(frame):
    raise CutError(frame)


def cut_at_accept(frame):
    return cut(b'') if frame[8:11] == DISPOSITION else frame


def with_state(state: bytes) -> Edit:
    """Replaces the state of each disposition."""
    return lambda frame: changed(frame, 4, state) if frame[8:11] == DISPOSITION else frame


def down_from(performative):
    """Cuts the connection at the first such frame, and each later connection at once."""
    is_down = threading.Event()

    def edit(frame):
        if frame[8:11] == performative:
            is_down.set()
        return cut(b'') if is_down.is_set() else frame
    return edit


ORDERLY = {
    'detach': lambda frame: frame + framed(frame, DETACH, ZERO, TRUE),
    'end': lambda frame: frame + framed(frame, END),
    'close': lambda frame: frame + framed(frame, CLOSE),
}


def after(performative, ending):
    """Lets `ending` add to the node's first such frame, and drops all later ones but the close."""
    seen = []

    def edit(frame):
        if seen:
            return frame if frame[8:11] in (END, CLOSE) and frame[8:11] not in seen[0] else b''
        if frame[8:11] != performative:
            return frame
        seen.append(ending(frame))
        return seen[0]
    return edit


class Endings(WithNode):
    def sluice(self, *arguments, status=0, stdin=''):
        done = subprocess.run([SLUICE, *arguments], input=stdin, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def test_sending_succeeds_if_the_peer_ends_after_it_has_accepted_everything(self):
        for name, ending in {**ORDERLY, 'cut': cut}.items():
            for body in ['-b', 'x'], ['-'], ['--file', '-']:
                with self.subTest(name, body=body), relay(self.port, downstream=after(DISPOSITION, ending)) as url:
                    summary = json.loads(self.sluice('send', f'{url}/q', *body, '--json', stdin='x\n').stdout)['summary']
                    self.assertEqual((summary['accepted'], summary.get('problem')), (1, None))

    def test_sending_fails_if_the_peer_ends_before_that(self):
        with relay(self.port, downstream=after(DISPOSITION, ORDERLY['close'])) as url:
            done = self.sluice('send', f'{url}/q', '-c', '3', '--window', '1', status=1)
        self.assertIn('closed by the peer without an error\n', done.stderr)

    def test_sending_fails_if_the_connection_is_lost_before_the_first_line(self):
        was_cut = threading.Event()

        def cut_and_tell(frame):
            was_cut.set()
            return cut(frame)
        with (relay(self.port, downstream=after(FLOW, cut_and_tell)) as url,
              subprocess.Popen([SLUICE, 'send', f'{url}/q', '-'], stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process):
            self.assertTrue(was_cut.wait(120))
            time.sleep(0.5)
            errors = process.communicate(timeout=120)[1]
        # On a busy machine, the command may close before it has noticed the loss.
        self.assertEqual(process.returncode, 0 if re.fullmatch(r'sent 0; \S+ m?s\n', errors) else 1, errors)

    def test_sending_fails_if_the_peer_ends_with_an_error(self):
        def with_error(frame):
            return frame + framed(frame, CLOSE, error('amqp:internal-error', 'the disk has failed'))
        with relay(self.port, downstream=after(DISPOSITION, with_error)) as url:
            self.assertIn('the disk has failed', self.sluice('send', f'{url}/q', '-b', 'x', status=1).stderr)

    def test_sending_fails_if_the_peer_settles_without_an_outcome(self) -> None:
        states = {'none': NULL, 'received': described(b'\x00\x53\x23', uint(0), b'\x44'), 'foreign': described(b'\x00\x53\x7f')}
        for name, state in states.items():
            for body in ['-b', 'x'], ['-'], ['--input', 'json', '-'], ['--file', '-'], ['-b', 'x', '--timeout', '60']:
                with self.subTest(name, body=body), relay(self.port, downstream=with_state(state)) as url:
                    done = self.sluice('send', f'{url}/q', *body, '--json', stdin='{"value":1}\n', status=1)
                    summary = json.loads(done.stdout)['summary']
                    self.assertEqual((summary['unknown'], summary['settled']), (1, 0))
                    self.assertIn('without accepting it', summary['problem'])
                    self.assertEqual(summary.get('failed_lines'), '1' if '--file' not in body and '-' in body else None)
        with relay(self.port, downstream=with_state(NULL)) as url:
            self.assertIn('1 sent settled', self.sluice('send', f'{url}/q', '-b', 'x', '--settled').stderr)

    def test_moving_and_measuring_fail_if_the_peer_settles_without_an_outcome(self) -> None:
        self.sluice('send', f'{self.url}/from', '-b', 'x')
        with relay(self.port, downstream=with_state(NULL)) as url:
            summary = json.loads(self.sluice('move', f'{self.url}/from', f'{url}/to', '--json', status=1).stdout)['summary']
            self.assertEqual((summary['moved'], summary['unknown'], summary['remaining']), (0, 1, 1))
            self.assertIn('without accepting it', summary['problem'])
            self.assertIn('without accepting it', self.sluice('bench', url, '--seconds', '0.2', '--rate', '50', status=1).stderr)

    def test_sending_fails_if_a_peer_that_asks_for_presettled_messages_rejects_them(self) -> None:
        reject = with_state(described(b'\x00\x53\x25'))
        with relay(self.port, downstream=lambda f: changed(f, 3, b'\x50\x01') if f[8:11] == ATTACH else reject(f)) as url:
            self.assertIn('1 rejected', self.sluice('send', f'{url}/q', '-b', 'x', status=1).stderr)

    def test_sending_presettled_messages_warns_if_they_are_lost_in_a_cut_at_the_end(self):
        def lose_messages(frame):
            return cut(b'') if frame[8:11] == DETACH else b'' if frame[8:11] == TRANSFER else frame
        self.assertNotIn('warning', self.sluice('send', f'{self.url}/q', '-c', '5', '--settled').stderr)
        for options in [], ['--reconnect']:
            with self.subTest(options), relay(self.port, upstream=lose_messages) as url:
                done = subprocess.run([SLUICE, 'send', f'{url}/q', '-c', '5', '--settled', *options],
                                      capture_output=True, text=True, timeout=120, check=False)
                self.assertIn('presettled messages in flight', done.stderr)

    def test_sending_presettled_messages_warns_if_the_peer_closes_before_it_has_read_them(self):
        def close_instead(frame):
            return framed(frame, CLOSE) if frame[8:11] == DETACH else frame
        with relay(self.port, upstream=lambda f: b'' if f[8:11] == TRANSFER else f, downstream=close_instead) as url:
            self.assertIn('presettled messages in flight', self.sluice('send', f'{url}/q', '-c', '5', '--settled').stderr)

    def test_moving_succeeds_if_the_target_closes_after_it_has_accepted_everything(self):
        for limit in ['--count', '1'], []:
            self.sluice('send', f'{self.url}/from', '-b', 'x')
            with self.subTest(limit), relay(self.port, downstream=after(DISPOSITION, ORDERLY['close'])) as url:
                self.assertIn('moved 1 to', self.sluice('move', f'{self.url}/from', f'{url}/to', *limit).stderr)

    def test_moving_fails_if_the_target_closes_before_that(self):
        for limit in ['--count', '2'], ['--follow'], []:
            self.sluice('send', f'{self.url}/from', '-c', '3')
            with self.subTest(limit), relay(self.port, downstream=after(DISPOSITION, ORDERLY['close'])) as url:
                done = self.sluice('move', f'{self.url}/from', f'{url}/to', *limit, status=1)
                self.assertRegex(done.stderr, '(?s)moved 1 to.*target: .*closed by the peer without an error')

    def test_receiving_warns_if_the_broker_does_not_confirm_the_settlements(self):
        self.sluice('send', f'{self.url}/q', '-c', '2', '-b', 'x')
        self.assertNotIn('warning', self.sluice('recv', f'{self.url}/q', '-c', '1').stderr)
        with (relay(self.port, upstream=lambda f: b'' if f[8:11] in (DISPOSITION, DETACH, END, CLOSE) else f) as url,
              subprocess.Popen([SLUICE, 'recv', f'{url}/q'], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process):
            process.stdout.readline()
            process.send_signal(signal.SIGINT)
            errors = process.communicate(timeout=120)[1]
        self.assertEqual(process.returncode, 0, errors)
        self.assertRegex(errors, '(?s)1 accepted.*warning: .*may be delivered again')

    def test_receiving_warns_if_the_last_accept_is_lost_in_a_cut(self):
        self.sluice('send', f'{self.url}/q', '-b', 'x')
        for options in [], ['--reconnect']:
            with self.subTest(options), relay(self.port, upstream=cut_at_accept) as url:
                self.assertRegex(self.sluice('recv', f'{url}/q', '-c', '1', *options).stderr,
                                 'warning: .*may be delivered again')

    def test_receiving_says_in_its_summary_whether_the_accepts_are_confirmed(self):
        self.sluice('send', f'{self.url}/q', '-b', 'x')
        for edit, is_confirmed in (cut_at_accept, False), (bytes, True):
            with self.subTest(is_confirmed), relay(self.port, upstream=edit) as url:
                last = self.sluice('recv', f'{url}/q', '-c', '1', '--json').stdout.splitlines()[-1]
                self.assertIs(json.loads(last)['summary']['source_confirmed'], is_confirmed)

    def test_receiving_fails_if_its_timeout_ends_during_an_outage(self):
        self.sluice('send', f'{self.url}/q', '-b', 'x')
        for options in [], ['--drain']:
            with self.subTest(options), relay(self.port, upstream=down_from(FLOW)) as url:
                done = self.sluice('recv', f'{url}/q', '--reconnect', '--timeout', '3', *options, status=1)
                self.assertIn('ended during an outage', done.stderr)

    def test_draining_fails_at_its_timeout_if_the_broker_has_not_answered(self):
        self.sluice('send', f'{self.url}/q', '-b', 'x')
        with relay(self.port, upstream=lambda f: b'' if f[8:11] == FLOW else f) as url:
            self.assertIn('raise or omit', self.sluice('recv', f'{url}/q', '--drain', '--timeout', '0.5', status=1).stderr)
        self.assertEqual(self.sluice('recv', f'{self.url}/q', '--drain', '--timeout', '1ms').stdout, 'x\n')

    def test_a_timeout_does_not_end_a_message_that_is_still_arriving(self):
        self.sluice('send', f'{self.url}/q', '--size', '3M')
        with relay(self.port, slow=True) as url:
            self.assertIn('1 accepted', self.sluice('recv', f'{url}/q', '--format', 'none', '--timeout', '1.5').stderr)

    def test_draining_a_topic_does_not_wait_after_a_cut(self):
        was_cut = threading.Event()

        def cut_once(frame):
            if frame[8:11] != FLOW or was_cut.is_set():
                return frame
            was_cut.set()
            return cut(b'')
        with relay(self.port, upstream=cut_once) as url:
            done = self.sluice('recv', f'{url}/news', '--capability', 'topic', '--drain', '--reconnect', '--timeout', '20')
        self.assertNotIn('requeue', done.stderr)

    def test_draining_fails_if_the_connection_is_lost_while_it_looks_for_leftovers(self):
        with relay(self.port, upstream=down_from(TRANSFER)) as url:  # of the management request
            self.sluice('recv', f'{url}/q', '--drain', status=1)

    def test_moving_reports_possible_duplicates_if_the_last_accept_is_lost_in_a_cut(self):
        self.sluice('send', f'{self.url}/from', '-b', 'x')
        for options in [], ['--reconnect']:
            with self.subTest(options), relay(self.port, upstream=cut_at_accept) as url:
                done = subprocess.run([SLUICE, 'move', f'{url}/from', f'{self.url}/to', '-c', '1', '--json', *options],
                                      capture_output=True, text=True, timeout=120, check=False)
                summary = json.loads(done.stdout)['summary']
                self.assertTrue(summary['reconnects'] > 0 or not summary['source_confirmed'], summary)
                self.assertEqual(done.returncode == 0, summary['source_confirmed'], summary)

    def test_receiving_succeeds_if_the_peer_closes_after_the_last_settlement(self) -> None:
        has_closed = threading.Event()

        def watch(frame: bytes) -> bytes:
            if frame[8:11] == CLOSE:
                has_closed.set()
            return frame

        def close_instead(frame: bytes) -> bytes:
            if frame[8:11] not in (DETACH, END):
                return frame
            has_closed.wait(60)  # A close that precedes the command's own confirms no settlement, so it gets a warning.
            return framed(frame, CLOSE)
        self.sluice('send', f'{self.url}/q', '-b', 'x')
        with relay(self.port, upstream=watch, downstream=close_instead) as url:
            self.assertNotIn('sluice recv:', self.sluice('recv', f'{url}/q', '-c', '1').stderr)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)

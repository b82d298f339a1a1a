#!/usr/bin/env python3
"""Tests `./dev demo race` on Broker-J: show_race_test.py PORT TAP REPRODUCER"""
import re
import subprocess
import sys
import unittest

import show_race

PORT, TAP, REPRODUCER = sys.argv[1:]


class Demo(unittest.TestCase):
    def test_the_broker_the_auditor_and_the_frames_agree_on_one_screen(self):
        output = subprocess.check_output([sys.executable, '-B', show_race.__file__, PORT, TAP, REPRODUCER], text=True)
        print(output)
        stale = int(re.search(r'transfer +delivery-id=(\d+) +<--', output)[1])
        self.assertRegex(output, rf'flow +next-outgoing-id={stale} .*<-- {stale} written, {stale + 1} due')
        self.assertRegex(output, rf'window-violation.*\b{stale}\b')
        self.assertRegex(output, r'with streaming( +[1-9][\d,]*){4} +0 +0\n')
        self.assertLessEqual(output.count('\n') - output.count('No error after'), 24)

    def test_it_fails_without_the_race(self):
        with self.assertRaisesRegex(show_race.NotShown, 'the race did not occur.*no error'):
            show_race.show_client(int(PORT), TAP, racing=False, attempts=1)

    def test_it_fails_if_sluice_does(self):
        with self.assertRaisesRegex(show_race.NotShown, 'not clean'):
            show_race.run_sluice(int(PORT), REPRODUCER, ['--address', 'no-such-queue'])


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])

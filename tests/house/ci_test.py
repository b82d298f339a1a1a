"""`.ci/run` fails if any of its steps fails or a test is skipped. A stand-in for ./dev supplies the results."""
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from sum_results_test import PASSED, SKIPPED

ROOT = Path(__file__).resolve().parents[2]
DEV = '''#!/bin/sh
case $* in test) preset=quick ;; ci*) preset=$2 ;; *) preset=none ;; esac
mkdir -p build/$preset && echo "<testsuite>$CASES</testsuite>" >build/$preset/junit.xml
[ "$*" != "$FAILING" ]
'''


def run_ci(failing='', cases=PASSED, parts=()):
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        shutil.copytree(ROOT / '.ci', root / '.ci')
        (root / 'tests').symlink_to(ROOT / 'tests')
        (root / 'dev').write_text(DEV)
        (root / 'dev').chmod(0o755)
        done = subprocess.run(['bash', root / '.ci/run', *parts], capture_output=True, text=True,
                              env={**os.environ, 'FAILING': failing, 'CASES': cases})
    return done.returncode, (done.stdout or done.stderr).splitlines()[-1]


class Ci(unittest.TestCase):
    def test_passes_when_every_step_does(self):
        self.assertEqual(run_ci(), (0, '4 passed, 0 failed, 0 skipped'))

    def test_fails_with_any_step(self):
        for step in ('test', 'ci checked', 'ci asan', 'ci tsan', 'lint'):
            self.assertEqual(run_ci(step), (1, '4 passed, 1 failed, 0 skipped'), step)

    def test_runs_only_the_named_parts(self):
        self.assertEqual(run_ci('test', parts=('checked', 'tsan')), (0, '2 passed, 0 failed, 0 skipped'))
        self.assertEqual(run_ci('lint', parts=('lint',)), (1, '0 passed, 1 failed, 0 skipped'))

    def test_refuses_an_unknown_part(self):
        self.assertEqual(run_ci(parts=('msan',)), (2, ".ci/run: no part 'msan'; choose from: quick checked asan tsan lint"))

    def test_fails_with_a_skipped_test(self):
        self.assertEqual(run_ci(cases=PASSED + SKIPPED), (1, '4 passed, 0 failed, 4 skipped'))

"""With one process for each suite, CTest still reports every failure and skip: suites_test.py CTEST SAMPLES"""
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from sum_results import read

MODULE = Path(__file__).resolve().parents[2] / 'cmake/SluiceSuites.cmake'
CTEST, SAMPLES = sys.argv[1:3]


def outcomes(program):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, 'CTestTestfile.cmake').write_text(f'include([[{MODULE}]])\nsluice_add_suites([[{program}]] x.)\n')
        subprocess.run([CTEST, '--output-junit', 'junit.xml'], cwd=folder, capture_output=True, check=False)
        return read(Path(folder, 'junit.xml'))


class Suites(unittest.TestCase):
    def test_each_has_the_worst_outcome_of_its_tests(self):
        found = outcomes(SAMPLES)
        self.assertCountEqual(found['passed'], ['x.Passes', 'x.Right/Values', 'x.Types/0'])
        self.assertEqual(found['skipped'], ['x.Skips'])
        self.assertEqual(found['reasons']['x.Skips'], 'requires something')
        self.assertCountEqual(found['failed'],
                              ['x.FailsBesideASkip', 'x.EndsEarly', 'x.FailsAtExit', 'x.Wrong/Values', 'x.Types/1'])

    def test_a_program_that_was_not_built_fails(self):
        found = outcomes(SAMPLES + '.missing')
        self.assertEqual((found['passed'], found['failed']), ([], ['x.NOT_LISTED']))


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])

"""The tools of this folder: what they refuse, and what they plant."""
import pathlib
import tempfile
import unittest
from unittest import mock

import mechanical
import mechanical_trials
import mutant
import run
from mutant import Unusable
from workshop import BuildFailed, Run, Workshop

TEXT = '''wrong: counts twice
caught by: engine Counter.CountsOnce
--- src/engine/counter.cpp
void count() { ++n; }
--- becomes
void count() { n += 2; }
--- end
'''


class Mutants(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name)
        self.write('src/engine/counter.cpp', 'int n;\nvoid count()\n{\n    ++n;\n}\n'.replace('()\n{\n    ++n;\n}', '() { ++n; }'))
        self.write('tests/engine/counter_test.cpp', 'TEST(Counter, CountsOnce) {}\n')

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def problems(self, text=TEXT):
        return mutant.check(self.root, {'double': mutant.parse('double', text)})

    def test_one_that_fits_changes_its_file(self):
        self.assertEqual(self.problems(), [])
        texts = mutant.parse('double', TEXT).apply(self.root)
        self.assertEqual(texts['src/engine/counter.cpp'], 'int n;\nvoid count() { n += 2; }\n')

    def test_each_of_two_catchers_in_one_program_is_judged_by_its_own_tests(self):
        twice = mutant.parse('double', TEXT.replace('--- src', 'caught by: engine Counter.Other\n--- src'))
        for failing, missed in ((['Counter.CountsOnce', 'Counter.Other'], []), (['Counter.Other'], ['engine Counter.CountsOnce'])):
            shop = mock.Mock(tree=self.root)
            shop.run.side_effect = lambda program, tests='*', *_, failing=failing: Run(
                program, [name for name in failing if name == tests], 'well')
            self.assertEqual(run.try_mutant(shop, twice, 1, 1)['missed'], missed)

    def test_a_test_that_is_slow_without_a_mutant_is_no_hang(self):
        shop = Workshop(self.root, self.root, 1)
        program = 'build/release/tests/sluice_engine_tests'
        self.write(program, '''#!/bin/sh\nsleep 2\necho '{"testsuites": []}' >"${GTEST_OUTPUT#json:}"\n''')
        (self.root / program).chmod(0o755)
        self.assertEqual(shop.run('engine', seconds=0).ended, 'hang')
        shop.run_clean('engine', '*', 1, 1)
        self.assertEqual(shop.run('engine', seconds=0).ended, 'well')

    def test_a_second_run_in_the_same_copy_is_refused(self):
        with mock.patch.object(Workshop, 'call'):
            Workshop(self.root, self.root / 'copy', 1).prepare([])
            with self.assertRaisesRegex(BuildFailed, 'another run'):
                Workshop(self.root, self.root / 'copy', 1).prepare([])

    def test_how_lines_are_broken_does_not_matter(self):
        self.write('src/engine/counter.cpp', 'void count() {\n    ++n;\n}\n')
        self.assertEqual(self.problems(), [])

    def test_one_whose_text_is_gone_says_so(self):
        self.write('src/engine/counter.cpp', 'void count() { n++; }\n')
        self.assertIn('not in src/engine/counter.cpp; the code moved on', self.problems()[0])

    def test_one_whose_text_is_there_twice_says_so(self):
        self.write('src/engine/counter.cpp', 'void count() { ++n; }\n' * 2)
        self.assertIn('there 2 times', self.problems()[0])

    def test_one_whose_file_or_test_is_gone_says_so(self):
        self.assertIn('no test of engine is called Counter.CountsTwice',
                      self.problems(TEXT.replace('CountsOnce', 'CountsTwice'))[0])
        (self.root / 'src/engine/counter.cpp').unlink()
        self.assertIn('there is no file', self.problems()[0])

    def test_what_is_half_written_is_refused(self):
        for text, part in ((TEXT.replace('--- end\n', ''), 'a change is'), (TEXT.replace('engine', 'motor', 1), 'names no program'),
                           (TEXT.replace('wrong: counts twice\n', ''), 'says not what is wrong'),
                           ('colour: red\n' + TEXT, 'is none of')):
            with self.assertRaisesRegex(Unusable, part):
                mutant.parse('double', text)

    def test_parameters_of_a_test_do_not_matter(self):
        self.assertTrue(mutant.matches('*Counter.Counts*', 'Counter', 'CountsOnce'))
        self.assertFalse(mutant.matches('Counter.Count', 'Counter', 'CountsOnce'))


class Mechanical(unittest.TestCase):
    def switches(self, text):
        found, planted = mechanical.switches_of('x.cpp', text, 1)
        return [one.what for one in found], planted

    def test_each_operator_is_a_switch_that_chooses_the_whole_condition(self):
        found, planted = self.switches('if (f<x, y>(a) < b && c)  // e < f\n')
        self.assertEqual(found, ['< -> <=', '&& -> ||'])
        self.assertIn('on(1) ? (f<x, y>(a) <= b && c) : (', planted)
        self.assertIn('on(2) ? (f<x, y>(a) < b || c) : (', planted)
        self.assertIn('(f<x, y>(a) < b && c)))))  // e < f', planted)

    def test_a_condition_ends_at_an_assignment_a_comma_or_a_question_mark(self):
        self.assertIn('x = (::sluice::mutation::on(1) ? ( a != b ) : ( a == b ))? c : d,', self.switches('int x = a == b ? c : d, y;')[1])

    def test_each_assignment_increment_and_call_is_a_switch(self):
        found, planted = self.switches('{\n    ++a->b;\n    if (c) --d;  // why\n    else\n        e += f;\n    g.h({1},\n i);\n}')
        self.assertEqual(found, ['without ++a->b', 'without --d', 'without e += f', 'without g.h({1},'])
        self.assertIn('on(2) ? void() : static_cast<void>(--d));  // why', planted)

    def test_declarations_and_returns_are_not_deleted(self):
        self.assertEqual(self.switches('class c {\n    c(int a);\n    void f();\n    int g() { int h = 1; return i(h); }\n};')[0], [])

    def test_assertions_texts_and_templates_are_left_alone(self):
        self.assertEqual(self.switches('    assert(a == b\n           || c == d);\n    say("a < b");\n    std::max<int>(a, b);\n')[0], [])
        self.assertEqual(self.switches('    [[maybe_unused]] auto const for_an_assertion = a == b;\n')[0], [])

    def test_a_survivor_whose_line_is_gone_is_told(self):
        with tempfile.TemporaryDirectory() as folder:
            root = pathlib.Path(folder)
            (root / 'survivors.txt').write_text('src/engine/sender.cpp: if (a < b) [< -> <=]\n  never equal\n')
            self.assertIn('no mechanical mutant is', mechanical.check(root, root / 'survivors.txt')[0])

    def test_only_tests_that_reach_a_mutant_run_and_the_cheapest_come_first(self):
        def reach(program, tests, *_):
            shop.clean_seconds[program, tests] = {'Slow.*': 9, 'Other.*': 1, 'Medium.*': 2}.get(tests, 0)
            pathlib.Path(shop.environment['SLUICE_MUTANTS_REACHED']).write_text('2' if tests == 'Other.*' else '1')
            return Run(program, [], 'well')
        with tempfile.TemporaryDirectory() as folder:
            shop = mock.Mock(build_folder=pathlib.Path(folder), environment={}, clean_seconds={})
            shop.list_tests.return_value = ['Slow.A', 'Other.A', 'Medium.A', 'Quick.A', 'Quick.B', 'Short.A']
            shop.run_clean.side_effect = reach
            shop.run.side_effect = lambda program, tests, *_, **__: Run(program, ['Medium.A'] * (tests == 'Medium.*'), 'well')
            run = mechanical_trials.Trials(shop, 'engine', {}, 1, 1).first_failure(mock.Mock(number=1), units_only=False)
        self.assertEqual(run.failed, ['Medium.A'])
        self.assertEqual([call.args[1] for call in shop.run.call_args_list], ['Quick.*:Short.*', 'Medium.*'])


if __name__ == '__main__':
    unittest.main()

"""The compatibility checks notice each kind of break."""
import tempfile
import unittest
from pathlib import Path

import command
import interface

RELEASED = '''struct base { void one(char); };
struct t : base { void one(int) const; void two(); void two(int); };
void f();'''


def functions(declarations):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, 'a.hpp').write_text(f'namespace sluice {{\n{declarations}\n}}\n')
        return interface.function_record(Path(folder), interface.Interface(Path(folder)))


class Functions(unittest.TestCase):
    def broken(self, old, new):
        return [line.partition(': ')[0] for line in functions(RELEASED) - functions(RELEASED.replace(old, new))]

    def test_any_new_overload_is_a_break(self):
        for overload in ('void one();', 'void one(int);', 'template <class T> void one(T, T);', 'using base::one;',
                         'void one(long) = delete;', 'private: void one(); public:'):
            self.assertEqual(self.broken('void two();', f'{overload} void two();'), ['sluice::t::one'], overload)
        self.assertEqual(self.broken('void two();', 'void two(); void two(char);'), ['sluice::t::two'])
        self.assertEqual(self.broken('void f();', 'void f(); void f(int);'), ['sluice::f'])

    def test_a_template_may_gain_only_an_overload_for_rvalues_that_no_pointer_names(self):
        released = 'struct t { template <class T> void f(T&&) const; %s };'
        for overload, is_break in (('template <int = 0, class T> void f(T&&) &&;', False),
                                   ('template <int = 0, class T> void f(T&&) const;', True),
                                   ('template <class T, int = 0> void f(T&&) &&;', True),
                                   ('void f(int) &&;', True)):
            self.assertEqual(functions(released % '') != functions(released % overload), is_break, overload)

    def test_another_type_is_a_break(self):
        for changed in ('void one(int, int = 0) const', 'int one(int) const', 'void one(int const&) const',
                        'void one(int)', 'static void one(int)'):
            self.assertEqual(self.broken('void one(int) const', changed), ['sluice::t::one'], changed)

    def test_a_new_name_or_a_definition_is_no_break(self):
        self.assertEqual(self.broken('void f();', 'void f(); void g(); void f() {} void t::one(int) const {}'), [])

    def test_an_overload_must_stay_hidden_from_an_old_api_version(self):
        hidden = functions('void f();\n#ifndef SLUICE_API_VERSION\nvoid f(int);\n#endif')
        self.assertEqual(hidden - functions('void f(); void f(int);'), {'SLUICE_API_VERSION=10300 sluice::f: void ()'})


class Names(unittest.TestCase):
    def test_a_name_that_leaves_the_json_is_a_break(self):
        for form in '{"checks":[%s]}', '{"rule":%s}', '{"result":%s}', '{"faults":[{"check":%s}]}':
            before, after = (set(command.keys('audit', form % name)) for name in ('"old"', '"new"'))
            self.assertEqual([line.split()[-1] for line in before - after], ['"old"'])

    def test_a_further_name_or_another_text_is_no_break(self):
        self.assertLess(set(command.keys('probe', '{"checks":["old"],"rule":"a sentence","text":"a"}')),
                        set(command.keys('probe', '{"checks":["new","old"],"rule":"other words","text":"b"}')))


if __name__ == '__main__':
    unittest.main()

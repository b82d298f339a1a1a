"""reference.py finds each kind of gap in the pages of options and errors."""
import pathlib
import tempfile
import unittest

import reference
from reference import ERRORS, OPTIONS

FILES = {
    'include/sluice/client/a.hpp': '''struct a_options : base {
    std::function<void(int x)> on_x{};  ///< a comment; int fake = 1;
    std::size_t size_max =
        8u << 20;
    std::chrono::seconds keep{120};
    milliseconds delay{1'000};
    bool fast = true;
};
''',
    'include/sluice/error.hpp': 'enum class error {\n    none = 0,\n    lost = 1,  ///< a, b\n    late =\n        2,\n};\n',
    OPTIONS: '''## a_options
| `on_x` | None | x |
| `size_max` | 8 MiB | x |
| `keep`, `delay` | 120 s, 1 s | x |
| `fast` | true | x |
''',
    ERRORS: '| `lost`, `late` | cause | remedy |\n',
}


def faults(old='', new=''):
    with tempfile.TemporaryDirectory() as folder:
        project = pathlib.Path(folder)
        for name, text in FILES.items():
            (project / name).parent.mkdir(parents=True, exist_ok=True)
            (project / name).write_text(text.replace(old, new))
        return [fault.partition(': ')[2] for fault in reference.check(project)]


class Reference(unittest.TestCase):
    def test_complete_pages_pass(self):
        self.assertEqual(faults(), [])

    def test_a_new_member_needs_a_row(self):
        self.assertEqual(faults('bool fast', 'std::string name;\n bool fast'), ['a_options::name has no row'])

    def test_a_new_struct_needs_a_section(self):
        self.assertEqual(faults('struct a_', 'struct b_options {\n int n{};\n};\nstruct a_'), ['b_options::n has no row'])

    def test_a_removed_member_or_struct_must_leave_the_page(self):
        self.assertEqual(faults('bool fast = true;', ''), ['there is no a_options::fast'])
        self.assertEqual(faults('struct a_options', 'struct a'), ['there is no struct a_options'])

    def test_a_changed_default_is_found(self):
        self.assertEqual(faults('8u', '4u'), ['the default of a_options::size_max is not "8 MiB"'])
        self.assertEqual(faults('{120}', '{60}'), ['the default of a_options::keep is not "120 s, 1 s"'])
        self.assertEqual(faults('= true', '= false'), ['the default of a_options::fast is not "true"'])

    def test_a_new_error_needs_a_row(self):
        self.assertEqual(faults('2,\n', '2,\n    full = 3,\n'), ['error::full has no row'])

    def test_an_error_needs_a_remedy(self):
        self.assertIn('the row of error::lost needs three cells with text', faults('remedy', ''))


if __name__ == '__main__':
    unittest.main()

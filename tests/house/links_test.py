"""links.py finds each kind of broken link."""
import pathlib
import tempfile
import unittest

import links


def faults(files):
    with tempfile.TemporaryDirectory() as folder:
        project = pathlib.Path(folder)
        for name, text in {'docs/a.md': '# A\n## The `x_max` limit\n## A\n```sh\n# comment\n```\n', **files}.items():
            (project / name).parent.mkdir(parents=True, exist_ok=True)
            (project / name).write_text(text)
        return links.check(project)


class Links(unittest.TestCase):
    def test_valid_and_external_links_pass(self):
        text = '# Top\n[a](docs/a.md#the-x_max-limit) [b](docs/a.md#a-1) [c](#top) [d](https://example.org/x)\n'
        self.assertEqual(faults({'README.md': text, 'src/a.hpp': '// docs/a.md\n'}), [])

    def test_code_is_not_a_link(self):
        self.assertEqual(faults({'README.md': '`[&](auto)`\n```cpp\n[&](auto)\n```\n'}), [])

    def test_a_missing_file_is_reported_with_its_line(self):
        self.assertEqual(faults({'docs/guides/b.md': '```\n```\n[a](a.md)\n'}), ['docs/guides/b.md:3: there is no a.md'])

    def test_a_comment_in_a_code_block_is_not_a_heading(self):
        self.assertEqual(faults({'README.md': '[a](docs/a.md#comment)\n'}), ['README.md:1: a.md has no heading #comment'])

    def test_a_source_file_that_names_a_missing_page(self):
        self.assertEqual(faults({'src/a.hpp': '// See docs/b.md.\n'}), ['src/a.hpp:1: there is no docs/b.md'])

    def test_the_source_of_an_excuse(self):
        table = 'tests/support/overlap/excuses.hpp'
        rows = ('a.md#a-1, a.md', 'a.md, b.md', 'a.md#gone', '')
        self.assertEqual(faults({table: ''.join(f'    SLUICE_EXCUSE(failure, lost, "{row}"),\n' for row in rows)}),
                         [f'{table}:2: there is no b.md', f'{table}:3: a.md has no heading #gone',
                          f'{table}:4: an excuse must name a page of the manual'])


if __name__ == '__main__':
    unittest.main()

"""Each linter fails the run for a finding in any file that is not exempt."""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
FINDINGS = {
    'src/a/format.cpp': ('int  one();\n', 'clang-format'),
    'tests/a/null_test.cpp': ('int* none() { return 0; }\n', 'clang-tidy'),
    'include/sluice/a/null.hpp': ('inline int* none() { return 0; }\n', 'clang-tidy'),
    'tests/a/unused.py': ('import os\n', 'ruff'),
    'bench/untyped.py': ('def same(x):\n    return x\n', 'mypy'),
    'bench/unquoted': ('#!/bin/sh\nls $1\n', 'shellcheck'),
}


class Lint(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ('.clang-format', '.clang-tidy', '.gitignore', 'ruff.toml'):
            shutil.copy(HERE.parents[1] / name, self.root)
        self.write('build/lint/compile_commands.json', json.dumps([{'command': f'c++ -I{self.root}/include'}]))
        self.write('tests/lint/exempt.txt', '')
        subprocess.run(['git', 'init'], cwd=self.root, check=True, capture_output=True)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def expect(self, tool, *paths):
        done = subprocess.run([sys.executable, '-B', HERE / 'lint.py', *paths],
                              cwd=self.root, env={**os.environ, 'XDG_CACHE_HOME': str(self.root / '.cache')},
                              capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stdout.rpartition('files: ')[2].strip()),
                         (1, f'findings from {tool}') if tool else (0, 'no findings'), done.stdout + done.stderr)

    def test_findings_count_unless_the_file_is_exempt(self):
        for name, (text, tool) in FINDINGS.items():
            self.write(name, text)
            self.expect(tool, name)
        self.write('tests/lint/exempt.txt', '\n'.join(FINDINGS))
        self.write('src/a/user.cpp', '#include <sluice/a/null.hpp>\n')
        self.expect(None)

    def test_the_cache_notices_a_changed_include_and_keeps_no_finding(self):
        self.write('src/a/type.hpp', '#pragma once\nusing type = int;\n')
        self.write('src/a/zero.cpp', '#include "type.hpp"\ntype zero() { return 0; }\n')
        self.expect(None)
        self.write('src/a/type.hpp', '#pragma once\nusing type = int*;\n')
        self.expect('clang-tidy')
        self.expect('clang-tidy')

    def test_files_with_clashing_names_are_checked(self):
        for name in 'ab':
            self.write(f'examples/{name}.cpp', 'int main() {}\n')
            self.write(f'bench/{name}.cpp', 'int one() { return 1; }\n')
        self.expect(None)
        self.write('examples/a.cpp', 'int main() { return 1; }\n')
        self.write('examples/b.cpp', 'int main() { int* none = 0; }\n')
        self.expect('clang-tidy')


if __name__ == '__main__':
    unittest.main()

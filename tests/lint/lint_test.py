"""Each linter fails the run for a finding in a new file, and only in a new file."""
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
        self.commit()

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def commit(self):
        for command in ('init', 'add .', '-c user.name=test -c user.email=test@localhost commit -m baseline'):
            subprocess.run(['git', *command.split()], cwd=self.root, check=True, capture_output=True)

    def expect(self, tool, *paths, baseline='HEAD'):
        done = subprocess.run([sys.executable, '-B', HERE / 'lint.py', '--baseline', baseline, *paths],
                              cwd=self.root, env={**os.environ, 'XDG_CACHE_HOME': str(self.root / '.cache')},
                              capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stdout.rpartition('files: ')[2].strip()),
                         (1, f'findings from {tool}') if tool else (0, 'no findings'), done.stdout + done.stderr)

    def test_findings_count_in_new_files_only(self):
        for name, (text, tool) in FINDINGS.items():
            self.write(name, text)
            self.expect(tool, name)
        self.commit()
        self.write('src/a/user.cpp', '#include <sluice/a/null.hpp>\n')
        self.write('tests/compat/examples/promises/frozen.cpp', 'int  one();\n')
        self.expect(None)

    def test_an_old_file_stays_exempt_after_moves_and_edits(self):
        self.write('first.py', 'import os\n')
        self.commit()
        (self.root / 'first.py').rename(self.root / 'second.py')
        self.commit()
        self.write('second.py', 'import sys\n')
        self.commit()
        subprocess.run(['git', 'mv', 'second.py', 'third.py'], cwd=self.root, check=True)
        self.expect(None, baseline='HEAD~2')
        self.write('first.py', 'import re\n')  # a new file under the old name
        self.expect('ruff', baseline='HEAD~2')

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

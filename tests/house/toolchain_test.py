"""A toolchain that is too old gets one error, which names the cause: toolchain_test.py CMAKE COMPILER

COMPILER is a current g++. Other values of its predefined macros make it pass for an old one.
"""
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CMAKE, COMPILER = sys.argv[1:]
OLD_GCC = ['-U__GNUC__', '-D__GNUC__=15']


def errors(header, *options):
    done = subprocess.run([COMPILER, '-std=c++23', *options, '-w', '-fsyntax-only', f'-I{ROOT}/include', '-xc++', '-'],
                          input=f'#include <{header}>\n', capture_output=True, text=True)
    return re.findall(r'error: (.*)', done.stderr)


class OldToolchain(unittest.TestCase):
    def test_a_public_header_compiles_as_cxx20_or_names_the_standard(self):
        headers = [path.relative_to(ROOT / 'include') for path in (ROOT / 'include').rglob('*.hpp')]
        found = {str(header): errors(header, '-std=c++20') for header in headers if 'detail' not in header.parts}
        for header, texts in found.items():
            self.assertRegex('\n'.join(texts), r'\A(Sluice needs C\+\+23.*)?\Z', header)
        for header in 'client/lean.hpp', 'engine/connection.hpp', 'node/node.hpp', 'audit/finding.hpp', 'error.hpp':
            self.assertTrue(found[f'sluice/{header}'], header)

    def test_an_old_compiler_is_named_before_the_standard(self):
        for standard in '-std=c++17', '-std=c++23':
            [text] = errors('sluice/client/lean.hpp', standard, *OLD_GCC)
            self.assertIn('Sluice needs g++ 16 or clang 22', text)

    def test_cmake_stops_before_it_builds(self):
        with tempfile.TemporaryDirectory() as build:
            done = subprocess.run([CMAKE, '-S', ROOT, '-B', build, f'-DCMAKE_CXX_COMPILER={COMPILER}',
                                   f'-DCMAKE_CXX_FLAGS={" ".join(OLD_GCC)}'], capture_output=True, text=True)
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual(done.stderr.count('CMake Error'), 1, done.stderr)
        self.assertIn('Sluice needs g++ 16 or later', done.stderr)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1])

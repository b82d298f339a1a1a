"""Parses the library with the g++ of Debian 12 or that of Debian 13. Warnings are errors.

All sources form one translation unit, which starts with every standard header. That is quick, and exposes unqualified
calls that argument-dependent lookup would give to the standard library.
"""
import argparse
import shutil
import subprocess
import sys
from pathlib import Path

import toolchains

ROOT = Path(__file__).resolve().parents[2]
# These compile Boost.JSON itself, each with its own macros.
JSON_SOURCES = ('json.cpp', 'json_tree.cpp')


def compiler(version: int) -> list[str]:
    if version == 12:
        return ['g++-12']
    prefix = toolchains.conda(f'gcc{version}')
    return [f'{prefix}/bin/{toolchains.CONDA_GCC}', f'-isystem{prefix}/include',
            f'-isystem{toolchains.conda("linux-64")}/include']


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=Path, help='a configured build folder, for its generated headers')
    parser.add_argument('--version', type=int, default=14, choices=(12, *toolchains.BOOST_OF_GCC))
    options = parser.parse_args()
    needed = 'g++-12' if options.version == 12 else 'micromamba'
    if not shutil.which(needed):
        print(f'skipped: requires {needed}')
        return 77
    sources = [path for path in sorted(ROOT.glob('src/**/*.cpp')) if path.name not in JSON_SOURCES]
    unit = '#include <bits/stdc++.h>\n' + ''.join(f'#include "{path}"\n' for path in sources)
    command = [*compiler(options.version), '-std=c++23', '-fsyntax-only', '-Wall', '-Wextra', '-Wpedantic',
               '-Wconversion', '-Werror', '-Wno-subobject-linkage', f'-I{ROOT}/include', f'-I{ROOT}/src',
               f'-I{options.build}/generated',
               f'-fmacro-prefix-map={ROOT}/=']  # so that ccache serves a clone in another folder
    file = options.build / f'whole_library_{options.version}.cpp'
    file.write_text(unit)
    launcher = ['ccache'] if shutil.which('ccache') else []
    return subprocess.run([*launcher, *command, file], check=False).returncode


if __name__ == '__main__':
    sys.exit(main())

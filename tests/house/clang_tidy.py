#!/usr/bin/env python3
"""clang-tidy over folders of sources, many files at a time, which takes a tenth of the time of one by one.

    clang_tidy.py [--jobs N] FOLDER...

Each folder is read as one source, as the build does. Findings go to standard output; exit status 1 if there is one.
"""
import argparse
import concurrent.futures
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
FLAGS = ['-std=c++20', '-I%s' % (ROOT / 'include'), '-I%s' % (ROOT / 'src'), '-D_GLIBCXX_ASSERTIONS',
         '-DSLUICE_VERSION="0"']


def write_unit(files):
    """A source that includes these, below the project, so that its .clang-tidy is found."""
    folder = ROOT / 'build' / 'tidy'
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile('w', dir=folder, suffix='.cpp', delete=False) as unit:
        for file in files:
            unit.write('// NOLINTNEXTLINE(bugprone-suspicious-include)\n#include "%s"\n' % file)
    return unit.name


def findings(files):
    """What is wrong in these files, as text."""
    unit = write_unit(files)
    try:
        done = subprocess.run(['clang-tidy-16', '--quiet', unit, '--', *FLAGS], capture_output=True, text=True)
        return done.stdout + (done.stderr if done.returncode != 0 else '')
    finally:
        os.unlink(unit)


def main():
    a = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    a.add_argument('--jobs', type=int, default=os.cpu_count())
    a.add_argument('folders', nargs='+', type=pathlib.Path)
    o = a.parse_args()
    folders = [sorted(folder.resolve().rglob('*.cpp')) for folder in o.folders]
    found, looked_at = False, sum(map(len, folders))
    with concurrent.futures.ThreadPoolExecutor(o.jobs) as pool:
        for text in filter(None, pool.map(findings, folders)):
            found = True
            print(text, flush=True)
    print('%d files looked at' % looked_at)
    return 1 if found or looked_at == 0 else 0


if __name__ == '__main__':
    sys.exit(main())

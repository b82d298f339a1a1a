#!/usr/bin/env python3
"""Runs the linters on the files added after the baseline commit. `./dev lint` installs them and calls this."""
import argparse
import os
import re
import subprocess
import sys
from pathlib import Path

from tidy_units import ClangTidy

BASELINE = '2d71830'
FROZEN = Path('tests/compat/examples/promises')


def git(*arguments: str) -> list[str]:
    output = subprocess.run(['git', *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout
    return [name for name in output.split('\0') if name]


def old_files(baseline: str) -> set[str]:
    """The current names of the baseline's files. Renames are followed one commit at a time, because a file that was
    moved and later edited may no longer resemble its original."""
    names = set(git('ls-tree', '-z', '-r', '--name-only', baseline))
    options = ['-z', '--name-status', '--find-renames', '-l0', '--diff-filter=R']
    renames = git('log', '--reverse', '--first-parent', '--format=', *options, f'{baseline}..HEAD', '--')
    renames += git('diff', *options, 'HEAD', '--')
    for before, after in zip(renames[1::3], renames[2::3], strict=True):
        if before in names:
            names.remove(before)
            names.add(after)
    return names


def new_files(baseline: str) -> list[Path]:
    """Added files, committed or not."""
    try:
        old = old_files(baseline)
    except subprocess.CalledProcessError:
        sys.exit(f'lint: commit {baseline} is required; in a shallow clone, run git fetch --unshallow')
    added = map(Path, set(git('ls-files', '-z', '--cached', '--others', '--exclude-standard')) - old)
    return sorted(path for path in added if path.is_file() and not path.is_relative_to(FROZEN))


def language(path: Path) -> str | None:
    if path.suffix:
        return {'.cpp': 'c++', '.hpp': 'c++', '.py': 'python', '.sh': 'shell', '.bash': 'shell'}.get(path.suffix)
    first_line = path.read_bytes().partition(b'\n')[0]
    if re.match(rb'#!.*\bpython', first_line):
        return 'python'
    return 'shell' if re.match(rb'#!.*\b(ba)?sh\b', first_line) else None


def is_test(path: Path) -> bool:
    """The lint and broker scripts live among the tests but are tools."""
    if path.stem.endswith('_test'):
        return True
    return path.parts[0] in ('tests', 'interop') and path.parts[1] not in ('lint', 'brokers')


def run(command: list[str], files: list[Path]) -> bool:
    return not files or subprocess.run([*command, *files]).returncode == 0


def mypy(files: list[Path]) -> bool:
    # Silent imports: older modules supply types but are not checked. One run per folder keeps module names apart.
    command = ['mypy', '--disallow-untyped-defs', '--follow-imports=silent', '--ignore-missing-imports',
               '--scripts-are-modules', '--no-error-summary', '--cache-dir=build/mypy']
    folders = sorted({path.parent for path in files})
    return all([run(command, [path for path in files if path.parent == folder]) for folder in folders])


def main() -> int:
    parser = argparse.ArgumentParser(prog='./dev lint', description=__doc__)
    parser.add_argument('paths', nargs='*', type=Path, help='check only the new files among these files and folders')
    parser.add_argument('--jobs', type=int, default=os.cpu_count())
    parser.add_argument('--baseline', default=BASELINE)
    parser.add_argument('--format', action='store_true', help='only apply clang-format')
    options = parser.parse_args()
    for path in options.paths:
        if not path.exists():
            parser.error(f'no such file or folder: {path}')
    files = [path for path in new_files(options.baseline)
             if any(path.resolve().is_relative_to(wanted.resolve()) for wanted in options.paths or [Path()])]
    cpp, python, shell = ([path for path in files if language(path) == name] for name in ('c++', 'python', 'shell'))
    clang_format = os.environ.get('CLANG_FORMAT', 'clang-format')
    if options.format:
        return 0 if run([clang_format, '-i'], cpp) else 1
    results = {
        'clang-format': run([clang_format, '--dry-run', '-Werror'], cpp),
        'ruff': run(['ruff', 'check', '--quiet', '--output-format=concise'], python),
        'shellcheck': run(['shellcheck', '--external-sources', '--source-path=SCRIPTDIR', '--format=gcc'], shell),
        'mypy': mypy([path for path in python if not is_test(path)]),
        'clang-tidy': not cpp or ClangTidy(Path('build/lint')).check(cpp, options.jobs),
    }
    failed = [name for name, passed in results.items() if not passed]
    print(f'lint: {len(cpp)} C++, {len(python)} Python and {len(shell)} shell files:',
          'findings from ' + ', '.join(failed) if failed else 'no findings')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())

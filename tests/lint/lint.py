#!/usr/bin/env python3
"""Runs the linters on all files but those in exempt.txt. `./dev lint` installs them and calls this."""
import argparse
import os
import re
import subprocess
import sys
from pathlib import Path

from tidy_units import ClangTidy

EXEMPT = Path('tests/lint/exempt.txt')


def checked_files() -> list[Path]:
    """Committed or not."""
    listed = subprocess.run(['git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard'],
                            check=True, stdout=subprocess.PIPE, text=True).stdout
    names = set(listed.split('\0')) - set(EXEMPT.read_text().splitlines())
    return sorted(path for path in map(Path, names) if path.is_file())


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
    parser.add_argument('paths', nargs='*', type=Path, help='check only these files and folders')
    parser.add_argument('--jobs', type=int, default=os.cpu_count())
    parser.add_argument('--format', action='store_true', help='only apply clang-format')
    options = parser.parse_args()
    for path in options.paths:
        if not path.exists():
            parser.error(f'no such file or folder: {path}')
    files = [path for path in checked_files()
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

"""Runs clang-tidy on many files per translation unit, because nearly all of its time goes into library headers."""
import collections
import concurrent.futures
import functools
import hashlib
import json
import os
import re
import shlex
import subprocess
import tempfile
from pathlib import Path

INCLUDE = re.compile(r'^#include [<"]([^>"]+)[>"]', re.M)
ENTRY_POINT = re.compile(r'^int main\(', re.M)
NEEDS_GLOBAL_SCOPE = re.compile(r'^(namespace (sluice|std|boost)\b|template <>|extern "C" int LLVMFuzzer)', re.M)
FINDING = re.compile(r'^(/[^:\n]+):\d+:\d+: error: .*\[([\w.-]+)[^\[]*\]$', re.M)
# Tests and other programs name fixtures in CamelCase, read the environment and inspect moved-from objects.
LIBRARY_ONLY_CHECKS = ('-readability-identifier-naming,-concurrency-mt-unsafe,-bugprone-use-after-move,'
                       '-google-explicit-constructor,-performance-*')


@functools.cache
def text_of(path: Path) -> str:
    return path.read_text(encoding='utf-8')


def group_of(path: Path) -> tuple[str, ...]:
    """Files of one group share a translation unit."""
    if path.parts[0] == 'fuzz' or ENTRY_POINT.search(text_of(path)) and NEEDS_GLOBAL_SCOPE.search(text_of(path)):
        return path.parts
    if path.parts[0] == 'include':
        return 'src', path.parts[2] if len(path.parts) > 3 else 'codec'
    if path.parts[0] == 'tools':
        return 'src', 'tools'
    return path.parts[:2] if path.parts[0] in ('src', 'tests') else path.parts[:1]


class ClangTidy:
    """Checks files below the current folder. A clean file is not checked again until it or an include changes."""

    def __init__(self, build: Path) -> None:
        self.build = build
        commands = json.loads((build / 'compile_commands.json').read_text())
        words = shlex.split(' '.join(entry['command'] for entry in commands).replace('-isystem ', '-isystem'))
        # Headers have no compile command, so every file gets the definitions and include paths of all targets.
        self.flags = list(dict.fromkeys(word for word in words if word.startswith(('-I', '-D', '-isystem'))))
        libgcc = subprocess.check_output(['g++', '-print-libgcc-file-name'], text=True)
        self.library = f'--gcc-install-dir={Path(libgcc).parent}'
        self.include_folders = [Path(flag[2:]) for flag in self.flags if flag.startswith('-I')]
        self.settings = text_of(Path('.clang-tidy')) + text_of(Path(__file__))
        self.macros = sorted(flag[2:] for flag in self.flags if flag.startswith('-D'))
        self.cache = Path(os.environ.get('XDG_CACHE_HOME') or Path.home() / '.cache', 'sluice', 'clang-tidy')
        self.cache.mkdir(parents=True, exist_ok=True)
        self.includes = functools.cache(self.find_includes)

    def find_includes(self, path: Path) -> list[Path]:
        """The includes of a file: absolute paths for the project's own headers, names for all others."""
        folders = [path.parent, *self.include_folders]
        return [next(((folder / name).resolve() for folder in folders if (folder / name).is_file()), Path(name))
                for name in INCLUDE.findall(text_of(path))]

    def stamp(self, path: Path) -> Path:
        digest = hashlib.sha256(f'{self.settings}{path}'.encode())
        closure = [path.resolve()]
        for member in closure:
            used = [macro for macro in self.macros if macro.partition('=')[0] in text_of(member)]
            digest.update(f'{text_of(member)}{used}'.encode())
            closure += [one for one in self.includes(member) if one.is_absolute() and one not in closure]
        return self.cache / digest.hexdigest()

    def unit(self, files: list[Path]) -> str:
        lines = []
        for number, path in enumerate(files):
            include = f'#include "{path.resolve()}"'
            if len(files) > 1 and ENTRY_POINT.search(text_of(path)):  # each program gets its own namespace
                lines += [f'#include <{header}>' for header in self.includes(path)]
                lines += [f'namespace program_{number} {{', include, '}']
            else:
                lines.append(include)
        return '\n'.join(lines) + '\n'

    def findings(self, files: list[Path]) -> str:
        names = [str(path.resolve()) for path in files]
        stamps = [self.stamp(path) for path in files]
        command = [os.environ.get('CLANG_TIDY', 'clang-tidy'), '--quiet', '--header-filter=.*',
                   '--line-filter=' + json.dumps([{'name': str(path)} for path in files])]
        if group_of(files[0])[0] != 'src':
            command.append('--checks=' + LIBRARY_ONLY_CHECKS)
        with tempfile.NamedTemporaryFile('w', dir=self.build, suffix='.cpp') as unit:
            unit.write(self.unit(files))
            unit.flush()
            done = subprocess.run([*command, unit.name, '--', '-std=c++23', '-w', self.library, *self.flags],
                                  capture_output=True, text=True)
        found = [(os.path.normpath(name), check) for name, check in FINDING.findall(done.stdout)]
        broken = {name for name, check in found if check == 'clang-diagnostic-error'}
        if broken and len(files) > 1:
            apart = [path for path in files if str(path.resolve()) in broken][:len(files) - 1]
            apart = apart or files[:len(files) // 2]
            print('clang-tidy: cannot combine with the rest of their folder:', *apart, flush=True)
            return self.findings(apart) + self.findings([path for path in files if path not in apart])
        flagged = {name for name, _ in found}
        if done.returncode == 0 or done.returncode == 1 and flagged and flagged <= set(names):
            for name, stamp in zip(names, stamps, strict=True):
                if name not in flagged:
                    stamp.touch()
        if done.returncode == 0:
            return ''
        return done.stdout or f'clang-tidy exited with status {done.returncode}\n{done.stderr}'

    def check(self, files: list[Path], jobs: int) -> bool:
        groups = collections.defaultdict(list)
        for path in files:
            if not self.stamp(path).exists():
                groups[group_of(path)].append(path)
        clean = True
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            for text in filter(None, pool.map(self.findings, sorted(groups.values(), key=len, reverse=True))):
                print(text.replace(os.getcwd() + '/', ''), flush=True)
                clean = False
        return clean

"""A copy of the sources in which a mutant is built and tested."""
import fcntl
import json
import os
import pathlib
import re
import resource
import shutil
import subprocess
import time

from mutant import PROGRAMS, layer_of

COPIED = ('CMakeLists.txt', 'CMakePresets.json', 'LICENSE', 'bench', 'cmake', 'include', 'interop', 'src', 'tests',
          'proptests', 'tools')
MEMORY_MAX = 3 << 30  # a mutant may ask for memory without end
# A run counts as a hang after these seconds plus this multiple of its time without a mutant.
TEST_SECONDS_MAX = 30
SLOWDOWN_MAX = 4


class BuildFailed(Exception):
    pass


class Run:
    """What one test program said."""

    def __init__(self, program, failed, ended, seed=None, cases=None):
        self.program = program
        self.failed = failed  # names of tests
        self.ended = ended    # 'well', 'crash' or 'hang'
        self.seed = seed
        self.cases = cases


def limit(cpu_seconds: int | None = None) -> None:
    if cpu_seconds:
        resource.setrlimit(resource.RLIMIT_CPU, (cpu_seconds, cpu_seconds))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_MAX, MEMORY_MAX))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


class Workshop:
    def __init__(self, root, folder, jobs, preset='release'):
        self.root = pathlib.Path(root)
        self.tree = pathlib.Path(folder)
        self.build_folder = self.tree / 'build' / preset
        self.jobs = jobs
        self.changed = []
        self.clean_seconds: dict[tuple[str, str], float] = {}
        # Objects are found again in other copies, and in the next run.
        self.environment = dict(os.environ, CCACHE_BASEDIR=str(self.tree), CCACHE_NOHASHDIR='1')

    def copy_sources(self, texts: dict[str, str] | None = None) -> None:
        """Updates the copy, and touches only the files that differ. `texts` replaces or adds files."""
        self.tree.mkdir(parents=True, exist_ok=True)
        try:  # Held until the process ends. Two runs would see each other's mutants.
            fcntl.flock(os.open(self.tree, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BuildFailed('another run is using %s' % self.tree) from None
        wanted = {}
        for name in COPIED:
            top = self.root / name
            for path in [top] if top.is_file() else sorted(top.rglob('*')):
                if path.is_file() and '__pycache__' not in path.parts:
                    wanted[path.relative_to(self.root)] = path.read_bytes()
        wanted.update({pathlib.Path(file): text.encode() for file, text in (texts or {}).items()})
        for below, content in wanted.items():
            copy = self.tree / below
            if not copy.is_file() or copy.read_bytes() != content:
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(content)
        for name in COPIED:
            for path in [p for p in (self.tree / name).rglob('*') if p.is_file()]:
                if path.relative_to(self.tree) not in wanted:
                    path.unlink()

    def prepare(self, mutated, interop=False):
        """Updates and configures the copy.

        The files named in `mutated` are compiled each by itself, for they are compiled again and again.
        """
        self.copy_sources()
        alone = self.tree / 'mutated.cmake'
        # A mutant in one of the client's headers recompiles that whole layer.
        alone.write_text('cmake_language(DEFER CALL target_compile_options sluice_client PRIVATE -O0 -g0)\n' + ''.join(
            'set_source_files_properties(%s PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS "%s;-g0;-w")\n'
            % (file, '-O1' if layer_of(file) in ('codec', 'engine') else '-O0') for file in sorted(mutated)))
        # As `release`: ccache has most of it, and there are no assertions, so that a test has to notice.
        flags = ['--preset', 'release', '-DCMAKE_PROJECT_INCLUDE=%s' % alone,
                 '-DSLUICE_EXAMPLES=OFF', '-DSLUICE_INTEROP=%s' % ('ON' if interop else 'OFF'), '-DSLUICE_BENCH=OFF']
        if shutil.which('ld.gold'):
            flags.append('-DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=gold')
        self.call(['cmake', '-S', self.tree] + flags, 'configuring failed')

    def prepare_layer(self, layer: str, texts: dict[str, str], property_folders: str) -> None:
        """Configures a copy with `texts` as ./dev test does, so that ccache has the rest. The layer has no assertions."""
        self.copy_sources(texts)
        options = self.tree / 'mutated.cmake'
        options.write_text(f'cmake_language(DEFER CALL target_compile_options sluice_{layer} PRIVATE -DNDEBUG -w)\n')
        self.environment.update(SLUICE_PROPTEST_FOLDER=property_folders, SLUICE_TEST_NAME='', SLUICE_REACH='')
        self.call(['cmake', '-S', self.tree, '--preset', 'quick', f'-DCMAKE_PROJECT_INCLUDE={options}'], 'configuring failed')

    def list_tests(self, program: str) -> list[str]:
        listing = subprocess.check_output([self.build_folder / PROGRAMS[program][1], '--gtest_list_tests'], text=True)
        return [suite + test for suite, tests in re.findall(r'^(\S+\.).*\n((?:  .*\n)+)', listing, re.M)
                for test in re.findall(r'^  (\S+)', tests, re.M)]

    def call(self, command, failed):
        done = subprocess.run([str(one) for one in command], env=self.environment, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if done.returncode != 0:
            raise BuildFailed('%s: %s\n%s' % (failed, ' '.join(map(str, command)), done.stdout[-4000:]))

    def build(self, programs):
        targets = [PROGRAMS[program][0] for program in programs]
        self.call(['cmake', '--build', self.build_folder, '-j', self.jobs, '--target'] + targets, 'it does not compile')

    def change(self, texts):
        """Puts changed texts in place of the originals; returns what was wrong, or nothing."""
        for file, text in texts.items():
            path = self.tree / file
            self.changed.append((path, path.read_text(encoding='utf-8')))
            path.write_text(text, encoding='utf-8')

    def restore(self):
        while self.changed:
            path, text = self.changed.pop()
            path.write_text(text, encoding='utf-8')

    def run_clean(self, program: str, tests: str, seed: int, cases: int) -> Run:
        """Runs without a mutant and keeps the time, so that a slow test does not pass for one that hangs."""
        began = time.monotonic()
        run = self.run(program, tests, seed, cases, seconds=1200)
        self.clean_seconds[program, tests] = time.monotonic() - began
        return run

    def run(self, program, tests='*', seed=None, cases=None, seconds=TEST_SECONDS_MAX, cpu_seconds=None):
        seconds += SLOWDOWN_MAX * self.clean_seconds.get((program, tests), 0)
        binary = self.build_folder / PROGRAMS[program][1]
        report = self.build_folder / ('%s.json' % program)
        report.unlink(missing_ok=True)
        environment = dict(self.environment, GTEST_OUTPUT='json:%s' % report)
        if program == 'property':
            environment['RC_PARAMS'] = 'seed=%d max_success=%d noshrink=1' % (seed, cases)
        elif program == 'forms':
            environment['RC_PARAMS'] = 'noshrink=1'
        # A file and not a pipe, for nobody reads while it runs; one that repeats itself without end is cut off.
        log = self.build_folder / ('%s.log' % program)
        ended = 'well'
        with open(log, 'wb') as out:
            process = subprocess.Popen([str(binary), '--gtest_filter=' + tests], cwd=self.tree, env=environment,
                                       stdout=out, stderr=subprocess.DEVNULL, preexec_fn=lambda: limit(cpu_seconds))
            began = time.monotonic()
            while process.poll() is None:
                try:
                    process.wait(0.05)
                except subprocess.TimeoutExpired:
                    pass
                if process.poll() is None and (time.monotonic() - began > seconds or log.stat().st_size > 1 << 28):
                    process.kill()
                    process.wait()
                    ended = 'hang'
        failed = []
        if report.is_file():
            for suite in json.loads(report.read_text())['testsuites']:
                failed += ['%s.%s' % (suite['name'], test['name'])
                           for test in suite['testsuite'] if test.get('failures')]
        else:
            with open(log, errors='replace') as text:
                lines = text.read(1 << 26)
            failed = re.findall(r'^\[  FAILED  \] ([^ ,\n]+).* \(\d+ ms\)', lines, re.M)
            begun = re.findall(r'^\[ RUN      \] (\S+)', lines, re.M)
            failed += begun[-1:]  # the one in which it ended
            ended = ended if ended == 'hang' else 'crash'
        return Run(program, sorted(set(failed)), ended, seed, cases)

"""What each row of the matrix builds and runs. A row returns its toolchain and its result, or raises."""
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

import command
import toolchains
from toolchains import JOBS, Toolchain, output, run

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
Outcome = tuple[str, str]
PRODUCT = {'SLUICE_TOOLS': 'ON', 'SLUICE_REDIS': 'ON', 'SLUICE_SHARED': 'ON'}
PRODUCT_OPTIONS = ['-GNinja', '-DSLUICE_WERROR=ON', *(f'-D{name}=ON' for name in PRODUCT)]
ADDRESS_SPACE_MAX_KIB = 2 * 1024 * 1024


def build_tests(toolchain: Toolchain, folder: Path, layers: list[str], *more_targets: str) -> None:
    toolchain.configure(ROOT, folder, SLUICE_WERROR='ON', SLUICE_TESTS='ON', SLUICE_TEST_LAYERS=';'.join(layers),
                        SLUICE_TOOLS='tools' in layers, SLUICE_REDIS='redis' in layers,
                        GTest_ROOT=toolchain.googletest(), **toolchains.dependencies(toolchain.libraries))
    run('cmake', '--build', folder, '-j', JOBS, '--target', *(f'sluice_{layer}_tests' for layer in layers),
        *more_targets, '--', '-k', '0')


def run_programs(toolchain: Toolchain, folder: Path, layers: list[str]) -> None:
    """Runs each layer's tests in one process. Under ctest, qemu would translate the same code for every test."""
    def cases_of(layer: str) -> list[ElementTree.Element]:
        report = folder / f'{layer}.xml'
        subprocess.run([*toolchain.emulator, str(folder / f'tests/sluice_{layer}_tests'), '--gtest_brief=1',
                        f'--gtest_output=xml:{report}'], cwd=ROOT, check=True, timeout=1800)
        return list(ElementTree.parse(report).iter('testcase'))

    with ThreadPoolExecutor(JOBS) as pool:
        cases = [case for found in pool.map(cases_of, layers) for case in found]
    assert cases, 'no tests ran'


def layers_with_tests() -> list[str]:
    layers = [path.name for path in (ROOT / 'src').iterdir()] + ['tools']
    return sorted(layer for layer in layers if any((ROOT / 'tests' / layer).glob('*.cpp')))


def native(make: Callable[[], Toolchain], folder: Path) -> Outcome:
    toolchain = make()
    build_tests(toolchain, folder, layers_with_tests(), 'all')
    run('ctest', '--test-dir', folder, '-L', '^unit', '-j', JOBS + 2, '--output-on-failure', '--no-tests=error')
    command.check([str(folder / 'tools/sluice')])
    return toolchain.description, 'Tested: unit tests and the command'


def arm64(folder: Path) -> Outcome:
    toolchain = toolchains.aarch64()
    layers = ['client', 'engine', 'codec']
    build_tests(toolchain, folder, layers)
    run_programs(toolchain, folder, layers)
    return toolchain.description, 'Tested under qemu-user: unit tests of codec, engine and client'


def system_toolchain() -> str:
    return f'g++ {output("g++", "-dumpversion")}, system Boost and OpenSSL'


def link_time_optimised(folder: Path, *options: str, link_flags: str = '') -> Outcome:
    run('cmake', '-S', ROOT, '-B', folder, *PRODUCT_OPTIONS, *options,
        *(f'-DCMAKE_{kind}_LINKER_FLAGS={link_flags} -Werror' for kind in ('EXE', 'SHARED')))
    run('bash', '-c', f'ulimit -v {ADDRESS_SPACE_MAX_KIB} && cmake --build "$0" -j {JOBS} -- -k 0', folder)
    command.check([str(folder / 'tools/sluice')])
    run('g++', '-std=c++23', f'-I{ROOT}/include', ROOT / 'examples/ten_lines.cpp', folder / 'libsluice.so',
        f'-Wl,-rpath,{folder}', '-o', folder / 'ten_lines')
    with command.server([str(folder / 'tools/sluice'), 'node']) as node:
        assert 'hello, world' in command.call([str(folder / 'ten_lines'), f'amqp://{node}'])
    return system_toolchain(), 'Built in 2 GiB per process. Tested: the shared library and the command send and receive'


def lto(folder: Path) -> Outcome:
    return link_time_optimised(folder, '-DCMAKE_BUILD_TYPE=Release', '-DCMAKE_INTERPROCEDURAL_OPTIMIZATION=ON')


def buildflags(folder: Path) -> Outcome:
    def flags(name: str) -> str:
        return output('env', 'DEB_BUILD_MAINT_OPTIONS=hardening=+all optimize=+lto', 'dpkg-buildflags', '--get', name)

    return link_time_optimised(folder, '-DCMAKE_BUILD_TYPE=None',
                               f'-DCMAKE_CXX_FLAGS={flags("CXXFLAGS")} {flags("CPPFLAGS")}',
                               link_flags=flags('LDFLAGS'))


def fetchcontent(_: Path) -> Outcome:
    with tempfile.TemporaryDirectory() as scratch:
        source = shutil.copytree(HERE / 'fetchcontent', Path(scratch, 'source'))
        shutil.copy(ROOT / 'tests/house/consumer/round_trip.cpp', source)
        run('cmake', '-S', source, '-B', source / 'build', '-G', 'Ninja', f'-DURL={ROOT.as_uri()}',
            f'-DTAG={output("git", "-C", ROOT, "rev-parse", "HEAD")}')
        run('cmake', '--build', source / 'build', '-j', JOBS)
        run(source / 'build/round_trip')
    return system_toolchain(), 'Tested: a program sends and receives'


def conan(_: Path) -> Outcome:
    program = toolchains.python_program('conan', 'conan')
    with tempfile.TemporaryDirectory() as scratch:
        source = shutil.copytree(HERE / 'conan', Path(scratch, 'source'))
        shutil.copy(ROOT / 'tests/house/consumer/round_trip.cpp', source)
        environment = {'CONAN_HOME': os.path.join(scratch, 'home')}
        run(program, 'profile', 'detect', environment=environment)
        run(program, 'create', ROOT, '--test-folder', source, '--no-remote', '-pr', 'default',
            '-pr', ROOT / 'cmake/debian12.profile', '-s', 'build_type=Debug', '-c', f'tools.build:jobs={JOBS}',
            environment=environment)
    version = output(program, '--version').split()[-1]
    return f'Conan {version}, {system_toolchain()}', 'Tested: a program sends and receives'


@dataclass
class Row:
    title: str
    check: Callable[[Path], Outcome]
    packages: str  # requirements of scripts/packages.sh


NATIVE = 'googletest amqp-specs redis-server openssl'
ROWS = {
    'lto': Row('`Release` with link-time optimisation', lto, ''),
    'buildflags': Row('`dpkg-buildflags` with hardening and link-time optimisation', buildflags, 'dpkg-dev'),
    'gcc': Row('Linux x86-64, newest g++ and libraries', partial(native, toolchains.gcc), NATIVE),
    'clang': Row('Linux x86-64, newest clang and libraries', partial(native, toolchains.clang), NATIVE),
    'arm64': Row('Linux ARM64', arm64, 'googletest amqp-specs clang-22 llvm-22 lld-22 qemu-user'),
    'fetchcontent': Row('FetchContent from git', fetchcontent, ''),
    'conan': Row('Conan package', conan, 'python3-venv'),
}

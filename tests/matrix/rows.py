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
from bare_debian import BareDebian
from toolchains import JOBS, Toolchain, output, run

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
Outcome = tuple[str, str]
PRODUCT = {'SLUICE_TOOLS': 'ON', 'SLUICE_REDIS': 'ON', 'SLUICE_SHARED': 'ON'}
PRODUCT_OPTIONS = ['-GNinja', '-DSLUICE_WERROR=ON', *(f'-D{name}=ON' for name in PRODUCT)]
ADDRESS_SPACE_MAX_KIB = 2 * 1024 * 1024


def build(toolchain: Toolchain, folder: Path, targets: list[str], **variables: object) -> None:
    toolchain.configure(ROOT, folder, SLUICE_WERROR='ON', **toolchains.dependencies(toolchain.libraries), **variables)
    toolchain.cmake('--build', folder, '-j', JOBS, '--target', *targets, '--', '-k', '0')


def build_tests(toolchain: Toolchain, folder: Path, layers: list[str], *more_targets: str, **variables: object) -> None:
    targets = [f'sluice_{layer}_tests' for layer in layers] + ['sluice_command'] * ('tools' in layers) + [*more_targets]
    build(toolchain, folder, targets, SLUICE_TESTS='ON', SLUICE_TEST_LAYERS=';'.join(layers),
          SLUICE_TOOLS='tools' in layers, SLUICE_REDIS='redis' in layers, GTest_ROOT=toolchain.googletest(),
          **variables)


def run_tests(toolchain: Toolchain, folder: Path) -> None:
    run(toolchains.conda('cmake') / 'bin/ctest', '--test-dir', folder, '-L', '^unit', '-j', JOBS + 2,
        '--output-on-failure', '--no-tests=error', environment=toolchain.environment)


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


def native(make: Callable[[], Toolchain], standard: int, folder: Path) -> Outcome:
    toolchain = make()
    build_tests(toolchain, folder, layers_with_tests(), 'all', CMAKE_CXX_STANDARD=standard)
    run_tests(toolchain, folder)
    command.check([str(folder / 'tools/sluice')], {})
    return toolchain.description, 'Tested: unit tests and the command'


def windows(folder: Path) -> Outcome:
    toolchain = toolchains.mingw()
    build_tests(toolchain, folder, [layer for layer in layers_with_tests() if layer != 'redis'])
    Path(toolchain.environment['WINEPREFIX']).mkdir(exist_ok=True)
    with command.wine_server(toolchain.environment):
        run_tests(toolchain, folder)
        sluice = [*toolchain.emulator, str(folder / 'tools/sluice.exe')]
        command.check(sluice, toolchain.environment)
        command.check_windows_certificate_store(sluice, toolchain.environment)
    return toolchain.description, 'Tested under Wine: unit tests, the command and the certificate store'


def arm64(folder: Path) -> Outcome:
    toolchain = toolchains.aarch64()
    layers = ['client', 'engine', 'codec']
    build_tests(toolchain, folder, layers)
    run_programs(toolchain, folder, layers)
    return toolchain.description, 'Tested under qemu-user: unit tests of codec, engine and client'


def compiled(system: str, target: str, platform: str, folder: Path) -> Outcome:
    toolchain = toolchains.zig(system, target, platform)
    objects = [f'CMakeFiles/sluice_{part}.dir/Unity/unity_0_cxx.cxx.o' for part in ('tools', 'command')]
    build(toolchain, folder, ['sluice_shared', *objects], SLUICE_SHARED='ON', SLUICE_TOOLS='ON')
    return toolchain.description, 'Only compiled: the shared library links; the command is not linked'


def system_toolchain() -> str:
    return f'g++ {output("g++", "-dumpversion")}, system Boost and OpenSSL'


def gcc_version(major: int, folder: Path) -> Outcome:
    toolchain = toolchains.gcc_of_version(major)
    # Debian's spdlog and libuv do not suit this compiler's system headers.
    build(toolchain, folder, ['all'], **PRODUCT, SLUICE_EXAMPLES='ON', CMAKE_DISABLE_FIND_PACKAGE_spdlog='ON',
          SLUICE_LIBUV_LIBRARY='OFF')
    command.check([str(folder / 'tools/sluice')], {})
    return toolchain.description, 'Built: library and examples. Tested: the command'


def link_time_optimised(folder: Path, *options: str, link_flags: str = '') -> Outcome:
    run('cmake', '-S', ROOT, '-B', folder, *PRODUCT_OPTIONS, *options,
        *(f'-DCMAKE_{kind}_LINKER_FLAGS={link_flags} -Werror' for kind in ('EXE', 'SHARED')))
    run('bash', '-c', f'ulimit -v {ADDRESS_SPACE_MAX_KIB} && cmake --build "$0" -j {JOBS} -- -k 0', folder)
    command.check([str(folder / 'tools/sluice')], {})
    run('g++', '-std=c++20', f'-I{ROOT}/include', ROOT / 'examples/ten_lines.cpp', folder / 'libsluice.so',
        f'-Wl,-rpath,{folder}', '-o', folder / 'ten_lines')
    with command.server([str(folder / 'tools/sluice'), 'node'], {}) as node:
        assert 'hello, world' in command.call([str(folder / 'ten_lines'), f'amqp://{node}'], {})
    return system_toolchain(), 'Built in 2 GiB per process. Tested: the shared library and the command send and receive'


def lto(folder: Path) -> Outcome:
    return link_time_optimised(folder, '-DCMAKE_BUILD_TYPE=Release', '-DCMAKE_INTERPROCEDURAL_OPTIMIZATION=ON')


def buildflags(folder: Path) -> Outcome:
    def flags(name: str) -> str:
        return output('env', 'DEB_BUILD_MAINT_OPTIONS=hardening=+all optimize=+lto', 'dpkg-buildflags', '--get', name)

    return link_time_optimised(folder, '-DCMAKE_BUILD_TYPE=None',
                               f'-DCMAKE_CXX_FLAGS={flags("CXXFLAGS")} {flags("CPPFLAGS")}',
                               link_flags=flags('LDFLAGS'))


def on_bare_debian(suite: str, script: str, compiler: str = 'g++') -> str:
    """Runs the script in a new system, and returns the toolchain that it installed."""
    system = BareDebian(suite)
    system.install()
    system.copy(ROOT)
    system.run(script)
    boost = system.output('grep "define BOOST_LIB_VERSION" /usr/include/boost/version.hpp').split('"')[1]
    version = system.output(f'$(ls /usr/bin/{compiler}-[0-9]*) -dumpversion').partition('.')[0]
    return f'{compiler} {version}, Boost {boost.replace("_", ".")}'


def debian_12(_: Path) -> Outcome:
    toolchain = on_bare_debian('bookworm', './dev demo')
    return toolchain, 'Tested: `./dev demo`'


def debian_13(_: Path) -> Outcome:
    toolchain = on_bare_debian('trixie', 'export SLUICE_WERROR=ON; ./dev demo; ./dev build release; '
                               'ctest --preset release -L "unit|property" -j "$(nproc)"')
    return toolchain, 'Built: everything. Tested: `./dev demo`, and the unit and property tests'


def debian_13_clang(_: Path) -> Outcome:
    examples = ' '.join(f'example_{path.stem}' for path in ROOT.glob('examples/*.cpp'))
    toolchain = on_bare_debian('trixie', f'SLUICE_WERROR=ON ./dev build quick sluice_command {examples}', 'clang')
    return toolchain, 'Built: library, command and examples'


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
    'debian-12': Row('Bare Debian 12', debian_12, 'debootstrap'),
    'debian-13': Row('Bare Debian 13', debian_13, 'debootstrap'),
    'debian-13-clang': Row('Bare Debian 13', debian_13_clang, 'debootstrap'),
    'lto': Row('`Release` with link-time optimisation', lto, ''),
    'buildflags': Row('`dpkg-buildflags` with hardening and link-time optimisation', buildflags, 'dpkg-dev'),
    **{f'g++{major}': Row('Linux x86-64', partial(gcc_version, major), '') for major in toolchains.BOOST_OF_GCC},
    **{f'{make.__name__}-{standard}': Row(f'Linux x86-64, C++{standard}', partial(native, make, standard), NATIVE)
       for make in (toolchains.gcc, toolchains.clang) for standard in (20, 23)},
    # Without the preloader, a program fails to start whenever Linux puts its heap at an address that Windows reserves.
    'windows': Row('Windows x86-64', windows,
                   'googletest amqp-specs openssl g++-mingw-w64-x86-64-posix wine64 wine64-preloader '
                   'clang-CLANG llvm-CLANG lld-CLANG'),
    'arm64': Row('Linux ARM64', arm64, 'googletest amqp-specs g++-aarch64-linux-gnu qemu-user'),
    'macos': Row('macOS ARM64', partial(compiled, 'Darwin', 'aarch64-macos', 'osx-arm64'), 'python3-venv'),
    'musl': Row('Linux x86-64, musl', partial(compiled, 'Linux', 'x86_64-linux-musl', 'linux-64'), 'python3-venv'),
    'fetchcontent': Row('FetchContent from git', fetchcontent, ''),
    'conan': Row('Conan package', conan, 'python3-venv'),
}

"""Installs the matrix's compilers and libraries on first use. Delete the cache folder to get newer ones."""
import json
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

CACHE = Path(os.environ.get('XDG_CACHE_HOME') or Path.home() / '.cache') / 'sluice/matrix'
JOBS = int(os.environ.get('SLUICE_JOBS') or os.cpu_count() or 1)
CONDA_GCC = 'x86_64-conda-linux-gnu-g++'
BOOST_OF_GCC = {13: '1.83', 14: '1.86', 15: '1.88', 16: '1.91'}  # a release of about the same time
# CMake has a folder of its own, because it depends on an older OpenSSL.
CONDA = {
    **{f'gcc{major}': f'gxx_linux-64={major} libboost-headers={boost}' for major, boost in BOOST_OF_GCC.items()},
    'compilers': 'gxx_linux-64 clangxx libcxx-devel',
    'cmake': 'cmake',
    'headers': '--no-deps libboost-headers',
    'command': '--no-deps cli11 fmt',  # apart from the newest Boost, which would hide a row's own
    'linux-64': 'openssl zlib libpcap libhiredis',
    'linux-aarch64': '--platform linux-aarch64 --no-deps openssl',
    'osx-arm64': '--platform osx-arm64 --no-deps openssl',
    'win-64': '--platform win-64 --no-deps openssl zlib libzlib',
}


def run(*command: object, environment: dict[str, str] | None = None) -> None:
    subprocess.run([str(part) for part in command], env={**os.environ, **(environment or {})}, check=True)


def output(*command: object) -> str:
    return subprocess.check_output([str(part) for part in command], text=True).strip()


def conda(name: str) -> Path:
    folder = CACHE / name
    if not (folder / 'complete').exists():
        if not shutil.which('micromamba'):
            sys.exit('matrix: this row needs micromamba on the PATH, to install packages from conda-forge')
        shutil.rmtree(folder, ignore_errors=True)
        run('micromamba', 'create', '-qy', '--override-channels', '-c', 'conda-forge', '-p', folder,
            *CONDA[name].split())
        (folder / 'complete').touch()
    return folder


def conda_version(name: str, package: str) -> str:
    """The major and minor version."""
    record = next((conda(name) / 'conda-meta').glob(f'{package}-[0-9]*.json'))
    return '.'.join(json.loads(record.read_text())['version'].split('.')[:2])


def python_program(package: str, program: str) -> Path:
    folder = CACHE / 'python'
    if not (folder / 'bin' / program).exists():
        run(sys.executable, '-m', 'venv', folder)
        run(folder / 'bin/pip', 'install', '--quiet', '--no-compile', package)
    return folder / 'bin' / program


def write(name: str, text: str) -> Path:
    path = CACHE / name
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text() != text:
        path.write_text(text)
        path.chmod(0o755 if text.startswith('#!') else 0o644)
    return path


@dataclass
class Toolchain:
    name: str
    description: str
    variables: dict[str, object]  # for CMake
    libraries: Path  # the prefix of OpenSSL and the other compiled dependencies
    emulator: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)

    def cmake(self, *arguments: object) -> None:
        run(conda('cmake') / 'bin/cmake', *arguments, environment=self.environment)

    def configure(self, source: Path, build: Path, **variables: object) -> None:
        settings = {'CMAKE_BUILD_TYPE': 'Debug', 'CMAKE_CXX_FLAGS_DEBUG': '-O0 -g0 -DNDEBUG',
                    'CMAKE_CROSSCOMPILING_EMULATOR': ';'.join(self.emulator), **self.variables, **variables}
        self.cmake('-S', source, '-B', build, '-G', 'Ninja', '-Wno-unused-cli', '--log-level=WARNING',
                   *(f'-D{name}={value}' for name, value in settings.items()))

    def googletest(self) -> Path:
        """Built from Debian's sources, because each toolchain has its own C++ library."""
        prefix = CACHE / 'googletest' / self.name
        if not (prefix / 'lib/libgtest_main.a').exists():
            self.configure(Path('/usr/src/googletest'), prefix / 'build', CMAKE_INSTALL_PREFIX=prefix,
                           CMAKE_INSTALL_LIBDIR='lib', CMAKE_BUILD_TYPE='None', CMAKE_CXX_STANDARD=20,
                           CMAKE_INSTALL_MESSAGE='NEVER')
            self.cmake('--build', prefix / 'build', '-j', JOBS, '--target', 'install')
        return prefix


def dependencies(libraries: Path) -> dict[str, object]:
    headers, command = conda('headers'), conda('command')
    # The compiled fmt suits only libstdc++ on x86-64.
    fmt = write('fmt/fmt-config.cmake', f'''include_guard(DIRECTORY)
add_library(fmt::fmt INTERFACE IMPORTED)
target_include_directories(fmt::fmt INTERFACE "{command}/include")
target_compile_definitions(fmt::fmt INTERFACE FMT_HEADER_ONLY)
''')
    return {'CMAKE_PREFIX_PATH': f'{libraries};{command}', 'Boost_ROOT': headers, 'OPENSSL_ROOT_DIR': libraries,
            'fmt_DIR': fmt.parent, 'CMAKE_DISABLE_FIND_PACKAGE_Proton': 'ON',
            'CMAKE_DISABLE_FIND_PACKAGE_PkgConfig': 'ON'}


def described(compiler: str, platform: str) -> str:
    return (f'{compiler}, Boost {conda_version("headers", "libboost-headers")}, '
            f'OpenSSL {conda_version(platform, "openssl")}')


def native(name: str, description: str, compiler: str, flags: str = '') -> Toolchain:
    programs = conda('compilers') / 'bin'
    description = (f'{described(description, "linux-64")}, fmt {conda_version("command", "fmt")}, '
                   f'CMake {conda_version("cmake", "cmake")}')
    return Toolchain(name, description, {'CMAKE_CXX_COMPILER': programs / compiler, 'CMAKE_CXX_FLAGS': flags,
                                         'CMAKE_BUILD_RPATH': programs.parent / 'lib'}, conda('linux-64'))


def gcc() -> Toolchain:
    return native('gcc', f'g++ {conda_version("compilers", "gxx_linux-64")}', CONDA_GCC)


def gcc_of_version(major: int) -> Toolchain:
    name = f'gcc{major}'
    prefix = conda(name)
    description = f'g++ {conda_version(name, "gxx_linux-64")}, Boost {conda_version(name, "libboost-headers")}'
    variables = {'CMAKE_CXX_COMPILER': prefix / 'bin' / CONDA_GCC, 'CMAKE_BUILD_RPATH': prefix / 'lib',
                 'Boost_INCLUDE_DIR': prefix / 'include'}
    return Toolchain(name, description, variables, conda('linux-64'))


def clang() -> Toolchain:
    versions = f'clang {conda_version("compilers", "clangxx")}, libc++ {conda_version("compilers", "libcxx")}'
    return native('clang', versions, 'clang++', '-stdlib=libc++')


def cross(system: str, processor: str, compiler: object, **more: object) -> dict[str, object]:
    return {'CMAKE_SYSTEM_NAME': system, 'CMAKE_SYSTEM_PROCESSOR': processor, 'CMAKE_CXX_COMPILER': compiler, **more}


def mingw() -> Toolchain:
    compiler, libraries = 'x86_64-w64-mingw32-g++-posix', conda('win-64') / 'Library'
    # MinGW's ar and ld take minutes for unoptimised objects.
    llvm = max(Path('/usr/lib').glob('llvm-*/bin/ld.lld')).parent
    linker = write('lld/collect2', f'#!/bin/sh\nexec {llvm}/ld.lld "$@"\n')  # this g++ ignores -fuse-ld
    variables = cross('Windows', 'AMD64', compiler, CMAKE_C_COMPILER='x86_64-w64-mingw32-gcc-posix',
                      CMAKE_RC_COMPILER='x86_64-w64-mingw32-windres', CMAKE_AR=f'{llvm}/llvm-ar',
                      CMAKE_RANLIB=f'{llvm}/llvm-ranlib',
                      CMAKE_EXE_LINKER_FLAGS=f'-static -s -B{linker.parent} -fno-use-linker-plugin',
                      ZLIB_LIBRARY=libraries / 'lib/zlib.lib')
    environment = {'WINEPREFIX': str(CACHE / 'wine'), 'WINEPATH': str(libraries / 'bin'), 'WINEDEBUG': '-all',
                   'WINEDLLOVERRIDES': 'mscoree,mshtml,winedbg.exe='}  # each would wait for input
    version = output(compiler, '-dumpversion').partition('-')[0]
    return Toolchain('mingw', described(f'MinGW-w64 g++ {version}', 'win-64'), variables, libraries,
                     ['/usr/lib/wine/wine64'], environment)


def aarch64() -> Toolchain:
    compiler = 'aarch64-linux-gnu-g++'
    return Toolchain('aarch64', described(f'g++ {output(compiler, "-dumpversion")}', 'linux-aarch64'),
                     cross('Linux', 'aarch64', compiler), conda('linux-aarch64'),
                     ['qemu-aarch64', '-L', '/usr/aarch64-linux-gnu'])


def zig(system: str, target: str, platform: str) -> Toolchain:
    python = python_program('ziglang', 'python-zig').with_name('python')
    program = output(python, '-c', 'import ziglang; print(ziglang.__path__[0])') + '/zig'

    def wrapper(name: str, arguments: str) -> Path:
        return write(f'zig/{name}', f'#!/bin/sh\nexec "{program}" {arguments} "$@"\n')

    # The command is not linked, so the Linux headers of libpcap and zlib serve both targets.
    linux = conda('linux-64')
    variables = cross(system, target.partition('-')[0],
                      wrapper(f'{target}-c++', f'c++ -target {target} -fno-sanitize=undefined'),
                      CMAKE_AR=wrapper('ar', 'ar'), CMAKE_RANLIB=wrapper('ranlib', 'ranlib'),
                      CMAKE_INSTALL_NAME_TOOL='false', CMAKE_LINK_DEPENDS_USE_LINKER='OFF',
                      Pcap_INCLUDE_DIR=linux / 'include', Pcap_LIBRARY=linux / 'lib/libpcap.so',
                      ZLIB_INCLUDE_DIR=linux / 'include', ZLIB_LIBRARY=linux / 'lib/libz.so')
    return Toolchain(target, described(f'zig {output(program, "version")}', platform), variables, conda(platform),
                     environment={'ZIG_GLOBAL_CACHE_DIR': str(CACHE / 'zig/cache')})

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
CONDA = {
    'compilers': 'gxx_linux-64>=16 clangxx>=22',
    'header-only': '--no-deps libboost-headers cli11',
    'linux-64': 'openssl zlib libpcap libhiredis',
    'linux-aarch64': '--platform linux-aarch64 --no-deps openssl',
    'aarch64-system': '--platform linux-aarch64 --no-deps sysroot_linux-aarch64=2.28 kernel-headers_linux-aarch64 '
                      'libgcc=16 libgcc-devel_linux-aarch64=16 libstdcxx=16 libstdcxx-devel_linux-aarch64=16',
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


@dataclass
class Toolchain:
    name: str
    description: str
    variables: dict[str, object]  # for CMake
    libraries: Path  # the prefix of OpenSSL and the other compiled dependencies
    emulator: list[str] = field(default_factory=list)

    def configure(self, source: Path, build: Path, **variables: object) -> None:
        settings = {'CMAKE_BUILD_TYPE': 'Debug', 'CMAKE_CXX_FLAGS_DEBUG': '-O0 -g0 -DNDEBUG',
                    'CMAKE_CROSSCOMPILING_EMULATOR': ';'.join(self.emulator), **self.variables, **variables}
        run('cmake', '-S', source, '-B', build, '-G', 'Ninja', '-Wno-unused-cli', '--log-level=WARNING',
            *(f'-D{name}={value}' for name, value in settings.items()))

    def googletest(self) -> Path:
        """Built from Debian's sources, because each toolchain has its own C++ library."""
        prefix = CACHE / 'googletest' / self.name
        if not (prefix / 'lib/libgtest_main.a').exists():
            self.configure(Path('/usr/src/googletest'), prefix / 'build', CMAKE_INSTALL_PREFIX=prefix,
                           CMAKE_INSTALL_LIBDIR='lib', CMAKE_BUILD_TYPE='None', CMAKE_CXX_STANDARD=23,
                           CMAKE_INSTALL_MESSAGE='NEVER')
            run('cmake', '--build', prefix / 'build', '-j', JOBS, '--target', 'install')
        return prefix


def dependencies(libraries: Path) -> dict[str, object]:
    headers = conda('header-only')
    return {'CMAKE_PREFIX_PATH': f'{libraries};{headers}', 'Boost_ROOT': headers, 'OPENSSL_ROOT_DIR': libraries,
            'CMAKE_DISABLE_FIND_PACKAGE_Proton': 'ON', 'CMAKE_DISABLE_FIND_PACKAGE_PkgConfig': 'ON'}


def described(compiler: str, platform: str) -> str:
    return (f'{compiler}, Boost {conda_version("header-only", "libboost-headers")}, '
            f'OpenSSL {conda_version(platform, "openssl")}')


def native(name: str, description: str, compiler: str, flags: str = '') -> Toolchain:
    prefix = conda('compilers')
    variables = {'CMAKE_CXX_COMPILER': prefix / 'bin' / compiler, 'CMAKE_CXX_FLAGS': flags,
                 'CMAKE_BUILD_RPATH': prefix / 'lib'}
    return Toolchain(name, described(description, 'linux-64'), variables, conda('linux-64'))


def gcc() -> Toolchain:
    return native('gcc', f'g++ {conda_version("compilers", "gxx_linux-64")}', CONDA_GCC)


def clang() -> Toolchain:
    libgcc = Path(output(conda('compilers') / 'bin' / CONDA_GCC, '-print-libgcc-file-name'))
    versions = f'clang {conda_version("compilers", "clangxx")}, libstdc++ {conda_version("compilers", "gxx_linux-64")}'
    return native('clang-libstdc++', versions, 'clang++', f'--gcc-install-dir={libgcc.parent.resolve()}')


def aarch64() -> Toolchain:
    """Uses clang, because conda-forge has libstdc++ 16 for ARM64, but no g++ 16 that cross-compiles for it."""
    target, system = 'aarch64-conda-linux-gnu', conda('aarch64-system')
    sysroot, compiler = system / target / 'sysroot', shutil.which('clang++-22') or 'clang++'
    libgcc = next(system.glob(f'lib/gcc/{target}/*/libgcc.a'))
    variables: dict[str, object] = {
        'CMAKE_SYSTEM_NAME': 'Linux', 'CMAKE_SYSTEM_PROCESSOR': 'aarch64', 'CMAKE_CXX_COMPILER': compiler,
        'CMAKE_CXX_FLAGS': f'--target={target} --sysroot={sysroot} --gcc-install-dir={libgcc.parent}',
        'CMAKE_EXE_LINKER_FLAGS': f'-fuse-ld=lld -L{system}/lib -Wl,-rpath,{system}/lib'}
    versions = f'clang {output(compiler, "-dumpversion")}, libstdc++ {conda_version("aarch64-system", "libstdcxx")}'
    return Toolchain('aarch64-clang', described(versions, 'linux-aarch64'), variables, conda('linux-aarch64'),
                     ['qemu-aarch64', '-L', str(sysroot)])

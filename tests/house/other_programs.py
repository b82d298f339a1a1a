"""Installs Sluice outside the checkout, and uses it from programs with compiler options or a Boost of their own.

    other_programs.py CMAKE BUILD_FOLDER COMPILER SLUICE_COMMAND TEST

TEST is the name of a function in TESTS.
"""
import os
import re
import resource
import shutil
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / 'tests/compat'))
from processes import Server, node, run  # noqa: E402

SOURCES = Path('tests/house/other_programs')
OLD_BOOST = Path(os.environ.get('XDG_CACHE_HOME') or Path.home() / '.cache', 'sluice/boost-1.74')
LINKAGES = ('static', 'shared')
WARNINGS = ('-Wall', '-Wextra', '-Wpedantic', '-Wconversion', '-Werror')
CMAKE, BUILD, COMPILER, SLUICE, TEST = sys.argv[1:]


def skip(requirement):
    print(f'skipped: requires {requirement}')
    sys.exit(77)


def errors_of(*command):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    assert done.returncode != 0, f'succeeded: {command}'
    return done.stderr


class Installed:
    def __init__(self, build, url):
        self.prefix = Path('prefix' if build == BUILD else 'other_prefix').resolve()
        self.url = url
        for component in ('dev', 'runtime'):
            run(CMAKE, '--install', build, '--prefix', self.prefix, '--component', component)
        packages = next(self.prefix.rglob('sluice.pc')).parent
        flags = ('pkg-config', f'--with-path={packages}')
        self.cflags = run(*flags, '--cflags', 'sluice').split()
        self.libraries = {'static': run(*flags, '--libs', 'sluice-node', 'sluice-audit').split(),
                          'shared': [*run(*flags, '--libs', 'sluice').split(), f'-Wl,-rpath,{packages.parent}']}

    def compile(self, name, options):
        print(name, options, flush=True)
        run(COMPILER, '-std=c++23', *WARNINGS, *options.split(), *self.cflags, '-c', SOURCES / f'{name}.cpp',
            '-o', 'program.o', timeout=600)

    def link_command(self, linkage, options):
        return COMPILER, 'program.o', *self.libraries[linkage], *options.split(), '-o', linkage

    def build(self, name, options):
        self.compile(name, options)
        for linkage in LINKAGES:
            run(*self.link_command(linkage, options))

    def works(self, options):
        self.build('send_receive', options)
        for linkage in LINKAGES:
            for mode in ('blocking', 'direct'):
                done = subprocess.run([f'./{linkage}', self.url, mode], capture_output=True, text=True, timeout=60)
                assert (done.returncode, done.stdout, done.stderr) == (0, 'received hello\n', ''), done

    def is_logged(self, options, name, own_log=True):
        """The program may crash or hang after the line. Blocking calls into the shared library still work."""
        self.build('send_receive', options)
        for linkage in LINKAGES:
            for mode in ('blocking', 'direct', 'logged', 'node'):
                with Server(f'./{linkage}', self.url, mode) as program:
                    sink = {'logged': 'own log' if own_log else 'sluice', 'node': 'sluice node'}.get(mode, 'sluice')
                    program.wait_for(f'{sink}: error: .*{name}')
        assert run('./shared', self.url, 'blocking') == 'received hello\n'

    def stops_the_compiler(self, options, header, text):
        print(header, options, flush=True)
        errors = errors_of(COMPILER, '-std=c++23', *options.split(), *self.cflags, '-E', '-o', os.devnull,
                           self.prefix / 'include/sluice' / header)
        assert text in re.search('error: .*', errors)[0], errors

    def stops_the_linker(self, options, name, functions=()):
        objects = ('connection::connection', 'node::node', 'parse_url', 'encoded_size_bound', 'value::integer',
                   'operator==', *functions)
        for source, named in (('send_receive', ['container::container']), ('objects', objects)):
            self.compile(source, options)
            for linkage in LINKAGES:
                errors = errors_of(*self.link_command(linkage, options))
                for function in named:
                    assert f'{function}[abi:needs_Sluice_built_with{name}]' in errors, errors

    def runs(self, name, options):
        self.build(name, options)
        for linkage in LINKAGES:
            run(f'./{linkage}')

    def works_without_exceptions(self):
        self.build('no_exceptions', '-fno-exceptions')
        for linkage in LINKAGES:
            done = subprocess.run([f'./{linkage}', self.url], capture_output=True, text=True, timeout=60)
            assert (done.returncode, done.stdout) == (0, 'received hello\n') and '-fno-exceptions' in done.stderr, done


def compiler_options(sluice):
    sluice.is_logged('-fno-rtti', '-fno-rtti')
    sluice.is_logged('-DBOOST_ASIO_ENABLE_HANDLER_TRACKING', 'BOOST_ASIO_ENABLE_HANDLER_TRACKING')
    sluice.stops_the_linker('-D_GLIBCXX_DEBUG', '_GLIBCXX_DEBUG', ['message_writer::grow'])
    sluice.runs('views', '-D_GLIBCXX_DEBUG')
    sluice.runs('checker', '-D_GLIBCXX_DEBUG')
    sluice.works('-DBOOST_ASIO_NO_DEPRECATED -D_GLIBCXX_ASSERTIONS -fvisibility=hidden')
    sluice.runs('views', '-fno-exceptions -fno-rtti')
    sluice.works_without_exceptions()
    sluice.runs('no_coroutines', '-DBOOST_ASIO_DISABLE_CO_AWAIT')
    for header in ('lean.hpp', 'requester.hpp'):
        included = run(COMPILER, '-std=c++23', *sluice.cflags, '-M', '-xc++', ROOT / 'include/sluice/client' / header)
        assert 'sluice/client/sender.hpp' in included and not re.search(r'engine/connection|asio/ip/tcp', included), header


def rare_compiler_options(sluice):
    for macro in ('DISABLE_THREADS', 'DISABLE_EPOLL', 'DISABLE_EVENTFD', 'DISABLE_THREAD_KEYWORD_EXTENSION',
                  'ENABLE_BUFFER_DEBUGGING', 'DISABLE_SMALL_BLOCK_RECYCLING', 'RECYCLING_ALLOCATOR_CACHE_SIZE=8'):
        sluice.is_logged(f'-DBOOST_ASIO_{macro}', 'BOOST_ASIO_' + macro.partition('=')[0])
    sluice.stops_the_compiler('-DBOOST_ASIO_DISABLE_CO_AWAIT', 'azure/azure.hpp', 'BOOST_ASIO_DISABLE_CO_AWAIT')
    old_executors = 'BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT'
    sluice.is_logged(f'-D{old_executors} -DONLY_BLOCKING', old_executors, own_log=False)
    errors = errors_of(COMPILER, '-std=c++23', f'-D{old_executors}', *sluice.cflags, '-fsyntax-only',
                       SOURCES / 'send_receive.cpp')
    assert old_executors in re.search(' error: .*', errors)[0], errors
    sluice.stops_the_linker('-D_GLIBCXX_USE_CXX11_ABI=0', '_GLIBCXX_USE_CXX11_ABI_0', ['checker::checker'])
    sluice.runs('views', '-D_GLIBCXX_USE_CXX11_ABI=0')
    sluice.works('-O2 -DBOOST_ASIO_NO_TS_EXECUTORS -DBOOST_ASIO_DISABLE_KQUEUE')
    if not Path('/usr/include/liburing.h').exists():
        skip('liburing-dev')
    sluice.is_logged('-DBOOST_ASIO_HAS_IO_URING -luring', 'BOOST_ASIO_HAS_IO_URING')


def library_without_rtti(sluice):
    run(CMAKE, '-S', ROOT, '-B', 'build', '-G', 'Ninja', f'-DCMAKE_CXX_COMPILER={COMPILER}', '-DCMAKE_BUILD_TYPE=',
        '-DCMAKE_CXX_FLAGS=-fno-rtti', '-DSLUICE_SHARED=ON', '-DSLUICE_WERROR=ON')
    run(CMAKE, '--build', 'build', '-j', '2', timeout=3000)
    without = Installed('build', sluice.url)
    without.works('-fno-rtti')
    without.is_logged('', '-fno-rtti')


def plugin(sluice):
    example = Path(shutil.copytree(ROOT / 'examples/plugin', 'examples/plugin'))
    configure = (CMAKE, '-G', 'Ninja', f'-DCMAKE_CXX_COMPILER={COMPILER}', f'-DCMAKE_PREFIX_PATH={sluice.prefix}')
    run(*configure, '-S', example, '-B', 'plugin', f'-DCMAKE_CXX_FLAGS={" ".join(WARNINGS)}')
    run(CMAKE, '--build', 'plugin', timeout=600)
    library = Path('plugin/libmetrics.so').resolve()
    exported = run('nm', '--dynamic', '--defined-only', '--format=just-symbols', library).split()
    assert exported == ['metrics_close', 'metrics_open', 'metrics_pending', 'metrics_put'], exported

    shutil.copytree(example, 'shared')
    lists = Path('shared/CMakeLists.txt')
    lists.write_text(lists.read_text().replace('SLUICE_USE_SHARED OFF', 'SLUICE_USE_SHARED ON'))
    assert "needs Sluice's static libraries" in errors_of(*configure, '-S', 'shared', '-B', 'shared/build')

    with_cxx_interface(configure, example)
    from_c(example, library)
    beside_old_boost(library, sluice.url)


def with_cxx_interface(configure, example):
    """A pattern for a namespace exports all that a program needs to derive from its classes."""
    folder = Path(shutil.copytree(example, 'classes'))
    shutil.copy(SOURCES / 'classes.cpp', folder / 'metrics.cpp')
    lists = folder / 'CMakeLists.txt'
    lists.write_text(lists.read_text().replace('metrics_*', 'metrics::*'))
    run(*configure, '-S', folder, '-B', folder / 'build')
    run(CMAKE, '--build', folder / 'build', timeout=600)
    library = (folder / 'build/libmetrics.so').resolve()
    exported = run('nm', '--dynamic', '--defined-only', '--demangle', '--format=just-symbols', library).splitlines()
    assert all('metrics::' in name for name in exported), exported
    run(COMPILER, '-DAS_PROGRAM', SOURCES / 'classes.cpp', library, f'-Wl,-rpath,{library.parent}', '-o', 'derived')
    run('./derived')


def from_c(example, library):
    """The broker starts after the values were put, and gets the newest three."""
    run(COMPILER, '-x', 'c', '-std=gnu11', '-Wall', '-Werror', f'-I{example}', SOURCES / 'host.c', '-ldl',
        '-Wl,--as-needed', '-o', 'host')
    with socket.socket() as reserved:  # It refuses connections, and the node can bind beside it.
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(('127.0.0.1', 0))
        address = f'127.0.0.1:{reserved.getsockname()[1]}'
        with Server('./host', library, f'amqp://{address}') as host:
            host.wait_for('pending 3\n')
            host.wait_for('cannot connect')
            with Server(SLUICE, 'node', '--listen', address):
                host.wait_for('unloaded 0\n')
                assert host.process.wait(60) == 0
                assert run(SLUICE, 'recv', f'{address}/metrics', '--drain', '--format', 'raw') == '998;999;1000;'
    # With the five bytes of its section, the last value is too large. The host ends all the same.
    with node(SLUICE, '--message-size-max', '9') as server:
        url = f'amqp://127.0.0.1:{server.port()}'
        assert 'unloaded 0' in run('./host', library, url)
        assert run(SLUICE, 'recv', f'{url}/metrics', '--drain', '--format', 'raw').endswith('998;999;')


def beside_old_boost(library, url):
    """The program's Asio is in its own object file or in a shared library, before or after the plugin."""
    if not (OLD_BOOST / 'boost/version.hpp').exists():
        skip(f'the headers of Boost 1.74 in {OLD_BOOST}, which ./dev setup unpacks')
    for name in ('old_boost', 'old_boost_host'):
        run(COMPILER, '-std=c++17', '-fPIC', '-isystem', OLD_BOOST, '-c', SOURCES / f'{name}.cpp', timeout=600)
    run(COMPILER, '-shared', 'old_boost.o', '-o', 'libold_boost.so')
    for own in ('old_boost.o', Path('libold_boost.so').resolve()):
        for order in ((own, library), (library, own)):
            run(COMPILER, 'old_boost_host.o', *order, '-pthread', f'-Wl,-rpath,{library.parent}', '-o', 'host')
            assert run('./host', url) == '107400\n', order
            assert run(SLUICE, 'recv', f'{url}/metrics', '--drain', '--format', 'raw') == 'hello', order


TESTS = (compiler_options, rare_compiler_options, library_without_rtti, plugin)

if __name__ == '__main__':
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with tempfile.TemporaryDirectory(prefix='sluice-programs.') as scratch, node(SLUICE) as server:
        os.chdir(scratch)
        # With copies of the sources, ccache sees the same relative paths in each run.
        os.environ['CCACHE_BASEDIR'] = os.getcwd()
        shutil.copytree(ROOT / SOURCES, SOURCES)
        {test.__name__: test for test in TESTS}[TEST](Installed(BUILD, f'amqp://127.0.0.1:{server.port()}'))

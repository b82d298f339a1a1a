"""Builds the frozen examples against the installed libraries, with the flags from pkg-config, and runs them.

    examples.py BUILD_FOLDER build CMAKE COMPILER [OBJECT...]    each OBJECT is one of today's examples
    examples.py BUILD_FOLDER run
    examples.py BUILD_FOLDER broker PORT                         those that need the broker of interop/with-broker

SLUICE_FROZEN_PROGRAMS is a regular expression that selects programs by name.
"""
import concurrent.futures
import os
import re
import shlex
import shutil
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / 'interop/support'))
import frozen
from frame_relay import relay
from processes import Server, node, run

HERE = Path(__file__).resolve().parent
# By program name: hello, 272a66e.hello and so on.
SOURCES = {name: source for name, source in frozen.programs().items()
           if re.search(os.environ.get('SLUICE_FROZEN_PROGRAMS', ''), name)}
LINKAGES = ('static', 'shared')
# Arguments and expected output. Examples that are not listed start their own node and check their own results.
RUNS = {
    'at_least_once': ('amqp://127.0.0.1:{port}', 'processed .*order-19'),
    'channel_produce_consume': ('', 'send 5 waits: the channel is full.*sent 8'),
    'channel_select': ('', 'order 1 is done.*order 2 is done.*order 3 is done.*closed'),
    'channel_work_queue': ('', 'all done, 0 left'),
    'connecting': ('amqp://127.0.0.1:{port}', 'hello, world'),
    'from_proton': ('127.0.0.1:{port}', 'hello'),
    'hello': ('amqp://127.0.0.1:{port} q', 'hello'),
    'poll_loop': ('127.0.0.1 {port} q 200', '200'),
    'recovery': ('', 'worker 7 is back'),
    'send_receive_awaitable': ('amqp://127.0.0.1:{port} q 100', '100'),
    'streaming': ('amqp://127.0.0.1:{port} q 4', '.'),
    'ten_lines': ('amqp://127.0.0.1:{port}', 'hello, world'),
}
# Their arguments are the broker's URL, and its URL over a slow line.
BROKER_PROMISES = {
    'commit_after_close': ('artemis',),
    'large_backlog': ('broker-j', 'rabbitmq4'),
    'subscriber_returns': ('broker-j',),
    'unnamed_subscription': ('artemis', 'activemq'),
}
NEED_BROKER = ('activemq_classic', 'artemis', 'azure', 'broker_features', 'broker_j', 'rabbitmq', 'transacted_service',
               *BROKER_PROMISES)
# Without arguments, these run on the node too.
BROKER_PROMISES |= dict.fromkeys(('jobs_in_transactions', 'order_beside_send', 'send_beside_open'), ('artemis',))


def pkg_config(*arguments):
    return shlex.split(run('pkg-config', *arguments))


def for_each(action, items):
    """Runs two at a time and reports every failure."""
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        tasks = [pool.submit(action, item) for item in items]
    if failures := [str(task.exception()) for task in tasks if task.exception()]:
        sys.exit('\n'.join(failures))


def with_free_port(source):
    """Two examples name localhost:5672, which a test must not use. They get the URL from the environment."""
    return re.sub(r'connect\("amqp://(guest:guest@)?localhost"\)', 'connect(std::getenv("NODE_URL"))',
                  source.read_bytes().decode())


def build(folder, cmake, compiler, *objects):
    shutil.rmtree(folder, ignore_errors=True)
    run(cmake, '--install', folder.parent, '--prefix', folder / 'prefix')
    packages = next(folder.rglob('sluice.pc')).parent
    os.environ['PKG_CONFIG_PATH'] = f'{packages}:{os.environ.get("PKG_CONFIG_PATH", "")}'
    libraries = {'static': pkg_config('--libs', *sorted(path.stem for path in packages.glob('sluice-*.pc'))),
                 'shared': [*pkg_config('--libs', 'sluice'), f'-Wl,-rpath,{packages.parent}']}
    linker = ['-fuse-ld=gold'] if shutil.which('ld.gold') else []

    def packages_of(name, option):
        package = {'logging_spdlog': 'spdlog', 'connecting': 'openssl', 'libuv_loop': 'libuv',
                   'service_test': 'gtest_main'}.get(name.rpartition('.')[2])
        return pkg_config(option, package) if package else []

    def link(file, name):
        more = packages_of(name, '--libs')
        for linkage in LINKAGES:
            run(compiler, *linker, '-s', file, *libraries[linkage], *more, '-o', folder / f'{name}.{linkage}')

    compile_command = [compiler, '-std=c++20', '-Wall', '-Wextra', '-Wpedantic', '-Wconversion', '-Werror',
                       '-fpch-preprocess', *pkg_config('--cflags', 'sluice')]  # ccache needs that option

    def precompile(layer):
        """g++ uses HEADER.gch only where HEADER is the first include, so it cannot hide a missing include."""
        header, wrapper = f'sluice/{layer}/{layer}.hpp', folder / f'{layer}.hpp'
        wrapper.write_text(f'#include <{header}>\n')
        run(*compile_command, '-c', wrapper, '-o', folder / f'{layer}.gch', timeout=300)
        (folder / f'{layer}.gch').rename(folder / f'prefix/include/{header}.gch')

    current = {Path(file).name.partition('.')[0]: file for file in objects}

    def build_frozen(name):
        source = SOURCES[name]
        is_later_example = isinstance(source, frozen.Released) and source.commit != frozen.FIRST_RELEASE
        if is_later_example and source.stem in current and source.is_unchanged():
            link(current.pop(source.stem), name)  # unchanged since it was frozen, so it is compiled already
            return
        copy = folder / f'{name}.cpp'
        copy.write_text(with_free_port(source))
        run(*compile_command, *packages_of(name, '--cflags'), '-c', copy, '-o', copy.with_suffix('.o'), timeout=300)
        link(copy.with_suffix('.o'), name)

    if not SOURCES:
        sys.exit('no frozen program matches SLUICE_FROZEN_PROGRAMS')
    for_each(precompile, ('client', 'channel'))
    for_each(build_frozen, SOURCES)
    for_each(lambda name: link(current[name], f'current.{name}'), current)
    for precompiled in folder.rglob('*.gch'):
        precompiled.unlink()
    for linkage in LINKAGES:
        assert ('[libsluice.so' in run('readelf', '-d', folder / f'{min(SOURCES)}.{linkage}')) == (linkage == 'shared')


def run_service(program, sluice, url):
    with Server(program, url) as service:
        run(sluice, 'send', f'{url}/in', '--body', 'job')
        assert run(sluice, 'recv', f'{url}/out', '--count', '1') == 'job\n'
        service.stop()


def run_graceful_stop(program, sluice, url):
    with Server(program, 'produce', url) as producer:
        assert run(sluice, 'recv', f'{url}/orders', '--count', '1') == 'tea\n'
        with Server(program, 'consume', url) as consumer:
            consumer.wait_for('for north')
            producer.stop()
            consumer.stop()


def run_example(program, example, sluice):
    if example == 'prometheus':
        run(sys.executable, HERE.parent / 'house/prometheus.py', program)
        return
    arguments, expected = RUNS.get(example, ('', ''))
    with node(sluice) as server:
        os.environ['NODE_URL'] = f'amqp://guest:guest@127.0.0.1:{server.port()}'
        if example in ('service', 'coroutine_service', 'coroutine_consumer'):
            run_service(program, sluice, os.environ['NODE_URL'])
        elif example == 'graceful_stop':
            run_graceful_stop(program, sluice, os.environ['NODE_URL'])
        else:
            output = run(program, *arguments.format(port=server.port()).split())
            assert re.search(expected, output, re.S), f'{program.name} printed: {output}'


def run_all(folder):
    for linkage in LINKAGES:
        for name, source in SOURCES.items():
            if source.stem not in NEED_BROKER:
                run_example(folder / f'{name}.{linkage}', source.stem, folder / 'prefix/bin/sluice')


def run_with_broker(folder, port):
    broker, url = os.environ['BROKER_NAME'], f'amqp://guest:guest@127.0.0.1:{port}'
    for name, source in SOURCES.items():
        example = source.stem
        for linkage in LINKAGES:
            program = folder / f'{name}.{linkage}'
            if broker in BROKER_PROMISES.get(example, ()):
                with relay(int(port), slow=True) as slow_url:
                    run(program, url, slow_url.replace('//', '//guest:guest@'), timeout=240)
            elif broker == 'artemis' and example == 'broker_features':
                # The oldest example expects an anycast address.
                run(program, url, f'news.{program.name}', f'test.{program.name}')
            elif broker == example == 'artemis':
                assert run(program, url) == 'one tea\ntea is ready\n'


if __name__ == '__main__':
    frozen.require_history()
    step = {'build': build, 'run': run_all, 'broker': run_with_broker}[sys.argv[2]]
    step(Path(sys.argv[1]).resolve() / 'compat', *sys.argv[3:])

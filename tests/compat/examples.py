"""Links the examples with the installed libraries, with the flags from pkg-config, and runs them.

    examples.py BUILD_FOLDER build CMAKE COMPILER OBJECT...    each OBJECT is a compiled example
    examples.py BUILD_FOLDER run
    examples.py BUILD_FOLDER artemis PORT                      those that need that broker
"""
import concurrent.futures
import os
import re
import shlex
import shutil
import sys
from pathlib import Path

from processes import Server, node, run

HERE = Path(__file__).resolve().parent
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
# These need a particular broker, or one at the default port.
NOT_ON_A_NODE = ('activemq_classic', 'artemis', 'azure', 'broker_features', 'broker_j', 'guide_frame', 'rabbitmq',
                 'transacted_service')


def pkg_config(*arguments):
    return shlex.split(run('pkg-config', *arguments))


def for_each(action, items):
    """Runs two at a time and reports every failure."""
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        tasks = [pool.submit(action, item) for item in items]
    if failures := [str(task.exception()) for task in tasks if task.exception()]:
        sys.exit('\n'.join(failures))


def build(folder, cmake, compiler, *objects):
    shutil.rmtree(folder, ignore_errors=True)
    run(cmake, '--install', folder.parent, '--prefix', folder / 'prefix')
    packages = next(folder.rglob('sluice.pc')).parent
    os.environ['PKG_CONFIG_PATH'] = f'{packages}:{os.environ.get("PKG_CONFIG_PATH", "")}'
    libraries = {'static': pkg_config('--libs', *sorted(path.stem for path in packages.glob('sluice-*.pc'))),
                 'shared': [*pkg_config('--libs', 'sluice'), f'-Wl,-rpath,{packages.parent}']}
    linker = ['-fuse-ld=gold'] if shutil.which('ld.gold') else []

    def link(file):
        name = Path(file).name.partition('.')[0]
        package = {'logging_spdlog': 'spdlog', 'connecting': 'openssl', 'libuv_loop': 'libuv',
                   'service_test': 'gtest_main'}.get(name)
        more = pkg_config('--libs', package) if package else []
        for linkage in LINKAGES:
            program = folder / f'{name}.{linkage}'
            run(compiler, *linker, '-s', file, *libraries[linkage], *more, '-o', program)
            if name == 'hello':
                assert ('[libsluice.so' in run('readelf', '-d', program)) == (linkage == 'shared')

    for_each(link, objects)


def run_service(program, sluice, url, job='job', result='job'):
    with Server(program, url) as service:
        run(sluice, 'send', f'{url}/in', '--body', job)
        assert run(sluice, 'recv', f'{url}/out', '--count', '1') == result + '\n'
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
        url = f'amqp://guest:guest@127.0.0.1:{server.port()}'
        if example == 'service':
            run_service(program, sluice, url, '{"id":1,"count":2}', '{"order":1,"cents":500}')
        elif example in ('coroutine_service', 'coroutine_consumer'):
            run_service(program, sluice, url)
        elif example == 'graceful_stop':
            run_graceful_stop(program, sluice, url)
        else:
            output = run(program, *arguments.format(port=server.port()).split())
            assert re.search(expected, output, re.S), f'{program.name} printed: {output}'


def run_all(folder):
    for linkage in LINKAGES:
        programs = sorted(folder.glob(f'*.{linkage}'))
        assert programs, f'no example in {folder}'
        for program in programs:
            if program.stem not in NOT_ON_A_NODE:
                run_example(program, program.stem, folder / 'prefix/bin/sluice')


def run_on_artemis(folder, port):
    url = f'amqp://guest:guest@127.0.0.1:{port}'
    for linkage in LINKAGES:
        run(folder / f'broker_features.{linkage}', url, f'news.{linkage}', f'test.{linkage}')
        assert run(folder / f'artemis.{linkage}', url) == 'one tea\ntea is ready\n'


if __name__ == '__main__':
    step = {'build': build, 'run': run_all, 'artemis': run_on_artemis}[sys.argv[2]]
    step(Path(sys.argv[1]).resolve() / 'compat', *sys.argv[3:])

"""No example hangs or reports success when its broker fails: failures_test.py SLUICE FOLDER [PORT_OF_RABBITMQ_4]

With a port, only the example for RabbitMQ runs.
"""
import contextlib
import pathlib
import resource
import signal
import subprocess
import sys
import unittest

from broker_faults import Kill, absent, amqp, refuse_links, reject_messages
from node_process import running_node
from peer import KEY, KEY_NAME, Service

PATIENCE = 50
ARGUMENTS = {
    **dict.fromkeys(('activemq_classic', 'artemis', 'at_least_once', 'broker_j', 'channel_graceful_drain',
                     'channel_load_shedding', 'channel_pipeline', 'channel_select', 'channel_work_queue', 'connecting',
                     'coroutine_consumer', 'coroutine_service', 'hello', 'prometheus', 'rabbitmq',
                     'send_receive_awaitable', 'service', 'ten_lines', 'transacted_consumer'), 'amqp://guest:guest@{}'),
    'azure': f'Endpoint=sb://{{}};SharedAccessKeyName={KEY_NAME};SharedAccessKey={KEY};UseDevelopmentEmulator=true',
    'broker_features': 'amqp://{} news q',
    'channel_produce_consume': 'produce amqp://{}',
    'from_proton': '{}',
    'streaming': 'amqp://{} q 1',
}
# These take no broker's address, except graceful_stop, poll_loop and transacted_service, which have their own tests.
EXEMPT = {'flow_order', 'graceful_stop', 'guide_frame', 'guides', 'libuv_loop', 'logging_spdlog', 'poll_loop', 'recovery',
          'scram_login', 'structs', 'transacted_service'}
# examples/README.md says that they wait for a lost broker.
RECONNECTING = {'at_least_once', 'azure', 'coroutine_consumer', 'coroutine_service', 'rabbitmq', 'service'}
NAMES = [name for name in ARGUMENTS if (name == 'rabbitmq') == (len(sys.argv) > 3)]


@contextlib.contextmanager
def broker_for(name):
    if name == 'rabbitmq':
        yield int(sys.argv[3])
    elif name == 'azure':
        yield Service().listener.getsockname()[1]
    else:
        with running_node(amqp.SLUICE) as (port, _):
            if name.endswith('service') or name == 'coroutine_consumer':
                subprocess.run([amqp.SLUICE, 'send', f'amqp://127.0.0.1:{port}/in', '--body', '{"id":1,"count":1}'],
                               check=True, capture_output=True)
            yield port


@contextlib.contextmanager
def started(name, url):
    arguments = ARGUMENTS[name].format(url.removeprefix('amqp://')).split()
    with subprocess.Popen([f'{sys.argv[2]}/{name}', *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          text=True) as program:
        try:
            yield program
        finally:
            program.kill()


@contextlib.contextmanager
def behind(name, fault):
    with broker_for(name) as port, amqp.relay(port, downstream=fault) as url, started(name, url) as program:
        yield program


class Failures(unittest.TestCase):
    def assert_fails(self, program, cause):
        errors = program.communicate(timeout=PATIENCE)[1]
        uncaught = pathlib.Path(program.args[0]).name.startswith(('ten_lines', 'channel_'))
        self.assertEqual(program.returncode, -signal.SIGABRT if uncaught else 1, errors)
        # If two threads throw, the second one aborts before the first has printed its cause.
        self.assertRegex(errors, cause + '|terminate called recursively')

    def test_every_example_is_listed(self):
        sources = (pathlib.Path(__file__).resolve().parents[2] / 'examples').glob('*.cpp')
        self.assertEqual({source.stem for source in sources}, set(ARGUMENTS) | EXEMPT)

    def test_an_absent_broker(self):
        for name in NAMES:
            with self.subTest(name), absent() as url, started(name, url) as program:
                self.assert_fails(program, 'refused')

    def test_a_refused_address(self):
        for name in NAMES:
            with self.subTest(name), behind(name, refuse_links) as program:
                self.assert_fails(program, 'not for you|refused')

    def test_a_rejected_message(self):
        # A consumer retries a rejected result, and RabbitMQ's example would change the shared broker's queues.
        for name in sorted(set(NAMES) - {'coroutine_consumer', 'service', 'rabbitmq'}):
            if not name.startswith('channel'):
                with self.subTest(name), behind(name, reject_messages) as program:
                    self.assert_fails(program, 'reject')

    def test_a_broker_that_dies_halfway(self):
        for name in NAMES:
            kills = [Kill(amqp.ATTACH), Kill(amqp.TRANSFER)]
            if name in ('channel_graceful_drain', 'channel_pipeline', 'send_receive_awaitable', 'streaming',
                        'transacted_consumer', 'channel_select', 'channel_load_shedding'):
                kills.append(Kill(amqp.TRANSFER, 10))
            for kill in kills:
                with self.subTest(name, kind=kill.kind, nth=kill.left), behind(name, kill) as program:
                    if name in RECONNECTING:
                        self.assertTrue(kill.retried.wait(PATIENCE))
                        self.assertIsNone(program.poll())
                    else:
                        self.assert_fails(program, '.')  # The text depends on the call that notices it.


if __name__ == '__main__':
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    unittest.main(argv=sys.argv[:1])

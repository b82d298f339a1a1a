"""The guides' programs and queue on Broker-J: broker_j_guides_test.py SLUICE GRACEFUL_STOP STREAMING TRANSACTED_SERVICE [TEST...]

It runs under with-broker, and kills that broker. SLUICE_OUTAGE_SECONDS lengthens the outage of the database.
"""
import base64
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parents[2]
SLUICE, GRACEFUL_STOP, STREAMING, TRANSACTED_SERVICE = sys.argv[1:5]
URL = f'amqp://guest:guest@127.0.0.1:{os.environ["BROKER_PORT"]}'
PATIENCE = 90
STOP_PATIENCE = 20  # below the timeout of any call, so only the program's own deadline can meet it


def output_of(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=PATIENCE).stdout


def broker(*arguments: str) -> str:
    return output_of(str(ROOT / 'interop/brokers/broker-j/broker-j'), *arguments, '--dir', os.environ['BROKER_DIR'])


def manage_queue(method: str, name: str, body: str = '') -> None:
    headers = {'Content-Type': 'application/json', 'Authorization': f'Basic {base64.b64encode(b"guest:guest").decode()}'}
    url = f'http://127.0.0.1:{os.environ["BROKER_HTTP_PORT"]}/api/latest/queue/default/default/{name}'
    request = urllib.request.Request(url, body.encode(), headers, method=method)
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE).close()


def numbers_in(text: str) -> set[int]:
    return {int(number) for number in re.findall(r'order-(\d+)\D', text)}


class SafeQueue(unittest.TestCase):
    def setUp(self) -> None:
        guide = (ROOT / 'docs/guides/broker-j.md').read_text('utf-8')
        for name, body in re.findall(r"^create (\S+) '(.*)'$", guide, re.M):
            manage_queue('PUT', name, body)
            self.addCleanup(manage_queue, 'DELETE', name)
        self.output = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / 'handled'

    def launch(self, *command: str) -> subprocess.Popen[str]:
        with self.output.open('a') as output:
            program = subprocess.Popen(command, stdout=output, stderr=subprocess.PIPE, text=True)
        self.enterContext(program)
        self.addCleanup(program.kill)
        return program

    def stop(self, program: subprocess.Popen[str], status: int) -> str:
        program.terminate()
        errors = program.communicate(timeout=STOP_PATIENCE)[1]
        self.assertEqual(program.returncode, status, errors)
        return errors

    def wait_until(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.2)


class Guides(SafeQueue):
    def start(self, role: str) -> subprocess.Popen[str]:
        return self.launch(GRACEFUL_STOP, role, URL)

    def start_both(self) -> tuple[subprocess.Popen[str], subprocess.Popen[str]]:
        programs = self.start('produce'), self.start('consume')
        self.wait_until(lambda: len(self.handled()) > 100)
        return programs

    def handled(self) -> set[int]:
        return numbers_in(self.output.read_text())

    def arrived(self) -> set[int]:
        return self.handled() | numbers_in(output_of(SLUICE, 'recv', f'{URL}/orders', '--drain', '--format', 'json'))

    def test_a_killed_broker_loses_no_order(self) -> None:
        producer, consumer = self.start_both()
        broker('kill')
        broker('restart', '--port', os.environ['BROKER_PORT'])
        # An order behind this message shows that both have reconnected.
        output_of(SLUICE, 'send', f'{URL}/orders', '--body', 'tea', '--property', 'region=restarted')
        self.wait_until(lambda: len(numbers_in(self.output.read_text().partition('restarted')[2])) > 100)
        self.stop(consumer, 0)
        self.stop(producer, 0)
        arrived = self.arrived()
        self.assertEqual(arrived, set(range(len(arrived))))
        self.assertEqual(len(arrived) % 100, 0)

    def test_both_stop_during_an_outage_and_confirmed_orders_are_kept(self) -> None:
        producer, consumer = self.start_both()
        broker('kill')
        try:
            [unconfirmed] = numbers_in(self.stop(producer, 1))
            self.stop(consumer, 0)
        finally:
            broker('restart', '--port', os.environ['BROKER_PORT'])
        self.assertGreaterEqual(self.arrived(), set(range(unconfirmed)))

    def test_both_stop_while_the_broker_is_silent(self) -> None:
        pid = int(re.findall(r'pid=(\d+)', broker('status'))[0])
        producer, consumer = self.start_both()
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        self.stop(consumer, 1)
        self.assertIn('unconfirmed from', self.stop(producer, 1))

    def test_a_rejected_order_becomes_a_dead_letter(self) -> None:
        consumer = self.start('consume')
        output_of(SLUICE, 'send', f'{URL}/orders', '--body', 'no region')
        self.assertEqual(output_of(SLUICE, 'recv', f'{URL}/orders.dead', '--count', '1'), 'no region\n')
        self.stop(consumer, 0)

    def test_a_streamed_message_is_durable_and_has_its_property(self) -> None:
        output_of(SLUICE, 'send', f'{URL}/orders', '--body', 'The example reads this one, and leaves its own.')
        output_of(STREAMING, URL, 'orders', '1')
        message = json.loads(output_of(SLUICE, 'recv', f'{URL}/orders', '--count', '1', '--format', 'json'))
        self.assertTrue(message['header']['durable'])
        self.assertEqual(message['application_properties'], {'name': 'scan'})


class TransactedService(SafeQueue):
    def setUp(self) -> None:
        super().setUp()
        manage_queue('PUT', 'invoices', '{"durable": true}')
        self.addCleanup(manage_queue, 'DELETE', 'invoices')
        self.prices = self.output.with_name('prices')
        self.items = [f'item-{n}' for n in range(150)]  # more than the prefetch
        orders = '\n'.join([*self.items[:3], 'unknown', *self.items[3:]])
        subprocess.run([SLUICE, 'send', f'{URL}/orders', '--durable', '-'], input=orders, text=True, check=True, timeout=PATIENCE)

    def start(self) -> subprocess.Popen[str]:
        return self.launch(TRANSACTED_SERVICE, URL, str(self.prices))

    def start_without_database(self) -> subprocess.Popen[str]:
        service = self.start()
        self.assertTrue(any('cannot read' in line for line in service.stderr or ()))
        return service

    def restore_database(self) -> None:
        draft = self.prices.with_name('draft')
        draft.write_text(''.join(f'{item} 3\n' for item in self.items))
        draft.rename(self.prices)

    def wait_for_an_invoice(self) -> None:
        output_of(SLUICE, 'recv', f'{URL}/invoices', '--browse', '--count', '1')

    def expect_all_billed(self, service: subprocess.Popen[str]) -> None:
        invoices = output_of(SLUICE, 'recv', f'{URL}/invoices', '--count', str(len(self.items)))
        self.assertEqual(invoices.splitlines(), [f'{item} costs 3' for item in self.items])
        self.assertEqual(output_of(SLUICE, 'recv', f'{URL}/orders.dead', '--count', '1'), 'unknown\n')
        self.stop(service, 0)
        for queue in ('orders', 'orders.dead', 'invoices'):
            self.assertEqual(output_of(SLUICE, 'recv', f'{URL}/{queue}', '--drain'), '', queue)

    def test_good_orders_are_billed_once_and_in_order_across_both_outages(self) -> None:
        service = self.start_without_database()
        time.sleep(float(os.environ.get('SLUICE_OUTAGE_SECONDS', '2')))
        self.restore_database()
        self.wait_for_an_invoice()
        broker('kill')
        broker('restart', '--port', os.environ['BROKER_PORT'])
        self.expect_all_billed(service)

    def test_it_stops_during_each_outage_and_a_successor_continues(self) -> None:
        self.stop(self.start_without_database(), 0)
        service = self.start_without_database()
        self.restore_database()
        self.wait_for_an_invoice()
        broker('kill')
        try:
            self.stop(service, 0)
        finally:
            broker('restart', '--port', os.environ['BROKER_PORT'])
        self.expect_all_billed(self.start())

    def test_it_stops_while_the_broker_is_silent(self) -> None:
        pid = int(re.findall(r'pid=(\d+)', broker('status'))[0])
        self.restore_database()
        service = self.start()
        self.wait_for_an_invoice()
        os.kill(pid, signal.SIGSTOP)
        self.addCleanup(os.kill, pid, signal.SIGCONT)
        self.stop(service, 1)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1] + sys.argv[5:])

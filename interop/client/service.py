#!/usr/bin/env python3
"""Runs the service example: results, a poison order and SIGTERM. usage: service.py SERVICE SLUICE PORT"""
import os
import signal
import subprocess
import sys

service, sluice, port = sys.argv[1:]
url = f'amqp://guest:guest@127.0.0.1:{port}'
rabbitmq = os.environ['BROKER_NAME'] == 'rabbitmq4'
orders, results = (f'{"/queues/" if rabbitmq else ""}test.service.{name}.{os.getpid()}' for name in ('in', 'out'))


def command(*arguments, text=''):
    return subprocess.run([sluice, *arguments], input=text, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout


def on(queue):
    return url, '--address', queue, '--capability', 'queue'


if rabbitmq:
    for queue in orders, results:
        command('rabbitmq', 'declare', url, '--address', queue)
jobs = [f'job {number}' for number in range(50)]
command('send', *on(orders), '-', text='\n'.join(['poison', *jobs]) + '\n')
with subprocess.Popen([service, url, orders, results], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as running:
    try:
        assert sorted(command('recv', *on(results), '--count', '50').splitlines()) == sorted(jobs)
        assert any('the message is rejected' in line for line in running.stderr)
    finally:
        running.send_signal(signal.SIGTERM)
    assert running.stdout.read() == 'processed 50 orders\n'
assert running.returncode == 0
assert command('recv', *on(orders), '--drain') == ''

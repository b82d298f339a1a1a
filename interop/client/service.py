#!/usr/bin/env python3
"""Runs the service example: results, a poison order, a full target and SIGTERM. usage: service.py SERVICE SLUICE PORT"""
import os
import signal
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
from node_process import running_node

service, sluice, port = sys.argv[1:]
url = f'amqp://guest:guest@127.0.0.1:{port}'
rabbitmq = os.environ['BROKER_NAME'] == 'rabbitmq4'
orders, results = (f'{"/queues/" if rabbitmq else ""}test.service.{name}.{os.getpid()}' for name in ('in', 'out'))


def command(*arguments, text=''):
    return subprocess.run([sluice, *arguments], input=text, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout


def order(number):
    return f'{{"id":{number},"count":2}}'


def invoice(number):
    return f'{{"order":{number},"cents":500}}'


def on(queue):
    return url, '--address', queue, '--capability', 'queue'


if rabbitmq:
    for queue in orders, results:
        command('rabbitmq', 'declare', url, '--address', queue)
jobs = [order(number) for number in range(50)]
command('send', *on(orders), '-', text='\n'.join(['poison', *jobs]) + '\n')
with subprocess.Popen([service, url, orders, results], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as running:
    try:
        assert sorted(command('recv', *on(results), '--count', '50').splitlines()) == sorted(map(invoice, range(50)))
        assert any('the message is rejected' in line for line in running.stderr)
    finally:
        running.send_signal(signal.SIGTERM)
    assert running.stdout.read() == 'processed 50 orders\n'
assert running.returncode == 0
assert command('recv', *on(orders), '--drain') == ''

if rabbitmq:  # Without its output queue, the service exits and leaves the order to its successor.
    with subprocess.Popen([service, url, orders, results], stderr=subprocess.DEVNULL) as running:
        try:
            command('send', *on(orders), '-', text=order(1) + '\n')
            assert command('recv', *on(results), '--count', '1') == invoice(1) + '\n'
            for verb in 'delete', 'declare':
                command('rabbitmq', verb, url, '--address', results)
            command('send', *on(orders), '-', text=order(2) + '\n')
            assert running.wait(60) == 1
        finally:
            running.kill()
    assert order(2) in command('recv', *on(orders), '--drain')

with running_node(sluice, '--queue', 'out:length_max=1,full=reject') as (node_port, _):
    url = f'amqp://127.0.0.1:{node_port}'
    command('send', *on('in'), '-', text=f'{order(1)}\n{order(2)}\n')
    with subprocess.Popen([service, url], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as running:
        try:
            failures = (line for line in running.stderr if 'the handler threw' in line)
            assert 'tried again' in next(line for line in failures if ', try 8: ' in line)
            assert sorted(command('recv', *on('out'), '--count', '2').split()) == [invoice(1), invoice(2)]
        finally:
            running.send_signal(signal.SIGTERM)
        running.stderr.read()

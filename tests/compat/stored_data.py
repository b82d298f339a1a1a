"""Checks that the command opens the samples of stored data: a message dump and a users file.

    stored_data.py SLUICE
"""
import json
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from processes import node, run

HERE = Path(__file__).resolve().parent


def messages(dump):
    return [{key: value for key, value in json.loads(line).items() if key != 'delivery_tag'}
            for line in dump.splitlines()]


def check_dump(sluice):
    """The dump can be sent, and is written again with the same keys and values. Each message is then durable."""
    stored = (HERE / 'dump.jsonl').read_text()
    with node(sluice) as server:
        url = f'amqp://127.0.0.1:{server.port()}/dump'
        run(sluice, 'send', url, '--input', 'json', '-', stdin=stored)
        written = run(sluice, 'recv', url, '--drain', '--format', 'json')
    assert messages(written) == [{'header': {'durable': True}} | message for message in messages(stored)], written


def check_users(sluice, folder):
    """The file authenticates, authorizes and can be edited."""
    file = Path(shutil.copy(HERE / 'users', folder))
    file.chmod(0o600)
    with node(sluice, '--users', file) as server:
        url = f'amqp://127.0.0.1:{server.port()}/orders'
        for mechanism in ('PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'):
            run(sluice, 'send', url, '-u', 'ada', '-p', 'ada-password', '--sasl-mechanism', mechanism, '-b', 'x')
        run(sluice, 'send', url, '-u', 'bob', '-p', 'bob-password', '-b', 'x', status=2)  # may only read
        run(sluice, 'passwd', file, 'eve', '--stdin', stdin='eve-password\n')
        server.process.send_signal(signal.SIGHUP)
        server.wait_for('"event":"users"')
        assert run(sluice, 'recv', url, '-u', 'bob', '-p', 'bob-password', '-c', '3') == 'x\n' * 3
        run(sluice, 'send', url, '-u', 'ada', '-p', 'wrong', '-b', 'x', status=2)
        server.stop()
    assert 'device' in run(sluice, 'passwd', file, '--list')


if __name__ == '__main__':
    check_dump(sys.argv[1])
    with tempfile.TemporaryDirectory() as scratch:
        check_users(sys.argv[1], scratch)

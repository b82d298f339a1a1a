"""Checks that the command has every flag, JSON key, name and metric in command.txt, and reads the frozen users file.

    command.py SLUICE [--record]
"""
import http.client
import json
import re
import shutil
import signal
import socket
import sys
import tempfile
from pathlib import Path

import probe_names
from processes import Server, node, run

HERE = Path(__file__).resolve().parent
SUBCOMMANDS = ['', 'node', 'send', 'recv', 'bench', 'audit', 'passwd', 'move', 'probe',
               *(f'node {verb}' for verb in ('list', 'stat', 'purge')),
               *(f'channel {verb}' for verb in ('send', 'recv', 'close', 'destroy', 'stat')),
               *(f'rabbitmq {verb}' for verb in ('declare', 'bind', 'unbind', 'purge', 'delete', 'stat'))]
MESSAGE = ('--subject s -P flag=true -P count=5 -P price=2.50 -P name=x --durable --priority 7 --message-id id-{} '
           '--correlation-id c --to t --reply-to r --content-type text/plain --group-id g').split()
# Scripts compare the values of these keys. The auditor's `rule` is a name too, but the probe's is a sentence.
NAME_KEYS = {'answer', 'check', 'checks', 'direction', 'performative', 'result', 'severity', 'type'}


def describe(path, value, exact):
    if isinstance(value, dict):
        for key, member in value.items():
            yield from describe(f'{path}.{key}', member, exact and key != 'delivery_tag')
    elif exact:
        yield f'{path} = {json.dumps(value)}'
    else:
        yield f'{path}: {"number" if type(value) in (int, float) else type(value).__name__}'


def name_values(path, value, name_keys):
    if isinstance(value, dict):
        for key, member in value.items():
            yield from name_values(f'{path}.{key}', member, name_keys)
    elif isinstance(value, list):
        for member in value:
            yield from name_values(path, member, name_keys)
    elif path.rpartition('.')[2] in name_keys:
        yield f'{path} = {json.dumps(value)}'


def keys(name, output, exact=False):
    """One line per key of JSON-lines output, with its type or, if `exact`, its value; and one per name."""
    for document in map(json.loads, output.splitlines()):
        yield from describe(f'json {name} {document.get("event", "")}', document, exact)
        yield from name_values(f'name {name} ', document, NAME_KEYS | ({'rule'} if name.startswith('audit') else set()))


def flags(sluice):
    for subcommand in SUBCOMMANDS:
        text = run(sluice, *subcommand.split(), '--help')
        for names in re.findall(r'^ {1,8}(-[-\w,]+)', text, re.M) + re.findall(r'Env:(\w+)', text):
            yield from (f'flag {subcommand or "sluice"} {name}' for name in names.split(','))


def messages(sluice, url, folder):
    yield from keys('send', run(sluice, 'send', f'{url}/q', '-b', 'hello', *MESSAGE, '--json'))
    run(sluice, 'send', url, '-a', 'q', '--size', '3')
    yield from keys('message', run(sluice, 'recv', f'{url}/q', '-c', '2', '-o', 'json'), exact=True)
    run(sluice, 'send', f'{url}/q', '-m', 'text', '--ttl', '600000')
    yield from keys('recv', run(sluice, 'recv', f'{url}/q', '--count', '1', '--json'))
    run(sluice, 'send', f'{url}/q', '-', stdin='one\ntwo\n')
    assert run(sluice, 'recv', f'{url}/q', '--browse', '-c', '2', '-o', 'raw') == 'onetwo'
    assert run(sluice, 'recv', f'{url}/q', '--drain') == 'one\ntwo\n'
    run(sluice, 'recv', f'{url}/q', '-c', '1', '-t', '0.1', status=1)
    run(sluice, 'send', f'{url}/q', '--no-such-flag', status=2)
    run(sluice, 'send', f'{url}/q', '--file', __file__)
    run(sluice, 'recv', f'{url}/q', '-o', folder / 'body')
    assert (folder / 'body').read_bytes() == Path(__file__).read_bytes()
    run(sluice, 'channel', 'send', 'jobs', url, '--capacity', '2', '--codec', 'text', stdin='a\nb\n')
    run(sluice, 'channel', 'send', 'jobs', url, '--body', 'c', '--now', status=1)
    run(sluice, 'channel', 'close', 'jobs', url)
    assert run(sluice, 'channel', 'recv', 'jobs', url) == 'a\nb\n'
    yield from keys('bench', run(sluice, 'bench', f'{url}/b', '--seconds', '1', '--rate', '200', '--json'))
    yield from keys('bench-idle', run(sluice, 'bench', '--embedded', '--idle-connections', '2', '--json'))


def dump(sluice, url, folder):
    """A dump written by 272a66e can still be sent, and is written again with the same keys and values."""
    run(sluice, 'send', f'{url}/dump', '--input', 'json', '-', stdin=(HERE / 'dump.jsonl').read_text())
    run(sluice, 'recv', f'{url}/dump', '--drain', '--format', 'json', '--output-file', folder / 'dump')
    yield from keys('dump', (folder / 'dump').read_text(), exact=True)


def operations(sluice, url):
    run(sluice, 'send', f'{url}/from', '-', stdin='one\ntwo\n')
    yield from keys('move', run(sluice, 'move', f'{url}/from', f'{url}/to', '-c', '1', '--json'))
    yield from keys('node-list', run(sluice, 'node', 'list', url, '--json'))
    yield from keys('node-stat', run(sluice, 'node', 'stat', f'{url}/to', '--json'))
    yield from keys('node-purge', run(sluice, 'node', 'purge', f'{url}/to', '--json'))
    yield from keys('probe', run(sluice, 'probe', url, '--case', '1', '--timeout', '30', '--json'))


def audit(sluice, port):
    with Server(sluice, 'audit', '--listen', '127.0.0.1:0', '--forward', f'127.0.0.1:{port}', '--json') as proxy:
        proxy_port = int(proxy.wait_for(rf'127\.0\.0\.1:(?!{port}\D)(\d+)\D')[1])
        with socket.create_connection(('127.0.0.1', proxy_port), 60) as client:
            client.sendall(b'AMQP\0\1\0\0' + bytes.fromhex('0000000c 02000000 00531845'))  # close before open
            proxy.wait_for('"rule"')
        yield from keys('audit', proxy.stop(status=1).splitlines()[0])


def checks(sluice):
    yield from keys('audit-rules', run(sluice, 'audit', '--rules', '--json'))
    yield from probe_names.declared_names()
    yield from keys('probe-listen', probe_names.with_wrong_counts(sluice, 5, -5))
    for name, offset in ('ahead', 5), ('back', -5):
        records = map(json.loads, probe_names.with_wrong_counts(sluice, offset).splitlines())
        result = next(record for record in records if record['type'] == 'result')
        assert result['checks'] == ['receiver-delivery-count', f'delivery-count-{name}'], result


def metrics(port):
    connection = http.client.HTTPConnection('127.0.0.1', int(port), timeout=60)
    connection.request('GET', '/metrics')
    for metric in re.findall(r'^# TYPE (.*)', connection.getresponse().read().decode(), re.M):
        yield f'metric {metric}'


def users(sluice, folder):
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
        yield from keys('node', server.stop())
    assert 'device' in run(sluice, 'passwd', file, '--list')


def observe(sluice, folder):
    yield from flags(sluice)
    yield from checks(sluice)
    yield from users(sluice, folder)
    with node(sluice, '--stats', '--metrics', '127.0.0.1:0', '--queue', 'q:length_max=9,full=withhold') as server:
        yield from messages(sluice, f'amqp://127.0.0.1:{server.port()}', folder)
        yield from dump(sluice, f'amqp://127.0.0.1:{server.port()}', folder)
        yield from operations(sluice, f'amqp://127.0.0.1:{server.port()}')
        yield from audit(sluice, server.port())
        yield from metrics(server.port('metrics'))
        server.wait_for('"event":"stats"')
        yield from keys('node', server.stop())


def main():
    with tempfile.TemporaryDirectory() as folder:
        found = set(observe(sys.argv[1], Path(folder)))
    record = HERE / 'command.txt'
    missing = set(record.read_text().splitlines()) - found
    if missing:
        sys.exit('\n'.join(f'Error: removed or changed: {line}' for line in sorted(missing)))
    if '--record' in sys.argv:
        record.write_text('\n'.join(sorted(found)) + '\n')


if __name__ == '__main__':
    main()

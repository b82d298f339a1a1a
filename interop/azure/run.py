"""Tests sluice::azure against the stand-in of peer.py.

    run.py sdk CLIENT VENV        compares Sluice with Microsoft's SDK, which it installs in VENV
    run.py recovery CLIENT        locks, sessions and offsets across reconnects, and errors
    run.py locks CLIENT [NAME...] prefetch, throttling and the end of a receiver, with locks that expire
    run.py renewal CLIENT SECONDS a consumer's locks of that duration, in real time
    run.py tokens CLIENT SECONDS  5-second tokens across a reconnect
    run.py example PROGRAM
    run.py command SLUICE         `sluice recv` and `sluice move`, with an output that pauses for longer than a lock lasts,
                                  and with accepts that the service refuses

A client prints what it observes on lines that start with "=". Any other line is a command for the peer.
"""
import difflib
import json
import re
import subprocess
import sys
import time
from pathlib import Path

from peer import BATCH, CLOSE, Service, error
from wire import Array, Described, Symbol, decode_message

HERE = Path(__file__).parent
PATIENCE = 90


def census(service):
    entries = service.stored
    links = [link for one in service.connections for link in one.links.values() if link.path in ('q', 'chat')]
    return {**{state: sum(entry.state == state for entry in entries) for state in ('ready', 'locked', 'gone')},
            'dead': sum(entry.path.endswith('$deadletterqueue') for entry in entries),
            'failures': sum(entry.failures for entry in entries),
            'deliveries': sum(entry.locks for entry in entries),
            'renewed': sum(entry.renewals > 0 for entry in entries),
            'management_links': sum(link.path.endswith('$management') for one in service.connections
                                    for link in one.links.values()),
            'links': len(links), 'credit': sum(max(0, link.limit - link.count) for link in links)}


def await_census(service, *pairs):
    wanted = {name: int(number) for name, number in (pair.split('=') for pair in pairs)}
    assert service.changed.wait_for(lambda: wanted.items() <= census(service).items(), PATIENCE), (wanted, census(service))


def await_renewals(service, count, path):
    """Waits until every lock, or every one in `path`, has been renewed so often."""
    def renewals():
        return [(entry.session_link or entry).renewals for entry in service.stored
                if entry.lock and path in (None, entry.path)]
    assert service.changed.wait_for(lambda: min(renewals(), default=0) >= count, PATIENCE), (renewals(), census(service))


def obey(service, command, *words):
    argument, count, *_ = *words, None, None
    if command == 'cut':
        service.cut()
    elif command == 'close_idle':
        for connection in list(service.connections):
            if all(link.path == '$cbs' for link in connection.links.values()):
                connection.send(0, CLOSE, [error('amqp:connection:forced', 'the connection has no active links')])
                connection.cut()
    elif command == 'advance':
        service.clock.advance(float(argument))
    elif command == 'throttle':
        service.throttle.limit(argument and int(argument))
    elif command == 'slow':
        service.is_slow = True
    elif command == 'fill':  # The queue "chat" has one session.
        for number in range(int(count)):
            service.store(argument, {'properties': [None] * 10 + ['S' if argument == 'chat' else None],
                                     'data': [b'%d' % number]})
    elif command == 'lose_locks':  # With an argument, the messages move there, as if another receiver had them.
        for entry in [entry for entry in service.stored if entry.lock]:
            entry.path = argument or entry.path
            service.settle(entry, 'abandoned')
    elif command == 'await':
        await_census(service, *words)
    elif command == 'await_renewals':
        await_renewals(service, int(argument), count)
    elif command == 'append':
        for _ in range(int(argument)):
            service.store('hub', {'data': [b'event']})
    elif command == 'detach_and_append':
        for connection in service.connections:
            for link in list(connection.links.values()):
                if link.position is not None:
                    connection.detach(link, 'amqp:link:detach-forced')
        obey(service, 'append', 1)
    elif command == 'expect_links':
        found = sum(link.path == argument for one in service.connections for link in one.links.values())
        assert found == int(count), f'{found} links to {argument}'
    elif command == 'await_tokens':
        assert service.changed.wait_for(lambda: all(one.tokens_put >= int(argument) for one in service.connections),
                                        PATIENCE), 'the tokens were not renewed'
    else:
        raise AssertionError(f'unknown command {command}')
    service.update()


def run(service, *command):
    """Returns what the client observed."""
    seen = []
    with subprocess.Popen([*command, service.connection_string], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as client:
        try:
            for line in client.stdout:
                if line.startswith('='):
                    seen.append(line.strip())
                    continue
                with service.changed:
                    for part in line.split(';'):
                        obey(service, *part.split())
                print(file=client.stdin, flush=True)
        except BaseException:
            client.kill()
            raise
    assert not service.faults, service.faults[0]
    assert client.returncode == 0, f'{command} failed after {seen}'
    return seen


def canonical(value):
    """Sorts maps and drops null entries and trailing null fields, none of which has a meaning."""
    if isinstance(value, dict):
        return {key: canonical(value[key]) for key in sorted(value) if value[key] is not None}
    if isinstance(value, Described):
        return Described(value.descriptor, canonical(value.value))
    if isinstance(value, Array):
        return Array(canonical(value.items))
    if isinstance(value, list):
        items = [canonical(item) for item in value]
        while items and items[-1] is None:
            items.pop()
        return items
    return value


def comparable_message(message, event_hub=False):
    if event_hub:  # Only Sluice gives events an id. Only the SDK sets `durable`, which Event Hubs does not use.
        message = message | {'properties': None, 'header': None}
    return {name: section for name, section in canonical(message).items() if section}


def comparable(event):
    """One recorded event, without what may differ between clients. Each deliberate difference is listed here."""
    match event:
        case 'token', status, asked, token:
            # The SDK labels a signature "jwt". Sluice uses the type from the protocol guide.
            assert asked['type'] in ('jwt', 'servicebus.windows.net:sastoken')
            assert asked['expiration'] == int(re.search(r'&se=(\d+)', token)[1]) * 1000
            return 'token', status, canonical(asked | {
                'type': None, 'name': asked['name'].lower(), 'expiration': type(asked['expiration']).__name__,
            }), re.sub(r'&(sig|se)=[^&]*', r'&\1', token).lower()
        case 'sender', path, *_:
            return 'sender', path  # Each transfer says whether it is settled.
        case 'receiver', path, send_mode, receive_mode, filters, properties, desired:
            properties = properties or {}
            desired = desired.items if isinstance(desired, Array) else [desired] if desired else []
            if path.startswith('hub'):  # The service chooses the settle modes.
                return 'receiver', path, filters, {key: properties[key] for key in properties if 'epoch' in key}, desired
            timeout = properties.get('com.microsoft:timeout')
            return 'receiver', path, send_mode, int(receive_mode or 0), filters or None, type(timeout).__name__, desired
        case 'send', path, message_format, settled, message:
            hub = path.startswith('hub')
            if message_format == BATCH:
                message['data'] = [comparable_message(decode_message(part), hub) for part in message['data']]
            return 'send', path, message_format, settled, comparable_message(message, hub)
        case 'settle', number, settled, state:
            if state.value and isinstance(state.value[0], Described):  # The standard requires symbol keys [2.8.13].
                fields = state.value[0].value
                fields[2] = {Symbol(key): text for key, text in fields[2].items()}
            return 'settle', number, settled, canonical(state)
        case 'request', path, asked, body:
            for name in {'com.microsoft:server-timeout', 'security_token'} & set(asked):
                asked[name] = type(asked[name]).__name__
            for scheduled in (body or {}).get('messages', []):
                scheduled['message'] = comparable_message(decode_message(scheduled['message']))
            return 'request', path, canonical(asked), canonical(body)
    return event


def transcript(service):
    """The SDK opens a connection for each link, so logins and tokens are compared as a set."""
    lines = [repr(comparable(event)).replace(service.endpoint.split(':')[1], 'PORT') for event in service.transcript]
    repeated = {line for line in lines if line.startswith(("('token'", "('sasl'"))}
    return sorted(repeated) + [line for line in lines if line not in repeated]


def install_sdk(venv):
    wanted, stamp = HERE / 'requirements.txt', venv / 'requirements.txt'
    if not stamp.exists() or stamp.read_text() != wanted.read_text():
        subprocess.run([sys.executable, '-m', 'venv', '--clear', venv], check=True)
        subprocess.run([venv / 'bin/pip', 'install', '--quiet', '--disable-pip-version-check', '--no-compile',
                        '-r', wanted], check=True)
        stamp.write_text(wanted.read_text())
    return venv / 'bin/python'


def sdk(client, venv):
    python = install_sdk(Path(venv))
    for scenario in ('service_bus', 'limits', 'event_hubs'):
        results = []
        for command in ([python, HERE / 'sdk_client.py'], [client]):
            service = Service()
            results.append(run(service, *command, scenario) + transcript(service))
        print(*results[1], sep='\n')
        differences = list(difflib.unified_diff(*results, 'SDK', 'Sluice', lineterm='', n=0))
        assert results[0] and not differences, '\n'.join(['', *differences])
        print(f'{scenario}: {len(results[0])} frames and results are equal')


def recovery(client):
    for scenario, settle_events in (('locks', True), ('errors', True), ('handles', True), ('batch_count', True),
                                    ('offsets', True), ('offsets', False)):
        service = Service(settle_events=settle_events)
        print(scenario, *run(service, client, scenario))
        assert not service.unauthorized, f'attached without a token: {service.unauthorized}'


def locks(client, *scenarios):
    for scenario in scenarios or subprocess.check_output([client], text=True).split():
        print(scenario, *run(Service(), client, scenario), flush=True)


def renewal(client, seconds):
    # The short form must hold on a machine that stalls. In the long form a lock ends as soon as it expires.
    for scenario in ('consumer_keeps_locks', 'consumer_keeps_session', 'taken_message_expires'):
        service = Service(lock_seconds=float(seconds), lock_grace=0 if float(seconds) >= 2 else 30)
        print(scenario, *run(service, client, scenario), flush=True)
    for scenario, lock in (('consumer_drops_redelivered', 1), ('consumer_drops_lost', 1), ('consumer_drops_unrenewed', 4)):
        print(scenario, *run(Service(lock_seconds=lock, lock_grace=600), client, scenario), flush=True)


def tokens(client, seconds):
    # The short form must hold on a machine that stalls. The long form ends a link as soon as its token expires.
    service = Service(grace=0 if int(seconds) >= 60 else 30)
    started = time.monotonic()
    seen = run(service, client, 'tokens', seconds)
    assert not service.unauthorized, f'links without a valid token: {service.unauthorized}'
    accepted = [event[2]['type'] for event in service.transcript if event[:2] == ('token', 202)]
    assert set(accepted) == {'jwt', 'servicebus.windows.net:sastoken'}
    print(*seen, f'with {len(accepted)} tokens in {time.monotonic() - started:.0f} s')


def example(program):
    service = Service()
    output = subprocess.run([program, service.connection_string], check=True, stdout=subprocess.PIPE, text=True).stdout
    assert output.splitlines() == ['order 1', 'order 2', 'order 3', 'session alice: hello', '21.5 at offset 600'], output
    assert [entry.state for entry in service.stored] == ['gone'] * 5 + ['ready'] and not service.faults


def command(sluice):
    for form, expected in ('text', b'0\n1\n2\n'), ('raw', b'012'):
        # The command puts no token, and the stand-in checks no SASL login.
        service = Service(grace=1e12, lock_seconds=0.3, lock_grace=30)
        with service.changed:
            obey(service, 'fill', 'q', 3)
        url = f'amqp://{service.endpoint}/q'
        with subprocess.Popen([sluice, 'recv', url, '-c', '3', '-t', '60', '--format', form],
                              stdout=subprocess.PIPE) as receiver:
            with service.changed:
                await_renewals(service, 2, None)
            assert receiver.stdout.read() == expected
        assert receiver.returncode == 0
        with service.changed:
            await_census(service, 'gone=3', 'deliveries=3')
    move_to_a_full_queue(sluice)
    refused_accepts(sluice)
    move_after_a_lost_lock(sluice)


def move_to_a_full_queue(sluice):
    service = Service(grace=1e12, lock_seconds=0.3, lock_grace=30)
    with service.changed:
        obey(service, 'fill', 'q', 3)
    start = [sluice, 'node', '--listen', '127.0.0.1:0', '--json', '--queue', 'out:length_max=1,full=withhold']
    with subprocess.Popen(start, stdout=subprocess.PIPE) as node:
        try:
            target = f"127.0.0.1:{json.loads(node.stdout.readline())['port']}/out"
            with subprocess.Popen([sluice, 'move', f'amqp://{service.endpoint}/q', target, '-c', '3']) as mover:
                try:
                    with service.changed:
                        await_renewals(service, 2, None)
                    assert subprocess.check_output([sluice, 'recv', target, '-c', '3', '-t', '60']) == b'0\n1\n2\n'
                    assert mover.wait(PATIENCE) == 0
                finally:
                    mover.kill()
        finally:
            node.terminate()
            node.communicate()
    with service.changed:
        await_census(service, 'gone=3', 'deliveries=3')


def move_after_a_lost_lock(sluice: str) -> None:
    service = Service(grace=1e12, lock_seconds=300)
    with service.changed:
        obey(service, 'fill', 'q', 2)
    start = [sluice, 'node', '--listen', '127.0.0.1:0', '--json', '--queue', 'out:length_max=1,full=withhold']
    with subprocess.Popen(start, stdout=subprocess.PIPE) as node:
        try:
            target = f"127.0.0.1:{json.loads(node.stdout.readline())['port']}/out"
            with subprocess.Popen([sluice, 'move', f'amqp://{service.endpoint}/q', target, '-c', '2'],
                                  stderr=subprocess.PIPE) as mover:
                try:
                    with service.changed:
                        await_census(service, 'gone=1', 'locked=1')
                        obey(service, 'lose_locks', 'other')
                    subprocess.check_output([sluice, 'recv', target, '-c', '2', '-t', '60'])
                    errors = mover.communicate(timeout=PATIENCE)[1]
                finally:
                    mover.kill()
        finally:
            node.terminate()
            node.communicate()
    assert mover.returncode == 1 and b'did not confirm' in errors, errors


def refused_accepts(sluice: str) -> None:
    with subprocess.Popen([sluice, 'node', '--listen', '127.0.0.1:0', '--json'], stdout=subprocess.PIPE) as node:
        try:
            target = f"127.0.0.1:{json.loads(node.stdout.readline())['port']}/out"
            for verb, *rest in ['move', target], ['recv']:
                service = Service(grace=1e12, lock_seconds=300)
                with service.changed:
                    obey(service, 'fill', 'q', 30)
                    obey(service, 'throttle', 20)
                subprocess.run([sluice, verb, f'amqp://{service.endpoint}/q', *rest, '-c', '30'], check=True,
                               stdout=subprocess.DEVNULL, timeout=PATIENCE)
                with service.changed:
                    assert census(service)['gone'] == 30 == census(service)['deliveries'], (verb, census(service))
        finally:
            node.terminate()
            node.communicate()
    service = Service(grace=1e12, lock_seconds=300)
    with service.changed:
        obey(service, 'fill', 'q', 1)
    with subprocess.Popen([sluice, 'recv', f'amqp://{service.endpoint}/q', '-c', '1', '-t', '60'],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as receiver:
        with service.changed:
            await_census(service, 'locked=1')
            obey(service, 'lose_locks')
        errors = receiver.communicate(timeout=PATIENCE)[1]
    assert receiver.returncode == 1 and b'did not confirm' in errors, errors


{'command': command, 'sdk': sdk, 'recovery': recovery, 'locks': locks, 'renewal': renewal, 'tokens': tokens,
 'example': example}[sys.argv[1]](*sys.argv[2:])

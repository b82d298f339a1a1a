"""Runs examples/connecting.cpp through tinyproxy and with connect.json: connecting.py SLUICE EXAMPLE"""
import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / 'support'))
from node_process import running_node

SLUICE, EXAMPLE = (str(Path(name).resolve()) for name in sys.argv[1:3])


@contextlib.contextmanager
def reserved_port() -> Iterator[int]:
    """A loopback port that refuses connections until a server that names it listens there."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(('127.0.0.1', 0))
        yield holder.getsockname()[1]


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(('127.0.0.1', port)) == 0


@contextlib.contextmanager
def tinyproxy(allowed_ports: list[int]) -> Iterator[str]:
    with reserved_port() as port:
        Path('proxy.conf').write_text(f'Port {port}\nListen 127.0.0.1\nTimeout 120\nMaxClients 20\nLogLevel Connect\n'
                                      'LogFile "proxy.log"\nBasicAuth ann hunter2\n'
                                      + ''.join(f'ConnectPort {allowed}\n' for allowed in allowed_ports))
        with subprocess.Popen(['tinyproxy', '-d', '-c', 'proxy.conf']) as proxy:
            try:
                while not is_listening(port):
                    assert proxy.poll() is None, 'tinyproxy did not start'
                    time.sleep(0.02)
                yield f'127.0.0.1:{port}'
            finally:
                proxy.kill()


def expect(text: str, *arguments: str, status: int = 0, **variables: str) -> None:
    environment = {**os.environ, 'HOME': os.getcwd(), 'MESSAGING_CONNECT_FILE': '', **variables}
    done = subprocess.run([EXAMPLE, *arguments], env=environment, capture_output=True, text=True, check=False)
    output = done.stdout + done.stderr
    assert done.returncode == status and text in output and 'hunter' not in output, (arguments, text, output)


def through_the_proxy(ports: dict[str, int]) -> None:
    with reserved_port() as closed, reserved_port() as forbidden, tinyproxy([*ports.values(), closed]) as address:
        proxy = f'http://ann:hunter2@{address}'
        for scheme, port in ports.items():
            websocket = scheme.startswith('ws')
            url = f'{scheme}://127.0.0.1:{port}' + ('/amqp?tenant=1' if websocket else '')
            arguments = [url, proxy] + (['node.pem'] if scheme in ('amqps', 'wss') else [])
            if websocket:
                expect('hello, world', *arguments, GATEWAY_TOKEN='hunter3')
            else:
                expect('hello, world', *arguments)
            assert f'CONNECT 127.0.0.1:{port} ' in Path('proxy.log').read_text(), scheme
        plain = f'amqp://127.0.0.1:{ports["amqp"]}'
        expect('HTTP 407', plain, address, status=1)
        expect('check the proxy user and password', plain, f'ann:hunter3@{address}', status=1)
        expect('allows CONNECT to this host and port', f'amqp://127.0.0.1:{forbidden}', proxy, status=1)
        expect('can resolve and reach the broker', f'amqp://127.0.0.1:{closed}', proxy, status=1)
        expect('HTTP proxy: cannot connect', plain, f'127.0.0.1:{closed}', status=1)
        expect('self-signed', f'amqps://127.0.0.1:{ports["amqps"]}', proxy, status=1)


def with_connect_json(tls_port: int) -> None:
    settings = json.dumps({'host': '127.0.0.1', 'port': tls_port, 'tls': {'ca': 'node.pem'}})
    Path('.config/messaging').mkdir(parents=True)
    Path('.config/messaging/connect.json').write_text(settings)
    expect('/.config/messaging/connect.json\nhello, world')
    Path('connect.json').write_text(settings, encoding='utf-8-sig')
    expect('read connect.json\nhello, world')
    Path('other.json').write_text(settings, encoding='utf-16')
    expect('read other.json\nhello, world', MESSAGING_CONNECT_FILE='other.json')
    expect('cannot read missing.json', status=1, MESSAGING_CONNECT_FILE='missing.json')
    Path('connect.json').write_text('{"pasword": "hunter2"}')
    expect("connect.json: the key 'pasword' is unknown", status=1)


def main() -> int:
    if not shutil.which('tinyproxy'):
        print('skipped: requires tinyproxy (tinyproxy-bin)')
        return 77
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), contextlib.ExitStack() as stack:
        subprocess.run(['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes',
                        '-subj', '/CN=node', '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', 'node.key',
                        '-out', 'node.pem'], check=True, capture_output=True)
        ports = {scheme: stack.enter_context(reserved_port()) for scheme in ('amqp', 'amqps', 'ws', 'wss')}
        listeners = [f'--listen={scheme}://127.0.0.1:{port}' for scheme, port in ports.items()]
        stack.enter_context(running_node(SLUICE, '--tls-cert', 'node.pem', '--tls-key', 'node.key', *listeners))
        while not all(map(is_listening, ports.values())):
            time.sleep(0.02)
        through_the_proxy(ports)
        with_connect_json(ports['amqps'])
    return 0


if __name__ == '__main__':
    sys.exit(main())

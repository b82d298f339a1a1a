"""Runs `sluice node`, `audit`, `send` and `recv` together on loopback."""
import contextlib
import socket
import subprocess
import time
from collections.abc import Iterator


def call(command: list[str]) -> str:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, f'{command} exited with {done.returncode}: {done.stderr}'
    return done.stdout + done.stderr


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(('127.0.0.1', port)) == 0


@contextlib.contextmanager
def server(command: list[str]) -> Iterator[str]:
    with socket.create_server(('127.0.0.1', 0)) as free:
        port = free.getsockname()[1]
    with subprocess.Popen([*command, '--listen', f'127.0.0.1:{port}'],
                          stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + 120
            while not is_listening(port):
                assert process.poll() is None and time.monotonic() < deadline, f'{command} did not start'
                time.sleep(0.1)
            yield f'127.0.0.1:{port}'
        finally:
            process.kill()


def check(sluice: list[str]) -> None:
    with server([*sluice, 'node']) as node, server([*sluice, 'audit', '--forward', node]) as proxy:
        call([*sluice, 'send', f'{proxy}/q', '--body', 'hello', '--count', '3'])
        received = call([*sluice, 'recv', f'{proxy}/q', '--count', '3'])
        assert received.startswith('hello\n' * 3), received

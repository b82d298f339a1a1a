"""Runs `sluice node`, `audit`, `send` and `recv` together on loopback."""
import contextlib
import hashlib
import os
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

Environment = dict[str, str]


def call(command: list[str], environment: Environment, status: int = 0) -> str:
    done = subprocess.run(command, env={**os.environ, **environment}, stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=300, check=False)
    assert done.returncode == status, f'{command} exited with {done.returncode}: {done.stderr}'
    return done.stdout + done.stderr


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(('127.0.0.1', port)) == 0


@contextlib.contextmanager
def server(command: list[str], environment: Environment) -> Iterator[str]:
    with socket.create_server(('127.0.0.1', 0)) as free:
        port = free.getsockname()[1]
    with subprocess.Popen([*command, '--listen', f'127.0.0.1:{port}'], env={**os.environ, **environment},
                          stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + 120
            while not is_listening(port):
                assert process.poll() is None and time.monotonic() < deadline, f'{command} did not start'
                time.sleep(0.1)
            yield f'127.0.0.1:{port}'
        finally:
            process.kill()


def check(sluice: list[str], environment: Environment) -> None:
    with server([*sluice, 'node'], environment) as node, \
            server([*sluice, 'audit', '--forward', node], environment) as proxy:
        call([*sluice, 'send', f'{proxy}/q', '--body', 'hello', '--count', '3'], environment)
        received = call([*sluice, 'recv', f'{proxy}/q', '--count', '3'], environment)
        assert received.startswith('hello\n' * 3), received


@contextlib.contextmanager
def wine_server(environment: Environment) -> Iterator[None]:
    """Keeps the server of the matrix's own prefix running, which saves seconds for each program."""
    variables = {**os.environ, **environment}
    with subprocess.Popen(['/usr/lib/wine/wineserver64', '--foreground', '--persistent'], env=variables) as process:
        try:
            # Not captured: Wine's services inherit the streams and keep them open.
            subprocess.run(['/usr/lib/wine/wine64', 'wineboot'], env=variables, check=True,
                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            yield
        finally:
            process.send_signal(signal.SIGINT)  # also stops its clients


def check_windows_certificate_store(sluice: list[str], environment: Environment) -> None:
    """A new certificate is refused until it is in the store of Wine's prefix."""
    with tempfile.TemporaryDirectory() as folder:
        certificate, key = f'{folder}/node.pem', f'{folder}/node.key'
        call(['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=node', '-addext',
              'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', certificate], {})
        der = ssl.PEM_cert_to_DER_cert(Path(certificate).read_text())
        entry = rf'HKCU\Software\Microsoft\SystemCertificates\Root\Certificates\{hashlib.sha1(der).hexdigest().upper()}'
        blob = struct.pack('<III', 3, 1, 20) + hashlib.sha1(der).digest() + struct.pack('<III', 32, 1, len(der)) + der
        with server([*sluice, 'node', '--tls-cert', certificate, '--tls-key', key], environment) as node:
            # Either variable would replace the system's store.
            send = ['env', '-u', 'SSL_CERT_FILE', '-u', 'SSL_CERT_DIR',
                    *sluice, 'send', f'amqps://{node}/q', '--body', 'hello']
            assert 'self-signed' in call(send, environment, status=2)
            call([sluice[0], 'reg', 'add', entry, '/v', 'Blob', '/t', 'REG_BINARY', '/d', blob.hex(), '/f'], environment)
            try:
                call(send, environment)
            finally:
                call([sluice[0], 'reg', 'delete', entry, '/f'], environment)

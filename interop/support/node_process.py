"""Runs `sluice node` on a free loopback port for the length of a `with` block."""
import contextlib
import json
import subprocess
from collections.abc import Iterator


@contextlib.contextmanager
def running_node(sluice: str, *options: str, address_space_kib: int = 0) -> Iterator[tuple[int, int]]:
    """Yields the port and the process id. Fails unless the node then shuts down cleanly."""
    command = [sluice, 'node', '--json', '--listen', '127.0.0.1:0', '--stop-timeout', '0', *options]
    if address_space_kib:
        command = ['sh', '-c', f'ulimit -v {address_space_kib} && exec "$@"', 'sh', *command]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
        try:
            assert node.stdout
            yield json.loads(node.stdout.readline())['port'], node.pid
            node.terminate()
            assert node.wait(60) == 0, f'the node exited with status {node.returncode}'
        finally:
            node.kill()

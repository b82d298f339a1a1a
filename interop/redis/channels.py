"""Runs `sluice channel` against Redis while primaries fail and a slot migrates.

Usage: channels.py SLUICE command|cluster|sentinel VALUES
"""

import contextlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

CAPACITY = 8
WORKERS = 4
META, VALUES, DEAD = 'sluice:{jobs}:meta:jobs', 'sluice:{jobs}:values:jobs', 'sluice:{jobs}:dead:jobs.dead'
# The values that no receiver has taken yet.
COUNT_NEW = "return redis.call('XLEN', KEYS[1]) - redis.call('XPENDING', KEYS[1], 'sluice')[1]"


def until(what: str, condition: Callable[[], object], seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f'timed out waiting until {what}'
        time.sleep(0.05)


class Rig(contextlib.ExitStack):
    """Owns the processes, ports and files of one run."""

    def __init__(self, sluice: str) -> None:
        super().__init__()
        self.sluice = sluice
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def port(self) -> int:
        """Reserves a port: only a server that names it can still bind it."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(('127.0.0.1', 0))
        return int(reservation.getsockname()[1])

    def spawn(self, *command: str, **how: Any) -> 'subprocess.Popen[bytes]':
        process = self.enter_context(subprocess.Popen(command, **how))
        self.callback(process.kill)
        return process

    def channel(self, *words: str, stdin: bytes = b'', succeeds: bool = True) -> str:
        done = subprocess.run([self.sluice, 'channel', *words], input=stdin, capture_output=True,
                              timeout=120, check=False)
        assert (done.returncode == 0) == succeeds, (words, done.stderr)
        return (done.stdout + done.stderr).decode()


class Server:
    def __init__(self, rig: Rig, configuration: str = '', *flags: str) -> None:
        self.port = rig.port()
        self.address = f'127.0.0.1:{self.port}'
        folder = rig.folder / str(self.port)
        folder.mkdir()
        (folder / 'conf').write_text(f'bind 127.0.0.1\nport {self.port}\nlogfile log\nsave ""\n'
                                     f'repl-diskless-sync-delay 0\n{configuration}\n')
        self.process = rig.spawn('redis-server', str(folder / 'conf'), *flags, cwd=folder)
        until('the server listens', lambda: self.ask('PING') == 'PONG')

    def ask(self, command: str) -> str:
        return subprocess.run(['redis-cli', '-h', '127.0.0.1', '-p', str(self.port)], input=command,
                              capture_output=True, text=True, check=False).stdout.strip()

    def await_replicas(self, count: int) -> None:
        until('the replicas are in sync', lambda: self.ask(f'WAIT {count} 100') == str(count))


class Workload:
    """Four producer and four consumer processes. Values are released in stages."""

    def __init__(self, rig: Rig, url: str, count: int, servers: list[Server]) -> None:
        self.rig, self.url, self.count, self.servers = rig, url, count, servers
        self.released = self.largest = 0
        self.outputs = [rig.folder / f'received-{i}' for i in range(WORKERS)]
        common = ['jobs', url, '--capacity', str(CAPACITY)]
        self.producers = [rig.spawn(rig.sluice, 'channel', 'send', *common, stdin=subprocess.PIPE,
                                    pipesize=1 << 18) for _ in range(WORKERS)]
        self.release(0.25)
        until('the channel is full', lambda: self.sample() == CAPACITY)
        self.consumers = [rig.spawn(rig.sluice, 'channel', 'recv', *common,
                                    stdout=rig.enter_context(path.open('wb'))) for path in self.outputs]
        until('all have opened it', lambda: 'handles           8' in rig.channel('stat', 'jobs', url))

    def release(self, share: float) -> None:
        end = int(self.count * share)
        for i, producer in enumerate(self.producers):
            assert producer.stdin
            producer.stdin.write(b''.join(b'%d\n' % v for v in range(self.released + i, end, WORKERS)))
            producer.stdin.flush()
        self.released = end

    def sample(self) -> int:
        for server in self.servers:
            with contextlib.suppress(OSError), socket.create_connection(('127.0.0.1', server.port)) as s:
                for _ in range(10):
                    s.sendall(f'EVAL_RO "{COUNT_NEW}" 1 {VALUES}\r\n'.encode())
                    if not (reply := s.recv(1024)).startswith(b':'):
                        break
                    self.largest = max(self.largest, int(reply[1:]))
        assert self.largest <= CAPACITY, f'the channel held {self.largest} new values'
        assert not any(p.poll() for p in self.producers), 'a producer failed'
        return self.largest

    def received(self) -> int:
        return sum(path.read_bytes().count(b'\n') for path in self.outputs)

    def reach(self, share: float) -> None:
        """Waits for this share of the values, and leaves more in flight."""
        self.release(min(1, share + 0.2))
        until(f'{share:.0%} have arrived', lambda: self.sample() and self.received() >= self.count * share,
              120 + self.count / 200)

    def finish(self) -> None:
        self.reach(0.9)
        for producer in self.producers:
            producer.communicate(timeout=120)
            assert producer.returncode == 0
        self.rig.channel('close', 'jobs', self.url)
        assert [c.wait(120) for c in self.consumers] == [0] * WORKERS
        values = [int(line) for path in self.outputs for line in path.read_bytes().split()]
        lost = set(range(self.count)) - set(values)
        print(f'{self.count} values: {len(lost)} lost, {len(values) - len(set(values))} redelivered, '
              f'at most {self.largest} new ones at capacity {CAPACITY}')
        assert not lost, sorted(lost)[:20]


def start_cluster(rig: Rig) -> list[Server]:
    """Returns three primaries, followed by their replicas."""
    buses = [rig.port() for _ in range(6)]
    servers = [Server(rig, f'cluster-enabled yes\ncluster-port {bus}\ncluster-node-timeout 3000') for bus in buses]
    for i, server in enumerate(servers):
        server.ask(f'CLUSTER SET-CONFIG-EPOCH {i + 1}')
        if i < 3:
            server.ask(f'CLUSTER ADDSLOTSRANGE {i * 5462} {min(i * 5462 + 5461, 16383)}')
        for k in range(i):
            server.ask(f'CLUSTER MEET 127.0.0.1 {servers[k].port} {buses[k]}')
    until('the cluster is up', lambda: all('cluster_state:ok' in s.ask('CLUSTER INFO') for s in servers))
    for i in range(3):
        assert servers[i + 3].ask('CLUSTER REPLICATE ' + servers[i].ask('CLUSTER MYID')) == 'OK'
    for primary in servers[:3]:
        primary.await_replicas(1)
    until('all know the replicas', lambda: all(s.ask('CLUSTER NODES').count('slave') == 3 for s in servers))
    return servers


def cluster(rig: Rig, count: int) -> None:
    servers = start_cluster(rig)
    slot = int(servers[0].ask(f'CLUSTER KEYSLOT {META}'))
    source, target, third = (servers[(slot // 5462 + i) % 3] for i in range(3))
    target_id = target.ask('CLUSTER MYID')
    work = Workload(rig, f'redis://{target.address},{third.address}', count, servers)
    work.reach(0.1)

    target.ask(f'CLUSTER SETSLOT {slot} IMPORTING ' + source.ask('CLUSTER MYID'))
    source.ask(f'CLUSTER SETSLOT {slot} MIGRATING {target_id}')
    assert source.ask(f'MIGRATE 127.0.0.1 {target.port} {META} 0 60000') == 'OK'
    until('clients have found the keys split', lambda: 'TRYAGAIN' in source.ask('INFO errorstats'))
    for key in (VALUES, DEAD):
        assert source.ask(f'MIGRATE 127.0.0.1 {target.port} {key} 0 60000') == 'OK'
    before = work.received()
    work.release(0.4)
    until('values flow through ASK', lambda: work.received() > before + 3 * CAPACITY)
    for server in (target, source, third):
        server.ask(f'CLUSTER SETSLOT {slot} NODE {target_id}')
    until('all know the new owner', lambda: all(
        target.address in s.ask(f'XLEN {VALUES}') for s in servers if s is not target))

    work.reach(0.5)
    target.process.kill()
    work.finish()


def sentinel(rig: Rig, count: int) -> None:
    primary = Server(rig)
    replica = Server(rig, f'replicaof 127.0.0.1 {primary.port}')
    primary.await_replicas(1)
    watch = (f'sentinel monitor main 127.0.0.1 {primary.port} 2\n'
             'sentinel down-after-milliseconds main 3000\nsentinel failover-timeout main 5000')
    sentinels = [Server(rig, watch, '--sentinel') for _ in range(3)]
    until('the sentinels know each other', lambda: all('slaves=1,sentinels=3' in s.ask('INFO') for s in sentinels))
    url = f'redis://127.0.0.1:{rig.port()},{sentinels[0].address}'  # the first one is down
    assert '?sentinel=NAME' in rig.channel('stat', 'jobs', url, succeeds=False)
    assert 'No such master' in rig.channel('stat', 'jobs', url + '?sentinel=other', succeeds=False)
    work = Workload(rig, url + '?sentinel=main', count, [primary, replica])
    work.reach(0.3)
    primary.process.kill()
    work.reach(0.55)

    # In a planned failover, the old primary goes on accepting writes that are then discarded.
    work.servers.append(Server(rig, f'replicaof 127.0.0.1 {replica.port}'))
    replica.await_replicas(1)
    until('a second failover starts', lambda: sentinels[0].ask('SENTINEL FAILOVER main') == 'OK')
    until('the replica is promoted', lambda: work.servers[-1].ask('ROLE').startswith('master'))
    work.finish()


def command(rig: Rig, count: int) -> None:
    server = Server(rig)
    url = f'redis://{server.address}'
    lines = ''.join(f'{i}\n' for i in range(count // 100))
    rig.channel('send', 'c', url, '--capacity', str(count), stdin=lines.replace('\n', '\r\n').encode('utf-8-sig'))
    rig.channel('close', 'c', url)
    refused = rig.channel('send', 'c', url, stdin=b'hush\n', succeeds=False)
    assert 'not sent: line 1' in refused and 'hush' not in refused
    assert 'rediss://' in rig.channel('stat', 'c', url, '--tls-insecure', succeeds=False)
    assert 'AMQP only' in rig.channel('stat', 'c', url, '--sasl', 'plain', succeeds=False)
    assert 'hush' not in rig.channel('stat', 'c', f'redis://u:hush@{server.address}', succeeds=False)
    assert rig.channel('recv', 'c', url) == lines
    assert server.ask('DBSIZE') == '0'
    assert 'possibly sent' in rig.channel('send', 'c', url + '?replicas_min=1&replica_timeout_ms=10',
                                          '--capacity', '1', '--body', 'x', succeeds=False)
    server.ask('CONFIG SET maxmemory-policy allkeys-lru')
    assert 'noeviction' in rig.channel('destroy', 'c', url)
    assert server.ask('DBSIZE') == '0'


def main() -> int:
    if not shutil.which('redis-server') or not shutil.which('redis-cli'):
        print('skipped: needs redis-server and redis-cli on the PATH')
        return 77
    with Rig(sys.argv[1]) as rig:
        {'command': command, 'cluster': cluster, 'sentinel': sentinel}[sys.argv[2]](rig, int(sys.argv[3]))
    return 0


if __name__ == '__main__':
    sys.exit(main())

"""The server of a run: creates a cell's queues, lists what the cell has left behind, and restarts."""
import contextlib
import json
import os
import socket
import subprocess
import tempfile
import time
import urllib.parse
from pathlib import Path
from typing import Any

from cells import KINDS, PLAIN, SUBSCRIPTION, Kind
from jobs import HANG_SECONDS
from queue_admin import ADMINS, resolved

CAPACITY = 4  # of a queue that can be full, in messages


class Server:
    scheme = 'amqp'
    port = 0
    has_store = True

    def create(self, is_topic: bool, undo: contextlib.ExitStack, queue: str = '') -> str:
        """A `queue` that is 'full' makes senders wait at its limit. One that is 'limited' has a delivery limit."""
        raise NotImplementedError

    def forbid_subscribing(self, undo: contextlib.ExitStack) -> str:
        """Returns the URL for a user who may create a subscription's queue, but not consume from it."""
        raise NotImplementedError

    def await_stored_queues(self) -> None:
        """Returns once the queues that have been created would outlast a kill."""

    def restart(self, kill: bool) -> None:
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError

    def consumers(self, queue: str) -> int | None:
        """None if there is no such queue, or the server has no way to ask."""
        return None

    def subscriptions(self, topic: str) -> list[str]:
        """The names of their queues."""
        return []


class Broker(Server):
    """The broker of interop/with-broker."""
    queue_kind = PLAIN

    def __init__(self) -> None:
        self.name = os.environ['BROKER_NAME']
        self.cleanup = contextlib.ExitStack()
        self.admin: Any = ADMINS[self.name](self.cleanup)
        self.port = self.admin.port

    def create(self, is_topic: bool, undo: contextlib.ExitStack, queue: str = '') -> str:
        special = (kind for kind in KINDS[self.name]
                   if {'full': kind.full == 'blocks', 'limited': kind.limited}.get(queue))
        kind = SUBSCRIPTION if is_topic else next(special, self.queue_kind)
        return self.admin.create(f'cell-{os.urandom(6).hex()}', kind, resolved(kind.settings, CAPACITY), undo)[0]

    def script(self, command: str, *arguments: str) -> None:
        path = Path(__file__).resolve().parents[1] / 'brokers' / self.name / self.name
        subprocess.run([path, command, '--dir', os.environ['BROKER_DIR'], *arguments], check=True,
                       stdout=subprocess.DEVNULL)

    def restart(self, kill: bool) -> None:
        self.close()
        if kill:
            self.script('kill')
        self.start_again(kill)
        self.admin = ADMINS[self.name](self.cleanup)

    def start_again(self, killed: bool) -> None:
        self.script('restart', '--port', os.environ['BROKER_PORT'])

    def close(self) -> None:
        self.cleanup.close()


class BrokerJ(Broker):
    def read(self, category: str, name: str) -> Any:
        """The name of a subscription's queue has slashes, which the broker refuses in a path."""
        found = self.admin.request('GET', f'{category}/default/default?name={urllib.parse.quote(name, "")}')
        return found[0] if found else None

    def consumers(self, queue: str) -> int | None:
        found = self.read('queue', queue)
        return found['statistics']['consumerCount'] if found else None

    def subscriptions(self, topic: str) -> list[str]:
        return [binding['destination'] for binding in self.read('exchange', topic).get('bindings', ())]

    def forbid_subscribing(self, undo: contextlib.ExitStack) -> str:
        user = f'user-{os.urandom(6).hex()}'
        rule = {'identity': user, 'operation': 'CONSUME', 'objectType': 'QUEUE', 'attributes': {'NAME': 'qpidsub*'},
                'outcome': 'DENY'}
        for path, body in ((f'user/plain/{user}', {'type': 'managed', 'password': 'secret'}),
                           (f'virtualhostaccesscontrolprovider/default/default/{user}', {'type': 'RuleBased', 'rules': [rule]})):
            self.admin.request('PUT', path, body)
            undo.callback(self.admin.request, 'DELETE', path)
        return f'amqp://{user}:secret@127.0.0.1:{os.environ["BROKER_PORT"]}'


class Artemis(Broker):
    def read(self, resource: str, attribute: str) -> Any:
        reply = self.admin.exchange(properties={'_AMQ_ResourceName': resource, '_AMQ_Attribute': attribute}, body='[]')
        return json.loads(reply.body)[0] if reply.properties['_AMQ_OperationSucceeded'] else None

    def consumers(self, queue: str) -> int | None:
        return self.read(f'queue.{queue}', 'consumerCount')

    def subscriptions(self, topic: str) -> list[str]:
        return self.read(f'address.{topic}', 'queueNames')


class RabbitMQ(Broker):
    queue_kind = Kind('quorum', {'x-queue-type': 'quorum'})

    def consumers(self, queue: str) -> int | None:
        reply = self.admin.exchange(subject='GET', address=queue, body=None)
        return reply.body['consumer_count'] if reply.subject == '200' else None

    def await_stored_queues(self) -> None:
        """The broker saves the name of a new quorum queue on a timer of 0.5 s; see its README."""
        time.sleep(3)

    def start_again(self, killed: bool) -> None:
        if killed:
            self.script('revive')
        else:
            self.script('ctl', '--', 'stop_app')
            self.script('ctl', '--', 'start_app')


class RabbitMQ3(Broker):
    def restart(self, kill: bool) -> None:
        """Its script cannot revive a killed broker. This stop also deletes all that is not durable."""
        self.script('ctl', '--', 'stop_app')
        self.script('ctl', '--', 'start_app')


class Node(Broker):
    has_store = False

    def consumers(self, queue: str) -> int | None:
        reply = self.admin.exchange(properties={'operation': 'read', 'name': queue}, body={})
        return reply.body['consumers'] if reply.properties['statusCode'] == 200 else None

    def subscriptions(self, topic: str) -> list[str]:
        reply = self.admin.exchange(properties={'operation': 'list-subscriptions'}, body={})
        return [str(found['id']) for found in reply.body if found['topic'] == topic]


class Redis(Server):
    """A server of this run alone, with the guide's settings for durability."""
    scheme = 'redis'

    def __init__(self) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix='sluice-redis.')
        # A bound socket keeps outgoing connections from taking the port during a restart.
        self.reservation = socket.socket()
        self.reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.reservation.bind(('127.0.0.1', 0))
        self.port = self.reservation.getsockname()[1]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(
            ['redis-server', '--bind', '127.0.0.1', '--port', str(self.port), '--dir', self.folder.name,
             '--appendonly', 'yes', '--appendfsync', 'always'], stdout=subprocess.DEVNULL)
        deadline = time.monotonic() + HANG_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError), socket.create_connection(('127.0.0.1', self.port)) as server:
                server.sendall(b'PING\r\n')
                if server.recv(64).startswith(b'+PONG'):
                    return
            time.sleep(0.05)
        self.close()
        raise RuntimeError('redis-server did not start')

    def restart(self, kill: bool) -> None:
        (self.process.kill if kill else self.process.terminate)()
        self.process.wait()
        self.start()

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self.reservation.close()
        self.folder.cleanup()


SERVERS: dict[str, type[Server]] = {'broker-j': BrokerJ, 'artemis': Artemis, 'activemq': Broker, 'rabbitmq4': RabbitMQ,
                                    'rabbitmq': RabbitMQ3, 'sluice': Node, 'redis': Redis}

"""Creates a queue of a given kind, with a dead-letter queue of its own, and deletes both afterwards."""
import base64
import contextlib
import functools
import http.client
import json
import os
import subprocess
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cells import CAPACITY, STREAM, SUBSCRIPTION, Kind
from jobs import HANG_SECONDS, Settings
from proton import Link, Message, symbol
from proton.reactor import LinkOption
from proton_client import connect, run_for


def resolved(setting: Any, capacity: int) -> Any:
    if isinstance(setting, dict):
        return {key: resolved(value, capacity) for key, value in setting.items()}
    return capacity if setting is CAPACITY else setting


class Admin:
    def __init__(self, cleanup: contextlib.ExitStack) -> None:
        self.port = int(os.environ.get('BROKER_ANONYMOUS_PORT') or os.environ['BROKER_PORT'])

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        """Returns the addresses of the queue and of its dead-letter queue, which is empty if it has none."""
        raise NotImplementedError

    def existing(self, address: str) -> str:
        """The address that reads a queue without declaring it."""
        return address

    def blocks_sender(self, queue: Settings) -> bool:
        """Whether the broker reports that it has blocked the queue's sender, and has not released it."""
        return False

    @contextlib.contextmanager
    def queue(self, kind: Kind, capacity: int = 0) -> Iterator[Settings]:
        """Yields the settings with which a job reaches the queue."""
        name = f'kinds-{uuid.uuid4().hex[:12]}'
        with contextlib.ExitStack() as undo:
            address, dead = self.create(name, kind, resolved(kind.settings, capacity), undo)
            yield {'port': self.port, 'container': name, 'address': address, 'dead': dead or False,
                   'subscription': kind == SUBSCRIPTION and 'reader', 'stream': kind == STREAM,
                   'sole': kind == SUBSCRIPTION and isinstance(self, BrokerJ)}


class BrokerJ(Admin):
    def request(self, verb: str, path: str, body: Settings | None = None) -> Any:
        port = int(os.environ['BROKER_HTTP_PORT'])
        headers = {'Authorization': 'Basic ' + base64.b64encode(b'guest:guest').decode(),
                   'Content-Type': 'application/json'}
        with contextlib.closing(http.client.HTTPConnection('127.0.0.1', port, timeout=HANG_SECONDS)) as server:
            server.request(verb, f'/api/latest/{path}', None if body is None else json.dumps(body), headers)
            reply = server.getresponse()
            text = reply.read()
            assert reply.status < 300, text
            return json.loads(text) if verb == 'GET' else None

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        def put(category: str, name: str, body: Settings) -> None:
            self.request('PUT', f'{category}/default/default/{name}', body)
            undo.callback(self.request, 'DELETE', f'{category}/default/default/{name}')

        if kind == SUBSCRIPTION:
            put('exchange', name, {'type': 'fanout'})
            return name, ''
        put('queue', f'{name}-dead', {})
        put('queue', name, settings | {'alternateBinding': {'destination': f'{name}-dead'}})
        return name, f'{name}-dead'

    def blocks_sender(self, queue: Settings) -> bool:
        log = Path(os.environ['BROKER_DIR'], 'broker.log').read_text(errors='replace')
        before, enforced, after = log.rpartition(f' CHN-1005 : Flow Control Enforced (Queue {queue["address"]})')
        session = before.rpartition(' ')[2]
        return bool(enforced) and f'{session} CHN-1006 : Flow Control Removed' not in after


class Classic(Admin):
    """The name selects a policy of brokers/activemq/Broker.java. The emptied queues stay."""

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        name = f'kinds.{settings.get("policy", "plain")}.{name}'
        return f'topic://{name}' if kind == SUBSCRIPTION else name, f'dead.{name}'


class Request(Message):
    def encode(self) -> bytes:
        """Proton omits a null body, which RabbitMQ requires."""
        return super().encode() + (b'\x00\x53\x77\x40' if self.body is None else b'')


class AmqpAdmin(Admin):
    """Sends requests to a management node, one at a time."""
    NODE = ''

    def __init__(self, cleanup: contextlib.ExitStack) -> None:
        super().__init__(cleanup)
        self.connection = cleanup.enter_context(connect(self.port))
        self.requests, self.replies, self.reply_to = self.attach()
        self.lock, self.closing = threading.Lock(), threading.Event()
        heartbeats = threading.Thread(target=self.keep_alive)
        heartbeats.start()
        cleanup.callback(heartbeats.join)
        cleanup.callback(self.closing.set)

    def keep_alive(self) -> None:
        while not self.closing.wait(5):
            with self.lock:
                run_for(self.connection, 0.01)

    def attach(self) -> tuple[Any, Any, str]:
        replies = self.connection.create_receiver(None, dynamic=True, credit=10)
        return self.connection.create_sender(self.NODE), replies, replies.remote_source.address

    def exchange(self, **fields: Any) -> Message:
        with self.lock:
            self.requests.link.send(Request(id=uuid.uuid4().hex, reply_to=self.reply_to, **fields))
            reply = self.replies.receive()
            if self.replies.fetcher.unsettled:
                self.replies.accept()
            return reply


class Artemis(AmqpAdmin):
    NODE = 'activemq.management'

    def request(self, operation: str, *arguments: Any) -> None:
        reply = self.exchange(properties={'_AMQ_ResourceName': 'broker', '_AMQ_OperationName': operation},
                              body=json.dumps(arguments))
        assert reply.properties['_AMQ_OperationSucceeded'], reply.body

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        dead = f'{name}-dead'
        self.request('addAddressSettings', name, json.dumps(settings.pop('address', {}) | {'deadLetterAddress': dead}))
        undo.callback(self.request, 'removeAddressSettings', name)
        for queue, attributes in (dead, {}), (name, settings):
            if kind == SUBSCRIPTION and queue == name:
                self.request('createAddress', name, 'MULTICAST')
            else:
                self.request('createQueue', json.dumps(attributes | {'name': queue, 'routing-type': 'ANYCAST'}))
            undo.callback(self.request, 'deleteAddress', queue, True)
        return name, dead


class Paired(LinkOption):
    def apply(self, link: Any) -> None:
        link.source.address = link.target.address = RabbitMQ.NODE
        link.snd_settle_mode = Link.SND_SETTLED
        link.properties = {symbol('paired'): True}


class RabbitMQ(AmqpAdmin):
    NODE = '/management'

    def attach(self) -> tuple[Any, Any, str]:
        return (self.connection.create_sender(self.NODE, name='admin', options=Paired()),
                self.connection.create_receiver(self.NODE, name='admin', options=Paired(), credit=10), '$me')

    def existing(self, address: str) -> str:
        return address if address.startswith('/') else f'/queues/{address}'

    def request(self, verb: str, path: str, body: Settings | None) -> None:
        reply = self.exchange(subject=verb, address=path, body=body)
        assert reply.subject.startswith('2'), reply.body

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        def put(name: str, arguments: Settings) -> str:
            self.request('PUT', f'/queues/{name}', {'durable': True, 'arguments': arguments})
            undo.callback(self.request, 'DELETE', f'/queues/{name}', None)
            return f'/queues/{name}'

        if kind == STREAM:
            return put(name, settings), ''
        dead = put(f'{name}-dead', {})
        return put(name, settings | {'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': f'{name}-dead'}), dead


class RabbitMQ3(Admin):
    """The first link creates the queue, and its name selects a policy."""

    @functools.cached_property
    def full_prefix(self) -> str:
        script = Path(__file__).resolve().parents[1] / 'brokers/rabbitmq/rabbitmq'
        subprocess.run([script, 'ctl', '--dir', os.environ['BROKER_DIR'], '--', 'set_policy', 'full', '^full-',
                        json.dumps({'max-length': 10, 'overflow': 'reject-publish'})], check=True, stdout=subprocess.DEVNULL)
        return 'full-'

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        return self.full_prefix + name if kind.full else name, ''

    def existing(self, address: str) -> str:
        return f'/amq/queue/{address}'


class Node(AmqpAdmin):
    NODE = '$management'

    def request(self, operation: str, name: str, body: Settings) -> None:
        reply = self.exchange(properties={'operation': operation, 'name': name}, body=body)
        assert reply.properties['statusCode'] < 300, reply.properties

    def create(self, name: str, kind: Kind, settings: Settings, undo: contextlib.ExitStack) -> tuple[str, str]:
        if kind == SUBSCRIPTION:
            return name, ''
        dead = f'{name}-dead'
        for queue, options in (dead, {}), (name, settings | {'dead_letter': dead}):
            self.request('declare', queue, options)
            undo.callback(self.request, 'delete', queue, {})
        return name, dead


ADMINS = {'broker-j': BrokerJ, 'artemis': Artemis, 'activemq': Classic, 'rabbitmq': RabbitMQ3, 'rabbitmq4': RabbitMQ,
          'sluice': Node}

"""The queues, topics or channel of a case: creates and fills them, and reads them afterwards."""
import contextlib
import json
import os
import re
import subprocess
from collections.abc import Callable
from dataclasses import dataclass

from cells import DELIVERY_LIMIT, PLAIN, SUBSCRIPTION
from jobs import HANG_SECONDS, Agent, Settings
from promise_cases import Case
from promise_messages import body, empty, produce_with_jms, produce_with_proton
from promise_verdict import History, lost
from proton import Delivery, Link, Terminus
from proton.reactor import SenderOption
from proton_client import connect
from servers import Broker


@dataclass
class Place:
    entry: str  # for senders
    queue: str  # for receivers
    dead: str = ''


class DurableTarget(SenderOption):
    def apply(self, sender: Link) -> None:
        sender.target.durability = Terminus.DELIVERIES


class Queues:
    def __init__(self, case: Case, server: Broker, undo: contextlib.ExitStack) -> None:
        self.case, self.server, self.admin, self.undo = case, server, server.admin, undo
        first = self.create_topic() if case.origin == 'topic' else self.create_queue(is_first=True)
        self.first, self.source = first, Place(first.dead, first.dead) if case.origin == 'dead letters' else first
        self.target: Place | None = None
        if case.target == 'back':  # Its dead letters arrive in the source.
            self.target = Place(first.entry, first.queue)
        elif case.target != 'none':
            self.target = self.create_topic() if case.target == 'topic' else self.create_queue()

    def settings(self, name: str, is_first: bool = False) -> Settings:
        """A delivery limit where the broker has one, and a dead-letter queue for expired messages."""
        case = self.case
        settings: dict[str, Settings] = {
            'broker-j': {'maximumDeliveryAttempts': 1 if is_first and case.origin == 'dead letters' else DELIVERY_LIMIT,
                         'expiryPolicy': 'ROUTE_TO_ALTERNATE',
                         'holdOnPublishEnabled': is_first and case.mark == 'scheduled'},
            'artemis': {'address': {'maxDeliveryAttempts': DELIVERY_LIMIT, 'expiryAddress': f'{name}-dead'}},
            'rabbitmq4': {'x-queue-type': 'quorum', 'x-delivery-limit': DELIVERY_LIMIT},
            'sluice': {'deliveries_max': DELIVERY_LIMIT, 'dead_letter_expired': True},
        }
        return settings.get(case.broker, {})

    def create_queue(self, is_first: bool = False) -> Place:
        name = f'promise-{os.urandom(6).hex()}'
        address, dead = self.admin.create(name, PLAIN, self.settings(name, is_first), self.undo)
        if self.case.broker == 'rabbitmq':  # The first link declares the queue.
            with connect(self.admin.port) as connection:
                connection.create_sender(address, options=DurableTarget())
            address = self.admin.existing(address)
        return Place(address, address, dead)

    def create_topic(self) -> Place:
        """Its one subscriber is a queue, so that every program can read it by address."""
        name, admin, broker = f'promise-{os.urandom(6).hex()}', self.admin, self.case.broker
        if broker == 'activemq':
            with connect(admin.port) as connection:
                connection.create_receiver(f'Consumer.a.VirtualTopic.{name}', credit=0).close()
            return Place(f'topic://VirtualTopic.{name}', f'Consumer.a.VirtualTopic.{name}')
        if broker == 'artemis':
            _, dead = admin.create(name, SUBSCRIPTION, self.settings(name), self.undo)
            subscriber = {'name': f'{name}-a', 'address': name, 'routing-type': 'MULTICAST'}
            admin.request('createQueue', json.dumps(subscriber))
            return Place(name, f'{name}::{name}-a', dead)
        queue = self.create_queue()
        if broker == 'broker-j':
            admin.create(name, SUBSCRIPTION, {}, self.undo)
            admin.request('POST', f'exchange/default/default/{name}/bind',
                          {'destination': queue.queue, 'bindingKey': ''})
            return Place(name, queue.queue, queue.dead)
        admin.request('PUT', f'/exchanges/{name}', {'type': 'fanout', 'durable': True})
        self.undo.callback(admin.request, 'DELETE', f'/exchanges/{name}', None)
        admin.request('POST', '/bindings', {'source': name, 'destination_queue': queue.queue.removeprefix('/queues/'),
                                            'binding_key': '', 'arguments': {}})
        return Place(f'/exchanges/{name}', queue.queue, queue.dead)

    def fill(self, jms: Callable[[], Agent]) -> None:
        case, port, entry = self.case, self.admin.port, self.first.entry
        if case.producer == 'jms':
            produce_with_jms(case, port, entry, jms())
        else:
            produce_with_proton(case, port, entry, self.source.queue.removeprefix('/queues/'))
        if case.origin == 'dead letters':  # The broker expires the messages, or else they are rejected.
            rejected: list[int] = []
            lasting = set() if case.is_stale else set(range(case.count)) - case.perishable()
            empty(port, {self.first.queue: rejected}, lambda: lasting <= set(rejected), Delivery.REJECTED)

    def read_dead(self, history: History) -> None:
        if self.source.dead:
            empty(self.admin.port, {self.source.dead: history.dead}, lambda: True)

    def read(self, history: History) -> None:
        queues = {self.source.queue: history.left, self.source.dead: history.dead}
        if self.target:
            queues |= {self.target.queue: history.forwarded, self.target.dead: history.forwarded}
        queues.pop('', None)
        empty(self.admin.port, queues, lambda: not lost(self.case, history))


class Channel:
    """Only Sluice can reach a channel, so the command fills it."""
    target = None

    def __init__(self, case: Case, server: Broker, sluice: str) -> None:
        name = f'promise-{os.urandom(6).hex()}'
        self.case, self.port, self.sluice, self.source = case, server.port, sluice, Place(name, name, f'{name}.dead')

    def command(self, verb: str, lines: str = '') -> str:
        command = [self.sluice, 'channel', verb, self.source.queue, f'amqp://127.0.0.1:{self.port}',
                   '--capacity', str(self.case.count)]
        return subprocess.check_output(command, input=lines, text=True, timeout=HANG_SECONDS)

    def fill(self, jms: Callable[[], Agent]) -> None:
        lines = ''.join(body(self.case, n) + '\n' for n in range(self.case.count))
        self.command('send', lines=lines)

    def read_dead(self, history: History) -> None:
        empty(self.port, {self.source.dead: history.dead}, lambda: True)

    def read(self, history: History) -> None:
        """A value that waits for its retry cannot be read, so the values that are left are only counted."""
        counts = dict(re.findall(r'^(size|dead letters) +(\d+)', self.command('stat'), re.M))
        dead_count = len(history.dead) + int(counts['dead letters'])
        empty(self.port, {self.source.dead: history.dead}, lambda: len(history.dead) >= dead_count)
        history.left = sorted(lost(self.case, history))[:int(counts['size'])]

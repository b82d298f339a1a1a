"""What Qpid Proton observes on a broker. The expected differences are read from the manual's table."""
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from proton import Data, Delivery, Endpoint, LinkException, Message, symbol
from proton.reactor import DurableSubscription, LinkOption, Selector
from proton_client import connect

MANUAL = Path(__file__).resolve().parents[2] / 'docs' / 'reference' / 'node.md'


class Queue(LinkOption):
    def apply(self, link: Any) -> None:
        capabilities = (link.target if link.is_sender else link.source).capabilities
        capabilities.put_array(False, Data.SYMBOL)
        capabilities.enter()
        capabilities.put_symbol('queue')


def send(port: int, address: str, *messages: Message) -> str:
    with connect(port) as connection:
        sender = connection.create_sender(address, options=Queue())
        states = {sender.send(message, error_states=[]).remote_state for message in messages}
    return 'accepted' if states == {Delivery.ACCEPTED} else 'rejected'


def receive(port: int, address: str, *options: LinkOption) -> Message:
    with connect(port) as connection:
        receiver = connection.create_receiver(address, options=[Queue(), *options])
        message = receiver.receive()
        receiver.accept()
    return message


def prefetch(connection: Any, address: str, count: int, *options: LinkOption) -> Any:
    receiver = connection.create_receiver(address, credit=100, name=str(uuid.uuid4()), options=[Queue(), *options])
    connection.wait(lambda: receiver.fetcher.has_message == count)
    return receiver


def one_message_per_link(port: int, address: str) -> str:
    send(port, address, *map(Message, range(12)))
    counts = set()
    with connect(port) as connection:
        for left in range(12, 0, -1):
            receiver = prefetch(connection, address, left)
            counts.add(receiver.receive().delivery_count)
            receiver.accept()
            receiver.close()
    return f'counts {counts}'


def durable_receiver_leaves(port: int, address: str) -> str:
    send(port, address, Message('a'))
    with connect(port) as connection:
        receiver = prefetch(connection, address, 1, DurableSubscription())
        receiver.receive()
    return f'count {receive(port, address).delivery_count}'


def receiver_detaches(port: int, address: str) -> str:
    send(port, address, Message('a'))
    with connect(port) as connection:
        first = prefetch(connection, address, 1)
        first.link.detach()
        return f'count {prefetch(connection, address, 1).receive().delivery_count}'


def expiry_of_a_dead_letter(port: int, address: str) -> str:
    send(port, address, Message('a', expiry_time=time.time() + 3600, properties={'origin': address}))
    with connect(port) as connection:
        receiver = prefetch(connection, address, 1)
        receiver.receive()
        receiver.reject()
        receiver.close()
    return 'kept' if receive(port, 'DLQ', Selector(f"origin = '{address}'")).expiry_time else 'cleared'


def many_sessions_and_links(port: int, address: str) -> str:
    with connect(port) as connection:
        sessions = [connection.conn.session() for _ in range(300)]
        for session in sessions:
            session.open()
        links = [connection.container.create_sender(sessions[-1], address, name=str(n), options=Queue())
                 for n in range(1100)]
        connection.wait(lambda: links[-1].state & Endpoint.REMOTE_ACTIVE)
    return 'attached'


def new_address(port: int, address: str) -> str:
    with connect(port) as connection:
        sender = connection.create_sender(address)
        sender.send(Message('kept in a new queue'))
        receiver = connection.create_receiver(address)
        sender.send(Message('dropped, because Artemis creates a topic without subscribers'))
        return str(receiver.receive().body)


def same_link_twice(port: int, address: str) -> str:
    with connect(port, address) as first, connect(port, address) as second:
        senders = [each.create_sender(address, options=Queue()) for each in (first, second)]
        try:
            for sender in senders:
                sender.send(Message('a'))
        except LinkException as error:
            return 'the first is detached with `amqp:link:stolen`' if 'amqp:link:stolen' in str(error) else str(error)
    return 'both work'


def list_property(port: int, address: str) -> str:
    return send(port, address, Message('a', properties={'tags': ['x']}))


def empty_selector(port: int, address: str) -> str:
    with connect(port) as connection:
        try:
            connection.create_receiver(address, options=[Queue(), Selector('')]).close()
        except LinkException:
            return 'refused'
    return 'accepted'


def delivery_annotations(port: int, address: str) -> str:
    send(port, address, Message('a', instructions={symbol('x-opt-hop'): 1}))
    return 'forwarded' if receive(port, address).instructions else 'removed'


Scenario = Callable[[int, str], str]
ALIKE: dict[Scenario, str] = {
    one_message_per_link: 'counts {0}',
    durable_receiver_leaves: 'count 0',
    receiver_detaches: 'count 0',
    expiry_of_a_dead_letter: 'cleared',
    many_sessions_and_links: 'attached',
}
DIFFERENT: dict[Scenario, str] = {
    new_address: 'a message to a new address, without the capability `queue` or `topic`',
    same_link_twice: 'two senders with the same container id and link name',
    list_property: 'a list as an application property',
    empty_selector: 'an empty selector',
    delivery_annotations: 'delivery annotations',
}


def compare(node_port: int, artemis_port: int) -> bool:
    manual = MANUAL.read_text(encoding='utf-8').splitlines()
    failures = 0
    for scenario in (*ALIKE, *DIFFERENT):
        node, artemis = (scenario(port, f'node-proton-{uuid.uuid4()}') for port in (node_port, artemis_port))
        row = f'| {DIFFERENT.get(scenario, scenario.__name__)} | {node} | {artemis} |'
        holds = node == artemis == ALIKE[scenario] if scenario in ALIKE else row in manual
        print(row if holds else f'FAILED {row}', flush=True)
        failures += not holds
    return failures == 0

"""Produces a case's messages, and reads what it has left, with clients other than Sluice."""
import functools
import re
import time
from collections.abc import Callable, Iterator
from typing import Any

from jobs import HANG_SECONDS, Agent, Settings
from promise_cases import HOUR, Case
from proton import Delivery, Message, byte, symbol, timestamp
from proton.handlers import MessagingHandler
from proton_client import connect, run_for
from verdict import Result

NUMBER = re.compile(rb'#(\d{4})#')
PATIENCE = 30  # seconds of silence after which a missing message is lost


def body_bytes(case: Case) -> int:
    return 200_000 if case.is_large else 100


def body(case: Case, n: int) -> str:
    return f'#{n:04}#'.ljust(body_bytes(case), 'x')


def messages(case: Case, source_name: str) -> Iterator[Message]:
    groups, perishable = case.group_ids(), case.perishable()
    for n in range(case.count):
        message = Message(body(case, n), durable=True, id=f'id-{n}' if case.has_ids else None,
                          group_id=groups[n] if groups else None)
        if case.expiry == 'past':
            message.expiry_time = time.time() - HOUR
        elif case.expiry in ('long', 'skewed') or n in perishable:  # The fields that Qpid JMS sets.
            message.ttl = 0.3 if n in perishable else HOUR
            message.creation_time = time.time() - (2 * HOUR if case.expiry == 'skewed' else 0)
            message.expiry_time = message.creation_time + message.ttl
        if case.mark == 'duplicate id':
            message.properties = {'_AMQ_DUPL_ID': str(n)}
        elif case.mark == 'scheduled':
            message.annotations = {symbol('x-opt-delivery-time'): timestamp(int(time.time() - 60) * 1000)}
        elif case.mark == 'routed' and case.broker == 'artemis':
            message.annotations = {symbol('x-opt-routing-type'): byte(case.origin != 'topic')}
        elif case.mark == 'routed':
            message.annotations = {symbol('x-cc'): [source_name]}
        yield message


def produce_with_proton(case: Case, port: int, address: str, source_name: str) -> None:
    with connect(port) as connection:
        link = connection.create_sender(address).link
        sent = [link.send(message) for message in messages(case, source_name)]
        for delivery in sent:
            connection.wait(functools.partial(getattr, delivery, 'remote_state'), HANG_SECONDS)
            assert delivery.remote_state == Delivery.ACCEPTED, f'a message is refused: {delivery.remote.condition}'


def produce_with_jms(case: Case, port: int, address: str, jms: Agent) -> None:
    result = Result()
    settings: Settings = {
        'port': port, 'address': address.removeprefix('topic://'), 'container': f'jms-{address}', 'count': case.count,
        'bytes': body_bytes(case), 'topic': case.origin == 'topic', 'groups': ','.join(case.group_ids()) or False,
        'ttl_ms': case.expiry == 'long' and HOUR * 1000, 'duplicate_ids': case.mark == 'duplicate id',
        'no_ids': not case.has_ids}
    job = jms.start('pipeline', settings, result)
    job.wait(HANG_SECONDS)
    job.finish()
    assert len(result.sent) == case.count, f'Qpid JMS has sent {len(result.sent)} messages: {result.errors}'


class Reader(MessagingHandler):
    def __init__(self, into: list[int], outcome: Any) -> None:
        super().__init__(prefetch=0, auto_accept=False)
        self.into, self.outcome, self.is_closing = into, outcome, False

    def on_message(self, event: Any) -> None:
        if self.is_closing:  # Its outcome would not be sent, so the next reader would count it again.
            return
        content = event.message.body
        self.into.append(int((content if isinstance(content, str) else bytes(content).decode())[1:5]))
        self.settle(event.delivery, self.outcome)


def empty(port: int, queues: dict[str, list[int]], complete: Callable[[], bool],
          outcome: Any = Delivery.ACCEPTED) -> None:
    """Reads until the queues are silent: briefly if `complete`, and otherwise for PATIENCE."""
    with connect(port) as connection:
        readers = {address: Reader(into, outcome) for address, into in queues.items()}
        links = [connection.create_receiver(address, credit=20_000, handler=reader)
                 for address, reader in readers.items()]
        idle = 0.0
        while idle < (0.4 if complete() else PATIENCE):
            before = [link.credit for link in links]
            run_for(connection, 0.2)
            idle = idle + 0.2 if before == [link.credit for link in links] else 0
        for reader in readers.values():
            reader.is_closing = True

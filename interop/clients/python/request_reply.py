"""Request-reply with Proton: request_reply.py HOST:PORT server|client|structs QUEUE COUNT"""
import base64
import datetime
import json
import sys

from proton import Message
from proton.utils import BlockingConnection, SyncRequestResponse


def serve(connection: BlockingConnection, queue: str, count: int) -> None:
    """The text of a request says which of its ids the reply carries."""
    requests, relay = connection.create_receiver(queue), connection.create_sender(None)
    for _ in range(count):
        request = requests.receive()
        ids = {'correlation-id': request.correlation_id, 'message-id': request.id}
        relay.send(Message(f're: {request.body}', address=request.reply_to, correlation_id=ids.get(request.body)))
        requests.accept()


def ask(connection: BlockingConnection, queue: str, count: int) -> None:
    service = SyncRequestResponse(connection, queue)
    for number in range(count):
        reply = service.call(Message(f'request {number}'))
        if reply.body != f're: request {number}':
            sys.exit(f'wrong reply to request {number}: {reply}')


def check_orders(connection: BlockingConnection, queue: str, count: int) -> None:
    """Checks the order of ../../client/requests.cpp, and returns it in the same form with the next id."""
    order = {'id': 2**40, 'customer': 'Zo\u00eb "Z"', 'express': True, 'total': 12.5, 'weight': 0.1, 'table': 2**32 - 1,
             'cup': 'large', 'note': None, 'placed': 1769860800123, 'token': b'\x00\xff',
             'lines': [{'item': 'tea', 'count': 2}]}
    placed = datetime.datetime(2026, 1, 31, 12, 0, 0, 123000, datetime.UTC)
    orders, seen = connection.create_receiver(queue), connection.create_sender(f'{queue}.seen')
    for _ in range(count):
        message = orders.receive()
        reply: object = order | {'id': 2**40 + 1, 'unknown': [1, {}]}
        if message.content_type == 'application/json':
            found = json.loads(bytes(message.body))
            assert datetime.datetime.fromisoformat(found['placed']) == placed, found
            found |= {'placed': order['placed'], 'token': base64.b64decode(found['token'])}
            reply = json.dumps(order | {'id': 2**40 + 1, 'placed': placed.isoformat(), 'token': 'AP8='}).encode()
        else:
            found = message.body | {'weight': round(message.body['weight'], 6)}
        assert found == order, found
        seen.send(Message(reply))
        orders.accept()


def main(host: str, role: str, queue: str, count: str) -> None:
    connection = BlockingConnection(f'amqp://guest:guest@{host}', timeout=120, allowed_mechs='PLAIN',
                                    allow_insecure_mechs=True)
    {'server': serve, 'client': ask, 'structs': check_orders}[role](connection, queue, int(count))
    connection.close()


if __name__ == '__main__':
    main(*sys.argv[1:])

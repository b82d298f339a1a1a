"""Request-reply with Proton: request_reply.py HOST:PORT server|client QUEUE COUNT"""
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


def main(host: str, role: str, queue: str, count: str) -> None:
    connection = BlockingConnection(f'amqp://guest:guest@{host}', timeout=120, allowed_mechs='PLAIN',
                                    allow_insecure_mechs=True)
    (serve if role == 'server' else ask)(connection, queue, int(count))
    connection.close()


if __name__ == '__main__':
    main(*sys.argv[1:])

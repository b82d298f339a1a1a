"""A minimal AMQP 0-9-1 client for the test broker on 127.0.0.1.

    amqp091.py PORT QUEUE publish           publishes "tea" with text that AMQP 1.0 forbids
    amqp091.py PORT QUEUE auto-delete       declares an auto-delete queue
    amqp091.py PORT QUEUE expect BODY...    fails unless the next messages have these bodies
"""
import socket
import struct
import sys

METHOD, HEADER, BODY = 1, 2, 3


def short(text: bytes) -> bytes:
    return bytes([len(text)]) + text


def long(text: bytes) -> bytes:
    return struct.pack('>I', len(text)) + text


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(('127.0.0.1', port), 60)
        self.input = self.socket.makefile('rb')
        self.channel = 0
        self.socket.sendall(b'AMQP\0\0\x09\x01')
        self.read()  # connection.start
        self.call(10, 11, long(b'') + short(b'PLAIN') + long(b'\0guest\0guest') + short(b'en_US'), (10, 30))
        self.method(10, 31, struct.pack('>HIH', 1, 131072, 0))  # tune-ok
        self.call(10, 40, short(b'/') + b'\0\0', (10, 41))  # open
        self.channel = 1
        self.call(20, 10, b'\0', (20, 11))  # channel.open

    def write(self, kind: int, payload: bytes) -> None:
        self.socket.sendall(struct.pack('>BH', kind, self.channel) + long(payload) + b'\xce')

    def read(self) -> bytes:
        size = struct.unpack('>BHI', self.input.read(7))[2]
        return self.input.read(size + 1)[:-1]

    def method(self, class_id: int, method_id: int, arguments: bytes) -> None:
        self.write(METHOD, struct.pack('>HH', class_id, method_id) + arguments)

    def call(self, class_id: int, method_id: int, arguments: bytes, expected: tuple[int, int]) -> None:
        self.method(class_id, method_id, arguments)
        reply = self.read()
        assert struct.unpack_from('>HH', reply) == expected, reply

    def publish(self, queue: bytes) -> None:
        self.call(85, 10, b'\0', (85, 11))  # confirm.select
        self.method(60, 40, b'\0\0' + short(b'') + short(queue) + b'\0')
        headers = b''.join(short(key) + value for key, value in (
            (b'k\xff', b'S' + long(b'v')), (b'x-\xc3\xb6', b'S' + long(b'\xfe')),
            (b'x-numbers', b'A' + long(b'I\0\0\0\1')), (b'table', b'F' + long(short(b'a') + b't\1'))))
        # content-type, content-encoding, headers, message-id, type and app-id
        properties = (struct.pack('>H', 0xe0a8) + short('text/plain; name=größe'.encode()) + short(b'identity')
                      + long(headers) + short(b'\xfd') * 3)
        self.write(HEADER, struct.pack('>HHQ', 60, 0, 3) + properties)
        self.write(BODY, b'tea')
        assert struct.unpack_from('>HH', self.read()) == (60, 80)  # basic.ack

    def get(self, queue: bytes) -> bytes:
        self.call(60, 70, b'\0\0' + short(queue) + b'\1', (60, 71))
        self.read()  # the content header
        return self.read()

    def close(self) -> None:
        self.channel = 0
        self.call(10, 50, struct.pack('>H', 200) + short(b'') + bytes(4), (10, 51))


def main(port: str, queue: str, action: str, *bodies: str) -> None:
    connection = Connection(int(port))
    if action == 'publish':
        connection.publish(queue.encode())
    elif action == 'auto-delete':
        connection.call(50, 10, b'\0\0' + short(queue.encode()) + b'\x08' + long(b''), (50, 11))
    received = [connection.get(queue.encode()) for _ in bodies]
    connection.close()
    if received != [body.encode() for body in bodies]:
        sys.exit(f'received {received}')


if __name__ == '__main__':
    main(*sys.argv[1:])

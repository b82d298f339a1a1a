"""Edits of a broker's frames that make it look dead or unwilling."""
import contextlib
import pathlib
import socket
import sys
import threading
from collections.abc import Iterator

sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / folder) for folder in ('probe', 'support', 'azure')]
import probe_harness as amqp


@contextlib.contextmanager
def absent() -> Iterator[str]:
    """The URL of a port that is reserved, and on which nobody listens."""
    with socket.socket() as unused:
        unused.bind(('127.0.0.1', 0))
        yield f'amqp://127.0.0.1:{unused.getsockname()[1]}'


class Kill:
    """Loses the nth frame of a kind. From then on, every connection ends at the broker's next frame."""

    def __init__(self, kind: bytes, nth: int = 1) -> None:
        self.kind, self.left = kind, nth
        self.retried = threading.Event()

    def __call__(self, frame: bytes) -> bytes:
        if self.left <= 0 and frame.startswith(b'AMQP'):
            self.retried.set()
        self.left -= frame[8:11] == self.kind
        if self.left <= 0:
            raise OSError
        return frame


def refuse_links(frame: bytes) -> bytes:
    kind = frame[8:11]
    if kind == amqp.ATTACH:
        why = amqp.error('amqp:unauthorized-access', 'not for you')
        return (amqp.changed(amqp.changed(frame, 5, amqp.NULL), 6, amqp.NULL)
                + amqp.framed(frame, amqp.DETACH, amqp.fields_of(frame)[1], amqp.TRUE, why))
    return b'' if kind in (amqp.FLOW, amqp.TRANSFER, amqp.DETACH) else frame


def reject_messages(frame: bytes) -> bytes:
    return amqp.changed(frame, 4, b'\x00\x53\x25\x45') if amqp.has(frame, amqp.DISPOSITION, 0, amqp.TRUE) else frame

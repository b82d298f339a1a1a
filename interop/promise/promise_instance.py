"""One process of a case's program, behind a relay that notes which messages pass."""
import contextlib
import os
import signal
import socket
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import IO, Protocol

from cutting_relay import Relay
from jobs import HANG_SECONDS
from promise_cases import COMMANDS, MOVERS, Case
from promise_messages import NUMBER


class Observer(Protocol):
    def on_delivery(self, instance: 'Instance', n: int) -> None: ...
    def handle(self, instance: 'Instance', n: int) -> str: ...
    def on_done(self, instance: 'Instance', n: int) -> None: ...
    def on_log(self, text: str) -> None: ...


@dataclass
class Setup:
    agent: str
    sluice: str
    port: int
    source: str
    target: str


def start_thread(function: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


class Tap(Relay):
    def __init__(self, broker_port: int, on_number: Callable[[int, bool], None]) -> None:
        self.on_number, self.refused = on_number, threading.Event()
        super().__init__(broker_port, is_amqp=False)

    def serve(self, client: socket.socket) -> None:
        if self.is_down:
            self.refused.set()
        super().serve(client)

    def read(self, source: socket.socket) -> Iterator[bytes]:
        from_broker, tail = source.getsockname()[1] != self.port, b''
        for chunk in super().read(source):
            for found in NUMBER.finditer(tail + chunk):
                self.on_number(int(found[1]), from_broker)
            tail = (tail + chunk)[-5:]
            yield chunk


class Instance:
    def __init__(self, case: Case, setup: Setup, observer: Observer) -> None:
        self.case, self.setup, self.observer = case, setup, observer
        self.held: set[int] = set()
        self.forwarded: set[int] = set()  # A copy has passed the relay.
        self.is_interrupted, self.error = False, ''
        self.cleanup = contextlib.ExitStack()
        self.tap = self.cleanup.enter_context(contextlib.closing(Tap(setup.port, self.on_number)))
        is_command = case.way in COMMANDS
        # A command that reconnects must not outlive a test that is killed.
        command = ['setpriv', '--pdeathsig', 'KILL', *(self.command_line() if is_command else [setup.agent])]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.has_ended = threading.Event()
        self.readers = [start_thread(self.read_printed if is_command else self.read_reports, self.process.stdout),
                        start_thread(self.read_log, self.process.stderr)]
        if not is_command:
            self.tell(self.job_line())

    def command_line(self) -> list[str]:
        way, sluice, url = self.case.way, self.setup.sluice, f'amqp://127.0.0.1:{self.tap.port}'
        separator = '' if self.case.broker == 'rabbitmq4' else '/'
        source, target = url + separator + self.setup.source, url + separator + self.setup.target
        reconnect = ['--reconnect'] * self.case.reconnect
        if way == 'sluice-restore':
            dump = self.cleanup.enter_context(tempfile.NamedTemporaryFile(prefix='sluice-dump.')).name
            return ['sh', '-c', '"$0" recv "$1" --drain --format json >"$3" && "$0" send "$2" --input json "$3"',
                    sluice, source, target, dump]
        if way == 'sluice-channel-recv':
            return [sluice, 'channel', 'recv', self.setup.source, url, '--capacity', str(self.case.count)]
        if way == 'sluice-move':
            return [sluice, 'move', source, target, *reconnect, *['--follow'] * self.case.reconnect]
        return [sluice, 'recv', source, *reconnect]

    def job_line(self) -> str:
        case = self.case
        backend = self.cleanup.enter_context(socket.create_server(('127.0.0.1', 0)))
        self.cleanup.callback(backend.shutdown, socket.SHUT_RDWR)
        start_thread(self.accept_handlers, backend)
        line = (f'0 {case.way} port {self.tap.port} address {self.setup.source} backend {backend.getsockname()[1]} '
                f'concurrency {case.concurrency} capacity {case.count}' + ' reconnect 1' * case.reconnect)
        if case.target == 'none':
            return line
        key = 'to' if not case.is_typed else 'to_topic' if case.target == 'topic' else 'to_queue'
        return f'{line} {key} {self.setup.target}'

    def tell(self, line: str) -> None:
        assert self.process.stdin
        with contextlib.suppress(BrokenPipeError):
            os.write(self.process.stdin.fileno(), f'{line}\n'.encode())

    def on_number(self, n: int, from_broker: bool) -> None:
        if from_broker:
            self.observer.on_delivery(self, n)
        elif self.case.way in MOVERS:
            self.process_here(n)
        else:
            self.forwarded.add(n)

    def process_here(self, n: int) -> None:
        """A command has no handler. The reader of its output, or the line to its target, takes that part."""
        self.observer.handle(self, n)
        self.observer.on_done(self, n)

    def accept_handlers(self, backend: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                start_thread(self.answer_handler, backend.accept()[0])

    def answer_handler(self, handler: socket.socket) -> None:
        with contextlib.suppress(OSError), handler, handler.makefile('rb') as questions:
            for line in questions:
                handler.sendall(self.observer.handle(self, int(line)).encode() + b'\n')

    def read_reports(self, output: IO[bytes]) -> None:
        for line in output:
            event, _, text = line.decode(errors='replace').strip().removeprefix('0 ').partition(' ')
            if event == 'done':
                self.observer.on_done(self, int(text))
            elif event == 'log':
                self.observer.on_log(text)
            elif event == 'error':
                self.error = text
            elif event == 'end':
                self.has_ended.set()
        if not self.has_ended.is_set():
            self.error = f'the program has exited with status {self.process.wait()}'
        self.has_ended.set()

    def read_printed(self, output: IO[bytes]) -> None:
        for line in output:
            if found := NUMBER.match(line):
                self.process_here(int(found[1]))
        if status := self.process.wait():
            self.error = f'exit status {status}'
        self.has_ended.set()

    def read_log(self, output: IO[bytes]) -> None:
        for line in output:
            self.observer.on_log(line.decode(errors='replace').strip())

    def request_stop(self) -> None:
        if self.case.way not in COMMANDS:
            self.tell('0 stop')
        elif self.case.way != 'sluice-restore':  # That must end by itself, because its file is not read afterwards.
            self.process.send_signal(signal.SIGINT)

    def finish(self) -> None:
        """Waits for the end that has been requested."""
        has_ended = self.has_ended.wait(HANG_SECONDS)
        assert self.process.stdin
        self.process.stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(HANG_SECONDS if has_ended else 0)
        is_hung = self.process.poll() is None
        self.process.kill()
        self.process.wait()
        self.cleanup.close()
        for reader in self.readers:
            reader.join()
        if is_hung:
            raise TimeoutError('the program does not end')

"""Compares the fields that Sluice, Qpid JMS and Proton write by default. fields.toml explains each difference."""
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cells import PLAIN
from frame_relay import relay
from jobs import HANG_SECONDS, Agent
from proton import Array, Data, Described, Message
from proton_client import connect
from queue_admin import Admin
from verdict import Result

# The fields of each list, by descriptor. `=` gives the standard's default; of a field with `?` only presence counts.
TERMINUS = 'address? durable=0 expiry-policy=session-end timeout=0 dynamic=false dynamic-node-properties'
EXTENSIONS = 'offered-capabilities desired-capabilities properties'
LISTS = {
    0x10: 'container-id? hostname max-frame-size=4294967295 channel-max=65535 idle-time-out=0 outgoing-locales '
          f'incoming-locales {EXTENSIONS}',
    0x12: 'name? handle? role snd-settle-mode=2 rcv-settle-mode=0 source target unsettled incomplete-unsettled=false '
          f'initial-delivery-count? max-message-size=0 {EXTENSIONS}',
    0x14: 'handle? delivery-id? delivery-tag? message-format settled=false more=false rcv-settle-mode state '
          'resume=false aborted=false batchable=false',
    0x27: 'delivery-failed=false undeliverable-here=false message-annotations',
    0x28: f'{TERMINUS} distribution-mode filter default-outcome outcomes capabilities',
    0x29: f'{TERMINUS} capabilities',
    0x70: 'durable=false priority=4 ttl first-acquirer=false delivery-count=0',
    0x73: 'message-id? user-id to? subject reply-to correlation-id content-type content-encoding absolute-expiry-time '
          'creation-time? group-id group-sequence reply-to-group-id',
}
SECTIONS = {0x70: 'header', 0x71: 'delivery-annotations', 0x72: 'message-annotations', 0x73: 'properties',
            0x74: 'application-properties', 0x75: 'data', 0x76: 'sequence', 0x77: 'value', 0x78: 'footer'}
OUTCOMES = {0x24: 'accepted', 0x25: 'rejected', 0x26: 'released', 0x27: 'modified'}


def text(value: Any) -> str:
    if isinstance(value, Array | dict):
        return ' '.join(sorted(re.sub(r'amqp:(\w+):list', r'\1', item) for item in value))
    return str(value).lower() if isinstance(value, bool) else str(int(value) if isinstance(value, int) else value)


def flatten(path: str, value: Any) -> Iterator[tuple[str, str]]:
    if not isinstance(value, Described):
        yield path, text(value)
        return
    yield path, OUTCOMES.get(value.descriptor) or (text(value.value) if isinstance(value.value, dict) else 'set')
    for declaration, item in zip(LISTS.get(value.descriptor, '').split(), value.value, strict=False):
        name, _, default = declaration.partition('=')
        if item is not None and text(item) != default:
            varies = name.endswith('?') or name == 'max-message-size'  # That depends on the machine's memory.
            yield from flatten(f'{path}.{name.rstrip("?")}', 'set' if varies else item)


def fields_of(frame: bytes) -> Iterator[tuple[str, str]]:
    rest = b'' if frame.startswith(b'AMQP') else frame[4 * frame[4]:]
    while rest:
        data = Data()
        rest = rest[data.decode(rest):]
        value = data.get_object()
        if value.descriptor == 0x12:
            yield from flatten('receiver' if value.value[2] else 'sender', value)
        elif value.descriptor in SECTIONS:
            yield from flatten(f'message.{SECTIONS[value.descriptor]}', value)
        elif value.descriptor in LISTS:
            yield from flatten('open' if value.descriptor == 0x10 else 'transfer', value)


def observe(admin: Admin, agent: Agent | None) -> dict[str, str]:
    """Sends and receives one text message with the agent, or else with Proton."""
    frames = []

    def record(frame: bytes) -> bytes:
        frames.append(frame)
        return frame

    with admin.queue(PLAIN) as queue, relay(admin.port, upstream=record) as url:
        port = int(url.rpartition(':')[2])
        if agent:
            result = Result()
            settings = queue | {'port': port, 'count': 1, 'bytes': 100, 'once': True,
                                'action': 'accept', 'times': 0}
            for entry in 'send', 'receive':
                agent.start(entry, settings, result).wait(HANG_SECONDS)
            assert result.done == [0] and not result.errors, result
        else:
            with connect(port) as connection:
                connection.create_sender(queue['address']).send(Message('text'))
                connection.create_receiver(queue['address']).receive()
    return dict(field for frame in frames for field in fields_of(frame))


def check(admin: Admin, sluice: Agent, jms: Agent) -> bool:
    clients = [observe(admin, agent) for agent in (sluice, jms, None)]
    seen = {name: [client.get(name, '') for client in clients] for name in set().union(*clients)}
    differences = {name: values for name, values in seen.items() if len(set(values)) > 1}
    entries = tomllib.loads(Path(__file__).with_suffix('.toml').read_text())['difference']
    explained = {name: values for entry in entries if entry.pop('reason') for name, values in entry.items()}
    for name in sorted(differences | explained):
        if differences.get(name) != explained.get(name):
            print(f'{name}: Sluice, JMS and Proton write {seen.get(name)}, but fields.toml has {explained.get(name)}')
    print(f'{len(differences)} of {len(seen)} fields differ')
    return differences == explained

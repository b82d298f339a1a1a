#!/usr/bin/env python3
"""The `sluice` command loses no message and drops no protection.

    safety.py SLUICE CLASS[.TEST]...

Embedded starts its own broker. The other classes run under with-broker.
"""

import base64
import collections
import contextlib
import json
import os
import pty
import random
import re
import select
import signal
import socket
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request
import uuid
from pathlib import Path

import everyday
import moving
from everyday import PATIENCE, Node

COMPLETION = Path(__file__).resolve().parents[2] / "tools/completion/sluice.bash"


def control_broker(command: str, *arguments: str) -> None:
    name = os.environ["BROKER_NAME"]
    script = Path(__file__).resolve().parents[1] / "brokers" / name / name
    subprocess.run([script, command, "--dir", os.environ["BROKER_DIR"], *arguments], check=True)


def described(code, *fields):
    content = b"".join(fields)
    return bytes([0, 0x53, code, 0xC0, len(content) + 1, len(fields)]) + content


def frame(code, *fields, payload=b""):
    body = described(code, *fields) + payload
    return struct.pack(">IBBH", len(body) + 8, 2, 0, 0) + body


def read_frame(connection):
    size = connection.recv(4, socket.MSG_WAITALL)
    return size + connection.recv(int.from_bytes(size, "big") - 4, socket.MSG_WAITALL)


class Gateway(socketserver.BaseRequestHandler):
    """Forwards a connection with SASL PLAIN to the port that `server.ports` has for its hostname."""

    def handle(self):
        client = self.request
        header = client.recv(8, socket.MSG_WAITALL)
        mechanisms = described(0x40, b"\xa3\x05PLAIN")
        client.sendall(header + struct.pack(">IBBH", len(mechanisms) + 8, 2, 1, 0) + mechanisms)
        login = read_frame(client)
        port = next(port for name, port in self.server.ports.items() if name in login)
        with socket.create_connection(("127.0.0.1", port)) as broker, contextlib.suppress(OSError):
            broker.sendall(header)
            broker.recv(8, socket.MSG_WAITALL)
            read_frame(broker)
            broker.sendall(login)
            while ready := select.select([client, broker], [], [], PATIENCE)[0]:
                if not (data := ready[0].recv(65536)):
                    break
                (broker if ready[0] is client else client).sendall(data)


class OtherNode(socketserver.BaseRequestHandler):
    """Forwards a connection to `server.target`, and changes the container id in that broker's open."""

    def handle(self) -> None:
        client = self.request
        with socket.create_connection(("127.0.0.1", self.server.target)) as broker, contextlib.suppress(OSError):
            while ready := select.select([client, broker], [], [], PATIENCE)[0]:
                if not (data := ready[0].recv(65536)):
                    break
                if ready[0] is client:
                    broker.sendall(data)
                else:
                    client.sendall(re.sub(rb"(?s)(\x00S\x10(?:\xc0..|\xd0.{8})\xa1.).", rb"\1_", data))


class RawSender:
    """Sends on the link 'l' to the address 'q' what the library would refuse to encode."""

    def __init__(self, connection, is_server, properties=b"@"):
        self.connection = connection
        connection.settimeout(PATIENCE)
        connection.sendall(b"AMQP\0\1\0\0")
        self.read(8)
        window, name = b"\x70\x7f\xff\xff\xff", b"\xa1\1q"
        termini = described(0x28, name), described(0x29, name)
        for code, *fields in (
            (0x10, name, *[b"@"] * 8, properties),
            (0x11, b"\x60\0\0" if is_server else b"@", b"C", window, window),
            (0x12, b"\xa1\1l", b"C", b"B", b"@", b"@", *termini, b"@", b"@", b"C"),
        ):
            if is_server:
                self.wait_for(code)
            connection.sendall(frame(code, *fields))
        self.wait_for(0x13)

    def read(self, size):
        data = b""
        while len(data) < size:
            part = self.connection.recv(size - len(data))
            if not part:
                raise ConnectionError("closed")
            data += part
        return data

    def wait_for(self, *codes):
        while True:
            body = self.read(int.from_bytes(self.read(4), "big") - 4)[4:]
            if body and body[2] in codes:
                return body[2]

    def transfer(self, payload, more=False):
        fields = b"C", b"C", b"\xa0\1t", b"C", b"B", b"A" if more else b"B"
        self.connection.sendall(frame(0x14, *fields, payload=payload))


class Shell(unittest.TestCase):
    """Runs shell lines in an empty directory, with the broker in $H and a queue in $Q."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="sluice-cli.")))
        host, queue = self.broker()
        path = f"{Path(everyday.SLUICE).parent}:{os.environ['PATH']}"
        self.environment = {**os.environ, "PATH": path, "H": host, "Q": f"{host}/{queue}"}

    def broker(self):
        return f"guest:guest@127.0.0.1:{os.environ['BROKER_PORT']}", f"cli.{uuid.uuid4().hex}"

    def start(self, line, stdout=subprocess.PIPE, stdin=subprocess.PIPE):
        process = subprocess.Popen(["bash", "-eo", "pipefail", "-c", line], cwd=self.folder, env=self.environment,
            stdin=stdin, stdout=stdout, stderr=subprocess.PIPE, start_new_session=True, bufsize=0)
        self.enterContext(process)
        self.addCleanup(lambda: process.poll() is None and os.killpg(process.pid, signal.SIGKILL))
        return process

    def finish(self, process, status=0, says="", stdin=b""):
        out, errors = process.communicate(stdin, timeout=PATIENCE)
        self.errors = errors.decode()
        self.assertEqual(process.returncode, status, (process.args[-1], self.errors))
        self.assertIn(says, self.errors)
        return out

    def sh(self, line, status=0, says="", stdin=b""):
        return self.finish(self.start(line), status, says, stdin)

    def drain(self, options=""):
        messages = [json.loads(line) for line in self.sh(f"sluice recv $Q --drain --format json {options}").splitlines()]
        return [{key: m[key] for key in m if key != "delivery_tag"} for m in messages]

    def values(self, options=""):
        return [m["value"] for m in self.drain(options)]

    def relay(self, name, delay=0):
        """Sets the variable `name` to $Q, reached through a relay."""
        port = self.environment["H"].rsplit(":", 1)[1]
        relay = self.enterContext(moving.Relay(int(port), delay))
        self.environment[name] = self.environment["Q"].replace(port, str(relay.port), 1)
        return relay

    def declare_subscription(self) -> None:
        """Gives the Artemis topic $Q.news the queue $NAME.sub."""
        name = self.environment["NAME"] = self.environment["Q"].split("/")[1]
        queue = {"name": f"{name}.sub", "address": f"{name}.news", "routing-type": "MULTICAST"}
        self.environment["BODY"] = json.dumps([json.dumps(queue)])
        self.sh('sluice send $H/activemq.management -b "$BODY" -P _AMQ_ResourceName=broker -P _AMQ_OperationName=createQueue')

    def move_across_a_cut(self, options=""):
        """Moves from $Q.from to $Q. The cut loses acceptances on their way to the source."""
        relay, writing = self.relay("R"), self.relay("W")
        writing.allow(0)
        mover = self.start(f"exec sluice move $R.from $W --reconnect --window 100 --json {options}")
        self.assertTrue(writing.pass_only(20_000))
        relay.allow(0)
        writing.allow(float("inf"))
        time.sleep(0.5)
        relay.cut()
        relay.allow(float("inf"))
        return json.loads(self.finish(mover))["summary"]

    def check_move_behind_a_group(self):
        send = "sluice send $Q --capability queue --group-id g"
        self.sh(f"{send} -s 90k")
        self.start("exec sluice recv $Q --capability queue --prefetch 1").stdout.read(1)
        self.sh(f"{send} -c 20; sluice move $Q $Q.to", 1, "does not deliver")
        self.sh("sluice recv $Q --drain --capability queue", 1, "still has messages")

    def check_move_beside_a_producer(self, options, source="$Q", backlog=100):
        self.sh(f"seq {backlog} | sluice send $Q - --capability queue")
        producer = self.start(f"exec sluice send $Q -b new -c 100000 --message-id 'm{{}}' --capability queue {options}")
        self.sh(f"sluice move {source} $Q.to")
        self.assertIsNone(producer.poll())
        moved = self.sh("sluice recv $Q.to --drain --capability queue").split()
        self.assertEqual([int(body) for body in moved if body != b"new"], list(range(1, backlog + 1)))

    def check_hostnames_name_one_queue(self):
        for options in "", "--copy", "--timeout 1", "--copy --follow":
            self.sh(f"sluice move $Q?hostname=a $Q?hostname=b {options}", 2, "are the same queue")
        self.sh("sluice move $Q $Q?hostname=b --copy -c 1", 2, "are the same queue")
        self.sh("sluice move guest:guest@${Q#*@}?hostname=a ${Q#*@}?hostname=b --copy", 2, "are the same queue")

    def check_full_target_gets_no_advice_for_programmers(self, full):
        self.sh(f"seq 10 | sluice send $Q -; sluice move $Q {full} --timeout 2", 1, "no message was accepted")
        self.assertNotIn("sluice: warning", self.errors)

    def check_interrupted_send_gets_no_advice_for_programmers(self, full):
        sender = self.start(f"exec sluice send {full} -c 100000")
        self.assertIn(b"waiting", sender.stderr.readline())
        sender.send_signal(signal.SIGINT)
        self.finish(sender, 1, "interrupted")
        self.assertNotIn("sluice: warning", self.errors)

    def check_move_of_dead_letters_that_fail_again(self, dead_letters, options="--durable"):
        mark = uuid.uuid4().hex
        self.environment["S"] = f"run = 'r{mark}'"
        self.sh(f"sluice send $Q -b same -c 50 -P run=r{mark} --capability queue {options}")
        self.sh("sluice recv $Q -c 50 --ack reject --capability queue")
        self.addCleanup(self.sh, f'sluice recv {dead_letters} --selector "$S" --drain --capability queue')
        # Artemis dead-letters after a write to its journal, and its browser sees no later arrival.
        browse = f'sluice recv {dead_letters} --selector "$S" --browse --drain --capability queue'
        self.sh(f"until [ $({browse} | wc -l) = 50 ]; do sleep 0.1; done")
        self.start("exec sluice recv $Q --ack reject --format none --capability queue")
        self.sh(f'sluice move {dead_letters} $Q --selector "$S" --reset-delivery-count', says="moved 50 to")

    def sections_of_small_parts(self, count):
        """Sends a body of which each read gives one row, as from a slow pipe. Returns the sizes of its sections."""
        rows = [b"%09d\n" % n for n in range(count)]
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with ours, theirs:
            sender = self.start("exec sluice send $Q --capability queue --file - --no-spool", stdin=theirs)
            theirs.close()
            for row in rows:
                ours.send(row)
        self.finish(sender, stdin=None)
        message = json.loads(self.sh("sluice recv $Q --capability queue -c 1 --format json"))
        self.assertEqual(base64.b64decode(message["data"]), b"".join(rows))
        return message["types"]["data"]

    def check_small_parts_are_joined(self):
        self.assertEqual(self.sections_of_small_parts(12_000), [10] * 1000 + [110_000])

    def check_line_break_in_the_password_is_named(self):
        self.environment["SLUICE_PASSWORD"] = "guest\n"
        self.sh("sluice send ${Q#*@} --user guest -b x", 2, "the password contains a line break")

    def check_long_selector(self):
        self.environment["S"] = "tile IN ('x'," + ",".join(f"'{n:097}'" for n in range(1000)) + ")"
        self.sh("for tile in y x; do sluice send $Q.from -b $tile -P tile=$tile; done")
        self.assertEqual(self.sh('sluice move $Q.from $Q -c 1 --selector "$S"; sluice recv $Q -c 1 --selector "$S"'), b"x\n")


class Embedded(Shell):
    def broker(self):
        self.node = Node("--queue", "full:length_max=2,full=withhold")
        self.addCleanup(self.node.kill)
        return f"127.0.0.1:{self.node.port}", "q"

    def inject(self, hexadecimal):
        with socket.create_connection(("127.0.0.1", self.node.port)) as connection:
            sender = RawSender(connection, is_server=False)
            sender.transfer(bytes.fromhex(hexadecimal))
            sender.wait_for(0x15)

    def on_terminal(self, line):
        ours, theirs = pty.openpty()
        self.finish(self.start(line, stdout=theirs))
        os.close(theirs)
        shown = b""
        with contextlib.suppress(OSError):
            while part := os.read(ours, 4096):
                shown += part
        os.close(ours)
        return shown.decode()

    def memory_limit(self):
        """Empty for a sanitizer build, which cannot start with a limited address space."""
        limit = "ulimit -c 0 -v 1000000;"
        return limit if self.start(f"{limit} sluice --version").wait(PATIENCE) == 0 else ""

    def test_an_unreadable_message_stays_in_the_queue(self):
        self.inject("005377 a104 636166e9")
        for options in ("-c 1 --ack release", "-c 1 --ack modify", "-c 1 --ack none", "--drain", "--drain --format json"):
            self.sh(f"sluice recv $Q {options}", 1, "--format raw")
        self.assertEqual(self.sh("sluice recv $Q --drain --format raw"), b"caf\xe9")

    def test_a_body_that_is_not_bytes_does_not_block_raw_output(self):
        body = ["x" * 3_000_000]
        self.sh("sluice send $Q --input json -; sluice send $Q -b next", stdin=json.dumps({"value": body}).encode())
        self.assertEqual(self.sh("sluice recv $Q --drain --format raw", 1, "1 not readable"), b"next")
        self.assertEqual(self.values(), [body])

    def test_a_message_without_a_body_is_zero_bytes(self):
        self.inject("005377 40")
        self.inject("005373 c00401 a10161")
        self.assertEqual(self.sh("sluice recv $Q -c 2 --format raw", says="2 accepted"), b"")

    def test_an_adaptive_prefetch_takes_no_more_than_the_count(self):
        self.sh("seq 3000 | sluice send $Q -")
        self.assertEqual(len(self.sh("sluice recv $Q -c 2500 --trace").splitlines()), 2500)
        self.assertEqual(self.errors.count("transfer"), 2500)
        self.assertEqual(self.values(), [str(n) for n in range(2501, 3001)])

    def test_returned_messages_are_shown_once(self):
        self.sh("seq 3 | sluice send $Q -")
        for ack in ("release", "modify", "none"):
            self.assertEqual(self.values(f"--ack {ack} --prefetch 2"), ["1", "2", "3"])
        receiver = self.start("exec sluice recv $Q --ack modify --trace")
        self.assertEqual([receiver.stdout.readline() for _ in range(3)], [b"1\n", b"2\n", b"3\n"])
        receiver.send_signal(signal.SIGINT)
        self.assertEqual(self.finish(receiver, says="3 modified"), b"")
        self.assertEqual(self.errors.count("transfer"), 3)
        self.assertEqual([m["header"]["delivery_count"] for m in self.drain()], [2, 2, 2])

    def test_existing_files_are_kept(self):
        self.sh("printf mine > m1.part; for b in a b; do sluice send $Q -b $b; sluice recv $Q --drain --output-file 'm{}'; done")
        self.assertEqual(self.sh("cat m1 m2 m1.part"), b"abmine")
        self.sh("sluice send $Q -b c; sluice recv $Q --output-file m1", 2, "already exists")
        self.sh("sluice recv $Q --output-file missing/m", 2, "cannot write")
        self.assertEqual(self.sh("sluice recv $Q --output-file m1 --overwrite; cat m1", says="replacing"), b"c")

    def test_concurrent_receivers_share_a_file_pattern(self):
        self.sh("seq 200 | sluice send $Q -; for i in 1 2; do sluice recv $Q -c 100 --output-file 'm{}' & done; wait")
        self.assertEqual(sorted(int(f.read_text()) for f in self.folder.iterdir()), list(range(1, 201)))

    def test_format_and_file_are_separate_options(self):
        self.sh("seq 2 4 | sluice send $Q -; sluice recv $Q -c 1 -o f", 2, "unknown option '-o'")
        self.sh("sluice recv $Q --format jsno", 2, "json")
        self.assertEqual(self.sh("sluice recv $Q -n 2 --timeout 1m --format text --output-file f; cat f"), b"2\n3\n")
        self.assertIn(b'"value":"4"', self.sh("sluice recv $Q --drain --format json --output-file 'j{}'; cat j1"))

    def test_piped_input_is_one_data_section(self):
        for size in (300_000, 1 << 20, 2_500_000):
            body = random.Random(size).randbytes(size)
            self.sh("sluice send $Q --file -", stdin=body)
            (message,) = self.drain()
            self.assertNotIn("types", list(message))
            self.assertEqual(base64.b64decode(message["data"]), body)
        self.sh("TMPDIR=missing sluice send $Q --file -", says="several data sections", stdin=body)
        (message,) = self.drain()
        self.assertGreater(len(message["types"]["data"]), 1)
        self.assertEqual(base64.b64decode(message["data"]), body)

    def test_a_peer_that_may_read_a_body_as_it_arrives_gets_each_part(self):
        self.assertEqual(self.sections_of_small_parts(1200), [10] * 1200)

    def test_expired_messages_are_restored_only_with_a_new_time_to_live(self):
        dump = "\n".join(json.dumps({"value": n, "properties": {"absolute_expiry_time": {"@timestamp": at}}})
                         for n, at in enumerate((1000, 2000, 0, 4_000_000_000_000)))
        summary = json.loads(self.sh("sluice send $Q --input json - --json", 1, stdin=dump.encode()))["summary"]
        self.assertEqual((summary["expired"], summary["failed_lines"]), (2, "1-2"))
        self.assertEqual(self.values(), [2, 3])
        self.sh("sluice send $Q --input json - --ttl 1h", stdin=dump.encode())
        self.assertEqual(self.values(), [0, 1, 2, 3])

    def test_lines_are_read_as_editors_save_them(self):
        for encoding in ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"):
            self.sh("sluice send $Q -", stdin="\ufeffa\r\n\u4e0a\r\n".encode(encoding))
            self.assertEqual(self.values(), ["a", "\u4e0a"])
        self.sh("sluice send $Q -", 1, "UTF-16", stdin="a\nb\n".encode("utf-16-le"))
        self.sh("sluice send $Q - --raw-lines", stdin="\ufeffa\r\n".encode())
        self.assertEqual(self.sh("sluice recv $Q --drain --format raw"), "\ufeffa\r".encode())

    def test_a_line_that_is_not_text_stops_the_send_with_its_number_and_cause(self) -> None:
        for lines, cause, sent in (
            (b"a\ncaf\xe9\nb\n", "line 2 is not UTF-8, and may be Windows-1252", ["a"]),
            ("\u3042\u3044\n\u3046\u3048\n".encode("utf-16-le"), "line 2 has a NUL byte, as UTF-16", []),
            ("a\nb".encode("utf-16") + b"\0\xdc", "line 2 is not valid UTF-16", []),
            (b"a\rb\r", "line 1 has a carriage return", []),
        ):
            self.sh("sluice send $Q -", 1, cause, stdin=lines)
            self.assertEqual(self.values(), sent)
        self.sh("sluice send $Q -b $'caf\\xe9'", 2, "--as-data")
        self.assertEqual(self.sh("sluice send $Q - --as-data; sluice recv $Q --format raw -c 1", stdin=b"caf\xe9\r\n"), b"caf\xe9")

    def test_lines_that_are_sent_as_data_need_not_be_text(self) -> None:
        self.sh("sluice send $Q - --as-data", stdin=b"a\nb\rx\nc\0\xe9\n")
        self.assertEqual([base64.b64decode(m["data"]) for m in self.drain()], [b"a", b"b\rx", b"c\0\xe9"])

    def test_a_users_file_opens_in_every_marked_encoding(self) -> None:
        users = self.folder / "users"
        self.sh("echo secret | sluice passwd users me --stdin")
        text = users.read_text()
        for encoding in "utf-8-sig", "utf-16", "utf-32":
            users.write_text(text, encoding=encoding)
            self.assertEqual(self.sh("sluice passwd users --list | cut -d' ' -f1"), b"me\n")

    def test_messages_are_durable_unless_a_flag_or_their_header_says_otherwise(self) -> None:
        def is_durable(line: str, **members: object) -> bool:
            text = json.dumps({"value": 1, **members}).encode()
            message = json.loads(self.sh(f"sluice {line}; sluice recv $Q -c 1 --format json", stdin=text))
            return bool(message.get("header", {}).get("durable"))

        for options in "-b x", "-", "--file -", "--input json -":
            self.assertTrue(is_durable(f"send $Q {options}"), options)
            self.assertTrue(is_durable(f"send $Q {options} --settled --durable"), options)
            self.assertFalse(is_durable(f"send $Q {options} --settled"), options)
            self.assertFalse(is_durable(f"send $Q {options} --durable=false"), options)
        self.assertTrue(is_durable("send $Q --input json -", header={"priority": 7}, delivery_tag="AA=="))
        self.assertFalse(is_durable("send $Q --input json -", header={"durable": False}))

    def test_move_adds_no_header(self) -> None:
        self.inject("005377 a10161")
        self.assertNotIn("header", json.loads(self.sh("sluice move $Q $Q.to; sluice recv $Q.to -c 1 --format json")))

    def test_a_plain_string_in_a_binary_field_is_sent_as_its_own_bytes(self) -> None:
        lines = (json.dumps({"properties": {"user_id": name}, "value": 1}) for name in ("john", "guest", {"@binary": "AP8="}))
        self.sh("sluice send $Q --input json -", stdin="\n".join(lines).encode())
        self.assertEqual([base64.b64decode(m["properties"]["user_id"]["@binary"]) for m in self.drain()],
                         [b"john", b"guest", b"\0\xff"])

    def test_a_password_does_not_stay_in_the_process_list(self) -> None:
        for arguments in "me:hush@$Q", "$Q -u me -p hush", "$Q -u me -phush", "$Q -u me --password=hush&hush", "$Q -u me --password hush":
            receiver = self.start("exec sluice recv " + arguments.replace("&", r"\&"))
            self.sh("sluice send $Q -b x")
            self.assertEqual(receiver.stdout.readline(), b"x\n")
            shown = Path(f"/proc/{receiver.pid}/cmdline").read_bytes()
            receiver.terminate()
            self.finish(receiver)
            self.assertNotIn(b"hush", shown)
            self.assertIn(b"recv", shown)

    def test_the_wait_for_a_broker_does_not_hide_a_mistake(self) -> None:
        self.absent_broker()
        self.sh("sluice send amqps://$Q -b x --wait-for-broker", 2, "without TLS")
        self.sh("sluice send $L --file missing --wait-for-broker", 2, "cannot read missing")
        self.sh("sluice recv $L --output-file missing/f --wait-for-broker", 2, "cannot write missing/f")

    def test_bench_names_the_connections_that_its_pairs_need(self) -> None:
        self.sh("sluice bench --embedded --pairs 200", 2, "--connections 2")

    def test_move_returns_few_messages_if_the_target_is_nearly_full(self) -> None:
        node = Node("--queue", "small:length_max=3")
        self.addCleanup(node.stop)
        self.sh("seq 1000 | sluice send $Q -")
        summary = json.loads(self.sh(f"sluice move $Q {node.url('small')} --json", 1))["summary"]
        self.assertEqual(summary["moved"], 3)
        self.assertLessEqual(summary["returned"] + summary["unknown"], 4)

    def test_move_opens_its_whole_window_for_a_topic_or_if_that_is_given(self) -> None:
        node = Node("--topic", "news")
        self.addCleanup(node.stop)
        for source, options in (node.url("news"), ""), (node.url("jobs"), "--window 2000"):
            mover = self.start(f"exec sluice move {source} $Q --timeout 3 --trace {options}")
            self.assertTrue(any(b"link-credit=1" in line and b"->" in line for line in mover.stderr))
            self.sh(f"sluice send {source} -b x")
            self.finish(mover, says="link-credit=2000")

    def test_move_refuses_a_topic_unless_it_is_asked_for(self) -> None:
        node = Node("--topic", "news")
        self.addCleanup(node.kill)
        self.sh(f"seq 5 | sluice send $Q -; sluice move $Q {node.url('news')}", 2, "--to-capability topic")
        self.assertEqual(self.length(), 5)
        self.sh(f"sluice move $Q {node.url('news')} --to-capability topic", says="moved 5")

    def test_new_messages_do_not_take_the_place_of_counted_ones_unnoticed(self) -> None:
        for number, options in enumerate(("--copy", "")):
            relay = self.relay("R")
            relay.allow(0)
            self.sh(f"sluice send $Q.{number} -c 2000 -b old")
            mover = self.start(f"exec sluice move $Q.{number} $R.to --window 10 {options}")
            self.assertTrue(relay.pass_only(10_000))
            self.sh(f"sluice send $Q.{number} -c 20 -b new --priority 9")
            relay.allow(float("inf"))
            self.finish(mover, 1, "new ones are delivered ahead of them")

    def test_move_takes_a_backlog_of_mixed_priorities(self) -> None:
        self.sh("for priority in 1 9 4; do sluice send $Q -c 10 --priority $priority; done")
        self.sh("sluice move $Q $Q.copy --copy; sluice move $Q $Q.to", says="moved 30 to")

    def test_a_ttl_needs_a_unit(self):
        for bare in 0, 60, 0.5:
            self.sh(f"sluice send $Q -b x --ttl {bare}", 2, "needs a unit")
        self.sh("sluice send $Q.zero -b x --ttl 0ms; sluice send $Q -b y --ttl 1h")
        self.assertNotIn("warning", self.errors)
        self.assertEqual(self.values(), ["y"])

    def absent_broker(self):
        """Sets $L to a queue on a port that refuses connections. Returns a function that starts a broker there."""
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        host = "127.0.0.1:%d" % holder.getsockname()[1]
        self.environment["L"] = f"{host}/q"
        return lambda options="": self.start(f"exec sluice node --listen {host} {options}")

    def waiting(self, line):
        process = self.start(f"exec sluice {line} --wait-for-broker")
        self.assertIn(b"waiting for the broker", process.stderr.readline())
        return process

    def test_commands_wait_for_a_broker_that_starts_late(self):
        start_broker = self.absent_broker()
        self.sh("sluice send $Q -b moved")
        receiver = self.waiting("recv $L -c 2")
        others = [self.waiting(line) for line in ("send $L -b sent --reconnect", "move $Q $L", "move $L.empty $Q")]
        start_broker()
        for process in others:
            self.finish(process)
        self.assertEqual(sorted(self.finish(receiver).split()), [b"moved", b"sent"])

    def test_only_the_flag_waits_for_a_first_connection_and_it_does_not_reconnect(self):
        self.absent_broker()
        self.sh("sluice send $L -b x --reconnect --timeout 1h", 2, "refused")
        receiver = self.start("exec sluice recv $Q --wait-for-broker")
        self.sh("sluice send $Q -b x")
        self.assertEqual(receiver.stdout.readline(), b"x\n")
        self.node.kill()
        self.finish(receiver, 1)

    def test_the_wait_for_a_broker_ends_at_the_timeout_or_a_signal(self):
        self.absent_broker()
        for line in "send $L -b x", "recv $L", "move $Q $L":
            self.sh(f"sluice {line} --wait-for-broker --timeout 0.3", 2, "no connection within --timeout")
            process = self.waiting(line)
            process.send_signal(signal.SIGTERM)
            self.finish(process, 2, "interrupted")

    def test_the_wait_for_a_broker_ends_at_a_refused_login(self):
        start_broker = self.absent_broker()
        self.sh("echo right | sluice passwd users me --stdin")
        sender = self.waiting("send me:wrong@$L -b x")
        start_broker("--users users")
        self.finish(sender, 2, "refused the user or password")
        self.sh("SLUICE_PASSWORD=$'right\\n' sluice send $L --user me -b x", 2, "the password contains a line break")

    def test_passwd_reads_files_as_editors_save_them(self):
        self.sh("echo old | sluice passwd users me --stdin")
        users = self.folder / "users"
        users.write_bytes(b"\xef\xbb\xbf" + users.read_bytes().splitlines()[-1] + b" \r\n")
        self.sh("sluice passwd users me --stdin", stdin="new\r\n".encode("utf-16"))
        node = Node("--users", str(users))
        self.addCleanup(node.kill)
        self.sh(f"sluice send {node.url('q')} -u me -p new -b x", says="1 accepted")
        users.write_bytes(b"# users\r" + users.read_bytes().replace(b"\n", b"\r"))
        self.sh("echo 'padded ' | sluice passwd users you --stdin", says="ends with a space")
        self.assertEqual(self.sh("sluice passwd users --list | cut -d' ' -f1"), b"me\nyou\n")

    def test_browsing_does_not_claim_to_have_accepted(self):
        self.sh("seq 2 | sluice send $Q -")
        self.sh("sluice recv $Q --browse --drain", says="received 2: 2 browsed")

    def test_a_dump_can_be_sent_again(self):
        self.sh("sluice send $Q -b x -P n:int=5 -P zip=01234 -P v:string=1.10 -P price=2.5 -P d:double=nan")
        self.inject("005375 a00161 005375 a00162")
        self.inject("005373 c00401 a10161")
        before = self.drain("--browse")
        self.assertEqual(before[0]["application_properties"], {"n": 5, "zip": "01234", "v": "1.10", "price": 2.5, "d": "NaN"})
        self.assertEqual(before[0]["types"]["application_properties"]["map"]["n"], "int")
        self.sh("sluice recv $Q --drain --json > dump; sluice send $Q --input json - < dump")
        self.assertEqual(self.drain(), [{"header": {"durable": True}} | message for message in before])
        self.sh("sluice send $Q --input json - --durable=false", stdin=json.dumps(before[0], indent=2).encode())
        self.assertFalse(self.drain()[0]["header"]["durable"])

    def test_a_bad_dump_stops_at_its_line(self):
        dump = b'{"value":1}\n\n{"application_properties":{"list":[]}}\n{"value":3}\n'
        self.sh("sluice send $Q --input json -", 1, "line 3", stdin=dump)
        self.assertEqual(self.values(), [1])

    def test_a_json_body_is_shown_as_json(self):
        for body in (b'{\n"a": [1.0, "\xc2\x9b"]}\n', b'1,"value":"forged"'):
            self.sh("sluice send $Q --file - --content-type 'application/json; charset=utf-8'", stdin=body)
        valid, invalid = self.drain()
        self.assertEqual(valid["json"], {"a": [1, "\x9b"]})
        self.assertFalse({"json", "value"} & set(invalid))
        self.sh("sluice send $Q --input json -", stdin=json.dumps(valid).encode() + b'\n{"json": [2]}')
        self.assertEqual([m["data"] for m in self.drain()], [valid["data"], "WzJd"])

    def test_an_address_may_look_like_a_url(self):
        self.sh("sluice send $H/queue://news -b x")
        self.assertEqual(self.sh("sluice recv $H -a queue://news --drain"), b"x\n")

    def test_an_address_beside_another_path_is_refused_with_the_remedy(self):
        for command in "send $Q -b x", "recv $Q --drain":
            self.sh(f"sluice {command} -a other", 2, "the path 'q' of the URL would be ignored")
        self.sh("sluice send $Q -a other --vhost q -b x")
        self.assertEqual(self.sh("sluice recv $H/other --drain"), b"x\n")

    def test_two_channel_receivers_write_whole_lines_to_one_pipe(self):
        for name in "ab":
            self.sh(f"sluice channel send {name} $H --capacity 6000", stdin=(name * 200 + "\n").encode() * 6000)
        both = self.sh("(sluice channel recv a $H -n 6000 & sluice channel recv b $H -n 6000; wait) | cat")
        self.assertEqual(sorted(both.split()), [b"a" * 200] * 6000 + [b"b" * 200] * 6000)

    def test_two_receivers_write_whole_lines_to_one_pipe(self):
        for name in "ab":
            self.sh(f"sluice send $H/{name} -", stdin=(name * 200 + "\n").encode() * 30000)
        both = self.sh("(sluice recv $H/a -c 30000 & sluice recv $H/b -c 30000; wait) | cat")
        self.assertEqual(collections.Counter(both.split()), {b"a" * 200: 30000, b"b" * 200: 30000})

    def test_empty_protection_options_are_refused(self):
        client = "tls-ca tls-cert tls-key tls-server-name user sasl sasl-mechanism"
        for command, options in (
            ("node -l 127.0.0.1:0", "users tls-cert tls-client-ca websocket-origin"),
            ("audit --listen 127.0.0.1:0 --forward $H --forward-tls", "listen-tls tls-ca"),
            ("passwd users me --no-password", "read write manage"),
            ("send amqps://$Q -b x", client),
            ("channel stat c amqps://$H", client),
        ):
            for option in options.split():
                self.sh(f"sluice {command} --{option} ''", 2, f"--{option}: the value is empty")

    def test_protection_that_would_be_ignored_is_refused(self):
        for command in ("send $Q -b x", "recv ws://$H -a q", "bench --embedded", "channel stat c $H"):
            for option in ("ca f", "cert f", "key f", "key-password p", "server-name n", "insecure"):
                self.sh(f"sluice {command} --tls-{option}", 2, "amqps://")
        self.sh("sluice send amqps://$Q -b x --tls-ca f --tls-insecure", 2, "only one")
        self.sh("sluice send $Q -b x --sasl plain --sasl-mechanism SCRAM-SHA-256", 2, "only one")
        self.sh("sluice send $Q -b x -p secret", 2, "needs a user")
        self.sh("SLUICE_TLS_KEY_PASSWORD=p sluice send $Q -b only")
        self.assertEqual(self.values(), ["only"])

    def test_no_error_repeats_a_password(self):
        for arguments in ("$U", "u:hush@$H", "channel $U", "send $Q $U", "recv $Q $U", "recv $Q -c $U", "recv $Q --ack=$U",
                "send $Q -f$U", "node -l $U", "audit $U", "audit --listen 127.0.0.1:0 --forward $U",
                "--password=hush send $Q", "-p hush", "recv $Q --pasword hush", "node -phush", "passwd f me hush"):
            out = self.sh(f"U=amqp://u:hush@$H; sluice {arguments}", 2)
            self.assertNotIn("hush", self.errors + out.decode())

    def test_control_characters_are_escaped_on_terminals_only(self):
        body = "a\x1b[31m\x9b\u00e9"
        self.sh(f"sluice send $Q -b '{body}'; sluice channel send c $H --capacity 1 --body '{body}'")
        for command in (*(f"recv $Q --browse -c 1 --format {f}" for f in ("text", "json", "raw")), "channel recv c $H -n 1"):
            self.assertRegex(self.on_terminal(f"sluice {command}"), r"a\\(x|u00)1b\[31m\\u009b\u00e9", command)
        self.assertEqual(self.sh("sluice recv $Q -c 1").decode(), body + "\n")

    def test_a_sender_waits_for_credit_within_bounded_memory(self):
        limit = self.memory_limit()
        for body in ("-s 4MiB -c 1000", "--file /dev/null"):
            sender = self.start(f"{limit} exec sluice send $H/full {body}")
            self.assertIn(b"waiting for credit", sender.stderr.readline())
            sender.send_signal(signal.SIGINT)
            self.finish(sender, 1, "sluice send: interrupted")
        if limit:
            self.sh(f"{limit} sluice send $Q -s 1GiB", 1, "out of memory")

    def test_an_endless_message_does_not_exhaust_memory(self):
        limit = self.memory_limit()
        options = "--sasl none --link-name l" + ("" if limit else " --message-size-max 10M")
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(PATIENCE)
        receiver = self.start(f"{limit} sluice recv 127.0.0.1:{server.getsockname()[1]}/q {options}")
        with server.accept()[0] as connection, contextlib.suppress(ConnectionError):
            sender = RawSender(connection, is_server=True)
            for _ in range(20_000):
                sender.transfer(bytes(60_000), more=True)
        self.finish(receiver, 1, "size")

    def test_a_message_above_the_size_limit_stays_in_the_queue(self):
        self.sh("sluice send $Q -s 100k; sluice recv $Q -c 1 -t 2 --message-size-max 1k", 1)
        self.assertEqual(len(self.drain()), 1)

    def length(self, url="$Q"):
        return json.loads(self.sh(f"sluice node stat {url} --json"))["messages"]

    def test_bench_leaves_the_messages_of_others(self):
        self.sh("seq 3 | sluice send $Q -")
        for size in (100, 1):
            self.sh(f"! sluice bench $Q --seconds 0.2 --rate 50 -s {size}", says="did not send")
        self.assertEqual(self.values(), ["1", "2", "3"])

    def test_bench_stops_at_a_message_that_arrives_during_the_run(self):
        bench = self.start("exec sluice bench $Q --seconds 50 --rate 20 --trace")
        while b"transfer" not in bench.stderr.readline():
            self.assertIsNone(bench.poll())
        self.sh("sluice send $Q -b mine")
        self.finish(bench, 1, "did not send")
        self.assertEqual(self.values(), ["mine"])

    def test_bench_removes_its_queues(self):
        for options in ("--pairs 2 --durable", "-s 1"):
            self.sh(f"sluice bench $H --seconds 0.2 --rate 100 {options}")
        self.assertNotIn(b"bench", self.sh("sluice node list $H"))

    def test_draining_into_one_raw_file_is_refused(self):
        self.sh("seq 3 | sluice send $Q -; sluice recv $Q --drain --output-file f", 2, "--format json, put {}")
        self.assertEqual(self.values(), ["1", "2", "3"])

    def test_a_message_stays_in_the_queue_until_it_has_left_the_pipe(self) -> None:
        self.sh("seq 1000 | sluice send $Q -")
        for options in "--drain", "--drain --format raw", "-c 5", "--ack reject":
            self.sh(f"sluice recv $Q {options} | sleep 1", 1, "Broken pipe")
        self.sh("sluice recv $Q --drain | (sleep 1; dd bs=1 count=5 status=none)", 1, ": 2 accepted")
        self.assertEqual(self.values(), [str(n) for n in range(3, 1001)])

    def test_a_failing_output_is_given_one_message_more_than_it_has_confirmed(self) -> None:
        self.sh("seq 1000 | sluice send $Q -")
        for options in "--drain", "-c 900", "--prefetch 100", "--drain --format raw", "--ack reject":
            for output in "| sleep 0.5", "> /dev/full":
                self.sh(f"sluice recv $Q {options} --trace {output}", 1, "return to the broker")
                self.assertEqual(self.errors.count("transfer"), 1, (options, output))
        self.sh("sluice recv $Q --drain --trace | (dd bs=1 count=18 status=none; sleep 0.5)", 1, ": 9 accepted")
        self.assertLessEqual(self.errors.count("transfer"), 19)
        self.assertEqual(self.values(), [str(n) for n in range(10, 1001)])

    def test_the_first_signal_ends_a_run_whose_reader_has_stalled(self) -> None:
        for size, options in ("10", ""), ("1M", ""), ("1M", "--format raw"), ("1M", "--json 2>&1"):
            with self.subTest(size=size, options=options):
                self.sh(f"sluice send $Q -s {size} -c 3")
                receiver = self.start(f"exec sluice recv $Q {options}")
                receiver.stdout.read(1)
                receiver.terminate()
                self.assertEqual(receiver.wait(PATIENCE), 1)
                self.assertEqual(len(self.drain()), 3)

    def receivers(self, name: str = "jobs") -> list[tuple[str, str]]:
        """The two commands that print what they receive, each after a command that sends it lines."""
        return [(f"sluice send $H/{name} -", f"sluice recv $H/{name}"),
                (f"sluice channel send {name}.channel $H --capacity 10", f"sluice channel recv {name}.channel $H")]

    def test_a_signal_repeats_no_job_of_a_worker_that_is_still_reading(self) -> None:
        self.sh("seq 100 199 | sluice send $Q -")
        receiver = self.start("exec sluice recv $Q")
        done = [receiver.stdout.read(4) for _ in range(20)]
        time.sleep(0.5)  # The command writes up to as many lines ahead.
        receiver.terminate()
        while job := receiver.stdout.read(4):
            done.append(job)
            time.sleep(0.15)
        self.finish(receiver)
        self.assertEqual([int(job) for job in done + self.values()], list(range(100, 200)))

    def test_a_signal_that_comes_twice_as_from_gnu_timeout_is_one_request(self) -> None:
        judged = 0
        while judged < 3:
            self.sh("sluice send $Q -b 12")
            receiver = self.start("exec sluice recv $Q")
            receiver.stdout.read(1)
            began = time.monotonic()
            receiver.terminate()
            time.sleep(0.01)
            receiver.terminate()
            is_prompt = time.monotonic() - began < 0.1
            receiver.stdout.read()
            receiver.wait(PATIENCE)
            left = self.values()
            if is_prompt:
                self.assertEqual((receiver.returncode, left), (0, []))
                judged += 1

    def test_a_reader_that_waits_for_the_exit_does_not_hang(self) -> None:
        runs = []
        for size in 10, 200_000:  # The larger one blocks the write.
            for send, receive in self.receivers(f"jobs{size}"):
                self.sh(f"printf '%0{size}d\\n' 0 | {send}")
                runs.append((self.start(f"exec {receive} -c 1 -t 2"), receive, size))
        self.sh("sluice send $Q -b 1")
        with_notes = self.start("exec sluice recv $Q -c 1 -t 6 2>&1")
        self.assertEqual(with_notes.wait(PATIENCE), 1)
        for receiver, receive, size in runs:
            receiver.wait(PATIENCE)
            self.finish(receiver, 1, "read it before you wait")
            self.assertEqual(len(self.sh(f"{receive} -c 1")), size + 1)

    def test_a_late_reader_is_waited_for_if_ending_would_lose_messages(self) -> None:
        topic = "$H/news --capability topic"
        channel = "once $H --capacity 10 --at-most-once"
        self.sh(f"seq 2 | sluice channel send {channel}")
        late = [self.start(f"sluice {receive} -c 2 -t 2 | (sleep 5; cat)")
                for receive in (f"recv {topic}", f"channel recv {channel}")]
        while late[0].poll() is None:
            self.sh(f"sluice send {topic} -b 1; sleep 0.2")
        self.assertEqual([self.finish(receiver) for receiver in late], [b"1\n1\n", b"1\n2\n"])

    def test_a_pipe_that_another_writer_keeps_full_does_not_count_as_unread(self) -> None:
        self.sh("sluice send $Q -b 1")
        ours, theirs = os.pipe()
        with open(ours, "rb", buffering=0) as pipe:
            self.start("exec yes", stdout=theirs)
            pipe.read(1)
            receiver = self.start("exec sluice recv $Q -c 1 -t 2", stdout=theirs)
            os.close(theirs)
            shown, began = b"", time.monotonic()
            while receiver.poll() is None and (spent := time.monotonic() - began) < PATIENCE:
                shown += pipe.read(4096 if spent < 4 else 1000).translate(None, b"y\n")
                time.sleep(0.4 if spent < 4 else 0.001)
            self.finish(receiver)
        self.assertEqual((shown, self.values()), (b"1", []))

    def test_a_reader_that_has_begun_may_pause_for_longer_than_the_timeout(self) -> None:
        self.assertEqual(self.sh("seq 3 | sluice send $Q -; sluice recv $Q -t 0.5 | (read; sleep 3.5; cat)"), b"2\n3\n")

    def test_a_full_pipe_that_does_not_block_is_waited_for(self) -> None:
        for send, receive in self.receivers():
            self.sh(f"printf '%0300000d\\n' 0 | {send}")
            ours, theirs = os.pipe()
            os.set_blocking(theirs, False)
            receiver = self.start(f"exec {receive} -c 1", stdout=theirs)
            os.close(theirs)
            with open(ours, "rb") as pipe:
                first = pipe.read(1)
                time.sleep(0.2)
                self.assertEqual(len(first + pipe.read()), 300_001)
            self.finish(receiver)

    def test_another_writer_to_the_pipe_does_not_hold_up_a_run(self) -> None:
        for block in 1000, 4096:
            self.sh("seq 5 | sluice send $Q -")
            ours, theirs = os.pipe()
            with open(ours, "rb", buffering=0) as pipe:
                other = self.start("exec yes", stdout=theirs)
                pipe.read(1)
                receiver = self.start("exec sluice recv $Q -c 5", stdout=theirs)
                os.close(theirs)
                shown, deadline = b"", time.monotonic() + PATIENCE
                while receiver.poll() is None and time.monotonic() < deadline:
                    shown += pipe.read(block).translate(None, b"y\n")
                    time.sleep(0.001)
                self.assertEqual((receiver.poll(), other.poll(), shown), (0, None, b"12345"))
            self.assertEqual(self.values(), [])

    def test_a_slow_reader_gets_each_message_once(self) -> None:
        for options in "--drain", "-c 1000", "--timeout 0.3":
            self.assertEqual(self.sh(f"seq 1000 | sluice send $Q -; sluice recv $Q {options} | (sleep 1; wc -l)"), b"1000\n")
            self.assertEqual(self.values(), [])

    def test_a_file_that_cannot_grow_ends_with_the_last_accepted_message(self) -> None:
        for output in "--format text --output-file f --overwrite", "> f":
            self.sh(f"seq 1000 2999 | sluice send $Q -; ulimit -f 1; sluice recv $Q --drain {output}", 1, "cannot write")
            self.assertEqual((self.folder / "f").read_text(), "".join(f"{n}\n" for n in range(1000, 1204)))
            self.assertEqual(self.values(), [str(n) for n in range(1204, 3000)])

    def test_a_message_is_not_accepted_before_its_file_is_synced(self) -> None:
        (self.folder / "sync.c").write_text("#include <errno.h>\nint fsync(int f) { errno = EIO; return -1; }\n")
        self.sh("cc -shared -fPIC sync.c -o sync.so; seq 3 | sluice send $Q -")
        failing = "ASAN_OPTIONS=verify_asan_link_order=0 LD_PRELOAD=./sync.so sluice recv $Q"
        for output in "--drain --format json --output-file a", "--drain > b", "--output-file c", "--drain --output-file 'd{}'":
            self.sh(f"{failing} {output}", 1, "Input/output error")
        self.assertEqual(self.values(), ["1", "2", "3"])

    def test_interrupted_raw_output_has_exactly_the_accepted_messages(self) -> None:
        self.sh("seq -f %099.0f 3000 | sluice send $Q -")
        receiver = self.start("exec sluice recv $Q --format raw")
        first = receiver.stdout.read(1)
        receiver.send_signal(signal.SIGINT)
        shown = first + self.finish(receiver)
        self.assertEqual(len(shown) + 99 * self.length(), 99 * 3000)

    def test_the_limit_on_unsettled_messages_ends_only_a_run_that_holds_them(self) -> None:
        node = Node("--unsettled-max", "10")
        self.addCleanup(node.kill)
        self.environment["Q"] = node.url("q")
        self.sh("seq 50 | sluice send $Q - -P k=1")
        for options in "--count 20", "--drain", "--timeout 0.5 --selector k=1":
            self.sh(f"sluice recv $Q --ack release {options}", 1, "unsettled_max")
        self.assertEqual(self.sh("sluice recv $Q --drain > f; wc -l < f"), b"50\n")

    def test_a_large_body_is_dumped_whole(self) -> None:
        text = 'a"\u00e9\n\U0001f600' * 30_000
        binary = base64.b64encode(text.encode()).decode()
        messages = [{"value": text}, {"value": {"@binary": binary}}, {"data": binary, "types": {"data": [1, 269_999]}}]
        self.sh("sluice send $Q --input json -", stdin="\n".join(map(json.dumps, messages)).encode())
        self.assertEqual([{key: m[key] for key in m if key != "header"} for m in self.drain()], messages)

    def test_a_dash_is_standard_output(self):
        self.sh("seq 4 | sluice send $Q -")
        self.assertEqual(self.sh("sluice recv $Q --output-file -"), b"1")
        self.assertIn(b'"value":"2"', self.sh("sluice recv $Q -c 1 --format json --output-file -"))
        self.assertEqual(self.sh("sluice recv $Q --drain --output-file -"), b"34")
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_a_replaced_file_keeps_its_mode(self):
        for mode in ("600", "664"):
            line = f"touch f; chmod {mode} f; sluice send $Q -b x; sluice recv $Q --output-file f --overwrite; stat -c %a f; cat f; ls"
            self.assertEqual(self.sh(line).decode(), f"{mode}\nxf\n")

    def test_draining_fails_at_messages_above_the_size_limit(self):
        self.sh("sluice send $Q -b a; sluice recv $Q --drain --message-size-max 1k")
        self.assertNotIn("warning", self.errors)
        self.sh("sluice send $Q -s 5k; sluice recv $Q --drain --message-size-max 1k", 1, "larger than 1,000 bytes")
        self.assertEqual(self.length(), 1)

    def test_a_json_body_may_have_a_byte_order_mark(self):
        body = b'\xef\xbb\xbf{"a":1}'
        self.sh("sluice send $Q --file - --content-type application/json", stdin=body)
        self.sh("sluice recv $Q --drain --format json > dump; sluice send $Q --input json dump")
        (message,) = self.drain()
        self.assertEqual((message["json"], base64.b64decode(message["data"])), ({"a": 1}, body))
        self.sh("sluice send $Q --input json missing", 2, "cannot read missing")

    def test_the_lines_that_failed_are_named(self):
        node = Node("--queue", "q:length_max=3")
        self.addCleanup(node.kill)
        self.sh(f"seq 10 | sluice send {node.url('q')} -", 1, "lines that were not accepted: 4-10\n")
        summary = json.loads(self.sh(f"seq 2 | sluice send {node.url('q')} - --json", 1))["summary"]
        self.assertEqual(summary["failed_lines"], "1-2")

    def test_sending_gives_up_at_its_timeout(self):
        self.sh("sluice send $H/full -c 2")
        for sender in [self.start(f"sluice send $H/full {body} --timeout 3") for body in ("-b x", "--file /dev/null")]:
            self.finish(sender, 1, "timed out")

    def test_only_a_peer_that_stops_reading_is_said_to_block_publishers(self):
        relay = self.relay("R")
        relay.rate = 4e6
        self.sh("sluice send $R --size 20M")
        self.assertNotIn("blocking", self.errors)
        relay.allow(100_000)
        self.sh("sluice send $R --size 20M --timeout 5", 1, "waiting: the broker is blocking")
        self.assertIn("it is blocking publishers", self.errors)

    def send_across_a_cut(self, options, status=0):
        relay = self.relay("R")
        relay.allow(0)
        sender = self.start(f"exec sluice send $R --reconnect --json {options}")
        self.assertTrue(relay.pass_only(20_000))
        relay.cut()
        relay.allow(float("inf"))
        return json.loads(self.finish(sender, status))["summary"]

    def test_sending_goes_on_after_a_reconnect_and_counts_possible_duplicates(self):
        summary = self.send_across_a_cut("- < <(seq 2000)")
        self.assertEqual((summary["accepted"], summary["reconnects"]), (2000, 1))
        values = self.values()
        self.assertEqual(list(dict.fromkeys(values)), [str(n) for n in range(1, 2001)])
        self.assertGreaterEqual(summary["possible_duplicates"], max(len(values) - 2000, 1))

    def test_a_file_is_sent_again_after_a_reconnect_but_a_pipe_fails(self):
        for size in (100_000, 20_000_000):
            (self.folder / "f").write_bytes(random.Random(size).randbytes(size))
            summary = self.send_across_a_cut("--file f")
            self.assertEqual((summary["sent"], summary["accepted"], summary["octets"]), (1, 1, size))
            self.sh("sluice recv $Q --drain --format raw | cmp - f")
        self.assertEqual(self.send_across_a_cut("--file <(cat f)", 1)["accepted"], 0)
        self.assertEqual(self.drain(), [])

    def test_sending_during_an_outage_ends_at_the_timeout_or_an_interrupt(self):
        with self.relay("R"):
            timed, patient = [self.start(f"exec sluice send $R - --reconnect {option}") for option in ("-t 5", "")]
            for sender in timed, patient:
                sender.stdin.write(b"before\n")
            self.sh("sluice recv $Q -c 2")
        patient.stdin.write(b"after\n")
        self.finish(timed, 1, "timed out", stdin=b"after\n")
        patient.send_signal(signal.SIGINT)
        self.finish(patient, 1, "interrupted")

    def test_draining_goes_on_after_a_reconnect(self):
        for options in ("", "--prefetch 50"):
            self.sh("seq 2000 | sluice send $Q -")
            relay = self.relay("R")
            relay.allow(0)
            reader = self.start(f"sluice recv $R --drain --reconnect {options} | cat")
            self.assertTrue(relay.pass_only(20_000))
            relay.cut()
            relay.allow(float("inf"))
            self.assertEqual(len(set(self.finish(reader).split())), 2000)

    def test_headers_and_annotations_can_be_set(self):
        self.sh("sluice send $Q -b x -H a=b --annotation x-n=5")
        (message,) = self.drain()
        self.assertEqual((message["application_properties"], message["message_annotations"]), ({"a": "b"}, {"x-n": 5}))
        self.sh("sluice send $Q -b x --annotation n=5", 2, "x-")

    def test_a_rabbitmq_url_reaches_the_queue_that_a_program_uses(self):
        self.sh("sluice send $H -a /queues/orders -b slash; sluice send $H -a queues/plain -b plain")
        self.assertEqual(self.sh("for q in orders plain; do sluice recv $H/queues/$q --drain; done"), b"slash\nplain\n")

    def test_the_queues_of_a_node_can_be_listed_and_purged(self):
        self.sh("seq 3 | sluice send $Q -")
        listed = [json.loads(line) for line in self.sh("sluice node list $H --json").splitlines()]
        self.assertEqual({q["name"]: q["messages"] for q in listed}, {"full": 0, "q": 3})
        self.sh("sluice node purge $H/other -a q", 2, "would be ignored")
        self.sh("sluice node --stats purge $Q", 2, "after the subcommand")
        self.assertIn(b"3 messages removed", self.sh("sluice node purge $Q"))
        self.assertEqual(self.values(), [])
        self.sh("sluice node stat $H/missing", 2, "404")

    def test_the_metrics_have_the_length_of_each_queue(self):
        node = Node(metrics=True)
        self.addCleanup(node.kill)
        self.sh(f"sluice send {node.url('a%22b')} -c 2")
        with urllib.request.urlopen(f"http://127.0.0.1:{node.metrics_port}/metrics", timeout=PATIENCE) as reply:
            self.assertIn(b'sluice_node_queue_messages{queue="a\\"b"} 2\n', reply.read())

    def test_the_audit_summary_names_a_blocked_link(self):
        proxy = self.start("exec sluice audit --listen 127.0.0.1:0 --forward $H")
        port = re.search(r":(\d+) ->", proxy.stderr.readline().decode())[1]
        self.sh(f"sluice send 127.0.0.1:{port}/full -c 3 --timeout 3", 1)
        proxy.send_signal(signal.SIGINT)
        self.assertRegex(" ".join(self.finish(proxy).decode().split()), "blocked: producer to 'full' .* no credit")

    def test_move_keeps_messages_unchanged_and_in_order(self):
        self.sh("seq 300 | sluice send $H/from - -P n:int=5 --annotation x-a=b --message-id 'id-{}' --durable")
        self.sh("sluice move $H/from $Q --copy", says="copied 300")
        copies = self.drain()
        self.assertEqual([m["value"] for m in copies], [str(n) for n in range(1, 301)])
        self.sh("sluice move $H/from $Q -c 7", says="moved 7 to the target; the source has 293")
        self.sh("sluice move $H/from $Q --window 16", says="moved 293 to the target")
        self.assertEqual(self.drain(), copies)
        self.sh("sluice move $H/from $Q -c 1", 1, "moved 0")

    def test_move_takes_only_what_the_selector_matches(self):
        self.sh("for n in 1 2 3; do sluice send $Q -b $n -P n=$n; done")
        self.sh("sluice move $Q $H/to --selector 'n = 2'", says="moved 1")
        self.assertEqual(self.values(), ["1", "3"])

    def test_move_leaves_refused_messages_in_the_source(self):
        node = Node("--no-auto-create", "--queue", "q:length_max=3", "--container-id", "other")
        self.addCleanup(node.kill)
        self.sh(f"seq 10 | sluice send $Q -; sluice move $Q {node.url('typo')}", 2, "typo")
        summary = json.loads(self.sh(f"sluice move $Q {node.url('q')} --json", 1))["summary"]
        self.assertEqual((summary["moved"], summary["remaining"], summary["unknown"]), (3, 7, 0))
        self.assertEqual(self.values(), [str(n) for n in range(4, 11)])

    def test_an_interrupted_move_loses_nothing(self):
        self.sh("seq 10 | sluice send $Q -")
        mover = self.start("exec sluice move $Q $H/full")
        self.assertIn(b"waiting for the target", mover.stderr.readline())
        mover.send_signal(signal.SIGINT)
        self.finish(mover, 1, "moved 2 to the target")
        self.assertEqual(self.values(), [str(n) for n in range(3, 11)])

    def test_moving_a_queue_onto_itself_is_refused_under_any_url(self):
        self.sh("seq 50 | sluice send $Q -")
        for target in "$Q", f"localhost:{self.node.port}/q", "$Q --to-vhost other --follow", "$H/queues/q --copy":
            self.sh(f"sluice move $Q {target}", 2, "same queue")
        self.assertEqual(self.length(), 50)

    def test_move_refuses_two_hostnames_of_one_queue(self):
        self.sh("seq 20 | sluice send $Q -")
        self.check_hostnames_name_one_queue()
        self.assertEqual(self.length(), 20)

    def move_through_gateway(self, user, *target_options):
        """Moves five messages to a second broker that has this one's identity and port; returns the errors."""
        other = Node(*target_options)
        self.addCleanup(other.kill)
        gateway = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Gateway)
        gateway.ports = {b"east.invalid": self.node.port, b"west.invalid": other.port}
        self.addCleanup(gateway.server_close)
        self.addCleanup(gateway.shutdown)
        threading.Thread(target=gateway.serve_forever).start()
        queue = f"secret@127.0.0.1:{gateway.server_address[1]}/q?hostname="
        self.sh("seq 5 | sluice send $Q -")
        self.sh(f"sluice move 'ann:{queue}east.invalid' '{user}:{queue}west.invalid'", says="moved 5")
        errors = self.errors
        self.assertEqual(self.sh(f"sluice recv 127.0.0.1:{other.port}/q --drain"), b"1\n2\n3\n4\n5\n")
        return errors

    def test_a_gateway_can_choose_between_brokers_of_one_identity_by_the_hostname(self):
        for user in "ann", "bob":
            self.assertNotIn("same queue", self.move_through_gateway(user))

    def test_a_gateway_move_only_warns_if_the_brokers_cannot_be_compared(self):
        errors = self.move_through_gateway("ann", "--queue", "q", "--queues-max", "1")
        self.assertIn("warning: the source and the target are the same queue, unless", errors)

    def test_a_move_to_a_full_queue_prints_no_advice_for_programmers(self):
        self.check_full_target_gets_no_advice_for_programmers("$H/full")

    def test_a_failed_move_raises_no_delivery_count(self):
        # Each target takes one message and rejects the next. A large one often arrives just as the move ends.
        targets = [f"q{number}" for number in range(50)]
        node = Node("--container-id", "other", *(f"--queue={name}:length_max=1" for name in targets))
        self.addCleanup(node.kill)
        self.sh("sluice send $Q -", stdin=(b"x" * 100_000 + b"\n") * 80)
        for name in targets:
            self.sh(f"sluice move $Q 127.0.0.1:{node.port}/{name} --window 2000", 1, "is full")
        *left, _summary = map(json.loads, self.sh("sluice recv $Q --drain --json").splitlines())
        self.assertEqual([message["header"]["delivery_count"] for message in left], [0] * 30)

    def test_an_interrupted_send_prints_no_advice_for_programmers(self):
        self.check_interrupted_send_gets_no_advice_for_programmers("$H/full")

    def test_move_errors_name_the_options_of_each_end(self):
        self.sh("sluice move $Q $H/to --to-tls-insecure", 2, "--to-tls-insecure needs an amqps://")
        self.sh("sluice move $Q $H/to --from-password x", 2, "in --from-user or in the URL")
        self.sh("sluice move $Q $H/to --from-address other", 2, "or use --from-vhost")
        self.sh("sluice move $Q $H/to?vhost=a --to-vhost b", 2, "--to-vhost contradicts")
        self.sh("sluice move $Q $H", 2, "or give --to-address")

    def test_move_survives_kills_and_lost_connections(self):
        node = Node("--container-id", "other")
        self.addCleanup(node.kill)
        moving.check_recovery(self, (self.node.port, "q"), (node.port, "q"), count=3000, kills=2, window=50)

    def test_move_does_not_count_redeliveries_as_progress(self):
        for options, expected in (("", 2000), ("-c 1500", 1500)):
            self.sh("seq 2000 | sluice send $Q.from -")
            self.assertEqual(self.move_across_a_cut(options)["moved"], expected)
            self.assertEqual(len(set(self.values())), expected)

    def test_move_removes_an_expiry_time_that_has_passed(self) -> None:
        self.node = Node("--queue", "q:dead_letter=dead,dead_letter_expired=true")
        self.addCleanup(self.node.kill)
        self.environment["Q"] = self.node.url("dead")
        for _ in range(2):
            self.inject(f"005373 c01209 {'40' * 8} 83 00000000000003e8 005377 a10161")  # expired in 1970
        self.sh("sluice recv ${Q%dead}q --drain; sluice send $Q -b fresh --ttl 1h")
        self.sh("sluice move $Q $Q.copy --copy", says="copied 3 to the target, 2 of them without their expiry time")
        summary = json.loads(self.sh("sluice move $Q $Q.to --json"))["summary"]
        self.assertEqual((summary["moved"], summary["expired"], summary["remaining"]), (3, 2, 0))
        moved = [json.loads(line) for line in self.sh("sluice recv $Q.to --drain --format json").splitlines()]
        self.assertEqual([(m["value"], m.get("properties"), "ttl" in m.get("header", {})) for m in moved],
                         [("a", None, False), ("a", None, False), ("fresh", None, True)])

    def test_move_needs_few_round_trips_to_a_distant_source(self):
        node = Node("--container-id", "other")
        self.addCleanup(node.kill)
        self.relay("R", delay=0.06)
        self.sh(f"seq 1500 | sluice send $Q -; sluice move $R {node.url('q')} --trace", says="moved 1,500")
        self.assertLess(self.errors.count("drain"), 20)

    def test_move_requests_no_more_than_its_memory_limit_in_any_mode(self):
        node = Node(*(f"--queue=full{n}:length_max=1,full=withhold" for n in range(3)))
        self.addCleanup(node.kill)
        self.environment.update(H=f"127.0.0.1:{node.port}", Q=node.url("q"))
        movers = [self.start(f"sluice send $Q.{n} -s 10MiB -c 7 2>/dev/null; exec sluice move $Q.{n} $H/full{n} {options}")
            for n, options in enumerate(("", "-c 7", "--follow"))]
        for n, mover in enumerate(movers):
            self.assertIn(b"waiting for the target", mover.stderr.readline())
            self.assertGreaterEqual(json.loads(self.sh(f"sluice node stat $Q.{n} --json"))["ready"], 2)

    def test_move_does_not_take_a_timeout_while_disconnected_for_success(self):
        with self.relay("R"):
            mover = self.start("exec sluice move $R $H/to --reconnect --timeout 5")
            self.sh("sluice send $Q -b x; sluice recv $H/to -c 1")
        self.finish(mover, 1, "unavailable")

    def test_commands_fail_over_to_further_hosts(self):
        with self.relay("R"):
            mover = self.start("exec sluice move $R $R.to --follow --reconnect --from-failover $H --to-failover $H,$H")
            reader = self.start("exec sluice recv $R.to --reconnect --failover $H")
            self.sh("sluice send $Q -b before")
            self.assertEqual(reader.stdout.readline(), b"before\n")
        self.sh("sluice send $Q -b after")
        self.assertIn(b"after\n", reader.stdout)
        self.assertIsNone(mover.poll())
        self.sh("sluice recv $Q --failover $H", 2, "--reconnect")
        self.sh("sluice recv $Q --reconnect --failover $H/other", 2, "--failover takes a host")
        self.sh("sluice move $Q $H/to --reconnect --to-failover u:p@$H", 2, "--to-failover")

    def test_recv_fails_over_to_an_advertised_host(self):
        def compound(code, *items):
            return bytes([code, len(b"".join(items)) + 1, len(items)]) + b"".join(items)

        host = compound(0xC1, b"\xa3\x0cnetwork-host", b"\xa1\x09127.0.0.1", b"\xa3\4port", b"\x71" + self.node.port.to_bytes(4, "big"))
        properties = compound(0xC1, b"\xa3\x14failover-server-list", compound(0xC0, host))
        self.sh("sluice send $Q -b x")
        with socket.create_server(("127.0.0.1", 0)) as server:
            server.settimeout(PATIENCE)
            url = f"127.0.0.1:{server.getsockname()[1]}/q"
            reader = self.start(f"exec sluice recv {url} -c 1 --sasl none --link-name l --reconnect --advertised-hosts")
            with server.accept()[0] as connection:
                RawSender(connection, is_server=True, properties=properties)
        self.assertEqual(self.finish(reader), b"x\n")

    def test_move_resets_the_delivery_count_on_request(self):
        for option, expected in (("", 1), ("--reset-delivery-count", 0)):
            self.sh(f"sluice send $H/dead -b x --durable; sluice recv $H/dead -c 1 --ack modify; sluice move $H/dead $Q {option}")
            self.assertEqual(self.drain()[0]["header"].get("delivery_count", 0), expected)

    def test_move_keeps_a_large_body_with_and_without_edits(self) -> None:
        body = " ".join(map(str, range(1, 10_001)))
        for option, expected in (("", 1), ("--reset-delivery-count --duplicate-ids renew", 0)):
            self.sh("seq -s ' ' 10000 | sluice send $H/dead - -P _AMQ_DUPL_ID=old; sluice recv $H/dead -c 1 --ack modify")
            self.sh(f"sluice move $H/dead $Q {option}")
            [moved] = self.drain()
            self.assertEqual((moved["value"], moved["header"].get("delivery_count", 0)), (body, expected))
            self.assertNotEqual(moved.get("application_properties", {}).get("_AMQ_DUPL_ID"), "old")
            self.assertEqual("application_properties" in moved, bool(option))

    def test_help_fits_a_terminal_and_describes_every_option(self):
        listed = self.sh("sluice help").decode().split("Subcommands:\n")[1].split("\n\n")[0]
        self.assertNotIn("\n   ", listed)
        for command in (*re.findall(r"^  (\w+)", listed, re.M), "channel send", "channel recv", "node list"):
            text = self.sh(f"sluice help {command}").decode()
            self.assertIn(f"Usage: sluice {command} ", text)
            self.assertLessEqual(max(map(len, text.splitlines())), 80, command)
            self.assertEqual(re.findall(r"^  \S+(?: \S+)*\n(?!   )", text, re.M), [], command)

    def test_completion_follows_the_help(self):
        for typed, expected in (("se", "send"), ("recv --format j", "json"), ("send --cap", "--capability"),
                ("node pu", "purge"), ("node list --js", "--json"), ("move --to-sasl p", "plain"),
                ("channel de", "destroy"), ("send --sasl-mechanism EX", "EXTERNAL"), ("send --sasl p", "plain")):
            words = f"COMP_WORDS=(sluice {typed}); COMP_CWORD={len(typed.split())}"
            self.assertEqual(self.sh(f". '{COMPLETION}'; {words}; _sluice; echo -n ${{COMPREPLY[*]}}").decode(), expected)


class RabbitMQ4(Shell):
    @classmethod
    def setUpClass(cls):
        script = Path(__file__).resolve().parents[1] / "brokers/rabbitmq4/rabbitmq4"
        queues = [f"{kind}:cli.{kind}" for kind in ("classic", "quorum", "stream")]
        subprocess.run([script, "declare", "--dir", os.environ["BROKER_DIR"], "--", *queues], check=True)

    def fill(self, queue):
        self.environment["Q"] = f"{self.environment['H']}//queues/cli.{queue}"
        self.sh("seq 3 | sluice send $Q -")

    def test_browsing_is_refused_because_it_would_consume(self):
        for queue in ("quorum", "classic"):
            self.fill(queue)
            self.sh("sluice recv $Q --browse -t 1", 2, "RabbitMQ")
            self.assertEqual(self.values(), ["1", "2", "3"])

    def test_a_message_that_ends_the_session_fails_alone(self):
        lines = b'{"message_annotations": {"reserved": true}, "value": "refused"}\n{"value": "good"}\n'
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q")
        self.sh("sluice send $Q - --input json --no-validate --reconnect -t 20", 1, "1 accepted", stdin=lines)
        self.assertEqual(set(self.values()), {"good"})

    def test_small_parts_of_a_pipe_stay_within_the_limit_on_sections(self):
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q")
        self.check_small_parts_are_joined()

    def test_only_a_hostname_with_the_prefix_names_a_virtual_host(self):
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q; sluice rabbitmq declare $Q --vhost other; seq 3 | sluice send $Q -")
        self.sh("sluice move $Q?hostname=vhost:/ $Q?hostname=vhost:other --timeout 1", says="moved 3 to")
        self.sh("sluice move $Q?hostname=vhost:other $Q", says="moved 3 to")
        self.check_hostnames_name_one_queue()
        self.sh("sluice move $Q?hostname=a $Q?hostname=vhost:/ --timeout 1", 2, "are the same queue")

    def test_the_wait_for_a_broker_names_a_missing_virtual_host(self):
        self.sh("sluice recv $Q --vhost absent --wait-for-broker --timeout 10", 2, "virtual host 'absent' exists")

    def test_a_stream_can_be_browsed(self):
        self.fill("stream")
        for _ in range(2):
            self.assertEqual(self.sh("sluice recv $Q --browse -c 3"), b"1\n2\n3\n")

    def test_an_unlimited_copy_of_a_stream_to_another_url_of_it_is_refused(self) -> None:
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.relay("R")
        self.sh("sluice rabbitmq declare $Q --type stream; sluice move $Q $R --copy --timeout 1", 2, "may be the same queue")

    def test_a_sent_message_outlasts_a_restart(self) -> None:
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q --type classic; sluice send $Q -b kept")
        for step in "stop_app", "start_app":
            control_broker("ctl", "--", step)
        self.assertEqual(self.values(), ["kept"])

    def test_a_reader_that_keeps_failing_does_not_empty_a_quorum_queue(self) -> None:
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q --type quorum; seq 1000 | sluice send $Q -")
        for _ in range(23):
            self.sh("sluice recv $Q --drain | sleep 0.2", 1, "counts towards this quorum queue's delivery limit")
        self.assertGreaterEqual(len(self.values()), 999)

    def test_move_makes_durable_what_a_quorum_queue_has_stored(self) -> None:
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q --type quorum; sluice rabbitmq declare $Q.to --type classic")
        self.sh("sluice send $Q -b x --durable=false; sluice move $Q $Q.to")
        self.assertTrue(json.loads(self.sh("sluice recv $Q.to -c 1 --format json"))["header"]["durable"])

    def test_releasing_counts_once_against_the_delivery_limit(self):
        self.fill("quorum")
        self.assertEqual(self.sh("sluice recv $Q --ack release -t 3", says="delivery limit"), b"1\n2\n3\n")
        self.assertEqual(sorted(self.sh("sluice recv $Q -c 3").split()), [b"1", b"2", b"3"])

    def test_repeated_moves_delete_no_expired_message(self) -> None:
        node = Node()
        self.addCleanup(node.kill)
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")
        self.sh("sluice rabbitmq declare $Q --type quorum")
        soon = int(time.time() + 8)
        expiries = [soon * 1000] * 30 + [0, 4_000_000_000_000]
        lines = (json.dumps({"value": n, "properties": {"absolute_expiry_time": {"@timestamp": at}}})
                 for n, at in enumerate(expiries))
        self.sh("sluice send $Q --input json -", stdin="\n".join(lines).encode())
        time.sleep(max(soon - time.time(), 0))
        summaries = [json.loads(self.sh(f"sluice move $Q {node.url('q')} --json"))["summary"] for _ in range(23)]
        self.assertEqual([(s["moved"], s["expired"]) for s in summaries], [(32, 30)] + [(0, 0)] * 22)
        moved = map(json.loads, self.sh(f"sluice recv {node.url('q')} --drain --format json").splitlines())
        self.assertEqual([(m["value"], m.get("properties", {}).get("absolute_expiry_time")) for m in moved],
                         [*((n, None) for n in range(30)), (30, {"@timestamp": 0}), (31, {"@timestamp": expiries[-1]})])

    def test_sending_during_an_alarm_says_so_and_times_out(self):
        script = Path(__file__).resolve().parents[1] / "brokers/rabbitmq4/rabbitmq4"
        watermark = [script, "ctl", "--dir", os.environ["BROKER_DIR"], "--", "set_vm_memory_high_watermark"]
        subprocess.run([*watermark, "0"], check=True)
        self.addCleanup(subprocess.run, [*watermark, "absolute", "1GB"], check=True)
        self.sh("while sluice send $H/queues/classic -b x --timeout 4; do sleep 0.1; done", says="waiting: the broker is blocking")
        self.assertIn("timed out", self.errors)


class RabbitMQ3(Shell):
    def setUp(self):
        super().setUp()
        node = Node()
        self.addCleanup(node.kill)
        self.environment["NAME"] = self.environment["Q"].split("/")[1]
        self.environment["Q"] = node.url("q")
        self.sh("seq 100 | sluice send $Q -")

    def test_a_missing_queue_is_refused_before_any_message(self):
        self.sh("sluice move $Q $H --to-address /amq/queue/$NAME", 2, "does not exist")
        self.sh("sluice send $H --address /amq/queue/$NAME -b x", 2, "does not exist")
        self.assertEqual(len(self.values()), 100)

    def test_checking_an_auto_delete_queue_does_not_delete_it(self):
        self.environment["CLIENT"] = str(Path(__file__).resolve().parents[1] / "rabbitmq/amqp091.py")
        self.sh('python3 "$CLIENT" $BROKER_PORT $NAME auto-delete')
        self.sh("sluice move $Q $H --to-address /amq/queue/$NAME", says="moved 100")
        self.assertNotIn("move: warning", self.errors)
        self.assertEqual(len(self.sh("sluice recv $H --address /amq/queue/$NAME -c 100").split()), 100)

    def test_move_empties_a_queue_that_cannot_be_drained(self):
        self.sh("seq 5 | sluice send $H/$NAME -; sluice move $H/$NAME $Q", says="moved 5")

    def test_a_line_break_in_the_password_is_named(self):
        self.environment["Q"] = f"{self.environment['H']}/{self.environment['NAME']}"
        self.check_line_break_in_the_password_is_named()

    def test_move_takes_a_queue_to_its_namesake_in_another_virtual_host(self):
        self.environment["RABBITMQ"] = str(Path(__file__).resolve().parents[1] / "brokers/rabbitmq/rabbitmq")
        self.sh('for words in "add_vhost $NAME" "set_permissions -p $NAME guest .* .* .*"; do set -f; '
                '"$RABBITMQ" ctl --dir "$BROKER_DIR" -- $words; done')
        self.sh("seq 5 | sluice send $H/$NAME -")
        self.sh("sluice move $H/$NAME $H/$NAME?vhost=$NAME", says="moved 5")
        self.sh("sluice move $H/$NAME?vhost=$NAME $H/$NAME?vhost=/ --count 3", says="moved 3")
        self.sh("sluice move $H/$NAME $H/$NAME --from-vhost $NAME", says="moved 2")
        self.assertEqual(self.sh("sluice recv $H/$NAME -c 5").split(), [b"%d" % n for n in range(1, 6)])

    def test_move_advises_a_timeout_if_the_target_may_be_the_source(self):
        self.environment["Q"] = f"{self.environment['H']}/{self.environment['NAME']}"
        self.relay("R")
        self.sh("sluice send $Q -b x; sluice move $Q $R", 1, "if they are different queues, use --timeout")
        self.sh("sluice move $Q?vhost=/ $Q", 1, "if they are different queues, use --timeout")
        self.assertEqual(self.sh("sluice recv $Q -c 1"), b"x\n")

    def test_move_refuses_another_spelling_of_its_source(self) -> None:
        self.sh("sluice send $H/$NAME -b x")
        for target in "/amq/queue/$NAME", "/queue/$NAME":
            self.sh(f"sluice move $H/$NAME $H --to-address {target}", 2, "are the same queue")

    def test_move_refuses_a_target_that_drops_unroutable_messages(self):
        for address in ("/exchange/amq.direct/$NAME", "/topic/$NAME"):
            self.sh(f"sluice move $Q $H --to-address {address} -c 1", 2, "cannot route")
        self.assertEqual(len(self.values()), 100)


class StockArtemis(Shell):
    def test_dead_letters_that_fail_again_move_once(self):
        self.check_move_of_dead_letters_that_fail_again("$H/DLQ")

    def declare(self, attributes):
        queue = {"name": self.environment["Q"].split("/")[1], "routing-type": "ANYCAST", **attributes}
        self.environment["BODY"] = json.dumps([json.dumps(queue)])
        self.sh('sluice send $H/activemq.management -b "$BODY" -P _AMQ_ResourceName=broker -P _AMQ_OperationName=createQueue')

    def fill_last_value_queue(self):
        self.declare({"last-value-key": "k"})
        lines = (json.dumps({"value": n, "application_properties": {"k": str(n)}}) for n in (0, *range(10)))
        self.sh("sluice send $Q --input json - --capability queue", stdin="\n".join(lines).encode())

    def test_bench_leaves_the_messages_of_a_last_value_queue(self):
        self.fill_last_value_queue()
        self.sh("! sluice bench $Q --seconds 5 --rate 20 --capability queue", says="did not send")
        self.assertEqual(sorted(self.values("--capability queue --selector 'k IS NOT NULL'")), list(range(10)))

    def test_modify_warns_of_last_value_queues_and_release_is_safe(self):
        self.fill_last_value_queue()
        self.sh("sluice recv $Q -c 10 --ack release --capability queue")
        self.assertNotIn("warning", self.errors)
        self.sh("sluice recv $Q -c 10 --ack modify --capability queue", says="deletes the messages of a last-value queue")

    def test_draining_fails_if_another_consumer_owns_the_queue(self):
        self.declare({"exclusive": True})
        self.sh("sluice send $Q -s 90k --capability queue")
        self.start("exec sluice recv $Q --capability queue --prefetch 1").stdout.read(1)
        self.sh("sluice send $Q -c 9 --capability queue; sluice recv $Q --drain --capability queue", 1, "still has messages")

    def test_the_queue_capability_creates_a_queue(self):
        self.sh("sluice send $Q -b hello --capability queue")
        self.assertNotIn("warning", self.errors)
        self.assertEqual(self.sh("sluice recv $Q -c 1 --capability queue"), b"hello\n")

    def test_draining_takes_large_messages(self):
        self.sh("sluice send $Q -s 200k -c 3 --durable --capability queue")
        self.assertEqual(len(self.drain("--capability queue")), 3)
        self.assertNotIn("still has", self.errors)

    def test_move_refuses_two_hostnames_of_one_queue(self):
        self.sh("seq 20 | sluice send $Q - --capability queue")
        self.check_hostnames_name_one_queue()

    def test_move_warns_that_a_cluster_may_route_messages_back(self) -> None:
        node = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), OtherNode))
        node.target = int(os.environ["BROKER_PORT"])
        threading.Thread(target=node.serve_forever, daemon=True).start()
        self.addCleanup(node.shutdown)
        other = self.environment["Q"].replace(f":{node.target}/", f":{node.server_address[1]}/")
        self.sh(f"sluice send $Q -b x; sluice move $Q {other} -c 1", says="one cluster")

    def test_move_creates_a_queue_and_refuses_an_alias_of_its_source(self):
        self.sh("seq 20 | sluice send $Q.from - --capability queue; sluice move $Q.from $Q", says="moved 20")
        self.sh("sluice move $Q ${Q/127.0.0.1/localhost}", 2, "same queue")
        self.assertEqual(len(self.drain("--capability queue")), 20)

    def test_move_refuses_the_qualified_name_of_its_source(self) -> None:
        self.environment["N"] = self.environment["Q"].split("/")[1]
        self.sh("seq 20 | sluice send $Q -")
        for ends in "$Q $Q::$N", "$Q::$N $Q", "$Q::$N $H/queue://$N":
            for options in "", "--timeout 1":
                self.sh(f"sluice move {ends} --capability queue {options}", 2, "are the same queue")
        self.sh("sluice move $Q::$N $Q.to::$N.to --capability queue", says="moved 20")

    def test_a_failing_output_is_given_one_message_of_a_subscription_queue(self):
        name = self.environment["Q"].split("/")[1]
        self.declare({"name": f"{name}.sub", "address": name, "routing-type": "MULTICAST"})
        self.sh("seq 100 | sluice send $Q - --capability topic")
        self.sh(f"sluice recv $Q::{name}.sub --capability topic --trace > /dev/full", 1, "return to the broker")
        self.assertEqual(self.errors.count("transfer"), 1)

    def test_messages_of_a_topic_are_moved_and_restored_to_a_queue(self) -> None:
        self.declare_subscription()
        restore = "sluice recv $Q.news::$NAME.sub -c 2 --format json > dump; sluice send $Q --input json dump"
        for line in "sluice move $Q.news::$NAME.sub $Q -c 2", restore:
            for annotation in "x-opt-routing-type:byte=0", "x-opt-jms-dest:byte=1":
                self.sh(f"sluice send $Q.news -b tea --capability topic --annotation {annotation}")
            self.sh(line)
            self.assertEqual(self.values(), ["tea", "tea"], line)

    def send_with_ids(self, url, ids):
        lines = (json.dumps({"value": n, "application_properties": {"_AMQ_DUPL_ID": f"id{n}"} if n else {}}) for n in ids)
        self.sh(f"sluice send {url} --input json - --capability queue", stdin="\n".join(lines).encode())

    def test_move_loses_no_dead_letter_to_duplicate_detection(self):
        self.environment["S"] = f"\"m.x-opt-ORIG-ADDRESS\" = '{self.environment['Q'].split('/')[1]}'"
        self.send_with_ids("$Q", range(1, 6))
        self.sh("sluice recv $Q -c 5 --ack reject --capability queue")
        self.sh('sluice move $H/DLQ $Q --selector "$S" --duplicate-ids check', 1, "_AMQ_DUPL_ID")
        self.sh('sluice move $H/DLQ $Q --selector "$S" -c 2 --duplicate-ids renew --reset-delivery-count', says="moved 2")
        self.sh('sluice move $H/DLQ $Q --selector "$S"', says="moved 3")
        self.assertEqual(sorted(self.values("--capability queue")), [1, 2, 3, 4, 5])

    def test_move_keeps_new_duplicate_ids_and_stops_at_a_known_one(self):
        self.send_with_ids("$Q", [9])
        self.send_with_ids("$Q.from", [0, 1, 2, 0, 3, 4, 9, 5])
        self.sh("sluice move $Q.from $Q --duplicate-ids check", 1, "moved 6")
        self.sh("sluice move $Q.from $Q --duplicate-ids drop", says="moved 2")
        messages = self.drain("--capability queue")
        self.assertEqual([m["value"] for m in messages], [9, 0, 1, 2, 0, 3, 4, 5])
        self.assertEqual(messages[2]["application_properties"], {"_AMQ_DUPL_ID": "id1"})

    def test_move_survives_a_cut_while_it_counts_the_source(self):
        self.sh("seq 1000 | sluice send $Q.from - --capability queue")
        relay = self.relay("R")
        relay.allow(0)
        mover = self.start("exec sluice move $R.from $Q --reconnect")
        self.assertTrue(relay.pass_only(10_000))
        relay.cut()
        relay.allow(float("inf"))
        self.finish(mover, says="moved 1,000")

    def test_move_does_not_take_its_own_redeliveries_for_duplicates(self):
        self.send_with_ids("$Q.from", range(1, 1001))
        self.move_across_a_cut("-c 1000 --duplicate-ids check")
        self.assertEqual(sorted(self.values("--capability queue")), list(range(1, 1001)))

    def test_move_fails_if_messages_wait_for_the_consumer_of_their_group(self):
        self.check_move_behind_a_group()

    def test_small_parts_of_a_pipe_are_joined(self):
        self.check_small_parts_are_joined()

    def test_the_advice_for_an_address_of_the_wrong_kind_names_the_option(self) -> None:
        self.declare_subscription()
        self.sh("sluice send $Q -b x")
        for line in "send $Q -b x --capability topic", "recv $Q -c 1 --capability topic", "recv $Q.news -c 1 --capability queue":
            self.sh(f"sluice {line}", 2, "with --capability topic")

    def test_a_new_address_keeps_what_is_sent_to_it(self):
        self.assertEqual(self.sh("sluice send $Q -b hello; sluice recv $Q --drain"), b"hello\n")
        self.assertNotIn("warning", self.errors)

    def test_a_dump_is_restored_although_the_broker_knows_its_duplicate_ids(self) -> None:
        self.send_with_ids("$Q", [1, 2, 2, 3])
        self.sh("sluice recv $Q --drain --format json > dump; sluice send $Q --input json dump")
        self.assertEqual(self.values(), [1, 2, 3])

    def test_a_selector_fails_if_its_matches_are_paged_out(self) -> None:
        paging = {"maxSizeBytes": 100_000, "pageSizeBytes": 50_000, "addressFullMessagePolicy": "PAGE", "maxReadPageBytes": 100_000}
        self.environment["BODY"] = json.dumps([self.environment["Q"].split("/")[1], json.dumps(paging)])
        self.sh('sluice send $H/activemq.management -b "$BODY" -P _AMQ_ResourceName=broker -P _AMQ_OperationName=addAddressSettings')
        self.sh("sluice send $Q -c 1000 -s 1k -P k=2; sluice send $Q -c 5 -P k=1")
        for command in "recv $Q --drain", "move $Q $Q.to":
            self.sh(f"sluice {command} --selector k=1", 1, "does not deliver")

    def test_draining_an_unnamed_topic_does_not_wait_after_a_cut(self) -> None:
        self.sh("sluice send $Q -b x --capability topic")
        relay = self.relay("R")
        reader = self.start("exec sluice recv $R --drain --reconnect --timeout 20 --trace")
        self.assertTrue(any(b"flow" in line for line in reader.stderr))
        relay.cut()
        self.finish(reader)
        self.assertNotIn("requeue", self.errors)

    def test_move_refuses_an_existing_topic(self) -> None:
        self.sh("sluice send $Q.news -b x --capability topic; sluice send $Q -b kept")
        self.sh("sluice move $Q $Q.news", 2, "--to-capability topic")
        self.sh("sluice move $Q.news $Q", 2, "--from-capability topic")
        self.assertEqual(self.values(), ["kept"])


class ActiveMQ(Shell):
    def test_a_topic_drops_nothing_while_the_reader_pauses(self):
        # The broker keeps 1,000 messages beyond a subscriber's credit. Only Artemis gives "::" a meaning.
        topic = f"$H -a topic://{uuid.uuid4().hex}::news"
        receiver = self.start(f"exec sluice recv {topic} -c 3000 -t 20 --trace 2>trace")
        trace, deadline = self.folder / "trace", time.monotonic() + PATIENCE
        while not (trace.exists() and "link-credit" in trace.read_text()) and time.monotonic() < deadline:
            time.sleep(0.05)
        self.sh(f"seq 3000 | sluice send {topic} -")
        self.assertEqual(self.finish(receiver).split(), [b"%d" % n for n in range(1, 3001)])

    def test_dead_letters_that_fail_again_move_once(self):
        # A selector would not get past other tests' messages in ActiveMQ.DLQ, so a second move sends them back.
        self.sh("sluice send $Q.dead -b same -c 50")
        self.start("exec sluice move $Q $Q.dead --follow")
        self.sh("sluice move $Q.dead $Q --reset-delivery-count", says="moved 50 to")

    def use_page(self, size):
        """Sets $Q to a queue whose maxBrowsePageSize is `size`."""
        self.environment["Q"] = f"{self.environment['H']}/page{size}.{uuid.uuid4().hex}"
        if len(self.sh("seq 101 | sluice send $Q.trial -; sluice recv $Q.trial --browse --drain").split()) != size:
            self.skipTest(f"the broker has no policy for page{size}.>")

    def test_move_takes_a_backlog_of_several_small_pages(self):
        for page, backlog in (100, 600), (100, 250), (1, 4):
            self.use_page(page)
            self.sh(f"seq {backlog} | sluice send $Q -; sluice move $Q $Q.to", says=f"moved {backlog} to")
            self.assertNotIn("still has", self.errors)

    def test_move_ends_beside_a_producer_that_refills_a_small_page(self):
        self.use_page(2)
        self.check_move_beside_a_producer("--rate 5", backlog=10)

    def test_move_ends_beside_a_producer_that_keeps_every_page_full(self):
        self.use_page(2)
        self.check_move_beside_a_producer("--rate 100", "$Q --selector 'JMSPriority = 4 OR k = 1'", backlog=2)

    def test_move_ends_beside_a_producer_if_the_selector_has_a_prefix(self):
        self.use_page(2)
        self.check_move_beside_a_producer("--rate 20", "$Q --selector 'convert_string_expressions:JMSPriority = 4'", backlog=10)

    def test_a_looping_move_takes_each_message_of_many_pages_once(self):
        self.use_page(2)
        self.sh('seq 13 | sluice send $Q -; sluice move $Q "$Q,${Q##*.}"', says="moved 13 to")
        self.assertEqual(self.sh("sluice recv $H/${Q##*.} --drain").split(), [b"%d" % n for n in range(1, 14)])

    def test_move_takes_no_third_page_of_new_messages(self):
        self.use_page(100)
        self.sh("seq 100 | sluice send $Q -")
        mover = self.start("exec sluice move $Q $Q.to")
        self.sh("sluice recv $Q.to -c 1")
        mover.send_signal(signal.SIGSTOP)
        self.sh("seq 1001 1300 | sluice send $Q -")
        mover.send_signal(signal.SIGCONT)
        self.finish(mover, 0)
        self.assertIn(1 + len(self.sh("sluice recv $Q.to --drain").split()), range(100, 201))

    def test_move_fails_if_a_page_has_hidden_identical_messages(self):
        for backlog in 300, 150:
            self.use_page(100)
            self.sh(f"sluice send $Q -b same -c {backlog}; sluice move $Q $Q.to", 1, "maxBrowsePageSize")
            self.assertNotIn("another consumer", self.errors)

    def test_move_refuses_two_hostnames_of_one_queue(self):
        self.sh("seq 20 | sluice send $Q -")
        self.check_hostnames_name_one_queue()

    def test_move_fails_if_the_broker_reads_only_the_start_of_the_source(self):
        self.sh("sluice send $Q -c 5 -P k=1; sluice send $Q -c 1000 -P k=2; sluice send $Q -c 50 -P k=1")
        for options in ("--selector k=1", "--selector k=1 --timeout 1"):
            summary = json.loads(self.sh(f"sluice move $Q $Q.to {options} --json", 1))["summary"]
            self.assertIn("cannot be confirmed", summary["problem"])

    def test_move_with_a_selector_succeeds_if_less_than_a_page_remains(self):
        self.sh("sluice send $Q -c 199 -P k=2; sluice send $Q -c 5 -P k=1")
        self.sh("sluice move $Q $Q.to --selector k=1", says="moved 5")

    def test_sending_warns_of_openwire_consumers(self) -> None:
        self.sh("sluice send $Q -b x", says="transport.transformer=jms")

    def test_move_refuses_a_topic(self):
        self.sh("sluice send $Q -b x; sluice move $Q $H --to-address topic://nobody -c 1", 2, "no subscriber")

    def test_a_copy_that_ends_with_the_page_of_a_browser_fails(self) -> None:
        self.environment["Q"] = self.environment["Q"].replace("/", "/kinds.plain.")
        self.sh("seq 450 | sluice send $Q -")
        for command in "move $Q $Q.to --copy", "recv $Q --browse --drain":
            self.sh(f"sluice {command}", 1, "maxBrowsePageSize")

    def test_drain_takes_every_message(self):
        for options in ("", "--prefetch 7", "--prefetch 5000"):
            self.sh("seq 3000 | sluice send $Q -")
            values = self.values(options)
            self.assertEqual(len(values), 3000, options)
            self.assertEqual(values, [str(n) for n in range(1, 3001)])

    def test_move_takes_every_message(self):
        self.sh("seq 3000 | sluice send $Q.from -; sluice move $Q.from $Q", says="moved 3,000")
        self.assertEqual(len(self.values()), 3000)

    def test_a_long_selector_works(self):
        self.check_long_selector()

    def test_a_selector_fails_if_the_broker_may_not_have_searched_the_whole_queue(self):
        self.environment["Q"] = self.environment["Q"].replace("/", "/kinds.plain.")
        self.sh("sluice send $Q -c 500 -P k=2; sluice send $Q -c 1 -P k=1; sluice send $Q.large -c 2 -s 1M")
        for command in "recv $Q --drain", "recv $Q --drain --browse", "move $Q $Q.to --copy", "move $Q.large $Q.to":
            self.sh(f"sluice {command} --selector k=1", 1, "cannot be confirmed")

    def test_move_fails_if_messages_wait_for_the_consumer_of_their_group(self):
        self.check_move_behind_a_group()

    def test_browsing_leaves_the_messages(self):
        self.sh("seq 3 | sluice send $Q -")
        self.assertEqual([self.values("--browse"), self.values()], [["1", "2", "3"]] * 2)


class BrokerJ(Shell):
    def declare(self, suffix="", **settings):
        name = self.environment["Q"].split("/")[1] + suffix
        url = f"http://127.0.0.1:{os.environ['BROKER_HTTP_PORT']}/api/latest/queue/default/default/{name}"
        headers = {"Content-Type": "application/json", "Authorization": f"Basic {base64.b64encode(b'guest:guest').decode()}"}
        request = urllib.request.Request(url, json.dumps(settings).encode(), headers, method="PUT")
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE).close()
        return name

    def test_a_line_break_in_the_password_is_named(self):
        self.check_line_break_in_the_password_is_named()

    def test_move_into_a_full_queue_leaves_each_message_in_one_queue(self):
        self.declare()
        self.declare(".full", overflowPolicy="REJECT", maximumQueueDepthMessages=20)
        self.sh("seq 50 | sluice send $Q -; sluice move $Q $Q.full", 1, "moved 20 to")
        self.assertEqual(self.values(), [str(n) for n in range(21, 51)])
        self.assertEqual(self.sh("sluice recv $Q.full --drain").split(), [b"%d" % n for n in range(1, 21)])

    def steady_peak_mib(self, process: subprocess.Popen) -> int:
        """The peak memory of a stalled command, once it has not grown for two seconds."""
        peaks: list[int] = []
        while len(peaks) < 10 or peaks[-10] != peaks[-1]:
            time.sleep(0.2)
            peaks.append(int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024)
        return peaks[-1]

    def test_a_late_reader_loses_nothing_of_a_queue_that_ends_with_its_consumer(self) -> None:
        self.declare(lifetimePolicy="DELETE_ON_NO_OUTBOUND_LINKS")
        self.declare(".large", lifetimePolicy="DELETE_ON_NO_OUTBOUND_LINKS")
        self.sh("seq 100 | sluice send $Q -; printf '%0200000d\\n' 0 | sluice send $Q.large -")
        late = [self.start(f"sluice recv {source} -t 2 | (sleep 8; wc {unit})")
                for source, unit in (("$Q -c 100", "-l"), ("$Q.large -c 1", "-c"))]
        self.assertEqual([self.finish(receiver) for receiver in late], [b"100\n", b"200001\n"])

    def test_a_reader_that_waits_for_the_exit_does_not_hang_once_all_is_written(self) -> None:
        self.declare()
        self.sh("seq 2 | sluice send $Q -")
        receiver = self.start("exec sluice recv $Q -c 1 -t 2")
        receiver.wait(PATIENCE)
        self.finish(receiver, 1, "read it before you wait")
        self.assertEqual(self.values(), ["1", "2"])

    def test_a_drain_whose_output_stalls_buffers_only_a_window(self) -> None:
        self.declare()
        self.declare(".empty")
        idle = self.steady_peak_mib(self.start("exec sluice recv $Q.empty"))
        for options in "--count 100", "--prefetch 500", "--format raw":
            with self.subTest(options):
                self.sh("seq -f %01000000.0f 100 | sluice send $Q -")
                reader = self.start(f"exec sluice recv $Q?max_frame_size=4096 --drain {options}")  # a window of 8 MiB
                first = reader.stdout.read(1)
                peak = self.steady_peak_mib(reader)
                self.assertEqual(len((first + self.finish(reader)).replace(b"\n", b"")), 100_000_000)
                self.assertLess(peak - idle, 60)

    def test_move_refuses_an_exchange_that_discards(self):
        self.declare()
        self.sh("sluice send $Q -b kept; sluice move $Q $H/amq.direct/ordres", 2, "unroutableMessageBehaviour")
        self.assertEqual(self.values(), ["kept"])
        self.sh("sluice send $H/amq.direct/ordres -b x", says="unroutableMessageBehaviour")

    def test_dead_letters_that_fail_again_move_once(self):
        self.declare(maximumDeliveryAttempts=1, alternateBinding={"destination": self.declare(".dead")})
        self.check_move_of_dead_letters_that_fail_again("$Q.dead", options="")

    def test_messages_that_wait_for_the_consumer_of_their_group_fail_a_drain_and_a_move_to_another_broker(self):
        node = Node()
        self.addCleanup(node.kill)
        self.declare(messageGroupType="STANDARD")
        self.sh("sluice send $Q --group-id g -s 90k")
        self.start("exec sluice recv $Q --prefetch 1").stdout.read(1)
        self.sh("sluice send $Q --group-id g -c 20")
        for command in f"move $Q {node.url('q')}", "recv $Q --drain":
            self.sh(f"sluice {command}", 1, "does not deliver")

    def test_a_copy_stops_when_the_browser_starts_again(self) -> None:
        node = Node()
        self.addCleanup(node.kill)
        self.declare(type="priority")
        self.declare(".to")
        self.sh("seq 3000 | sluice send $Q -")
        self.start("exec sluice send $Q -b new -c 100000 --rate 200 --priority 9")
        self.sh("sluice recv $Q --browse -c 1 --selector 'JMSPriority = 9'")
        for command in f"move $Q {node.url('q')} --copy", "move $Q $Q.to --copy", "recv $Q --browse --format none":
            self.sh(f"sluice {command}", 1, "higher priority has arrived")

    def test_a_standard_queue_of_mixed_priorities_is_copied(self) -> None:
        self.declare()
        self.declare(".to")
        self.sh("for priority in 1 9 1 9; do seq 100 | sluice send $Q - --priority $priority; done")
        self.sh("sluice move $Q $Q.to --copy", says="copied 400 to")

    def test_move_fails_if_counted_messages_stay_for_the_consumer_of_their_group(self):
        for kind in "STANDARD", "SHARED_GROUPS":
            self.environment["Q"] += f".{kind}"
            self.declare(messageGroupType=kind)
            self.declare(".to")
            self.sh("seq 3 | sluice send $Q - --group-id g; sluice move $Q $Q.to", says="moved 3 to")
            self.assertNotIn("warning", self.errors)
            self.sh("sluice send $Q --group-id g -s 90k")
            self.start("exec sluice recv $Q --prefetch 1").stdout.read(1)
            self.sh("sluice send $Q --group-id g -c 9; sluice move $Q $Q.to", 1, "does not deliver")

    def test_a_move_to_a_full_queue_prints_no_advice_for_programmers(self):
        self.declare()
        self.declare(".full", overflowPolicy="PRODUCER_FLOW_CONTROL", maximumQueueDepthMessages=2)
        self.sh("sluice send $Q.full -c 100000 --timeout 2", 1, "timed out")
        self.check_full_target_gets_no_advice_for_programmers("$Q.full")

    def test_an_interrupted_send_prints_no_advice_for_programmers(self):
        self.declare(overflowPolicy="PRODUCER_FLOW_CONTROL", maximumQueueDepthMessages=2)
        self.check_interrupted_send_gets_no_advice_for_programmers("$Q")

    def test_move_from_a_non_destructive_queue_succeeds(self):
        self.declare(ensureNondestructiveConsumers=True)
        self.declare(".to")
        self.sh("seq 5 | sluice send $Q -")
        for options in "", "--timeout 2":
            self.sh(f"sluice move $Q $Q.to {options}", says="moved 5 to")

    def test_move_tells_virtual_hosts_apart(self):
        self.environment["Q"] = self.environment["Q"].replace("/", "/test.")
        self.sh("seq 5 | sluice send $Q - --durable=false; sluice move $Q?hostname=default $Q?hostname=default", 2, "same queue")
        self.sh("sluice move $Q $Q?hostname=127.0.0.1", 2, "same queue")
        self.relay("R")
        for alias in "$Q", "$Q?hostname=localhost", "$R":
            self.sh(f"sluice move {alias} $Q?hostname=default", 2, "are the same queue")
            self.sh(f"sluice move $Q?hostname=default {alias} --copy", 2, "are the same queue")
        self.sh("sluice move $Q $Q?hostname=memory", says="moved 5 to")
        self.assertEqual(len(self.sh("sluice recv $Q?hostname=memory --drain").split()), 5)
        self.assertNotIn("warning", self.errors)

    def test_an_unlimited_move_needs_two_virtual_hosts(self):
        self.environment["Q"] = self.environment["Q"].replace("/", "/test.")
        self.sh("seq 5 | sluice send $Q - --durable=false")
        for alias in "$Q", "$Q?hostname=", "$Q?hostname=localhost", "$Q?hostname=127.0.0.1":
            self.sh(f"sluice move {alias} $Q?hostname=default --follow", 2, "the same queue")
            self.sh(f"sluice move $Q?hostname=default {alias} --timeout 1", 2, "the same queue")
        self.sh("sluice move $Q $Q?hostname=memory --follow -c 2", says="moved 2 to")
        self.sh("sluice move $Q?hostname=default $Q?hostname=memory --timeout 2", says="moved 3 to")

    def test_an_unlimited_move_to_another_url_of_the_source_is_refused(self) -> None:
        self.declare()
        self.relay("R")
        for options in "--follow", "--copy --timeout 1":
            self.sh(f"sluice move $Q $R {options}", 2, "are the same queue")

    def test_move_overtaken_by_a_producer_takes_its_backlog_and_ends(self):
        self.declare(type="priority")
        self.declare(".to")
        self.check_move_beside_a_producer("--rate 30 --priority 9")

    def test_move_overtaken_by_a_producer_takes_a_long_backlog_and_ends(self):
        self.declare(type="priority")
        self.declare(".to")
        self.check_move_beside_a_producer("--rate 30 --priority 9", backlog=3000)

    def test_move_takes_equal_batches_of_mixed_priorities_from_a_standard_queue(self):
        self.declare()
        self.declare(".to")
        self.sh("for priority in 1 9 1 9; do seq 100 | sluice send $Q - --priority $priority; done")
        self.sh("sluice move $Q $Q.to", says="moved 400 to")

    def test_move_empties_a_queue_that_allows_no_second_receiver(self):
        self.declare(exclusive="LINK")
        self.declare(".to")
        self.sh("seq 5 | sluice send $Q -; sluice move $Q $Q.to", says="moved 5")
        self.assertNotIn("move: warning", self.errors)

    def delayed(self, *annotations):
        """Declares $Q, and $Q.from, which holds messages until their time. Returns a dump."""
        self.declare()
        self.declare(".from", holdOnPublishEnabled=True)
        return "\n".join(json.dumps({"message_annotations": {"x-other": 1, **more}, "value": n})
                         for n, more in enumerate(annotations)).encode()

    def annotations_in(self, queue):
        messages = map(json.loads, self.sh(f"sluice recv {queue} --drain --format json").splitlines())
        return [(m["value"], m["message_annotations"]) for m in messages]

    def test_a_delivery_time_that_has_passed_is_removed(self):
        dump = self.delayed({}, {"x-opt-delivery-time": 1000}, {"x-qpid-not-valid-before": 1000})
        self.sh("sluice send $Q --input json -", stdin=dump)
        self.sh("sluice send $Q.from --input json - --annotation x-opt-delivery-time:long=5; sluice move $Q.from $Q", stdin=dump)
        self.assertEqual(self.annotations_in("$Q"), [(n, {"x-other": 1}) for n in range(3)] * 2)

    def test_a_delivery_time_that_is_still_to_come_or_was_asked_for_is_not_removed(self):
        dump = self.delayed({"x-opt-delivery-time": 1000}, {"x-opt-delivery-time": 4_000_000_000_000})
        self.sh("sluice send $Q --input json -", 1, "1 accepted, 1 rejected", stdin=dump)
        self.sh("sluice send $Q --input json - --annotation x-opt-delivery-time=5", 1, "2 rejected", stdin=dump)

    def test_small_parts_of_a_pipe_are_joined(self):
        self.declare()
        self.check_small_parts_are_joined()

    def test_an_idle_timeout_that_is_too_short_is_named(self):
        self.declare()
        self.sh('sluice send "$Q?idle_timeout_ms=1999" -b x', 2, "idle_timeout to at least 2 s")
        self.sh('sluice send "$Q?idle_timeout_ms=2000" -b x --reconnect')

    def test_the_first_cause_of_a_failure_is_reported(self):
        self.sh('sluice send "$H/test.cli?hostname=memory" -c 4 --durable', 1, "Non-durable message store")

    def test_a_long_selector_works(self):
        self.environment["Q"] = self.environment["Q"].replace("/", "/test.")
        self.check_long_selector()


class Restart(Shell):
    """Needs an Artemis or a Broker-J of its own."""

    def test_a_sent_message_outlasts_a_restart(self) -> None:
        self.environment["Q"] = self.environment["Q"].replace("/", "/test.")
        self.sh("sluice send $Q -b kept; sluice send $Q --input json -", stdin=b'{"value":"also kept"}')
        control_broker("restart", "--port", os.environ["BROKER_PORT"])
        self.assertEqual(self.values(), ["kept", "also kept"])


if __name__ == "__main__":
    everyday.SLUICE = os.path.abspath(sys.argv.pop(1))
    unittest.main(verbosity=2)

"""A frame log and a capture of the same run give the same errors, outcomes and stalls.

    with-broker broker-j -- logs.py SLUICE CLIENT_FOLDER BrokerJ Command
    PN_TRACE_FRM=1 with-broker artemis -- logs.py SLUICE CLIENT_FOLDER Artemis
"""

import base64
import functools
import gzip
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path

INTEROP = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(INTEROP / name) for name in ("support", "clients")]
import build
from audit_support import Capture
from node_process import running_node

TRACING = {"PN_TRACE_FRM": "1", "DEBUG": "rhea:frames", "SLUICE_TRACE": "frames"}
CLIENTS = "c", "javascript", "java", "sluice"
WRONG_PASSWORD = "not-the-password"
COMPARED = {
    "error": ("sender", "in", "condition", "description", "address"),
    "outcomes": ("address", "role", "deliveries", "accepted", "rejected", "released", "modified", "conditions"),
    "stall": ("address", "role", "cause", "unsettled"),
}


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def audit(*arguments, **options):
    return subprocess.run([SLUICE, "audit", *arguments], capture_output=True, timeout=60, check=False, **options)


@functools.cache
def client_command(client):
    return build.build(client, f"{CLIENT_FOLDER}/{client}")


class Logs(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.logs = []
        self.maxDiff = None

    def command(self, client, url, mode, address, count=3, size=10):
        if client == "sluice":
            body = ["-b", "x" * size] if mode == "send" else []
            return [SLUICE, mode, f"{url}/{address}", "-c", str(count), *body]
        return [*client_command(client), url, mode, address, str(count), str(size)]

    def start(self, command):
        """Starts a client with one connection and a log of its own."""
        self.logs.append(self.folder / f"{len(self.logs)}.log")
        with self.logs[-1].open("wb") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | TRACING)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def start_capture(self, port):
        self.capture = Capture(port)
        if self.capture.why_not:
            self.skipTest(f"cannot capture: {self.capture.why_not}")
        self.addCleanup(shutil.rmtree, self.capture.folder)
        self.enterContext(self.capture.process)
        self.addCleanup(self.capture.process.send_signal, signal.SIGINT)

    def captured(self):
        """The accounts of the capture, once it has all that was sent so far, and TCP's acknowledgements."""
        mark = os.urandom(16)
        with socket.create_connection(("127.0.0.1", self.capture.port)) as last:
            last.sendall(mark)
        wait_until(lambda: mark in Path(self.capture.file).read_bytes())
        # The auditor names no cause while a link's last frames are in flight, and an ACK can be delayed by 40 ms or more.
        wait_until(lambda: "TCP had not acknowledged" not in " ".join(audit(self.capture.file, text=True).stdout.split()))
        return self.accounts(self.capture.file)

    def accounts(self, file):
        """The facts and findings of each connection, by its number."""
        facts = self.folder / "facts.jsonl"
        done = audit(file, "--json", "--facts", facts, "--stall-seconds", "1000", text=True)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        self.assertNotRegex(done.stderr, r"damaged|anew|assumed")
        self.assertNotIn(WRONG_PASSWORD, done.stdout + done.stderr + facts.read_text())
        accounts = {}
        for entry in map(json.loads, (facts.read_text() + done.stdout).splitlines()):
            if "connection" not in entry:
                continue
            known, findings = accounts.setdefault(entry["connection"], ([], set()))
            if "rule" in entry:
                findings.add((entry["rule"], entry["direction"]))
            else:
                known.append(json.dumps([entry["type"], *(entry.get(key) for key in COMPARED[entry["type"]])]))
        return accounts

    def compare(self, logged, captured, *expected):
        self.assertCountEqual(logged[0], captured[0])
        self.assertLessEqual(logged[1], captured[1])
        for text in expected:
            self.assertIn(text, "".join(logged[0]))

    def run_and_compare(self, runs, port):
        """Each run is a client's command and a text that its account must have."""
        broker_log = Path(os.environ["BROKER_DIR"], "broker.log")
        start = broker_log.stat().st_size
        self.start_capture(port)
        for command, _ in runs:
            self.start(command).wait(60)
        captured = self.captured()
        (self.folder / "broker.log").write_bytes(broker_log.read_bytes()[start:])
        by_broker = self.accounts(self.folder / "broker.log")
        for number, (log, (command, expected)) in enumerate(zip(self.logs, runs, strict=True), 1):
            with self.subTest("the client's log", command=" ".join(command)[-100:]):
                self.compare(self.accounts(log)[1], captured[number], expected)
            with self.subTest("the broker's log", command=" ".join(command)[-100:]):
                self.compare(by_broker[number], captured[number], expected)


class BrokerJ(Logs):
    @classmethod
    def setUpClass(cls):
        cls.port = int(os.environ["BROKER_PORT"])
        cls.url = f"amqp://guest:guest@127.0.0.1:{cls.port}"
        rule = {"type": "NameAndLevel", "level": "DEBUG", "loggerName": "org.apache.qpid.server.protocol.frame"}
        cls.log_frames = staticmethod(lambda: cls.put("brokerloginclusionrule/console/frames", **rule))
        cls.log_frames()

    @staticmethod
    def put(path, method="PUT", **attributes):
        headers = {"Content-Type": "application/json", "Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
        url = f"http://127.0.0.1:{os.environ['BROKER_HTTP_PORT']}/api/latest/{path}"
        request = urllib.request.Request(url, json.dumps(attributes).encode(), headers, method=method)
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60).close()

    def test_healthy_and_faulty_runs(self):
        full = f"full-{os.getpid()}"
        self.put(f"queue/default/default/{full}", overflowPolicy="REJECT", maximumQueueDepthMessages=0)
        runs = []
        for client in CLIENTS:
            healthy = ("send", "test.sluice", 3, 100_000) if client == "sluice" else ("both", f"test.{client}", 12, 300_000)
            runs += [
                (self.command(client, self.url, *healthy), f'"producer", {healthy[2]}, {healthy[2]}'),
                (self.command(client, self.url, "send", full, 1), "amqp:resource-limit-exceeded"),
                (self.command(client, self.url, "recv", "nowhere"), "amqp:not-found"),
                (self.command(client, self.url.replace(":guest", f":{WRONG_PASSWORD}"), "send", "q"), "sasl:auth"),
            ]
        self.run_and_compare(runs, self.port)

    def test_a_consumer_with_a_full_prefetch(self):
        broker_log = Path(os.environ["BROKER_DIR"], "broker.log")
        subprocess.run(self.command("sluice", self.url, "send", "test.held", 5), check=True, capture_output=True)
        client_command("javascript")
        start = broker_log.stat().st_size
        self.start_capture(self.port)
        agent = build.agent("javascript", f"{CLIENT_FOLDER}/javascript")
        self.start([*agent, self.url, "recv", "test.held", "action=hold", "credit=3", "count=3"])
        wait_until(lambda: b"ready" in self.logs[0].read_bytes())
        (self.folder / "broker.log").write_bytes(broker_log.read_bytes()[start:])
        captured = self.captured()
        for log in self.logs[0], self.folder / "broker.log":
            self.compare(self.accounts(log)[1], captured[1], '["stall", "test.held", "consumer", "no-credit", 3]')

    def test_a_client_that_finishes_while_the_logger_is_off_is_not_accused(self):
        broker_log = Path(os.environ["BROKER_DIR"], "broker.log")
        start = broker_log.stat().st_size
        client = self.start(self.command("sluice", self.url, "recv", "test.unlogged"))
        wait_until(lambda: b"Flow{" in broker_log.read_bytes()[start:])
        self.put("brokerloginclusionrule/console/frames", method="DELETE")
        try:
            self.assertEqual(self.start(self.command("sluice", self.url, "send", "test.unlogged")).wait(60), 0)
            self.assertEqual(client.wait(60), 0)
        finally:
            self.log_frames()
        self.start(self.command("sluice", self.url, "send", "test.logged")).wait(60)
        done = audit("-", "--stall-seconds", "1000", input=broker_log.read_bytes()[start:])
        self.assertEqual(done.returncode, 0)
        self.assertIn(b"lines were left out", done.stdout)
        self.assertNotIn(b"error:", done.stdout)

    def test_the_probe_says_how_to_select_a_virtual_host(self):
        self.assertEqual(self.start([SLUICE, "probe", f"{self.url}/test.q", "--vhost", "shop"]).wait(60), 2)
        self.assertIn("?hostname=shop", self.logs[0].read_text())

    def test_producers_without_credit(self):
        port, _ = self.enterContext(running_node(SLUICE, "--full", "withhold", "--length-max", "2", "--credit", "1"))
        self.start_capture(port)

        def is_blocked():
            return "backpressure" in (text := audit(self.logs[-1], text=True).stdout) and "2 transfers" in text

        for client in CLIENTS:
            self.start(self.command(client, f"amqp://guest:guest@127.0.0.1:{port}", "send", client, 5))
            wait_until(lambda: is_blocked() and '"producer", 2, 2' in "".join(self.accounts(self.logs[-1])[1][0]))
        captured = self.captured()
        for number, log in enumerate(self.logs, 1):
            self.compare(self.accounts(log)[1], captured[number], '"producer", "no-credit"')


class Artemis(Logs):
    def test_healthy_and_faulty_runs(self):
        port = int(os.environ["BROKER_PORT"])
        url = f"amqp://guest:guest@127.0.0.1:{port}"
        runs = [
            (self.command("c", url, "both", "test.c", 12, 300_000), '"consumer", 12, 12'),
            ([SLUICE, "recv", f"{url}/test.q", "--selector", "a ="], "amqp:invalid-field"),
            (self.command("sluice", url.replace(":guest", f":{WRONG_PASSWORD}"), "send", "q"), "sasl:"),
        ]
        self.run_and_compare(runs, port)


class Command(unittest.TestCase):
    log = INTEROP.parent / "tests/tools/frame_logs/race-broker-j.log"

    def test_reads_a_file_standard_input_and_gzip(self):
        text = self.log.read_bytes()
        for done in audit("--json", self.log), audit("--json", "-", input=text), audit("--json", "-", input=gzip.compress(text)):
            self.assertEqual((done.returncode, json.loads(done.stdout)["line"]), (1, 111))

    def test_tells_the_connections_of_a_trace_apart(self):
        source, target = (f"amqp://127.0.0.1:{self.enterContext(running_node(SLUICE))[0]}/q" for _ in range(2))
        subprocess.run([SLUICE, "send", source, "-b", "x", "-c", "3"], check=True, capture_output=True)
        trace = subprocess.run([SLUICE, "move", source, target, "-c", "3", "--trace"], check=True, capture_output=True, text=True).stderr
        self.assertLessEqual({"-> header AMQP 1.0.0", "-> header AMQP 1.0.0 #2"}, set(trace.splitlines()))
        facts = Path(self.enterContext(tempfile.TemporaryDirectory()), "facts.jsonl")
        done = audit("-", "--facts", facts, input=trace, text=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        moved = {f["connection"]: f["role"] for f in map(json.loads, facts.read_text().splitlines()) if f.get("accepted") == 3 and f["address"] == "q"}
        self.assertCountEqual(moved.values(), ["consumer", "producer"])

    def test_refuses_other_text(self):
        done = audit("-", input="no frames\n", text=True)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, r"unknown file format.*Broker-J")

    def test_does_not_overwrite_a_log(self):
        copy = Path(shutil.copy(self.log, self.enterContext(tempfile.TemporaryDirectory())))
        for option in "--html", "--facts", "--junit":
            self.assertEqual(audit(option, copy, self.log).returncode, 2)
            self.assertEqual(copy.read_bytes(), self.log.read_bytes())


if __name__ == "__main__":
    SLUICE, CLIENT_FOLDER = sys.argv[1], os.path.abspath(sys.argv[2])
    result = unittest.main(argv=[sys.argv[0], *sys.argv[3:]], exit=False, verbosity=2).result
    sys.exit(1 if not result.wasSuccessful() else 77 if result.skipped else 0)

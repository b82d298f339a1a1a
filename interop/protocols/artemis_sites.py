"""Two Artemis brokers on 127.0.0.1, as a shared-store pair and as a cluster.

    artemis_sites.py SLUICE LIBRARY_PEER SERVICE [Pair|Cluster]
"""

import contextlib
import json
import os
import random
import signal
import socket
import subprocess
import sys
import time
import unittest
from collections.abc import Callable
from pathlib import Path
from unittest import mock

INTEROP = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(INTEROP / "cli"))
import everyday
from moving import Relay
from safety import Shell

PORTS_PER_BROKER = 4
LONG_WAIT = 240


def free_ports(count: int) -> int:
    """The first of `count` in a row. Each broker must know the other's port before either starts."""
    while True:
        first = random.randrange(10_000, 20_000)
        with contextlib.suppress(OSError), contextlib.ExitStack() as bound:
            for port in range(first, first + count):
                bound.enter_context(socket.create_server(("127.0.0.1", port)))
            return first


class TwoBrokers(Shell):
    """The brokers are $A and $B."""

    def broker(self) -> tuple[str, str]:
        first = free_ports(2 * PORTS_PER_BROKER)
        self.ports = {"A": first, "B": first + PORTS_PER_BROKER}
        os.environ.update({name: f"127.0.0.1:{port}" for name, port in self.ports.items()})
        return os.environ["A"], "orders"

    def launch(self, name: str, *options: str) -> None:
        script, where = INTEROP / "brokers/artemis/artemis", ["--dir", self.folder / name]
        (peer,) = (port for other, port in self.ports.items() if other != name)
        self.addCleanup(subprocess.run, [script, "stop", *where], check=True)
        subprocess.run([script, "start", *where, "--port", str(self.ports[name]), "--peer", str(peer),
                        "--timeout", str(LONG_WAIT), *options], check=True)

    def text(self, name: str) -> str:
        path = self.folder / name
        return path.read_text() if path.exists() else ""

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + LONG_WAIT
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"{what}\n{self.text('log')}")
            time.sleep(0.2)


class Pair(TwoBrokers):
    def launch_as(self, name: str, role: str, *options: str) -> None:
        self.launch(name, "--role", role, "--store", str(self.folder / "store"), *options)

    def seen(self, name: str) -> set[int]:
        return {int(line) for line in self.text(name).split("\n")[:-1] if line.isdigit()}

    def wait_for_new_messages(self) -> None:
        """Only a message that is produced from now on shows that every program has reconnected."""
        latest = max(self.seen("produced"), default=0)
        self.wait_for("progress", lambda: all(max(self.seen(name), default=0) > latest + 50 for name in ("results", "news")))

    def test_a_service_and_a_durable_subscriber_lose_nothing_in_failover_and_failback(self) -> None:
        self.launch_as("A", "primary")
        self.launch_as("B", "backup")
        failover = "--reconnect --failover $B"
        self.start('exec "$PEER" subscribe $A news $B > news 2>> log')
        self.wait_for("the subscription", lambda: "subscribed" in self.text("news"))
        # The example takes one URL, so it reaches the pair as through a load balancer.
        balancer = self.enterContext(Relay(self.ports["A"], backups=[self.ports["B"]]))
        service = self.start(f'exec "$SERVICE" 127.0.0.1:{balancer.port} orders results 2>> log')
        self.start(f"exec sluice recv $A/results --capability queue {failover} 2>> log"
                   r''' > >(sed -u 's/{"order":\([0-9]*\).*/\1/' > results)''')
        send = f"sluice send --durable --json {failover}"
        producer = self.start(f"""mkfifo copy; {send} $A/news - --capability topic < copy 2>> log &
            until [ -e stop ]; do echo $((++n)); sleep 0.05; done | tee produced copy |
                sed -u 's/.*/{{"id":&,"count":1}}/' |
                {send} $A/orders - --capability queue 2>> log
            wait $!""")
        self.wait_for_new_messages()
        os.kill(int(self.text("A/pid")), signal.SIGKILL)
        self.wait_for_new_messages()
        self.launch_as("A", "primary")
        self.wait_for_new_messages()
        (self.folder / "stop").touch()

        summaries = [json.loads(line)["summary"] for line in self.finish(producer).splitlines()]
        produced = self.seen("produced")
        self.assertEqual([s["accepted"] for s in summaries], [len(produced)] * 2)
        self.assertGreaterEqual(min(s["reconnects"] for s in summaries), 2)
        self.wait_for("every message", lambda: self.seen("results") == self.seen("news") == produced)
        service.terminate()
        self.finish(service)
        print(len(produced), "messages;", len(self.text("results").split()), "results;", summaries)

    def test_a_client_keeps_the_advertised_backup_while_the_primary_stands_by(self) -> None:
        def expect_delivery(broker: str, number: int) -> None:
            self.sh(f"sluice send ${broker}/orders --capability queue --durable --body {number}")
            self.wait_for(f"message {number}", lambda: number in self.seen("results"))

        self.enterContext(mock.patch.dict(os.environ, ARTEMIS_FAILBACK="false"))
        way_to_backup = self.enterContext(Relay(self.ports["B"] + 3))
        self.launch_as("A", "primary")
        self.launch_as("B", "backup", "--via", str(way_to_backup.port))
        self.start("exec sluice recv $A/orders --capability queue --reconnect --advertised-hosts > results 2>> log")
        expect_delivery("A", 1)
        os.kill(int(self.text("A/pid")), signal.SIGKILL)
        self.wait_for("the takeover", lambda: "AMQ221010" in self.text("B/broker.log"))
        expect_delivery("B", 2)
        self.launch_as("A", "primary")
        for number in (3, 4, 5):
            targets, way_to_backup.targets = way_to_backup.targets, ()
            way_to_backup.cut()
            time.sleep(2)
            way_to_backup.targets = targets
            expect_delivery("B", number)


class Cluster(TwoBrokers):
    def test_a_move_between_nodes_fails_if_the_messages_come_back(self) -> None:
        for name in self.ports:
            self.launch(name)
        self.wait_for("the bridges", lambda: all("AMQ221027" in self.text(f"{name}/broker.log") for name in self.ports))
        self.sh("seq 300 | sluice send $B/orders - --capability queue --durable")
        summary = json.loads(self.sh("sluice move $B/orders $A/orders --json", 1))["summary"]
        self.assertIn("came back", summary["problem"])
        self.assertGreaterEqual(summary["moved"], 300)
        self.sh("sluice move $B/orders $A/orders -c 1", says="one cluster")

        self.sh("sluice move $B/orders $A/parked", says="moved 300")
        subprocess.run([INTEROP / "brokers/artemis/artemis", "stop", "--dir", self.folder / "B"], check=True)
        self.sh("sluice move $A/parked $A/orders", says="moved 300")
        self.assertEqual(sorted(map(int, self.values("--capability queue"))), list(range(1, 301)))


if __name__ == "__main__":
    everyday.SLUICE, os.environ["PEER"], os.environ["SERVICE"] = (os.path.abspath(sys.argv.pop(1)) for _ in range(3))
    unittest.main(verbosity=2)

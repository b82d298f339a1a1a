#!/usr/bin/env python3
"""The `sluice` command on three RabbitMQ nodes, of which one stands still. Runs under with-broker.

    cluster.py SLUICE
"""

import json
import os
import signal
import sys
import time
import unittest
from pathlib import Path

import everyday
from safety import Shell


class PausedNode(Shell):
    """$Q is a quorum queue with 20 messages, reached through node 2. $LEADER is the same queue on node 0."""

    def setUp(self) -> None:
        super().setUp()
        port = os.environ["BROKER_PORT"]
        queue = self.environment["Q"].replace("/", "/queues/")
        self.environment.update(Q=queue, LEADER=queue.replace(port, str(int(port) - 2), 1))
        self.sh("for q in $LEADER $Q.to; do sluice rabbitmq declare $q --type quorum; done")
        self.sh("seq 20 | sluice send $LEADER - --durable")
        self.leader = int((Path(os.environ["BROKER_DIR"]) / "0.pid").read_text())
        self.addCleanup(os.kill, self.leader, signal.SIGCONT)

    def while_paused(self, line: str, status: int = 0) -> bytes:
        os.kill(self.leader, signal.SIGSTOP)
        process = self.start(line)
        time.sleep(2)
        os.kill(self.leader, signal.SIGCONT)
        return bytes(self.finish(process, status))

    def test_a_full_queue_is_not_deleted_as_empty(self) -> None:
        self.while_paused("sluice rabbitmq delete $Q --if-empty", 2)
        self.assertNotIn(b" 0 messages", self.while_paused("sluice rabbitmq stat $Q"))
        self.sh("sluice recv $Q -c 20; sluice rabbitmq delete $Q.to --if-empty --if-unused")

    def test_move_waits_for_the_leader(self) -> None:
        summary = json.loads(self.while_paused("sluice move $Q $Q.to --json"))["summary"]
        self.assertEqual((summary["moved"], summary["remaining"]), (20, 0))


if __name__ == "__main__":
    vars(everyday)["SLUICE"] = os.path.abspath(sys.argv.pop(1))
    unittest.main(verbosity=2)

#!/usr/bin/env python3
"""The `sluice` command with RabbitMQ 4's addresses, streams and topology. Runs under with-broker.

    rabbitmq.py SLUICE
"""

import json
import os
import sys
import unittest

import everyday
from safety import Shell


class RabbitMQ(Shell):
    def setUp(self):
        super().setUp()
        self.environment["Q"] = self.environment["Q"].replace("/", "/queues/")

    def stat(self, url="$Q"):
        return json.loads(self.sh(f"sluice rabbitmq stat {url} --json"))

    def test_every_spelling_of_an_address_reaches_the_same_queue(self):
        self.sh("sluice rabbitmq declare $H/queues/a%2Fb%20c")
        spellings = ["/queues/a%2Fb%20c", "//queues/a%2Fb%20c", "//queues/a%252Fb%2520c", " -a '/queues/a%2Fb c'"]
        for spelling in spellings:
            self.sh(f"sluice send $H{spelling} -b x")
        self.assertEqual(self.stat("$H/queues/a%2Fb%20c")["name"], "a/b c")
        for spelling in spellings:
            self.assertEqual(self.sh(f"sluice recv $H{spelling} -c 1"), b"x\n")

    def test_a_bad_address_names_its_part_and_no_password(self):
        self.sh("sluice send $H/queues/a/b -b x", 2, "queue name 'a/b' contains a '/'; write it as %2F")
        self.assertNotIn("guest", self.errors)
        self.sh("sluice recv $H/queues/missing", 2, "no queue 'missing'")
        self.sh("sluice recv $H/queues/missing --offset first", 2, "no queue 'missing'")
        self.sh("sluice rabbitmq declare $H/orders", 2, "queues/NAME")

    def test_a_virtual_host_is_chosen_in_the_query(self):
        self.sh("sluice rabbitmq declare $Q?vhost=other; sluice send $Q?vhost=other -b x")
        self.assertEqual(self.stat("$Q?vhost=other")["messages"], 1)
        self.sh("sluice rabbitmq stat $Q", 2, "not found")
        self.sh("sluice recv $H/other -a /queues/classic --drain", says="?vhost=")

    def test_declares_binds_purges_and_deletes(self):
        self.sh("sluice rabbitmq declare $Q --type quorum --argument x-max-length=10")
        self.assertEqual((self.stat()["type"], self.stat()["arguments"]["x-max-length"]), ("quorum", 10))
        self.sh("sluice rabbitmq declare $Q --type classic", 2, "inequivalent")
        self.sh("sluice rabbitmq declare $Q --type topic", 2, "--type")
        self.sh("sluice rabbitmq declare $H/exchanges/cli --type topic")
        self.sh("sluice rabbitmq bind $Q --source cli --key 'eu.#'; sluice send $H/exchanges/cli/eu.de -c 3")
        self.assertIn(b"3 messages removed", self.sh("sluice rabbitmq purge $Q"))
        self.sh("sluice rabbitmq unbind $Q --source cli --key 'eu.#'")
        self.sh("sluice send $H/exchanges/cli/eu.de -b x", 1, "released")
        self.sh("sluice rabbitmq delete $H/exchanges/cli; sluice rabbitmq delete $Q")
        self.sh("sluice rabbitmq stat $Q", 2, "not found")
        self.sh("sluice send $H/exchanges/cli -b x", 2, "no exchange")

    def test_reads_a_stream_from_an_offset_with_a_filter(self):
        self.sh("sluice rabbitmq declare $Q --type stream")
        self.sh("for n in 0 1 2; do sluice send $Q -b $n -P n=$n; done")
        self.assertEqual(self.sh("sluice recv $Q --drain", says="--offset first"), b"")
        for offset, expected in (("first", "012"), ("1", "12"), ("1h", "012"), ("2001-01-01T00:00:00Z", "012")):
            self.assertEqual(self.values(f"--offset {offset}"), list(expected), offset)
        self.assertEqual(self.values("--offset first --sql 'n <> 1'"), ["0", "2"])
        self.sh("sluice recv $Q --sql 'n <>'", 2, "'sql-filter'; check its syntax")
        self.sh("sluice recv $Q --selector 'n = 1'", 2, "use --sql")
        self.sh("sluice recv $Q --offset frist", 2, "--offset")

    def test_draining_finds_a_match_at_the_end_of_a_long_stream(self):
        self.sh("sluice rabbitmq declare $Q --type stream")
        self.sh("sluice send $Q -c 20000 -P n=0; sluice send $Q -b last -P n=1")
        self.assertEqual(self.values("--offset first --sql 'n = 1'"), ["last"])

    def test_stream_options_are_refused_elsewhere(self):
        self.sh("sluice rabbitmq declare $Q; sluice send $Q -b kept")
        for option in ("--offset first", "--sql 'n = 1'"):
            self.sh(f"sluice recv $Q {option} --drain", 2, "stream")
        self.assertEqual(self.values(), ["kept"])
        node = everyday.Node()
        self.addCleanup(node.kill)
        self.sh(f"sluice recv {node.url('q')} --offset first", 2, "RabbitMQ 4")
        self.sh(f"sluice rabbitmq declare {node.url('queues/q')}", 2, "RabbitMQ 4")


if __name__ == "__main__":
    everyday.SLUICE = os.path.abspath(sys.argv.pop(1))
    unittest.main(verbosity=2)

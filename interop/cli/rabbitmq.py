#!/usr/bin/env python3
"""The `sluice` command with RabbitMQ 4's addresses, streams and topology. Runs under with-broker.

    rabbitmq.py SLUICE
"""

import json
import os
import re
import sys
import threading
import time
import unittest

import everyday
import moving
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
        self.sh("sluice recv $H/other -a /queues/classic --drain", 2, "?vhost=")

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

    def test_reads_the_end_of_a_stream_or_from_a_local_time(self):
        self.sh("sluice rabbitmq declare $Q --type stream")
        self.assertEqual(self.values("--offset=-2"), [])
        self.sh("seq 3 | sluice send $Q -; sluice send $Q -b 4")
        for offset, expected in (("-2", "34"), ("-9", "1234"), ("2001-01-31T12:00:00.5+01:00", "1234")):
            self.assertEqual(self.values(f"--offset={offset}"), list(expected), offset)

    def test_a_stream_is_followed_across_a_lost_connection(self):
        self.sh("sluice rabbitmq declare $Q --type stream; sluice send $Q -b 0")
        relay = self.enterContext(moving.Relay(int(os.environ["BROKER_PORT"])))
        url = self.environment["Q"].replace(os.environ["BROKER_PORT"], str(relay.port), 1)
        plain, follower = (self.start(f"exec sluice recv {url} --offset first -c 2 {o}") for o in ("", "--reconnect"))
        self.assertEqual([plain.stdout.readline(), follower.stdout.readline()], [b"0\n"] * 2)
        time.sleep(0.5)  # A message that is not settled yet would be read again.
        relay.cut()
        self.finish(plain, 1, "--offset 1")
        self.sh("sluice send $Q -b 1")
        self.assertEqual(self.finish(follower), b"1\n")

    def test_a_bare_name_is_an_existing_queue(self):
        for command in ("send $H/ordres -b x", "recv $H/ordres --drain", "send $H -a /queue/ordres -b x"):
            self.sh(f"sluice {command}", 2, "no queue 'ordres'")
        self.sh("sluice rabbitmq declare $Q; sluice send $H/${Q##*/} -b x")
        self.assertEqual(self.values(), ["x"])

    def test_nothing_is_destroyed_in_a_virtual_host_that_was_not_meant(self):
        self.sh("sluice rabbitmq declare $Q; sluice rabbitmq declare $Q --vhost other; sluice send $Q -b kept")
        for verb in ("purge", "delete", "unbind --source amq.topic"):
            self.sh(f"sluice rabbitmq {verb} $H/other -a /${{Q#*/}}", 2, "--vhost")
        self.sh("sluice rabbitmq purge $Q?vhost=a --vhost b", 2, "contradicts")
        self.sh("sluice rabbitmq delete $Q --vhost other; sluice rabbitmq stat $Q?vhost=other", 2, "not found")
        self.assertEqual(self.values(), ["kept"])

    def test_deleting_can_be_conditional_and_claims_only_what_it_did(self):
        self.sh("sluice rabbitmq declare $Q; sluice send $Q -b x; sluice rabbitmq delete $Q --if-empty", 2, "1 message")
        self.assertIn(b"deleted", self.sh("sluice rabbitmq purge $Q; sluice rabbitmq delete $Q --if-empty --if-unused"))
        self.assertIn(b"nothing changed", self.sh("sluice rabbitmq delete $Q"))
        self.assertNotIn(b"unbound", self.sh("sluice rabbitmq unbind $H/queues/classic --source amq.topic --key typo"))

    def test_a_failed_send_names_its_cause(self):
        self.sh("sluice send $H/exchanges/amq.topic/unbound -b x", 1, "no queue is bound for this key")
        self.sh("sluice send $Q?vhost=nosuch -b x", 2, "virtual host 'nosuch'")
        self.sh("sluice rabbitmq declare $Q; sluice send $Q -s 17MiB", 1, "16,777,216 bytes")
        self.assertIn("17,825,", self.errors)

    def test_an_exchange_is_read_through_a_temporary_queue(self):
        receiver = self.start("exec sluice recv $H/exchanges/amq.topic/news.* -c 1")
        self.assertIn(b"temporary queue", receiver.stderr.readline())
        self.sh("sluice send $H/exchanges/amq.topic/news.eu -b hello")
        self.assertEqual(self.finish(receiver), b"hello\n")

    def test_bench_removes_its_queues_and_keeps_other_messages(self):
        self.sh("sluice bench $H --seconds 0.2 --rate 50 --durable --trace")
        self.sh("sluice rabbitmq stat $H" + re.search(r"/queues/bench\.\w+", self.errors)[0], 2, "not found")
        self.sh("sluice rabbitmq declare $Q; sluice send $Q -b kept")
        self.sh("! sluice bench $Q --seconds 0.2 --rate 50", says="did not send")
        self.assertEqual(self.values(), ["kept"])

    def test_move_loses_nothing_to_an_unroutable_key_and_ends_on_a_loop(self):
        self.sh("sluice rabbitmq declare $Q; seq 100 | sluice send $Q -")
        self.sh("sluice move $Q $H/exchanges/amq.direct/loop", 1, "no queue is bound")
        self.sh("sluice rabbitmq bind $Q --source amq.direct --key loop")
        self.sh("sluice move $Q $H/exchanges/amq.direct/loop", says="moved 100")
        self.assertEqual(sorted(map(int, self.values())), list(range(1, 101)))
        self.sh("sluice rabbitmq delete $Q")

    def test_move_does_not_count_redeliveries_as_progress(self):
        self.sh("sluice rabbitmq declare $Q; sluice rabbitmq declare $Q.from --type quorum; seq 2000 | sluice send $Q.from -")
        self.assertEqual(self.move_across_a_cut()["remaining"], 0)
        self.assertEqual(len(set(self.values())), 2000)

    def test_move_waits_for_messages_that_a_dead_connection_holds(self):
        self.sh("sluice rabbitmq declare $Q; sluice rabbitmq declare $Q.from; seq 2000 | sluice send $Q.from -")
        relay = self.relay("R")
        relay.allow(0)
        mover = self.start("exec sluice move $R.from $Q --reconnect")
        self.assertTrue(relay.pass_only(20_000))
        relay.abandon()
        relay.allow(float("inf"))
        self.assertTrue(any(b"waiting for the source" in line for line in mover.stderr))
        relay.release()
        self.finish(mover)
        self.assertEqual(len(set(self.values())), 2000)

    def test_move_does_not_take_a_returned_twin_for_the_end_of_a_dead_connection(self) -> None:
        node = everyday.Node()
        self.addCleanup(node.kill)
        self.sh("sluice rabbitmq declare $Q --type classic; (seq 500; seq 500) | sluice send $Q -")
        self.sh("sluice recv $Q -c 1000 --ack release --format none")  # Each message now comes marked as a redelivery.
        reading, writing = self.relay("R"), self.enterContext(moving.Relay(node.port))
        writing.allow(0)
        mover = self.start(f"exec sluice move $R 127.0.0.1:{writing.port}/q --reconnect --window 100")
        self.assertTrue(writing.pass_only(3000))
        self.assertTrue(any(b"waiting for the target" in line for line in mover.stderr))
        reading.abandon()
        self.sh("until sluice rabbitmq stat $Q | grep -q '2 consumers'; do sleep 0.1; done")
        writing.allow(float("inf"))
        self.assertTrue(any(b"waiting for the source" in line for line in mover.stderr))
        reading.release()
        self.finish(mover)
        self.assertEqual(self.values(), [])

    def drain_across_an_unnoticed_cut(self, options=""):
        self.sh("sluice rabbitmq declare $Q; seq 20 | sluice send $Q -")
        relay = self.relay("R")
        reader = self.start(f"exec sluice recv $R --drain --reconnect {options}")
        first = reader.stdout.read(1)  # The first message is not accepted before its line is read.
        relay.abandon()
        return relay, reader, first

    def test_draining_waits_for_messages_that_a_dead_connection_holds(self):
        relay, reader, first = self.drain_across_an_unnoticed_cut()
        release = threading.Timer(8, relay.release)
        release.start()
        self.addCleanup(release.cancel)
        self.assertEqual(sorted(map(int, (first + self.finish(reader)).split())), [1, *range(1, 21)])
        self.assertEqual(self.values(), [])

    def test_draining_fails_at_its_timeout_if_a_dead_connection_holds_messages(self):
        _, reader, _ = self.drain_across_an_unnoticed_cut("--timeout 5")
        self.finish(reader, 1, "may still hold messages")

    def test_move_fails_if_another_consumer_is_the_only_active_one(self):
        self.sh("sluice rabbitmq declare $Q --argument x-single-active-consumer=true; sluice send $Q -s 1M -c 5")
        self.start("exec sluice recv $Q --prefetch 1").stdout.read(1)
        self.sh("sluice move $Q $H/queues/classic", 1, "does not deliver")

    def test_a_stream_is_deleted_only_on_evidence(self):
        self.sh("for q in $Q $Q.empty; do sluice rabbitmq declare $q --type stream; done; sluice send $Q -b x")
        self.sh("sluice rabbitmq delete $Q --if-empty", 2, "kept")
        self.sh("sluice rabbitmq delete $Q.empty --if-unused", 2, "does not count")
        self.sh("sluice rabbitmq delete $Q.empty --if-empty; sluice rabbitmq declare $Q.to")
        self.sh("sluice move $Q $Q.to --copy", says="copied 1 ")
        self.assertNotIn("the source has", self.errors)
        self.sh("sluice move $Q $Q.to", 2, "--offset first")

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

"""Sluice shares queues with Java programs that speak OpenWire or Core.

    with-broker activemq|artemis -- jms.py SLUICE LIBRARY_PEER CLIENT_FOLDER OpenWire|Core
"""

import os
import subprocess
import sys
import unittest
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("cli", "clients")]
import build
import everyday
from safety import Shell

KINDS = "text", "bytes", "map", "stream"


class NativeJms(Shell):
    """All tests of a class share one JVM."""

    @classmethod
    def setUpClass(cls) -> None:
        protocol = cls.__name__.lower()
        command = [*build.build("native_jms", CLIENT_FOLDER), protocol, os.environ[f"BROKER_{protocol.upper()}_PORT"]]
        cls.agent = cls.enterClassContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        cls.addClassCleanup(cls.agent.kill)

    def setUp(self) -> None:
        super().setUp()
        self.environment["NAME"] = self.environment["Q"].split("/")[1]

    def java(self, line: str) -> str:
        print(line.replace("$NAME", self.environment["NAME"]), file=self.agent.stdin, flush=True)
        return self.agent.stdout.readline().rstrip("\n")

    def produce(self, *kinds: str) -> None:
        for kind in kinds:
            self.assertEqual(self.java(f"send $NAME {kind}"), "sent")

    def check_request(self, copied_id: str, options: str = "") -> None:
        requester = self.start(f'exec "$PEER" request $H $NAME {options}')
        self.assertEqual(self.java(f"serve $NAME {copied_id}"), "served")
        self.assertEqual(self.finish(requester), b"re: text tea\n")

    def test_their_messages_arrive_with_body_and_properties(self) -> None:
        self.produce(*KINDS)
        text, data, mapping, stream = messages = self.drain("-c 4 --capability queue")
        self.assertEqual((text["value"], data["data"], mapping["value"]), ("tea", "dGVh", {"item": "tea"}))
        self.assertEqual(stream.get("value") or stream["sequence"][0], ["tea"])
        self.assertEqual([m["application_properties"]["n"] for m in messages], [5] * 4)

    def test_they_read_text_and_data(self) -> None:
        for option, kind in ("", "text"), ("--as-data", "bytes"):
            self.sh(f"sluice send $Q -b tea -P n:int=5 --capability queue {option}")
            self.assertEqual(self.java("receive $NAME"), f"{kind} tea n=5")

    def test_a_moved_message_keeps_its_kind(self) -> None:
        self.produce(*KINDS)
        self.sh("sluice move $Q $Q.to -c 4")
        self.assertEqual([self.java("receive $NAME.to") for _ in KINDS], [f"{kind} tea n=5" for kind in KINDS])

    def test_their_server_may_copy_the_correlation_id(self) -> None:
        self.check_request("correlation-id")

    def test_the_responder_answers_their_request(self) -> None:
        responder = self.start('exec "$PEER" respond $H $NAME')
        self.assertEqual(self.java("request $NAME"), "text re: tea for order-1")
        self.finish(responder)


class OpenWire(NativeJms):
    """$H is the connector that the guide asks for, and $DEFAULT the default one."""

    def broker(self) -> tuple[str, str]:
        os.environ["DEFAULT"], queue = super().broker()
        return f"127.0.0.1:{os.environ['BROKER_JMS_PORT']}", queue

    def test_the_default_connector_gets_a_warning_and_a_second_move_repairs_its_messages(self) -> None:
        self.produce("text", "text")
        self.sh("sluice move $DEFAULT/$NAME $DEFAULT/$NAME.raw -c 2", says="transport.transformer=jms")
        self.assertRegex(self.java("receive $NAME.raw"), r"^bytes \.S.*tea")
        self.sh("sluice move $Q.raw $Q.to -c 1")
        self.assertEqual(self.java("receive $NAME.to"), "text tea n=5")

    def test_sending_warns_of_the_default_connector(self) -> None:
        self.sh("sluice send $DEFAULT/$NAME -b tea -P n:int=5", says="transport.transformer=jms")
        self.assertRegex(self.java("receive $NAME"), r"^bytes \.S.*tea")

    def test_their_server_may_copy_the_message_id(self) -> None:
        self.check_request("message-id")


class Core(NativeJms):
    def test_a_compressed_message_stays_readable_when_it_is_moved_or_forwarded(self) -> None:
        for line in "sluice move $Q $Q.to -c 1", '"$PEER" forward $H $NAME $NAME.to 1':
            self.produce("large")
            self.sh(line)
            self.assertTrue(self.java("receive $NAME.to") == f"text {'tea' * 100_000} n=5", line)

    def test_their_messages_are_forwarded_and_moved_between_queues_and_topics(self) -> None:
        self.declare_subscription()
        for line in '"$PEER" forward $H $NAME $NAME.news 1 topic', "sluice move $Q $Q.news -c 1 --to-capability topic":
            self.produce("text")
            self.sh(line)
            self.assertEqual(self.sh("sluice recv $Q.news::$NAME.sub --drain"), b"tea\n", line)
        for line in '"$PEER" forward $H $NAME.news::$NAME.sub $NAME 1 queue', "sluice move $Q.news::$NAME.sub $Q -c 1":
            self.assertEqual(self.java("publish $NAME.news text"), "sent")
            self.sh(line)
            self.assertEqual(self.values(), ["tea"], line)
        # From 2.44 on, only this annotation on a link without a capability causes a loss.
        self.sh("sluice send $Q.news -b tea --capability topic --annotation x-opt-routing-type:byte=0")
        self.sh('"$PEER" forward $H $NAME.news::$NAME.sub $NAME 1')
        self.assertEqual(self.values(), ["tea"])

    def test_a_message_with_a_duplicate_id_is_forwarded_back_to_its_queue(self) -> None:
        self.sh("sluice send $Q -b tea -c 2 -P _AMQ_DUPL_ID=order-1")
        self.sh('"$PEER" forward $H $NAME $NAME.retry 1; "$PEER" forward $H $NAME.retry $NAME 1')
        self.assertEqual(self.values(), ["tea"])

    def test_a_compressed_message_can_move_to_another_broker_and_be_restored_from_a_dump(self) -> None:
        node = everyday.Node()
        self.addCleanup(node.kill)
        self.produce("large")
        self.sh(f"sluice move $Q {node.url('q')} -c 1; sluice recv {node.url('q')} -c 1 --format json > dump")
        self.sh("sluice send $Q --input json dump --capability queue")
        self.assertTrue(self.java("receive $NAME") == f"text {'tea' * 100_000} n=5")

    def test_a_new_reply_address_works_with_the_queue_capability(self) -> None:
        self.check_request("correlation-id", "$NAME.replies queue")


if __name__ == "__main__":
    everyday.SLUICE, os.environ["PEER"], CLIENT_FOLDER = (os.path.abspath(sys.argv.pop(1)) for _ in range(3))
    unittest.main(verbosity=2)

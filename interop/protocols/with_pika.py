"""Sluice shares RabbitMQ's queues with pika, which speaks AMQP 0-9-1.

    with-broker rabbitmq4 -- PYTHON_WITH_PIKA with_pika.py SLUICE LIBRARY_PEER
"""

import os
import sys
import unittest
from pathlib import Path
from typing import Any

import pika

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cli"))
import everyday
from safety import Shell


class Pika(Shell):
    def setUp(self) -> None:
        super().setUp()
        self.name = self.environment["Q"].split("/")[1]
        self.environment.update(NAME=self.name, Q=f"{self.environment['H']}/queues/{self.name}")
        where = pika.ConnectionParameters("127.0.0.1", int(os.environ["BROKER_PORT"]), heartbeat=0)
        self.channel = self.enterContext(pika.BlockingConnection(where)).channel()
        self.channel.confirm_delivery()
        for suffix in "", ".cc", ".to":
            self.channel.queue_declare(self.name + suffix, durable=True)
            self.addCleanup(self.channel.queue_delete, self.name + suffix)

    def publish(self, **properties: Any) -> None:
        self.channel.basic_publish("", self.name, b"tea", pika.BasicProperties(**properties))

    def receive(self, suffix: str = "") -> tuple[pika.BasicProperties, bytes]:
        method, properties, body = next(self.channel.consume(self.name + suffix, inactivity_timeout=everyday.PATIENCE))
        self.assertIsNotNone(method)
        self.channel.basic_ack(method.delivery_tag)
        self.channel.cancel()
        return properties, body

    def lengths(self) -> list[int]:
        return [self.channel.queue_declare(self.name + suffix, passive=True).method.message_count
                for suffix in ("", ".cc", ".to")]

    def test_its_messages_arrive_with_body_and_headers(self) -> None:
        self.publish(headers={"n": 5, "x-list": [1]}, message_id="order-1")
        (m,) = self.drain()
        self.assertEqual((m["data"], m["application_properties"]), ("dGVh", {"n": 5}))
        self.assertEqual((m["properties"]["message_id"], m["message_annotations"]["x-list"]), ("order-1", [1]))

    def test_it_reads_data_as_plain_bytes_and_a_string_with_its_encoding(self) -> None:
        for option, expected in ("--as-data", b"tea"), ("", b"\0Sw\xa1\3tea"):
            self.sh(f"sluice send $Q -b tea -P n:int=5 {option}")
            properties, body = self.receive()
            self.assertEqual((body, properties.headers["n"]), (expected, 5))

    def test_a_move_keeps_tables_and_arrays_only_under_x_names(self) -> None:
        kept = {"n": 5, "x-table": {"a": "b"}, "x-list": [1]}
        self.publish(headers=kept | {"table": {"a": "b"}, "list": [1]})
        self.sh("sluice move $Q $Q.to")
        properties, body = self.receive(".to")
        self.assertEqual((body, {key: properties.headers[key] for key in kept}), (b"tea", kept))
        self.assertFalse({"table", "list"} & set(properties.headers))

    def test_a_message_with_cc_moves_to_the_target_alone(self) -> None:
        for _ in range(9):
            self.publish(headers={"CC": [f"{self.name}.cc"]})
        self.publish(headers={"CC": [f"{self.name}.cc"], "x-größe": 1}, content_type="text/größe")
        self.sh("sluice move $Q.cc $Q.to", says="moved 10 to")
        self.assertEqual(self.lengths(), [10, 0, 10])

    def test_a_dumped_message_with_cc_is_restored_to_the_target_alone(self) -> None:
        self.publish(headers={"CC": [f"{self.name}.cc"]})
        self.sh("sluice recv $Q.cc -c 1 --format json > dump; sluice send $Q.to --input json dump")
        self.assertEqual(self.lengths(), [1, 0, 1])

    def test_a_message_with_cc_is_forwarded_to_the_target_alone(self) -> None:
        self.publish(headers={"CC": [f"{self.name}.cc"]})
        self.sh('"$PEER" forward $H /queues/$NAME.cc /queues/$NAME.to 1')
        self.assertEqual(self.lengths(), [1, 0, 1])

    def test_a_message_with_cc_moves_to_an_exchange_by_the_key_of_the_target_alone(self) -> None:
        self.channel.queue_bind(f"{self.name}.to", "amq.direct", self.name)
        self.channel.queue_bind(f"{self.name}.cc", "amq.direct", f"{self.name}.cc")
        self.publish(headers={"CC": [f"{self.name}.cc"]})
        self.sh("sluice move $Q.cc $H/exchanges/amq.direct/$NAME -c 1")
        self.assertEqual(self.lengths(), [1, 0, 1])

    def test_draining_warns_if_it_is_the_single_active_consumer(self) -> None:
        self.channel.queue_delete(self.name)
        self.channel.queue_declare(self.name, durable=True, arguments={"x-single-active-consumer": True})
        self.channel.basic_qos(prefetch_count=1)
        self.channel.basic_consume(self.name, lambda *_: None)
        self.sh("sluice send $Q -c 10; sluice recv $Q --drain", 1, "still has messages")

    def test_its_server_may_copy_either_id(self) -> None:
        for copied in "correlation_id", "message_id":
            requester = self.start('exec "$PEER" request $H /queues/$NAME')
            properties, body = self.receive()
            reply = pika.BasicProperties(correlation_id=getattr(properties, copied))
            self.channel.basic_publish("", properties.reply_to, b"re: " + body, reply)
            self.assertEqual(self.finish(requester), b"re: tea\n")

    def test_the_responder_answers_its_request(self) -> None:
        responder = self.start('exec "$PEER" respond $H /queues/$NAME')
        self.publish(reply_to=f"{self.name}.to", correlation_id="order-1")
        properties, body = self.receive(".to")
        self.assertEqual((properties.correlation_id, body), ("order-1", b"\0Sw\xa1\7re: tea"))
        self.finish(responder)


if __name__ == "__main__":
    everyday.SLUICE, os.environ["PEER"] = (os.path.abspath(sys.argv.pop(1)) for _ in range(2))
    unittest.main(verbosity=2)

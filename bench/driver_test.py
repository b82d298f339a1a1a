"""Tests of the benchmark driver. SLUICE_BUILD names the build folder (default: build/release)."""

import os
import shutil
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

from driver import cases, chart, prefetch, tcp
from driver.main import main
from driver.parts import PARTS, Part
from driver.peers import CLIENT, PROTON_37, PROTON_40, Timed, combine
from driver.process import BenchError, output_of
from driver.publish import Record, publish
from driver.rounds import ROOT, Context, interleave

BUILD = Path(os.environ.get("SLUICE_BUILD", ROOT / "build/release"))


def context(**settings):
    return Context(BUILD, BUILD / "tools/sluice", **settings)


class Measuring(unittest.TestCase):
    def test_the_order_reverses_and_a_failed_contender_drops_out(self):
        runs, settings = mock.Mock(), context(rounds=3)
        runs.b.side_effect = [{}, BenchError("lost")]
        rounds = interleave(settings, "case", {"a": runs.a, "b": runs.b, "c": runs.c})
        self.assertEqual("".join(call[0] for call in runs.mock_calls), "abccbaac")
        self.assertEqual([len(samples) for samples in rounds.values()], [3, 0, 3])
        self.assertEqual(settings.failures, ["case: b"])

    def test_a_failed_part_does_not_stop_the_next(self):
        works = mock.Mock(return_value="")
        parts = {"a": Part("", (), mock.Mock(side_effect=KeyError)), "b": Part("", (), works)}
        with mock.patch.dict(PARTS, parts, clear=True):
            self.assertEqual(main(["--smoke", "--built", str(BUILD)]), 1)
        works.assert_called_once()

    def test_a_hanging_program_is_killed_with_its_children(self):
        with self.assertRaisesRegex(BenchError, "timed out"):
            output_of(["sh", "-c", "sleep 600; true"], 0.1)

    def test_pilot_runs_fit_the_count_to_the_time(self):
        run = Timed(context(seconds=0.5), lambda count: {"rate": 1e6, "count": count}, 100)
        self.assertEqual(run()["count"], 500_000)

    def test_a_backlog_does_not_inflate_the_rate(self):
        side = dict.fromkeys(["messages", "cpu_ns", "p50_us", "p99_us", "streamed_bytes"], 100)
        self.assertEqual(combine(side | {"began": 0, "ended": 3}, side | {"began": 3, "ended": 4})["rate"], 25)

    def test_every_tcp_case_delivers_its_messages(self):
        def with_system_proton(case):
            peers = (replace(p, program=PROTON_37.program) if p.name == PROTON_40.name else p for p in case.peers)
            return replace(case, peers=tuple(peers))

        settings = context(rounds=1, smoke=True)
        results = tcp.measure(list(map(with_system_proton, cases.RATES + cases.API + cases.LATENCY)), settings)
        self.assertEqual(settings.failures, [])
        self.assertNotIn("failed", tcp.render_rates(results))

    def test_every_prefetch_case_runs_and_is_drawn(self):
        settings = context(rounds=1, smoke=True)
        with mock.patch.object(prefetch, "ROUND_TRIPS", (1, 2)), mock.patch.object(prefetch, "FIXED", dict.fromkeys(prefetch.SIZES, (300,))):
            results = prefetch.measure(settings)
        self.assertEqual(settings.failures, [])
        self.assertIn("| Node | 100 B, 1 ms |", prefetch.render(results))
        labels = [element.text for element in ElementTree.fromstring(chart.svg(results))]
        self.assertIn("Backlog of 64 KiB, 2 ms round trip", labels)


class Publishing(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs/reference").mkdir(parents=True)
        (self.root / "bench").mkdir()
        for page in "README.md", "bench/README.md", "docs/reference/performance.md":
            shutil.copy(ROOT / page, self.root / page)
        for part in "rates", "api", "latency":
            self.save(part, "won", 1, 1, 1)

    def save(self, part, case, *values, machine="one machine"):
        keys = "rate sender_ns receiver_ns p50_us p99_us streamed_mib window credit frame input output batch"
        rounds = {
            peer.name: [dict.fromkeys(keys.split(), value)] if value else []
            for peer, value in zip((CLIENT, PROTON_37, PROTON_40), values, strict=True)
        }
        Record(machine, "command", 0, {case: rounds}).save(self.root / f"{part}.json")

    def published(self, page="README.md"):
        publish(self.root, self.root)
        return (self.root / page).read_text("utf-8")

    def test_the_clearest_loss_is_shown_against_the_fastest_opponent(self):
        self.save("rates", "a minor case", 200, 100, 400)
        self.save("api", "a smaller loss", 300, 100, 400)
        self.assertIn("| Client: a minor case | 200/s | 400/s (Proton-C 0.40) | 0.50, **slower** |", self.published())
        self.assertNotIn("a smaller loss", self.published())

    def test_higher_latency_is_slower(self):
        self.save("latency", cases.FIXED_RATE.name, 400, 100, 200)
        self.assertIn("| 400 µs | 100 µs (Proton-C 0.37) | 4.00, **slower** |", self.published())

    def test_a_tie_has_no_winner(self):
        self.save("rates", cases.SMALL.name, 100, 100, 50)
        self.assertIn("| 1.00, no clear winner |", self.published())

    def test_there_is_no_ratio_when_an_opponent_failed(self):
        self.save("rates", "case", 200, 100, None)
        self.assertIn(f"| {CLIENT.name} | 200 | failed |", self.published("docs/reference/performance.md"))

    def test_the_manual_shows_only_the_fastest_opponent(self):
        self.save("rates", "case", 130, 57, 108)
        page = self.published("docs/reference/performance.md")
        self.assertIn(f"| {PROTON_40.name} | 108 | 1 |", page)
        self.assertNotIn(f"| {PROTON_37.name} | 57.0 |", page)

    def test_publishing_again_changes_nothing(self):
        self.assertEqual(self.published("docs/reference/performance.md"), self.published("docs/reference/performance.md"))

    def test_results_of_two_machines_are_refused(self):
        self.save("api", "case", 1, 1, 1, machine="another")
        with self.assertRaisesRegex(BenchError, "different machines"):
            self.published()


if __name__ == "__main__":
    unittest.main(buffer=True)

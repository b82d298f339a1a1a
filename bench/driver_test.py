"""Tests of the benchmark driver. SLUICE_BUILD names the build folder (default: build/release)."""

import math
import os
import shutil
import sys
import tempfile
import time
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

from driver import broker_j, cases, chart, costs, headlines, links, micro, prefetch, tcp
from driver.main import main
from driver.parts import PARTS, Part
from driver.peers import (
    BARE_LOOP,
    BLOCKING,
    CLIENT,
    ENGINE,
    PROTON_37,
    PROTON_40,
    PROTON_40_LOWAT,
    Timed,
    combine,
    transfer,
)
from driver.process import BenchError, output_of
from driver.publish import Record, publish
from driver.rounds import ROOT, Context, interleave, number, ratio_cell

BUILD = Path(os.environ.get("SLUICE_BUILD", ROOT / "build/release"))


def context(**settings):
    return Context(BUILD, BUILD / "tools/sluice", **settings)


def with_system_proton(case):
    peers = (replace(p, program=PROTON_37.program) if p.program == PROTON_40.program else p for p in case.peers)
    return replace(case, peers=tuple(peers))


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

    def test_many_connections_run_for_half_a_second_after_their_warm_up(self):
        def one_million_a_second(_context, _peer, _options, count):
            return {"rate": 1e6, "seconds": 0.9 * count / 1e6}

        case = replace(cases.MANY_CONNECTIONS, peers=(CLIENT,))
        with mock.patch.object(tcp, "transfer", one_million_a_second):
            [sample] = tcp.measure([case], context(rounds=1))[case.name][CLIENT.name]
        self.assertGreaterEqual(sample["seconds"], 0.5)

    def test_the_slow_line_limits_both_libraries(self):
        case = with_system_proton(cases.SLOW_LINE)
        for peer in (peer for peer in case.peers if peer.name in {CLIENT.name, PROTON_40_LOWAT.name}):
            sample = transfer(context(smoke=True), peer, case.settings(peer), 20)
            self.assertTrue(0 < sample["streamed_mib"] < 2 * case.options["line_rate"] / cases.MIB, sample)

    def test_the_stand_in_for_a_network_disk_delays_both_kinds_of_sync(self):
        with tempfile.NamedTemporaryFile("w") as delay:
            print(500_000, file=delay, flush=True)
            environment = f"LD_PRELOAD={context().program('slow_sync.so')}", f"SLUICE_SYNC_DELAY_FILE={delay.name}"
            program = "import os, sys; file = open(sys.argv[1]); os.fsync(file); os.fdatasync(file)"
            began = time.monotonic()
            output_of(["env", *environment, sys.executable, "-c", program, delay.name], 60)
        self.assertGreaterEqual(time.monotonic() - began, 1)

    def test_every_step_with_many_links_is_counted(self):
        with tempfile.TemporaryDirectory() as folder:
            counts = links.count(context().program("link_bench"), 10, Path(folder))
        self.assertEqual(len(counts), len(links.SIDES) * len(links.STEPS))
        self.assertTrue(all(count > 10_000 for count in counts.values()), counts)

    def test_a_backlog_does_not_inflate_the_rate(self):
        side = dict.fromkeys(["messages", "cpu_ns", "p50_us", "p99_us", "streamed_bytes", "system_calls", "context_switches"], 100)
        self.assertEqual(combine(side | {"began": 0, "ended": 3}, side | {"began": 3, "ended": 4})["rate"], 25)

    def test_busy_processors_are_both_sides_cpu_time_over_the_elapsed_time(self):
        side = dict.fromkeys(["began", "p50_us", "p99_us", "streamed_bytes", "system_calls", "context_switches"], 0)
        side |= {"messages": 1000, "ended": 2}
        self.assertAlmostEqual(combine(side | {"cpu_ns": 2e6}, side | {"cpu_ns": 1e6})["busy_cpus"], 1.5)

    def test_every_tcp_case_delivers_its_messages(self):
        settings = context(rounds=1, smoke=True)
        results = tcp.measure(list(map(with_system_proton, cases.RATES + cases.API + cases.LATENCY)), settings)
        self.assertEqual(settings.failures, [])
        self.assertNotIn("failed", tcp.render_rates(results))

    def test_both_libraries_have_the_same_window_beside_bodies(self):
        case = cases.BESIDE_BODIES
        self.assertEqual(len({tcp.effective_settings(context(), case, peer)["window"] for peer in case.peers}), 1)

    def test_a_lone_message_costs_the_engine_a_few_calls_and_thousands_of_instructions(self):
        settings = context(rounds=1, smoke=True)
        with mock.patch.object(costs, "COSTS", [replace(cases.ROUND_TRIP, peers=(ENGINE,))]):
            [sample] = costs.measure(settings)[cases.ROUND_TRIP.name][ENGINE.name]
        for side in "sender", "receiver":
            self.assertTrue(500 < sample[f"{side}_instructions"] < 20_000, sample)
            self.assertTrue(math.isnan(calls := sample[f"{side}_system_calls"]) or 2 <= calls < 10, sample)

    def test_every_prefetch_case_runs_and_is_drawn(self):
        settings = context(rounds=1, smoke=True)
        with mock.patch.object(prefetch, "ROUND_TRIPS", (1, 2)), mock.patch.object(prefetch, "FIXED", dict.fromkeys(prefetch.SIZES, (300,))):
            results = prefetch.measure(settings)
        self.assertEqual(settings.failures, [])
        self.assertIn("| Node | 100 B, 1 ms |", prefetch.render(results))
        labels = [element.text for element in ElementTree.fromstring(chart.svg(results))]
        self.assertIn("Backlog of 64 KiB, 2 ms round trip", labels)


class Publishing(unittest.TestCase):
    KEYS = "rate busy_cpus sender_ns receiver_ns p50_us p99_us streamed_mib window credit frame input output batch".split()

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs/reference").mkdir(parents=True)
        (self.root / "bench").mkdir()
        for page in "README.md", "bench/README.md", "docs/reference/performance.md":
            shutil.copy(ROOT / page, self.root / page)
        for part in "rates", "api", "latency":
            self.save(part, "won", 1, 1, 1)
        Record("one machine", "command", 0, {}).save(self.root / "broker-j.json")

    def save(self, part, case, *values, machine="one machine", **ours):
        rounds = {
            peer.name: [dict.fromkeys(self.KEYS, value) | (ours if peer is CLIENT else {})] if value else []
            for peer, value in zip((CLIENT, PROTON_37, PROTON_40), values, strict=True)
        }
        Record(machine, "command", 0, {case: rounds}).save(self.root / f"{part}.json")

    def published(self, page="README.md"):
        publish(self.root, self.root)
        return (self.root / page).read_text("utf-8")

    def test_the_clearest_loss_is_shown_against_the_fastest_opponent(self):
        self.save("rates", "a minor case", 200, 100, 400)
        self.save("api", "a smaller loss", 300, 100, 400)
        row = "| Client: a minor case (the worst rate) | 200/s | 400/s (Proton-C 0.40) | 0.50, **slower** |"
        self.assertIn(row, self.published())
        self.assertNotIn("a smaller loss", self.published())

    def test_the_worst_latency_is_shown_even_if_it_is_a_tail(self):
        self.save("latency", cases.BESIDE_BODIES.name, 100, 100, 100, p99_us=4700, streamed_mib=60)
        self.assertIn("p99 latency, beside streamed 100 MiB bodies (the worst latency) | 4,700 µs |", self.published())
        self.assertIn("beside streamed 100 MiB bodies, their rate (the worst rate) | 60.0 MiB/s |", self.published())

    def test_a_bare_socket_is_no_opponent_in_the_readme(self):
        sample = dict.fromkeys(self.KEYS, 100)
        rounds = {BLOCKING.name: [sample | {"rate": 1}], BARE_LOOP.name: [sample]}
        Record("one machine", "command", 0, {cases.API[-1].name: rounds}).save(self.root / "api.json")
        self.assertNotIn("waiting for each write", self.published())
        self.assertIn(f"| {BLOCKING.name} | 1.00 | 0.010 |", self.published("docs/reference/performance.md"))

    def test_a_range_says_something_or_is_left_out(self):
        def cell(*rates):
            return ratio_cell([{"rate": rate} for rate in rates], [{"rate": 1}] * len(rates))

        self.assertEqual(cell(0.001, 1.5, 1.8, 2, 2.1, 2.4, 47), "2.00 (1.50–2.40)")
        self.assertEqual(cell(0.001, 0.1, 1.8, 2, 2.1, 30, 47), "too noisy")
        self.assertEqual(cell(2, 20, 47), "20.0 (2.00–47.0)")

    def save_rounds(self, part, case, values):
        rounds = {name: [dict.fromkeys([*self.KEYS, "broker_ns"], value) for value in each] for name, each in values.items()}
        Record("one machine", "command", 0, {case: rounds}).save(self.root / f"{part}.json")

    def test_a_figure_is_the_same_median_on_every_page(self):
        values = {CLIENT.name: (200, 300, 900), PROTON_40.name: (100, 400, 310)}
        self.save_rounds("rates", cases.DEFAULT_OPTIONS.name, values)
        self.save_rounds("latency", cases.ROUND_TRIP.name, values)
        readme, manual = self.published(), self.published("docs/reference/performance.md")
        self.assertIn("| 300/s | 310/s (Proton-C 0.40) | 2.00 ", readme)
        self.assertIn(f"| {CLIENT.name} | 300 | 2.00 ", manual)
        self.assertIn("| 300 µs | 310 µs (Proton-C 0.40) | 2.00 ", readme)
        self.assertIn(f"| {CLIENT.name} | 300 | 300 | 2.00 ", manual)
        self.assertIn(f"| {PROTON_40.name} | 310 | 310 | 1 | 1 |", manual)

    def test_the_readme_begins_with_broker_j_and_has_its_worst_loss_within_ten_rows(self):
        results = {case.name: {peer.name: [{"rate": 10, "whole_rate": 10}] for peer in case.peers()} for case in broker_j.CASES}
        results["`send()` loop"][BLOCKING.name] = [{"rate": 2}]
        Record("one machine", "command", 0, results).save(self.root / "broker-j.json")
        self.assertIn("|---|\n| Broker-J: pipelined |", self.published())
        self.assertIn("| Broker-J: `send()` loop (the worst rate) | 2.00/s |", self.published())
        node_and_losses = 3
        self.assertLessEqual(len(headlines.MAIN_THROUGH_BROKER_J) + len(headlines.MAIN_CASES) + node_and_losses, 10)

    def test_the_slow_line_shows_proton_with_and_without_the_limit_on_unsent_data(self):
        values = {CLIENT.name: [40], PROTON_40.name: [230], PROTON_40_LOWAT.name: [20]}
        self.save_rounds("latency", cases.SLOW_LINE.name, values)
        page = self.published("docs/reference/performance.md")
        self.assertIn(f"| {CLIENT.name} | 40.0 | 40.0 | 2.00 | 2.00 |", page)
        self.assertIn(f"| {PROTON_40.name} | 230 | 230 | 11.5 | 11.5 |", page)
        self.assertIn(f"| {PROTON_40_LOWAT.name} | 20.0 | 20.0 | 1 | 1 |", page)

    def test_another_broker_shows_its_worst_and_its_best_backlog(self):
        fixed = {name: [{"rate": 10, "late_rate": 10}] for name in ("proton", "default")}
        results = {f"backlog/Artemis/case {n}": fixed | {"adaptive": [{"rate": n, "late_rate": n}]} for n in (5, 9, 2)}
        self.assertEqual([n for n in (2, 5, 9) if f"case {n}" in prefetch.render_brokers(results)], [2, 9])

    def test_figures_are_rounded(self):
        self.assertEqual([*map(number, (0, 0.00123, 0.996, 12.34, 999.9))], ["0.00", "0.0012", "1.00", "12.3", "1,000"])
        self.assertEqual(
            micro.rounded("| 10000 of 1,000 bytes | 949220 messages/s | 157.3 µs | 8.9 ms | 0.14 |"),
            "| 10,000 of 1,000 bytes | 949,000 messages/s | 157 µs | 8.9 ms | 0.14 |",
        )

    def test_higher_latency_is_slower(self):
        self.save("latency", cases.ROUND_TRIP.name, 400, 100, 200)
        self.assertIn("| 400 µs | 100 µs (Proton-C 0.37) | 4.00, **slower** |", self.published())

    def test_a_tie_has_no_winner(self):
        self.save("rates", cases.DEFAULT_OPTIONS.name, 100, 100, 50)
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

    def test_named_parts_state_their_machine_and_leave_the_other_blocks(self):
        manual = self.root / "docs/reference/performance.md"
        before = manual.read_text("utf-8")
        publish(self.root, self.root, ["broker-j", "rates", "api", "latency"])
        after = manual.read_text("utf-8")
        self.assertEqual(after.count("measured on one machine"), 4)
        self.assertEqual(after.partition("<!-- /bench:latency")[2], before.partition("<!-- /bench:latency")[2])
        self.assertIn("measured on one machine", (self.root / "README.md").read_text("utf-8"))

    def test_broker_j_is_published_alone_with_each_library_at_its_best(self):
        rates = zip(broker_j.DURABLE.peers(), (100, 600, 400, 800, 300, 200), strict=True)
        self.save_rounds("broker-j", broker_j.DURABLE.name, {peer.name: [rate] for peer, rate in rates})
        publish(self.root, self.root, ["broker-j"])
        rows = "| 600 | Proton-C 0.40 | 800 | 0.75 |  |\n|  | 600 | Proton C++ 0.37 | 300 | 2.00 |"
        self.assertIn(rows, (self.root / "docs/reference/performance.md").read_text("utf-8"))
        self.assertEqual(*((folder / "README.md").read_text("utf-8") for folder in (ROOT, self.root)))

    def test_a_page_whose_parts_are_all_named_states_its_machine_once(self):
        others = ["brokers", "prefetch", "channels"]
        for part in others:
            Record("one machine", "command", 0, "a table").save(self.root / f"{part}.json")
        publish(self.root, self.root, ["broker-j", "rates", "api", "latency", *others])
        self.assertEqual((self.root / "docs/reference/performance.md").read_text("utf-8").count("one machine"), 1)
        self.assertNotIn("one machine", (self.root / "bench/README.md").read_text("utf-8"))

    def test_results_of_two_machines_are_refused(self):
        self.save("api", "case", 1, 1, 1, machine="another")
        with self.assertRaisesRegex(BenchError, "different machines"):
            self.published()


if __name__ == "__main__":
    unittest.main(buffer=True)

"""Tests of the benchmark driver. SLUICE_BUILD names the build folder (default: build/release)."""

import json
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

from driver import beside_cpp, broker_j, cases, chart, costs, features, headlines, links, micro, prefetch, tcp
from driver.comparisons import CONTROL, earlier_name
from driver.main import main
from driver.parts import PARTS, Part, markdown
from driver.peers import CLIENT, ENGINE, PIPELINE, PROTON_37, PROTON_40, PROTON_CPP, SIDES, Timed, combine, transfer
from driver.process import BenchError, Process, output_of
from driver.publish import HEADLINES_CHART, Record, publish
from driver.rounds import ROOT, Context, Release, interleave, number, ratio_cell
from driver.tuning import programs, setting, tune

BUILD = Path(os.environ.get("SLUICE_BUILD", ROOT / "build/release"))


def context(**settings):
    return Context(BUILD, BUILD / "tools/sluice", **settings)


def with_system_proton(case):
    def system(peers):
        return tuple(map(on_system, peers))

    def on_system(peer):
        program = PROTON_37.program if peer.program == PROTON_40.program else peer.program
        return replace(peer, program=program, sender=peer.sender and on_system(peer.sender))

    choices = tuple(lambda peer, choice=choice: system(choice(peer)) for choice in case.choices)
    return replace(case, peers=system(case.peers), choices=choices, references=system(case.references))


def texts(svg):
    return [element.text for element in ElementTree.fromstring(svg).findall(".//{*}text")]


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

        case = cases.MANY_CONNECTIONS
        with mock.patch.object(tcp, "transfer", one_million_a_second):
            [sample] = tcp.measure([case], context(rounds=1))[case.name][CLIENT.name]
        self.assertGreaterEqual(sample["seconds"], 0.5)

    def test_the_slow_line_limits_both_libraries(self):
        case = with_system_proton(cases.SLOW_LINE)
        for peer in case.peers:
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
        results = tcp.measure([with_system_proton(case) for case in cases.ALL if case not in cases.BESIDE_CPP], settings)
        with mock.patch.object(cases, "BESIDE_CPP", list(map(with_system_proton, cases.BESIDE_CPP))):
            results |= beside_cpp.measure(settings)
        self.assertEqual(settings.failures, [])
        self.assertNotIn("failed", tcp.render(results))

    def test_every_contender_streams_bodies_beside_its_small_messages(self):
        case = with_system_proton(cases.BESIDE_BODIES)
        for peer in *case.peers, *case.references:
            sample = transfer(context(smoke=True), peer, case.settings(peer), 200)
            self.assertGreater(sample["streamed_mib"], 0, peer.name)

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
        self.assertIn("Backlog of 64 KiB, 2 ms round trip", texts(chart.prefetch_svg(results)))

    def test_every_feature_and_its_baseline_have_a_cost(self):
        settings = context(rounds=1, smoke=True)
        with mock.patch.object(features, "LARGE_BODIES", list(map(with_system_proton, features.LARGE_BODIES))):
            results = features.measure(settings)
        self.assertEqual(settings.failures, [])
        self.assertEqual(len(results), len(features.ROWS) + 4)
        for name, rounds in results.items():
            self.assertTrue(all(value > 0 for [sample] in rounds.values() for value in sample.values()), name)

    def test_the_usage_of_a_program_is_its_own_and_needs_its_success(self):
        with Process([sys.executable, "-c", "b'x' * 300_000_000"], 60) as large, Process(["true"], 60) as small:
            self.assertGreater(large.usage()["peak_bytes"], 3e8)
            self.assertLess(small.usage()["peak_bytes"], 3e8)
        with self.assertRaisesRegex(BenchError, "exit status 1"), Process(["false"], 60) as failing:
            failing.usage()


class Tuning(unittest.TestCase):
    def tuned(self, run, key="rate"):
        settings = context(rounds=3)
        choices = setting("batch", 1, 4, 8), programs(PROTON_40, PROTON_37)
        return tune(settings, "case", PROTON_40, choices, run, key), settings.failures

    def test_each_choice_keeps_the_best_alternative_and_the_earlier_choices(self):
        def run(peer):
            value = {1: 10, 4: 30, 8: 20}[dict(peer.tuning)["batch"]] + (peer.name == PROTON_37.name)
            return {"rate": value, "p50_us": value}

        self.assertEqual(self.tuned(run), (PROTON_37.tuned(batch=4), []))
        self.assertEqual(self.tuned(run, "p50_us"), (PROTON_40.tuned(batch=1), []))

    def test_an_alternative_that_fails_is_reported(self):
        def run(peer):
            if peer.name == PROTON_37.name:
                raise BenchError("lost")
            return {"rate": dict(peer.tuning)["batch"]}

        peer, failures = self.tuned(run)
        self.assertEqual((peer, len(failures)), (PROTON_40.tuned(batch=8), 1))

    def test_every_contender_copies_as_proton_prefers(self):
        def run(settings, peer, options, _count):
            return {"rate": 1 + (peer.command(settings, "send", options)[0] == "env")}

        settings = context(rounds=1, earlier=Release(Path("/old"), "1.0.0"))
        with mock.patch.object(tcp, "transfer", run), mock.patch.object(tcp, "effective_settings", return_value={}):
            rounds = tcp.measure_case(settings, cases.LARGE, {})
        self.assertEqual(list(rounds), [earlier_name(CLIENT.name, "1.0.0"), CLIENT.name, PROTON_40.name, CONTROL])
        self.assertEqual([samples[0]["rate"] for samples in rounds.values()], [2, 2, 2, 2])

    def test_a_reference_runs_without_the_opponents_limit(self):
        def run(_settings, _peer, options, _count):
            return {"rate": 1, "p50_us": 1 / (1 + options.get("unsent_max", 0)), "limit": options.get("unsent_max", 0)}

        with mock.patch.object(tcp, "transfer", run), mock.patch.object(tcp, "effective_settings", return_value={}):
            rounds = tcp.measure_case(context(rounds=1), cases.BESIDE_BODIES, {})
        [unlimited] = cases.BESIDE_BODIES.references
        limits = [rounds[peer.name][0]["limit"] for peer in (ENGINE, PROTON_40, unlimited)]
        self.assertEqual(limits, [64 * cases.KIB, 128 * cases.KIB, 0])

    def test_rows_are_chosen_by_a_part_of_their_name_or_all_of_it(self):
        names = [case.name for case in cases.RATES if context(only=["TLS", "1 MiB$"]).selects(case.name)]
        self.assertEqual(names, ["64 KiB, TLS", "1 MiB"])


class Publishing(unittest.TestCase):
    KEYS = "rate whole_rate busy_cpus p50_us p99_us streamed_mib window credit frame batch".split() + [
        f"{side}_{what}" for side in SIDES for what in ("ns", "context_switches", "page_faults")
    ]
    MANUAL = "docs/reference/performance.md"

    def setUp(self):
        # Starting matplotlib takes a second, so most tests get a chart's rows in place of its picture.
        self.real_draw = chart.draw
        self.enterContext(mock.patch.object(chart, "draw", lambda _kind, _title, rows: json.dumps(rows)))
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs/reference").mkdir(parents=True)
        (self.root / "bench").mkdir()
        for page in {"README.md", *(part.page for part in PARTS.values() if part.page)}:
            shutil.copy(ROOT / page, self.root / page)
        for part in headlines.PARTS:
            self.record({}).save(self.root / f"{part}.json")

    def record(self, results, machine="one machine"):
        return Record(machine, "command", 0, results)

    def rounds(self, ours, theirs, **others):
        values = {CLIENT.name: ours, PROTON_40.name: theirs} | others
        return {name: [dict.fromkeys(self.KEYS, value) for value in each] for name, each in values.items()}

    def save(self, part, case, ours, theirs, **others):
        self.record({case: self.rounds(ours, theirs, **others)}).save(self.root / f"{part}.json")

    def published(self, page="README.md"):
        publish(self.root, self.root)
        return (self.root / page).read_text("utf-8")

    def readme_rows(self):
        block = self.published().partition("<!-- bench:headlines -->")[2].partition("<!-- /bench")[0]
        return [line for line in block.splitlines() if line.startswith("|")][2:]

    def test_the_clearest_loss_is_shown_with_its_opponent(self):
        self.save("rates", "a minor case", [200], [400])
        self.save("api", "a smaller loss", [300], [400])
        row = "| a minor case | 200/s |  |  | 400/s | 0.50, **slower** |"
        self.assertIn(row, self.published())
        self.assertNotIn("a smaller loss", self.published())

    def test_the_readme_has_a_column_for_each_proton(self):
        alone = self.rounds([1], [], **{PROTON_CPP.name: [100]})
        del alone[PROTON_40.name]
        results = {cases.SMALL_OBJECTS.name: self.rounds([400], [200], **{PROTON_CPP.name: [800]}), cases.PROPERTIES.name: alone}
        self.record(results).save(self.root / "api.json")
        rows = [
            "| 64 B, prefetch 100 | 400/s | 800/s | 0.50, **slower** | 200/s | 2.00, faster |",
            "| 64 B with ten properties | 1.00/s | 100/s | 0.010, **slower** |  |  |",
        ]
        self.assertEqual(self.readme_rows(), rows)

    def test_the_manual_has_the_faster_proton_through_broker_j_and_the_readme_both(self):
        self.save("broker-j", broker_j.DURABLE.name, [400], [100], **{PROTON_CPP.name: [200]})
        self.assertIn("| 400/s | 200/s | 2.00, faster | 100/s | 4.00, faster |", self.published())
        self.assertIn(f"| 400/s | 200/s ({PROTON_CPP.name}) |", self.published(self.MANUAL))

    def test_websocket_is_compared_with_tcp_and_is_no_loss_against_proton(self):
        case = cases.BESIDE_CPP[-1]
        rounds = dict(zip((peer.name for peer in case.peers), self.rounds([100], [400]).values(), strict=True))
        self.record({case.name: rounds}).save(self.root / "proton-cpp.json")
        self.assertIn(f"| 100/s | 400/s ({case.peers[-1].name}) | 0.25", self.published("bench/proton-cpp.md"))
        self.assertEqual(self.readme_rows(), [])

    def test_the_worst_latency_is_shown_even_if_it_is_a_tail(self):
        rounds = self.rounds([100], [100])
        rounds[CLIENT.name][0]["p99_us"] = 4700
        self.record({cases.ROUND_TRIP.name: rounds}).save(self.root / "latency.json")
        self.assertIn("| One at a time, p99 | 4,700 µs |  |  | 100 µs | 0.021, **slower** |", self.published())

    def test_streamed_bodies_are_compared_by_their_bytes(self):
        rounds = self.rounds([100], [100])
        rounds[CLIENT.name][0]["streamed_mib"] = 60
        self.record({cases.STREAMED.name: rounds}).save(self.root / "rates.json")
        self.assertIn("Streaming 100 MiB bodies | 60.0 MiB/s |  |  | 100 MiB/s", self.published())

    def test_the_readme_has_every_main_row_and_the_worst_rate_and_latency(self):
        parts = {"broker-j": broker_j.CASES, "api": cases.API, "proton-cpp": cases.BESIDE_CPP, "latency": cases.LATENCY}
        in_memory = {micro.SLUICE: [{"rate": 20, "ns": 1}], micro.OLD: [{"rate": 4, "ns": 5}], micro.NEW: [{"rate": 5, "ns": 4}]}
        self.record({"64 B": in_memory}).save(self.root / "engine.json")
        for part, selection in parts.items():
            results = {case.name: self.rounds([1 if case is broker_j.CASES[-1] else 9], [5]) for case in selection}
            if part == "api":
                results[cases.LARGE_OBJECTS.name] = self.rounds([9], [5], **{PIPELINE.name: [20]})
            self.record(results).save(self.root / f"{part}.json")
        labels = [row.split("|")[1].strip() for row in self.readme_rows()]
        *rates, latency = headlines.MAIN_ROWS.values()
        self.assertEqual(labels, [*rates, "Broker-J: `receive()` and `accept()` loop", latency, "One at a time, p50"])
        self.assertEqual(self.readme_rows()[0], "| Engine in memory, 64 B | 20.0/s |  |  | 5.00/s | 4.00, faster |")
        self.assertLessEqual(len(labels), 12)

    def test_a_default_run_measures_every_row_of_the_readme(self):
        self.assertTrue(all(PARTS[part].default for part in headlines.PARTS))

    def test_the_start_of_a_consumer_can_be_the_worst_rate(self):
        rounds = self.rounds([90], [100])
        rounds[CLIENT.name][0]["whole_rate"] = 50
        self.record({broker_j.QUICK_JOBS.name: rounds}).save(self.root / "broker-j.json")
        self.assertIn("with its start-up | 50.0/s |  |  | 100/s | 0.50, **slower** |", self.published())

    def test_more_is_better_in_every_bar_and_a_failed_row_has_none(self):
        self.save("rates", "64 B messages", [200, 300, 400], [100] * 3)
        self.save("api", cases.SMALL_OBJECTS.name, [], [100])
        self.save("latency", cases.ROUND_TRIP.name, [200, 400, 800], [100] * 3)
        bars = {
            "64 B messages (Proton-C)": {"speed": 3, "low": 2, "high": 4, "label": "3.00", "verdict": "faster"},
            "One at a time, p50 (Proton-C)": {"speed": 0.25, "low": 0.125, "high": 0.5, "label": "0.25", "verdict": "slower"},
        }
        self.assertEqual(json.loads(self.published(HEADLINES_CHART)), bars)
        self.assertIn("prefetch 100 | failed |  |  | 100/s | not comparable |", self.published())

    def test_the_same_results_give_the_same_picture(self):
        self.save("rates", cases.DEFAULT_OPTIONS.name, [200, 300, 400], [100] * 3)
        with mock.patch.object(chart, "draw", self.real_draw):
            first, second = (self.published(HEADLINES_CHART) for _ in range(2))
        self.assertEqual(first, second)
        self.assertLessEqual({"64 B, default options (Proton-C)", "3.00", "faster"}, set(texts(first)))

    def test_the_prefetch_chart_labels_a_share_and_a_failure(self):
        rounds = {"proton": [], "default": [{"rate": 10}], "adaptive": [{"rate": 9}]}
        with mock.patch.object(chart, "draw", self.real_draw):
            labels = texts(chart.prefetch_svg({"backlog/Node/100 B, 1 ms": rounds}))
        self.assertLessEqual({"Backlog of 100 B, 1 ms round trip", "90%", "failed"}, set(labels))

    def test_every_latency_beside_bodies_comes_with_their_rate(self):
        [unlimited] = cases.BESIDE_BODIES.references
        self.save("latency", cases.BESIDE_BODIES.name, [400], [100], **{ENGINE.name: [200], unlimited.name: [800]})
        page = self.published("bench/latency.md")
        for name, value in (CLIENT.name, 400), (PROTON_40.name, 100), (ENGINE.name, 200), (unlimited.name, 800):
            self.assertIn(f"| {name} | {value} | {value} | {value} |", page)
        self.assertIn(f"| 400 MiB/s | 100 MiB/s ({PROTON_40.name}) | 4.00, faster |", page)

    def test_there_is_no_winner_within_the_range_of_the_control(self):
        for theirs, control, verdict in (
            (100, [110, 120, 100], "1.10 (1.10–1.10), no clear winner"),
            (120, [110, 120, 100], "0.92 (0.92–0.92), no clear winner"),
            (100, [110, 112, 108], "1.10 (1.10–1.10), faster"),
            (120, [110, 112, 108], "0.92 (0.92–0.92), **slower**"),
        ):
            self.save("rates", cases.DEFAULT_OPTIONS.name, [110] * 3, [theirs] * 3, **{CONTROL: control})
            self.assertIn(f", {verdict.partition(', ')[2]} |", self.published())
            self.assertIn(f"| {verdict} | 1.00 (0.9", self.published(self.MANUAL))

    def test_the_costs_are_published_outside_the_manual(self):
        self.save("rates", "a new case", [300], [100])
        self.assertNotIn("CPU ns", self.published(self.MANUAL))
        self.assertIn(f"| a new case | {CLIENT.name} |", self.published("bench/README.md"))

    def test_there_is_no_winner_if_the_range_includes_one(self):
        self.save("rates", cases.DEFAULT_OPTIONS.name, [90, 200, 300], [100] * 3)
        self.assertIn("| 2.00 (0.90–3.00), no clear winner |", self.published(self.MANUAL))

    def test_an_earlier_release_is_printed_but_not_published_and_is_no_opponent(self):
        self.save("rates", "case", [300], [100], **{earlier_name(CLIENT.name, "1.0.0"): [600], CONTROL: [300]})
        printed = markdown("rates", Record.load(self.root / "rates.json").results)
        self.assertIn("| Control | Against 1.0.0 |", printed)
        self.assertIn(f"| 100/s ({PROTON_40.name}) | 3.00, faster | 1.00 | 0.50 |", printed)
        self.assertIn("| 3.00, faster | 1.00 |\n", self.published(self.MANUAL))

    def test_a_range_says_something_or_is_left_out(self):
        def cell(*rates):
            return ratio_cell([{"rate": rate} for rate in rates], [{"rate": 1}] * len(rates))

        self.assertEqual(cell(0.001, 1.5, 1.8, 2, 2.1, 2.4, 47), "2.00 (1.50–2.40)")
        self.assertEqual(cell(0.001, 0.1, 1.8, 2, 2.1, 30, 47), "too noisy")
        self.assertEqual(cell(2, 20, 47), "20.0 (2.00–47.0)")

    def test_a_figure_is_the_same_median_on_every_page(self):
        self.save("rates", cases.DEFAULT_OPTIONS.name, (200, 300, 900), (100, 400, 310))
        self.assertIn("| 300/s |  |  | 310/s |", self.published())
        self.assertIn(f"| 300/s | 310/s ({PROTON_40.name}) | 2.00 ", self.published(self.MANUAL))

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

    def test_there_is_no_ratio_when_a_side_failed(self):
        self.save("rates", "case", [200], [])
        self.assertIn("| case | 200/s | failed (no opponent) | failed |", self.published(self.MANUAL))
        self.save("rates", "case", [], [200], **{CONTROL: []})
        self.assertIn(f"| case | failed | 200/s ({PROTON_40.name}) | failed |", self.published(self.MANUAL))

    def test_a_feature_is_published_also_if_it_loses_or_fails(self):
        results = {
            "a loss": {"Sluice": [{"cpu_ns": 6000}], "Another": [{"cpu_ns": 2000}]},
            "a failure": {"Sluice": [], "Another": [{"cpu_ns": 2000}]},
        }
        self.record(results).save(self.root / "features.json")
        page = self.published(self.MANUAL)
        self.assertIn("| a loss | CPU time | 6.00 µs | 2.00 µs (Another) | 3.00 |", page)
        self.assertIn("| a failure |  |  | Another | failed |", page)

    def test_publishing_again_changes_nothing(self):
        self.assertEqual(self.published(self.MANUAL), self.published(self.MANUAL))

    def test_a_named_part_states_its_machine_and_leaves_the_other_blocks(self):
        before = {page: (self.root / page).read_text("utf-8") for page in ("README.md", self.MANUAL)}
        publish(self.root, self.root, ["broker-j"])
        after = (self.root / self.MANUAL).read_text("utf-8")
        self.assertEqual(after.count("measured on one machine"), 1)
        self.assertEqual(*(text.partition("<!-- /bench:broker-j")[2] for text in (before[self.MANUAL], after)))
        self.assertEqual((self.root / "README.md").read_text("utf-8"), before["README.md"])

    def test_a_part_that_runs_only_when_named_keeps_its_version(self):
        self.record("a table").save(self.root / "brokers.json")
        self.assertNotIn("one machine", self.published("bench/brokers.md"))
        publish(self.root, self.root, ["brokers"])
        self.assertIn("one machine", (self.root / "bench/brokers.md").read_text("utf-8"))

    def test_every_part_with_a_page_has_its_block_there(self):
        for name, part in PARTS.items():
            if part.page:
                self.assertIn(f"<!-- bench:{name} -->", (ROOT / part.page).read_text("utf-8"))

    def test_chosen_rows_replace_those_that_were_measured_in_the_same_way(self):
        path = self.root / "rates.json"
        self.record({"a": {"old": []}, "b": {"old": []}}).save(path)
        self.record({"a": {"other": []}}, "another").update(path)
        self.record({"b": {"new": []}}).update(path)
        self.assertEqual(Record.load(path).results, {"a": {"old": []}, "b": {"new": []}})

    def test_results_of_two_machines_are_refused(self):
        self.record({}, "another").save(self.root / "api.json")
        with self.assertRaisesRegex(BenchError, "different machines"):
            self.published()


if __name__ == "__main__":
    unittest.main(buffer=True)

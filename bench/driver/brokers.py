"""The node: beside other brokers, beside another build of itself, and with selectors and topics."""

import contextlib
import json
import time
import uuid
from dataclasses import replace
from functools import partial

from . import servers
from .cases import DEFAULTS, KIB, MIB
from .peers import CLIENT, PROTON_40, Peer, Timed, combine, transfer
from .process import Process, Sample, cpu_seconds, memory_mib, output_of
from .rounds import MEASUREMENT_ERRORS, Context, Results, best, interleave, medians, ratio_cell, table
from .servers import Server

NODE = "Sluice node"
OTHERS = {"ActiveMQ Artemis 2.58": "artemis", "RabbitMQ 4.2": "rabbitmq4"}
WARM_UP_SECONDS = {"artemis": 15, "rabbitmq4": 1}
WORK = DEFAULTS | {"size": 100}
WORKLOADS = Peer(NODE, "socket_bench", "node")


def through(context: Context, server: Server, client: Peer, count: int) -> Sample:
    # A new queue each time: the last acknowledgements of the previous run may not have arrived.
    # Only `test.*` addresses are queues on Artemis.
    before = cpu_seconds(server.pid)
    sample = transfer(context, client, {**WORK, "through": server.url(f"test.{uuid.uuid4().hex}")}, count)
    broker_seconds = (cpu_seconds(server.pid) - before) / count
    return sample | {
        "broker_ns": broker_seconds * 1e9,
        "startup_ms": server.startup_ms,
        "idle_mib": server.idle_mib,
        "loaded_mib": memory_mib(server.pid),
    }


def timed(context: Context, server: Server, client: Peer) -> Timed:
    return Timed(context, partial(through, context, server, client), 2000)


def warm_up(context: Context, server: Server, seconds: float) -> None:
    runs = [timed(context, server, client) for client in (CLIENT, PROTON_40)]
    end = time.monotonic() + (0 if context.smoke else seconds)
    while time.monotonic() < end:
        runs[0]()
        runs.reverse()


def measure(context: Context) -> Results:
    with contextlib.ExitStack() as stack:
        running = {NODE: stack.enter_context(servers.node(context.sluice))}
        for name, script in reversed(OTHERS.items()):
            try:
                running[name] = stack.enter_context(servers.broker(script))
                warm_up(context, running[name], WARM_UP_SECONDS[script])
            except MEASUREMENT_ERRORS as error:
                context.fail(name, error)
        clients = CLIENT, PROTON_40
        runs = {
            f"{name}, {client.name}": timed(context, server, client)
            for client in clients
            for name, server in running.items()
        }
        rounds = interleave(context, "brokers", runs)
    return {
        client.name: {name: rounds.get(f"{name}, {client.name}", []) for name in (NODE, *OTHERS)} for client in clients
    }


def render(results: Results) -> str:
    rates = [
        [
            client,
            name,
            *medians(samples, "rate"),
            ratio_cell(samples, best(rounds, OTHERS, "rate")),
            *medians(samples, "broker_ns"),
            " + ".join(medians(samples, "sender_ns", "receiver_ns")),
        ]
        for client, rounds in results.items()
        for name, samples in rounds.items()
    ]
    costs = [
        [name, *medians(samples, "startup_ms", "idle_mib", "loaded_mib")]
        for name, samples in results[CLIENT.name].items()
    ]
    head = ["Client", "Broker", "Messages/s", "Ratio", "CPU ns, broker", "CPU ns, sender + receiver"]
    return (
        table(head, rates)
        + "\n\n"
        + table(["Broker", "Start-up, ms", "Resident MiB after start-up", "Resident MiB after a run"], costs)
    )


def compare(context: Context) -> str:
    """More rounds than elsewhere, because the differences of interest are a few percent."""
    context = replace(context, rounds=2 * context.rounds)
    assert context.baseline
    with servers.node(context.sluice) as new, servers.node(context.baseline) as old:
        rounds = interleave(
            context, "compare", {"--sluice": timed(context, new, CLIENT), "--baseline": timed(context, old, CLIENT)}
        )
    baseline = rounds["--baseline"]
    rows = [
        [
            name,
            *medians(samples, "rate", "broker_ns"),
            *(ratio_cell(samples, baseline, key) for key in ("rate", "broker_ns")),
        ]
        for name, samples in rounds.items()
    ]
    return table(["Node", "Messages/s", "CPU ns, node", "Rate ratio", "CPU ratio"], rows)


def select(context: Context, queued: int) -> Sample:
    with servers.node(context.sluice) as node:
        command = WORKLOADS.command(context, "select", {**WORK, "count": queued, "through": node.url()})
        with Process(command, 60) as client:
            return client.sample() | {"mib": memory_mib(node.pid, "VmHWM")}


def fan_out(context: Context, subscribers: int) -> Sample:
    work = {"size": 32 * KIB, "count": 16 if context.smoke else 512, "links": subscribers}
    with (
        servers.node(context.sluice) as node,
        Process(WORKLOADS.command(context, "fan-out", {**work, "through": node.url()}), 60) as client,
    ):
        published = client.sample()["published_bytes"] / MIB
        growth = memory_mib(node.pid) - node.idle_mib
        client.close_input()
        return client.sample() | {"published": published, "growth": growth, "copies": growth / published}


def embedded(context: Context, count: int) -> Sample:
    with WORKLOADS.start(context, "embed", {**WORK, "count": count}) as process:
        process.line()
        sample = combine(process.sample(), process.sample())
    return sample | {"value": sample["rate"]}


def idle_connection(context: Context) -> Sample:
    text = output_of([context.sluice, "bench", "--embedded", "--idle-connections", "1000", "--json"], 60)
    return {"value": json.loads(text)["summary"]["node_heap_per_connection"]}


def measure_node(context: Context) -> str:
    few, once = replace(context, rounds=min(context.rounds, 3)), replace(context, rounds=1)
    backlogs = (1000, 10_000) if context.smoke else (100_000, 1_000_000)
    selected = interleave(few, "selector", {f"{n:,}": partial(select, context, n) for n in backlogs})
    fanned = interleave(once, "fan-out", {str(n): partial(fan_out, context, n) for n in (1, 100)})
    in_process = Timed(context, partial(embedded, context), 5000)
    other = interleave(few, "embedded", {"Messages/s with sender and receiver in the same process": in_process})
    other |= interleave(once, "idle", {"Heap bytes for each idle connection": partial(idle_connection, context)})
    selector_columns = {
        "scan_ms": "Take all matches, ms",
        "scan_ns": "Per queued message, ns",
        "arrival_us": "New match, µs",
        "mib": "Peak resident MiB",
    }
    fan_out_columns = {"published": "Published MiB", "growth": "Resident growth, MiB", "copies": "Growth / published"}
    return "\n\n".join(
        table([title, *columns.values()], [[name, *medians(samples, *columns)] for name, samples in rounds.items()])
        for title, columns, rounds in (
            ("Selector: queued messages", selector_columns, selected),
            ("Fan-out: subscribers", fan_out_columns, fanned),
            ("Embedded node", {"value": "Result"}, other),
        )
    )

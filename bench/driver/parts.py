"""The parts of the benchmark. One that has a page fills the block of its own name there."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from . import beside_cpp, broker_j, brokers, cases, costs, features, links, micro, prefetch, requests, tcp, transactions
from .rounds import Context, Results


@dataclass(frozen=True)
class Part:
    summary: str
    needs: tuple[str, ...]
    """Programs below BUILD/bench, or "sluice" for the command."""
    measure: Callable[[Context], Results | str]
    """Returns samples for `render`, or finished Markdown."""
    render: Callable[[Results], str] = micro.render
    default: bool = True
    page: str = ""
    details: Callable[[Results], str] | None = None
    """Renders a further table, for the block NAME-details of bench/README.md."""


PEERS = ("socket_bench", "proton_peer", "proton-0.40/proton_peer")
ENGINES = ("engine_bench", "proton_peer", "proton-0.40/engine_bench")
CODECS = ("codec_bench", "proton_peer", "proton-0.40/codec_bench")
WITH_CASES = ("rates", "api", "latency", "variants", "costs", "broker-j", "proton-cpp", "features", "requests")
MANUAL, COMPONENTS = "docs/reference/performance.md", "bench/README.md"

PARTS = {
    "rates": Part(
        "throughput over TCP and TLS",
        PEERS,
        partial(tcp.measure, cases.RATES),
        tcp.render_rates,
        page=MANUAL,
        details=tcp.render_costs,
    ),
    "api": Part("message objects", PEERS, partial(tcp.measure, cases.API), tcp.render, page="bench/messages.md"),
    "proton-cpp": Part(
        "features beside Proton C++, and WebSocket beside TCP",
        (*PEERS, "sluice"),
        beside_cpp.measure,
        tcp.render,
        page="bench/proton-cpp.md",
    ),
    "latency": Part("round trips", PEERS, partial(tcp.measure, cases.LATENCY), tcp.render, page="bench/latency.md"),
    "broker-j": Part(
        "the client beside Proton, through Broker-J", (*PEERS, "slow_sync.so"), broker_j.measure, broker_j.render, page=MANUAL
    ),
    "features": Part(
        "single features, each beside a baseline",
        (*PEERS, "feature_bench", "sluice"),
        features.measure,
        features.render,
        page=MANUAL,
    ),
    "engine": Part("the engine in memory", ENGINES, partial(micro.measure, "engine_bench", micro.ENGINE_CASES), page=COMPONENTS),
    "node": Part("selectors, fan-out, idle connections", ("socket_bench", "sluice"), brokers.measure_node, page=COMPONENTS),
    "audit": Part(
        "the auditor beside the engine, and on a frame log", ("audit_bench", "sluice"), micro.measure_audit, page=COMPONENTS
    ),
    "dispatcher": Part(
        "the dispatcher", ("dispatcher_bench",), partial(micro.program_table, "dispatcher_bench", 50_000), page=COMPONENTS
    ),
    "channels": Part(
        "channels on the node and on Redis",
        ("channel_bench",),
        partial(micro.program_table, "channel_bench", 20_000),
        page=COMPONENTS,
    ),
    "slow-line": Part(
        "round trips at 100 Mbit/s, with and without always_limit_unsent",
        PEERS,
        partial(tcp.measure, (cases.UNSENT_LIMITS, cases.BESIDE_PIPELINE)),
        tcp.render,
        default=False,
        page="bench/latency.md",
    ),
    "variants": Part(
        "direct mode, the engine, other loops and settings", PEERS, partial(tcp.measure, cases.VARIANTS), tcp.render, default=False
    ),
    "costs": Part(
        "instructions, system calls and context switches per message", PEERS, costs.measure, costs.render, default=False
    ),
    "brokers": Part(
        "the node beside Artemis and RabbitMQ",
        (*PEERS, "sluice"),
        brokers.measure,
        brokers.render,
        default=False,
        page="bench/brokers.md",
    ),
    "codec": Part("encoding and decoding", CODECS, partial(micro.measure, "codec_bench", micro.CODEC_CASES), default=False),
    "transactions": Part("transactions beside Qpid JMS", ("transaction_bench",), transactions.measure, default=False),
    "prefetch": Part(
        "adaptive and fixed prefetch over a round trip",
        ("prefetch_bench", "sluice"),
        prefetch.measure,
        prefetch.render,
        default=False,
        page="bench/prefetch.md",
    ),
    "prefetch-brokers": Part(
        "prefetch on Broker-J, Artemis and RabbitMQ",
        ("prefetch_bench",),
        prefetch.measure_brokers,
        prefetch.render_brokers,
        default=False,
        page="bench/prefetch.md",
    ),
    "instructions": Part(
        "instruction counts; needs no quiet machine",
        (*ENGINES, *CODECS, "socket_bench"),
        micro.count_instructions,
        default=False,
    ),
    "structs": Part(
        "structs as bodies, beside hand-written code and Proton C++",
        ("struct_bench",),
        micro.measure_structs,
        default=False,
        page="bench/structs.md",
    ),
    "links": Part(
        "instructions at 1,000 and 10,000 links; needs no quiet machine", ("link_bench",), links.measure, default=False
    ),
    "requests": Part(
        "instructions and system calls of request-reply, beside Proton C++; needs no quiet machine",
        ("request_bench", "sluice"),
        requests.measure,
        requests.render,
        default=False,
        page="bench/requests.md",
    ),
    "hostile": Part(
        "node memory under misbehaving peers; needs no quiet machine",
        ("sluice",),
        partial(micro.node_script_table, "hostile_peers.py", []),
        default=False,
    ),
    "floods": Part(
        "round trips beside a flooding peer",
        ("sluice",),
        partial(micro.node_script_table, "flood_cost.py", ["--seconds", "1", "--rounds", "1"]),
        default=False,
    ),
    "compare": Part(
        "plain-queue rate of --sluice against --baseline", ("socket_bench", "sluice"), brokers.compare, default=False
    ),
}


def markdown(part: str, results: Results | str) -> str:
    """All tables of a part."""
    if isinstance(results, str):
        return results
    return "\n\n".join(render(results) for render in (PARTS[part].render, PARTS[part].details) if render)

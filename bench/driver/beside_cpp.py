"""Features beside Proton C++, each at two sizes, and WebSocket beside TCP."""

from . import cases, servers, tcp
from .rounds import Context, Results


def measure(context: Context) -> Results:
    results = {}
    with servers.node(context.sluice) as node:
        for number, case in enumerate(cases.BESIDE_CPP):
            if context.selects(case.name):
                through = {"through": node.url(f"q{number}")} if "per_commit" in case.options else {}
                results[case.name] = tcp.measure_case(context, case, through)
    return results

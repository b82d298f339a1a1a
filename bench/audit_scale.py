"""Benchmark: CPU time, peak memory and report size of `sluice audit --html` by capture length.

Usage: audit_scale.py SLUICE [FRAMES...]
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'interop' / 'audit'))
from traffic import SERVER, Connection, Link, Session, pcap


def measure(sluice: str, frames: int, report: pathlib.Path) -> None:
    """One frame per packet on 50 links, with a stall and a violation every 20 frames."""
    c = Connection()
    session = Session(c)
    links = [Link(session, f'queue-{i}', handle=i) for i in range(50)]
    command = [sluice, 'audit', '--html', str(report), '-']
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as audit:
        assert audit.stdin
        header_size = audit.stdin.write(pcap([]))
        for batch in range(frames // 20):
            link = links[batch % len(links)]
            link.grant(17)
            link.deliver(17)
            link.settle(17)
            session.flow(SERVER, -1)
            c.now += 0.03
            audit.stdin.write(pcap(c.packets)[header_size:])
            c.packets.clear()
        # ru_maxrss includes the Python process that was forked, so it is only an upper bound.
        reading = re.findall(r'VmHWM:\s+(\d+)', pathlib.Path(f'/proc/{audit.pid}/status').read_text())[0]
        audit.stdin.close()
        usage = os.wait4(audit.pid, 0)[2]
    print(f'{frames:>9} frames: {usage.ru_utime:.2f} s user CPU, {reading} KiB while reading, '
          f'{usage.ru_maxrss} KiB peak, report {report.stat().st_size} bytes', flush=True)


if __name__ == '__main__':
    with tempfile.TemporaryDirectory() as folder:
        for size in sys.argv[2:] or ['250000', '1000000']:
            measure(sys.argv[1], int(size), pathlib.Path(folder) / 'report.html')

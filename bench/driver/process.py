"""Child processes with a deadline, and what /proc says about them."""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Self

Command = Sequence[str | Path]
Sample = dict[str, float]
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


class BenchError(Exception):
    """A measurement could not be made."""


class Process:
    """A process group that is killed at its deadline or at the end of the `with` block."""

    def __init__(self, command: Command, timeout: float) -> None:
        self._name = " ".join(map(str, command))
        self._errors = tempfile.TemporaryFile("w+", errors="replace")
        try:
            self._child = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._errors, text=True, process_group=0
            )
        except OSError as error:
            self._errors.close()
            raise BenchError(f"cannot run {command[0]}: {error.strerror}") from error
        assert self._child.stdin
        assert self._child.stdout
        self._input, self._output = self._child.stdin, self._child.stdout
        self.pid = self._child.pid
        self._expired = False
        self._deadline = threading.Timer(timeout, self._expire)
        self._deadline.daemon = True
        self._deadline.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._deadline.cancel()
        self._kill()
        self._child.wait()
        for file in self._input, self._output, self._errors:
            file.close()

    def line(self) -> str:
        line: str = self._output.readline()
        if not line:
            raise self.failure()
        return line

    def sample(self) -> Sample:
        return dict(json.loads(self.line()))

    def tell(self, line: str) -> None:
        print(line, file=self._input, flush=True)

    def close_input(self) -> None:
        self._input.close()

    def running(self) -> bool:
        return self._child.poll() is None

    def finish(self) -> tuple[int, str]:
        """Waits for the end; returns the exit status and the remaining output."""
        text = self._output.read()
        return self._child.wait(), text

    def output(self) -> str:
        status, text = self.finish()
        if status != 0:
            raise self.failure()
        return text

    def usage(self) -> Sample:
        """Waits for a successful end. The peak memory is at least that of this process, which it was forked from."""
        self._output.read()
        _, status, used = os.wait4(self.pid, 0)
        self._child.returncode = os.waitstatus_to_exitcode(status)
        if self._child.returncode != 0:
            raise self.failure()
        return {"cpu_ns": (used.ru_utime + used.ru_stime) * 1e9, "peak_bytes": used.ru_maxrss * 1024}

    def failure(self) -> BenchError:
        status = self._child.wait()
        why = f"timed out after {self._deadline.interval:g} s" if self._expired else f"exit status {status}"
        self._errors.seek(0)
        return BenchError(f"{self._name}: {why}\n{self._errors.read()[-2000:]}".rstrip())

    def _expire(self) -> None:
        self._expired = True
        self._kill()

    def _kill(self) -> None:
        if self._child.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)


def output_of(command: Command, timeout: float) -> str:
    with Process(command, timeout) as process:
        return process.output()


def proc_field(path: str, name: str) -> str:
    """The value of a `name: value` line."""
    for line in Path(path).read_text().splitlines():
        key, _, value = line.partition(":")
        if key.strip() == name:
            return value.strip()
    return "unknown"


def memory_mib(pid: int, field: str = "VmRSS") -> float:
    return int(proc_field(f"/proc/{pid}/status", field).split()[0]) / 1024


def _stat_seconds(pid: int, *fields: int) -> float:
    """The sum of these fields of /proc/PID/stat, numbered as in proc(5)."""
    values = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(int(values[field - 3]) for field in fields) / TICKS_PER_SECOND


def cpu_seconds(pid: int) -> float:
    return _stat_seconds(pid, 14, 15)


def start_time(pid: int) -> float:
    """When the process started, on CLOCK_BOOTTIME."""
    return _stat_seconds(pid, 22)

"""Read ``/proc/<pid>/stat`` to identify a process reliably despite PID reuse."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class ProcessStat:
    """The fields of ``/proc/<pid>/stat`` that identify a process. See proc(5).

    Attributes:
        state: One-letter state code. Z and X mean that the process is dead.
        session: Session ID, which is the PID of the session leader.
        started: Start time in clock ticks since boot. Together with the PID, it identifies a process uniquely.
    """

    state: str
    parent: int
    session: int
    started: int

    @property
    def alive(self) -> bool:
        """Whether the process is still running. Zombies count as dead."""
        return self.state not in ("Z", "X")


def parse_stat(line: str) -> ProcessStat:
    """Parse a line of ``/proc/<pid>/stat``. The command name may contain spaces and parentheses."""
    fields = line[line.rindex(")") + 1 :].split()
    return ProcessStat(fields[0], int(fields[1]), int(fields[3]), int(fields[19]))


def read_stat(pid: int) -> ProcessStat | None:
    """Read ``/proc/<pid>/stat``, or return None if the process does not exist."""
    try:
        return parse_stat(Path(f"/proc/{pid}/stat").read_text())
    except OSError:  # The process has exited or is not visible to this user.
        return None


def is_running(pid: int, started: int) -> bool:
    """Return whether process `pid` is alive and has the start time `started`, which rules out PID reuse."""
    stat = read_stat(pid)
    return stat is not None and stat.alive and stat.started == started

"""Find, identify and stop processes through /proc. Those of a platform are marked by an environment variable."""

import os
import signal
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from steps.core.polling import poll
from tiphys.local.process.pidfd import pidfd_open, pidfd_send_signal
from tiphys.local.process.settings import PLATFORM_VARIABLE

PROC = Path("/proc")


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


@dataclass(frozen=True)
class Process:
    """A process, identified by its PID and start time so that a reused PID counts as a different process.

    Attributes:
        ticks: Start time in clock ticks since boot.
        arguments: Command-line arguments.
    """

    pid: int
    parent: int
    ticks: int
    arguments: tuple[str, ...]

    def __str__(self) -> str:
        command = " ".join(self.arguments)
        return f"{self.pid} ({command[:100]}{'...' if len(command) > 100 else ''})"


def read(pid: int) -> Process | None:
    """Return the process with the given PID, or None if it has exited or is a zombie."""
    stat = read_stat(pid)
    if stat is None or not stat.alive:
        return None
    try:
        arguments = (PROC / str(pid) / "cmdline").read_bytes().rstrip(b"\0").split(b"\0")
    except OSError:
        return None
    return Process(pid, stat.parent, stat.started, tuple(argument.decode(errors="replace") for argument in arguments))


def is_alive(process: Process) -> bool:
    """Return whether `process` is still running and its PID has not been reused."""
    current = read(process.pid)
    return current is not None and current.ticks == process.ticks


def of_platform(home: Path) -> list[Process]:
    """Return the processes of the platform in `home`, excluding the caller and its ancestors."""
    variable = f"{PLATFORM_VARIABLE}={home}".encode()
    ancestors = _self_and_ancestors()
    found = []
    for entry in PROC.iterdir():
        if not entry.name.isdigit() or int(entry.name) in ancestors:
            continue
        try:
            has_variable = variable in (entry / "environ").read_bytes().split(b"\0")
        except OSError:  # The process has exited or belongs to another user.
            continue
        if has_variable and (process := read(int(entry.name))):
            found.append(process)
    return found


def platform_of(pid: int) -> Path | None:
    """Return the directory of the platform that process `pid` belongs to, or None if it cannot be determined."""
    try:
        entries = (PROC / str(pid) / "environ").read_bytes().split(b"\0")
    except OSError:
        return None
    prefix = f"{PLATFORM_VARIABLE}=".encode()
    return next((Path(entry[len(prefix) :].decode()) for entry in entries if entry.startswith(prefix)), None)


def _self_and_ancestors() -> set[int]:
    pids = set()
    pid = os.getpid()
    while pid > 0 and pid not in pids:
        pids.add(pid)
        process = read(pid)
        pid = process.parent if process else 0
    return pids


def with_descendants(roots: Iterable[Process], among: Iterable[Process]) -> list[Process]:
    """Return the processes in `roots`, plus the processes in `among` that descend from them."""
    selected = {process.pid: process for process in roots}
    others = [process for process in among if process.pid not in selected]
    while children := [process for process in others if process.parent in selected]:
        selected |= {process.pid: process for process in children}
        others = [process for process in others if process.pid not in selected]
    return list(selected.values())


def send(process: Process, number: signal.Signals) -> None:
    """Send a signal to `process`. Do nothing if it has exited or its PID has been reused."""
    try:
        handle = pidfd_open(process.pid)
    except OSError:
        return
    try:
        # Open the pidfd before checking the process's identity, so that PID reuse cannot redirect the signal.
        if is_alive(process):
            pidfd_send_signal(handle, number)
    except ProcessLookupError, PermissionError:
        pass
    finally:
        os.close(handle)


def end(find: Callable[[], list[Process]], grace: float, kill: float = 5.0) -> list[Process]:
    """Stop the processes that `find` returns with SIGTERM, followed by SIGKILL after the grace period.

    Args:
        find: Returns the remaining processes. It is called repeatedly, because a process may start another.
        grace: Seconds to wait after SIGTERM.
        kill: Seconds to wait after SIGKILL.

    Returns:
        The processes that are still running.
    """
    terminated: set[tuple[int, int]] = set()
    for number, seconds in ((signal.SIGTERM, grace), (signal.SIGKILL, kill)):
        for _ in poll(seconds, interval=0.05):
            remaining = find()
            if not remaining:
                return []
            for process in remaining:
                if number is signal.SIGKILL or (process.pid, process.ticks) not in terminated:
                    terminated.add((process.pid, process.ticks))
                    send(process, number)
                    send(process, signal.SIGCONT)  # A frozen process cannot handle SIGTERM.
    return find()

"""Finds a platform's processes in /proc, to kill a step's process or to detect leftovers.

A process is killed only if it is listed in the platform's records, still has the same start time, and has this
platform's marker variable in its environment.
"""

import os
import signal
from dataclasses import dataclass
from pathlib import Path

from chaos_parts.platform import Platform
from steps.core.polling import poll
from tiphys.local.platform.record import Record
from tiphys.local.process.launch import main_process
from tiphys.local.process.pidfd import pidfd_open, pidfd_send_signal
from tiphys.local.process.processes import read_stat
from tiphys.local.process.settings import PLATFORM_VARIABLE


@dataclass(frozen=True)
class Victim:
    """A running process of a workflow step, which the benchmark may kill.

    Attributes:
        started: Start time in clock ticks since boot. Together with the PID, it identifies the process uniquely.
        after: The step's latest log event at the time when the process was found.
    """

    pid: int
    started: int
    step: str
    after: str


@dataclass(frozen=True)
class Process:
    """A process of the local platform. `state` is its one-letter state from /proc, such as T for stopped."""

    pid: int
    state: str
    command: str


def victims(platform: Platform, workflow: str) -> list[Victim]:
    """Return the running main processes of a workflow's steps."""
    found = []
    for pod in platform.pods(workflow):
        pid = main_process(platform.home, str(pod["metadata"]["uid"]), "main")
        stat = read_stat(pid) if pid is not None else None
        if pid is None or stat is None or not stat.alive:
            continue
        command = pod["spec"]["containers"][0].get("command") or ["", ""]
        found.append(Victim(pid, stat.started, str(command[-1]), platform.last_event(pod)))
    return found


def kill(platform: Platform, victim: Victim) -> bool:
    """Send SIGKILL to `victim` if it is still running and belongs to `platform`. Return whether the signal was sent."""
    try:
        handle = pidfd_open(victim.pid)
    except ProcessLookupError:
        return False
    try:
        # Check the process's identity after opening the pidfd, so that a reused PID cannot receive the signal.
        stat = read_stat(victim.pid)
        if stat is None or not stat.alive or stat.started != victim.started or not _ours(platform.home, victim.pid):
            return False
        pidfd_send_signal(handle, signal.SIGKILL)
        return True
    except ProcessLookupError:
        return False
    finally:
        os.close(handle)


def hold_down(platform: Platform, part: str, seconds: float) -> int:
    """Keep a platform component down for `seconds` by killing it whenever it restarts. Return the number of kills."""
    count = 0
    for _ in poll(seconds, interval=0.05):
        pid = Record.load(platform.home).parts[part].pid
        stat = read_stat(pid) if pid else None
        if stat is not None and stat.alive:
            count += kill(platform, Victim(pid, stat.started, part, ""))
    return count


def of_platform(home: Path) -> list[Process]:
    """Return the local platform's running processes, identified by a marker variable in their environment."""
    found = []
    for name in os.listdir("/proc"):
        if not name.isdigit() or not _ours(home, int(name)):
            continue
        stat = read_stat(int(name))
        try:
            command = Path(f"/proc/{name}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            continue
        if stat is not None and stat.alive:
            found.append(Process(int(name), stat.state, command.strip()))
    return found


def _ours(home: Path, pid: int) -> bool:
    try:
        return f"{PLATFORM_VARIABLE}={home}".encode() in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    except OSError:
        return False

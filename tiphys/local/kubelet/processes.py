"""Find, kill and wait for the processes of a container through /proc."""

import asyncio
import os
import signal
import time
from contextlib import suppress

from tiphys.local.process.processes import read_stat

CONTAINER_VARIABLE = "TIPHYS_CONTAINER_ID"
"""Environment variable that holds the container ID in every process of a container."""
_MARK = f"{CONTAINER_VARIABLE}=".encode()
_EXEC_ATTEMPTS = 20
_EXEC_PAUSE_SECONDS = 0.002


def members(container_id: str, session: int | None = None) -> list[int]:
    """Return the PIDs of a container's running processes.

    A process belongs to the container if it has the container's ID in its environment or is in the container's session.

    Both checks are needed, because a daemon can leave the session and a process can clear its environment.
    """
    found = []
    for name in os.listdir("/proc"):
        if not name.isdigit() or int(name) == os.getpid():
            continue
        stat = read_stat(int(name))
        if stat is not None and stat.alive and (stat.session == session or _container_id_of(name) == container_id):
            found.append(int(name))
    return found


def kill_marked(container_ids: set[str]) -> dict[str, list[int]]:
    """Send SIGKILL to the processes of the given containers. Return the PIDs found, by container ID.

    All containers share one scan of /proc, because the scan is the expensive part (about 10 ms).
    """
    found: dict[str, list[int]] = {}
    for name in os.listdir("/proc"):
        if not name[0].isdigit() or int(name) == os.getpid():
            continue
        container_id = _container_id_of(name)
        if container_id in container_ids:
            found.setdefault(container_id, []).append(int(name))
            with suppress(ProcessLookupError, PermissionError):
                os.kill(int(name), signal.SIGKILL)
    return found


def _read_environment(name: str) -> bytes | None:
    """Return None if the process has exited or belongs to another user."""
    try:
        with open(f"/proc/{name}/environ", "rb", buffering=0) as file:
            return file.read(1 << 20)
    except OSError:
        return None


def _environment_of(name: str) -> bytes:
    """Return a process's environment. During execve(2), Linux shows an empty one, so that result is checked again."""
    environment = _read_environment(name)
    for attempt in range(_EXEC_ATTEMPTS):
        if environment != b"":
            break
        time.sleep(attempt * _EXEC_PAUSE_SECONDS)
        stat = read_stat(int(name))
        may_be_in_exec = stat is not None and stat.state in ("R", "D")
        environment = _read_environment(name)
        if not may_be_in_exec:
            break
    return environment or b""


def _container_id_of(name: str) -> str:
    environment = _environment_of(name)
    start = environment.find(_MARK)
    if start < 0 or (start and environment[start - 1]):
        return ""
    return environment[start + len(_MARK) :].partition(b"\0")[0].decode(errors="replace")


class Sweeper:
    """Kills the leftover processes of exited containers, batching concurrent requests into one scan of /proc."""

    PAUSE = 0.05
    WALKS = 20
    """Maximum number of scans per container. Scans are repeated because a process may fork during a scan."""

    def __init__(self) -> None:
        self._waiting: dict[str, list[asyncio.Future[list[int]]]] = {}
        self._work: asyncio.Task[None] | None = None

    async def sweep(self, container_id: str) -> list[int]:
        """Kill the remaining processes of a container whose main process has exited. Return their PIDs."""
        survivors: asyncio.Future[list[int]] = asyncio.get_running_loop().create_future()
        self._waiting.setdefault(container_id, []).append(survivors)
        if self._work is None or self._work.done():
            self._work = asyncio.create_task(self._sweep_all())
        return await survivors

    async def _sweep_all(self) -> None:
        while self._waiting:
            batch, self._waiting = self._waiting, {}
            found: dict[str, dict[int, None]] = {}
            remaining = set(batch)
            for _ in range(self.WALKS):
                killed = await asyncio.to_thread(kill_marked, remaining)
                for container_id, pids in killed.items():
                    found.setdefault(container_id, {}).update(dict.fromkeys(pids))
                if not (remaining := set(killed)):
                    break
            for container_id, futures in batch.items():
                for future in futures:
                    if not future.done():
                        future.set_result(list(found.get(container_id, {})))
            if self._waiting:
                await asyncio.sleep(self.PAUSE)


async def ended(pid: int, pidfd: int) -> None:
    """Wait for the process identified by `pidfd` to exit, then close the descriptor."""
    loop = asyncio.get_running_loop()
    done = loop.create_future()

    def readable() -> None:
        if not done.done():
            done.set_result(None)

    loop.add_reader(pidfd, readable)
    try:
        await done
    finally:
        loop.remove_reader(pidfd)
        os.close(pidfd)
    with suppress(ChildProcessError):
        os.waitpid(pid, os.WNOHANG)

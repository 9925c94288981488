"""Run a container as a process in its own session, under a small shell script that outlives the kubelet.

The script (the shim) records its PID and start time, runs the container's program as its only child, and writes the
exit code to a file. A restarted kubelet finds the shim by PID and start time, waits for it through a pidfd, and reads
the exit code from the file, so no state is lost.
"""

import asyncio
import os
import secrets
import signal
import subprocess
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tiphys.local.kubelet.processes import Sweeper, ended, members
from tiphys.local.process.launch import Launch, main_pid
from tiphys.local.process.pidfd import pidfd_open, pidfd_send_signal
from tiphys.local.process.processes import is_running, parse_stat

# This wrapper script (the shim) traps signals, so that it survives a signal sent to the whole process group.
# The script traps signals instead of ignoring them, because the container's program would inherit an ignored signal.
# The wrapper script discards its stderr to keep the shell's "Killed" message out of the container log.
# The program runs in a subshell, because dash would otherwise write "Killed" to the program's stderr.
# The wrapper script uses only shell builtins, because the container's PATH may not contain the standard tools.
_SHIM = r"""
base=$1 id=$2; shift 2
trap : TERM INT HUP QUIT
exec 3>&2 2>/dev/null
read -r stat </proc/$$/stat
printf '%s\n%s\n' "$id" "$stat" >"$base.shim"
(exec /bin/sh -c 'printf "%s\n" "$$" >"$0.pid"; exec "$@"' "$base" "$@" 2>&3 3>&-)
printf '%s\n' "$?" >"$base.exit"
"""

_SWEEPER = Sweeper()

UNKNOWN_EXIT = 255
"""Exit code reported if the wrapper script was killed before it recorded the program's exit code.

Kubernetes calls this case ContainerStatusUnknown.
"""


@dataclass(frozen=True)
class Exit:
    """The exit status of a container's process.

    Attributes:
        code: The exit code, or 128 plus the signal number if a signal killed the process.
        finished_at: Unix time of the exit.
        known: False if the wrapper script did not record an exit code. In that case, `code` is `UNKNOWN_EXIT`.
    """

    code: int
    finished_at: float
    known: bool = True


def new_container_id() -> str:
    """Return a random container ID in the format that container runtimes use."""
    return f"tiphys://{secrets.token_hex(32)}"


class ContainerProcess:
    """The process of a container, from one start to its exit.

    Attributes:
        container_id: The container's ID. Every process of the container has it in an environment variable.
        started_at: Unix time at which the process started.
    """

    def __init__(self, base: Path, container_id: str, shim: int, started_at: float):
        self.base = base
        self.container_id = container_id
        self.started_at = started_at
        self._shim = shim
        self._child: subprocess.Popen[bytes] | None = None
        self._exit_task: asyncio.Task[None] | None = None

    @classmethod
    def start(cls, base: Path, container_id: str, launch: Launch) -> ContainerProcess:
        """Start the container's process. Its log and state files are named ``<base>.log``, ``<base>.exit`` and so on.

        `launch` must contain the complete environment. The previous run's log is renamed to ``<base>.prev.log``.
        """
        for suffix in (".exit", ".pid", ".shim"):
            Path(f"{base}{suffix}").unlink(missing_ok=True)
        log = Path(f"{base}.log")
        if log.exists():
            log.replace(f"{base}.prev.log")
        descriptor = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            started_at = time.time()
            child = subprocess.Popen(
                ["/bin/sh", "-c", _SHIM, "tiphys-shim", str(base), container_id, *launch.argv],
                stdin=subprocess.DEVNULL,
                stdout=descriptor,
                stderr=descriptor,
                cwd=launch.cwd,
                env=dict(launch.env),
                start_new_session=True,
            )
        finally:
            os.close(descriptor)
        process = cls(base, container_id, child.pid, started_at)
        process._child = child
        process._watch()
        return process

    @classmethod
    def adopt(cls, base: Path, container_id: str, started_at: float) -> ContainerProcess | None:
        """Adopt a process that a previous kubelet started. Return None if it has already exited."""
        try:
            recorded, line = Path(f"{base}.shim").read_text().splitlines()
            shim, stat = int(line.split(maxsplit=1)[0]), parse_stat(line)
        except FileNotFoundError, ValueError, IndexError:
            return None
        if recorded != container_id or not is_running(shim, stat.started):
            return None
        process = cls(base, container_id, shim, started_at)
        try:
            process._watch()
        except ProcessLookupError:
            return None
        # Check the process's start time again, because the PID could have been reused before the pidfd was opened.
        if not is_running(shim, stat.started):
            process.detach()
            return None
        return process

    @classmethod
    def began(cls, base: Path, container_id: str) -> bool:
        """Return whether the container's program may have started.

        The wrapper script records the container ID in a file just before it starts the program. This method checks for
        that record.
        """
        return last_run(base)[0] == container_id

    @classmethod
    def past_exit(cls, base: Path, container_id: str) -> Exit:
        """Return the exit status of a container process that has already exited."""
        file = Path(f"{base}.exit")
        with suppress(FileNotFoundError, ValueError):
            if cls.began(base, container_id):
                return Exit(int(file.read_text()), file.stat().st_mtime)
        return Exit(UNKNOWN_EXIT, time.time(), known=False)

    async def wait(self) -> Exit:
        """Wait for the container's process to exit and return its status. This can be awaited more than once."""
        if self._exit_task is None:
            raise RuntimeError("this process was detached")
        await asyncio.shield(self._exit_task)
        return self.past_exit(self.base, self.container_id)

    async def clean(self) -> list[int]:
        """Kill any processes that remain after the main process has exited. Return their PIDs."""
        return await _SWEEPER.sweep(self.container_id)

    def main_pid(self) -> int | None:
        """Return the PID of the container's program, or None if it is not running."""
        return main_pid(self.base, self._shim)

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal to the container's program. Return False if it is not running."""
        pid = self.main_pid()
        if pid is None:
            return False
        try:
            pidfd = pidfd_open(pid)
        except ProcessLookupError:
            return False
        try:
            if self.main_pid() != pid:
                return False
            pidfd_send_signal(pidfd, number)
            return True
        except ProcessLookupError:
            return False
        finally:
            os.close(pidfd)

    async def kill(self) -> None:
        """Send SIGKILL to all of the container's processes and wait for them to exit."""
        while self._exit_task is not None and not self._exit_task.done():
            if not self.signal(signal.SIGKILL):
                # The main process was not found, so kill every process in the container except the wrapper script.
                pids = await asyncio.to_thread(members, self.container_id, self._shim)
                if not self._exit_task.done():
                    for pid in pids:
                        if pid != self._shim:
                            kill_one(pid)
            await asyncio.wait({self._exit_task}, timeout=0.1)
        await self.clean()

    def detach(self) -> None:
        """Stop tracking the process and leave it running for the next kubelet to adopt."""
        if self._exit_task is not None:
            self._exit_task.cancel()
            self._exit_task = None

    def _watch(self) -> None:
        self._exit_task = asyncio.ensure_future(ended(self._shim, pidfd_open(self._shim)))
        self._exit_task.add_done_callback(self._release)

    def _release(self, _task: asyncio.Task[None]) -> None:
        # The child process has either been reaped already or is being left running for the next kubelet to adopt.
        # Set an arbitrary return code so that Popen does not warn when it is garbage collected.
        if self._child is not None and self._child.returncode is None:
            self._child.returncode = 0


def last_run(base: Path) -> tuple[str, float]:
    """Return the container ID and start time that the wrapper script recorded, or ``("", 0.0)`` if there are none."""
    path = Path(f"{base}.shim")
    try:
        return path.read_text().partition("\n")[0], path.stat().st_mtime
    except FileNotFoundError:
        return "", 0.0


def kill_one(pid: int) -> None:
    try:
        os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:
        return

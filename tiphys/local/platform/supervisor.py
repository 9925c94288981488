"""The supervisor, which starts, restarts and stops the platform's components.

Run it as ``python -m tiphys.local.platform.supervisor --home HOME``. A component that exits is restarted immediately
the first time, and with an increasing delay after that. SIGTERM triggers an orderly shutdown (see `shutdown`).
"""

import asyncio
import contextlib
import logging
import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import tiphys
from steps.core.polling import poll
from tiphys.local.platform.parts import PARTS, Part
from tiphys.local.platform.record import PartState, Record, hold, tool_version
from tiphys.local.platform.shutdown import POD_SECONDS, end_everything
from tiphys.local.process.processes import Process, end, of_platform
from tiphys.local.process.service import RESTARTS, run_part
from tiphys.local.process.settings import PLATFORM_VARIABLE, Settings, cache_folder

LONGEST_DELAY = 30.0
STEADY_SECONDS = 60.0
"""Uptime after which a component's restart delay is reset."""
LOG_LIMIT = 20_000_000
"""Size in bytes above which a component's log is rotated when the component starts."""
API_SECONDS = 20.0
"""How long the supervisor waits for the API server to open its port. It does not wait for readiness."""

log = logging.getLogger(__name__)


def restart_delay(quick_ends: int) -> float:
    """Return the delay in seconds before restarting a component that has exited `quick_ends` times in a row."""
    return 0.1 if quick_ends <= 1 else min(2.0 ** (quick_ends - 2), LONGEST_DELAY)


class Supervisor:
    def __init__(self, home: Path, parts: Sequence[Part] = PARTS, pod_seconds: float = POD_SECONDS):
        self.home = home
        self.parts = parts
        self.pod_seconds = pod_seconds
        self.settings = Settings.load(home)
        self.record = Record(os.getpid(), time.time(), tool_version(), {part.name: PartState() for part in parts})
        self.ending = False

    async def run(self) -> int:
        """Start the components and keep them running. On cancellation, shut down the platform."""
        handle = hold(self.home)
        if handle is None:
            text = "another supervisor is already running for this platform"
            log.error("supervisor-refused", extra={"text": text, "home": str(self.home)})
            return 1
        tasks: list[asyncio.Task[None]] = []
        try:
            self.record.save(self.home)
            await asyncio.to_thread(self._stop_leftovers)
            for part in self.parts:
                tasks.append(asyncio.create_task(self._keep_running(part)))
                if part.name == "apiserver" and part.exists():
                    await self._wait_for_port(API_SECONDS)
            await asyncio.gather(*tasks)
            await asyncio.Event().wait()
        finally:
            await self._shut_down(tasks)
            os.close(handle)
        return 0

    def _stop_leftovers(self) -> None:
        """Stop the components left over from a killed supervisor. Pods keep running."""

        def leftovers() -> list[Process]:
            found = of_platform(self.home)
            return [process for process in found if any(part.is_run_by(process.arguments) for part in self.parts)]

        if found := leftovers():
            log.warning("leftover-parts-found", extra={"processes": [str(process) for process in found]})
            end(leftovers, 8.0)

    async def _keep_running(self, part: Part) -> None:
        if not part.exists():
            self._record_state(part, "absent", message="not installed")
            return
        quick_exits = 0
        while not self.ending:
            started = time.monotonic()
            process = await self._start(part)
            self._record_state(part, "running", process.pid)
            code = await process.wait()
            if self.ending:
                return
            quick_exits = 1 if time.monotonic() - started > STEADY_SECONDS else quick_exits + 1
            delay = restart_delay(quick_exits)
            exit_text = f"killed by signal {-code}" if code < 0 else f"exited with code {code}"
            log.warning("part-ended", extra={"ended": part.name, "how": exit_text, "restart_in_seconds": delay})
            self.record.parts[part.name].restarts += 1
            self._record_state(part, "restarting", message=f"{exit_text}; see {self.settings.logs / part.name}.log")
            await asyncio.sleep(delay)

    async def _start(self, part: Part) -> asyncio.subprocess.Process:
        """Start a component's process with its output redirected to its log file."""
        path = self.settings.logs / f"{part.name}.log"
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with contextlib.suppress(FileNotFoundError):
            if path.stat().st_size > LOG_LIMIT:
                path.replace(path.with_suffix(".log.1"))
        restarts = self.record.parts[part.name].restarts
        with path.open("ab") as output:
            return await asyncio.create_subprocess_exec(
                *part.command(self.home),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=part_environment(self.home, downloads=part.name == "s3") | {RESTARTS: str(restarts)},
                cwd=self.home,
                start_new_session=True,  # Keep Ctrl-C in a terminal from reaching the components.
            )

    async def _wait_for_port(self, seconds: float) -> None:
        """Wait until the API server's port accepts connections."""
        async for _ in poll(seconds, interval=0.05):
            try:
                _, writer = await asyncio.open_connection(self.settings.api_host, self.settings.api_port)
            except OSError:
                continue
            writer.close()
            return

    async def _shut_down(self, tasks: list[asyncio.Task[None]]) -> None:
        """Stop all of the platform's processes in shutdown order, and record any that could not be stopped."""
        self.ending = True
        log.info("shutdown-started")
        loop = asyncio.get_running_loop()

        def report(name: str, state: str, detail: str) -> None:
            loop.call_soon_threadsafe(self._record_shutdown_progress, name, state, detail)

        survivors = await asyncio.to_thread(
            end_everything, self.home, report, (os.getpid(),), self.parts, self.pod_seconds
        )
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self.record.left = [str(process) for process in survivors]
        self.record.pid = 0
        self.record.save(self.home)
        log.info("shutdown-finished", extra={"left": self.record.left})

    def _record_shutdown_progress(self, name: str, state: str, detail: str) -> None:
        self.record.parts.setdefault(name, PartState()).state = state
        self.record.parts[name].message = detail
        self.record.parts[name].pid = 0
        self.record.parts[name].since = time.time()
        self.record.save(self.home)

    def _record_state(self, part: Part, state: str, pid: int = 0, message: str = "") -> None:
        part_state = self.record.parts[part.name]
        part_state.state, part_state.pid, part_state.message, part_state.since = state, pid, message, time.time()
        self.record.save(self.home)


def part_environment(home: Path, downloads: bool = True) -> dict[str, str]:
    """Return the environment for a component: the caller's environment plus the platform's variables.

    Args:
        downloads: Whether the component downloads files. If not, proxy variables are removed, because the component
            connects only to this machine and a proxy would interfere.
    """
    root = str(Path(tiphys.__file__).parents[1])
    path = [root, *filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))]
    inherited = {key: value for key, value in os.environ.items() if downloads or not key.lower().endswith("_proxy")}
    return {
        **inherited,
        PLATFORM_VARIABLE: str(home),
        "TIPHYS_HOME": str(home),
        # Pass the cache path explicitly, because its default depends on HOME, which differs inside containers.
        "TIPHYS_CACHE": str(cache_folder()),
        # Set PYTHONPATH, because Tiphys may be running from a source checkout without being installed.
        "PYTHONPATH": os.pathsep.join(dict.fromkeys(path)),
    }


async def run(home: Path) -> int:
    return await Supervisor(home).run()


if __name__ == "__main__":
    sys.exit(run_part("supervisor", run))

"""The S3 server's state file, which ``tiphys status`` and the workflow engine read."""

import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from steps.core.polling import poll
from tiphys.local.process.files import write_whole
from tiphys.local.process.processes import read

Phase = Literal["starting", "ready", "failed", "stopped"]


@dataclass(frozen=True)
class State:
    """The state of the S3 server.

    Attributes:
        phase: The server is ``ready`` once it has answered a signed request.
        kind: ``versitygw`` or ``moto``. Empty until a server has been selected.
        origin: Source of the program: ``path``, ``cache`` or ``python``.
        message: Note for the user, such as the limitations of moto or the cause of a failure.
        pid: The server's process ID, or 0 if it is not running.
    """

    phase: Phase
    kind: str = ""
    version: str = ""
    origin: str = ""
    message: str = ""
    pid: int = 0

    @property
    def note(self) -> str:
        """A one-line description of the server and its capabilities."""
        return f"{self.kind}, {self.message or 'verifies signatures; objects persist across restarts'}"

    def save(self, home: Path) -> None:
        writer = read(os.getpid())
        assert writer
        values = {**asdict(self), "writer": [writer.pid, writer.ticks]}
        write_whole(_file(home), json.dumps(values) + "\n")

    @classmethod
    def load(cls, home: Path) -> State:
        """Read the S3 state of the platform in `home`. The phase is ``stopped`` if no server is running."""
        try:
            values = json.loads(_file(home).read_text())
            pid, ticks = values.pop("writer")
            state = cls(**values)
        except FileNotFoundError, ValueError, TypeError, KeyError:
            return cls("stopped")
        writer = read(pid)
        if state.phase != "failed" and (writer is None or writer.ticks != ticks):
            return cls("stopped")  # The state file is stale, because the process that wrote it was killed.
        return state


def _file(home: Path) -> Path:
    return home / "run" / "s3.json"


async def wait_until_ready(home: Path, seconds: float) -> State:
    """Wait up to `seconds` for the S3 server, and return its last state. Check ``phase`` to detect a timeout."""
    async for _ in poll(seconds, interval=0.2):
        state = State.load(home)
        if state.phase == "ready":
            break
    return state

"""The supervisor's state file and lock file.

The supervisor holds the lock while it runs, so a state file left by a dead supervisor is recognized as stale.
"""

import fcntl
import json
import os
import time
from dataclasses import asdict, dataclass, field
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from steps.core.polling import poll
from steps.core.text import join_names
from tiphys.local.process.files import try_lock, write_whole

STATE_FORMAT = 1
"""Version of the platform's file format. Increment it when existing platform files become unusable."""


def tool_version() -> str:
    try:
        return version("tiphys")
    except PackageNotFoundError:  # Tiphys is running from a source checkout and is not installed.
        return "0"


@dataclass
class PartState:
    """The state of one component, as recorded by the supervisor.

    Attributes:
        state: One of ``absent`` (not installed), ``waiting``, ``running``, ``restarting``, ``stopping`` and
            ``stopped``.
        pid: Process ID, or 0 if the component is not running.
        since: Unix time at which the component entered this state.
        message: Optional reason for the state.
    """

    state: str = "waiting"
    pid: int = 0
    since: float = field(default_factory=time.time)
    restarts: int = 0
    message: str = ""


@dataclass
class Record:
    """The contents of the supervisor's state file.

    Attributes:
        started: Unix time at which the supervisor started.
        version: Tiphys version that the supervisor runs.
        parts: Component states by name.
        left: Processes that could not be stopped during shutdown.
    """

    pid: int = 0
    started: float = 0.0
    version: str = ""
    parts: dict[str, PartState] = field(default_factory=dict)
    left: list[str] = field(default_factory=list)

    def save(self, home: Path) -> None:
        write_whole(_file(home), json.dumps(asdict(self), indent=1) + "\n")

    @property
    def ending(self) -> bool:
        """Whether the supervisor has started to shut down the platform."""
        return any(part.state in ("stopping", "stopped") for part in self.parts.values())

    @classmethod
    def load(cls, home: Path) -> Record:
        """Read the state file. Return an empty record if the file is missing or invalid."""
        try:
            values = json.loads(_file(home).read_text())
            parts = {name: PartState(**state) for name, state in values.pop("parts").items()}
            return cls(**values, parts=parts)
        except FileNotFoundError, ValueError, TypeError, KeyError:
            return cls()


def _file(home: Path) -> Path:
    return home / "run" / "supervisor.json"


def lock_file(home: Path) -> Path:
    return home / "run" / "supervisor.lock"


def hold(home: Path, seconds: float = 2.0) -> int | None:
    """Acquire the supervisor lock and return its file descriptor, or None if another supervisor holds it."""
    # Retry, because `is_up` also takes the lock for a moment.
    for _ in poll(seconds, interval=0.05):
        if (handle := try_lock(lock_file(home))) is not None:
            return handle
    return None


def is_up(home: Path) -> bool:
    try:
        handle = os.open(lock_file(home), os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(handle, fcntl.LOCK_SH | fcntl.LOCK_NB)
        return False
    except BlockingIOError:
        return True
    finally:
        os.close(handle)


STAMP = "made-by.json"
"""Name of the marker file that identifies a platform directory."""
LOST_AND_FOUND = "lost+found"
_BEFORE_STAMP = ("run", "platform.json", LOST_AND_FOUND)
"""Files and directories that may exist in a platform directory before its marker file is written.

They are created by a failed `tiphys up` or by the file system itself.
"""


def other_files(home: Path) -> str:
    """Return the names of up to three files in `home` that do not belong to Tiphys, for an error message.

    Return an empty string if `home` is a platform directory, is empty or does not exist.
    """
    if not home.exists() or (home / STAMP).exists():
        return ""
    others = sorted(path.name for path in home.iterdir() if path.name not in _BEFORE_STAMP)
    return join_names(others, 3)


def write_format(home: Path) -> None:
    """Write the marker file, which records the file format and the Tiphys version."""
    write_whole(home / STAMP, json.dumps({"format": STATE_FORMAT, "version": tool_version()}) + "\n")


def read_format(home: Path) -> tuple[int, str]:
    """Return the file format and Tiphys version from the marker file, or the current values if the file is missing."""
    try:
        values = json.loads((home / STAMP).read_text())
        return int(values["format"]), str(values["version"])
    except FileNotFoundError:
        return STATE_FORMAT, tool_version()
    except ValueError, KeyError, TypeError:
        return 0, "unknown"

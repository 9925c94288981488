"""The command, environment and working directory that run a container as a local process.

The kubelet saves them for every container in the pod's directory, readable only by the owner. They are read later by
probes and hooks, by the API server's ``pods/exec`` endpoint, and by the kubelet after a restart.
"""

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tiphys.local.process.processes import read_stat


class LaunchError(Exception):
    """A container cannot be started as specified. The kubelet reports the reason and retries.

    `reason` is the waiting reason that Kubernetes would show, such as ``CreateContainerConfigError``.
    """

    def __init__(self, message: str, reason: str = "CreateContainerConfigError") -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(frozen=True)
class Launch:
    """The settings for starting a container's process.

    Attributes:
        argv: The program and its arguments. A program name without a slash is looked up in the environment's PATH.
        env: The image's environment variables. As with an image's ENV, they override the kubelet's minimal environment
            and are overridden by the container's ``env``.
        cwd: Working directory. None means the pod's root directory.
        note: Optional message to record as an Event when the container starts.
    """

    argv: Sequence[str]
    env: Mapping[str, str] = field(default_factory=dict)
    cwd: Path | None = None
    note: str = ""


def launch_file(home: Path, uid: str, container: str) -> Path:
    """Return the path of the file that stores the container's most recent launch settings."""
    return home / "pods" / uid / f"{container}.launch.json"


def save_launch(home: Path, uid: str, container: str, launch: Launch) -> None:
    """Save `launch`, which must include the complete environment, for later use by `exec_launch`."""
    path = launch_file(home, uid, container)
    text = json.dumps({"argv": list(launch.argv), "env": dict(launch.env), "cwd": str(launch.cwd)})
    descriptor = os.open(path.with_suffix(".tmp"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(descriptor, "w") as file:
        file.write(text)
    path.with_suffix(".tmp").replace(path)


def main_process(home: Path, uid: str, container: str) -> int | None:
    """Return the PID of the container's main process, or None if it is not running."""
    base = home / "pods" / uid / container
    try:
        shim = int(Path(f"{base}.shim").read_text().splitlines()[1].split(maxsplit=1)[0])
    except FileNotFoundError, ValueError, IndexError:
        return None
    return main_pid(base, shim)


def main_pid(base: Path, shim: int) -> int | None:
    """Return the PID in ``<base>.pid`` if that process is alive and is a child of the process `shim`.

    `shim` is the PID of the container's wrapper script. The script has only one child, so checking the parent guards
    against PID reuse.
    """
    try:
        text = Path(f"{base}.pid").read_text()
        pid = int(text) if text.endswith("\n") else 0  # A PID file without a trailing newline is still being written.
    except FileNotFoundError, ValueError:
        return None
    stat = read_stat(pid) if pid > 1 else None
    return pid if stat is not None and stat.alive and stat.parent == shim else None


def exec_launch(home: Path, pod: Mapping[str, Any], container: str, argv: Sequence[str]) -> Launch:
    """Return the settings for running `argv` with the container's environment and working directory.

    Raises:
        LaunchError: The container has never been started.
    """
    uid = str(pod["metadata"]["uid"])
    try:
        saved = json.loads(launch_file(home, uid, container).read_text())
    except FileNotFoundError:
        name = f"{pod['metadata'].get('namespace')}/{pod['metadata'].get('name')}"
        raise LaunchError(
            f"container {container!r} of pod {name} has not been started yet; wait until it is running",
            reason="ContainerNotRunning",
        ) from None
    env = dict(saved["env"])
    if (pid := main_process(home, uid, container)) is not None:
        env["TIPHYS_MAIN_PID"] = str(pid)
    return Launch(list(argv), env, Path(saved["cwd"]))
